//! `--prepare` and `--stop-signal`: what runs begin from, and how programs are asked to end.

#![cfg(target_os = "linux")]

use std::{
    fmt::Write as _,
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::Command,
};

use dacapo_programs::prelude::*;

use crate::support::{
    Scratch, code, dacapo,
    programs::{python, scratch},
    scratch_for_programs, stderr, stdout,
};

/// A folder with `prepared.py`, and a cache.
struct Trial {
    scratch: Scratch,
    cache: Scratch,
    python: String,
}

impl Trial {
    fn of(test: &str) -> Option<Self> {
        let (scratch, cache) = (scratch(&format!("prepare-{test}")), scratch_for_programs(&format!("cache-{test}")));
        Some(Self { scratch, cache, python: python()? })
    }

    /// Writes a workload that expects these answers at the end: of a program, for a path.
    fn expect(&self, answers: &[(&str, &str, &str)], faults: &str) {
        let mut text = format!("{faults} local requests, expected = {{}}, {{}}\n");
        for (service, path, body) in answers {
            let _ = writeln!(text, "table.insert(requests, {{ service = {service:?}, path = {path:?} }})");
            let _ = writeln!(text, "expected[{service:?} .. {path:?}] = {body:?}");
        }
        text += r#"
            bus:workload(function() return { { service = "db", method = "PUT", path = "/asked" } } end)
            bus:inspect(function() return requests end)
            bus:invariant("as_expected", function(seen)
              if seen.at_the_end and tostring(seen.body) ~= expected[seen.service .. seen.path] then
                return false, seen.path .. " is " .. tostring(seen.body)
              end
            end)"#;
        fs::write(self.scratch.join("w.lua"), text).expect("can be written");
    }

    /// Runs a calm campaign that must end with this code and print these words. `RUN` stands for `prepared.py`.
    #[track_caller]
    fn sim(&self, flags: &str, exit: i32, words: &[&str]) {
        let flags = flags.replace("RUN", &format!("{} -S prepared.py", self.python));
        let line = format!("sim --workload w.lua --profile calm --lasting 2s --no-shrink {flags}");
        let mut command = dacapo(self.scratch.path());
        command.args(shlex::split(&line).expect("is quoted")).env("XDG_CACHE_HOME", self.cache.path());
        let output = command.output().expect("starts");
        let text = stderr(&output) + &stdout(&output);
        assert_eq!(code(&output), exit, "{line}\n{text}");
        let flat = text.split_whitespace().collect::<Vec<_>>().join(" ");
        for word in words {
            assert!(flat.contains(word), "{line}: {word:?} is not in\n{text}");
        }
    }

    /// The results in the cache.
    fn results(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.cache.join("dacapo/prepared")).expect("is there").flatten();
        entries.map(|entry| entry.path()).filter(|path| path.is_dir()).collect()
    }
}

#[test]
fn every_run_begins_from_the_disk_that_the_step_left() {
    let Some(trial) = Trial::of("disk") else { return };
    let source = trial.scratch.join("source");
    fs::write(&source, "one").expect("can be written");
    let answers = [
        ("db", "/seeded", "one word db-0 /data;"),
        ("db", "/asked", "/asked"),
        ("db", "/age", "1"),
        ("db", "/given", "none"),
        ("db", source.to_str().expect("is text"), "none"),
        ("db", "/dev/shm/left", "none"),
    ];
    trial.expect(&answers, "bus:faults({ { at = 0, lasting = 0.1, power_cut = 'db-0' } })");
    let flags = "--program 'db:2=RUN serve' --shared-files db --prepare 'db:RUN seed source' --variable db:WORD=word \
                 --directory db:/data --file db:/given=source --seeds 2 --jobs 2";
    trial.sim(flags, 0, &[]);
    let mode = fs::metadata(trial.cache.join("dacapo/prepared")).expect("is there").permissions().mode();
    assert_eq!(mode & 0o777, 0o700);
}

#[test]
fn a_step_is_done_again_only_when_its_command_or_a_file_that_it_read_changes() {
    let Some(trial) = Trial::of("again") else { return };
    let flags = "--program 'db=RUN serve' --prepare 'db:RUN seed source' --file db:/given=notes.c --directory db:/ \
                 --seeds 1 --variable db:WORD=";
    let sim = |word: &str, expected: &str| {
        trial.expect(&[("db", "/seeded", expected)], "");
        trial.sim(&format!("{flags}{word}"), 0, &[]);
    };
    fs::write(trial.scratch.join("source"), "one").expect("can be written");
    sim("a", "one a db-0 /;");
    // Folders above the script count as inputs too, and other tests change them.
    let [result] = &trial.results()[..] else { panic!("there is one result") };
    let inputs = result.join("inputs.json");
    let mut stamps: serde_json::Map<_, _> =
        serde_json::from_slice(&fs::read(&inputs).expect("is there")).expect("JSON");
    stamps.retain(|path, _| path.ends_with("/source"));
    fs::write(inputs, serde_json::to_vec(&stamps).expect("is JSON")).expect("can be written");
    fs::write(result.join("disks/db-0/seeded"), "from the cache").expect("can be written");
    sim("a", "from the cache");
    sim("b", "one b db-0 /;");
    fs::write(trial.scratch.join("source"), "another").expect("can be written");
    sim("a", "another a db-0 /;");
}

#[test]
fn a_step_reaches_the_programs_before_its_own_which_are_then_stopped_with_their_signal() {
    let Some(trial) = Trial::of("order") else { return };
    let answers = [
        ("db", "/migrated", "/migrated/migrated"),
        ("db", "/stopped", "INT"),
        ("app", "/stopped", "none"),
        ("db", "/heard", "none"),
    ];
    trial.expect(&answers, "");
    let flags = "--program 'db=RUN serve' --program 'app:2=RUN serve' --prepare 'app:RUN migrate' --seeds 1";
    trial.sim(&format!("{flags} --stop-signal db:SIGINT"), 0, &[]);
}

#[test]
fn a_step_that_fails_is_a_usage_error_with_its_command_and_output() {
    let Some(trial) = Trial::of("fails") else { return };
    trial.expect(&[], "");
    for (step, words) in [
        ("RUN fail", &["the preparation of db-0 failed", "code 1", "prepared.py fail", "the schema is too new"][..]),
        ("RUN abort", &["signal 6"]),
        ("RUN wait", &["within 10 simulated minutes", "waiting for the lock"]),
        ("./nowhere", &["--prepare db:", "nowhere does not exist"]),
        ("", &["there is no command"]),
    ] {
        trial.sim(&format!("--program 'db=RUN serve' --prepare 'db:{step}' --seeds 1"), 2, words);
    }
    assert_eq!(trial.results(), [] as [PathBuf; 0]);
}

#[test]
fn a_restart_asks_with_the_stop_signal() {
    let Some(trial) = Trial::of("signal") else { return };
    for (flag, stopped) in [("", "TERM"), ("--stop-signal db:2", "INT"), ("--stop-signal db:KILL", "none")] {
        trial.expect(&[("db", "/stopped", stopped)], "bus:faults({ { at = 1, lasting = 0.2, restart = 'db-0' } })");
        trial.sim(&format!("--program 'db=RUN serve' --seeds 1 {flag}"), 0, &[]);
    }
    trial.sim("--program 'db=RUN serve' --stop-signal db:HALT", 2, &["\"HALT\" is no signal"]);
}

/// Answers each request with 200 if the step has made its folder.
fn has_folder() {
    for stream in TcpListener::bind("0.0.0.0:80").expect("is free").incoming() {
        let mut stream = stream.expect("is accepted");
        BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).for_each(drop);
        let status = if Path::new("/prepared/twice").is_dir() { 200 } else { 404 };
        write!(stream, "HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: 0\r\n\r\n").expect("is read");
    }
}

#[test]
fn a_function_is_prepared_by_commands_in_their_order() {
    const INSIDE: &str = "DACAPO_TEST_HAS_OWN_CACHE";
    // Only a process of its own can have a cache of its own.
    if std::env::var_os(INSIDE).is_none() {
        let cache = scratch_for_programs("cache-function");
        let mut test = Command::new(std::env::current_exe().expect("it runs"));
        test.arg("a_function_is_prepared_by_commands").env(INSIDE, "1").env("XDG_CACHE_HOME", cache.path());
        let output = test.output().expect("starts");
        return assert!(stdout(&output).contains("ok. 1 passed"), "{}{}", stdout(&output), stderr(&output));
    }
    let db = program("db", 2, has_folder).prepare(["mkdir", "/prepared"]).prepare(["mkdir", "/prepared/twice"]);
    let checked = Simulation::of_programs([db])
        .workload(|draw, shape| shape.operations(draw, |_, _| Operation::get("db", "/")))
        .faults(Faults::calm())
        .check(seeds(2));
    assert!(checked.succeeded > 0 && checked.refused == 0, "{checked}");
}

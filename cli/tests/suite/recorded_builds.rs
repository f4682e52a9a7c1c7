//! A test that compiles newer code than its service has does not pass. Python is compiled once for all runs.

#![cfg(target_os = "linux")]

use std::{fs::File, time::Duration};

use crate::support::{
    programs::python,
    trial::{Trial, assert_prints, printed},
};

const REQUESTS: &str = "curl -s -X PUT app/seat/ann; curl -s app/plays/";

/// A service with this command, which may use `./start`. The source of that is newer by so many seconds, or older.
fn project(name: &str, compiler: &str, command: &str, newer_s: i64) -> Option<Trial> {
    let (trial, python) = (Trial::of(name), python()?);
    trial.write("theatre.py", include_str!("programs/theatre.py"));
    let source = "#include <unistd.h>\nint main(int n, char **words) { return execvp(words[1], words + 1); }";
    trial.compile(compiler, "start", source)?;
    trial.write(
        "compose.yaml",
        &format!("services: {{ app: {{ command: sh -c '{command} {python} -S theatre.py' }} }}"),
    );
    let built =
        trial.scratch.join("start").metadata().expect("the file is there").modified().expect("the file is there");
    let distance = Duration::from_secs(newer_s.unsigned_abs());
    let edited = if newer_s > 0 { built + distance } else { built - distance };
    File::open(trial.scratch.join("source.c"))
        .expect("the file is there")
        .set_modified(edited)
        .expect("the file is there");
    Some(trial)
}

fn sim(trial: &Trial, build: &str) -> (i32, String) {
    printed(trial, &["sim", "--profile", "calm", "--seeds", "1", "--test", &format!("{build} && {REQUESTS}")])
}

#[test]
fn an_old_executable_is_refused_if_the_test_compiles_its_newer_source() {
    for (compiler, build) in [("gcc -MD", "gcc -c source.c"), ("gcc", "gcc -o start source.c")] {
        let Some(trial) = project("builds-old", compiler, "./start", 60) else { return };
        assert_prints(&sim(&trial, build), 2, &["app would be tested with old code: start is older than source.c"]);
    }
}

#[test]
fn a_test_may_build_the_same_source_in_another_way() {
    let Some(trial) = project("builds-same", "gcc", "./start", -60) else { return };
    let found = sim(&trial, "gcc -g -o start source.c");
    assert_prints(&found, 0, &[]);
    assert!(!found.1.contains("compiles at each start"), "{}", found.1);
}

#[test]
fn a_service_that_compiles_at_its_start_is_up_to_date_and_told_of_the_cost() {
    let Some(trial) = project("builds-own", "gcc -MD", "gcc -o start source.c; ./start", 60) else { return };
    assert_prints(&sim(&trial, "gcc -c source.c"), 0, &["app compiles at each start: it has made start"]);
}

#[test]
fn python_without_bytecode_is_compiled_once_and_leaves_none_in_the_project() {
    let (trial, Some(python)) = (Trial::of("builds-bytecode"), python()) else { return };
    trial.write("theatre.py", include_str!("programs/theatre.py"));
    for number in 0..100 {
        trial.write(&format!("part{number}.py"), "");
    }
    trial.write("parts.py", "for number in range(100):\n    __import__(f'part{number}')\n");
    let app = format!("command: sh -c '{python} -S parts.py; {python} -S theatre.py'");
    trial.write("compose.yaml", &format!("services: {{ app: {{ {app}, environment: [PYTHONDONTWRITEBYTECODE=1] }} }}"));
    let found = sim(&trial, "true");
    assert_prints(&found, 0, &["compiling the Python modules of app, once for all runs"]);
    assert!(!found.1.contains("finds no bytecode") && !trial.scratch.join("__pycache__").exists(), "{}", found.1);
}

//! A saved failure repeats its run wherever it is replayed, or says that it does not.

#![cfg(target_os = "linux")]

use std::{fs, os::unix::process::CommandExt as _, path::Path, process::Command};

use serde_json::Value;

use crate::support::{
    Scratch, code,
    programs::{compiled, scratch},
    run, skip, stderr, stdout,
};

const NOBODY: u32 = 65_534;

/// It prints its directory, looks at each folder above, searches the `PATH`, and keeps its notes in the project.
const START: &str = "realpath \"$PWD/notes\"; date; exec ./notes 8080 kept $(cat mode 2>/dev/null || echo unsynced)";

const COMPOSE: &str = "services:\n  notes: { command: /bin/sh start.sh ./notes }\n";

/// A project whose campaign has lost notes in power cuts, and has written `report`.
fn failed_project(seeds: &str) -> Option<Scratch> {
    let project = scratch("elsewhere");
    compiled(&project, &[])?;
    fs::write(project.join("start.sh"), START).expect("can be written");
    fs::write(project.join("compose.yaml"), COMPOSE).expect("can be written");
    let line = format!(
        "sim --compose compose.yaml --workload notes.lua --operations 10 --faults power-cut --seeds {seeds} --keep-going \
         --no-shrink --report report"
    );
    let found = run(&project, &line.split(' ').collect::<Vec<_>>());
    assert_eq!(code(&found), 1, "{found:?}");
    Some(project)
}

/// The plan of each failed seed in the report, with its fingerprint.
fn failures(project: &Path) -> Vec<(String, String)> {
    let text = fs::read_to_string(project.join("report/failures.jsonl")).expect("is there");
    let failure = |result: Value| {
        let fingerprint = result["fingerprint"].as_u64().expect("is a number");
        (format!("report/plan-{}.json", result["seed"]), format!("{fingerprint:016x}"))
    };
    text.lines().map(|line| failure(serde_json::from_str(line).expect("is JSON"))).collect()
}

#[test]
fn failures_have_their_fingerprints_in_a_deeper_folder_of_another_user() {
    if !rustix::process::geteuid().is_root() {
        return skip("only root can become another user");
    }
    let Some(project) = failed_project(dacapo_testkit::repeats("5", "30")) else { return };
    let other = Scratch::new("another-user");
    let copy = format!("mkdir -p a/b && cp -r \"$0/report\" a/b && cp \"$1\" . && chown -R {NOBODY} .");
    let mut shell = Command::new("sh");
    shell.args(["-c", &copy]).arg(&*project).arg(env!("CARGO_BIN_EXE_dacapo")).current_dir(&other);
    assert!(shell.status().expect("starts").success());

    let failures = failures(&project);
    assert!(failures.len() > 1, "{failures:?}");
    for (plan, fingerprint) in failures {
        let mut replay = Command::new("/bin/sh");
        replay.args(["-c", "umask 077; exec \"$0\" replay \"../../$1\" --json"]).arg(other.join("dacapo")).arg(&plan);
        replay.current_dir(other.join("a/b/report/repeat")).uid(NOBODY).gid(NOBODY).env_clear().env("HOME", &*other);
        replay.envs([("PATH", "/none:/usr/bin:/bin"), ("TZ", "Asia/Tokyo"), ("LC_ALL", "de_DE.UTF-8")]);
        replay.env("DACAPO_CONTAINER_TOOL", "none");
        let replayed = replay.output().expect("starts");
        assert_eq!(code(&replayed), 1, "{plan}: {replayed:?}");
        let summary: Value =
            serde_json::from_str(stdout(&replayed).lines().last().expect("is there")).expect("is JSON");
        assert_eq!(summary["fingerprint"], fingerprint, "{plan}");
    }
}

#[test]
fn a_replay_says_that_its_run_is_another_unless_the_code_has_changed() {
    let Some(project) = failed_project("3") else { return };
    let bug = fs::read_dir(project.join(".dacapo/bugs")).expect("is there").flatten().map(|file| file.path());
    let bug = bug.filter(|file| file.extension().is_some_and(|ending| ending == "json")).min().expect("is saved");
    let (plan, _) = failures(&project).remove(0);
    let replays = |flags: &[&str]| {
        [bug.to_str().expect("is text"), &plan].map(|what| {
            let replayed = run(&project, &[&["replay", what, "--json"], flags].concat());
            (code(&replayed), stdout(&replayed).contains("\"other_run\""))
        })
    };
    assert_eq!(replays(&[]), [(1, false); 2]);

    // No digest of this file is saved. Without a mode, the program syncs.
    fs::write(project.join("mode"), "").expect("can be written");
    assert_eq!(replays(&[]), [(0, true); 2]);
    assert_eq!(replays(&["--strict"]), [(3, true); 2]);
    assert!(stdout(&run(&project, &["replay", &plan])).contains("warning: this run differs from the saved one"));

    fs::write(project.join("start.sh"), "exec ./notes 8080 kept").expect("can be written");
    assert_eq!(replays(&["--strict"]), [(0, false); 2]);
}

/// Two threads add to a number, and look a path up in between. If none has lost an update, the notes are served.
const RACE: &str = r#"
#include <pthread.h>
#include <unistd.h>
volatile int sum;
void *add(void *none) {
    for (int n = 0; n < 20; n++) { int read = sum; access("/", F_OK); sum = read + 1; usleep(100); }
    return none;
}
int main(void) {
    pthread_t other;
    pthread_create(&other, 0, add, 0), add(0), pthread_join(other, 0);
    if (sum != 40) write(1, "an update is lost\n", 18), __builtin_abort();
    return execl("./notes", "notes", "8080", "kept", (char *)0);
}"#;

#[test]
fn a_look_up_still_ends_a_threads_turn() {
    let project = scratch("look-up");
    let Some(()) = compiled(&project, &[]) else { return };
    fs::write(project.join("race.c"), RACE).expect("can be written");
    let built = Command::new("cc").args(["-pthread", "-o", "race", "race.c"]).current_dir(&project).status();
    assert!(built.expect("starts").success());
    fs::write(project.join("compose.yaml"), "services: { notes: { command: ./race } }").expect("can be written");
    let line = "sim --compose compose.yaml --workload notes.lua --operations 2 --profile calm --no-shrink";
    let found = run(&project, &line.split(' ').collect::<Vec<_>>());
    // The race is in its start, so in such a seed it never becomes ready.
    assert!(code(&found) == 2 && stderr(&found).contains("an update is lost"), "{found:?}");
}

//! Which names of files survive a power cut, and what a report says of that.

#![cfg(target_os = "linux")]

use crate::support::{run, stdout, trial::Trial};

/// It never syncs its folder, and says whether it misses what ext4 would have kept.
const SOURCE: &str = r#"
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
int main(int count, char **arguments) {
    char name[16], how = *arguments[1];
    int is_first = mkdir("/logs", 0700) == 0;
    chdir("/logs");
    for (int n = 0; n < 16 && is_first && how == 'r'; n++) sprintf(name, "%d", n), write(creat(name, 0600), "1", 1);
    sync();
    for (int n = 0; n < 16; n++) {
        sprintf(name, "%d", n);
        struct stat found;
        if (!is_first && (stat(name, &found) || (how == 'r' && found.st_size == 0))) dprintf(1, "a file is lost\n");
        if (is_first && how == 's') fsync(creat(name, 0600));
        if (is_first && how == 'r') write(creat("new", 0600), "2", 1), rename("new", name);
        if (is_first && how == 'w') creat(name, 0600);
    }
    dprintf(1, is_first ? "has written\n" : "has looked\n");
    pause();
}"#;

/// It ends the run when a second life has looked at the files.
const WORKLOAD: &str = r#"
bus:workload(function(_, _, seconds) return { { at = seconds - 0.1, service = "p", path = "/" } } end)
bus:invariant("is_kept", function(seen) return seen.text ~= "a file is lost" end)
bus:invariant("goes_on", function(seen) return seen.text ~= "has looked" end)"#;

fn trial(test: &str) -> Trial {
    let trial = Trial::of(test);
    trial.compile("cc", "names", SOURCE).expect("needs cc");
    trial.write("w.lua", WORKLOAD);
    trial
}

/// What is printed of the first runs in which the first life loses its power, after it has written.
fn cut(trial: &Trial, how: &str, more: &[&str]) -> Vec<String> {
    let program = format!("p=./names {how}");
    let flags = ["--trace", "--program", &program, "--workload", "w.lua", "--ready-within", "6s"];
    let replay =
        |seed: u32| stdout(&run(trial.scratch.path(), &[&["replay", &seed.to_string()], &flags[..], more].concat()));
    let is_cut = |text: &String| {
        text.split_once("stops: ")
            .is_some_and(|(before, why)| before.contains("has written") && why.starts_with("its machine"))
    };
    let runs: Vec<String> = (1..60).map(replay).filter(is_cut).take(2).collect();
    assert_eq!(runs.len(), 2, "{}", replay(1));
    runs
}

#[test]
fn under_the_default_faults_names_survive_as_on_ext4() {
    let trial = trial("ext4");
    let ways = ["rename", "sync", "wait"];
    for text in dacapo_testkit::repeats(&ways[..1], &ways).iter().flat_map(|how| cut(&trial, how, &[])) {
        assert!(text.contains("VIOLATED goes_on"), "{text}");
    }
}

#[test]
fn a_power_cut_that_is_named_loses_more_and_the_report_says_that_ext4_would_not() {
    let trial = trial("posix");
    let cuts = [("sync", "unordered-names"), ("rename", "unordered-names"), ("wait", "power-cut")];
    for &(how, kind) in dacapo_testkit::repeats(&cuts[1..], &cuts) {
        let is_reported = |text: &String| {
            text.split_once("VIOLATED is_kept").is_some_and(|(_, report)| report.contains("ext4 would not"))
        };
        let runs = cut(&trial, how, &["--faults", kind]);
        assert!(runs.iter().any(is_reported), "{}", runs[0]);
    }
}

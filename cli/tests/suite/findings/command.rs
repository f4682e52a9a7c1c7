//! Findings in programs, at the command line.

use std::{
    fs,
    io::{BufRead as _, BufReader},
    path::{Path, PathBuf},
    process::Stdio,
};

use crate::support::{Scratch, code, dacapo, scratch_for_programs, stderr, stdout, trial::assert_prints, write};

const SIM: &str = "sim -j 1 --profile calm --lasting 1s --no-shrink --compose compose.yaml";

const COMPOSE: &str = "
services:
  app: { build: ., x-dacapo: { command: sleep 1000 } }
x-dacapo:
  clients:
    client: { command: sh client.sh, environment: [MODE] }
  checks: [set]
";

/// It adds 1, and reads what a file that no command names puts into `found`.
const CLIENT: &str = r#"
say() { echo "{\"type\":\"$1\",\"f\":\"$2\",\"value\":$3}"; }
say invoke add 1; say ok add 1; sleep 3
. ./module.sh
say invoke read null; say ok read "[$found]"
"#;

/// Succeeds with about half of the seeds.
const BY_CHANCE: &str = "[ $(od -An -N1 -tu1 /dev/urandom) -lt 128 ]";

fn project(test: &str, module: &str) -> Scratch {
    let scratch = scratch_for_programs(&format!("findings-{test}"));
    for (file, text) in [("compose.yaml", COMPOSE), ("client.sh", CLIENT), ("module.sh", module)] {
        write(&scratch, file, text);
    }
    scratch
}

fn said_with(folder: &Path, line: &str, mode: Option<&str>) -> (i32, String) {
    let words = shlex::split(line).expect("has no open quote");
    let output =
        dacapo(folder).args(words).env_remove("MODE").envs(mode.map(|it| ("MODE", it))).output().expect("starts");
    (code(&output), stdout(&output) + &stderr(&output))
}

fn said(folder: &Path, line: &str) -> (i32, String) {
    said_with(folder, line, None)
}

#[track_caller]
fn only_file(folder: &Path, ending: &str) -> PathBuf {
    let all = fs::read_dir(folder).expect("is there").flatten().map(|entry| entry.path());
    let mut found: Vec<_> = all.filter(|file| file.to_string_lossy().ends_with(ending)).collect();
    assert_eq!(found.len(), 1, "{found:?}");
    found.remove(0)
}

#[test]
fn a_campaign_that_is_killed_has_saved_what_it_has_reported() {
    let project = project("killed", "");
    let line = format!("{SIM} --time 10m --keep-going --junit out.xml");
    let mut child = dacapo(&project).args(line.split(' ')).stderr(Stdio::piped()).spawn().unwrap();
    let mut notes = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(notes.any(|note| note.starts_with("failed seed 1: ")));
    child.kill().unwrap();
    child.wait().unwrap();
    assert_prints(&said(&project, "bugs rerun"), 1, &["1 of 1 bug still fails"]);
    assert!(fs::read_to_string(project.join("out.xml")).unwrap().contains("<failure "));
    // What is saved at once is neither left behind nor counted twice.
    assert_prints(&said(&project, &format!("{SIM} --seed 2")), 1, &["(found 2 times)"]);
    only_file(&project.join(".dacapo/bugs"), ".json");
}

#[test]
fn a_campaign_and_its_merged_partitions_go_on_after_an_undecided_seed() {
    let project = project("undecided", "exit 0");
    let parts = ["0 passed, 3 undecided", "seeds 1, 2, 3 met a limit"];
    let whole = said(&project, &format!("{SIM} -n 3 --partition 1/1"));
    assert_prints(&whole, 3, &[parts[0], parts[1], "undecided seed 3: "]);
    assert_eq!(whole.1.matches("UNDECIDED").count(), 1);
    assert_prints(&said(&project, "bugs merge .dacapo/partitions"), 3, &parts);
}

#[test]
fn a_bug_names_the_inputs_that_differ_and_keeps_no_value() {
    let (project, secret) = (project("inputs", r#"[ "$MODE" ] && [ ! -e data ] || found=1"#), Some("hunter2"));
    for _ in 0..2 {
        assert_prints(&said_with(&project, SIM, secret), 1, &[]);
    }
    let text = fs::read_to_string(only_file(&project.join(".dacapo/bugs"), ".json")).unwrap();
    assert!(text.contains(r#""sleep": ""#) && !text.contains("hunter2"), "{text}");
    let id = serde_json::from_str::<dacapo_campaign::bugs::base::KnownBug>(&text).unwrap().id;
    said(&project, "bugs merge .dacapo/bugs --bugs all");
    for (verb, exit) in [("bugs rerun", 3), ("bugs promote", 3), ("bugs show", 0), ("replay", 0)] {
        let output = said(&project, &format!("{verb} {id} --bugs all"));
        assert_prints(&output, exit, &["undecided: ", "the variable MODE is not set now"]);
    }
    write(&project, "data", "");
    assert_prints(&said_with(&project, "bugs rerun", secret), 0, &["look for another cause"]);
    write(&project, "module.sh", "found=1");
    for verb in ["replay", "bugs show"] {
        let output = said_with(&project, &format!("{verb} {id}"), secret);
        assert_prints(&output, 0, &["passes, with 6 other timings", "(module.sh differs)"]);
    }
    assert_prints(&said_with(&project, "bugs rerun", secret), 0, &["fixed: ", "(module.sh differs)"]);
}

#[test]
fn a_report_repeats_its_failure_elsewhere_or_names_what_is_missing() {
    let (project, elsewhere) =
        (project("report", ". ./settings.sh; . ./db.key"), scratch_for_programs("findings-away"));
    for (file, text) in [
        ("settings.sh", ""),
        ("db.key", ""),
        ("secret.py", ""),
        ("local.py", ""),
        (".dockerignore", "**/s[e]*\n!settings.sh"),
        (".gitignore", "local.*"),
    ] {
        write(&project, file, text);
    }
    assert_prints(&said(&project, &format!("{SIM} --report report")), 1, &[]);
    let repeat = elsewhere.join("repeat");
    fs::rename(project.join("report/repeat"), &repeat).unwrap();
    drop(project);
    assert!(["db.key", "secret.py", "local.py"].iter().all(|private| !repeat.join(private).exists()));
    let replay = format!("replay '{}'", only_file(&repeat, ".json").display());
    assert_prints(&said(&repeat, &replay), 2, &["db.key is missing"]);
    assert!(!repeat.join(".dacapo/bugs").exists() && !repeat.join("report").exists());
    write(&repeat, "db.key", "");
    assert_prints(&said(&repeat, &replay), 1, &["lacks 1"]);
    write(&repeat, "module.sh", "found=1");
    assert_prints(&said(&repeat, &replay), 0, &["module.sh differs"]);
}

/// The line that a report says to add.
fn line_to_add((_, report): &(i32, String)) -> &str {
    report.lines().skip_while(|line| !line.starts_with("accept ")).nth(1).unwrap_or_else(|| panic!("{report}")).trim()
}

#[test]
fn the_printed_line_accepts_a_finding_in_a_compose_file() {
    let project = project("accept", &format!("{BY_CHANCE} || found=1"));
    let report = said(&project, SIM);
    let compose = format!("{COMPOSE}  accept:\n    {}\n", line_to_add(&report));
    write(&project, "compose.yaml", &compose);
    assert_prints(&said(&project, SIM), 2, &["compose.yaml:9", "its reason is empty"]);
    write(&project, "compose.yaml", &compose.replace(r#""""#, "it is a cache"));
    let parts = ["passed, ", " stopped at an accepted finding", "it is a cache", "more stopped at"];
    let output = said(&project, &format!("{SIM} -n 12 --junit out.xml --partition 1/1"));
    assert_prints(&output, 0, &parts);
    assert!(!output.1.contains("the 12 seeds"), "{}", output.1);
    assert_prints(&said(&project, "bugs merge .dacapo/partitions"), 0, &parts);
    assert!(fs::read_to_string(project.join("out.xml")).unwrap().contains(r#"<skipped message="accepted: it is"#));
    assert_prints(&said(&project, "bugs rerun"), 0, &["accepted: it is a cache"]);
    write(&project, "module.sh", &format!("{BY_CHANCE} || found=1,5"));
    assert_prints(&said(&project, SIM), 1, &["has 5"]);
}

#[test]
fn a_workload_accepts_findings_too_and_runs_that_they_cut_short_do_not_pass() {
    let project = project("workload", "");
    let flags = "--program 'app=sleep 1000' --client 'c=sh client.sh' --directory c:. --check set -n 2";
    let sim = SIM.replace("--compose compose.yaml", flags);
    let line = line_to_add(&said(&project, &sim)).replace(r#""""#, r#""known""#);
    write(&project, "w.lua", &format!("-- accept: text/html\n{line}"));
    assert_prints(
        &said(&project, &format!("{sim} --workload w.lua")),
        3,
        &["0 passed, 2 stopped at an accepted finding", "every run"],
    );
}

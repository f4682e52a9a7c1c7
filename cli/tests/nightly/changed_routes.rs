//! One campaign after another: their order changes no trial, and a report tells of the last campaign only.

#![cfg(target_os = "linux")]

use std::fs;

use serde_json::Value;

use crate::support::{
    apps::lending_desk::{LIBRARY, SIM, library, sim},
    code, run, stdout,
    trial::{Trial, assert_prints, printed},
};

const ROUTES: &str = ".dacapo/routes.json";

/// The seeds of a passing campaign in the order in which they ran, and its summary.
fn campaign(trial: &Trial, flags: &[&str]) -> (Vec<u64>, Value) {
    let output = run(trial.scratch.path(), &[&SIM, flags, &["--json"]].concat());
    assert_eq!(code(&output), 0, "{output:?}");
    let mut lines: Vec<Value> =
        stdout(&output).lines().map(|line| serde_json::from_str(line).expect("is JSON")).collect();
    (lines.iter().filter_map(|line| line["seed"].as_u64()).collect(), lines.pop().expect("has a summary"))
}

#[test]
fn an_edited_route_comes_first_until_it_has_had_all_trials_and_no_seed_depends_on_that() {
    let Some(trial) = library("changed-order") else { return };
    assert_prints(&sim(&trial, &["-n", "1"]), 0, &["no route had all its trials"]);
    // Its statements stay the same, and the handler is not named after the route. Only the stack tells.
    trial.write("library.py", &LIBRARY.replace("n + 3", "n + 4"));
    assert_prints(&sim(&trial, &["-n", "1"]), 0, &["first POST /fines: new or changed", "POST /fines 1 0"]);

    let remembered = fs::read(trial.scratch.join(ROUTES)).unwrap();
    let (ascending, plain) = campaign(&trial, &["--seed", "1", "-n", "999", "-j", "1"]);
    assert_eq!(fs::read(trial.scratch.join(ROUTES)).unwrap(), remembered);
    let (mut seeds, ordered) = campaign(&trial, &["-j", "3"]);
    assert_eq!((seeds[0], &ordered["fingerprint"]), (3, &plain["fingerprint"]));
    let of_fines = seeds.iter().position(|seed| *seed == 1).unwrap();
    seeds.sort_unstable();
    assert_eq!(seeds, ascending);

    trial.write("library.py", LIBRARY);
    assert_prints(&sim(&trial, &["-n", &(of_fines + 1).to_string()]), 0, &["; POST /fines had all its trials"]);
    assert_eq!(campaign(&trial, &["-n", "3"]).0, [1, 2, 3]);
}

#[test]
fn a_report_repeats_elsewhere_and_reports_the_last_campaign_only() {
    let Some(trial) = library("changed-report") else { return };
    let (out, flags) = (trial.scratch.join("out"), ["-n", "1", "--report", "out"]);
    let page = || fs::read_to_string(out.join("index.html")).unwrap();
    trial.write("library.py", &LIBRARY.replace(r#"n + 1")"#, r#"%d + 1" % ask("select n from shelf")[0])"#));
    assert_prints(&sim(&trial, &flags), 1, &["POST /loans"]);
    let failed = page();
    let command = failed.split("<code>cd repeat &amp;&amp; dacapo ").nth(1).unwrap().split('<').next().unwrap();
    assert_eq!(code(&run(&out.join("repeat"), &command.split(' ').collect::<Vec<_>>())), 1);
    fs::remove_dir_all(out.join("repeat/.dacapo")).unwrap();

    trial.write("out/notes.txt", "mine");
    trial.write("library.py", LIBRARY);
    trial.write(ROUTES, "{");
    assert_prints(&sim(&trial, &flags), 0, &["the file of routes is damaged"]);
    let mut left: Vec<_> = fs::read_dir(&out).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    left.sort();
    assert_eq!(left, ["covered.json", "failures.jsonl", "index.html", "notes.txt"]);

    assert_prints(&printed(&trial, &["sim", "--test", "echo '<b>'; false", "--report", "out"]), 2, &[]);
    for text in ["<title>Campaign could not run", "&lt;b&gt;", " UTC</time>, commit "] {
        assert!(page().contains(text), "{text}");
    }
}

#[test]
fn the_shortest_campaign_tests_something_although_its_first_route_is_untestable() {
    let Some(trial) = library("changed-untestable") else { return };
    trial.write("library.py", &LIBRARY.replace(r#"ask("update shelf set n = n + 1")"#, "pass"));
    assert_prints(&sim(&trial, &["-n", "1"]), 0, &["POST /returns 1 0"]);
    assert_prints(&sim(&trial, &["--seed", "1"]), 3, &["no request could be tested so far"]);
}

//! The bug base, `replay`, `shrink` and `blame` as people and scripts meet them, in a build that plants no bugs: what
//! is in the base was found once and passes now.

use std::{fs, path::Path};

use dacapo_campaign::bugs::base::{BugBase, Finding, KnownBug, Provenance, Small};
use dacapo_harness::{Engine, Minimality, Plan, Profile};
use serde_json::Value;

use crate::support::{Scratch, code, run, stderr, stdout};

/// A small plan of the bank that passes.
fn plan(seed: u64) -> Plan {
    let profile = Profile { operations: 9, duration_us: 2_000_000, ..Profile::named("process").expect("is built in") };
    Plan::draw(&dacapo_bank::bank(), seed, &profile)
}

/// A bug that was fixed, in the base of this directory.
fn fixed_bug(directory: &Path, seed: u64) -> KnownBug {
    let whole = plan(seed);
    let mut small = whole.clone();
    small.faults.clear();
    small.mask.clear();
    let finding = Finding {
        property: "lane_order".to_owned(),
        sentence: "a lane's events are completed in order".to_owned(),
        message: "position 12 was completed before position 11".to_owned(),
        engine: Engine::Event,
        plan: whole,
        small: Some(Small { minimality: Minimality::Minimal, plan: small }),
        provenance: Provenance {
            commit: "c0ffee".to_owned(),
            clean: Some(true),
            version: "0.1.0".to_owned(),
            command: "dacapo sim --engine event".to_owned(),
        },
        date: "2026-01-01T00:00:00.000Z".to_owned(),
    };
    BugBase::at(directory.join(".dacapo/bugs")).add(finding).expect("can be written").bug
}

fn objects(stdout: &str) -> Vec<Value> {
    stdout.lines().map(|line| serde_json::from_str(line).expect("each line is an object")).collect()
}

#[test]
fn an_empty_base_has_no_bugs_and_nothing_fails_in_it() {
    let scratch = Scratch::new("bugs-empty");
    let list = run(scratch.path(), &["bugs", "list"]);
    assert_eq!((code(&list), stdout(&list).trim()), (0, "no failure is saved here"));
    assert_eq!(code(&run(scratch.path(), &["bugs", "rerun"])), 0);
    for arguments in [&["bugs", "show", "bug-1234"][..], &["bugs", "promote", "bug-1234"], &["replay", "bug-1234"]] {
        let output = run(scratch.path(), arguments);
        assert_eq!(code(&output), 2, "{arguments:?}: {output:?}");
        assert!(stderr(&output).contains("dacapo bugs list"), "{arguments:?}: {output:?}");
    }
}

#[test]
fn a_bug_is_listed_shown_and_run_again() {
    let scratch = Scratch::new("bugs-shown");
    let bug = fixed_bug(scratch.path(), 3);
    let list = objects(&stdout(&run(scratch.path(), &["bugs", "list", "--json"])));
    assert_eq!(
        (list.len(), &list[0]["id"], &list[0]["small_faults"]),
        (1, &Value::from(bug.id.as_str()), &Value::from(0))
    );

    let show = stdout(&run(scratch.path(), &["bugs", "show", &bug.id[..8]]));
    for words in ["lane_order", "position 12", "customer", "minimal", "c0ffee", "dacapo sim --engine event"] {
        assert!(show.contains(words), "{words:?} is missing:\n{show}");
    }

    let rerun = run(scratch.path(), &["bugs", "rerun", "--json"]);
    assert_eq!(code(&rerun), 0, "{rerun:?}");
    let line = &objects(&stdout(&rerun))[0];
    assert_eq!((&line["found"]["state"], &line["small"]["state"]), (&"passes_now".into(), &"passes_now".into()));
}

#[test]
fn a_bug_is_replayed_as_shrunk_or_as_found_and_without_any_item() {
    let scratch = Scratch::new("bugs-replayed");
    let bug = fixed_bug(scratch.path(), 3);
    let fingerprint = |flags: &[&str]| {
        let output = run(scratch.path(), &[&["replay", &bug.id, "--json"], flags].concat());
        assert_eq!(code(&output), 0, "{output:?}");
        objects(&stdout(&output)).pop().expect("a summary")["fingerprint"].clone()
    };
    let (small, found) = (fingerprint(&[]), fingerprint(&["--as-found"]));
    assert_ne!(small, found);
    let first = bug.plan.operations[0].id.to_string();
    assert_ne!(fingerprint(&["--without-operation", &first]), small);
    let file = format!(".dacapo/bugs/lane_order-{}.json", bug.id);
    let by_file = run(scratch.path(), &["replay", &file, "--engine", "event", "--json"]);
    assert_eq!(objects(&stdout(&by_file)).pop().expect("a summary")["fingerprint"], small);
    let stopped = stdout(&run(scratch.path(), &["replay", &bug.id, "--until", "40"]));
    assert!(stopped.contains("stopped: every property held until then"), "{stopped}");
    assert!(stopped.contains("  step 40 ") && !stopped.contains("  step 41 "), "{stopped}");
    assert!(!stopped.contains("passed"), "the rest may fail: {stopped}");
    let unknown = run(scratch.path(), &["replay", &bug.id, "--without-operation", "99999"]);
    assert_eq!(code(&unknown), 2, "{unknown:?}");
    assert!(stderr(&unknown).contains("the plan has no operation 99999"), "{unknown:?}");
}

#[test]
fn what_passes_is_neither_shrunk_nor_blamed() {
    let scratch = Scratch::new("bugs-passing");
    fs::write(scratch.path().join("plan.json"), plan(3).to_json()).expect("can be written");
    for verb in ["shrink", "blame"] {
        let output = run(scratch.path(), &[verb, "plan.json", "--engine", "event"]);
        assert_eq!(code(&output), 0, "{verb}: {output:?}");
        assert!(stdout(&output).contains("the plan violates no property"), "{verb}: {output:?}");
        let nothing = run(scratch.path(), &[verb, "no-such-file.json"]);
        assert_eq!(code(&nothing), 2, "{verb}: {nothing:?}");
    }
}

#[test]
fn the_smallest_plan_of_a_bug_is_blamed_unless_the_original_is_asked_for() {
    let scratch = Scratch::new("bugs-blamed");
    let bug = fixed_bug(scratch.path(), 3);
    // The two are told apart by a mistake in the smaller one.
    let mut small = bug.small.clone().expect("it was shrunk");
    small.plan.operations.truncate(1);
    small.plan.operations[0].customer = 99;
    BugBase::at(scratch.path().join(".dacapo/bugs")).keep_small(bug.clone(), small).expect("can be written");
    let smallest = run(scratch.path(), &["blame", &bug.id]);
    assert_eq!(code(&smallest), 2, "{smallest:?}");
    assert!(stderr(&smallest).contains("names customer 99"), "{smallest:?}");
    let original = run(scratch.path(), &["blame", &bug.id, "--as-found"]);
    assert_eq!(code(&original), 0, "as the page of a recorded run says it: {original:?}");
}

#[test]
fn a_fixed_bug_becomes_a_regression_that_can_be_replayed() {
    let scratch = Scratch::new("bugs-promoted");
    let bug = fixed_bug(scratch.path(), 3);
    let output = run(scratch.path(), &["bugs", "promote", &bug.id, "--story", "It went out of order.", "--json"]);
    assert_eq!(code(&output), 0, "{output:?}");
    let object = &objects(&stdout(&output))[0];
    let path = scratch.path().join(object["file"].as_str().expect("is named"));
    let text = fs::read_to_string(path).expect("is written");
    let regression: Value = serde_json::from_str(&text).expect("is JSON");
    let fields: Vec<&String> = regression.as_object().expect("is an object").keys().collect();
    assert_eq!(fields, ["engine", "fixed", "mark", "plan", "property", "story"], "what the suite of regressions reads");
    assert_eq!(regression["story"], "It went out of order.");
    let read = Plan::from_json(&regression["plan"].to_string()).expect("is a plan");
    assert_eq!(read, *bug.smallest());
    let replayed = run(scratch.path(), &["replay", object["file"].as_str().expect("is named"), "--engine", "event"]);
    assert_eq!(code(&replayed), 0, "{replayed:?}");

    let unreached = run(scratch.path(), &["bugs", "promote", &bug.id, "--mark", "no such mark"]);
    assert_eq!(code(&unreached), 2, "{unreached:?}");
    assert!(stderr(&unreached).contains("it reaches: "), "{unreached:?}");
}

#[test]
fn a_regression_is_replayed_by_the_engine_that_found_it() {
    let scratch = Scratch::new("bugs-engine");
    let ran_on = |file: &str| {
        let output = run(scratch.path(), &["replay", file, "--json"]);
        objects(&stdout(&output)).pop().expect("a summary")["engines"].clone()
    };
    // Of these seeds alone, the tenth is for the full stack, and the third is not.
    let bug = fixed_bug(scratch.path(), 10);
    let promoted = run(scratch.path(), &["bugs", "promote", &bug.id, "--json"]);
    let file = objects(&stdout(&promoted))[0]["file"].as_str().expect("is named").to_owned();
    assert_eq!(ran_on(&file), serde_json::json!({ "event": 1 }));

    let bug = fixed_bug(scratch.path(), 3);
    let regression = serde_json::json!({
        "story": "", "fixed": "0.1.0", "property": bug.property, "mark": "", "plan": bug.smallest(),
    });
    fs::write(scratch.path().join("default.json"), regression.to_string()).expect("can be written");
    assert_eq!(ran_on("default.json"), serde_json::json!({ "stack": 1 }));
}

#[test]
fn a_file_of_another_version_is_refused_with_a_sentence_and_the_others_are_listed() {
    let scratch = Scratch::new("bugs-version");
    let bug = fixed_bug(scratch.path(), 3);
    let base = scratch.path().join(".dacapo/bugs");
    let text = fs::read_to_string(base.join(format!("lane_order-{}.json", bug.id))).expect("is there");
    fs::write(base.join("newer.json"), text.replacen("\"version\": 7", "\"version\": 8", 1)).expect("can be written");
    let list = run(scratch.path(), &["bugs", "list"]);
    assert_eq!(code(&list), 0, "{list:?}");
    assert!(stdout(&list).contains(&bug.id) && stderr(&list).contains("has version 8"), "{list:?}");
    let replay = run(scratch.path(), &["replay", ".dacapo/bugs/newer.json"]);
    assert_eq!(code(&replay), 2, "{replay:?}");
    assert!(stderr(&replay).contains("use the program that wrote it"), "{replay:?}");
}

//! Workflows are compared with their baselines: each rule finds its mistake, and spares the corrected twin.

use std::{fs, path::Path};

use dacapo_core::workflow::ReachedVariants;

use crate::support::{Scratch, code, run, stderr, stdout};

const SHOP: &str = include_str!("workflows/shop.lua");
const FLAGS: &str = "--services services --workload workload.lua --profile calm --lasting 4s --engine event";
const DEMAND: &str = "bus:ends_as_in_baseline()\n";

const FINDINGS: [&str; 9] = [
    "Cancelled and Confirmed both happen",
    "Charged happens twice",
    "Enrolled is not followed by Welcomed",
    "Funded is not followed by Won",
    "Indexed comes after a newer Indexed",
    "Renewal never stops",
    "Running comes after Succeeded",
    "Taken happens once too often on a key",
    "number of Numbered misses the step before it",
];

fn write(directory: &Path, is_fixed: bool, more: &str) {
    fs::create_dir_all(directory.join("services")).expect("is made");
    for (name, text) in [
        ("services/shop.lua", SHOP.to_owned()),
        ("services/relay.lua", include_str!("workflows/relay.lua").to_owned()),
        ("workload.lua", [include_str!("workflows/workload.lua"), more].concat()),
    ] {
        fs::write(directory.join(name), text.replace("FIXED = false", &format!("FIXED = {is_fixed}")))
            .expect("is written");
    }
}

#[track_caller]
fn says(directory: &Path, line: &str, exit: i32) -> String {
    let output = run(directory, &line.split(' ').collect::<Vec<_>>());
    let text = stdout(&output) + &stderr(&output);
    assert_eq!(code(&output), exit, "{line}: {text}");
    text
}

fn campaign(more: &str) -> String {
    format!("sim {FLAGS} --no-shrink {more}")
}

/// Calls the comparison, and accepts these findings.
fn accepting(findings: &[&str]) -> String {
    let line = |what| {
        format!(r#"-- accept: {{ "property": "ends_as_in_baseline", "message": "{what}; **", "reason": "known" }}"#)
    };
    DEMAND.to_owned() + &findings.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// The campaign passes, so it has no other finding.
#[track_caller]
fn assert_accepts(directory: &Path, line: &str, findings: &[&str]) {
    let words = says(directory, line, 0).split_whitespace().collect::<Vec<_>>().join(" ");
    for what in findings {
        assert!(words.contains(&format!("accepted ends_as_in_baseline: {what},")), "{what}: {words}");
    }
}

/// The command that replays what a campaign fails for.
#[track_caller]
fn replay_of_failure(directory: &Path, line: &str) -> String {
    let text = says(directory, line, 1);
    format!("replay {}", text.split_whitespace().find(|word| word.starts_with("bug-")).expect("it is saved"))
}

#[test]
fn each_mistake_is_found_and_can_be_accepted_and_its_plan_replays() {
    let scratch = Scratch::new("workflows-found");
    let directory = scratch.path();
    write(directory, false, &accepting(&FINDINGS));
    assert_accepts(directory, &campaign("--seeds 1"), &FINDINGS);

    write(directory, false, &accepting(&FINDINGS[1..]));
    let replay = replay_of_failure(directory, &campaign("--seeds 1"));
    assert!(says(directory, &replay, 1).contains(FINDINGS[0]));

    write(directory, true, DEMAND);
    says(directory, &format!("{replay} --json"), 0);
}

#[test]
fn without_the_call_no_acceptance_and_no_saved_bug_brings_a_comparison() {
    let scratch = Scratch::new("workflows-uncalled");
    write(&scratch, false, DEMAND);
    says(&scratch, &campaign("--seeds 1"), 1);
    write(&scratch, false, &accepting(&FINDINGS[..1]).replace(DEMAND, ""));
    let text = says(&scratch, &campaign("--seeds 2 --stats"), 0);
    assert!(!text.contains("baseline") && text.contains("as drawn 2"), "{text}");
    let variants = fs::read_to_string(scratch.join(".dacapo").join(ReachedVariants::FILE)).expect("is written");
    assert!(variants.contains("Enrolled"), "{variants}");
}

fn write_depot(directory: &Path, is_fixed: bool, accepted: &[&str]) {
    let depot = include_str!("workflows/depot.lua").replace("FIXED = false", &format!("FIXED = {is_fixed}"));
    fs::create_dir_all(directory.join("services/former")).expect("is made");
    for (name, text) in [
        ("services/former/depot.lua", depot.replace("FORMER = false", "FORMER = true")),
        ("services/depot.lua", depot),
        ("workload.lua", include_str!("workflows/depot_workload.lua").to_owned() + &accepting(accepted)),
    ] {
        fs::write(directory.join(name), text).expect("is written");
    }
}

#[test]
fn a_lost_job_a_misread_failure_and_a_wrong_read_are_found_and_their_twins_are_not() {
    let scratch = Scratch::new("workflows-depot");
    let (directory, line) = (scratch.path(), campaign("--seeds 1").replace("4s", "7s"));
    let expected = [
        "Ordered is not followed by Exported across an update",
        "POST /restock of warehouse takes no effect, and its failure is taken for a success",
        "the final read /labels/* of depot differs",
    ];
    write_depot(directory, true, &[]);
    says(directory, &line, 0);
    write_depot(directory, false, &expected);
    assert_accepts(directory, &line, &expected);
    for what in expected {
        write_depot(directory, false, &expected.into_iter().filter(|other| *other != what).collect::<Vec<_>>());
        let replay = replay_of_failure(directory, &line.replace("--seeds", "--seed"));
        assert!(says(directory, &replay, 1).contains(what));
    }
}

#[test]
fn the_setting_fails_the_campaign_and_the_replay_of_its_seed() {
    let scratch = Scratch::new("workflows-fail");
    write(scratch.path(), false, DEMAND);
    for line in [campaign("--seeds 1"), format!("replay 1 {FLAGS}")] {
        assert!(says(scratch.path(), &line, 1).contains("VIOLATED ends_as_in_baseline"));
    }
}

#[test]
fn twins_pass_and_their_variants_do_not_depend_on_the_workers() {
    let scratch = Scratch::new("workflows-twins");
    write(scratch.path(), true, DEMAND);
    let [one, two] = [1, 2].map(|jobs| {
        says(scratch.path(), &campaign(&format!("--seeds 2 --jobs {jobs}")), 0);
        fs::read_to_string(scratch.path().join(".dacapo").join(ReachedVariants::FILE)).expect("is written")
    });
    assert_eq!(one, two);
    assert!(!one.contains("confidential") && !one.contains("order-1"), "{one}");
    let variants = ReachedVariants::from_json(&one).expect("is read").variants;
    for (step, in_baseline) in [("Refunded", false), ("Welcomed", true)] {
        let reached = variants.iter().find(|it| it.variant.steps.contains(step)).expect("was reached");
        assert_eq!(reached.in_baseline, in_baseline);
        let command = &reached.replay[reached.replay.find("replay ").expect("is a replay")..];
        assert!(says(scratch.path(), &format!("{} --trace -", command.replace('\'', "")), 0).contains(step));
    }
}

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

fn findings(text: &str) -> Vec<String> {
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    words.split("only under faults, ").skip(1).filter_map(|rest| rest.split(" (").next()).map(str::to_owned).collect()
}

#[test]
fn each_mistake_warns_once_with_a_plan_that_replays_and_can_be_accepted() {
    let scratch = Scratch::new("workflows-warn");
    let directory = scratch.path();
    write(directory, false, "");
    let text = says(directory, &campaign("--seeds 1"), 0);
    assert_eq!(findings(&text), FINDINGS, "{text}");

    let plan = text.split_whitespace().find(|word| word.contains("/ending-")).expect("a plan is named");
    let replay = format!("replay {plan} --engine event");
    assert!(says(directory, &replay, 1).contains(FINDINGS[0]));

    let acceptances: Vec<&str> = text.lines().filter(|line| line.contains("-- accept:")).collect();
    write(directory, false, &[DEMAND, &acceptances.join("\n").replace(r#""" }"#, r#""known" }"#)].concat());
    assert!(says(directory, &campaign("--seeds 1 --bugs none"), 0).contains("Charged happens twice"));

    write(directory, true, "");
    says(directory, &replay, 0);
}

fn write_depot(directory: &Path, is_fixed: bool) {
    let depot = include_str!("workflows/depot.lua").replace("FIXED = false", &format!("FIXED = {is_fixed}"));
    fs::create_dir_all(directory.join("services/former")).expect("is made");
    for (name, text) in [
        ("services/former/depot.lua", depot.replace("FORMER = false", "FORMER = true")),
        ("services/depot.lua", depot),
        ("workload.lua", include_str!("workflows/depot_workload.lua").to_owned()),
    ] {
        fs::write(directory.join(name), text).expect("is written");
    }
}

#[test]
fn a_lost_job_a_misread_failure_and_a_wrong_read_are_found_and_their_twins_are_not() {
    let scratch = Scratch::new("workflows-depot");
    let (directory, line) = (scratch.path(), campaign("--seeds 1").replace("4s", "7s"));
    write_depot(directory, false);
    let text = says(directory, &line, 0);
    let expected = [
        "Ordered is not followed by Exported across an update",
        "POST /restock of warehouse takes no effect, and its failure is taken for a success",
        "the final read /labels/* of depot differs",
    ];
    assert_eq!(findings(&text), expected, "{text}");
    let plans: Vec<&str> = text.split_whitespace().filter(|word| word.contains("/ending-")).collect();
    assert_eq!(plans.len(), expected.len(), "{text}");
    for plan in plans {
        assert!(says(directory, &format!("replay {plan} --engine event"), 1).contains("VIOLATED ends_as_in_baseline"));
    }

    write_depot(directory, true);
    let text = says(directory, &line, 0);
    assert!(findings(&text).is_empty(), "{text}");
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

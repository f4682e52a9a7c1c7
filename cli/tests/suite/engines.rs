//! The bank on all engines: equal logs where nothing is left to chance, kept promises everywhere, and one fingerprint a
//! plan in one process and in two.

use dacapo_core::trace::What;
use dacapo_engines::run;
use dacapo_harness::{Engine, Outcome, Plan, Profile, RunOptions, Trigger, runs::recorder::Keep};
use proptest::prelude::*;

use crate::support::{self, Scratch, code, stdout};

/// From one operation to the next: longer than all that one causes.
const APART_US: u64 = 500_000;

fn carry_out(engine: Engine, plan: &Plan) -> Outcome {
    let options = RunOptions { engine, keep: Keep::All, ..RunOptions::default() };
    run(&dacapo_bank::bank(), plan, &options).expect("the plan is right")
}

/// One customer, one operation after the other, and no fault.
fn sequential(seed: u64) -> Plan {
    let calm = Profile::named("calm").expect("it is built in");
    let profile = Profile { customers: 1, operations: 24, ..calm };
    let mut plan = Plan::draw(&dacapo_bank::bank(), seed, &profile);
    plan.operations.sort_by_key(|operation| (operation.at_us, operation.id));
    for (operation, at_us) in plan.operations.iter_mut().zip((1..).map(|n| n * APART_US)) {
        operation.at_us = at_us;
    }
    plan.settings.duration_us = APART_US * (plan.operations.len() as u64 + 2);
    plan
}

/// The services' events in the order of the log, without their times.
fn log(outcome: &Outcome) -> Vec<String> {
    let commits = outcome.records.iter().filter_map(|record| match &record.what {
        What::CommitDurable { commit } => Some(commit),
        _ => None,
    });
    // The stranger who is about on the full stack may spread rumours, and nothing else.
    let events = commits
        .flat_map(|commit| &commit.events)
        .filter(|event| !event.event_type.is_reserved() && event.event_type.as_str() != "Rumour");
    events
        .map(|event| format!("{} {} {} {} {:?}", event.id, event.event_type, event.key, event.version, event.data))
        .collect()
}

#[test]
fn sequential_plans_without_faults_give_equal_logs() {
    for seed in 1..=dacapo_testkit::repeats(2, 4) {
        let plan = sequential(seed);
        let event = log(&carry_out(Engine::Event, &plan));
        assert!(event.len() > 20, "seed {seed} says something: {} events", event.len());
        for engine in [Engine::Stack, Engine::Turmoil] {
            let outcome = carry_out(engine, &plan);
            assert!(outcome.passed(), "{engine}, seed {seed}: {:?}", outcome.violation);
            assert_eq!(log(&outcome), event, "{engine}, seed {seed}");
        }
    }
}

#[test]
fn all_engines_keep_the_promises_and_fire_every_fault_whose_time_comes() {
    let profile = Profile { operations: 40, duration_us: 6_000_000, ..Profile::swarm() };
    for seed in 1..=dacapo_testkit::repeats(2, 20) {
        let plan = Plan::draw(&dacapo_bank::bank(), seed, &profile);
        for engine in [Engine::Stack, Engine::Turmoil, Engine::Event] {
            let outcome = carry_out(engine, &plan);
            assert!(outcome.passed(), "{engine:?}, seed {seed}: {:?} {:#?}", outcome.end, outcome.violation);
            // A fault of deadlines begins only where a timer or a call waits, and the bank has neither.
            let timed = plan.faults.iter().filter(|fault| matches!(fault.trigger, Trigger::At { .. }));
            for fault in timed.filter(|fault| !fault.family.is_of_deadlines()) {
                let begun = outcome.faults.iter().any(|outcome| outcome.id == fault.id && outcome.begun == 1);
                assert!(begun, "{engine:?}, seed {seed}: {}", fault.describe());
            }
        }
    }
}

proptest! {
    // The seed says all; `dacapo shrink` makes a plan smaller.
    #![proptest_config(ProptestConfig {
        cases: dacapo_testkit::repeats(2, 12),
        max_shrink_iters: 0,
        failure_persistence: None,
        ..Default::default()
    })]

    #[test]
    fn the_bank_keeps_its_promises_in_the_crate_turmoil(seed: u64) {
        let plan = Plan::draw(&dacapo_bank::bank(), seed, &Profile::swarm());
        let outcome = carry_out(Engine::Turmoil, &plan);
        prop_assert!(outcome.passed(), "{:#?}\nto repeat it: dacapo replay {seed} --engine turmoil", outcome.violation);
    }
}

#[test]
fn the_event_engine_gives_one_fingerprint_in_two_processes() {
    let scratch = Scratch::new("engines");
    let explored = || {
        let arguments = ["sim", "bank", "--engine", "event", "--seeds", "6", "--json"];
        let output = support::run(scratch.path(), &arguments);
        assert_eq!(code(&output), 0, "{}", stdout(&output));
        let lines = stdout(&output);
        let of = |line: &str| serde_json::from_str::<serde_json::Value>(line).expect("each line is an object");
        let seeds = lines.lines().map(of).filter(|line| line["kind"] == "seed");
        seeds.map(|line| line["seed"]["fingerprint"].to_string()).collect::<Vec<_>>()
    };
    let (one, other) = (explored(), explored());
    assert_eq!(one.len(), 6);
    assert_eq!(one, other);
}

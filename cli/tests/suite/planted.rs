//! The harness's own test: bugs that were planted are found, and their replays fail in the same step.

use dacapo_core::planted::Bug;
use serde_json::Value;

use crate::support::{
    Scratch, code,
    planted::{lines, scratch},
    prints, run, stdout,
};

/// A campaign finds each of them within so many seeds. `dacapo bugs planted` tells how soon on
/// average.
const FOUND: &[(Bug, u32)] = &[
    (Bug::ReceiptBeforeCommit, 20),
    (Bug::CompletionApart, 20),
    (Bug::RedeliveryUnordered, 20),
    (Bug::NoDeadline, 300),
    (Bug::OldEpochAccepted, 20),
    (Bug::IdWindow, 50),
    (Bug::RebuildOverlaps, 300),
    (Bug::RebuildOffByOne, 20),
    (Bug::ParkedLaneLeaks, 100),
    (Bug::BackoffBlocksOthers, 50),
    (Bug::RetryWithAny, 50),
    (Bug::OverdraftUnguarded, 20),
    (Bug::DebitTwice, 20),
    (Bug::CreditLostAfterNack, 100),
    (Bug::HeadBeforeCommit, 50),
    (Bug::StickyLost, 100),
    (Bug::CursorBeforeCommit, 20),
    (Bug::LastEventLost, 50),
    (Bug::WalUnsynced, 50),
    (Bug::DirectoryUnsynced, 50),
    (Bug::ForeignLogBelieved, 100),
    (Bug::EarlyDeliveryOvertakes, 100),
    (Bug::GuardCountsOneType, 20),
];

/// In CI, `bus_against_model` catches these bugs of the machine. Their campaigns run in `tools/nightly`.
const LEFT_TO_THE_MODEL: &[Bug] = &[
    Bug::CompletionApart,
    Bug::RedeliveryUnordered,
    Bug::NoDeadline,
    Bug::OldEpochAccepted,
    Bug::IdWindow,
    Bug::RebuildOverlaps,
    Bug::RebuildOffByOne,
    Bug::ParkedLaneLeaks,
    Bug::BackoffBlocksOthers,
    Bug::CreditLostAfterNack,
    Bug::StickyLost,
    Bug::CursorBeforeCommit,
    Bug::EarlyDeliveryOvertakes,
    Bug::OldReleaseGetsNewType,
];

/// CI looks for another bug of the same kind as each of these. Their own campaigns run in `tools/nightly`.
const LEFT_TO_THEIR_KIND: &[Bug] = &[
    Bug::DirectoryUnsynced,
    Bug::ForeignLogBelieved,
    Bug::LanesReadAhead,
    Bug::TimerFiresEarly,
    Bug::WarningIgnored,
    Bug::PrimaryBelieved,
    Bug::RecoveryInOneStatement,
    Bug::LeaseByDatabaseClock,
    Bug::BeatApart,
    Bug::CallKeyByPlace,
    Bug::MoveForgetsLateEvents,
];

fn is_left_out(bug: Bug) -> bool {
    dacapo_testkit::repeats(LEFT_TO_THE_MODEL.contains(&bug) || LEFT_TO_THEIR_KIND.contains(&bug), false)
}

/// The first seed of a bug's campaign.
///
/// That of a rare bug begins at a seed that has shown it. `DACAPO_PLANTED_FROM` names any other.
fn first_seed(bug: Bug) -> u64 {
    let named = std::env::var("DACAPO_PLANTED_FROM").ok().map(|seed| seed.parse().expect("is a seed"));
    match (named, bug) {
        (None, Bug::NoDeadline) => 134,
        (None, Bug::ForeignLogBelieved) => 53,
        (None, _) => 1,
        (Some(first), _) => first,
    }
}

/// The bugs that need new faults or another scenario than the bank, each with its scenario, and the property that it breaks there.
const IN_SCENARIOS: &[(Bug, &str, &str)] = &[
    (Bug::OldReleaseGetsNewType, "rolling-update", "releases_work_side_by_side"),
    (Bug::MoveForgetsLateEvents, "moving-consumer", "each_order_has_one_mail"),
    (Bug::CauseByPlace, "renewals", "one_key_per_intent"),
    (Bug::CallKeyByPlace, "renewals", "one_key_per_intent"),
    (Bug::ConflictIsFinal, "renewals", "refusal_is_certain"),
    (Bug::CallOutlivesKey, "renewals", "calls_are_answered"),
    (Bug::PauseLostAtStart, "bank", "pause_is_obeyed"),
    (Bug::UntriedRecordOutlivesTerm, "renewals", "untried_calls_are_known"),
    (Bug::ForgettingOmitsKey, "bank", "forgetting_is_obeyed"),
    (Bug::EarlierForgettingMissed, "bank", "forgetting_is_obeyed"),
    (Bug::RequestExpiresEarly, "bank", "requests_expire"),
    (Bug::ExpiredRequestSucceeds, "bank", "requests_expire"),
    (Bug::TornRead, "totals", "total_is_zero"),
    (Bug::OwnedLanesFirst, "subscriptions", "delivery_is_fair"),
    (Bug::LanesReadAhead, "subscriptions", "delivery_is_fair"),
    (Bug::TimerOutlivesCancel, "subscriptions", "timers_fire_once"),
    (Bug::TimerFiresEarly, "subscriptions", "timers_fire_once"),
];

#[test]
fn every_planted_bug_is_looked_for_here() {
    let of_bank = FOUND.iter().map(|(bug, _)| *bug);
    let mut listed: Vec<Bug> = of_bank.chain(IN_SCENARIOS.iter().chain(OF_CLUSTER).map(|(bug, ..)| *bug)).collect();
    listed.push(Bug::FollowerSkipsLateCompletions);
    listed.sort();
    assert_eq!(listed, Bug::ALL);
}

/// A step behind the end of any run. With it, `replay` does not also try the plan without each of its faults.
const WHOLE_RUN: &str = "--until=1000000000";

/// Property and step of the one violation.
fn violation(stdout: &str) -> (String, u64) {
    let violations = lines(stdout, "violation");
    let [line] = &violations[..] else { panic!("there is one: {stdout}") };
    let violated = &line["violation"];
    (violated["property"].as_str().expect("has a name").to_owned(), violated["step"].as_u64().expect("is a number"))
}

#[test]
fn half_of_the_planted_bugs_are_found_and_replayed_in_the_same_step() {
    find_and_replay(&FOUND[..FOUND.len() / 2]);
}

#[test]
fn the_other_planted_bugs_are_found_and_replayed_in_the_same_step() {
    find_and_replay(&FOUND[FOUND.len() / 2..]);
}

fn find_and_replay(bugs: &[(Bug, u32)]) {
    let Some(scratch) = scratch("planted") else { return };
    for (bug, seeds) in bugs {
        if is_left_out(*bug) {
            continue;
        }
        let name = bug.name();
        let first = first_seed(*bug);
        // A second worker would explain a failure that does not count.
        let line = format!("sim -j1 --seed {first} --seeds {seeds} --bug {name} --no-shrink --json");
        let output = run(scratch.path(), &line.split(' ').collect::<Vec<_>>());
        assert_eq!(code(&output), 1, "{name} is not found within {seeds} seeds: {}", stdout(&output));
        let found = violation(&stdout(&output));
        let summary = lines(&stdout(&output), "summary").pop().expect("the last line");
        let (seed, property) = (&summary["failed"][0]["seed"], &summary["failed"][0]["property"]);
        assert_eq!(property, &found.0);

        let by_seed = run(scratch.path(), &["replay", &seed.to_string(), "--bug", name, WHOLE_RUN, "--json"]);
        assert_eq!((code(&by_seed), violation(&stdout(&by_seed))), (1, found.clone()), "{name}, by its seed");
        let kept = lines(&stdout(&output), "bug").pop().expect("it is kept");
        let saved = kept["file"].as_str().expect("has a path");
        let by_file = run(scratch.path(), &["replay", saved, "--as-found", WHOLE_RUN, "--json"]);
        assert_eq!((code(&by_file), violation(&stdout(&by_file))), (1, found), "{name}, by its plan");
    }
}

#[test]
fn the_bugs_that_need_a_scenario_of_their_own_are_found_in_it() {
    let Some(scratch) = scratch("planted-scenarios") else { return };
    for (bug, scenario, property) in IN_SCENARIOS {
        if is_left_out(*bug) {
            continue;
        }
        let arguments = ["sim", scenario, "-j1", "--seeds", "20", "--bug", bug.name(), "--no-shrink", "--json"];
        let output = run(scratch.path(), &arguments);
        assert_eq!(code(&output), 1, "{bug}: {}", stdout(&output));
        assert_eq!(violation(&stdout(&output)).0, *property);

        // `bugs planted` must choose the scenario by itself.
        let arguments = ["bugs", "planted", "--bug", bug.name(), "--campaigns", "1", "--cap", "20", "--shrink", "0s"];
        let table = run(scratch.path(), &arguments);
        assert!(code(&table) == 0 && stdout(&table).contains(property), "{bug}: {table:?}");
    }
}

/// The bugs of a cluster, with the kinds of faults of their schedules, and how the promise that catches them begins.
const OF_CLUSTER: &[(Bug, &str, &str)] = &[
    (Bug::ReadBackAcknowledged, "wait-cancelled", "shown_"),
    (Bug::WarningIgnored, "wait-cancelled", "shown_"),
    (Bug::PrimaryBelieved, "database-restart", "shown_"),
    (Bug::RecoveryInOneStatement, "replica-down", "shown_"),
    (Bug::TermAlone, "lossy-failover", "loss_halts_the_buses"),
    (Bug::FencePipelined, "writes-late", "one_bus_writes"),
    (Bug::AdvisoryLock, "leader-down", "takeover_is_timely"),
    (Bug::ReplicaBelieved, "failover", "shown_"),
    (Bug::AsynchronousAccepted, "asynchronous-replica", "shown_"),
    (Bug::LeaseByDatabaseClock, "failover+leader-down", "takeover_is_timely"),
    (Bug::BeatApart, "writes-late", "takeover_is_timely"),
];

#[test]
fn the_bugs_of_a_cluster_are_found_in_seeds_that_pass_without_them() {
    let Some(scratch) = scratch("planted-cluster") else { return };
    for (bug, faults, promise) in OF_CLUSTER {
        if is_left_out(*bug) {
            continue;
        }
        let (name, profile) = (bug.name(), format!("cluster:operations=24:lasting=6s:faults={faults}"));
        let dacapo = |first: &[&str]| run(scratch.path(), &[first, &["--profile", &profile, "--json"]].concat());
        let found = stdout(&dacapo(&["sim", "-j1", "--seeds", "60", "--bug", name, "--no-shrink"]));
        assert!(violation(&found).0.starts_with(promise), "{name}: {:?}", violation(&found));
        let seed = lines(&found, "summary").pop().expect("the last line")["failed"][0]["seed"].to_string();
        assert_eq!(code(&dacapo(&["replay", &seed, "--scenario", "bank"])), 0, "seed {seed} without {name}");
    }
}

#[test]
fn the_bug_of_a_follower_is_found_in_a_seed_that_passes_without_it() {
    let Some(scratch) = scratch("planted-follower") else { return };
    let dacapo =
        |first: &[&str]| run(scratch.path(), &[first, &["--profile", "follower:operations=24", "--json"]].concat());
    let name = Bug::FollowerSkipsLateCompletions.name();
    let found = stdout(&dacapo(&["sim", "-j1", "--seeds", "20", "--bug", name, "--no-shrink"]));
    assert_eq!(violation(&found).0, "follower_holds_a_commit");
    let seed = lines(&found, "summary").pop().expect("the last line")["failed"][0]["seed"].to_string();
    assert_eq!(code(&dacapo(&["replay", &seed, "--scenario", "bank"])), 0, "seed {seed} without {name}");
}

#[test]
fn without_a_bug_the_same_build_finds_nothing() {
    let scratch = Scratch::new("unplanted");
    prints(0, scratch.path(), "sim bank --seeds 10 --strict --json");
}

#[test]
fn the_first_failure_is_the_same_however_many_workers_there_are() {
    let Some(scratch) = scratch("first-failure") else { return };
    let first = |jobs: &str| {
        let arguments =
            ["sim", "--seeds", "60", "--bug", "backoff-blocks-others", "--no-shrink", "--jobs", jobs, "--json"];
        let output = run(scratch.path(), &arguments);
        assert_eq!(code(&output), 1, "{}", stdout(&output));
        let summary = lines(&stdout(&output), "summary").pop().expect("the last line");
        (summary["failed"].clone(), summary["fingerprint"].clone(), summary["seeds"].clone())
    };
    let one = first("1");
    assert_eq!(one, first("4"));
    assert_eq!(one.0.as_array().map(Vec::len), Some(1), "only the first counts");
}

#[test]
fn the_table_is_written_as_the_readme_shows_it() {
    let Some(scratch) = scratch("markdown") else { return };
    let output = run(
        scratch.path(),
        &["bugs", "planted", "--bug", "debit-twice", "--campaigns", "2", "--shrink", "5s", "--markdown"],
    );
    assert_eq!(code(&output), 0, "{output:?}");
    let text = stdout(&output);
    assert!(text.starts_with("<!-- planted bugs: begin -->\n| planted bug |"), "{text}");
    assert!(text.contains("| `debit-twice`: ") && text.contains("operation"), "{text}");
    assert!(text.trim_end().ends_with("<!-- planted bugs: end -->"), "{text}");
}

/// Those whose failures come down to a handful of items: what customers do and what goes wrong, at most. The README's
/// test shrinks the overdraft.
const SMALL: &[(Bug, u64, u64)] = &[
    (Bug::CursorBeforeCommit, 3, 1),
    (Bug::ReceiptBeforeCommit, 1, 0),
    (Bug::DebitTwice, 4, 0),
    (Bug::RebuildOffByOne, 3, 1),
    (Bug::ParkedLaneLeaks, 3, 1),
];

#[test]
fn failures_are_shrunk_to_a_handful_of_items_and_kept_once() {
    let Some(scratch) = scratch("planted-shrunk") else { return };
    for (bug, operations_max, faults_max) in dacapo_testkit::repeats(&SMALL[..1], SMALL) {
        let name = bug.name();
        let found = |extra: &[&str]| {
            let arguments = ["sim", "-j1", "-n", "100", "--engine", "event", "--bug", name, "--json"];
            let output = run(scratch.path(), &[&arguments, extra].concat());
            assert_eq!(code(&output), 1, "{name}: {}", stdout(&output));
            lines(&stdout(&output), "bug").pop().expect("it is kept")
        };
        let first = found(&["--no-shrink"]);
        assert_eq!((&first["new"], &first["small"]), (&Value::Bool(true), &Value::Null), "{name}");
        let id = first["id"].as_str().expect("has an id");

        let output = run(scratch.path(), &["shrink", id, "--time", "120s", "--json"]);
        assert_eq!(code(&output), 1, "{name}: {}", stdout(&output));
        let shrunk = lines(&stdout(&output), "shrunk").pop().expect("it is told");
        let (operations, faults) = (shrunk["operations"].as_u64(), shrunk["faults"].as_u64());
        assert!(operations <= Some(*operations_max) && faults <= Some(*faults_max), "{name}: {shrunk}");
        assert_eq!((&shrunk["minimality"], &shrunk["property"]), (&"minimal".into(), &first["property"]), "{name}");

        // The base has it, the replay breaks the same, and no item can go.
        let breaks = |without: &[&str]| {
            let output = run(scratch.path(), &[&["replay", id, WHOLE_RUN, "--json"], without].concat());
            lines(&stdout(&output), "violation").pop().map(|line| line["violation"]["property"].clone())
        };
        assert_eq!(breaks(&[]).as_ref(), Some(&first["property"]), "{name}");
        let ids = |what: &str| -> Vec<String> {
            let items = shrunk["plan"][what].as_array().expect("a list");
            items.iter().map(|item| item["id"].to_string()).collect()
        };
        for fault in ids("faults") {
            assert_ne!(breaks(&["--without-fault", &fault]).as_ref(), Some(&first["property"]), "{name}, {fault}");
        }
        for operation in ids("operations") {
            let flag = ["--without-operation", &operation];
            assert_ne!(breaks(&flag).as_ref(), Some(&first["property"]), "{name}, {operation}");
        }

        // Found again it is the same bug, and is not shrunk again.
        let again = found(&[]);
        assert_eq!((&again["new"], &again["id"], &again["count"]), (&Value::Bool(false), &first["id"], &2.into()));
        let rerun = run(scratch.path(), &["bugs", "rerun", id]);
        assert_eq!(code(&rerun), 1, "{name} still fails");
        let promote = run(scratch.path(), &["bugs", "promote", id]);
        assert_eq!(code(&promote), 2, "nobody mends what was planted");
    }
}

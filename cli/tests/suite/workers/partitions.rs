//! A campaign in partitions, merged, is one run; and what is lacking is named.

use std::{fs, path::Path, process::Command};

use dacapo_engines::Simulator;
use dacapo_harness::{
    Engine, Engines, Profile,
    campaigns::partition::Partition,
    entry::simulation::{Check, CheckError, Checked, Demands, Environment, mark, seeds, situation},
};
use serde_json::{Value, json};

use super::seeds_begun;
use crate::support::{Running, Scratch, code, run, stderr, stdout};

const SMALL: &str = "sim bank --profile calm --operations 40 --lasting 1s --jobs 1 --no-shrink";

/// The exit code and the JSON Lines of a command line.
fn said(at: &Path, line: &str) -> (i32, Vec<Value>) {
    let output = run(at, &line.split(' ').chain(["--json"]).collect::<Vec<_>>());
    let objects: Vec<Value> = stdout(&output).lines().map(|it| serde_json::from_str(it).expect("is JSON")).collect();
    assert!(!objects.is_empty(), "{line}: {}", stderr(&output));
    (code(&output), objects)
}

/// Runs a campaign whole and in three partitions, and compares all that they say; returns the exit code.
fn same_as_one_run(at: &Path, campaign: &str) -> i32 {
    let outcome = |line: &str| {
        let _ = fs::remove_dir_all(at.join(".dacapo/bugs"));
        let (code, mut objects) = said(at, line);
        objects.retain(|object| object.get("in_flight").is_none());
        objects.last_mut().expect("has a summary")["wall_s"].take();
        (code, objects)
    };
    let whole = outcome(campaign);
    // Its bugs would be known to the partitions.
    let _ = fs::remove_dir_all(at.join(".dacapo/bugs"));
    for number in 1..=3 {
        assert_ne!(said(at, &format!("{campaign} --partition {number}/3")).0, 3, "a partition is not judged");
    }
    assert_eq!(outcome("bugs merge .dacapo/partitions --no-shrink"), whole);
    whole.0
}

#[test]
fn partitions_are_disjoint_and_share_each_engine_evenly() {
    let mut all = Vec::new();
    for number in 1..=10 {
        let partition: Partition = format!("{number}/10").parse().unwrap();
        let own: Vec<u64> = partition.deal(1..=1_000, |seed| Engines::Both.of(seed)).map(|(_, seed)| seed).collect();
        let on = |engine| own.iter().filter(|seed| Engines::Both.of(**seed) == engine).count();
        assert_eq!([Engine::Event, Engine::Stack, Engine::Turmoil].map(on), [89, 10, 1]);
        all.extend(own);
    }
    all.sort_unstable();
    assert!(all.into_iter().eq(1..=1_000));
    for text in ["0/4", "5/4", "3", "1/0", "-1/2", "1/100001"] {
        assert!(text.parse::<Partition>().is_err(), "{text}");
    }
}

#[test]
fn merged_partitions_have_the_fingerprint_and_the_verdict_of_one_run() {
    let scratch = Scratch::new("partitions");
    same_as_one_run(scratch.path(), &format!("{SMALL} --seed 19 --seeds 8"));
    let tiny = "sim bank --profile calm --operations 1 --lasting 1s --seeds 2";
    assert_eq!(same_as_one_run(scratch.path(), &format!("{tiny} --strict")), 3);
    assert_eq!(same_as_one_run(scratch.path(), tiny), 0);
}

#[test]
fn journals_of_the_first_version_merge_and_those_of_a_later_one_do_not() {
    let scratch = Scratch::new("partitions-versions");
    let at = scratch.path();
    // 0e327dde wrote them, with `sim --profile calm --operations 1 --lasting 1s --seeds 2 --partition K/2`.
    let journals = [
        include_str!("../released/0e327dde/partition-1.jsonl"),
        include_str!("../released/0e327dde/partition-2.jsonl"),
    ];
    let [first, later] = ["0.1.0", "9.0.0"].map(|version| {
        for (number, text) in (1..).zip(journals) {
            let directory = at.join(format!("{version}/partition-{number}-of-2"));
            fs::create_dir_all(&directory).unwrap();
            fs::write(directory.join("sim.journal.jsonl"), text.replace("0.1.0", version)).unwrap();
        }
        run(at, &["bugs", "merge", version])
    });
    assert_eq!([code(&first), code(&later)], [0, 2], "{first:?} {later:?}");
    assert!(stdout(&first).contains("fingerprint 5bad2cbbc9a16ed6"), "as that release merged them: {first:?}");
    assert!(stderr(&later).contains("use dacapo 9.0.0"), "{later:?}");
}

#[test]
fn merged_partitions_have_the_findings_of_one_run() {
    let scratch = Scratch::new("partitions-fail");
    let at = scratch.path();
    fs::create_dir(at.join("s")).unwrap();
    fs::write(at.join("s/purses.lua"), include_str!("../verdicts/purses.lua")).unwrap();
    fs::write(at.join("w.lua"), include_str!("../verdicts/workload.lua")).unwrap();
    for more in ["", " --keep-going"] {
        assert_eq!(same_as_one_run(at, &format!("{SMALL} --services s --workload w.lua --seeds 6{more}")), 1);
    }
    for is_new in [true, false] {
        assert_eq!(said(at, "bugs merge .dacapo/bugs --bugs all").1[0]["new"], is_new);
    }
    fs::write(at.join("w.lua"), "").unwrap();
    assert!(stderr(&run(at, &["bugs", "merge", ".dacapo"])).contains("other code"));
}

#[test]
fn missing_duplicate_and_foreign_partitions_are_named() {
    let scratch = Scratch::new("partitions-named");
    let at = scratch.path();
    for rest in ["1/3 --report a", "3/3 --report a", "3/3 --report b", "2/3 --report foreign --seed 5"] {
        said(at, &format!("{SMALL} --seeds 3 --partition {rest}"));
    }
    let (exit, objects) = said(at, "bugs merge a b");
    assert_eq!((exit, &objects[0]["missing"], &objects.last().unwrap()["seeds"]), (3, &json!([2]), &json!(2)));
    assert!(objects[0]["duplicate"]["3"].is_array());
    let refused = run(at, &["bugs", "merge", "a", "foreign"]);
    assert_eq!(code(&refused), 2);
    assert!(stderr(&refused).contains("foreign/partition-2-of-3"), "{}", stderr(&refused));
}

#[test]
fn the_seed_in_flight_is_named_when_a_machine_dies_and_after_its_restart() {
    let scratch = Scratch::new("partitions-die");
    let at = scratch.path();
    let campaign = "sim bank --engine turmoil --seeds 2 --partition 2/2";
    let mut dying = Running::start(at, &campaign.split(' ').collect::<Vec<_>>());
    seeds_begun(at, 1);
    dying.kill();
    // However far it came, the power went while the result was written.
    let journal = at.join(".dacapo/partitions/partition-2-of-2/sim.journal.jsonl");
    let synced: String = fs::read_to_string(&journal).unwrap().split_inclusive('\n').take(2).collect();
    fs::write(&journal, synced + "{\"done\":{\"pl").unwrap();
    let (exit, objects) = said(at, "bugs merge .dacapo");
    assert_eq!((exit, &objects[0]["unfinished"], &objects[0]["in_flight"]), (3, &json!([2]), &json!({"2": [2]})));
    said(at, campaign);
    let (_, objects) = said(at, "bugs merge .dacapo");
    assert_eq!((&objects[0]["unfinished"], &objects[0]["in_flight"]), (&json!([]), &json!({"2": [2]})));
}

/// Checks so many seeds of the bank, with so many operations each.
fn check_of_bank(demands: &Demands, operations: usize, count: usize) -> Result<Checked, CheckError> {
    Check {
        runner: &Simulator(&dacapo_bank::bank()),
        profile: &Profile { operations, duration_us: 1_000_000, ..Profile::named("calm").expect("is built in") },
        change: &|_| {},
        engine_of: &|_| Engine::Event,
        demands,
        shrink_within: std::time::Duration::ZERO,
        extent: &|_, _| dacapo_harness::campaigns::extent::Extent::default(),
        jobs: 1,
        twice: false,
        regressions: None,
        plans: Some(Path::new("plans")),
    }
    .run(seeds(count), Environment::read()?)
}

/// Runs a test of this file once for each partition.
fn in_partitions(test: &str, at: &Path) {
    for partition in ["1/4", "2/4", "3/4", "4/4"] {
        let mut own = Command::new(std::env::current_exe().expect("is known"));
        own.arg(test).env("DACAPO_PARTITION", partition).current_dir(at);
        assert_eq!(code(&own.output().expect("runs")), 0);
    }
}

#[test]
fn checks_in_rust_are_judged_after_merging() {
    let check = |demands: &Demands| check_of_bank(demands, 9, 3);
    let whole = check(&Demands::default()).unwrap();
    let mut demands = Demands::default();
    demands.sometimes(situation("the moon").events(0, |_, _| false));
    // The fourth partition has no seed, and so meets nothing.
    demands.sometimes(mark("service_registered"));
    let demanding = check(&demands);
    // The test runs itself as the partitions.
    if std::env::var_os("DACAPO_PARTITION").is_some() {
        assert!(demanding.unwrap().seeds.len() <= 1);
        return;
    }
    assert!(demanding.is_err());
    let scratch = Scratch::new("partitions-rust");
    in_partitions("checks_in_rust", scratch.path());
    let (exit, objects) = said(scratch.path(), "bugs merge plans");
    let checks: Vec<_> = objects.iter().filter(|object| object["test"].is_string()).collect();
    assert_eq!((exit, checks.len()), (3, 2));
    assert!(checks.iter().all(|check| check["fingerprint"] == json!(whole.fingerprint)), "{checks:?}");
    for untested in [json!([]), json!(["`the moon` never happened"])] {
        assert!(checks.iter().any(|check| check["untested"] == untested), "{checks:?}");
    }
}

#[test]
fn a_merged_check_warns_of_what_was_never_called_unless_it_is_strict() {
    // The test runs itself as the partitions.
    if std::env::var_os("DACAPO_PARTITION").is_some() {
        let mut demands = Demands::default();
        check_of_bank(&demands, 1, 10).unwrap();
        demands.is_strict = true;
        check_of_bank(&demands, 1, 10).unwrap();
        return;
    }
    let scratch = Scratch::new("partitions-strict");
    in_partitions("a_merged_check_warns", scratch.path());
    // For each check: whether it warns, and whether it is inconclusive.
    let judged = |line: &str| {
        let (exit, mut checks) = said(scratch.path(), line);
        checks.retain(|object| object["test"].is_string());
        checks.sort_by_key(|check| check["test"].to_string().len());
        let names_one = |list: &Value| list.to_string().contains("was never called");
        (exit, checks.iter().map(|it| (names_one(&it["warnings"]), names_one(&it["untested"]))).collect::<Vec<_>>())
    };
    assert_eq!(judged("bugs merge plans"), (3, vec![(true, false), (false, true)]));
    assert_eq!(judged("bugs merge plans --strict"), (3, vec![(false, true), (false, true)]));
    let text = stdout(&run(scratch.path(), &["bugs", "merge", "plans"]));
    assert!(text.contains("WARNING ") && text.contains("1 of 2 campaigns passed"), "{text}");
}

//! On the log of a run, a check finds what the simulator has found, however often it is interrupted.

use std::{collections::BTreeSet, fs, path::Path};

use dacapo_check::{Checker, Report, Rules, Source};
use dacapo_service::lua::{LuaSettings, LuaWorkload, Script};
use proptest::{
    collection::vec,
    test_runner::{Config, RngAlgorithm, TestRng, TestRunner},
};
use serde_json::Value;

use super::says;
use crate::support::{Scratch, write};

const WORKLOAD: &str = include_str!("workload.lua");

/// Judges a log in batches of these sizes. Each has a new interpreter, and only the cache of the one before.
fn interrupted(log: &Path, sizes: &[usize]) -> Report {
    let (scratch, script) = (Scratch::new("check-cache"), Script::of("workload.lua", WORKLOAD));
    let workload = LuaWorkload::for_real_log(&script, &LuaSettings::default()).expect("loads");
    let mut sizes = sizes.iter().cycle();
    loop {
        let rules = Rules::new("workload.lua", workload.declarations());
        let mut checker = Checker::open(rules, Source::store(log), Some(&scratch.join("cache.db"))).expect("opens");
        if checker.step_by(*sizes.next().expect("there is a size")).expect("reads").is_current {
            return checker.report(None).expect("reports");
        }
    }
}

#[test]
fn a_check_finds_the_violations_of_the_simulator_however_often_it_is_interrupted() {
    let config = Config { cases: 3, failure_persistence: None, ..Config::default() };
    for seed in 1..=dacapo_testkit::repeats(2, 12) {
        let scratch = Scratch::new("check-simulated");
        let here = scratch.path();
        write(here, "services/shop.lua", include_str!("shop.lua"));
        write(here, "workload.lua", WORKLOAD);
        let text =
            says(here, &format!("sim --seed {seed} --seeds 1 --jobs 1 --no-shrink --lasting 2s --report out"), 1, &[]);
        let rows = text.lines().filter_map(|line| line.strip_suffix("1 id judged, 0 undecided, 1 violated"));
        let simulated: BTreeSet<&str> = rows.filter_map(|row| row.split_whitespace().last()).collect();
        assert!(!simulated.is_empty(), "{text}");

        let log = format!("out/seed-{seed}/log.db");
        let whole = interrupted(&here.join(&log), &[10_000]);
        assert_eq!(
            whole.problems.iter().map(|it| it.invariant.as_str()).collect::<BTreeSet<_>>(),
            simulated,
            "{whole}"
        );
        let mut runner =
            TestRunner::new_with_rng(config.clone(), TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]));
        let result = runner.run(&vec(1_usize..8, 1..5), |sizes| {
            let pieces = interrupted(&here.join(&log), &sizes);
            assert_eq!((&pieces.problems, &pieces.rows), (&whole.problems, &whole.rows));
            Ok(())
        });
        result.unwrap();

        // Each case of this log was simulated, and has failed there exactly if it is violated or stuck.
        says(here, &format!("export {log} --invariants workload.lua -o variants.json"), 0, &[]);
        let exported: Value = serde_json::from_slice(&fs::read(here.join("variants.json")).unwrap()).unwrap();
        for variant in exported["variants"].as_array().unwrap() {
            assert_eq!(
                variant["simulated"],
                if variant["state"] == "completed" { "reached" } else { "failed" },
                "{variant}"
            );
        }
    }
}

#[test]
fn a_case_that_is_still_on_its_way_is_no_simulated_variant() {
    let scratch = Scratch::new("check-unfinished");
    let here = scratch.path();
    write(here, "services/shop.lua", include_str!("shop.lua"));
    // This ends the run while some orders are open.
    write(
        here,
        "workload.lua",
        &format!("{WORKLOAD} bus:invariant('early', function(it) return it.type ~= 'Charged' end)"),
    );
    says(here, "sim --seed 1 --seeds 1 --jobs 1 --no-shrink --lasting 2s", 1, &["early"]);
    let file: Value = serde_json::from_slice(&fs::read(here.join(".dacapo/variants.json")).unwrap()).unwrap();
    for variant in file["declared"].as_array().unwrap() {
        assert!(variant["path"]["steps"][1].is_string() || variant["broken"].is_string(), "{variant}");
    }
}

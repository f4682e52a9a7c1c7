//! Branches of a real program against its cold runs.

use std::time::Duration;

use dacapo_core::ServiceName;
use dacapo_harness::{
    Family, Fault, Harm, RunOptions, Trigger,
    basics::cast,
    plans::plan::{Piece, Trial, TrialRequest},
};

use super::*;
use crate::{ProgramScenario, engine::Engine, script::blank, system::SystemSpec, try_executable};

/// Returns the request for a trial of `holder.py`, which is killed after so many writes, if any.
fn trial(argument: &str, writes: Option<u64>) -> Option<RunRequest> {
    let engine = try_executable("app", 1, "/usr/bin/python3").ok().and_then(|python| {
        let python = python.file("/holder/main.py", include_str!("holder.py"));
        let program = python.argument("-SB").argument("/holder/main.py").argument(argument);
        let system = SystemSpec::of(&[program], Duration::ZERO, Duration::ZERO);
        Engine::start(ProgramScenario::of("holder", &[], &[], None), system).ok()
    });
    let Some(engine) = engine else {
        dacapo_testkit::skip("Python cannot be simulated here");
        return None;
    };
    let (mut plan, mut trial, service) = (blank(""), Trial::default(), ServiceName::of("app"));
    (trial.before, trial.tried) = (vec![1], vec![2]);
    for (id, path) in [(1, "/"), (2, "/use")] {
        let mut request = TrialRequest::new(id, service.clone(), 80, "POST".to_owned());
        request.path.push(Piece::Text(path.to_owned()));
        trial.requests.push(request);
    }
    plan.details.trial = Some(trial);
    if let Some(nth) = writes {
        let host = cast::instance(&service, 0);
        let trigger = Trigger::On { host: host.clone(), point: "write".to_owned(), identity: None, nth };
        let what = Harm::Crash { host, silent: false };
        plan.faults.push(Fault { id: 1, family: Family::CrashInstance, trigger, duration_us: 1_000, what });
    }
    Some(engine.build_request(plan, &RunOptions::default()))
}

fn branches(bytes_max: u64, forgets_contents: bool) -> Branches {
    let state = Mutex::new(State { pool: Pool::with_limit(bytes_max), forgets_contents, ..State::default() });
    Branches { state, ..Branches::default() }
}

fn verified(request: &RunRequest) -> RunRequest {
    RunRequest { audit: Audit::Hash, ..request.clone() }
}

#[test]
fn each_branch_equals_its_cold_run_whatever_the_one_before_has_destroyed() {
    let Some((baseline, killed)) = trial("", None).zip(trial("", Some(2))) else { return };
    let (baseline, killed) = (verified(&baseline), verified(&killed));
    let [keys, others] = [&baseline, &killed].map(|request| point_keys(&trunk::start(request).unwrap(), request));
    assert_eq!((keys.len(), keys), (3, others));
    let colds = [&baseline, &killed].map(|request| (request, Transcript::run_cold(request).unwrap()));
    assert!(colds[0].1.0.contains("found plain") && colds[1].1.0.contains("killed"), "{}", colds[0].1.0);
    for point in [1, 2] {
        let freeze = Some(Freeze { point, bytes_max: 100 << 20, forgets_contents: false });
        let mut frozen = FrozenRun::start(0, &RunRequest { freeze, ..baseline.clone() }).unwrap();
        for (request, cold) in colds.iter().chain(&colds) {
            let branch = frozen.branch(request).unwrap();
            assert_eq!(branch.0.lines().zip(cold.0.lines()).find(|(one, other)| one != other), None);
            assert!(branch.is_done());
        }
    }
}

#[test]
fn the_sample_catches_a_planted_mistake_in_the_rollback() {
    let Some(request) = trial("", None) else { return };
    for is_planted in [false, true] {
        let branches = branches(1 << 30, is_planted);
        assert!(branches.run(&request).is_none());
        for _ in 0..2 {
            assert!(branches.run(&request).unwrap().0.contains("found plain"));
        }
        assert_eq!(branches.run(&request).is_none(), is_planted);
        assert_eq!(branches.summary().iter().any(|(_, line)| line.ends_with(DIFFERS)), is_planted);
        assert_eq!(branches.are_in_doubt(), is_planted);
    }
}

#[test]
fn the_first_sample_waits_for_a_suitable_branch_and_the_others_do_not() {
    let mut state = State::default();
    let sampled: Vec<u64> = (1..=400).filter(|number| state.count_branch((4..10).contains(number))).collect();
    assert_eq!(sampled, [4, 20, 200, 400]);
}

#[test]
fn a_verified_campaign_catches_a_wrong_baseline_that_is_in_no_sample() {
    let Some(trial) = trial("", None) else { return };
    for is_verified in [false, true] {
        let (branches, baseline) = (branches(1 << 30, true), RunRequest { allows_exits: true, ..trial.clone() });
        branches.state().branched = SAMPLE_EVERY;
        if is_verified {
            branches.verify_all();
        }
        for _ in 0..3 {
            branches.run(&baseline);
        }
        assert_eq!((branches.are_trusted(), branches.are_in_doubt()), (!is_verified, false));
    }
}

#[test]
fn a_finding_that_rests_on_a_wrong_branch_is_not_confirmed() {
    let (Some(request), branches) = (trial("", None), branches(1 << 30, true)) else { return };
    branches.state().branched = SAMPLE_EVERY;
    let (_, receipt) = [(); 3].map(|()| branches.run(&request)).into_iter().next_back().flatten().unwrap();
    branches.confirm(&[1, 2], None::<&Receipt>);
    branches.confirm(&[2, 3], &receipt);
    assert!(branches.are_trusted(), "an equal finding is not repeated");
    branches.confirm(&[3], &receipt);
    assert!(!branches.are_trusted());
}

#[test]
fn workers_with_equal_findings_confirm_one_and_its_story_takes_no_further_run() {
    let (Some(trials), branches) = (trial("", Some(1)).zip(trial("", Some(2))), branches(1 << 30, false)) else {
        return;
    };
    branches.expect_many_runs();
    branches.state().branched = SAMPLE_EVERY;
    let trials = <[RunRequest; 2]>::from(trials);
    let receipts = trials.each_ref().map(|request| branches.run(request).unwrap().1.unwrap());
    std::thread::scope(|workers| {
        for receipt in &receipts {
            workers.spawn(|| branches.confirm(&[1], Some(&*receipt)));
        }
    });
    assert_eq!(branches.state().matched.len(), 1);
    assert_eq!(trials.iter().filter_map(|request| branches.cached_run(request)).count(), 1);
}

#[test]
fn a_branch_in_detail_tells_all_that_its_cold_run_does() {
    let (Some(plain), branches) = (trial("", Some(2)), branches(1 << 30, false)) else { return };
    branches.expect_many_runs();
    branches.state().branched = SAMPLE_EVERY;
    branches.run(&plain).unwrap();
    let request = RunRequest { audit: Audit::Detail, ..plain };
    let cold = Transcript::run_cold(&request).unwrap();
    for _ in 0..2 {
        let (lines, receipt) = branches.run(&request).unwrap();
        assert!(receipt.is_some());
        assert_eq!(lines.lines().zip(cold.0.lines()).find(|(one, other)| one != other), None);
    }
}

#[test]
fn cold_runs_that_nobody_asks_for_stay_within_their_bound() {
    let mut kept = BTreeMap::new();
    cache_run(&mut kept, 1, Transcript(" ".repeat(CACHE_BYTES_MAX)));
    cache_run(&mut kept, 2, Transcript(" ".to_owned()));
    assert!(kept.into_keys().eq([1]));
}

#[test]
fn what_a_snapshot_cannot_hold_starts_cold_and_is_named() {
    for (argument, bytes_max, why) in [
        ("inotify", 1 << 30, "a descriptor of inotify, in app-0"),
        ("peer", 1 << 30, "at the other end of a Unix socket"),
        ("", 1 << 20, SNAPSHOTS_ARE_FULL),
    ] {
        let (Some(request), branches) = (trial(argument, None), branches(bytes_max, false)) else { return };
        assert!(branches.run(&verified(&request)).is_none());
        let summary = branches.summary();
        assert!(matches!(&summary[..], [("cold", line)] if line.ends_with(why)), "{summary:?}");
    }
}

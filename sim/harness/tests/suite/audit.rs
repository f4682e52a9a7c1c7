//! Two runs of a plan are compared in their system calls too.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use dacapo_core::{NodeName, Timestamp, digest::digest_of, trace::What};
use dacapo_harness::{
    Engine, Outcome, Plan, PlanError, RunOptions, Runner,
    campaigns::result::run_plan,
    entry::simulation::{Check, CheckError, Checked, Environment, Faults, seeds},
    findings::report::Thoroughness,
    runs::run::calls::Calls,
};
use dacapo_properties::Scenario;

use crate::engine_without_a_bus::{Counters, counters, profile};

/// Counters that make a call before each record. The one before step 21 depends on the number of the run.
struct Leaking {
    counters: Counters,
    runs: AtomicU64,
    leak: fn(u64) -> u64,
    /// The answers depend on it too.
    shows: bool,
}

fn leaking(leak: fn(u64) -> u64) -> Leaking {
    Leaking { counters: counters(), runs: AtomicU64::new(0), leak, shows: false }
}

impl Runner for Leaking {
    fn scenario(&self) -> &dyn Scenario {
        &self.counters
    }

    fn run(&self, plan: &Plan, options: &RunOptions) -> Result<Outcome, PlanError> {
        self.run_audited(plan, options, &mut Calls::default())
    }

    fn run_audited(&self, plan: &Plan, options: &RunOptions, calls: &mut Calls) -> Result<Outcome, PlanError> {
        let leaked = (self.leak)(self.runs.fetch_add(1, Relaxed));
        let mut options = options.clone();
        if self.shows {
            options.tamper = Some(Arc::new(move |what| {
                if let What::OperationSent { body, .. } = what {
                    *body = leaked.to_string();
                }
            }));
        }
        let outcome = self.counters.run(plan, &options)?;
        for step in 0..outcome.steps {
            let text = format!("read({step}) = {}", if step == 20 { leaked } else { 0 });
            calls.add(digest_of(0, &text));
            if calls.wants_list() {
                calls.list(Timestamp(step * 1_000), NodeName::of("counter-1"), text);
            }
            calls.checkpoint();
        }
        Ok(outcome)
    }
}

fn check(runner: &Leaking, is_strict: bool) -> Result<Checked, CheckError> {
    let mut demands = runner.counters.demands.clone();
    demands.is_strict = is_strict;
    let check = Check {
        runner,
        profile: &profile(Faults::calm()),
        change: &|_| {},
        engine_of: &|_| Engine::default(),
        demands: &demands,
        shrink_within: Duration::ZERO,
        extent: &|_, _| dacapo_harness::campaigns::extent::Extent::default(),
        jobs: 1,
        twice: false,
        regressions: None,
        plans: None,
    };
    check.run(seeds(2), Environment::default())
}

/// The warning of a plan that is run twice, up to a step.
fn warning(runner: &Leaking, until: Option<u64>) -> Option<String> {
    let plan = Plan::draw(&runner.counters, 1, &profile(Faults::calm()));
    let ran = run_plan(runner, &plan, true, Thoroughness::Brief, &RunOptions { until, ..RunOptions::default() });
    let ran = ran.expect("the plan is right");
    assert!(ran.result.failure.is_none());
    ran.result.calls_differ().map(str::to_owned)
}

#[test]
fn the_first_call_that_differs_is_named_with_those_before_it() {
    let text = warning(&leaking(|run| run), None).expect("they differ");
    for part in ["seed 1 differ", "one of counter-1", "read(15) = 0", "read(20) = 2", "read(20) = 3", "RDRAND"] {
        assert!(text.contains(part), "{part:?} is not in {text}");
    }
    assert!(!text.contains("read(14)") && !text.contains("read(21)"), "{text}");
}

#[test]
fn calls_after_the_last_record_of_a_run_that_is_cut_short_do_not_count() {
    assert_eq!(warning(&leaking(|run| run), Some(20)), None);
    assert!(warning(&leaking(|run| run), Some(21)).is_some());
    assert_eq!(warning(&leaking(|_| 7), None), None);
}

#[test]
fn calls_that_differ_alone_fail_only_a_strict_check() {
    // The requests of counters never overlap, which a strict check minds too.
    assert!(!check(&leaking(|_| 7), true).expect_err("it is strict").to_string().contains("system call"));
    assert!(check(&leaking(|run| run), false).is_ok());
    let error = check(&leaking(|run| run), true).expect_err("it is strict").to_string();
    assert!(error.starts_with("inconclusive") && error.contains("read(20) = 3"), "{error}");
}

#[test]
fn calls_that_differ_only_when_the_first_seed_is_run_at_the_end_are_noticed() {
    let error = check(&leaking(|run| run.min(3) / 3), true).expect_err("it is strict").to_string();
    assert!(error.contains("after step 20 differs, but further runs did not show which"), "{error}");
}

#[test]
fn where_traces_differ_the_call_is_named_besides_the_record() {
    let error = check(&Leaking { shows: true, ..leaking(|run| run) }, false).expect_err("the traces differ");
    assert!(matches!(error, CheckError::NotDeterministic(_)));
    let text = error.to_string();
    assert!(text.contains("the first run continues with:") && text.contains("counter-1 read(20) = "), "{text}");
}

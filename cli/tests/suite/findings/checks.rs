//! Checks and schedules in Rust, with a runner whose violations the test chooses.

use std::{
    fs,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    process::Command,
    sync::atomic::{AtomicU32, Ordering::SeqCst},
    time::Duration,
};

use dacapo_harness::{
    Engine, Outcome, Plan, PlanError, Profile, RunOptions, Runner,
    campaigns::{
        partition::JournalError,
        result::{SeedResult, run_plan},
        schedule::{Schedule, Workers},
        tally::Tally,
    },
    entry::simulation::{Check, CheckError, Checked, Demands, Environment, seeds},
    findings::{acceptance::Acceptance, report::Thoroughness},
    plans::plan::planned::{self, at},
    runs::engine::phases::BEYOND_LIMITS,
};
use dacapo_properties::{Scenario, Violation};

use crate::support::{Scratch, code, run, stderr, stdout};

/// The property and the message, for a plan and the number of runs before.
type Script = fn(&Plan, u32) -> Option<(&'static str, &'static str)>;

const LOST: Option<(&str, &str)> = Some(("kept", "order 7 is lost"));

struct ScriptedRunner(Box<dyn Scenario>, Script, AtomicU32);

impl Runner for ScriptedRunner {
    fn scenario(&self) -> &dyn Scenario {
        &*self.0
    }

    fn run(&self, plan: &Plan, options: &RunOptions) -> Result<Outcome, PlanError> {
        let violation = self.1(plan, self.2.fetch_add(1, SeqCst)).map(|(property, message)| {
            Box::new(Violation { property, sentence: "", step: 0, message: message.to_owned(), steps: Vec::new() })
        });
        Ok(Outcome { violation, ..dacapo_engines::run(&*self.0, plan, options)? })
    }
}

fn scripted(script: Script) -> ScriptedRunner {
    ScriptedRunner(Box::new(dacapo_bank::bank()), script, AtomicU32::new(0))
}

fn profile() -> Profile {
    Profile { operations: 2, duration_us: 1_000_000, ..Profile::named("calm").expect("is built in") }
}

/// Checks three seeds, each with a pause of `users-0`.
fn check(plans: &Path, accepted: Option<Acceptance>, script: Script) -> Result<Checked, CheckError> {
    check_shrinking_within(Duration::ZERO, plans, accepted, script)
}

fn check_shrinking_within(
    shrink_within: Duration,
    plans: &Path,
    accepted: Option<Acceptance>,
    script: Script,
) -> Result<Checked, CheckError> {
    let mut demands = Demands::default();
    if let Some(finding) = accepted {
        demands.accept(finding);
    }
    Check {
        runner: &scripted(script),
        profile: &profile(),
        change: &|plan| planned::add(plan, &[at(Duration::from_millis(1)).pause("users-0")]),
        engine_of: &|_| Engine::Event,
        demands: &demands,
        shrink_within,
        extent: &|_, _| dacapo_harness::campaigns::extent::Extent::default(),
        jobs: 1,
        twice: false,
        regressions: None,
        plans: Some(plans),
    }
    .run(seeds(3), Environment::read()?)
}

#[test]
fn a_test_that_dies_in_its_second_run_has_reported_saved_and_journaled_its_violation() {
    // The test runs itself as the partition.
    if std::env::var_os("DACAPO_PARTITION").is_some() {
        drop(check(Path::new("plans"), None, |_, runs| if runs == 0 { LOST } else { std::process::exit(9) }));
        return;
    }
    let scratch = Scratch::new("findings-dies");
    let mut own = Command::new(std::env::current_exe().unwrap());
    let output =
        own.arg("a_test_that_dies").env("DACAPO_PARTITION", "1/1").current_dir(scratch.path()).output().unwrap();
    assert!(code(&output) == 9 && stderr(&output).contains("violates kept: order 7 is lost"), "{output:?}");
    Plan::from_json(&fs::read_to_string(scratch.join("plans/bank-kept-seed-1-so-far.json")).unwrap()).unwrap();
    let merged = run(scratch.path(), &["bugs", "merge", "plans"]);
    assert!(code(&merged) == 1 && stdout(&merged).contains("order 7 is lost"), "{merged:?}");
}

#[test]
fn a_check_goes_on_after_an_undecided_seed() {
    const LIMIT: Option<(&str, &str)> = Some((BEYOND_LIMITS, "db-0 spins"));
    let scratch = Scratch::new("findings-undecided");
    let found = check(&scratch, None, |plan, _| if plan.seed == 1 { LIMIT } else { LOST }).unwrap_err();
    assert_eq!(found.broken().map(|failure| failure.seed), Some(2));
    let text = check(&scratch, None, |plan, _| LIMIT.filter(|_| plan.seed == 1)).unwrap_err().to_string();
    assert!(text.starts_with("inconclusive after 3 seeds: the plan of seed 1: db-0 spins"), "{text}");
}

#[test]
fn an_acceptance_covers_its_finding_and_no_other() {
    let scratch = Scratch::new("findings-accepted");
    let known = |faults| Some(Acceptance::new("kept", "order * is lost", "known").after(faults));
    let by_pause: Script = |plan, _| LOST.filter(|_| plan.seed == 2 && !plan.faults.is_empty());
    let unshrunk = check(&scratch, None, by_pause).unwrap_err().to_string();
    assert!(unshrunk.contains(r#".accept(Acceptance::new("kept", "order * is lost", ""))"#), "{unshrunk}");
    let report = check_shrinking_within(Duration::from_secs(600), &scratch, None, by_pause).unwrap_err().to_string();
    assert!(
        report.contains(r#".accept(Acceptance::new("kept", "order * is lost", "").after("pause of users"))"#),
        "{report}"
    );
    assert_eq!(check(&scratch, known("pause of users"), by_pause).unwrap().seeds, [1, 3]);
    for other in ["pause of accounts", "power-cut of users"] {
        assert!(check(&scratch, known(other), by_pause).unwrap_err().broken().is_some(), "{other}");
    }
    let also_without = check(&scratch, known("pause"), |_, _| LOST).unwrap_err();
    assert!(also_without.broken().unwrap().plan.faults.is_empty());
    let all = check(&scratch, known("pause"), |plan, _| LOST.filter(|_| !plan.faults.is_empty())).unwrap_err();
    assert!(all.to_string().contains("every run stopped at an accepted finding"), "{all}");
    for wrong in [Acceptance::new("kept", "**", "all"), Acceptance::new("kept", "lost", " "), known("nap").unwrap()] {
        assert!(catch_unwind(AssertUnwindSafe(|| Demands::default().accept(wrong))).is_err());
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_costly_plan_is_not_run_again_for_each_fault() {
    let runner = scripted(|_, _| LOST);
    let mut plan = Plan::draw(runner.scenario(), 1, &profile());
    plan.details = dacapo_programs::draw(runner.scenario(), 1, &profile()).unwrap().details;
    run_plan(&runner, &plan, false, Thoroughness::Attributed, &RunOptions::default()).unwrap();
    assert_eq!(runner.2.load(SeqCst), 2, "one run finds it, and one tells its story");
}

/// A worker that sees a violation, and then dies or is interrupted.
struct Unlucky {
    seen: Option<SeedResult>,
    dies: bool,
}

impl Workers<JournalError> for Unlucky {
    fn jobs(&self) -> usize {
        1
    }

    fn start(&mut self, _: u64) -> Result<(), JournalError> {
        Ok(())
    }

    fn wait(&mut self, _: &Tally) -> Result<Option<SeedResult>, JournalError> {
        Ok(self.seen.is_none().then(|| SeedResult::harness(1, Engine::Event, "it died".to_owned())))
    }

    fn seen(&mut self) -> Option<SeedResult> {
        self.seen.take()
    }

    fn counted(&mut self, _: &SeedResult) {}

    fn is_interrupted(&self) -> bool {
        self.seen.is_none() && !self.dies
    }
}

#[test]
fn a_violation_counts_although_its_explanation_never_comes() {
    let runner = scripted(|_, _| LOST);
    let plan = Plan::draw(runner.scenario(), 1, &profile());
    for dies in [false, true] {
        let seen = Some(run_plan(&runner, &plan, false, Thoroughness::Brief, &RunOptions::default()).unwrap().result);
        let (seeds, mut tally) = (&mut (1..9), Tally::default());
        let schedule = Schedule {
            goal: &dacapo_harness::campaigns::goal::Goal::default(),
            seeds,
            engine_of: &|_| Engine::Event,
            keep_going: false,
            until_covered: None,
            share: None,
        };
        schedule.run(&mut Unlucky { seen, dies }, &mut tally).unwrap();
        assert_eq!((tally.seeds, tally.failed[0].failed()), (1, Some("kept")));
    }
}

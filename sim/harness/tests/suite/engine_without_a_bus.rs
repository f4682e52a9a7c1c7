//! Whoever carries plans out gets everything else: here an engine of counters, which are on no bus.

use std::sync::LazyLock;
use std::{collections::BTreeMap, time::Duration};

use dacapo_core::{NodeName, ServiceName, Timestamp, trace::What};
use dacapo_harness::{
    Carried, Engine, Family, Harm, Outcome, Plan, PlanError, Profile, RunOptions, Runner, ShrinkOptions, Trigger,
    basics::cast::{self, simulator::simulator},
    campaigns::extent::Extent,
    campaigns::shrink::shrink,
    entry::simulation::{Check, CheckError, Demands, Environment, Faults, Seen, Shape, promise, seeds, situation},
    runs::{
        engine::pending_operations::{Next, PendingOperations},
        recorder::Recorder,
    },
};
use dacapo_properties::{
    Judge, Operation, Property, Scenario, ServiceSpec,
    scenario::{Draw, DrawnWorkload},
};

/// Two hosts that count requests, and forget the count when they crash.
pub(crate) struct Counters {
    pub(crate) demands: Demands,
}

pub(crate) fn counters() -> Counters {
    let mut demands = Demands::default();
    demands.always(promise("counts_grow", "a count is never told twice").events_and_answers(
        BTreeMap::<String, u64>::new(),
        |told, seen| {
            let Seen::Answer(answer) = seen else { return Ok(()) };
            let count: u64 = answer.json()?;
            match told.insert(answer.path.clone(), count) {
                Some(before) if before >= count => Err(format!("{} counts {count} after {before}", answer.path)),
                _ => Ok(()),
            }
        },
    ));
    demands.sometimes(
        situation("a count of three")
            .events_and_answers((), |(), seen| matches!(seen, Seen::Answer(answer) if answer.body == "3")),
    );
    Counters { demands }
}

fn counter() -> ServiceName {
    ServiceName::of("counter")
}

impl Scenario for Counters {
    fn name(&self) -> &'static str {
        "counters"
    }

    fn describe(&self) -> &'static str {
        "hosts that count"
    }

    fn services(&self) -> Vec<ServiceSpec> {
        Vec::new()
    }

    fn cast(&self) -> Vec<(ServiceName, usize)> {
        vec![(counter(), 2)]
    }

    fn workload(
        &self,
        draw: &mut dyn Draw,
        customers: u32,
        operations: usize,
        duration_us: u64,
    ) -> Result<DrawnWorkload, String> {
        let shape = Shape { customers, operations, lasting: Duration::from_micros(duration_us) };
        Ok(shape.operations(draw, |draw, _| Operation::post("counter", draw.below(2).to_string())).into())
    }

    fn inspections(&self, _: &[Operation], _: u64) -> Result<Vec<Operation>, String> {
        Ok(Vec::new())
    }

    fn properties(&self) -> Vec<Box<dyn Property>> {
        self.demands.properties()
    }
}

impl Runner for Counters {
    fn scenario(&self) -> &dyn Scenario {
        self
    }

    fn run(&self, plan: &Plan, options: &RunOptions) -> Result<Outcome, PlanError> {
        plan.check(self)?;
        let judge = Judge::without_bus(self.properties());
        let mut recorder =
            Recorder::new(judge, options.keep, options.until, options.tamper.clone()).tapped_by(options.tap.clone());
        let mut pending = PendingOperations::new(&plan.operations);
        let mut counts: BTreeMap<NodeName, u64> = BTreeMap::new();
        let mut faults = plan.faults.clone();
        let mut now_us = 0;
        while pending.open() > 0 && !recorder.is_closed() {
            let at = Timestamp(now_us);
            faults.retain(|fault| {
                let is_due = matches!(fault.trigger, Trigger::At { us } if us <= now_us);
                if let (true, Harm::Crash { host, .. }) = (is_due, &fault.what) {
                    counts.remove(host);
                    recorder.record(at, &simulator(), What::FaultBegun { fault: fault.id });
                }
                !is_due
            });
            for number in 0..plan.settings.customers {
                let Next::Do(Operation { id: operation, service, path, body, .. }) = pending.next(number, now_us)
                else {
                    continue;
                };
                let customer = cast::customer(number);
                let attempt = pending.begin(operation);
                let count = counts.entry(NodeName::of(format!("{service}-{path}"))).or_default();
                *count += 1;
                let method = "POST".to_owned();
                let sent = What::OperationSent { operation, attempt, service, method, path, body };
                recorder.record(at, &customer, sent);
                let answered = What::OperationAnswered { operation, attempt, status: 200, body: count.to_string() };
                recorder.record(at, &customer, answered);
                pending.answered(operation, 200);
            }
            now_us += 1_000;
        }
        recorder.finish();
        let recorded = recorder.into_parts();
        let operations = pending.counts();
        let carried = Carried { recorded, simulated_us: now_us, events: 0, operations, panicked: false, stuck: false };
        Ok(Outcome::judged(plan, carried, options))
    }
}

pub(crate) fn profile(faults: Faults) -> Profile {
    faults.in_profile(Profile { family_permille: 1_000, ..Profile::swarm() })
}

#[test]
fn a_seed_finds_what_a_crash_breaks_and_the_plan_is_shrunk_to_it() {
    let counters = counters();
    let profile = profile(Faults::only([Family::CrashInstance]));
    let run = |seed| counters.run(&Plan::draw(&counters, seed, &profile), &RunOptions::default()).expect("can be run");
    let failed = (1..=3).map(run).find(|outcome| !outcome.passed()).expect("a crash makes a counter forget");
    let judged: Vec<&str> = failed.judged.iter().map(|judged| judged.name).collect();
    assert_eq!(judged, ["counts_grow", "a count of three"], "nothing is said of a bus");
    let plan = Plan::draw(&counters, failed.seed, &profile);
    let shrunk = shrink(&counters, &plan, &ShrinkOptions::default()).expect("it fails");
    assert_eq!((shrunk.plan.faults.len(), shrunk.plan.operations.len()), (1, 2), "{:?}", shrunk.plan);
}

static CALM: LazyLock<Profile> = LazyLock::new(|| profile(Faults::calm()));

fn check_of(counters: &Counters) -> Check<'_> {
    Check {
        runner: counters,
        profile: &CALM,
        change: &|_| {},
        engine_of: &|_| Engine::default(),
        demands: &counters.demands,
        shrink_within: Duration::ZERO,
        extent: &|_, _| Extent::default(),
        jobs: 1,
        twice: true,
        regressions: None,
        plans: None,
    }
}

#[test]
fn a_check_without_faults_passes_and_reports_what_it_saw() {
    let counters = counters();
    let check = check_of(&counters);
    let checked = check.run(seeds(3), Environment::default()).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!((checked.seeds.len(), checked.refused, checked.events), (3, 0, 0));
    assert!(checked.succeeded > 100 && checked.met.count("a count of three") > 0, "{checked}");
}

#[test]
fn a_recorded_test_without_a_trial_runs_no_seed_and_is_inconclusive() {
    let counters = counters();
    let extent = Extent { has_test: true, has_no_trial: true, ..Extent::default() };
    let check = Check { extent: &|_, _| extent.clone(), ..check_of(&counters) };
    let result = check.run(seeds(3), Environment::default());
    assert!(matches!(result, Err(CheckError::Inconclusive { seeds: 0, .. })), "{result:?}");
}

//! Simulation tests of your own services, with your own properties.
//!
//! [The crate's front page](crate) has an example; the directory `examples/seats/` of the repository contains a complete one.
//!
//! For each seed, a plan is generated: the requests of customers, and the faults. The services run on the real bus,
//! under crashes, partitions and lost answers. The properties of the bus are checked together with yours. A violation
//! panics with a report, the seed and the file of the plan. `DACAPO_SEED=7 cargo test` runs one seed,
//! `DACAPO_SEEDS=10000 cargo test` many.
//!
//! A check runs its seeds one after the other, unless it is [parallel](Simulation::parallel). Only one check runs at a time in
//! a process, because SQLite's random numbers are global to it. Nothing is written but the plans of failures.

mod scenario;

use std::{
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use dacapo_core::{Event, Key, Limits};
pub use dacapo_harness::simulation::{
    Acceptance, Always, Answer, Attempt, CheckError, Checked, Eventually, Failure, Faults, Outside, Planned, Promise,
    Seen, SetupError, Shape, Situation, Sometimes, Which, at, mark, outside, plan, promise, seed, seeds, situation,
};
use dacapo_harness::simulation::{Check, Definition, Environment, planned};
use dacapo_properties::{Operation, ServiceSpec, scenario::Draw};
use dacapo_service::{Service, invariants::Declarations};

use self::scenario::{ComposedScenario, MockFactories, Words};
use crate::{engine::Engine, plan::Plan, run::Simulator};

/// A service with a number of instances, for [`Simulation::of`].
pub fn service<S: Service>(service: S, instances: usize) -> ServiceSpec {
    ServiceSpec::of(service, instances)
}

/// The full stack is much slower than the event engine, and tests a service in the same way.
const FULL_STACK_EVERY: u64 = 10;

/// Allows one check at a time in a process, because the random numbers of the embedded store are global to it.
static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());

type LimitsChange = Arc<dyn Fn(&mut Limits) + Send + Sync>;
type FailureRule = Arc<dyn Fn(&Event, u32) -> Option<String> + Send + Sync>;

/// Services, customers and properties. [`check`](Self::check) runs them, and reports what is missing.
#[derive(Clone)]
#[must_use = "nothing is run before `check`"]
pub struct Simulation {
    definition: Definition,
    services: Vec<ServiceSpec>,
    previous_releases: Vec<ServiceSpec>,
    limits: Vec<LimitsChange>,
    failure_rule: Option<FailureRule>,
    untested: Vec<String>,
    words: Words,
    mocks: MockFactories,
    engine: Option<Engine>,
}

impl Simulation {
    /// Begins with services, each made by [`service`].
    pub fn of(services: impl IntoIterator<Item = ServiceSpec>) -> Self {
        Self {
            definition: Definition::named("simulation"),
            services: services.into_iter().collect(),
            previous_releases: Vec::new(),
            limits: Vec::new(),
            failure_rule: None,
            untested: Vec::new(),
            words: Words::default(),
            mocks: MockFactories::new(),
            engine: None,
        }
    }

    /// The name in the files of saved plans. A plan runs only in a simulation of the same name.
    pub fn named(mut self, name: &'static str) -> Self {
        self.definition.name = name;
        self
    }

    /// Requests at exact times or with headers; otherwise prefer [`actions`](Self::actions). [`Shape`] has helpers. The
    /// closure must get its random numbers from `draw`. Operations without an id are numbered from 1 in their order.
    pub fn workload(
        mut self,
        workload: impl Fn(&mut dyn Draw, Shape) -> Vec<Operation> + Send + Sync + 'static,
    ) -> Self {
        self.definition.set_workload(Arc::new(workload));
        self
    }

    /// A workload that is drawn from a list of [actions](crate::actions), in the place of [`workload`](Self::workload).
    pub fn actions(mut self, actions: crate::actions::Actions) -> Self {
        self.definition.set_actions(actions);
        self
    }

    /// Requests that are sent when the faults are over and everything is completed, to instances that have seen the
    /// whole log. [`Promise::at_the_end`] sees the answers, with `at_the_end` set. The closure gets the operations of
    /// the plan.
    pub fn inspect(mut self, inspect: impl Fn(&[Operation]) -> Vec<Operation> + Send + Sync + 'static) -> Self {
        self.definition.inspections = Some(Arc::new(inspect));
        self
    }

    /// Another system that the services call, made by [`outside`]. Faults make it slow, fail, lose answers and get
    /// requests twice. [`Promise::outside`] judges its state.
    pub fn outside<S: Clone + Send + Sync + 'static>(mut self, outside: Outside<S>) -> Self {
        self.mocks.insert(outside.name().clone(), Arc::new(move || outside.mock()));
        self
    }

    /// A property that must hold at every step: a [`promise`], or a function that creates a
    /// [`Property`](dacapo_properties::Property), such as `NoOverdraft::default`.
    pub fn always(mut self, promise: impl Into<Always>) -> Self {
        self.definition.demands.always(promise);
        self
    }

    /// A [workflow or invariant](dacapo_service::invariants), or several. A run goes on after one is violated.
    pub fn declare(mut self, declared: impl Into<Declarations>) -> Self {
        self.definition.demands.declarations = self.definition.demands.declarations.and(declared);
        self
    }

    /// A property that must hold at the end.
    pub fn eventually(mut self, promise: impl Into<Eventually>) -> Self {
        self.definition.demands.eventually(promise);
        self
    }

    /// A situation that must happen with at least one seed; otherwise the check is inconclusive, and fails.
    pub fn sometimes(mut self, situation: Sometimes) -> Self {
        self.definition.demands.sometimes(situation);
        self
    }

    /// The release before the present one, of one of the services. Runs with the fault `rolling-update` begin with it,
    /// and replace its instances one by one. In the end, an administrator gives up the types that only it takes.
    ///
    /// # Panics
    /// When no service has its name, or it folds a type that the present release lacks, and has not
    /// [retired](Service::retired).
    #[track_caller]
    pub fn updated_from<S: Service>(mut self, former: S) -> Self {
        let name = former.name();
        let Some(present) = self.services.iter().find(|spec| spec.name == name) else {
            panic!("`{name}` is none of the services; both releases need the same name")
        };
        let known = present.sample().known_types();
        let dropped = known.dropped_since(&former.known_types(), &name);
        assert!(dropped.is_empty(), "{}", dropped.join("\n"));
        self.previous_releases.retain(|other| other.name != name);
        self.previous_releases.push(service(former, 1));
        self
    }

    /// The kinds of faults; the default is [`Faults::swarm`].
    pub fn faults(mut self, faults: Faults) -> Self {
        self.definition.set_faults(faults);
        self
    }

    /// Faults at times that the test chooses, besides those that are drawn: `at(…).crash("seats-0")`. For one certain
    /// schedule, combine them with [`Faults::calm`].
    pub fn planned(mut self, faults: impl IntoIterator<Item = Planned>) -> Self {
        self.definition.planned.extend(faults);
        self
    }

    /// A fault of the test's own: the handling of an event fails with this sentence, or goes on. The closure sees the
    /// event and the number of the attempt, from 1, and must depend on nothing else. An event that always fails is
    /// parked.
    pub fn failing(mut self, fails: impl Fn(&Event, u32) -> Option<String> + Send + Sync + 'static) -> Self {
        self.failure_rule = Some(Arc::new(fails));
        self
    }

    /// Types of events and paths that this test leaves out or misses on purpose; a `*` at the end stands for any rest.
    /// Other paths without a route make it inconclusive; for other handlers, see [`strict`](Self::strict).
    pub fn untested(mut self, names: impl IntoIterator<Item: AsRef<str>>) -> Self {
        self.untested.extend(names.into_iter().map(|name| name.as_ref().to_owned()));
        self
    }

    /// A finding that fails no check. Seeds that it cuts short are counted apart, and have not passed.
    ///
    /// # Panics
    /// If it has no reason, no word of a message, or an unknown kind of fault.
    #[track_caller]
    pub fn accept(mut self, finding: Acceptance) -> Self {
        self.definition.demands.accept(finding);
        self
    }

    /// Makes a check inconclusive if no two requests ever overlap or, from 10 seeds on, if a handler or a route other
    /// than `GET` is never called. By default it passes, with a warning on stderr.
    pub fn strict(mut self) -> Self {
        self.definition.demands.is_strict = true;
        self
    }

    /// Events in the words of your domain, such as `ada booked seat 7`, for the story of a failure.
    pub fn words(mut self, describe: impl Fn(&Event) -> Option<String> + Send + Sync + 'static) -> Self {
        self.words.event = Some(Arc::new(describe));
        self
    }

    /// The state of a key in the words of your domain, such as `seat 7 was free`.
    pub fn state_words(mut self, describe: impl Fn(&Key, &[&Event]) -> Option<String> + Send + Sync + 'static) -> Self {
        self.words.state = Some(Arc::new(describe));
        self
    }

    /// The number of instances of every service; replaces the numbers given to [`service`].
    pub fn instances(mut self, instances: usize) -> Self {
        self.services.iter_mut().for_each(|spec| spec.instances = instances);
        self
    }

    /// The number of customers; the default is 4.
    pub fn customers(mut self, customers: u32) -> Self {
        self.definition.profile.customers = customers;
        self
    }

    /// The approximate number of operations in a run; the default is 80.
    pub fn operations(mut self, operations: usize) -> Self {
        self.definition.set_operations(operations);
        self
    }

    /// The time in which faults occur; the default is 12 simulated seconds. Customers start their operations in the
    /// first three quarters; what is left over is completed afterwards.
    pub fn lasting(mut self, duration: Duration) -> Self {
        self.definition.profile.duration_us = duration.as_micros() as u64;
        self
    }

    /// Changes the limits of the bus, which are generated for each seed.
    pub fn limits(mut self, change: impl Fn(&mut Limits) + Send + Sync + 'static) -> Self {
        self.limits.push(Arc::new(change));
        self
    }

    /// Uses this engine for every run. The default is the event engine, and the full stack (server, connections, HTTP)
    /// for every tenth seed.
    pub fn engine(mut self, engine: Engine) -> Self {
        self.engine = Some(engine);
        self
    }

    /// How long to shrink a failing plan, by the system's clock; the default grows with the time of a run. Zero turns
    /// shrinking off.
    pub fn shrink_within(mut self, budget: Duration) -> Self {
        self.definition.shrink_within = budget;
        self
    }

    /// Runs the seeds on all cores, in further processes. Verdict, report and fingerprint stay the same.
    ///
    /// Each process starts this test again, and ends within the check. So what the test does before the check happens in
    /// each, and what closures count in its variables misses the seeds that ran elsewhere. Only the first check of a test
    /// is parallel, and the test must build it alike in every process.
    pub fn parallel(mut self) -> Self {
        self.definition.demands.is_parallel = true;
        self
    }

    /// Runs every seed twice and compares the traces. The default is to do this with the first seed only.
    pub fn twice(mut self) -> Self {
        self.definition.twice = true;
        self
    }

    /// Runs the plans in this directory (`*.json`) first: saved plans of fixed bugs. A relative path starts at the
    /// package's directory.
    pub fn regressions(mut self, folder: impl Into<PathBuf>) -> Self {
        self.definition.regressions = Some(folder.into());
        self
    }

    /// The directory in which the plans of failures are saved; the default is `dacapo` in cargo's target directory.
    pub fn save_plans_in(mut self, folder: impl Into<PathBuf>) -> Self {
        self.definition.plans = Some(folder.into());
        self
    }

    /// Runs the simulation.
    ///
    /// # Panics
    /// If a property is violated, a situation never happened, or the simulation is incomplete. The message is a report
    /// for people.
    #[track_caller]
    pub fn check(&self, which: Which) -> Checked {
        match self.try_check(which) {
            Ok(checked) => checked,
            Err(error) => panic!("\n{error}\n"),
        }
    }

    /// Like [`check`](Self::check), but returns the error.
    pub fn try_check(&self, which: Which) -> Result<Checked, CheckError> {
        let environment = Environment::read()?;
        // Poisoning is ignored: a check that panicked leaves no state that could disturb the next one.
        let _guard = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
        let scenario = self.build_scenario()?;
        let simulator = Simulator(&scenario);
        let check = Check {
            change: &|plan: &mut Plan| {
                self.limits.iter().for_each(|change| change(&mut plan.settings.limits));
                plan.draw_salt();
                planned::add(plan, &self.definition.planned);
            },
            engine_of: &|seed| self.engine_of(seed),
            // The services of a test may keep something in statics, or in the test's thread.
            jobs: 1,
            ..self.definition.check(&simulator)
        };
        check.run(which, environment)
    }

    /// The engine for a plan of this seed.
    fn engine_of(&self, seed: u64) -> Engine {
        let is_full_stack = seed.is_multiple_of(FULL_STACK_EVERY);
        self.engine.unwrap_or(if is_full_stack { Engine::Stack } else { Engine::Event })
    }

    /// Builds the scenario for an engine, after validating everything that can be checked before a plan is generated.
    fn build_scenario(&self) -> Result<ComposedScenario, SetupError> {
        let counts: Vec<_> = self.services.iter().map(|spec| (&spec.name, spec.instances)).collect();
        self.definition.validate(&counts, dacapo_properties::PROMISES.iter().map(|promise| promise.name).collect())?;
        if let Some(sentence) = crate::outside::key_lifetime_missing(&self.services) {
            return Err(SetupError::NoKeyLifetime(sentence));
        }
        Ok(ComposedScenario {
            definition: self.definition.clone(),
            services: self.services.iter().map(|spec| self.with_failures(spec)).collect(),
            untested: self.untested.clone(),
            previous_releases: self.previous_releases.iter().map(|spec| self.with_failures(spec)).collect(),
            words: self.words.clone(),
            calls: crate::outside::calls(&[&self.services[..], &self.previous_releases].concat()),
            mocks: self.mocks.clone(),
            has_timers: self.services.iter().any(|spec| !spec.sample().timers().is_empty()),
            has_read_models: self.services.iter().any(|spec| spec.sample().has_read_models()),
        })
    }

    /// Returns the service with the test's own failure rule, if there is one, installed in its instances.
    fn with_failures(&self, spec: &ServiceSpec) -> ServiceSpec {
        let Some(failing) = self.failure_rule.clone() else { return spec.clone() };
        spec.clone().failing(move |event, attempt| failing(event, attempt))
    }
}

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
use dacapo_engines::Simulator;
pub use dacapo_harness::{
    entry::simulation::{
        Always, Answer, Attempt, CheckError, Checked, Eventually, Failure, Faults, Outside, Promise, Seen, SetupError,
        Shape, Situation, Sometimes, Which, mark, outside, plan, promise, seed, seeds, situation,
    },
    findings::acceptance::Acceptance,
    plans::plan::planned::{Planned, at},
};
use dacapo_harness::{
    entry::simulation::{Check, Definition, Environment},
    plans::plan::{Plan, planned},
    runs::engine::Engine,
};
use dacapo_properties::{Operation, ServiceSpec, scenario::Draw};
use dacapo_service::{Service, invariants::Declarations};

use self::scenario::{ComposedScenario, MockFactories, Words};
use crate::actions::Actions;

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

    dacapo_harness::simulation_methods!();

    /// Another system that the services call, made by [`outside()`]. Faults make it slow, fail, lose answers and get
    /// requests twice. [`Promise::outside`] judges its state.
    pub fn outside<S: Clone + Send + Sync + 'static>(mut self, outside: Outside<S>) -> Self {
        self.mocks.insert(outside.name().clone(), Arc::new(move || outside.mock()));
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

    /// Runs the seeds on all cores, in further processes. Verdict, report and fingerprint stay the same.
    ///
    /// Each process starts this test again, and ends within the check. So what the test does before the check happens in
    /// each, and what closures count in its variables misses the seeds that ran elsewhere. Only the first check of a test
    /// is parallel, and the test must build it alike in every process.
    pub fn parallel(mut self) -> Self {
        self.definition.demands.is_parallel = true;
        self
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
        if let Some(sentence) = dacapo_engines::outside::key_lifetime_missing(&self.services) {
            return Err(SetupError::NoKeyLifetime(sentence));
        }
        Ok(ComposedScenario {
            definition: self.definition.clone(),
            services: self.services.iter().map(|spec| self.with_failures(spec)).collect(),
            untested: self.untested.clone(),
            previous_releases: self.previous_releases.iter().map(|spec| self.with_failures(spec)).collect(),
            words: self.words.clone(),
            calls: dacapo_engines::outside::calls(&[&self.services[..], &self.previous_releases].concat()),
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

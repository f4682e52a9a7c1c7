//! The definition of a simulation test of programs.

use std::{path::PathBuf, sync::Arc, time::Duration};

use dacapo_core::ServiceName;
use dacapo_harness::{
    Plan, Profile,
    cast::Cast,
    fault::Family,
    profile::Strength,
    simulation::{
        Always, Check, CheckError, Checked, Demands, Environment, Eventually, Faults, INSPECTIONS_FROM, Planned,
        SetupError, Shape, Sometimes, Which, planned,
    },
};
use dacapo_properties::{Operation, Property, Scenario, ServiceSpec, scenario::Draw};

use crate::{
    engine::Engine,
    entry::{self, AnyError},
    fork_server::ForkServerError,
    program::Program,
    swarm,
};

/// Longer shrinking would take too much time in a test.
const SHRINK_WITHIN: Duration = Duration::from_secs(20);

/// What programs do by themselves when all is over has this long.
const SETTLE: Duration = Duration::from_secs(5);

/// Faults that most programs do not survive, and need not: they are there for those who ask for them.
pub(crate) const ASKED_FOR: [Family; 3] = [Family::FsyncFails, Family::ReadError, Family::DiskFull];

type Workload = Arc<dyn Fn(&mut dyn Draw, Shape) -> Vec<Operation> + Send + Sync>;
type Inspections = Arc<dyn Fn(&[Operation]) -> Vec<Operation> + Send + Sync>;

/// Programs, customers and properties. [`check`](Self::check) runs them, and reports what is missing.
#[derive(Clone)]
#[must_use = "nothing is run before `check`"]
pub struct Simulation {
    name: &'static str,
    programs: Vec<Program>,
    workload: Option<Workload>,
    inspections: Option<Inspections>,
    demands: Demands,
    profile: Profile,
    planned: Vec<Planned>,
    settle: Duration,
    client: Option<usize>,
    shrink_within: Duration,
    twice: bool,
    regressions: Option<PathBuf>,
    plans: Option<PathBuf>,
}

impl Simulation {
    /// Begins with programs, each made by [`program`](crate::program) or [`executable`](crate::executable).
    pub fn of_programs(programs: impl IntoIterator<Item = Program>) -> Self {
        let simulation = Self {
            name: "programs",
            programs: programs.into_iter().collect(),
            workload: None,
            inspections: None,
            demands: Demands::default(),
            profile: Profile::swarm(),
            planned: Vec::new(),
            settle: SETTLE,
            client: None,
            shrink_within: SHRINK_WITHIN,
            twice: false,
            regressions: None,
            plans: None,
        };
        let mut simulation = simulation.faults(Faults::swarm().without(ASKED_FOR));
        simulation.profile.families.insert(Family::Lookup, Strength { count_min: 1, count_max: 2 });
        simulation.operations(40).lasting(Duration::from_secs(5))
    }

    /// The name in the files of saved plans. A plan runs only in a simulation of the same name.
    pub fn named(mut self, name: &'static str) -> Self {
        self.name = name;
        self
    }

    /// The requests of customers, generated before the run; [`Shape`] has helpers. The closure must get its random
    /// numbers from `draw`. Operations without an id are numbered from 1 in their order.
    pub fn workload(
        mut self,
        workload: impl Fn(&mut dyn Draw, Shape) -> Vec<Operation> + Send + Sync + 'static,
    ) -> Self {
        self.workload = Some(Arc::new(workload));
        self
    }

    /// Does an operation in another way than by a request over HTTP: with a client of gRPC, the driver of a database, or
    /// a raw socket. `client` gets the name of the host to ask, such as `shop-0`, and the operation. It returns a status
    /// as in HTTP, and a text. After an error the outcome is unknown, and the operation is repeated.
    ///
    /// `client` must capture nothing.
    pub fn client<C, A>(mut self, client: C) -> Self
    where
        C: Fn(String, Operation) -> A + Copy + Send + 'static,
        A: Future<Output = Result<(u16, String), AnyError>> + 'static,
    {
        self.client = Some(entry::of_client(client));
        self
    }

    /// Requests that are sent when the faults are over and everything is done. Properties see the answers, with
    /// `at_the_end` set. The closure gets the operations of the plan.
    pub fn inspect(mut self, inspect: impl Fn(&[Operation]) -> Vec<Operation> + Send + Sync + 'static) -> Self {
        self.inspections = Some(Arc::new(inspect));
        self
    }

    /// A property that must hold at every step: a [`promise`](crate::promise), or a function that creates a
    /// [`Property`].
    pub fn always(mut self, promise: impl Into<Always>) -> Self {
        self.demands.always(promise);
        self
    }

    /// A property that must hold at the end.
    pub fn eventually(mut self, promise: impl Into<Eventually>) -> Self {
        self.demands.eventually(promise);
        self
    }

    /// A situation that must happen with at least one seed; otherwise the check is inconclusive, and fails.
    pub fn sometimes(mut self, situation: Sometimes) -> Self {
        self.demands.sometimes(situation);
        self
    }

    /// The kinds of faults; those that only a bus has count for nothing. The default is [`Faults::swarm`] without a disk
    /// that is full or fails.
    pub fn faults(mut self, faults: Faults) -> Self {
        faults.apply(&mut self.profile);
        self
    }

    /// Faults at times that the test chooses, besides those that are drawn: `at(…).crash("shop-0")`.
    pub fn planned(mut self, faults: impl IntoIterator<Item = Planned>) -> Self {
        self.planned.extend(faults);
        self
    }

    /// The number of customers; the default is 4.
    pub fn customers(mut self, customers: u32) -> Self {
        self.profile.customers = customers;
        self
    }

    /// The approximate number of operations in a run; the default is 40.
    pub fn operations(mut self, operations: usize) -> Self {
        self.profile.operations = operations;
        self
    }

    /// The time in which faults occur; the default is 5 simulated seconds. Customers start their operations in the
    /// first three quarters; what is left over is completed afterwards.
    pub fn lasting(mut self, duration: Duration) -> Self {
        self.profile.duration_us = duration.as_micros() as u64;
        self
    }

    /// How long a run goes on when all operations have ended, for what programs do by themselves; the default is 5
    /// simulated seconds.
    pub fn settling(mut self, duration: Duration) -> Self {
        self.settle = duration;
        self
    }

    /// How long to shrink a failing plan, by the system's clock; the default is 20 seconds. Zero turns shrinking off.
    pub fn shrink_within(mut self, budget: Duration) -> Self {
        self.shrink_within = budget;
        self
    }

    /// Runs every seed twice and compares the traces. The default is to do this with the first seed only.
    pub fn twice(mut self) -> Self {
        self.twice = true;
        self
    }

    /// Runs the plans in this directory (`*.json`) first: saved plans of fixed bugs. A relative path starts at the
    /// package's directory.
    pub fn regressions(mut self, folder: impl Into<PathBuf>) -> Self {
        self.regressions = Some(folder.into());
        self
    }

    /// The directory in which the plans of failures are saved; the default is `dacapo` in cargo's target directory.
    pub fn save_plans_in(mut self, folder: impl Into<PathBuf>) -> Self {
        self.plans = Some(folder.into());
        self
    }

    /// Runs the simulation. Where programs cannot be simulated, it says so and passes.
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
    ///
    /// # Panics
    /// If the process of the simulation cannot be started.
    pub fn try_check(&self, which: Which) -> Result<Checked, CheckError> {
        let environment = Environment::read()?;
        self.check_setup()?;
        let hosts = self.programs.iter().flat_map(Program::hosts).collect();
        let engine = match Engine::start(Composed(self.clone()), hosts, self.settle.as_micros() as u64, self.client) {
            Ok(engine) => engine,
            Err(ForkServerError::Unsupported) => {
                #[expect(clippy::print_stderr, reason = "whoever reads the test's output has to know")]
                {
                    eprintln!("skipped: {}", ForkServerError::Unsupported);
                }
                return Ok(Checked::default());
            }
            Err(error) => panic!("{error}"),
        };
        let cast = Cast::of(&engine.scenario, self.profile.customers);
        let check = Check {
            runner: &engine,
            profile: &self.profile,
            change: &|plan: &mut Plan| {
                swarm::redraw(plan, &cast);
                planned::add(plan, &self.planned);
            },
            engine_of: &|_| dacapo_harness::Engine::default(),
            demands: &self.demands,
            shrink_within: self.shrink_within,
            jobs: std::thread::available_parallelism().map_or(1, usize::from),
            twice: self.twice,
            regressions: self.regressions.as_deref(),
            plans: self.plans.as_deref(),
        };
        check.run(which, environment)
    }

    fn check_setup(&self) -> Result<(), SetupError> {
        if self.programs.is_empty() {
            return Err(SetupError::NoServices);
        }
        let mut names: Vec<&ServiceName> = Vec::new();
        for program in &self.programs {
            if names.contains(&&program.name) {
                return Err(SetupError::ServiceTwice(program.name.to_string()));
            }
            if program.instances == 0 {
                return Err(SetupError::NoInstances(program.name.to_string()));
            }
            names.push(&program.name);
        }
        if self.workload.is_none() {
            return Err(SetupError::NoWorkload);
        }
        if !(1..=100).contains(&self.profile.customers) {
            return Err(SetupError::Customers(self.profile.customers));
        }
        if self.profile.duration_us < 1_000_000 {
            return Err(SetupError::NoTime(Duration::from_micros(self.profile.duration_us)));
        }
        self.demands.check_names([])
    }
}

/// A simulation as what the harness takes.
struct Composed(Simulation);

/// Gives a number to each that has none: its place in the list.
fn numbered(mut operations: Vec<Operation>, first_id: u64) -> Vec<Operation> {
    for (id, operation) in (first_id..).zip(&mut operations) {
        if operation.id == 0 {
            operation.id = id;
        }
    }
    operations
}

impl Scenario for Composed {
    fn name(&self) -> &'static str {
        self.0.name
    }

    fn describe(&self) -> &'static str {
        "the programs of a test"
    }

    fn services(&self) -> Vec<ServiceSpec> {
        Vec::new()
    }

    fn cast(&self) -> Vec<(ServiceName, usize)> {
        self.0.programs.iter().map(|program| (program.name.clone(), program.instances)).collect()
    }

    fn workload(&self, draw: &mut dyn Draw, customers: u32, operations: usize, duration_us: u64) -> Vec<Operation> {
        let shape = Shape { customers, operations, lasting: Duration::from_micros(duration_us) };
        numbered(self.0.workload.as_ref().map_or_else(Vec::new, |workload| workload(draw, shape)), 1)
    }

    fn inspections(&self, operations: &[Operation], _: u64) -> Vec<Operation> {
        let mut asked = self.0.inspections.as_ref().map_or_else(Vec::new, |inspect| inspect(operations));
        for operation in &mut asked {
            operation.id = 0;
        }
        numbered(asked, INSPECTIONS_FROM)
    }

    fn properties(&self) -> Vec<Box<dyn Property>> {
        self.0.demands.properties()
    }
}

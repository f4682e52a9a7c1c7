//! `Simulation`, the builder with which a Rust test defines and checks a simulation of programs.

mod images;
mod trials;

use std::{path::PathBuf, sync::Arc, time::Duration};

use dacapo_core::ServiceName;
use dacapo_harness::{
    Plan, Profile,
    campaigns::{extent::Extent, mix::Mix},
    entry::{
        actions::Actions,
        simulation::{
            Always, Check, CheckError, Checked, Definition, Environment, Eventually, Faults, Shape, Sometimes, Which,
        },
    },
    findings::acceptance::Acceptance,
    plans::{
        fault::Family,
        plan::{
            PlanDetails, parse_date,
            planned::{self, Planned},
            show_date,
        },
        profile::Strength,
    },
};
use dacapo_properties::{
    Operation, Property, Scenario, ServiceSpec, of_programs,
    scenario::{Draw, DrawnWorkload},
};
use dacapo_service::invariants::Declarations;

use crate::{
    compose::{Compose, Origin},
    entry::{self, AnyError},
    error::ForkServerError,
    program::{self, Program},
    swarm::{LASTING, OPERATIONS, USUAL_RUN_US},
    system::SystemSpec,
    trials::{Test, TrialRunner},
};

/// How long a run continues by default after all operations have ended, for the background work of programs.
const DEFAULT_SETTLING: Duration = Duration::from_secs(5);

/// Faults that most programs do not survive, and need not. They are injected only on request.
pub(crate) const ONLY_ON_REQUEST: [Family; 3] = [Family::FsyncFails, Family::ReadError, Family::DiskFull];

/// Programs, customers and properties. [`check`](Self::check) runs them, and reports what is missing.
#[derive(Clone)]
#[must_use = "nothing is run before `check`"]
pub struct Simulation {
    definition: Definition,
    programs: Vec<Program>,
    settling: Duration,
    recovery: Duration,
    /// Whether runs may be longer than the profile says.
    may_lengthen: bool,
    /// Whether the clients of a lengthened run may get more operations.
    may_add_operations: bool,
    /// The kinds of faults that are left out for all programs.
    without: Vec<Family>,
    /// The offset of the function given to `client`, from `entry::of_client`.
    client: Option<usize>,
    details: PlanDetails,
    untested: Vec<String>,
    test: Test,
    /// The options with which its compose files were read.
    origin: Option<Origin>,
    /// A sentence for each image that could not be obtained, which says what runs instead.
    substitutes: Vec<String>,
}

impl Simulation {
    /// Begins with programs, each made by [`program`](crate::program()) or [`executable`](crate::executable).
    pub fn of_programs(programs: impl IntoIterator<Item = Program>) -> Self {
        let simulation = Self {
            definition: Definition::named("programs"),
            programs: programs.into_iter().collect(),
            settling: DEFAULT_SETTLING,
            recovery: Duration::ZERO,
            may_lengthen: false,
            may_add_operations: false,
            without: Vec::new(),
            client: None,
            details: PlanDetails::default(),
            untested: Vec::new(),
            test: Test::default(),
            origin: None,
            substitutes: Vec::new(),
        };
        let mut simulation = simulation.faults(Faults::swarm().without(ONLY_ON_REQUEST));
        simulation.definition.profile.families.insert(Family::Lookup, Strength { count_min: 1, count_max: 2 });
        simulation.operations(40).lasting(Duration::from_secs(5))
    }

    /// Begins with the services of a compose file, and with the clients, checks, faults and sizes under its `x-dacapo`. Prints
    /// the parts of the file that the simulation ignores.
    pub fn of_compose(compose: &Compose) -> Self {
        for line in compose.runs().iter().cloned().chain(compose.notes().iter().map(|note| format!("note: {note}"))) {
            #[expect(clippy::print_stderr, reason = "whoever reads the test's output has to know")]
            {
                eprintln!("{line}");
            }
        }
        let mut simulation = Self::of_programs(compose.programs().iter().cloned());
        simulation = compose.checkers().iter().fold(simulation, |simulation, checker| simulation.eventually(*checker));
        simulation = compose.accepted().iter().cloned().fold(simulation, Self::accept);
        if !compose.faults().is_empty() {
            simulation = simulation.faults(Faults::only(compose.faults().iter().copied()));
        }
        simulation = compose.forbidden().iter().copied().fold(simulation, Self::always);
        simulation.test = compose.test().clone();
        simulation.substitutes = compose.substitutes().to_vec();
        simulation.origin = Some(compose.origin.clone());
        simulation.details.date_us = compose.date_us();
        simulation.without.extend(compose.without());
        simulation.recovery = compose.recover_within().unwrap_or_default();
        // The same file gives the same runs as at the command line.
        let usual = Profile::swarm();
        simulation = simulation.lasting(compose.lasting().unwrap_or(Duration::from_micros(usual.duration_us)));
        simulation.may_lengthen = compose.lasting().is_none();
        simulation = simulation.operations(compose.operations().unwrap_or(usual.operations));
        simulation.may_add_operations = compose.operations().is_none();
        simulation
    }

    /// Adds the real bus as the host `bus`, on SQLite and a simulated disk. Programs find its address in the variable
    /// `DACAPO_BUS`, and customers can ask it as the service `bus`. Its promises are judged as far as its log and its frames
    /// show them, and a [`promise`](crate::promise()) sees its [events](crate::Promise::events). Those about states are judged
    /// for programs that report their folds, as the clients for Python and TypeScript do. A parked key is retried, and the
    /// check warns of it.
    #[cfg(feature = "bus")]
    pub fn with_bus(mut self) -> Self {
        if !program::has_bus(&self.programs) {
            self.programs.push(Program::bus());
        }
        self
    }

    dacapo_harness::simulation_methods!();

    /// Uses a passing test instead of a workload and clients: `"pytest e2e"`, or a [`Test`]. It needs no property, since each
    /// race and each crash of its requests must end as some baseline does. Seeds are the numbers of these trials, the likeliest
    /// first; `seeds(1_000)` runs all, if there are fewer.
    ///
    /// # Panics
    /// If it names a service of the compose file that cannot run.
    #[track_caller]
    pub fn test(mut self, test: impl Into<Test>) -> Self {
        self.test = test.into().with_lists_of(&self.test);
        self.with_service_of_test()
    }

    /// Does an operation in another way than by a request over HTTP: with a client of gRPC, the driver of a database, or
    /// a raw socket. `client` gets the name of the host to ask, such as `shop-0`, and the operation. It returns a status
    /// as in HTTP, and a text. After an error the outcome is unknown, and the operation is repeated.
    ///
    /// `client` must capture nothing. [`Operation::method_name`] gives it any method, such as HEAD.
    pub fn client<C, A>(mut self, client: C) -> Self
    where
        C: Fn(String, Operation) -> A + Copy + Send + 'static,
        A: Future<Output = Result<(u16, String), AnyError>> + 'static,
    {
        self.client = Some(entry::of_client(client));
        self
    }

    /// Paths whose requests are all expected to be refused; a `*` at the end matches any suffix. Otherwise a check is
    /// inconclusive if it has requests that change something, and none of them succeeds.
    pub fn untested<'a>(mut self, paths: impl IntoIterator<Item = &'a str>) -> Self {
        self.untested.extend(paths.into_iter().map(str::to_owned));
        self
    }

    /// The date at which runs begin: `"2030-06-01"`, `"2030-06-01T12:00:00Z"`, or `"today"`, with which certificates that
    /// were made today are valid. The default is the beginning of 2026. A saved plan keeps its own.
    ///
    /// # Panics
    /// If it is not a date from 1980 to 2199.
    #[track_caller]
    pub fn date(mut self, date: &str) -> Self {
        match parse_date(date) {
            Ok(us) => self.details.date_us = Some(us),
            Err(reason) => panic!("{reason}"),
        }
        self
    }

    /// How long a customer waits for a response before it retries, during the time of [`lasting`](Self::lasting). By
    /// default that is 1.5 seconds if a fault hits the request, and a minute if none does.
    pub fn patience(mut self, duration: Duration) -> Self {
        self.details.patience_us = Some(duration.as_micros() as u64);
        self
    }

    /// How long faults and requests wait until the programs that get requests are [ready](Program::ready_when); then they
    /// begin anyway. With zero, faults can hit the first start. The default is a minute, and zero with
    /// [`planned`](Self::planned) faults.
    pub fn ready_within(mut self, duration: Duration) -> Self {
        self.details.ready_within_us = Some(duration.as_micros() as u64);
        self
    }

    /// Allows the programs at least this long to work again after the faults, as for a lease that has to expire. Clients may
    /// run for ten times as long. The default is a minute where there are clients, and less for customers.
    pub fn recover_within(mut self, duration: Duration) -> Self {
        self.recovery = duration;
        self
    }

    /// The kinds of faults; those that apply only to a bus are ignored, unless they are [named](Faults::only). The default is [`Faults::swarm`] without a disk
    /// that is full or fails. A kind that is [left out](Faults::without) happens in no form.
    pub fn faults(mut self, faults: Faults) -> Self {
        self.without = faults.left_out().to_vec();
        self.definition.set_faults(faults);
        // Unlike a bus, a program always has a disk.
        self.definition.profile.disk_permille = 1_000;
        self
    }

    /// The approximate number of operations in a run; the default is 40. [Clients](Program::client) share them out.
    pub fn operations(mut self, operations: usize) -> Self {
        self.definition.set_operations(operations);
        self.may_add_operations = false;
        self
    }

    /// The time in which faults occur. The default is 5 simulated seconds; for a compose file it is 12, and longer in the runs
    /// with a long outage or a split cluster. No partition outlasts it, so set a minute or more for a cluster without such a file.
    /// Customers start their operations in the first three quarters; what is left over is completed afterwards.
    pub fn lasting(mut self, duration: Duration) -> Self {
        self.definition.profile.duration_us = duration.as_micros() as u64;
        self.may_lengthen = false;
        self
    }

    /// How long a run continues after all operations have ended, for the background work of programs; the default is 5
    /// simulated seconds.
    pub fn settling(mut self, duration: Duration) -> Self {
        self.settling = duration;
        self
    }

    /// Like [`check`](Self::check), but returns the error. Where programs cannot be simulated, both say so and pass.
    ///
    /// # Panics
    /// If the process of the simulation cannot be started.
    pub fn try_check(&self, which: Which) -> Result<Checked, CheckError> {
        let environment = Environment::read()?;
        if let Which::Plan(file) = &which {
            self.warn_of_other_images(file);
        }
        let cast: Vec<_> =
            self.programs.iter().map(|program| (&program.spec.service, program.spec.instances)).collect();
        let mut definition = self.definition.clone();
        let mut profile = definition.profile.clone();
        // Runs with the usual sizes may be enlarged when they are drawn. A marker in the profile's name prevents that.
        let has_fixed_operations = self.may_lengthen && !self.may_add_operations;
        if has_fixed_operations && profile.operations == Profile::swarm().operations {
            profile.name = format!("{}{OPERATIONS}{}", profile.name, profile.operations);
        }
        let has_fixed_length = !self.may_lengthen || !definition.planned.is_empty();
        if has_fixed_length && profile.duration_us == USUAL_RUN_US {
            profile.name = format!("{}{LASTING}{}ms", profile.name, USUAL_RUN_US / 1_000);
        }
        // A test or clients send the requests, so the workload may be empty.
        if self.test.is_named() || self.programs.iter().any(|program| program.spec.is_client) {
            definition.workload.get_or_insert_with(|| Arc::new(|_, _| Vec::new()));
        }
        if self.test.is_named() {
            definition.demands.mix = Mix::Off;
        }
        let bus_promises = of_programs::PROMISES.iter().filter(|_| program::has_bus(&self.programs));
        definition.validate(&cast, bus_promises.map(|promise| promise.name).collect())?;
        let programs: Vec<Program> = self.programs.iter().map(|it| it.clone().without(self.without.clone())).collect();
        let system = SystemSpec { client: self.client, ..SystemSpec::of(&programs, self.settling, self.recovery) };
        let runner = match TrialRunner::start(HarnessAdapter(self.clone()), system.clone()) {
            Ok(runner) => runner,
            Err(ForkServerError::Unsupported) => {
                #[expect(clippy::print_stderr, reason = "whoever reads the test's output has to know")]
                {
                    eprintln!("skipped: {}", ForkServerError::Unsupported);
                }
                return Ok(Checked::default());
            }
            Err(error) => panic!("{error}"),
        };
        #[expect(clippy::print_stderr, reason = "whoever reads the test's output has to know")]
        if matches!(which, Which::Seeds(_)) {
            eprintln!("runs begin at {}; `.date(…)` sets another time", show_date(self.details.date_us));
        }
        if self.test.is_named() {
            return self.check_trials(&self.test, (runner, system), which, environment);
        }
        let attended = crate::hold::of_test(&runner)?;
        let check = Check {
            change: &|plan: &mut Plan| {
                self.apply_settings(plan);
                crate::left_out::leave_out(plan, &system.hosts);
                planned::add(plan, &self.definition.planned);
            },
            profile: &profile,
            extent: &|_, _| Extent { substitutes: self.substitutes.iter().cloned().collect(), ..Extent::default() },
            jobs: std::thread::available_parallelism().map_or(1, usize::from),
            ..self.definition.check(attended.as_deref().unwrap_or(&runner))
        };
        check.run(which, environment)
    }

    fn apply_settings(&self, plan: &mut Plan) {
        let (details, own) = (&mut plan.details, &self.details);
        (details.ready_within_us, details.patience_us) = (own.ready_within_us, own.patience_us);
        details.date_us = own.date_us;
        details.images = crate::images::pins(&self.programs);
    }
}

/// Presents a `Simulation` to the harness as a `Scenario`.
struct HarnessAdapter(Simulation);

impl Scenario for HarnessAdapter {
    fn name(&self) -> &'static str {
        self.0.definition.name
    }

    fn describe(&self) -> &'static str {
        "the programs of a test"
    }

    fn services(&self) -> Vec<ServiceSpec> {
        Vec::new()
    }

    fn cast(&self) -> Vec<(ServiceName, usize)> {
        program::cast_of(&self.0.programs)
    }

    fn has_programs_on_bus(&self) -> bool {
        program::has_bus(&self.0.programs)
    }

    fn workload(
        &self,
        draw: &mut dyn Draw,
        customers: u32,
        operations: usize,
        duration_us: u64,
    ) -> Result<DrawnWorkload, String> {
        Ok(self.0.definition.draw_by_action(draw, customers, operations, duration_us))
    }

    fn inspections(&self, operations: &[Operation], _: u64) -> Result<Vec<Operation>, String> {
        Ok(self.0.definition.inspect(operations))
    }

    fn clients(&self) -> Vec<ServiceName> {
        program::names_where(&self.0.programs, |it| it.is_client)
    }

    fn spared(&self) -> Vec<ServiceName> {
        program::names_where(&self.0.programs, |it| it.is_spared)
    }

    fn action_paths(&self) -> Vec<String> {
        self.0.definition.action_paths.clone()
    }

    fn untested(&self) -> Vec<String> {
        self.0.untested.clone()
    }

    fn declarations(&self) -> Declarations {
        self.0.definition.demands.declarations.clone()
    }

    fn properties(&self) -> Vec<Box<dyn Property>> {
        self.0.definition.demands.properties()
    }
}

//! Hosts Dacapo's own services (Lua scripts, or those of the bank) beside the programs on a bus. Each instance is a
//! simulated program that behaves like `dacapo service`.

use std::{fs::File, path::Path, process::ExitCode, sync::Arc};

use anyhow::Context as _;
use dacapo_core::ServiceName;
use dacapo_engines::lua::LuaScenario;
use dacapo_harness::basics::cast;
use dacapo_programs::{Program, program};
use dacapo_properties::{Scenario, ServiceSpec};
use dacapo_service::{
    ServiceRunner,
    instance::InstanceConfig,
    outside::{Address, courier_name},
};
use dacapo_terminal::{Terminal, arguments::default_bus, exit::Usage};

use super::{ProgramArguments, Programs, folds::ReportingMachine, mocks};

/// The environment variables that tell such a program which service of which scenario it runs.
const SCENARIO: &str = "DACAPO_SCENARIO";
const PROGRAMS: &str = "DACAPO_PROGRAMS";
const SERVICE: &str = "DACAPO_SERVICE";

/// What `--with-bus` adds.
pub(super) struct OnBus {
    /// The customers' requests, and the properties that must hold.
    pub(super) workload: Box<dyn Scenario>,
    /// The services that are hosted.
    pub(super) services: Vec<ServiceSpec>,
}

impl OnBus {
    /// Adds the mocks, the hosted services and the bus to the programs of a scenario.
    pub(super) fn add_to(scenario: &Programs, programs: &mut Vec<Program>) -> anyhow::Result<Self> {
        let Programs { name, arguments, workload, .. } = scenario;
        let mocks = workload.as_deref().map(|file| mocks::add_mocks(file, programs)).transpose()?.unwrap_or_default();
        let names: Vec<&str> = programs.iter().map(Program::name).collect();
        if names.contains(&cast::bus().as_str()) {
            return Err(Usage::error("--with-bus adds the host `bus`, and a program has that name; rename it"));
        }
        let on_bus = Self::load(arguments, workload.as_deref(), &names)?;
        for service in &on_bus.services {
            if let Some(outside) = service.sample().outsides().into_iter().find(|it| !mocks.contains(it)) {
                return Err(Usage::error(format!(
                    "{} calls {outside}, which has no mock; add bus:outside(\"{outside}\", function) to the workload",
                    service.name
                )));
            }
        }
        let names = names.join(" ");
        programs.extend(on_bus.services.iter().map(|service| {
            let program = program(service.name.as_str(), service.instances, main).directory(".");
            program.variable(SCENARIO, name).variable(PROGRAMS, &names).variable(SERVICE, service.name.as_str())
        }));
        programs.push(Program::bus());
        Ok(on_bus)
    }

    /// Loads the workload, and selects the services to host: all that are neither programs nor couriers.
    fn load(arguments: &ProgramArguments, workload: Option<&Path>, programs: &[&str]) -> anyhow::Result<Self> {
        let workload: Box<dyn Scenario> = match arguments.with_bus.as_deref().unwrap_or_default() {
            // `--with-bus` without a value.
            "" => {
                let bus = cast::bus();
                let targets = programs.iter().copied().chain([bus.as_str()]).map(ServiceName::of).collect();
                let scenario = LuaScenario::beside(targets, arguments.services.as_deref(), workload);
                Box::new(scenario.map_err(|error| Usage::error(error.to_string()))?)
            }
            "bank" if workload.is_none() && arguments.services.is_none() => Box::new(dacapo_bank::bank()),
            "bank" => {
                return Err(Usage::error(
                    "the bank has its own customers and services; leave out --workload and --services",
                ));
            }
            other => return Err(Usage::error(format!("--with-bus={other}: write --with-bus, or --with-bus=bank"))),
        };
        let mut services = workload.services();
        services.retain(|service| !programs.contains(&service.name.as_str()));
        // Each instance starts its own couriers.
        for (service, outside) in workload.calls() {
            let courier = courier_name(&service, &outside)?;
            services.retain(|service| service.name != courier);
        }
        Ok(Self { workload, services })
    }
}

/// The entry point of a hosted service's simulated program.
fn main() -> ExitCode {
    exit_code(run())
}

/// Converts the result of a hosted service or mock to an exit code, and prints its error.
pub(super) fn exit_code(result: anyhow::Result<()>) -> ExitCode {
    result.map_or_else(
        |error| {
            Terminal::new(false).error(&error);
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    )
}

/// Runs, inside the simulated program, the service that the environment variables name.
fn run() -> anyhow::Result<()> {
    let Programs { arguments, workload: workload_file, .. } =
        Programs::from_name(&std::env::var(SCENARIO)?)?.context("its scenario has no programs")?;
    let (programs, name) = (std::env::var(PROGRAMS)?, std::env::var(SERVICE)?);
    let OnBus { workload, services } =
        OnBus::load(&arguments, workload_file.as_deref(), &programs.split(' ').collect::<Vec<_>>())?;
    let service = services.iter().find(|it| it.name.as_str() == name).context("its script has changed")?;
    let make = Arc::clone(&service.make);
    let folds = File::options().append(true).open(std::env::var("DACAPO_FOLDS")?)?;
    let reporting = move |config| ReportingMachine::new(make(InstanceConfig { record: true, ..config }), folds);
    let runner =
        ServiceRunner::of(service.name.clone(), move |config| Box::new(reporting(config)), &default_bus("http"));
    let runner = runner.without_count_of_passed_over();
    let mut runner = runner.instance(rustix::system::uname().nodename().to_string_lossy()).listen("0.0.0.0:80");
    for (_, outside) in workload.calls().iter().filter(|(caller, _)| *caller == service.name) {
        runner = runner.outside(outside.as_str(), Address::new(&format!("http://{outside}")));
    }
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(runner.run())?)
}

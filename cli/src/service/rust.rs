//! `dacapo service bank:accounts`: runs a service of the demonstration bank in Rust as a process of its own, so that it
//! can be compared with the Lua version on the same bus.

use std::{net::TcpListener, sync::Arc};

use anyhow::Context as _;
use dacapo_core::InstanceName;
use dacapo_properties::Scenario as _;
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    interrupt::Interrupt,
    strong,
};

use super::{Running, bind, build_runner};
use crate::{arguments::ServiceArguments, logging};

/// The prefix that distinguishes such a service from the path of a script.
pub(super) const PREFIX: &str = "bank:";

/// Runs the service of this name until Ctrl-C.
pub(super) fn run(terminal: &Terminal, arguments: &ServiceArguments, service: &str) -> anyhow::Result<Exit> {
    let specs = dacapo_bank::bank().services();
    let Some(spec) = specs.iter().find(|spec| spec.name.as_str() == service) else {
        let known: Vec<String> = specs.iter().map(|spec| format!("{PREFIX}{}", spec.name)).collect();
        let known = known.join(", ");
        return Err(Usage::error(format!("the bank has no service {service:?} in Rust; use one of: {known}")));
    };
    if arguments.state.is_some() {
        return Err(Usage::error("--state works for scripts only: a service in Rust keeps its state in memory"));
    }
    let bus = arguments.client.hosts(&arguments.bus)?;
    logging::start();
    let interrupt = Interrupt::listen()?;
    let listener = arguments.listen.map(bind).transpose()?;
    let name = arguments.instance.clone().unwrap_or_else(|| format!("{service}-1"));
    let name = InstanceName::new(name).map_err(|error| Usage::error(format!("--instance: {error}")))?;
    let http = listener.as_ref().map(TcpListener::local_addr).transpose()?.map(|address| format!("http://{address}"));
    terminal.object(
        "running",
        &Running {
            service: service.to_owned(),
            instance: name.to_string(),
            script: format!("{PREFIX}{service}"),
            bus: bus.clone(),
            http: http.clone(),
            state: "memory".to_owned(),
        },
    );
    terminal.line(format_args!(
        "{} {name} in Rust  bus {bus}  {}  (Ctrl-C stops it)",
        strong("service"),
        http.unwrap_or_else(|| "no HTTP".to_owned()),
    ));
    let make = Arc::clone(&spec.make);
    let runner = build_runner(arguments, spec.name.clone(), &name, move |config| make(config), listener.as_ref())?;
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().context("cannot start the runtime")?;
    runtime.block_on(runner.shutdown(async move { interrupt.wait().await }).run())?;
    Ok(Exit::Passed)
}

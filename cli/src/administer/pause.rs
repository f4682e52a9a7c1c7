//! `dacapo pause`: stops the deliveries of a service, or resumes them.
//!
//! The command returns only when the open deliveries have ended. So after that, a paused courier makes no call.

use std::time::Duration;

use clap::Args;
use dacapo_backends::overview::{Overview, ServiceOverview};
use dacapo_core::{ServiceName, duration};
use dacapo_picture::words::count;
use dacapo_service::{ClientError, Method};
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{PositionReply, Target, TargetArguments, cli_error};
use crate::why::overview_of_bus;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// After this many polls, the user is told what the command waits for.
const POLLS_UNTIL_NOTE: u32 = 10;

/// These polls take a little longer than the defaults of a delivery's deadline and of an attempt's timeout.
const POLLS_MAX: u32 = 350;

/// `pause`
#[derive(Debug, Args)]
#[command(after_help = "\
The service's routes and timers go on. To stop only its calls to one provider,
name that courier, as `dacapo why` lists it:
  dacapo pause orders.payments")]
pub(crate) struct PauseArguments {
    #[command(flatten)]
    target: TargetArguments,
    /// End the pause
    #[arg(long)]
    resume: bool,
}

pub(crate) fn run(terminal: &Terminal, arguments: &PauseArguments) -> anyhow::Result<Exit> {
    let bus = Target::new(&arguments.target)?;
    let (service, verb) = (bus.service, if arguments.resume { "resume" } else { "pause" });
    let path = ["v1", "services", service.as_str(), verb];
    let PositionReply { position } = match bus.runtime.block_on(bus.client.call(Method::Post, &path, &Value::Null)) {
        // The service exists, so it is the route that the bus lacks.
        Err(ClientError::Answered { status: 404, .. }) if open_deliveries(&bus)?.is_some() => {
            return Err(Usage::error("this bus cannot pause a service, since it is older than 0.8.0; upgrade it"));
        }
        Err(ClientError::Answered { status: 404, .. }) => {
            return Err(Usage::error(format!("there is no service {service}; `dacapo why` lists the services")));
        }
        response => response.map_err(cli_error)?,
    };
    terminal.object(verb, &json!({ "service": service, "position": position }));
    if arguments.resume {
        terminal.line(format_args!("{service} is resumed"));
        return Ok(Exit::Passed);
    }
    terminal.line(format_args!("{service} is paused until `dacapo pause --resume {service}`"));
    let exit = await_open_deliveries(terminal, &bus)?;
    if !bus.is_courier()? {
        print_unpaused(terminal, service, &bus.runtime.block_on(overview_of_bus(&bus.client))?);
    }
    Ok(exit)
}

/// The number of the service's open deliveries, or `None` if there is no such service.
fn open_deliveries(bus: &Target<'_>) -> anyhow::Result<Option<u64>> {
    #[derive(Deserialize)]
    struct ServiceList {
        services: Vec<Service>,
    }
    #[derive(Deserialize)]
    struct Service {
        name: ServiceName,
        open: u64,
    }
    let listing = bus.client.call(Method::Get, &["v1", "services"], &Value::Null);
    let ServiceList { services } = bus.runtime.block_on(listing).map_err(cli_error)?;
    Ok(services.iter().find(|service| service.name == *bus.service).map(|service| service.open))
}

fn await_open_deliveries(terminal: &Terminal, bus: &Target<'_>) -> anyhow::Result<Exit> {
    let deliveries = |open| count(open, "open delivery", "open deliveries");
    let mut polls = 0;
    while let Some(open @ 1..) = open_deliveries(bus)? {
        polls += 1;
        if polls == POLLS_UNTIL_NOTE {
            terminal.aside(format_args!("waiting for {}", deliveries(open)));
        } else if polls == POLLS_MAX {
            terminal.note(format_args!(
                "error: after {}, it still works on {}; the pause holds, and repeating this command waits again",
                duration::show(POLL_INTERVAL * POLLS_MAX),
                deliveries(open)
            ));
            return Ok(Exit::Failed);
        }
        bus.runtime.block_on(async { tokio::time::sleep(POLL_INTERVAL).await });
    }
    Ok(Exit::Passed)
}

fn print_unpaused(terminal: &Terminal, service: &ServiceName, overview: &Overview) {
    terminal.line("its routes and timers go on, and their events wait");
    let prefix = format!("{service}.");
    let is_running = |other: &&ServiceOverview| other.name.as_str().starts_with(&prefix) && other.paused.is_none();
    for courier in overview.services.iter().filter(is_running) {
        terminal.line(format_args!("so do the calls of {0}; `dacapo pause {0}` stops them", courier.name));
    }
}

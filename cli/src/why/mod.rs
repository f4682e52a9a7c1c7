//! `dacapo why`: shows what is waiting, or why one lane makes no progress. It asks a running bus or, with less detail, a store.

mod overview;

use std::path::Path;

use dacapo_backends::{
    StoreReader,
    clock::SystemClock,
    location,
    overview::{KeyOverview, Overview, WaitingTimer},
};
use dacapo_core::{Key, NameError, ServiceName, hooks::Clock as _, readable::readable, why::LaneFacts};
use dacapo_picture::calendar;
use dacapo_service::{Client, ClientError, Method};
use serde_json::Value;

pub(crate) use self::overview::print_parked;
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    strong,
};

use crate::{arguments::WhyArguments, store};

/// Prints the overview, or the explanation for a key.
pub(crate) fn run(terminal: &Terminal, arguments: &WhyArguments) -> anyhow::Result<Exit> {
    let usage = |error: NameError| Usage::error(error.to_string());
    let service = arguments.service.as_deref().map(ServiceName::new).transpose().map_err(usage)?;
    let key = arguments.key.as_deref().map(Key::new).transpose().map_err(usage)?;
    match (&service, key) {
        (Some(service), Some(key)) => show_key(terminal, arguments, service, key)?,
        _ => show_overview(terminal, arguments, service.as_ref())?,
    }
    Ok(Exit::Passed)
}

/// Asks a running bus for its overview.
pub(crate) async fn overview_of_bus(bus: &Client) -> anyhow::Result<Overview> {
    bus.call(Method::Get, &["v1", "why"], &Value::Null).await.map_err(|error| match error {
        ClientError::Answered { status: 404, .. } => Usage::error(
            "this bus has no overview, since it is older than 0.8.0; upgrade it, or read its store with `dacapo why --db`",
        ),
        error => error.into(),
    })
}

/// Reads the overview from a store.
pub(crate) fn overview_of_store(path: &Path) -> anyhow::Result<Overview> {
    let mut reader = StoreReader::open(path).map_err(store::cli_error)?;
    let standing = reader.standing()?;
    Ok(Overview::of_store(&mut reader, &standing, SystemClock::new().now().wall)?)
}

fn show_overview(terminal: &Terminal, arguments: &WhyArguments, service: Option<&ServiceName>) -> anyhow::Result<()> {
    let mut overview = match &arguments.db {
        Some(path) => overview_of_store(path)?,
        None => block_on(overview_of_bus(&arguments.client.bus(&arguments.bus)?))?,
    };
    if let Some(service) = service {
        overview.keep_only(service);
        if overview.services.is_empty() {
            return Err(Usage::error(format!("there is no service {service}; `dacapo why` lists the services")));
        }
    }
    terminal.object("overview", &overview);
    overview::print(terminal, &overview);
    if arguments.db.is_some() {
        terminal.sentence(
            "A store does not know instances, or how the attempts of calls ended. Ask the running bus for those.",
        );
    }
    Ok(())
}

fn show_key(terminal: &Terminal, arguments: &WhyArguments, service: &ServiceName, key: Key) -> anyhow::Result<()> {
    let why = match &arguments.db {
        Some(path) => key_of_store(path, service, key)?,
        None => block_on(key_of_bus(&arguments.client.bus(&arguments.bus)?, service, &key))?,
    };
    terminal.object("why", &why);
    for line in why.lane.why.lines() {
        terminal.line(readable(line));
    }
    for WaitingTimer { name, source, event_type, due, .. } in &why.timers {
        terminal
            .line(format_args!("The timer {name} of {source} is due at {}, with {event_type}.", calendar::show(*due)));
    }
    if why.timers_capped {
        terminal.line("Older timers may wait too: only the latest events about this key's timers were read.");
    }
    if let Some(skew) = why.clock_skew.filter(|_| !why.timers.is_empty()) {
        terminal.sentence(format_args!("But {skew}."));
    }
    for jump in &why.clock_jumps {
        terminal.sentence(format_args!("Warning: {jump}."));
    }
    terminal.line(format_args!("{} {}", strong("What to do:"), why.lane.help));
    Ok(())
}

async fn key_of_bus(bus: &Client, service: &ServiceName, key: &Key) -> anyhow::Result<KeyOverview> {
    let path = ["v1", "services", service.as_str(), "lanes", key.as_str(), "why"];
    bus.call(Method::Get, &path, &Value::Null).await.map_err(|error| match error {
        ClientError::Answered { status: 404, .. } => Usage::error(error.to_string()),
        error => error.into(),
    })
}

fn key_of_store(path: &Path, name: &ServiceName, key: Key) -> anyhow::Result<KeyOverview> {
    let mut reader = StoreReader::open(path).map_err(store::cli_error)?;
    let standing = reader.standing()?;
    let Some(record) = standing.services.into_iter().find(|service| service.name == *name) else {
        return Err(Usage::error(format!("{} knows no service {name}; check its spelling", location::shown(path))));
    };
    let lane = standing.lanes.into_iter().find(|lane| lane.service == *name && lane.key == key);
    Ok(KeyOverview::of_store(&mut reader, &LaneFacts::of_records(record, key, lane))?)
}

pub(crate) fn block_on<T>(work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work)
}

//! `dacapo why`: why a lane makes no progress, according to a running bus or, with less detail, to a store.

use anyhow::Context as _;
use dacapo_backends::{StoreReader, location};
use dacapo_core::{
    Key, NameError, ServiceName,
    why::{self, LaneFacts, Why},
};
use dacapo_service::{Client, ClientError, Method};
use serde_json::Value;

use crate::{
    arguments::WhyArguments,
    exit::{Exit, Usage},
    store,
    terminal::{Terminal, strong},
};

/// Prints the explanation.
pub(crate) fn run(terminal: &Terminal, arguments: &WhyArguments) -> anyhow::Result<Exit> {
    let usage = |error: NameError| Usage::error(error.to_string());
    let service = ServiceName::new(arguments.service.as_str()).map_err(usage)?;
    let key = Key::new(arguments.key.as_str()).map_err(usage)?;
    let why = match &arguments.bus {
        Some(url) => {
            let bus = arguments.client.bus(url)?;
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(of_bus(&bus, &service, &key))?
        }
        None => of_store(arguments.db.as_deref().context("clap demands --db or --bus")?, &service, key)?,
    };
    terminal.object("why", &why);
    terminal.line(&why.why);
    terminal.line(format_args!("{} {}", strong("What to do:"), why.help));
    Ok(Exit::Passed)
}

async fn of_bus(bus: &Client, service: &ServiceName, key: &Key) -> anyhow::Result<Why> {
    let path = ["v1", "services", service.as_str(), "lanes", key.as_str(), "why"];
    bus.call(Method::Get, &path, &Value::Null).await.map_err(|error| match error {
        ClientError::Answered { status: 404, .. } => Usage::error(error.to_string()),
        error => error.into(),
    })
}

fn of_store(path: &std::path::Path, name: &ServiceName, key: Key) -> anyhow::Result<Why> {
    let mut reader = StoreReader::open(path).map_err(store::told)?;
    let standing = reader.standing()?;
    let Some(record) = standing.services.into_iter().find(|service| service.name == *name) else {
        return Err(Usage::error(format!("{} knows no service {name}; check its spelling", location::shown(path))));
    };
    let lane = standing.lanes.into_iter().find(|lane| lane.service == *name && lane.key == key);
    let facts = LaneFacts::of_records(record, key, lane);
    let ground = facts.ground(&mut reader)?;
    Ok(why::explain(&facts, &ground))
}

//! `dacapo view --bus`: lets the viewer query the running bus.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use dacapo_backends::overview::Overview;
use dacapo_core::EventType;
use dacapo_reporting::site::RunningBus;
use dacapo_service::{Client, Method};
use serde::Deserialize;
use serde_json::Value;
use tokio::{runtime::Handle, time::timeout};

use crate::why;

/// If the bus does not respond within this time, the page shows only what is in the store.
const DEADLINE: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct ViewedBus {
    pub(super) url: String,
    pub(super) client: Client,
    /// The server's runtime, which is needed because pages are rendered on other threads.
    pub(super) runtime: Handle,
}

#[derive(Deserialize)]
struct Readers {
    reads: Vec<Reading>,
}

#[derive(Deserialize)]
struct Reading {
    reader: String,
    #[serde(rename = "type")]
    event_type: EventType,
}

impl RunningBus for ViewedBus {
    fn address(&self) -> Option<&str> {
        Some(&self.url)
    }

    fn overview(&self) -> Result<Overview, String> {
        self.wait_for(why::overview_of_bus(&self.client))
    }

    fn readers(&self) -> Result<BTreeMap<String, BTreeSet<EventType>>, String> {
        let response: Readers = self.wait_for(self.client.call(Method::Get, &["v1", "readers", "*"], &Value::Null))?;
        let mut readers: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for Reading { reader, event_type } in response.reads {
            readers.entry(reader).or_default().insert(event_type);
        }
        Ok(readers)
    }
}

impl ViewedBus {
    fn wait_for<T, E: ToString>(&self, request: impl Future<Output = Result<T, E>>) -> Result<T, String> {
        match self.runtime.block_on(async { timeout(DEADLINE, request).await }) {
            Ok(answer) => answer.map_err(|error| error.to_string()),
            Err(_) => Err(format!("it did not respond within {DEADLINE:?}")),
        }
    }
}

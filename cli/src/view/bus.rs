//! `dacapo view --bus`: lets the viewer query the running bus.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use dacapo_backends::overview::Overview;
use dacapo_core::{
    EventType, Position,
    store::{Query, StoreError},
};
use dacapo_reporting::{log::Log, site::RunningBus};
use dacapo_service::{Client, Method};
use dacapo_terminal::exit::Usage;
use serde::Deserialize;
use serde_json::Value;
use tokio::{runtime::Handle, time::timeout};

use crate::why;

/// If the bus does not respond within this time, the page shows only what is in the store.
const DEADLINE: Duration = Duration::from_secs(5);
/// The viewer starts after this time even if the bus does not respond. Each page asks again.
const START_DEADLINE: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct ViewedBus {
    url: String,
    client: Client,
    /// The server's runtime, which is needed because pages are rendered on other threads.
    runtime: Handle,
    /// The store that is shown.
    log: Mutex<Log>,
    /// Whether the bus had another log when it last responded.
    is_foreign: AtomicBool,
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
        (!self.is_foreign.load(Ordering::Relaxed)).then_some(&self.url)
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
    /// Fails if the bus responds, and has another log than the store.
    pub(super) async fn open(url: String, client: Client, store: &Path) -> anyhow::Result<Self> {
        let log = Mutex::new(Log::open(store).map_err(crate::store::cli_error)?);
        let bus = Self { url, client, runtime: Handle::current(), log, is_foreign: AtomicBool::new(false) };
        match timeout(START_DEADLINE, bus.check_log()).await {
            Ok(Err(why)) if bus.is_foreign.load(Ordering::Relaxed) => Err(Usage::error(why)),
            _ => Ok(bus),
        }
    }

    /// Compares the newest event that both the bus and the store should have. Either may be a little ahead.
    async fn check_log(&self) -> Result<(), String> {
        let end = self.read(|log| log.newest(1))?.pop().map(|newest| newest.position);
        let query = Query { cursor: end.map(Position::next), newest_first: true, limit: 1, ..Query::default() };
        let page = self.client.query(&query).await.map_err(|error| error.to_string())?;
        let is_same = match page.events.first() {
            Some(its) => {
                self.read(|log| log.at(its.position))?.is_some_and(|own| own.id == its.id && own.time == its.time)
            }
            // The bus's log is empty, or the token may read none of it.
            None => end.is_none() || page.position > Position::ZERO,
        };
        self.is_foreign.store(!is_same, Ordering::Relaxed);
        if is_same {
            return Ok(());
        }
        Err(format!("the bus at {} has another log than this store; give --bus the bus that runs on it", self.url))
    }

    fn read<T>(&self, read: impl FnOnce(&mut Log) -> Result<T, StoreError>) -> Result<T, String> {
        read(&mut self.log.lock().unwrap_or_else(PoisonError::into_inner)).map_err(|error| error.to_string())
    }

    fn wait_for<T, E: ToString>(&self, request: impl Future<Output = Result<T, E>>) -> Result<T, String> {
        let checked = async {
            self.check_log().await?;
            request.await.map_err(|error| error.to_string())
        };
        let answer = self.runtime.block_on(async { timeout(DEADLINE, checked).await });
        answer.unwrap_or_else(|_| Err(format!("it did not respond within {DEADLINE:?}")))
    }
}

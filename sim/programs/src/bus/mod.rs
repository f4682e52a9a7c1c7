//! The bus as a program: the server and the store of `dacapo serve`, in a process that sends its records to the supervisor.

mod mock;
mod port;

use std::{
    collections::BTreeSet,
    error::Error,
    io,
    process::ExitCode,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use dacapo_backends::{
    SqliteStore,
    server::{self, Parts, ServerConfig, Trigger},
    threaded::ThreadedStore,
};
use dacapo_core::{
    Limits, NodeName, ServiceName,
    hooks::{Hooks, World},
    planted::Planted,
    store::{LaneRecord, Store as _},
    system,
    time::Now,
    trace::{self, Frame, Record, What},
    wire::ToBus,
};
use dacapo_harness::basics::cast;
use dacapo_service::{Client, Method};
use serde_json::Value;
use tokio::{
    net::TcpListener,
    signal::unix::{SignalKind, signal},
    sync::mpsc,
};

pub use self::mock::serve_mock;
use self::port::WitnessedStore;
use crate::{
    Program,
    host_message::{HostMessage, OfBus},
    program,
    system::{
        BUG_VARIABLE, DOUBT_VARIABLE, FOLDER_VARIABLE, PROBED_VARIABLE, STORE_FOLDER, TERM_VARIABLE, update_probed,
    },
};

const PORT: u16 = 7171;

/// A parked lane is retried after this time. Its handler may have failed only because of a fault.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// The services whose latest `hello` asks the bus to retry parked keys.
static PROBED: Mutex<BTreeSet<ServiceName>> = Mutex::new(BTreeSet::new());

impl Program {
    /// The bus. It must be the last of the programs, so that it takes part in no preparation.
    #[doc(hidden)]
    pub fn bus() -> Self {
        let mut bus = program(cast::bus().as_str(), 1, main).port(PORT);
        bus.spec.is_bus = true;
        bus.spec.volumes.push(STORE_FOLDER.into());
        bus
    }
}

fn main() -> ExitCode {
    match serve() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = rustix::io::write(io::stdout(), format!("error: {error}\n").as_bytes());
            ExitCode::FAILURE
        }
    }
}

fn serve() -> Result<(), Box<dyn Error>> {
    let bug = std::env::var(BUG_VARIABLE).ok().map(|name| name.parse()).transpose()?;
    let doubtful = match std::env::var(DOUBT_VARIABLE).ok().map(|record| trace::decode(&record)).transpose()? {
        Some(Record { what: What::CommitDurable { commit }, .. }) => Some(commit),
        _ => None,
    };
    if let Ok(services) = std::env::var(PROBED_VARIABLE) {
        *probed() = serde_json::from_str(&services)?;
    }
    let store = ThreadedStore::start(open_store()?, 1)?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let ((trigger, shutdown), mut sigterm) = (Trigger::new(), signal(SignalKind::terminate())?);
        tokio::spawn(async move {
            sigterm.recv().await;
            trigger.pull();
        });
        let (parked_tx, parked) = mpsc::unbounded_channel();
        tokio::spawn(retry_parked(Client::builder(&format!("http://127.0.0.1:{PORT}")).build()?, parked));
        let parts = Parts {
            listener: server::tcp(TcpListener::bind(("0.0.0.0", PORT)).await?),
            port: Arc::new(WitnessedStore::new(store, doubtful, parked_tx)),
            world: World { hooks: Arc::new(SupervisorHooks), ..system::world(cast::bus()) },
            config: ServerConfig {
                retention: None,
                planted: bug.map_or(Planted::NONE, Planted::bug),
                ..ServerConfig::default()
            },
            shutdown,
        };
        Ok(server::serve_naming_peers(parts).await?)
    })
}

fn open_store() -> Result<SqliteStore, Box<dyn Error>> {
    let folder = std::env::var(FOLDER_VARIABLE).unwrap_or_else(|_| STORE_FOLDER.to_owned());
    let mut store = SqliteStore::open(format!("{folder}/bus.db"))?;
    // A restored store must not reuse a term. Each recovery takes the next one, so this skips the used terms.
    if let Ok(used) = std::env::var(TERM_VARIABLE) {
        let used: u64 = used.parse()?;
        while store.recover()?.term.0 < used {}
    }
    Ok(store)
}

fn probed() -> MutexGuard<'static, BTreeSet<ServiceName>> {
    PROBED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Retries parked lanes, as an administrator would, unless the bus does that by itself.
async fn retry_parked(bus: Client, mut parked: mpsc::UnboundedReceiver<LaneRecord>) {
    while let Some(LaneRecord { service, key, failures, .. }) = parked.recv().await {
        let bus = bus.clone();
        tokio::spawn(async move {
            tokio::time::sleep(RETRY_AFTER).await;
            // Wait while the bus probes this lane by itself. A rolling update may remove that setting.
            while failures >= Limits::default().failures_max && probed().contains(&service) {
                tokio::time::sleep(RETRY_AFTER).await;
            }
            let path = ["v1", "services", service.as_str(), "lanes", key.as_str(), "retry"];
            // If the call fails, the bus recovers, and finds the lane parked again.
            let _: Result<Value, _> = bus.call(Method::Post, &path, &Value::Null).await;
        });
    }
}

/// The hooks that send the records of the bus to the supervisor.
struct SupervisorHooks;

impl Hooks for SupervisorHooks {
    fn recording(&self) -> bool {
        true
    }

    fn record(&self, _: &NodeName, _: Now, what: What) {
        if let What::FrameReceived { frame: Frame::ToBus(frame), .. } = &what
            && let ToBus::Hello(hello) = &**frame
        {
            update_probed(&mut probed(), hello);
        }
        report(OfBus::Record(record(what)));
    }

    fn connects(&self, connection: u64, peer: std::net::SocketAddr) {
        report(OfBus::Peer(connection, peer));
    }
}

/// Builds a record of the bus. The supervisor fills in its step and its time.
fn record(what: What) -> Record {
    Record { step: 0, at: dacapo_core::Timestamp(0), node: cast::bus(), what }
}

fn report(message: OfBus) {
    HostMessage::Bus(message).send();
}

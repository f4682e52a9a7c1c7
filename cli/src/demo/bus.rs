//! The bus of the demo: either its own, on a file or on PostgreSQL, or buses that are already running.

use std::{
    future::pending,
    path::{Path, PathBuf},
    time::Duration,
};

use clap::Args;
use dacapo_backends::{
    cluster::Blocking,
    location,
    postgres::Postgres,
    server::{self, ServerConfig, Trigger},
};
use dacapo_core::access::Secret;
use dacapo_service::{Client, driver::BusConnect};
use dacapo_terminal::exit::Usage;
use tokio::task::JoinHandle;

use super::DemoArguments;
use crate::{
    client::ClientArguments,
    production, serve,
    settings::{self, SettingArguments},
    store,
};

/// Buses that run already.
#[derive(Debug, Args)]
pub(crate) struct RunningArguments {
    /// Start no bus, but use this one, or several with commas; a token is taken from `DACAPO_TOKEN`. States and
    /// passwords are still kept beside --db
    #[arg(long, value_name = "URL", conflicts_with_all = ["listen", "set", "store_cache_kib"])]
    bus: Option<String>,
    /// A file or an address of PostgreSQL, in place of --db. With --bus: that bus's store, without which there is no
    /// viewer
    #[arg(long, value_name = "FILE|URL")]
    store: Option<PathBuf>,
}

impl DemoArguments {
    /// The store of the demo's own bus.
    pub(super) fn own_store(&self) -> &Path {
        self.running.store.as_ref().filter(|_| self.running.bus.is_none()).unwrap_or(&self.db)
    }

    /// The path beside which the files of states and passwords are stored. For a database, it is named after the log.
    pub(super) fn base_path(&self) -> anyhow::Result<PathBuf> {
        let address = location::address(self.own_store()).map_err(store::cli_error)?;
        Ok(address.map_or_else(|| self.own_store().to_owned(), |address| format!("demo-{}.db", address.log()).into()))
    }
}

/// Whether a store is missing or empty. Fails if it has a leader, since the demo's bus would then stay a standby for ever.
fn is_new(store: &Path, lease: Duration) -> anyhow::Result<bool> {
    let Some(address) = location::address(store).map_err(store::cli_error)? else { return Ok(!store.exists()) };
    let log = Blocking::open(async move { Postgres::open(&address).await });
    let (row, is_led) = log.and_then(|log| log.watch_leader(lease)).map_err(store::cli_error)?;
    match row.leader.filter(|_| is_led) {
        Some(leader) => Err(Usage::error(format!("a bus leads this log already; to use it, add --bus {leader}"))),
        None => Ok(row.end.position.0 == 0),
    }
}

/// A bus that is ready.
pub(super) struct DemoBus {
    /// One address, or several separated by commas.
    pub(super) urls: String,
    pub(super) connectors: Vec<BusConnect>,
    pub(super) secret: Option<Secret>,
    /// The store that the viewer shows.
    pub(super) store: Option<PathBuf>,
    own: Option<(Trigger, JoinHandle<anyhow::Result<()>>)>,
}

impl DemoBus {
    /// Starts a bus on this thread's `LocalSet`, unless the command line names a running one.
    pub(super) async fn open(arguments: &DemoArguments) -> anyhow::Result<Self> {
        let Some(urls) = arguments.running.bus.clone() else { return Self::start(arguments).await };
        let client = ClientArguments::default();
        let bus = client.bus(&urls)?;
        bus.ready().await?;
        // Fails if the token is missing or wrong.
        bus.keys(None).await?;
        let (connectors, store) = (client.connectors(&urls)?, arguments.running.store.clone());
        Ok(Self { urls, connectors, secret: client.secret()?, store, own: None })
    }

    async fn start(arguments: &DemoArguments) -> anyhow::Result<Self> {
        let settings = settings::read(&SettingArguments {
            create: true,
            set: arguments.set.clone(),
            store_cache_kib: arguments.store_cache_kib,
            ..SettingArguments::default()
        })?;
        serve::check_names(&settings)?;
        let listener = production::listen(arguments.listen).await?;
        let is_new = is_new(arguments.own_store(), settings.cluster.lease)?;
        let store = production::open(arguments.own_store(), false, &settings)?;
        // If only the store's file was moved away, `open` has refused it, and the files that belong to it are kept.
        if is_new {
            super::remove_old_state(&arguments.base_path()?)?;
        }
        let address = listener.local_addr()?;
        let (trigger, shutdown) = Trigger::new();
        let config = ServerConfig {
            limits: settings.limits,
            retention: Some(settings.retention),
            hosts: Some(settings.hosts),
            ..ServerConfig::default()
        };
        let task = tokio::task::spawn_local(production::serve(server::tcp(listener), store, config, shutdown, None));
        let mut bus = Self {
            urls: format!("http://{address}"),
            connectors: vec![BusConnect::plain(address.to_string())],
            secret: None,
            store: Some(arguments.own_store().to_owned()),
            own: Some((trigger, task)),
        };
        let client = Client::builder(&bus.urls).deadline(Duration::MAX).build()?;
        tokio::select! {
            biased;
            stopped = bus.stopped() => stopped?,
            // Until the bus has read its store, it would refuse the services.
            ready = client.ready() => ready?,
        }
        Ok(bus)
    }

    pub(super) fn is_own(&self) -> bool {
        self.own.is_some()
    }

    /// Waits until the demo's own bus stops, and then fails.
    pub(super) async fn stopped(&mut self) -> anyhow::Result<()> {
        let Some((_, task)) = &mut self.own else { return pending().await };
        task.await??;
        anyhow::bail!("the bus stopped; see its log above")
    }

    /// Shuts the demo's own bus down.
    pub(super) async fn stop(self) -> anyhow::Result<()> {
        let Some((trigger, task)) = self.own else { return Ok(()) };
        trigger.pull();
        task.await?
    }
}

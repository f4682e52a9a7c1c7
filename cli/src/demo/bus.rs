//! The bus of the demo: its own on a file, or buses that run already.

use std::{future::pending, path::PathBuf, time::Duration};

use clap::Args;
use dacapo_backends::{
    location,
    server::{self, ServerConfig, Trigger},
};
use dacapo_core::access::Secret;
use dacapo_service::{Client, driver::BusConnect};
use tokio::task::JoinHandle;

use super::DemoArguments;
use crate::{
    client::ClientArguments,
    exit::Usage,
    production, serve,
    settings::{self, SettingArguments},
};

/// Buses that run already.
#[derive(Debug, Args)]
pub(crate) struct RunningArguments {
    /// Start no bus, but use this one, or several with commas; a token is taken from `DACAPO_TOKEN`. States and
    /// passwords are still kept beside --db
    #[arg(long, value_name = "URL", conflicts_with_all = ["listen", "set", "store_cache_kib"])]
    bus: Option<String>,
    /// The store of that bus, for the viewer: a file or an address of PostgreSQL [default: no viewer]
    #[arg(long, value_name = "STORE", requires = "bus")]
    store: Option<PathBuf>,
}

/// A bus that is ready.
pub(super) struct DemoBus {
    /// One address or several.
    pub(super) urls: String,
    pub(super) connectors: Vec<BusConnect>,
    pub(super) secret: Option<Secret>,
    /// What the viewer shows.
    pub(super) store: Option<PathBuf>,
    own: Option<(Trigger, JoinHandle<anyhow::Result<()>>)>,
}

impl DemoBus {
    /// Starts one on this thread's local set, unless the command line names one.
    pub(super) async fn of(arguments: &DemoArguments) -> anyhow::Result<Self> {
        if location::is_address(&arguments.db) {
            return Err(Usage::error(
                "the demo's --db is a file; on PostgreSQL, start `dacapo serve`, then `dacapo demo --bus URL --store ADDRESS`",
            ));
        }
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
        let is_new = !arguments.db.exists();
        let settings = settings::read(&SettingArguments {
            set: arguments.set.clone(),
            store_cache_kib: arguments.store_cache_kib,
            ..SettingArguments::default()
        })?;
        serve::check_names(&settings)?;
        let store = production::open(&arguments.db, false, &settings)?;
        // If only the store's file was moved away, `open` has refused it, and the files that belong to it are kept.
        if is_new {
            super::remove_old_state(&arguments.db)?;
        }
        let listener = production::listen(arguments.listen).await?;
        let address = listener.local_addr()?;
        let (trigger, shutdown) = Trigger::new();
        let config = ServerConfig { limits: settings.limits, hosts: Some(settings.hosts), ..ServerConfig::default() };
        let task = tokio::task::spawn_local(production::serve(server::tcp(listener), store, config, shutdown, None));
        let mut bus = Self {
            urls: format!("http://{address}"),
            connectors: vec![BusConnect::plain(address.to_string())],
            secret: None,
            store: Some(arguments.db.clone()),
            own: Some((trigger, task)),
        };
        let client = Client::builder(&bus.urls).deadline(Duration::MAX).build()?;
        tokio::select! {
            biased;
            stopped = bus.stopped() => stopped?,
            // Until it has read its store, it would refuse the services.
            ready = client.ready() => ready?,
        }
        Ok(bus)
    }

    pub(super) fn is_own(&self) -> bool {
        self.own.is_some()
    }

    /// Fails when the demo's own bus stops.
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

//! The bus as it is deployed: a SQLite file or PostgreSQL, a TCP port, the system's clocks, and no fault hooks.
//!
//! `server::serve` starts the bus here and in the simulator, which passes in a simulated store, port and clock.

use std::{
    net::SocketAddr,
    num::NonZero,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::Context as _;
use axum::serve::Listener;
use dacapo_backends::{
    SqliteStore, StoreReader, location,
    port::StorePort,
    server::{self, OldClients, Parts, ServerConfig, Shutdown, Tokens},
    sqlite::{self, Options},
    threaded::ThreadedStore,
    unfinished::{RestoreMark as _, UnfinishedRestore},
};
use dacapo_core::{
    NodeName,
    hooks::{Clock as _, World},
    store::{Reader, StoreError},
    system::{self, SystemClock},
};
use dacapo_terminal::exit::Usage;
use tokio::{
    net::TcpListener,
    runtime::{Builder, Runtime},
};

use crate::{
    cluster,
    settings::{ClusterSettings, Settings},
    token,
    wrong_store::{self, Creation},
};

/// The number of reader threads for the bus, and also for HTTP queries. SQLite reads in parallel, and a laptop has four cores.
const READERS: usize = 2;

/// What a bus writes to.
pub(crate) enum Store {
    File(ThreadedStore),
    /// The bus connects only once it runs, since the database may start later.
    Postgres {
        db: PathBuf,
        settings: ClusterSettings,
        creation: Creation,
    },
}

/// Opens the store, or creates it if the settings allow that. If tokens are required, one of them must be an administrator's.
pub(crate) fn open(db: &Path, needs_tokens: bool, settings: &Settings) -> anyhow::Result<Store> {
    Ok(if location::is_address(db) {
        Store::Postgres { db: db.to_owned(), settings: settings.cluster.clone(), creation: settings.creation }
    } else {
        Store::File(open_file(db, needs_tokens, settings)?)
    })
}

fn open_file(path: &Path, needs_tokens: bool, settings: &Settings) -> anyhow::Result<ThreadedStore> {
    let shown = location::shown(path);
    if sqlite::is_being_replaced(path) {
        return Err(wrong_store::unfinished(UnfinishedRestore::Backup, &shown));
    }
    if wrong_store::is_missing(path) {
        check_creation(path, settings.creation, needs_tokens)?;
    }
    let cache_kib = settings.store_cache_kib;
    let options = Options { writer_cache_kib: cache_kib, reader_cache_kib: cache_kib, ..Options::default() };
    let mut store = SqliteStore::open_with(path, options).map_err(|error| match error {
        StoreError::NotAStore(sentence) => Usage::error(sentence),
        error => anyhow::Error::new(error).context(format!("cannot open the store {}", path.display())),
    })?;
    if let Some(restore) = store.unfinished_restore()? {
        return Err(wrong_store::unfinished(restore, &shown));
    }
    if needs_tokens {
        check_tokens(&mut store, path)?;
    }
    Ok(ThreadedStore::start(store, READERS).context("cannot start the store's threads")?.at(path))
}

fn check_tokens(store: &mut impl Reader, db: &Path) -> anyhow::Result<()> {
    if !token::has_admin_token(store, SystemClock::new().now().wall)? {
        let shown = location::shown(db);
        return Err(no_administrator(&shown, &shown));
    }
    Ok(())
}

/// Refuses to create a store if that is forbidden, or if the bus would then refuse it for its lack of tokens.
pub(crate) fn check_creation(store: &Path, creation: Creation, needs_tokens: bool) -> anyhow::Result<()> {
    if let Some(refusal) = creation.refusal(store) {
        return Err(refusal);
    }
    if needs_tokens {
        let store = location::shown(store);
        return Err(no_administrator(&format!("{store}, which does not exist,"), &store));
    }
    Ok(())
}

fn no_administrator(described: &str, store: &str) -> anyhow::Error {
    Usage::error(format!(
        "cannot start with --auth: no token in {described} may administer, so nobody could create others; \
         create one with `dacapo token new ops --administer --db {store}`"
    ))
}

/// Checks the tokens in a database, and retries while it is unreachable, such as during a failover.
async fn await_tokens(db: &Path) -> anyhow::Result<()> {
    let check = || check_tokens(&mut StoreReader::open(db)?, db);
    loop {
        match check() {
            Err(error) if matches!(error.downcast_ref(), Some(dacapo_core::store::StoreError::Io(_))) => {
                tracing::warn!(%error, "the bus waits for its database");
                tokio::time::sleep(cluster::RETRY_INTERVAL).await;
            }
            checked => return checked,
        }
    }
}

/// Binds the port.
pub(crate) async fn listen(address: SocketAddr) -> anyhow::Result<TcpListener> {
    TcpListener::bind(address)
        .await
        .with_context(|| format!("cannot listen at {address}; stop what uses the port, or choose another address"))
}

/// The system's clock and entropy, for the process of this name.
pub(crate) fn world(node: &str) -> World {
    system::world(NodeName::of(node))
}

/// Serves until the shutdown is triggered, or an error ends the bus.
pub(crate) async fn serve<L: Listener<Addr = SocketAddr>>(
    mut listener: L,
    store: Store,
    config: ServerConfig,
    mut shutdown: Shutdown,
    old_clients: Option<OldClients>,
) -> anyhow::Result<()> {
    let (world, listening) = (world("bus"), listener.local_addr()?);
    let port: Arc<dyn StorePort> = match store {
        Store::File(store) => Arc::new(store),
        Store::Postgres { db, settings, creation } => {
            let joining = async {
                let needs_tokens = config.tokens == Tokens::Demanded;
                let member = cluster::join(&db, &settings, creation, needs_tokens, listening, world.clone()).await?;
                if needs_tokens {
                    await_tokens(&db).await?;
                }
                anyhow::Ok(member)
            };
            tokio::select! {
                biased;
                () = shutdown.requested() => return Ok(()),
                member = Box::pin(joining) => Arc::new(member?),
                never = server::while_waiting(&mut listener) => match never {},
            }
        }
    };
    let parts = Parts { listener, port, world, config, shutdown };
    match old_clients {
        None => server::serve(parts).await?,
        Some(old_clients) => server::serve_with_old_clients(parts, old_clients).await?,
    }
    Ok(())
}

/// The runtime of a bus: one task for its state machine, and one for each connection. The store has threads of its own.
/// So on two cores a single thread is enough: passing each frame between threads would cost more than it gains.
pub(crate) fn runtime() -> anyhow::Result<Runtime> {
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    let mut builder = if cores <= 2 { Builder::new_current_thread() } else { Builder::new_multi_thread() };
    builder.enable_all().build().context("cannot start the threads of the runtime")
}

/// The runtime of a bus with all its services in one process.
pub(crate) fn shared_runtime() -> anyhow::Result<Runtime> {
    Builder::new_multi_thread().enable_all().build().context("cannot start the threads of the runtime")
}

//! The production server. It drives the bus's state machine over axum, with any listener, store, clock, entropy and hooks.
//!
//! [`serve`] starts it. `dacapo serve` and the simulator both run it, with different parts.
//!
//! | module | what lives there |
//! |---|---|
//! | `driver` | the loop around the state machine |
//! | `admission` | admission, rights and queue overflow, without IO; the simulator's event engine runs it too |
//! | `transport` | carrying out what `admission` decides |
//! | `stop_cause` | why a bus stops |
//! | `accept` | accepting connections, within limits |
//! | `descriptors` | how many connections fit into the process's limit of open files |
//! | `access` | tokens, and what they allow |
//! | `read_filter` | what a reader is shown |
//! | `socket` | one WebSocket: frames in, frames out |
//! | `old` | the protocol of the older platform that Dacapo replaces |
//! | `outbox` | frames that wait to be sent on a connection |
//! | `full_disk` | what is answered while the disk is full |
//! | `followers` | letting following backups catch up at a shutdown |
//! | `standby` | what is answered while another bus leads |
//! | `permit` | a connection's share of the limit, and its user |
//! | `rate` | how much a connection, and all of a token, may send in a second |
//! | `http` | the routes |
//! | `shared` | what connections and routes share with the driver |
//! | `spans` | OpenTelemetry spans |
//! | `metrics` | counters for `/metrics` |
//!
//! The server decides nothing: it judges no event, keeps no state of a lane, and retries no commit.
//! Everything here is deterministic on a paused single-threaded runtime.

mod accept;
mod access;
#[doc(hidden)]
pub mod admission;
mod config;
mod descriptors;
mod driver;
mod followers;
mod full_disk;
mod http;
mod metrics;
#[cfg(feature = "old-clients")]
mod old;
mod outbox;
mod permit;
#[doc(hidden)]
pub mod points;
mod rate;
mod read_filter;
mod shared;
mod shutdown;
mod socket;
#[doc(hidden)]
pub mod spans;
mod standby;
mod stop_cause;
mod transport;
mod waiting;

use std::{net::SocketAddr, sync::Arc};

use axum::serve::Listener;
use dacapo_core::{
    bus::Bus,
    hooks::{Identity, Point, Verdict, World},
    store::{Recovered, StoreError},
    trace::What,
};
use futures_util::future::BoxFuture;
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{sleep, timeout},
};

use crate::port::StorePort;

pub use accept::tcp;
pub use config::{ServerConfig, Tokens};
pub use dacapo_core::wire::RECOVERING;
#[doc(hidden)]
pub use dacapo_http::names;
pub use descriptors::Room;
#[doc(hidden)]
pub use http::{binding, structured, understood};
#[cfg(feature = "old-clients")]
#[doc(hidden)]
pub use old::{AddressRights, AddressRightsError, OldClients};
pub use shutdown::{Shutdown, Trigger};
#[doc(hidden)]
pub use stop_cause::StopCause;
pub use waiting::while_waiting;

use driver::{Driver, DriverEnd};
use full_disk::FullDisk;
use outbox::CloseReason;
use shared::{Arrival, Phase, Shared};

/// Everything that a server is made of.
pub struct Parts<L> {
    /// Where connections come from.
    pub listener: L,
    /// The store.
    pub port: Arc<dyn StorePort>,
    /// Name, clock, entropy and hooks.
    pub world: World,
    /// Limits and timeouts.
    pub config: ServerConfig,
    /// When to end.
    pub shutdown: Shutdown,
}

/// Why a server ended without being asked to.
///
/// Later versions may add variants: in a `match`, name those that you handle, and take the rest with `_`.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// Another bus writes this store now.
    #[error("{0}")]
    TakenOver(StoreError),
    /// The store cannot be opened or read, and trying again will not help.
    #[error("the bus cannot recover from its store: {0}")]
    Store(#[source] StoreError),
    /// The hooks let the process die.
    #[error("the process was stopped by its hooks")]
    Died,
}

/// Serves until it is asked to end, or until it must.
///
/// A bus that cannot continue is dropped, with all its connections, and recovered from the store after a back-off;
/// meanwhile `/readyz` returns 503. When asked to end, the server accepts nothing new, waits for the commits in flight,
/// sends `closing` to everyone, lets followers catch up, and returns. When a hook returns [`Verdict::Die`], the server
/// returns at once and does nothing more. Dropping the future ends it the same way, like a kill.
///
/// With a [`Member`](crate::cluster::Member) as its port the server stands by whenever it does not lead.
pub async fn serve<L: Listener>(parts: Parts<L>) -> Result<(), ServeError> {
    run(parts, None, |_| None).await
}

/// Serves like [`serve`]; a WebSocket on any path outside of `/v1/` speaks the protocol of the old platform.
#[cfg(feature = "old-clients")]
pub async fn serve_with_old_clients<L: Listener<Addr = SocketAddr>>(
    parts: Parts<L>,
    old_clients: OldClients,
) -> Result<(), ServeError> {
    run(parts, Some(Box::new(|router, shared| http::old_clients::beside(router, shared, old_clients))), Some).await
}

/// Serves like [`serve`]; the hooks are told where each connection comes from.
#[doc(hidden)]
pub async fn serve_naming_peers<L: Listener<Addr = SocketAddr>>(parts: Parts<L>) -> Result<(), ServeError> {
    run(parts, None, Some).await
}

async fn run<L: Listener>(
    parts: Parts<L>,
    more_routes: Option<MoreRoutes>,
    peer_of: fn(L::Addr) -> Option<SocketAddr>,
) -> Result<(), ServeError> {
    let Parts { listener, port, world, config, shutdown } = parts;
    let accept =
        move |router, shared| -> BoxFuture<'static, ()> { Box::pin(accept::run(listener, router, shared, peer_of)) };
    boxed(Parts { listener: Box::new(accept), port, world, config, shutdown }, more_routes).await
}

/// Adds routes to those of the bus.
type MoreRoutes = Box<dyn FnOnce(axum::Router, &Arc<Shared>) -> axum::Router + Send>;

/// Starts accepting connections. It hides the listener's type.
type Accept = Box<dyn FnOnce(axum::Router, Arc<Shared>) -> BoxFuture<'static, ()> + Send>;

/// A future is compiled in the crate that polls it, and again for each listener. This one is compiled here, and once.
fn boxed(parts: Parts<Accept>, more_routes: Option<MoreRoutes>) -> BoxFuture<'static, Result<(), ServeError>> {
    Box::pin(serve_loop(parts, more_routes))
}

async fn serve_loop(parts: Parts<Accept>, more_routes: Option<MoreRoutes>) -> Result<(), ServeError> {
    let Parts { listener: accept, port, world, config, mut shutdown } = parts;
    if world.hooks.recording() {
        world.record(What::Started { incarnation: world.entropy.next_u64() });
    }
    let (inbox_sender, mut inbox) = mpsc::channel::<Arrival>(config.inbox_max);
    let shared = Arc::new(Shared::new(config, world, port, inbox_sender));

    // Both are dropped on every way out. Dropping `accepting` closes the listener and all HTTP connections, and
    // dropping the guard stops everything else.
    let _guard = AliveGuard(Arc::clone(&shared));
    let mut accepting = JoinSet::new();
    let mut router = http::router(Arc::clone(&shared));
    if let Some(add) = more_routes {
        router = add(router, &shared);
    }
    accepting.spawn(accept(router, Arc::clone(&shared)));

    let mut writer_task = JoinSet::new();
    if let Some(member) = shared.port.member() {
        writer_task.spawn(member.writer_task());
    }

    let mut back_off = BackOff::new(&shared.config);
    // Set while the disk is full.
    let mut full_disk: Option<FullDisk<'_>> = None;
    // Each pass recovers a bus and runs it. `back_off.wait` and `full_disk.answer` return `false` at a shutdown.
    let result = loop {
        shared.phase.set(if full_disk.is_some() { Phase::Full } else { Phase::Recovering });
        let recovering = async {
            // A bus that has taken a term must renew the records of untried calls, so a shutdown does not interrupt its recovery.
            // That does not hold in a cluster (`node`), where a standby may wait for ever.
            let must_finish = shared.node().is_none();
            tokio::select! {
                biased;
                () = shutdown.requested() => Ok(None),
                () = std::future::ready(()), if must_finish => recover(&shared).await.map(Some),
                recovered = recover(&shared) => recovered.map(Some),
            }
        };
        let recovered = match shared.node() {
            Some(node) => Box::pin(standby::stand_by(&shared, node, &mut inbox, recovering)).await,
            None => recovering.await,
        };
        let recovered = match recovered {
            Ok(Some(recovered)) => recovered,
            Ok(None) => break Ok(()),
            Err(ServeError::Store(error @ StoreError::Full(_))) => {
                if full_disk.is_none() {
                    tracing::warn!(%error, "the disk is full: no event is accepted until there is space");
                    if let Err(error) = full_disk::read_log(&shared).await {
                        tracing::warn!(%error, "the tokens cannot be read yet; the bus tries again");
                        if back_off.wait(&mut shutdown).await {
                            continue;
                        }
                        break Ok(());
                    }
                }
                shared.phase.set(Phase::Full);
                let full_disk = full_disk.get_or_insert_with(|| FullDisk::open(&shared));
                if full_disk.answer(&mut inbox, back_off.next(), &mut shutdown).await {
                    continue;
                }
                break Ok(());
            }
            Err(ServeError::Store(error @ StoreError::Io(_))) => {
                tracing::warn!(%error, "the bus cannot recover yet, and tries again");
                if back_off.wait(&mut shutdown).await {
                    continue;
                }
                break Ok(());
            }
            Err(error) => break Err(error),
        };
        if let Some(full_disk) = full_disk.take() {
            tracing::warn!("there is space again: the bus continues");
            full_disk.disconnect_all();
        }
        match shared.access.load(&*shared.port, None, recovered.position).await {
            Ok(()) => {}
            Err(error) => {
                tracing::warn!(%error, "the tokens cannot be read yet; the bus tries again");
                // A leader that waited would keep the lead from the others.
                if shared.node().is_some() || back_off.wait(&mut shutdown).await {
                    continue;
                }
                break Ok(());
            }
        }
        let may_be_restored = match shared.node() {
            Some(node) => node.may_be_restored().await,
            None => Ok(false),
        };
        let Ok(may_be_restored) = may_be_restored.inspect_err(|error| tracing::warn!(%error, "the bus tries again"))
        else {
            continue;
        };
        tracing::info!(term = %recovered.term, position = %recovered.position, "the bus has recovered");
        shared.world.record(What::Recovered { recovered: Box::new(recovered.clone()) });
        shared.position.set(recovered.position);
        let term = recovered.term;
        let began = shared.world.clock.now();
        let mut bus = new_bus(&shared, recovered, began);
        if may_be_restored {
            bus = bus.with_couriers_paused();
        }
        shared.expect_follower();
        shared.phase.set(Phase::Ready { term });
        match Driver::new(&shared, bus, term).run(&mut inbox, &mut shutdown).await {
            DriverEnd::Stopped { reason, .. } if shared.node().is_some() => {
                tracing::warn!(%reason, "this bus has stopped leading, and stands by");
                shared.metrics.restarts.add(1);
            }
            DriverEnd::Stopped { reason, by_full_disk } => {
                tracing::warn!(%reason, "the bus has stopped and recovers");
                shared.metrics.restarts.add(1);
                back_off.record_uptime(shared.world.clock.now().monotonic.since(began.monotonic));
                let resumes = if by_full_disk {
                    // Reads are still served while the server waits for the next bus.
                    shared.phase.set(Phase::Full);
                    let full_disk = full_disk.insert(FullDisk::open(&shared));
                    full_disk.answer(&mut inbox, back_off.next(), &mut shutdown).await
                } else {
                    shared.phase.set(Phase::Recovering);
                    back_off.wait(&mut shutdown).await
                };
                if !resumes {
                    break Ok(());
                }
            }
            DriverEnd::TakenOver(error) => break Err(ServeError::TakenOver(error)),
            DriverEnd::Died => break Err(ServeError::Died),
            DriverEnd::ShutDown => break Ok(()),
        }
    };
    if let Some(full_disk) = full_disk.take() {
        full_disk.disconnect_all();
    }
    if !matches!(result, Err(ServeError::Died)) {
        shared.phase.set(Phase::Closing);
        if let Some(member) = shared.port.member() {
            member.give_up().await;
        }
        close_inbox(inbox).await;
        if result.is_ok() {
            shared.await_followers().await;
        }
        shared.dismiss_followers();
        close_connections(&shared, accepting).await;
        let reason = result.as_ref().map_or_else(ToString::to_string, |()| "it was asked to".to_owned());
        shared.world.record(What::Stopped { reason });
    }
    result
}

fn new_bus(shared: &Shared, recovered: Recovered, now: dacapo_core::Now) -> Bus {
    let mut bus = Bus::new(shared.bus_config(), recovered, now).with_commit_wait();
    // A simulation must write the same bytes each time.
    if !shared.world.hooks.recording() {
        bus = bus.with_salts(crate::personal::salts());
    }
    if let Some(retention) = shared.config.retention {
        bus = bus.with_retention(retention);
    }
    if shared.access.holds_timers() {
        bus = bus.with_timers_held();
    }
    bus
}

/// Marks the server as dead when it is dropped, however the server ends. Then no part of it may act or send any more.
struct AliveGuard(Arc<Shared>);

impl Drop for AliveGuard {
    fn drop(&mut self) {
        self.0.phase.set(Phase::Dead);
    }
}

async fn close_inbox(mut inbox: mpsc::Receiver<Arrival>) {
    inbox.close();
    while let Some(arrival) = inbox.recv().await {
        // This connection came too late for the bus. Close it, so that it does not wait for an answer that cannot come.
        if let Arrival::Connected { outbox, .. } = arrival {
            // 1001 is the WebSocket code "going away".
            outbox.close(CloseReason { code: 1_001, reason: "closing" });
        }
    }
}

/// Waits until queued frames are written; clients that do not read in time are disconnected.
async fn close_connections(shared: &Shared, mut accepting: JoinSet<()>) {
    let all_gone = async {
        while accepting.join_next().await.is_some() {}
        shared.sockets_gone().await;
    };
    if timeout(shared.config.shutdown_deadline, all_gone).await.is_err() {
        tracing::warn!("some connections did not end in time and were closed");
    }
}

async fn recover(shared: &Shared) -> Result<Recovered, ServeError> {
    shared.pause().await;
    match shared.world.hooks.before(Point { name: "bus recover", identity: Identity::None }) {
        Verdict::Die => return Err(ServeError::Died),
        Verdict::Delay(duration) => sleep(duration).await,
        Verdict::Go | Verdict::Lose | Verdict::Twice | Verdict::Fail(_) => {}
    }
    shared.port.recover().await.map_err(ServeError::Store)
}

/// The wait before the next recovery. It doubles, and starts over once a bus has run for longer than the maximum wait.
struct BackOff {
    first: std::time::Duration,
    max: std::time::Duration,
    next: std::time::Duration,
}

impl BackOff {
    fn new(config: &ServerConfig) -> Self {
        Self { first: config.restart_first, max: config.restart_max, next: config.restart_first }
    }

    fn record_uptime(&mut self, uptime: std::time::Duration) {
        if uptime > self.max {
            self.next = self.first;
        }
    }

    /// How long to wait this time.
    fn next(&mut self) -> std::time::Duration {
        let wait = self.next;
        self.next = (self.next * 2).min(self.max);
        wait
    }

    /// Waits out the back-off. Returns `false` if a shutdown was requested meanwhile.
    async fn wait(&mut self, shutdown: &mut Shutdown) -> bool {
        let wait = self.next();
        tokio::select! {
            biased;
            () = shutdown.requested() => false,
            () = sleep(wait) => true,
        }
    }
}

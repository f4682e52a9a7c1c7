//! What connections and routes share with the driver: the queue to the bus, and the phase that the bus is in.

use std::sync::{
    Arc, Mutex, MutexGuard, PoisonError,
    atomic::{AtomicU64, Ordering},
};

use dacapo_core::{
    access::Speaker,
    bus::{self, Admin, AdminAnswer, ConnId},
    hooks::World,
    names::{Position, Term, TokenName},
    wire::{self, ErrorCode, FromBus, Publish, Receipts, ToBus},
};
use dacapo_http::FairWatch;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot},
    time::timeout,
};

use super::{
    access::Access,
    config::ServerConfig,
    followers::Followers,
    metrics::Metrics,
    outbox::{Item, Outbox},
    permit::Permit,
};
use crate::{
    overview::{ClockJump, ClockWatch, Sightings},
    port::StorePort,
};

/// What the server is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// There is no bus; one is being recovered from the store.
    Recovering,
    /// There is no bus, since the disk is full. Reads are answered, and no writes are accepted.
    Full,
    /// Another bus leads. Reads are answered, and writers are redirected.
    Standby,
    /// The bus runs.
    Ready {
        /// Its term.
        term: Term,
    },
    /// The server is about to end. It delivers nothing more, and waits for the answers to open deliveries.
    Draining,
    /// The server ends and takes nothing new.
    Closing,
    /// The server is gone, and nothing may be sent any more.
    Dead,
}

/// What a connection hands to the driver. The arrivals of each connection keep their order.
pub(super) enum Arrival {
    Connected {
        conn: ConnId,
        outbox: Arc<Outbox>,
        speaker: Speaker,
    },
    Frame {
        conn: ConnId,
        frame: ToBus,
        /// Room in the inbox, given back when the driver takes the frame.
        room: Option<OwnedSemaphorePermit>,
    },
    /// The frames of one message.
    Frames {
        conn: ConnId,
        frames: Vec<ToBus>,
        room: OwnedSemaphorePermit,
    },
    Admin {
        conn: ConnId,
        admin: Admin,
        by: Option<TokenName>,
    },
    Disconnected {
        conn: ConnId,
    },
}

/// The state that every connection and route can reach.
pub(super) struct Shared {
    pub(super) config: ServerConfig,
    pub(super) world: World,
    pub(super) port: Arc<dyn StorePort>,
    pub(super) metrics: Metrics,
    pub(super) access: Arc<Access>,
    pub(super) phase: FairWatch<Phase>,
    /// The last durable position that the driver knows of.
    pub(super) position: FairWatch<Position>,
    /// On a standby: it knows every revocation that the log showed at this time.
    pub(super) tokens_as_of: FairWatch<Option<dacapo_core::Timestamp>>,
    pub(super) sightings: FairWatch<Sightings>,
    pub(super) followers: FairWatch<Followers>,
    clock_watch: Mutex<ClockWatch>,
    /// One backup at a time: each takes as much of the disk as the store holds.
    pub(super) backups: Arc<Semaphore>,
    pub(super) book: tokio::sync::Mutex<CachedBook>,
    inbox: mpsc::Sender<Arrival>,
    inbox_room: Arc<Semaphore>,
    conns: AtomicU64,
    sockets: FairWatch<usize>,
}

/// The declarations and forgettings, as far as a request has read them. So the next forgetting need not read the earlier ones.
#[derive(Default)]
pub(super) struct CachedBook {
    pub(super) book: dacapo_core::personal::Book,
    pub(super) last: Option<Arc<dacapo_core::Event>>,
}

/// The driver is gone: the server is ending.
#[derive(Debug)]
pub(super) struct DriverGone;

/// Why the bus gave no answer to an HTTP request.
#[derive(Debug)]
pub(super) enum NoAnswer {
    /// The connection was closed, because the bus stopped or the server ends.
    Closed,
    /// The deadline passed.
    TimedOut,
}

/// The bus's answer to a publish by HTTP.
pub(super) enum PublishAnswer {
    Receipts(Receipts),
    Error(wire::Error),
}

impl Shared {
    pub(super) fn new(
        config: ServerConfig,
        world: World,
        port: Arc<dyn StorePort>,
        inbox: mpsc::Sender<Arrival>,
    ) -> Self {
        let inbox_room = Arc::new(Semaphore::new(config.inbox_bytes_max.min(Semaphore::MAX_PERMITS)));
        Self {
            access: Arc::new(Access::new(&config)),
            config,
            world,
            port,
            metrics: Metrics::default(),
            phase: FairWatch::new(Phase::Recovering),
            position: FairWatch::new(Position::ZERO),
            tokens_as_of: FairWatch::new(None),
            sightings: FairWatch::new(Sightings::default()),
            followers: FairWatch::new(Followers::default()),
            clock_watch: Mutex::default(),
            backups: Arc::new(Semaphore::new(1)),
            inbox,
            inbox_room,
            book: tokio::sync::Mutex::default(),
            conns: AtomicU64::new(1),
            sockets: FairWatch::new(0),
        }
    }

    pub(super) fn bus_config(&self) -> bus::Config {
        bus::Config {
            limits: self.config.limits.clone(),
            planted: self.config.planted,
            record: self.world.hooks.recording(),
        }
    }

    /// Assigns a number to a connection, and reports its peer to the hooks.
    pub(super) fn register_conn(&self, permit: &Permit) -> ConnId {
        let conn = self.next_conn();
        permit.peer.into_iter().for_each(|peer| self.world.hooks.connects(conn.0, peer));
        conn
    }

    /// A number that no connection of this server has had before, across all incarnations of its bus.
    pub(super) fn next_conn(&self) -> ConnId {
        ConnId(self.conns.fetch_add(1, Ordering::Relaxed))
    }

    pub(super) fn phase(&self) -> Phase {
        self.phase.get()
    }

    pub(super) fn clock_watch(&self) -> MutexGuard<'_, ClockWatch> {
        self.clock_watch.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn clock_jumps(&self) -> Vec<ClockJump> {
        self.clock_watch().recent(self.world.clock.now().monotonic)
    }

    /// How many arrivals wait for the driver.
    pub(super) fn inbox_len(&self) -> usize {
        self.inbox.max_capacity() - self.inbox.capacity()
    }

    /// Hands something to the driver, waiting for room.
    pub(super) async fn hand_in(&self, arrival: Arrival) -> Result<(), DriverGone> {
        self.inbox.send(arrival).await.map_err(|_| DriverGone)
    }

    /// Waits until a message of `bytes` bytes has room in the inbox.
    pub(super) async fn room(&self, bytes: usize) -> Result<OwnedSemaphorePermit, DriverGone> {
        let bytes = bytes.clamp(1, self.config.inbox_bytes_max);
        let permits = u32::try_from(bytes).unwrap_or(u32::MAX);
        Arc::clone(&self.inbox_room).acquire_many_owned(permits).await.map_err(|_| DriverGone)
    }

    /// Waits for as long as the hooks keep this process paused.
    pub(super) async fn pause(&self) {
        crate::clock::wait_while_paused(&self.world).await;
    }

    /// Returns when the server stops accepting anything new. Never returns if the server was killed.
    pub(super) async fn closing(&self) {
        self.phase.wait_until(|phase| *phase == Phase::Closing).await;
    }

    /// Returns when writers must go elsewhere: the server ends, or another bus leads.
    pub(super) async fn closing_to_writers(&self) {
        self.phase.wait_until(|phase| matches!(phase, Phase::Closing | Phase::Standby)).await;
    }

    /// Returns when the server is dead: it was dropped, and nothing may be sent any more.
    pub(super) async fn dead(&self) {
        self.phase.wait_until(|phase| *phase == Phase::Dead).await;
    }

    /// Counts a socket until the guard is dropped.
    pub(super) fn count_socket(self: &Arc<Self>) -> SocketGuard {
        self.sockets.update(|sockets| *sockets += 1);
        SocketGuard(Arc::clone(self))
    }

    pub(super) fn sockets(&self) -> usize {
        self.sockets.get()
    }

    pub(super) async fn sockets_gone(&self) {
        self.sockets.wait_until(|sockets| *sockets == 0).await;
    }

    /// Publishes as a connection of its own.
    pub(super) async fn publish(self: &Arc<Self>, permit: Permit, publish: Publish) -> Result<PublishAnswer, NoAnswer> {
        let request = publish.request;
        let bytes = publish.events.iter().map(|event| event.data.as_str().len()).sum();
        let pick = move |item| match item {
            Item::Frame(FromBus::Receipts(receipts)) if receipts.request == request => {
                Some(Ok(PublishAnswer::Receipts(receipts)))
            }
            Item::Frame(FromBus::Error(error)) => Some(unless_silent(error).map(PublishAnswer::Error)),
            Item::Frame(FromBus::Closing(_)) => Some(Err(NoAnswer::Closed)),
            Item::Frame(_) | Item::Answer(_) => None,
        };
        let frame = ToBus::from(publish);
        self.ask(permit, bytes, move |conn, room| Arrival::Frame { conn, frame, room: Some(room) }, pick).await
    }

    /// Sends an administrator's request as a connection of its own.
    pub(super) async fn admin(self: &Arc<Self>, permit: Permit, admin: Admin) -> Result<AdminAnswer, NoAnswer> {
        let pick = |item| match item {
            Item::Answer(answer) => Some(Ok(answer)),
            Item::Frame(FromBus::Error(error)) => Some(unless_silent(error).map(AdminAnswer::Error)),
            Item::Frame(FromBus::Closing(_)) => Some(Err(NoAnswer::Closed)),
            Item::Frame(_) => None,
        };
        let by = permit.speaker.name().cloned();
        self.ask(permit, 0, move |conn, _room| Arrival::Admin { conn, admin, by }, pick).await
    }

    /// Sends one request and awaits its answer. It has its own task, so a client that leaves cannot leave a connection half open.
    async fn ask<A: Send + 'static>(
        self: &Arc<Self>,
        permit: Permit,
        bytes: usize,
        arrival: impl FnOnce(ConnId, OwnedSemaphorePermit) -> Arrival + Send + 'static,
        mut pick: impl FnMut(Item) -> Option<Result<A, NoAnswer>> + Send + 'static,
    ) -> Result<A, NoAnswer> {
        let shared = Arc::clone(self);
        let (answer, answered) = oneshot::channel();
        tokio::spawn(async move {
            let conn = shared.register_conn(&permit);
            let outbox = Arc::new(Outbox::new(shared.config.limits.send_queue_bytes_max));
            let exchange = async {
                shared
                    .hand_in(Arrival::Connected { conn, outbox: Arc::clone(&outbox), speaker: permit.speaker.clone() })
                    .await?;
                let room = shared.room(bytes).await?;
                shared.hand_in(arrival(conn, room)).await?;
                while let Some(items) = outbox.next(usize::MAX).await {
                    if let Some(answer) = items.into_iter().find_map(&mut pick) {
                        return Ok::<_, DriverGone>(answer);
                    }
                }
                Ok(Err(NoAnswer::Closed))
            };
            let exchanged = tokio::select! {
                biased;
                () = shared.dead() => return,
                exchanged = timeout(shared.config.request_deadline, exchange) => exchanged,
            };
            let result = match exchanged {
                Ok(Ok(result)) => result,
                Ok(Err(DriverGone)) => Err(NoAnswer::Closed),
                Err(_) => Err(NoAnswer::TimedOut),
            };
            // The client may be gone. The bus must learn of the disconnect in any case.
            let _ = answer.send(result);
            let _ = shared.hand_in(Arrival::Disconnected { conn }).await;
        });
        answered.await.unwrap_or(Err(NoAnswer::Closed))
    }
}

/// Turns the error `Silent` into a time-out. The bus sends it to a connection that is quiet beyond the heartbeat deadline.
fn unless_silent(error: wire::Error) -> Result<wire::Error, NoAnswer> {
    if error.code == ErrorCode::Silent { Err(NoAnswer::TimedOut) } else { Ok(error) }
}

/// See [`Shared::count_socket`].
pub(super) struct SocketGuard(Arc<Shared>);

impl Drop for SocketGuard {
    fn drop(&mut self) {
        self.0.sockets.update(|sockets| *sockets -= 1);
    }
}

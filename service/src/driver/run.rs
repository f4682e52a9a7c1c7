//! The driver's loop: waits for the next input, feeds it to the state machine, and carries out the machine's outputs.

use std::{
    collections::BTreeMap,
    fmt::Debug,
    future::{Future, pending},
    pin::Pin,
    sync::Arc,
    time::Duration,
};

use axum::{Router, serve::Listener};
use dacapo_core::{
    hooks::{Identity, Point, Verdict, World},
    trace::What,
    wire::{ErrorCode, FromBus, ToBus},
};
use dacapo_http::{Deadlines, FairWatch, serve_connection};
use hyper_util::service::TowerToHyperService;
use tokio::{
    sync::{Notify, mpsc, oneshot, watch},
    task::{JoinHandle, JoinSet},
    time::{sleep, timeout},
};
use tokio_tungstenite::tungstenite::Utf8Bytes;

use super::{
    buses::{Buses, Choice, pause_after},
    connect::{Connect, Opened, open},
    http::{FromHttp, HttpState, Reply, Requests},
    points::{identity_of_request, point_of},
    refusal::{Obstacle, Obstacles, Refusal},
    socket::{Socket, SocketEvent},
};
use crate::instance::{Input, Machine, Output};

/// How long the last frames and responses may take to be sent at a graceful shutdown.
pub(super) const DRAIN_DEADLINE: Duration = Duration::from_secs(1);

/// There is no deadline for reading: callers of a service are trusted to read its responses.
const DEADLINES: Deadlines = Deadlines { headers: Duration::from_secs(10), reading: None };

/// After this many frames in a row, requests and timers get their turn, so that a bus that never pauses cannot starve them.
const FRAMES_IN_A_ROW_MAX: u32 = 64;

/// At most this many inputs may overtake a timeout that is due. Otherwise a steady flow of requests would starve it.
const OVERTAKING_MAX: u32 = 256;

/// While none of several buses can be reached, that is logged about every five seconds.
const ROUNDS_PER_LOG: u32 = 25;

/// The number of yields to the runtime in which a connection can be accepted, read and answered.
const YIELDS_PER_REQUEST: u32 = 4;

/// Why a driver ended before it was asked to.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DriverError {
    /// A simulator stopped the process here.
    #[error("the process died at {point:?}; start it again")]
    Died {
        /// Where.
        point: Point,
    },
    /// A courier has found that its bus must be upgraded.
    #[error(transparent)]
    BusTooOld(#[from] crate::outside::BusTooOld),
}

/// Runs an instance until it is asked to end (`true` on `shutdown`) and has said goodbye. With a listener, the
/// service's routes are served on it.
pub async fn run<C, L>(
    machine: Box<dyn Machine>,
    connector: C,
    http: Option<L>,
    world: World,
    shutdown: watch::Receiver<bool>,
) -> Result<(), DriverError>
where
    C: Connect,
    L: Listener,
    L::Addr: Debug,
{
    run_among(machine, vec![connector], http, world, shutdown).await
}

/// Runs an instance with several buses of one log: it connects to the one that leads. Each must have a
/// [`host`](Connect::host) of its own.
///
/// # Panics
/// When there are no buses.
pub async fn run_among<C, L>(
    machine: Box<dyn Machine>,
    buses: Vec<C>,
    http: Option<L>,
    world: World,
    shutdown: watch::Receiver<bool>,
) -> Result<(), DriverError>
where
    C: Connect,
    L: Listener,
    L::Addr: Debug,
{
    let requests = Requests::default();
    let server = http.map(|listener| HttpServer::start(listener, &requests, &*machine, &world));
    run_woken(machine, &Buses::new(buses), requests, world, shutdown, &Notify::new(), false).await?;
    if let Some(server) = server {
        server.finish().await;
    }
    Ok(())
}

/// Runs a machine that also waits for other tasks. It gets [`Input::Timeout`] when one of them notifies `wake`.
/// With `gives_up`, it also ends when the bus permanently refuses the instance, and returns the refusal.
pub(crate) async fn run_woken<C: Connect>(
    machine: Box<dyn Machine>,
    buses: &Buses<C>,
    requests: Requests,
    world: World,
    mut shutdown: watch::Receiver<bool>,
    wake: &Notify,
    gives_up: bool,
) -> Result<Option<Refusal>, DriverError> {
    let Requests { state: http_state, inbox } = requests;
    let mut driver = Driver {
        machine,
        buses,
        chosen: None,
        takeover: None,
        failed_rounds: 0,
        wake,
        world,
        http_state,
        inbox,
        socket: None,
        closing: None,
        connecting: None,
        connections: 0,
        pending: BTreeMap::new(),
        exit: false,
        welcomed: false,
        frames_in_a_row: 0,
        overtaking: 0,
        logs_replaced: 0,
        obstacles: Obstacles::default(),
        gives_up,
        refused: None,
    };
    let ended = driver.run(&mut shutdown).await.map(|()| driver.refused.take());
    let reason = match &ended {
        Ok(Some(refusal)) => refusal.to_string(),
        Ok(None) => "it was asked to end".to_owned(),
        Err(error) => error.to_string(),
    };
    driver.world.record(What::Stopped { reason });
    ended
}

/// axum's accepting task. It ends when this is dropped.
pub(crate) struct HttpServer {
    task: JoinHandle<()>,
    stop: Arc<FairWatch<bool>>,
}

impl HttpServer {
    pub(crate) fn start<L>(listener: L, requests: &Requests, machine: &dyn Machine, world: &World) -> Self
    where
        L: Listener,
        L::Addr: Debug,
    {
        let stop = Arc::new(FairWatch::new(false));
        // The callers of a simulated process that has died get no response. Simulated responses have no `Date` header.
        let is_simulated = world.hooks.recording();
        let router = requests.state.router(machine.routes(), is_simulated);
        let dated = !is_simulated;
        let task = tokio::spawn(serve(listener, router, Arc::clone(&stop), dated));
        Self { task, stop }
    }

    /// Stops accepting, and lets responses in flight be sent.
    pub(crate) async fn finish(mut self) {
        self.stop.set(true);
        let _ = timeout(DRAIN_DEADLINE, &mut self.task).await;
    }
}

impl Drop for HttpServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Serves the routes until `stop` is set.
async fn serve<L: Listener>(listener: L, router: Router, stop: Arc<FairWatch<bool>>, dated: bool) {
    let stopped = |stop: Arc<FairWatch<bool>>| async move {
        stop.wait_until(|stop| *stop).await;
    };
    let spawn = |io, connections: &mut JoinSet<()>| {
        let service = TowerToHyperService::new(router.clone());
        connections.spawn(serve_connection(io, service, DEADLINES, dated, stopped(Arc::clone(&stop))));
    };
    dacapo_http::accept(listener, stopped(Arc::clone(&stop)), spawn).await;
}

/// An HTTP request that has no response yet.
struct OpenRequest {
    answer: oneshot::Sender<Reply>,
    identity: Identity,
}

type MaybeFuture<'a, T> = Option<Pin<Box<dyn Future<Output = T> + Send + 'a>>>;

struct Driver<'a, C: Connect> {
    machine: Box<dyn Machine>,
    buses: &'a Buses<C>,
    /// The bus at the other end of the socket.
    chosen: Option<Arc<Choice<C>>>,
    /// Completes if another bus takes over before the `welcome`. After it, heartbeats notice a frozen bus.
    takeover: MaybeFuture<'a, ()>,
    /// How often in a row none of several buses could be reached.
    failed_rounds: u32,
    wake: &'a Notify,
    world: World,
    http_state: Arc<HttpState>,
    inbox: mpsc::UnboundedReceiver<FromHttp>,
    socket: Option<Socket<C::Io>>,
    /// The previous socket, after a `bye` was sent on it.
    closing: Option<Socket<C::Io>>,
    connecting: MaybeFuture<'a, Opened<C>>,
    /// How many connections were opened, which is also the number of the latest.
    connections: u64,
    pending: BTreeMap<u64, OpenRequest>,
    exit: bool,
    welcomed: bool,
    frames_in_a_row: u32,
    /// The number of inputs taken since the timeout became due.
    overtaking: u32,
    /// The machine's count of replaced logs when it was last checked.
    logs_replaced: u64,
    obstacles: Obstacles,
    gives_up: bool,
    refused: Option<Refusal>,
}

/// What the loop waited for.
enum Wakeup<C: Connect> {
    Shutdown,
    Socket(SocketEvent),
    Opened(Opened<C>),
    Takeover,
    Http(FromHttp),
    Woken,
    Timeout,
}

impl<C: Connect> Driver<'_, C> {
    async fn run(&mut self, shutdown: &mut watch::Receiver<bool>) -> Result<(), DriverError> {
        self.world.record(What::Started { incarnation: self.machine.incarnation() });
        self.machine.allow_early_deliveries();
        // Only a simulator records. There a panic must fail the run.
        if !self.world.hooks.recording() {
            self.machine.catch_panics();
        }
        self.feed(Input::Started).await?;
        let mut is_ending = false;
        while !self.exit {
            let wakeup = self.wait(shutdown, is_ending).await;
            wait_while_paused(&self.world).await;
            is_ending |= matches!(wakeup, Wakeup::Shutdown);
            self.handle_wakeup(wakeup).await?;
        }
        if let Some(mut socket) = self.closing.take().or_else(|| self.socket.take()) {
            let _ = timeout(DRAIN_DEADLINE, socket.finish()).await;
            socket.close().await;
        }
        self.machine.failure().map_or(Ok(()), |failure| Err(failure.into()))
    }

    /// Waits for whatever comes first. The bus has priority over HTTP, and HTTP over timers: a frame waiting in the socket
    /// may show that a deadline was met.
    async fn wait(&mut self, shutdown: &mut watch::Receiver<bool>, is_ending: bool) -> Wakeup<C> {
        if self.frames_in_a_row >= FRAMES_IN_A_ROW_MAX {
            self.frames_in_a_row = 0;
            if self.time_left().is_some_and(|left| left.is_zero()) {
                return Wakeup::Timeout;
            }
            if let Ok(http) = self.inbox.try_recv() {
                return Wakeup::Http(http);
            }
        }
        let left = self.time_left();
        self.overtaking = if left == Some(Duration::ZERO) { self.overtaking + 1 } else { 0 };
        if self.overtaking > OVERTAKING_MAX {
            self.overtaking = 0;
            return Wakeup::Timeout;
        }
        let wakeup = tokio::select! {
            biased;
            () = shutdown_requested(shutdown), if !is_ending => Wakeup::Shutdown,
            event = receive(&mut self.socket) => Wakeup::Socket(event),
            opened = await_if_some(&mut self.connecting) => Wakeup::Opened(opened),
            () = await_if_some(&mut self.takeover) => Wakeup::Takeover,
            Some(http) = self.inbox.recv() => Wakeup::Http(http),
            () = self.wake.notified() => Wakeup::Woken,
            () = sleep_if_some(left) => Wakeup::Timeout,
        };
        match wakeup {
            Wakeup::Socket(_) => self.frames_in_a_row += 1,
            _ => self.frames_in_a_row = 0,
        }
        wakeup
    }

    fn time_left(&self) -> Option<Duration> {
        Some(self.machine.poll_timeout()?.since(self.world.clock.now().monotonic))
    }

    async fn handle_wakeup(&mut self, wakeup: Wakeup<C>) -> Result<(), DriverError> {
        match wakeup {
            Wakeup::Shutdown => {
                self.http_state.health().is_shutting_down = true;
                self.feed(Input::Shutdown).await
            }
            Wakeup::Socket(SocketEvent::Text(text)) => self.handle_text(&text).await,
            Wakeup::Socket(SocketEvent::Ended(reason)) => self.disconnected(&reason).await,
            Wakeup::Takeover => self.disconnected("another bus has taken over").await,
            Wakeup::Opened(Ok((stream, choice))) => {
                let (buses, choice) = (self.buses, Arc::new(choice));
                self.chosen = Some(Arc::clone(&choice));
                self.takeover = Some(Box::pin(async move { buses.takeover(&choice).await }));
                self.failed_rounds = 0;
                self.connecting = None;
                self.connections += 1;
                self.socket = Some(Socket::new(stream, self.connections));
                self.world.record(What::Connected { connection: self.connections });
                self.feed(Input::Connected).await
            }
            // To the machine this is still one attempt, because its own back-off would last longer than a takeover.
            Wakeup::Opened(Err(obstacle @ Obstacle::Away(_))) if self.buses.are_several() => {
                self.failed_rounds = self.failed_rounds.saturating_add(1);
                let (buses, pause) = (self.buses, pause_after(self.failed_rounds));
                self.connecting = Some(Box::pin(async move {
                    sleep(pause).await;
                    open(buses).await
                }));
                if self.failed_rounds % ROUNDS_PER_LOG == 1 { self.on_obstacle(obstacle).await } else { Ok(()) }
            }
            Wakeup::Opened(Err(obstacle)) => {
                self.connecting = None;
                self.on_obstacle(obstacle).await?;
                self.feed(Input::Disconnected).await
            }
            Wakeup::Http(FromHttp::Request { id, request, headers, answer }) => {
                self.machine.note_headers(id, headers);
                self.pending.insert(id, OpenRequest { answer, identity: identity_of_request(&request) });
                self.feed(Input::Request { id, request }).await
            }
            Wakeup::Http(FromHttp::Gone { id }) => {
                self.pending.remove(&id);
                self.feed(Input::RequestGone { id }).await
            }
            Wakeup::Woken => self.feed(Input::Timeout).await,
            Wakeup::Timeout => {
                let now = self.world.clock.now().monotonic;
                if self.machine.poll_timeout().is_some_and(|due| due <= now) {
                    return self.feed(Input::Timeout).await;
                }
                Ok(())
            }
        }
    }

    async fn handle_text(&mut self, text: &Utf8Bytes) -> Result<(), DriverError> {
        let connection = self.connections;
        let frames = match FromBus::decode(text) {
            Ok(frames) => frames,
            Err(error) => {
                self.on_obstacle(Obstacle::other_protocol(&error)).await?;
                return self.disconnected(&error.to_string()).await;
            }
        };
        for frame in frames {
            if self.socket.is_none() {
                // The machine closed the connection: what came with the last message is not wanted any more.
                break;
            }
            self.record_admission(&frame).await?;
            if self.world.hooks.recording() {
                self.world.record(What::FrameReceived { connection, frame: frame.clone().into() });
            }
            self.feed(Input::Frame(frame)).await?;
            if self.machine.catching_up().is_some() && !self.world.hooks.recording() {
                // The next page is always ready, so yield to the health checks, which share this thread.
                for _ in 0..YIELDS_PER_REQUEST {
                    tokio::task::yield_now().await;
                }
            }
        }
        if self.logs_replaced != self.machine.logs_replaced() {
            self.logs_replaced = self.machine.logs_replaced();
            tracing::warn!(
                "the log is another one than before: a backup was restored, or the store was replaced; what this instance \
                 knew of the former log is forgotten and made again from the present one"
            );
        }
        Ok(())
    }

    /// Records whether the bus admits the instance.
    async fn record_admission(&mut self, frame: &FromBus) -> Result<(), DriverError> {
        match frame {
            FromBus::Welcome(_) => {
                self.welcomed = true;
                self.http_state.health().obstacle = None;
                self.obstacles.on_welcome();
                self.takeover = None;
            }
            FromBus::Error(error) if !self.welcomed || error.code == ErrorCode::Unauthorized => {
                self.on_obstacle(Obstacle::from_error(error)).await?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Updates all of the health under one lock, so that no probe sees a `welcome` without the declarations that it starts.
    fn update_health(&self) {
        let mut health = self.http_state.health();
        health.welcomed = self.welcomed;
        health.failing_timers = self.machine.failing_timers();
        // A read model is stale because it fails, or because it is catching up.
        let stale = self.machine.stale_read_model().filter(|_| self.welcomed);
        let (failing, lagging) = if self.machine.has_failing_read_model() { (stale, None) } else { (None, stale) };
        health.unready = self.machine.undeclared().map(str::to_owned).or(failing);
        health.record_lag(self.machine.catching_up(), lagging);
    }

    async fn on_obstacle(&mut self, obstacle: Obstacle) -> Result<(), DriverError> {
        self.http_state.health().obstacle = Some(obstacle.clone());
        let refusal = self.obstacles.add(obstacle, self.world.clock.now().monotonic);
        let Some(refusal) = refusal.filter(|_| self.gives_up) else { return Ok(()) };
        self.refused = Some(refusal);
        // Shut down gracefully, so that waiting requests get a response.
        self.feed(Input::Shutdown).await
    }

    async fn disconnected(&mut self, reason: &str) -> Result<(), DriverError> {
        tracing::info!(%reason, "the connection to the bus has ended");
        self.drop_socket();
        self.feed(Input::Disconnected).await
    }

    /// Forgets the connection, and returns its socket so that it can be closed gracefully.
    fn drop_socket(&mut self) -> Option<Socket<C::Io>> {
        self.welcomed = false;
        self.update_health();
        self.takeover = None;
        if let Some(chosen) = self.chosen.take() {
            self.buses.leave(&chosen);
        }
        let socket = self.socket.take()?;
        self.world.record(What::Disconnected { connection: socket.connection });
        Some(socket)
    }

    async fn feed(&mut self, input: Input) -> Result<(), DriverError> {
        self.machine.handle_input(self.world.clock.now(), input);
        self.update_health();
        while let Some(output) = self.machine.poll_output() {
            self.carry_out(output).await?;
        }
        Ok(())
    }

    async fn carry_out(&mut self, output: Output) -> Result<(), DriverError> {
        let identity = |id| self.pending.get(&id).map_or(Identity::None, |pending| pending.identity);
        if let Some(point) = point_of(&output, identity) {
            // A simulator may interfere here. Unless the output is lost or the process dies, it is still carried out below.
            match self.world.hooks.before(point) {
                Verdict::Go | Verdict::Fail(_) => {}
                Verdict::Twice => {
                    if let Output::Send(frame) = &output {
                        self.send(frame.clone()).await;
                    }
                }
                Verdict::Delay(delay) => sleep(delay).await,
                Verdict::Lose => {
                    self.lose(&output);
                    return Ok(());
                }
                Verdict::Die => return Err(DriverError::Died { point }),
            }
        }
        match output {
            Output::Connect => self.connecting = Some(Box::pin(open(self.buses))),
            Output::Send(frame) => self.send(frame).await,
            Output::Close => {
                self.connecting = None;
                match self.drop_socket() {
                    Some(socket) if socket.sent_bye => self.closing = Some(socket),
                    Some(socket) => socket.close().await,
                    None => {}
                }
            }
            Output::Respond { id, response, is_repeat } => {
                if let Some(pending) = self.pending.remove(&id) {
                    // A caller who went away needs no answer.
                    let _ = pending.answer.send(Reply { response, is_repeat });
                }
            }
            Output::Record(what) => self.world.record(what),
            Output::Exit => self.exit = true,
        }
        Ok(())
    }

    /// Drops an output that a simulator has lost. The caller of a lost response keeps waiting. A lost attempt to connect
    /// looks like a refused one.
    fn lose(&mut self, output: &Output) {
        match output {
            Output::Respond { id, .. } => drop(self.pending.remove(id)),
            Output::Connect => {
                self.connecting = Some(Box::pin(async { Err(Obstacle::Away("the attempt was lost".to_owned())) }));
            }
            _ => {}
        }
    }

    async fn send(&mut self, frame: ToBus) {
        let Some(socket) = &mut self.socket else { return };
        let text = frame.encode();
        let connection = socket.connection;
        socket.sent_bye |= matches!(frame, ToBus::Bye(_));
        if self.world.hooks.recording() {
            self.world.record(What::FrameSent { connection, frame: frame.into() });
        }
        socket.send(text).await;
    }
}

/// Sleeps while a simulator has paused the process, which takes no input however much is waiting.
async fn wait_while_paused(world: &World) {
    while let Some(until) = world.hooks.paused_until() {
        let left = until.since(world.clock.now().monotonic);
        if left.is_zero() {
            return;
        }
        sleep(left).await;
    }
}

async fn receive<Io>(socket: &mut Option<Socket<Io>>) -> SocketEvent
where
    Io: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin,
{
    match socket {
        Some(socket) => socket.receive().await,
        None => pending().await,
    }
}

async fn await_if_some<T>(future: &mut MaybeFuture<'_, T>) -> T {
    match future {
        Some(future) => future.await,
        None => pending().await,
    }
}

/// Completes when shutdown is requested. It never completes if the sender is dropped.
async fn shutdown_requested(shutdown: &mut watch::Receiver<bool>) {
    if shutdown.wait_for(|asked| *asked).await.is_err() {
        pending::<()>().await;
    }
}

async fn sleep_if_some(left: Option<Duration>) {
    match left {
        None => pending().await,
        Some(left) if left.is_zero() => {}
        Some(left) => sleep(left).await,
    }
}

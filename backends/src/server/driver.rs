//! The loop around the bus's state machine: it takes one input, carries out all its outputs in order, and takes the next.
//!
//! Simulated faults are injected here. The hooks are consulted before each outside effect, and may delay it (and all that
//! follows), lose it, or stop the process. While they pause the process, the loop takes no input and sees no time-out.

use std::{future::ready, pin::Pin, sync::Arc, time::Duration};

use dacapo_core::{
    bus::{Admin, Bus, ConnId, Input, Output},
    hooks::{Point, Verdict},
    names::{Position, Term},
    store::{Commit, StoreError},
    trace::What,
    wire::{Closing, FromBus, ToBus},
};
use futures_util::{
    future::{BoxFuture, FutureExt},
    stream::{FuturesUnordered, StreamExt},
};
use tokio::{
    pin,
    sync::mpsc,
    time::{Instant, Sleep, sleep},
};

use super::{
    admission::{Connections, Ending, Mode, RESUME_EVERY},
    outbox::Outbox,
    points,
    shared::{Arrival, Phase, Shared},
    shutdown::Shutdown,
    spans::SpanTracker,
    stop_cause::StopCause,
    transport::Outboxes,
};

/// At most this many frames of one message are processed in a row.
const FRAMES_AT_ONCE: usize = 32;
/// The resolution of the runtime's timers. The alarm is not reset for a smaller difference.
const ALARM_STEP: Duration = Duration::from_micros(500);

/// Why one incarnation of a bus ended.
#[derive(Debug)]
pub(super) enum DriverEnd {
    /// The bus cannot continue, and a new one is to be recovered.
    Stopped { reason: String, by_full_disk: bool },
    /// Another process has a newer term: recovering again would take the store back from it.
    TakenOver(StoreError),
    /// A hook killed the process.
    Died,
    /// A shutdown was requested.
    ShutDown,
}

/// Runs one incarnation of a bus.
pub(super) struct Driver<'a> {
    shared: &'a Arc<Shared>,
    bus: Bus,
    connections: Connections<Arc<Outbox>>,
    outboxes: Outboxes<'a>,
    /// Answers of the store that are still to come.
    store_answers: FuturesUnordered<BoxFuture<'static, StoreAnswer>>,
    stop_cause: StopCause,
    /// The connection of the last message, and its frames that are not processed yet.
    message: (ConnId, std::vec::IntoIter<ToBus>),
    /// Wakes the loop for the next time-out. It is reset only for an earlier one.
    alarm: Pin<Box<Sleep>>,
    is_alarm_set: bool,
}

/// An answer of the store.
struct StoreAnswer {
    input: Input,
    /// The commit that it is about, if it is about one.
    commit: Option<Arc<Commit>>,
}

impl<'a> Driver<'a> {
    pub(super) fn new(shared: &'a Arc<Shared>, bus: Bus, term: Term) -> Self {
        Self::in_mode(shared, bus, term, Mode::Leading)
    }

    /// For a bus that only answers reads.
    pub(super) fn for_standby(shared: &'a Arc<Shared>, bus: Bus) -> Self {
        Self::in_mode(shared, bus, Term::default(), Mode::Standby(Position::ZERO))
    }

    fn in_mode(shared: &'a Arc<Shared>, bus: Bus, term: Term, mode: Mode) -> Self {
        Self {
            shared,
            bus,
            connections: Connections::new(&shared.access, &shared.config.limits, mode),
            outboxes: Outboxes::new(shared, SpanTracker::new(shared.config.spans.clone())),
            store_answers: FuturesUnordered::new(),
            stop_cause: StopCause::new(term),
            message: (ConnId(0), Vec::new().into_iter()),
            alarm: Box::pin(sleep(Duration::ZERO)),
            is_alarm_set: false,
        }
    }

    /// Runs the bus of a standby, and tells it how the log grows.
    pub(super) async fn answer_reads(&mut self, inbox: &mut mpsc::Receiver<Arrival>) -> DriverEnd {
        let (shared, mut never) = (self.shared, Shutdown::never());
        loop {
            let shown = self.connections.shown();
            let grown = async {
                shared.phase.wait_until(|phase| *phase == Phase::Standby).await;
                shared.position.wait_until(|position| Some(*position) > shown).await
            };
            let input = tokio::select! {
                biased;
                position = grown => {
                    self.connections.show_up_to(&mut self.outboxes, position);
                    self.bus.log_has_grown(position);
                    Input::Timeout
                }
                Some(input) = self.next_input(inbox, &mut never) => input,
            };
            if let Err(ended) = self.step(input).await {
                return ended;
            }
        }
    }

    /// Runs the bus to its end. Before returning it notifies every connected client, unless the process died.
    pub(super) async fn run(mut self, inbox: &mut mpsc::Receiver<Arrival>, shutdown: &mut Shutdown) -> DriverEnd {
        let shared = self.shared;
        let ended = tokio::select! {
            biased;
            ended = self.work(inbox, shutdown) => ended.err().unwrap_or(DriverEnd::ShutDown),
            error = shared.deposed() => self.deposed(error),
        };
        let reason = match &ended {
            DriverEnd::Died => return ended,
            DriverEnd::Stopped { reason, .. } => format!("the bus recovers from its store: {reason}"),
            DriverEnd::TakenOver(error) => error.to_string(),
            DriverEnd::ShutDown => "the bus is shutting down".to_owned(),
        };
        match self.close_all(&reason).await {
            Ok(()) => ended,
            Err(died) => died,
        }
    }

    /// Works until it is asked to end, or must.
    async fn work(&mut self, inbox: &mut mpsc::Receiver<Arrival>, shutdown: &mut Shutdown) -> Result<(), DriverEnd> {
        self.drain().await?;
        loop {
            // A machine whose time-out is always due must not starve the other tasks of this thread.
            tokio::task::consume_budget().await;
            let Some(input) = self.next_input(inbox, shutdown).await else { break };
            self.step(input).await?;
        }
        self.finish_deliveries(inbox).await?;
        self.shared.phase.set(Phase::Closing);
        self.finish_commits().await
    }

    /// How a bus ends that may no longer write. In a cluster the server then stands by. A single server exits.
    fn deposed(&self, error: StoreError) -> DriverEnd {
        let reason = match error {
            _ if self.shared.node().is_none() => return DriverEnd::TakenOver(error),
            StoreError::Fenced { current, .. } => format!("another bus leads, in term {current}"),
            error => error.to_string(),
        };
        DriverEnd::Stopped { reason, by_full_disk: false }
    }

    /// The next input; none if the server is to end.
    async fn next_input(&mut self, inbox: &mut mpsc::Receiver<Arrival>, shutdown: &mut Shutdown) -> Option<Input> {
        loop {
            if let Some(input) = self.connections.poll_caused() {
                return Some(input);
            }
            // Within a long message, the store and the clock are checked only every `FRAMES_AT_ONCE` frames.
            let frames_left = self.message.1.len();
            if !frames_left.is_multiple_of(FRAMES_AT_ONCE) {
                match self.next_frame() {
                    Some(input) => return Some(input),
                    None => continue,
                }
            }
            let due = self.bus.poll_timeout().map(|due| due.since(self.shared.world.clock.now().monotonic));
            if due == Some(Duration::ZERO) {
                // Time-outs come before the inbox, or a busy inbox would put off every deadline.
                if let Some(Some(answer)) = self.store_answers.next().now_or_never() {
                    return Some(self.take_answer(answer));
                }
                return Some(Input::Timeout);
            }
            // The alarm is for the bus's next time-out, or for resuming the reads that are held back, whichever comes first.
            let wake_in = due.into_iter().chain(self.connections.holds_reads().then_some(RESUME_EVERY)).min();
            if let Some(at) = wake_in.and_then(|wake_in| Instant::now().checked_add(wake_in))
                && (!self.is_alarm_set || at + ALARM_STEP < self.alarm.deadline())
            {
                self.alarm.as_mut().reset(at);
                self.is_alarm_set = true;
            }
            let input = tokio::select! {
                biased;
                () = shutdown.requested() => return None,
                Some(answer) = self.store_answers.next() => return Some(self.take_answer(answer)),
                // The bus's clock may drift against the runtime's, so the loop checks the time-out again.
                () = &mut self.alarm, if self.is_alarm_set => {
                    self.is_alarm_set = false;
                    self.connections.resume_reads(&mut self.outboxes);
                    None
                }
                () = ready(()), if frames_left > 0 => self.next_frame(),
                // `Shared` holds a sender, so the inbox never ends before the server does.
                Some(arrival) = inbox.recv() => self.arrive(arrival),
            };
            if input.is_some() {
                return input;
            }
        }
    }

    /// Converts the next frame of the last message into an input for the bus.
    fn next_frame(&mut self) -> Option<Input> {
        let (conn, frames) = &mut self.message;
        self.connections.receive(&mut self.outboxes, &self.bus, *conn, frames.next()?)
    }

    /// Converts an arrival into an input for the bus. `None` if its connection belongs to an earlier incarnation.
    fn arrive(&mut self, arrival: Arrival) -> Option<Input> {
        let Self { connections, outboxes, bus, .. } = self;
        match arrival {
            Arrival::Connected { conn, outbox, speaker } => Some(connections.connect(outboxes, conn, outbox, speaker)),
            Arrival::Frame { conn, frame, room } => {
                drop(room);
                connections.receive(outboxes, bus, conn, frame)
            }
            Arrival::Frames { conn, frames, room } => {
                drop(room);
                self.message = (conn, frames.into_iter());
                self.next_frame()
            }
            Arrival::Admin { conn, admin, by } => connections.admin(outboxes, bus, conn, admin, by),
            Arrival::Disconnected { conn } => connections.disconnect(outboxes, conn),
        }
    }

    /// Updates the metrics and shared state with an answer of the store, and returns it as an input for the bus.
    fn take_answer(&mut self, answer: StoreAnswer) -> Input {
        if let Some(commit) = answer.commit {
            let now = self.shared.world.clock.now();
            self.shared.metrics.committed(&commit, now.monotonic);
            self.shared.sightings.update(|sightings| sightings.record(&commit.events));
            for notice in commit.events.iter().filter_map(|event| dacapo_core::notice::Notice::of(event)) {
                if notice.needs_action {
                    tracing::warn!("{}", notice.sentence);
                } else {
                    tracing::info!("{}", notice.sentence);
                }
            }
            let dropped = self.outboxes.watch.on_committed(&commit, now.wall);
            self.shared.metrics.spans_dropped.add(dropped);
            if let Some(last) = commit.events.last() {
                self.connections.committed(&mut self.outboxes, &commit.events);
                self.shared.position.set(last.position);
            }
        }
        if matches!(answer.input, Input::CommitFailed { .. }) {
            self.shared.metrics.commit_failed();
        }
        self.stop_cause.note(&answer.input);
        answer.input
    }

    async fn step(&mut self, input: Input) -> Result<(), DriverEnd> {
        self.shared.pause().await;
        let now = self.shared.world.clock.now();
        if let Some(jump) = self.shared.clock_watch().observe(now, || self.shared.position.get()) {
            tracing::warn!("{jump}");
        }
        if let Some(node) = self.shared.node() {
            self.bus.delay_timers(node.timer_delay(now));
        }
        self.bus.handle_input(now, input);
        self.drain().await?;
        if self.shared.world.hooks.recording() {
            self.bus.check_invariants();
        }
        Ok(())
    }

    /// Carries out everything that the bus wants done.
    async fn drain(&mut self) -> Result<(), DriverEnd> {
        while let Some(output) = self.bus.poll_output() {
            if let Some(point) = points::of(&output) {
                let lost = apply_hooks(self.shared, point).await?;
                if lost && matches!(output, Output::Send { .. }) {
                    continue;
                }
            }
            self.carry_out(output)?;
        }
        Ok(())
    }

    fn carry_out(&mut self, output: Output) -> Result<(), DriverEnd> {
        let port = &self.shared.port;
        match output {
            Output::Send { conn, frame } => self.connections.send(&mut self.outboxes, conn, frame),
            Output::Answer { conn, answer } => self.connections.answer(&mut self.outboxes, conn, answer),
            Output::Close { conn } => self.connections.close(&mut self.outboxes, conn, Ending::ByTheBus),
            Output::Commit(commit) => {
                let (sequence, events, completions) = (commit.sequence, commit.events.len(), commit.completions.len());
                self.shared.world.record(What::CommitSubmitted { sequence, events, completions });
                self.shared.metrics.submitted(self.shared.world.clock.now().monotonic);
                let pending = port.commit(Arc::clone(&commit));
                self.store_answers.push(Box::pin(async move {
                    match pending.await {
                        Ok(()) => StoreAnswer { input: Input::Committed { sequence }, commit: Some(commit) },
                        Err(error) => StoreAnswer { input: Input::CommitFailed { sequence, error }, commit: None },
                    }
                }));
            }
            Output::LookUp { id, look_up } => {
                let pending = port.look_up(look_up);
                self.track(async move { Input::LookedUp { id, found: pending.await } });
            }
            Output::Read { id, read } => {
                let pending = port.read(read);
                self.track(async move { Input::ReadDone { id, page: pending.await } });
            }
            // Only a standby has `shown`. It writes nothing, so it has no term to check.
            Output::CheckTerm if self.connections.shown().is_some() => {}
            Output::CheckTerm => {
                self.log_readings();
                let pending = port.current_term();
                self.track(async move { Input::TermIs { term: pending.await } });
            }
            Output::Record(what) => self.shared.world.record(what),
            Output::Stop { reason } => {
                return Err(match self.stop_cause.taken_over() {
                    Some(error) => self.deposed(error),
                    None => DriverEnd::Stopped { reason, by_full_disk: self.stop_cause.is_full_disk() },
                });
            }
        }
        Ok(())
    }

    /// When it is due, records in the log who has read which types. No connection has the number 0, so the answer goes nowhere.
    fn log_readings(&mut self) {
        let Shared { access, world, .. } = &**self.shared;
        if access.is_from_the_log()
            && let Some(event) = access.readings().note(world.clock.now().wall)
        {
            self.connections.cause(Input::Admin { conn: ConnId(0), admin: Admin::Audit(event), by: None });
        }
    }

    fn track(&mut self, request: impl Future<Output = Input> + Send + 'static) {
        self.store_answers.push(Box::pin(async move { StoreAnswer { input: request.await, commit: None } }));
    }

    /// Before a shutdown: delivers nothing more, and lets owners answer what they have, so that it is not handled again
    /// after the restart. What takes longer is delivered again later.
    async fn finish_deliveries(&mut self, inbox: &mut mpsc::Receiver<Arrival>) -> Result<(), DriverEnd> {
        self.shared.phase.set(Phase::Draining);
        self.shared.world.record(What::Draining {});
        self.step(Input::Drain).await?;
        let deadline = sleep(self.shared.config.drain_deadline);
        pin!(deadline);
        let mut never = Shutdown::never();
        while self.bus.open_deliveries() > 0 {
            let input = tokio::select! {
                biased;
                () = &mut deadline => return Ok(()),
                Some(input) = self.next_input(inbox, &mut never) => input,
            };
            self.step(input).await?;
        }
        Ok(())
    }

    /// Before a shutdown: takes nothing new, but lets the store finish, so that clients get their receipts.
    async fn finish_commits(&mut self) -> Result<(), DriverEnd> {
        let deadline = sleep(self.shared.config.shutdown_deadline);
        pin!(deadline);
        loop {
            let input = tokio::select! {
                biased;
                Some(answer) = self.store_answers.next() => self.take_answer(answer),
                () = ready(()), if self.store_answers.is_empty() => return Ok(()),
                () = &mut deadline => return Ok(()),
            };
            self.step(input).await?;
        }
    }

    /// Sends every client the reason, and closes its connection.
    pub(super) async fn close_all(&mut self, reason: &str) -> Result<(), DriverEnd> {
        for conn in self.connections.open() {
            let frame = FromBus::from(Closing { reason: reason.to_owned() });
            let is_lost = apply_hooks(self.shared, points::of_frame(&frame)).await?;
            self.connections.dismiss(&mut self.outboxes, conn, (!is_lost).then_some(frame));
        }
        Ok(())
    }
}

/// Consults the hooks about one effect. Returns whether the effect is lost.
async fn apply_hooks(shared: &Shared, point: Point) -> Result<bool, DriverEnd> {
    match shared.world.hooks.before(point) {
        Verdict::Go | Verdict::Twice | Verdict::Fail(_) => Ok(false),
        Verdict::Lose => Ok(true),
        Verdict::Delay(duration) => {
            sleep(duration).await;
            Ok(false)
        }
        Verdict::Die => Err(DriverEnd::Died),
    }
}

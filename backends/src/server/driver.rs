//! The loop around the machine: take one input, carry out all its outputs in order, take the next.
//!
//! Simulated faults strike here. Before each effect on the outside the hooks are asked; they may delay it (and all that
//! follows), lose it, or stop the process. While the hooks pause the process, the loop takes no input and sees no
//! time-out.

use std::{
    collections::{BTreeMap, VecDeque},
    future::ready,
    sync::Arc,
    time::Duration,
};

use dacapo_core::{
    access::{Denied, Judgement, Speaker},
    bus::{Admin, AdminAnswer, Bus, ConnId, Input, Output},
    hooks::{Point, Verdict},
    names::{Position, Term},
    store::{Commit, StoreError},
    trace::{Frame, What},
    wire::{Closing, Error, ErrorCode, FromBus, Refused, ToBus},
};
use futures_util::{
    future::{BoxFuture, FutureExt},
    stream::{FuturesUnordered, StreamExt},
};
use tokio::{pin, sync::mpsc, time::sleep};

use super::{
    outbox::{CloseReason, Full, Item, Outbox},
    points,
    read_filter::{FrameReader, change_refused},
    shared::{Arrival, Phase, Shared},
    shutdown::Shutdown,
    spans::Watch,
    standby,
};

/// How one life of a bus ended.
#[derive(Debug)]
pub(super) enum DriverEnd {
    /// It can go no further; another is to be recovered.
    Stopped { reason: String, by_full_disk: bool },
    /// Another process has a newer term: recovering again would take the store back from it.
    TakenOver(StoreError),
    /// A hook stopped the process dead.
    Died,
    /// It was asked to.
    ShutDown,
}

/// One life of a bus.
pub(super) struct Driver<'a> {
    shared: &'a Arc<Shared>,
    bus: Bus,
    term: Term,
    /// Connections that the bus knows. What comes from others is left over from a former life.
    conns: BTreeMap<ConnId, Peer>,
    /// Answers of the store that are still to come.
    answers: FuturesUnordered<BoxFuture<'static, Answered>>,
    /// Inputs that the driver itself caused; they come before any other.
    caused: VecDeque<Input>,
    taken_over: Option<StoreError>,
    /// A commit found no space.
    found_no_space: bool,
    watch: Watch,
    /// On a standby: up to where its bus shows the log.
    shown: Option<Position>,
}

/// Who is at the other end.
struct Peer {
    outbox: Arc<Outbox>,
    speaker: Speaker,
    reader: FrameReader,
}

/// An answer of the store.
struct Answered {
    input: Input,
    /// The commit that it is about, if it is about one.
    commit: Option<Arc<Commit>>,
}

impl<'a> Driver<'a> {
    pub(super) fn new(shared: &'a Arc<Shared>, bus: Bus, term: Term) -> Self {
        Self {
            shared,
            bus,
            term,
            conns: BTreeMap::new(),
            answers: FuturesUnordered::new(),
            caused: VecDeque::new(),
            taken_over: None,
            found_no_space: false,
            watch: Watch::new(shared.config.spans.clone()),
            shown: None,
        }
    }

    /// For a bus that only answers reads.
    pub(super) fn of_standby(shared: &'a Arc<Shared>, bus: Bus) -> Self {
        Self { shown: Some(Position::ZERO), ..Self::new(shared, bus, Term::default()) }
    }

    /// Runs the bus of a standby, and tells it how the log grows.
    pub(super) async fn answer_reads(&mut self, inbox: &mut mpsc::Receiver<Arrival>) -> DriverEnd {
        let (shared, mut never) = (self.shared, Shutdown::never());
        loop {
            let shown = self.shown;
            let grown = async {
                shared.phase.wait_until(|phase| *phase == Phase::Standby).await;
                shared.position.wait_until(|position| Some(*position) > shown).await
            };
            let input = tokio::select! {
                biased;
                position = grown => {
                    self.shown = Some(position);
                    self.cut_the_revoked();
                    self.bus.log_has_grown(position);
                    Input::Timeout
                }
                Some(input) = self.next_input(inbox, &mut never) => input,
            };
            if let Err(ended) = self.turn(input).await {
                return ended;
            }
        }
    }

    /// Runs the bus to its end. On the way out everyone who is connected has been told, unless the process died.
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
            self.turn(input).await?;
        }
        self.finish_deliveries(inbox).await?;
        self.shared.phase.set(Phase::Closing);
        self.finish_commits().await
    }

    /// In a cluster a bus that may not write any more stands by; alone it ends.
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
            if let Some(input) = self.caused.pop_front() {
                return Some(input);
            }
            let due = self.bus.poll_timeout().map(|due| due.since(self.shared.world.clock.now().monotonic));
            if due == Some(Duration::ZERO) {
                // Before the inbox, or a busy one would put off every deadline.
                if let Some(Some(answered)) = self.answers.next().now_or_never() {
                    return Some(self.hear(answered));
                }
                return Some(Input::Timeout);
            }
            let arrival = tokio::select! {
                biased;
                () = shutdown.requested() => return None,
                Some(answered) = self.answers.next() => return Some(self.hear(answered)),
                // `Shared` holds a sender, so the inbox never ends before the server does.
                Some(arrival) = inbox.recv() => arrival,
                // The clock may drift against the runtime's: the loop looks again.
                () = sleep(due.unwrap_or_default()), if due.is_some() => continue,
            };
            if let Some(input) = self.arrive(arrival) {
                return Some(input);
            }
        }
    }

    /// What an arrival means to the bus; nothing if its connection is not of this life.
    fn arrive(&mut self, arrival: Arrival) -> Option<Input> {
        match arrival {
            Arrival::Connected { conn, outbox, speaker } => {
                self.shared.world.record(What::Connected { connection: conn.0 });
                self.record_speaker(conn, &speaker);
                self.conns.insert(conn, Peer { outbox, speaker, reader: FrameReader::default() });
                Some(Input::Connected { conn })
            }
            Arrival::Frame { conn, mut frame, room } => {
                drop(room);
                let peer = self.conns.get_mut(&conn)?;
                self.shared.metrics.received(&frame);
                self.watch.received(conn, &frame);
                let asked = frame.asked();
                let verdict = match self.shared.access.judge(&self.shared.world, &mut peer.speaker, &mut frame) {
                    Judgement::Pass => peer.reader.judge(self.shared, &self.bus, &peer.speaker, &frame),
                    refused => refused,
                };
                if self.shared.world.hooks.recording() {
                    if matches!(frame, ToBus::Hello(_)) {
                        let speaker = peer.speaker.clone();
                        self.record_speaker(conn, &speaker);
                    }
                    let frame = Frame::from(frame.clone());
                    self.shared.world.record(What::FrameReceived { connection: conn.0, frame });
                }
                if let Some(error) = self.shown.and_then(|shown| standby::refusal(&frame, shown)) {
                    self.turn_away(conn, asked.answer(error));
                    return None;
                }
                match verdict {
                    Judgement::Pass => return Some(Input::Frame { conn, frame }),
                    Judgement::Answer(frame) => self.send(conn, frame, None),
                    Judgement::End(error) => self.turn_away(conn, asked.answer(error)),
                }
                self.shared.metrics.denied.add(1);
                None
            }
            Arrival::Admin { conn, .. } if self.shown.is_some() => {
                self.answer(conn, AdminAnswer::Error(standby::leader_only()));
                None
            }
            Arrival::Admin { conn, admin, by } => {
                if let Some(error) = change_refused(self.shared, &self.bus, &admin) {
                    self.answer(conn, AdminAnswer::Error(error));
                    return None;
                }
                self.conns.contains_key(&conn).then_some(Input::Admin { conn, admin, by })
            }
            Arrival::Disconnected { conn } => {
                self.conns.remove(&conn)?;
                self.watch.parted(conn, self.shared.world.clock.now().wall);
                self.shared.world.record(What::Disconnected { connection: conn.0 });
                Some(Input::Disconnected { conn })
            }
        }
    }

    fn record_speaker(&self, conn: ConnId, speaker: &Speaker) {
        if self.shared.world.hooks.recording()
            && let Some(what) = speaker.recorded(conn.0)
        {
            self.shared.world.record(what);
        }
    }

    /// Takes note of an answer of the store on its way to the bus.
    fn hear(&mut self, answered: Answered) -> Input {
        if let Some(commit) = answered.commit {
            let now = self.shared.world.clock.now();
            self.shared.metrics.committed(&commit, now.monotonic);
            for notice in commit.events.iter().filter_map(|event| dacapo_core::notice::Notice::of(event)) {
                if notice.needs_action {
                    tracing::warn!("{}", notice.sentence);
                } else {
                    tracing::info!("{}", notice.sentence);
                }
            }
            let dropped = self.watch.committed(&commit, now.wall);
            self.shared.metrics.spans_dropped.add(dropped);
            if let Some(last) = commit.events.last() {
                if self.shared.access.learn(&commit.events) {
                    self.cut_the_revoked();
                }
                self.shared.position.set(last.position);
            }
        }
        match &answered.input {
            Input::CommitFailed { error, .. } => {
                self.shared.metrics.commit_failed();
                self.found_no_space |= matches!(error, StoreError::Full(_));
                self.note_term(error);
            }
            Input::TermIs { term: Ok(current) } if *current > self.term => {
                self.note_term(&StoreError::Fenced { mine: self.term, current: *current });
            }
            _ => {}
        }
        answered.input
    }

    fn note_term(&mut self, error: &StoreError) {
        if matches!(error, StoreError::Fenced { .. }) {
            self.taken_over.get_or_insert_with(|| error.clone());
        }
    }

    async fn turn(&mut self, input: Input) -> Result<(), DriverEnd> {
        self.shared.pause().await;
        self.bus.handle_input(self.shared.world.clock.now(), input);
        self.drain().await?;
        if self.shared.world.hooks.recording() {
            self.bus.check_invariants();
        }
        Ok(())
    }

    /// Carries out everything that the bus wants done.
    async fn drain(&mut self) -> Result<(), DriverEnd> {
        while let Some((output, about)) = self.bus.poll_said() {
            if let Some(point) = points::of(&output) {
                let lost = interfere(self.shared, point).await?;
                if lost && matches!(output, Output::Send { .. }) {
                    continue;
                }
            }
            self.carry_out(output, about)?;
        }
        Ok(())
    }

    fn carry_out(&mut self, output: Output, about: Option<Position>) -> Result<(), DriverEnd> {
        let port = &self.shared.port;
        match output {
            Output::Send { conn, frame } => self.send(conn, frame, about),
            Output::Answer { conn, answer } => self.answer(conn, answer),
            Output::Close { conn } => self.close(conn, CloseReason { code: 1_000, reason: "the bus closed it" }),
            Output::Commit(commit) => {
                let (sequence, events, completions) = (commit.sequence, commit.events.len(), commit.completions.len());
                self.shared.world.record(What::CommitSubmitted { sequence, events, completions });
                self.shared.metrics.submitted(self.shared.world.clock.now().monotonic);
                let pending = port.commit(Arc::clone(&commit));
                self.answers.push(Box::pin(async move {
                    match pending.await {
                        Ok(()) => Answered { input: Input::Committed { sequence }, commit: Some(commit) },
                        Err(error) => Answered { input: Input::CommitFailed { sequence, error }, commit: None },
                    }
                }));
            }
            Output::LookUp { id, look_up } => {
                let pending = port.look_up(look_up);
                self.ask(async move { Input::LookedUp { id, found: pending.await } });
            }
            Output::Read { id, read } => {
                let pending = port.read(read);
                self.ask(async move { Input::ReadDone { id, page: pending.await } });
            }
            Output::CheckTerm if self.shown.is_some() => {}
            Output::CheckTerm => {
                self.note_readings();
                let pending = port.current_term();
                self.ask(async move { Input::TermIs { term: pending.await } });
            }
            Output::Record(what) => self.shared.world.record(what),
            Output::Stop { reason } => {
                return Err(match self.taken_over.take() {
                    Some(error) => self.deposed(error),
                    None => DriverEnd::Stopped { reason, by_full_disk: self.found_no_space },
                });
            }
        }
        Ok(())
    }

    /// No connection has the number 0, so the answer goes nowhere.
    fn note_readings(&mut self) {
        let Shared { access, world, .. } = &**self.shared;
        if access.is_from_the_log()
            && let Some(event) = access.readings().note(world.clock.now().wall)
        {
            self.caused.push_back(Input::Admin { conn: ConnId(0), admin: Admin::Audit(event), by: None });
        }
    }

    fn ask(&mut self, question: impl Future<Output = Input> + Send + 'static) {
        self.answers.push(Box::pin(async move { Answered { input: question.await, commit: None } }));
    }

    /// Sends a frame, and with an error the delivery that it is about.
    fn send(&mut self, conn: ConnId, mut frame: FromBus, about: Option<Position>) {
        let Some(Peer { outbox, speaker, reader }) = self.conns.get(&conn) else { return };
        if let FromBus::Events(page) = &mut frame
            && let Some(read) = reader.show(self.shared, speaker, page)
        {
            return self.caused.push_back(Input::Frame { conn, frame: read.into() });
        }
        self.shared.metrics.sent(&frame);
        let dropped = self.watch.sent(conn, &frame, self.shared.world.clock.now().wall);
        self.shared.metrics.spans_dropped.add(dropped);
        if self.shared.world.hooks.recording() {
            let frame = Frame::from(frame.clone());
            self.shared.world.record(What::FrameSent { connection: conn.0, frame });
        }
        let item = match frame {
            FromBus::Error(error) => Refused { error, position: about }.into(),
            frame => Item::Frame(frame),
        };
        let Err(Full) = outbox.push(item) else { return };
        self.shared.metrics.readers_slow.add(1);
        let error = Error {
            code: ErrorCode::SlowReader,
            message: format!(
                "more than {} bytes wait for this connection, which does not read them",
                self.shared.config.limits.send_queue_bytes_max
            ),
            help: "reconnect, read faster, or ask for less credit".to_owned(),
            request: None,
        };
        outbox.cut(Item::Frame(error.into()), CloseReason { code: 1_008, reason: "slow_reader" });
        self.leave(conn);
    }

    fn answer(&mut self, conn: ConnId, answer: AdminAnswer) {
        if let Some(Peer { outbox, .. }) = self.conns.get(&conn)
            && outbox.push(Item::Answer(answer)).is_err()
        {
            self.leave(conn);
        }
    }

    fn close(&mut self, conn: ConnId, end: CloseReason) {
        if let Some(Peer { outbox, .. }) = self.conns.get(&conn) {
            outbox.close(end);
            self.leave(conn);
        }
    }

    /// Ends a connection that may not go on, and says why.
    fn turn_away(&mut self, conn: ConnId, refused: Refused) {
        let Refused { error, position } = refused;
        let reason = error.message.clone();
        self.send(conn, error.into(), position);
        self.send(conn, Closing { reason }.into(), None);
        self.close(conn, CloseReason { code: 1_008, reason: "not allowed" });
    }

    /// A token that was revoked counts no more from the moment at which that is durable.
    fn cut_the_revoked(&mut self) {
        let stale: Vec<ConnId> = self
            .conns
            .iter()
            .filter(|(_, peer)| !self.shared.access.is_current(&peer.speaker))
            .map(|(conn, _)| *conn)
            .collect();
        for conn in stale {
            self.turn_away(conn, Denied::UnknownToken.to_frame(None).into());
        }
    }

    /// Forgets a connection that the driver closed, and tells the bus.
    fn leave(&mut self, conn: ConnId) {
        if self.conns.remove(&conn).is_some() {
            self.watch.parted(conn, self.shared.world.clock.now().wall);
            self.shared.world.record(What::Disconnected { connection: conn.0 });
            self.caused.push_back(Input::Disconnected { conn });
        }
    }

    /// Before a shutdown: delivers nothing more, and lets owners answer what they have, so that it is not handled again
    /// after the restart. What takes longer is delivered again later.
    async fn finish_deliveries(&mut self, inbox: &mut mpsc::Receiver<Arrival>) -> Result<(), DriverEnd> {
        self.shared.phase.set(Phase::Draining);
        self.shared.world.record(What::Draining {});
        self.turn(Input::Drain).await?;
        let deadline = sleep(self.shared.config.drain_deadline);
        pin!(deadline);
        let mut already_asked = Shutdown::never();
        while self.bus.open_deliveries() > 0 {
            let input = tokio::select! {
                biased;
                () = &mut deadline => return Ok(()),
                Some(input) = self.next_input(inbox, &mut already_asked) => input,
            };
            self.turn(input).await?;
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
                Some(answered) = self.answers.next() => self.hear(answered),
                () = ready(()), if self.answers.is_empty() => return Ok(()),
                () = &mut deadline => return Ok(()),
            };
            self.turn(input).await?;
        }
    }

    /// Tells everyone why, and closes.
    pub(super) async fn close_all(&mut self, reason: &str) -> Result<(), DriverEnd> {
        let conns: Vec<ConnId> = self.conns.keys().copied().collect();
        for conn in conns {
            let frame = FromBus::from(Closing { reason: reason.to_owned() });
            if !interfere(self.shared, points::of_frame(&frame)).await? {
                self.send(conn, frame, None);
            }
            self.close(conn, CloseReason { code: 1_001, reason: "closing" });
        }
        Ok(())
    }
}

/// Asks the hooks; whether this one thing is lost.
async fn interfere(shared: &Shared, point: Point) -> Result<bool, DriverEnd> {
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

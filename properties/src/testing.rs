//! Builds hand-written runs for the tests of the observers. Each call adds a record, a millisecond after the one before.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{
    CorrelationId, Data, Event, EventId, EventType, Expectation, Guard, InstanceName, Key, NewEvent, NodeName,
    Position, Receipt, ServiceName, Source, Term, Timestamp, Version, WallTime,
    store::{Commit, Completion, Ended, LaneChange, LaneRecord, Recovered, ServiceRecord, Taken},
    trace::{Frame, How, Record, What},
    wire::{self, FromBus, ToBus, Token},
};

use crate::{kinds::Kinds, known::Known, observer::Observer, property::Verdict};

/// A builder of a run's records.
#[derive(Debug, Clone)]
pub(crate) struct Run {
    records: Vec<Record>,
    at: Timestamp,
    term: Term,
    sequence: u64,
    events: Vec<Arc<Event>>,
}

/// An event of type `Debit`, published by `accounts`.
pub(crate) fn event(id: &str, key: &str, position: u64, version: u64) -> Event {
    NewEvent::new(EventId::of(id), EventType::of("Debit"), Key::of(key), Data::null())
        .with_correlation(CorrelationId::of("c-1"))
        .with_source(Source::of("accounts"))
        .accepted(Position(position), Version(version), WallTime(position))
}

/// The event with this cause.
pub(crate) fn caused(mut event: Event, cause: &str) -> Event {
    event.causation = Some(EventId::of(cause));
    event
}

/// An event as it is sent, which accepts any head.
pub(crate) fn new_event(id: &str, key: &str) -> NewEvent {
    NewEvent::new(EventId::of(id), EventType::of("Debit"), Key::of(key), Data::null())
}

/// An event as it is sent, which expects this head.
pub(crate) fn new_event_at(id: &str, key: &str, head: u64) -> NewEvent {
    NewEvent { expectation: Expectation::Version(Version(head)), ..new_event(id, key) }
}

pub(crate) fn guard(key: &str, version: u64) -> Guard {
    Guard { key: Key::of(key), version: Version(version) }
}

pub(crate) fn accepted(position: u64, version: u64) -> Receipt {
    Receipt::Accepted { position: Position(position), version: Version(version), time: WallTime(position) }
}

pub(crate) fn duplicate(position: u64, version: u64) -> Receipt {
    Receipt::Duplicate { position: Position(position), version: Version(version), time: WallTime(position) }
}

pub(crate) fn inconsistent(key: &str, head: u64, id: Option<&str>) -> Receipt {
    Receipt::Inconsistent { key: Key::of(key), head: Version(head), id: id.map(EventId::of) }
}

/// A builder of a completion.
#[derive(Debug, Clone)]
pub(crate) struct CompletionBuilder(Completion);

/// A completion by `accounts-1`, in epoch 1 and attempt 1.
pub(crate) fn completion(service: &str, position: u64, key: &str, version: u64) -> CompletionBuilder {
    CompletionBuilder(Completion {
        service: ServiceName::of(service),
        position: Position(position),
        key: Key::of(key),
        version: Version(version),
        ended: Ended::Completed,
        instance: Some(InstanceName::of("accounts-1")),
        epoch: 1,
        attempt: 1,
        time: WallTime(0),
        produced: vec![],
    })
}

pub(crate) fn skipped(service: &str, position: u64, key: &str, version: u64) -> CompletionBuilder {
    let CompletionBuilder(completion) = completion(service, position, key, version);
    CompletionBuilder(Completion { ended: Ended::Skipped, instance: None, ..completion })
}

impl CompletionBuilder {
    pub(crate) fn by(mut self, instance: &str, epoch: u64, attempt: u32) -> Self {
        self.0.instance = Some(InstanceName::of(instance));
        self.0.epoch = epoch;
        self.0.attempt = attempt;
        self
    }

    pub(crate) fn producing<const N: usize>(mut self, positions: [u64; N]) -> Self {
        self.0.produced = positions.map(Position).to_vec();
        self
    }
}

fn lane(service: &str, key: &str, next: u64, failures: u32, parked: Option<&str>) -> LaneChange {
    LaneChange::Put(LaneRecord {
        service: ServiceName::of(service),
        key: Key::of(key),
        next_version: Version(next),
        failures,
        parked: parked.map(str::to_owned),
    })
}

pub(crate) fn parked(service: &str, key: &str, next: u64, reason: &str) -> LaneChange {
    lane(service, key, next, 8, Some(reason))
}

/// The record of a delivered event that `accounts-1` has applied. The digest is the version.
pub(crate) fn applied(key: &str, position: u64, version: u64, after: u64) -> What {
    What::Applied {
        service: ServiceName::of("accounts"),
        instance: InstanceName::of("accounts-1"),
        incarnation: 1,
        code: 1,
        key: Key::of(key),
        position: Position(position),
        version: Version(version),
        after: Version(after),
        digest: version,
        how: How::Delivered,
    }
}

pub(crate) fn applied_with(instance: &str, key: &str, version: u64, digest: u64) -> What {
    What::Applied {
        service: ServiceName::of("accounts"),
        instance: InstanceName::of(instance),
        incarnation: 1,
        code: 1,
        key: Key::of(key),
        position: Position(version),
        version: Version(version),
        after: Version(version - 1),
        digest,
        how: How::Hydrated,
    }
}

pub(crate) fn viewed(instance: &str, position: u64, digest: u64) -> What {
    What::Viewed {
        service: ServiceName::of("accounts"),
        instance: InstanceName::of(instance),
        incarnation: 1,
        position: Position(position),
        digest,
    }
}

impl Run {
    /// A run with an empty store, in term 1.
    pub(crate) fn new() -> Self {
        Self { records: vec![], at: Timestamp::ZERO, term: Term(1), sequence: 0, events: vec![] }
    }

    pub(crate) fn push(&mut self, node: &str, what: What) {
        self.at.0 += 1_000;
        let step = self.records.len() as u64 + 1;
        self.records.push(Record { step, at: self.at, node: NodeName::of(node), what });
    }

    pub(crate) fn records(&self) -> &[Record] {
        &self.records
    }

    pub(crate) fn wait_ms(&mut self, ms: u64) {
        self.at.0 += ms * 1_000;
    }

    fn send(&mut self, connection: u64, frame: impl Into<FromBus>) {
        self.push("bus", What::FrameSent { connection, frame: Frame::from(frame.into()) });
    }

    pub(crate) fn receive(&mut self, connection: u64, frame: impl Into<ToBus>) {
        self.push("bus", What::FrameReceived { connection, frame: Frame::from(frame.into()) });
    }

    fn commit(&mut self, commit: Commit) {
        self.sequence += 1;
        self.events.extend(commit.events.iter().cloned());
        let commit = Commit { sequence: self.sequence, term: self.term, ..commit };
        self.push("bus", What::CommitDurable { commit: Arc::new(commit) });
    }

    pub(crate) fn commit_events(&mut self, events: impl IntoIterator<Item = Event>) {
        self.commit(Commit { events: events.into_iter().map(Arc::new).collect(), ..Commit::default() });
    }

    pub(crate) fn commit_completion(&mut self, completes: CompletionBuilder, events: impl IntoIterator<Item = Event>) {
        let events = events.into_iter().map(Arc::new).collect();
        self.commit(Commit { events, completions: vec![completes.0], ..Commit::default() });
    }

    pub(crate) fn commit_lane(&mut self, change: LaneChange) {
        self.commit(Commit { lanes: vec![change], ..Commit::default() });
    }

    pub(crate) fn lane_behind(&mut self, service: &str, key: &str, next: u64, failures: u32) {
        self.commit_lane(lane(service, key, next, failures, None));
    }

    pub(crate) fn register(&mut self, service: &str, types: &[&str]) {
        self.register_since(service, types, 0);
    }

    pub(crate) fn register_since(&mut self, service: &str, types: &[&str], since: u64) {
        let taken = |name: &&str| Taken { event_type: EventType::of(*name), since: Position(since) };
        let record = ServiceRecord {
            name: ServiceName::of(service),
            types: types.iter().map(taken).collect(),
            frontier: Position(since),
        };
        self.commit(Commit { services: vec![record], ..Commit::default() });
    }

    pub(crate) fn recovered(&mut self, term: u64, position: u64) {
        self.term = Term(1);
        let (services, lanes) = self.durable_state();
        let recovered =
            Recovered { term: Term(term), position: Position(position), services, lanes, ..Recovered::default() };
        self.push("bus", What::Recovered { recovered: Box::new(recovered) });
    }

    /// Services and lanes behind, as the commits so far have left them.
    fn durable_state(&self) -> (Vec<ServiceRecord>, Vec<LaneRecord>) {
        let mut services: BTreeMap<ServiceName, ServiceRecord> = BTreeMap::new();
        let mut lanes: BTreeMap<(ServiceName, Key), LaneRecord> = BTreeMap::new();
        for record in self.records() {
            let What::CommitDurable { commit } = &record.what else { continue };
            services.extend(commit.services.iter().map(|service| (service.name.clone(), service.clone())));
            for (name, frontier) in &commit.frontiers {
                services.entry(name.clone()).and_modify(|service| service.frontier = *frontier);
            }
            for change in &commit.lanes {
                match change {
                    LaneChange::Put(lane) => {
                        lanes.insert((lane.service.clone(), lane.key.clone()), lane.clone());
                    }
                    LaneChange::Remove { service, key } => drop(lanes.remove(&(service.clone(), key.clone()))),
                }
            }
        }
        (services.into_values().collect(), lanes.into_values().collect())
    }

    pub(crate) fn hello(&mut self, connection: u64, service: &str, instance: &str, incarnation: u64) {
        self.hello_with_credit(connection, service, instance, incarnation, 16);
    }

    /// A `hello` that the bus has not responded to.
    pub(crate) fn greet(&mut self, connection: u64, service: &str, instance: &str, incarnation: u64, credit: u32) {
        self.receive(
            connection,
            wire::Hello::new(
                ServiceName::of(service),
                InstanceName::of(instance),
                incarnation,
                vec![EventType::of("Debit")],
                credit,
            ),
        );
    }

    /// A hello and its welcome; the session has the connection's number.
    pub(crate) fn hello_with_credit(
        &mut self,
        connection: u64,
        service: &str,
        instance: &str,
        incarnation: u64,
        credit: u32,
    ) {
        self.greet(connection, service, instance, incarnation, credit);
        let welcome = wire::Welcome {
            term: self.term,
            session: connection,
            position: Position(self.events.len() as u64),
            heartbeat_deadline_ms: 5_000,
            delivery_deadline_ms: 30_000,
            credit,
            folded: None,
            annexes: true,
            annex_version: Some(dacapo_core::personal::annex::VERSION),
        };
        self.send(connection, welcome);
    }

    pub(crate) fn disconnected(&mut self, connection: u64) {
        self.push("bus", What::Disconnected { connection });
    }

    pub(crate) fn ready(&mut self, connection: u64) {
        self.receive(connection, wire::Ready {});
    }

    /// An instance changes its credit.
    pub(crate) fn credit(&mut self, connection: u64, credit: u32) {
        self.receive(connection, wire::Credit { request: None, credit });
    }

    /// The bus hands the next commit to its store.
    pub(crate) fn submit(&mut self) {
        self.push("bus", What::CommitSubmitted { sequence: self.sequence + 1, events: 0, completions: 0 });
    }

    pub(crate) fn extend(&mut self, connection: u64, position: u64, epoch: u64, attempt: u32) {
        let token = self.token(connection, epoch, attempt);
        self.receive(connection, wire::Extend::new(Position(position), token));
    }

    pub(crate) fn publish(&mut self, connection: u64, request: u64, events: impl Into<Vec<NewEvent>>) {
        self.publish_guarded(connection, request, events, []);
    }

    pub(crate) fn publish_guarded(
        &mut self,
        connection: u64,
        request: u64,
        events: impl Into<Vec<NewEvent>>,
        guards: impl Into<Vec<Guard>>,
    ) {
        self.receive(connection, wire::Publish { guards: guards.into(), ..wire::Publish::new(request, events.into()) });
    }

    pub(crate) fn receipts(&mut self, connection: u64, request: u64, receipts: impl Into<Vec<Receipt>>) {
        self.send(connection, wire::Receipts { request, receipts: receipts.into() });
    }

    fn token(&self, connection: u64, epoch: u64, attempt: u32) -> Token {
        Token { term: self.term, session: connection, epoch, attempt }
    }

    /// Delivers the event that was committed at this position.
    pub(crate) fn deliver(&mut self, connection: u64, position: u64, epoch: u64, attempt: u32) {
        let event = Arc::clone(&self.events[position as usize - 1]);
        let token = self.token(connection, epoch, attempt);
        let previous = Version(event.version.0 - 1);
        self.send(connection, wire::Deliver { token, previous, event });
    }

    pub(crate) fn deliver_event(&mut self, connection: u64, event: Event, epoch: u64, attempt: u32, previous: u64) {
        let token = self.token(connection, epoch, attempt);
        self.send(connection, wire::Deliver { token, previous: Version(previous), event: Arc::new(event) });
    }

    pub(crate) fn complete(
        &mut self,
        connection: u64,
        position: u64,
        epoch: u64,
        attempt: u32,
        events: impl Into<Vec<NewEvent>>,
    ) {
        let token = self.token(connection, epoch, attempt);
        let complete = wire::Complete::new(Position(position), token, events.into());
        self.receive(connection, complete);
    }

    pub(crate) fn completed(&mut self, connection: u64, position: u64, already: bool) {
        self.send(connection, wire::Completed { position: Position(position), already, produced: vec![] });
    }

    pub(crate) fn conflict(&mut self, connection: u64, position: u64, epoch: u64, attempt: u32, heads: &[(&str, u64)]) {
        let token = self.token(connection, epoch, attempt);
        let head = |(key, version): &(&str, u64)| wire::Head { key: Key::of(*key), version: Version(*version) };
        let heads = heads.iter().map(head).collect();
        self.send(connection, wire::Conflict { position: Position(position), token, heads });
    }

    pub(crate) fn fenced(&mut self, connection: u64, position: u64, epoch: u64, attempt: u32) {
        let token = self.token(connection, epoch, attempt);
        self.send(connection, wire::Fenced { position: Position(position), token, reason: "it is late".to_owned() });
    }

    /// Requests a rebuild of all types after this position, which then follows the live events.
    pub(crate) fn rebuild(&mut self, connection: u64, request: u64, after: u64) {
        let after = Position(after);
        self.receive(connection, wire::Rebuild { request, after, types: vec![], follow: true, credit: 9 });
    }

    /// A page of a rebuild: the events that were committed at these positions.
    pub(crate) fn page(&mut self, connection: u64, request: u64, positions: impl Into<Vec<u64>>, position: u64) {
        let event = |position: &u64| Arc::clone(&self.events[*position as usize - 1]);
        let events = positions.into().iter().map(event).collect();
        self.send(
            connection,
            wire::Events { request, events, heads: vec![], position: Position(position), more: false },
        );
    }

    pub(crate) fn rebuilt(&mut self, connection: u64, request: u64, position: u64) {
        self.send(connection, wire::Rebuilt { request, position: Position(position) });
    }

    pub(crate) fn frontier(&mut self, service: &str, position: u64) {
        let frontiers = vec![(ServiceName::of(service), Position(position))];
        self.commit(Commit { frontiers, ..Commit::default() });
    }

    pub(crate) fn nack(&mut self, connection: u64, position: u64, epoch: u64, attempt: u32) {
        let token = self.token(connection, epoch, attempt);
        self.receive(connection, wire::Nack::new(Position(position), token, "it failed"));
    }

    /// Replaces the store with a backup that was taken after this step.
    pub(crate) fn log_replaced(&mut self, as_of: u64) {
        let earlier = self.records.iter().take_while(|record| record.step <= as_of);
        let events = earlier.filter_map(|record| match &record.what {
            What::CommitDurable { commit } => Some(commit.events.len()),
            _ => None,
        });
        let end = events.sum();
        self.events.truncate(end);
        self.push("simulator", What::LogReplaced { as_of, position: Position(end as u64) });
    }

    /// A bus welcomes an instance on a new connection, as the instance sees it.
    pub(crate) fn welcomed_again(&mut self, instance: &str) {
        self.push(instance, What::Connected { connection: 2 });
        let welcome = wire::Welcome {
            term: self.term,
            session: 1,
            position: Position(self.events.len() as u64),
            heartbeat_deadline_ms: 5_000,
            delivery_deadline_ms: 30_000,
            credit: 1,
            folded: None,
            annexes: true,
            annex_version: Some(dacapo_core::personal::annex::VERSION),
        };
        self.push(instance, What::FrameReceived { connection: 2, frame: Frame::from(FromBus::from(welcome)) });
    }

    pub(crate) fn forgotten(&mut self, service: &str, instance: &str, incarnation: u64) {
        let service = ServiceName::of(service);
        let what = What::Forgotten { service, instance: InstanceName::of(instance), incarnation, key: None };
        self.push(instance, what);
    }

    pub(crate) fn sizes(&mut self, sizes: &[(&str, u64, u64)]) {
        let sizes = sizes.iter().map(|(name, size, limit)| ((*name).to_owned(), *size, *limit)).collect();
        self.push("bus", What::Sizes { sizes });
    }

    pub(crate) fn healed(&mut self) {
        self.push("run", What::Healed { bound_us: 10_000_000 });
    }

    pub(crate) fn operation_sent(&mut self, operation: u64, attempt: u32) {
        let service = ServiceName::of("accounts");
        let (method, path, body) = ("POST".to_owned(), "/accounts".to_owned(), String::new());
        self.push("customer-0", What::OperationSent { operation, attempt, service, method, path, body });
    }

    pub(crate) fn operation_answered(&mut self, operation: u64, attempt: u32, status: u16) {
        self.push("customer-0", What::OperationAnswered { operation, attempt, status, body: String::new() });
    }

    fn judge(&self, observer: &mut impl Observer) -> Verdict {
        let mut known = Known::default();
        for record in &self.records {
            known.observe(record);
            if observer.looks_at().holds(Kinds::of(&record.what)) {
                observer.observe(&known, record)?;
            }
        }
        observer.finish(&known)
    }

    /// Asserts that the promise holds, and returns the situations that were met.
    #[track_caller]
    pub(crate) fn passes(&self, mut observer: impl Observer) -> Vec<(&'static str, u64)> {
        if let Err(violation) = self.judge(&mut observer) {
            panic!("{} is broken at step {}: {}", violation.property, violation.step, violation.message);
        }
        observer.sometimes()
    }

    /// Asserts that the promise holds, and returns how often it was checked.
    #[track_caller]
    pub(crate) fn checks(&self, mut observer: impl Observer) -> u64 {
        assert!(self.judge(&mut observer).is_ok(), "{} is broken", observer.promise().name);
        observer.checks()
    }

    /// Asserts that the promise holds, and that it was checked at least once.
    #[track_caller]
    pub(crate) fn holds(&self, mut observer: impl Observer) -> Vec<(&'static str, u64)> {
        if let Err(violation) = self.judge(&mut observer) {
            panic!("{} is broken at step {}: {}", violation.property, violation.step, violation.message);
        }
        assert!(observer.checks() > 0, "{} was never checked", observer.promise().name);
        observer.sometimes()
    }

    /// Asserts that the promise is broken, with a message that contains this text.
    #[track_caller]
    pub(crate) fn fails(&self, mut observer: impl Observer, contains: &str) {
        let Err(violation) = self.judge(&mut observer) else {
            panic!("{} holds", observer.promise().name);
        };
        assert_eq!(violation.property, observer.promise().name);
        assert!(violation.message.contains(contains), "{contains:?} is not in:\n{}", violation.message);
        // The evidence precedes the violation. Step 0 stands for the end of the run.
        assert!(violation.steps.iter().all(|step| violation.step == 0 || *step < violation.step), "{violation:?}");
    }
}

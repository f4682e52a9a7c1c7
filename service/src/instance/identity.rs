//! Whether the log is still the one that this instance knows.
//!
//! A backup may be restored, and a store replaced or deleted, while services go on or wait. So the instance remembers
//! the event with the greatest position that it has taken in, by whatever way, and reads it again at the beginning of
//! each session, before anything that it knows counts:
//!
//! * It stands there as it was. Then the log is the same up to there, since the bus gives each event its position and its
//!   time. What was told of the log beyond it (heads, how far a stream had come) has no event to prove it: that is taken
//!   back, and learnt anew.
//! * It does not. Then this is another log, and the instance goes on as a new life would.

use std::{collections::BTreeSet, sync::Arc};

use dacapo_core::{
    Event, Expectation, Guard, Key, NewEvent, Position, Version,
    personal::FORGOTTEN,
    planted::Bug,
    trace::What,
    wire::{Credit, Events, Only, Read, ReadWhat, Rebuild as RebuildFrame},
};

use super::{
    AnyInstance, Purpose, deliveries::Deliveries, fetches::Fetches, queries::Queries, rebuild::Rebuild,
    reconcile::Reconcile, states::States, views::View,
};
use crate::service::Checkpoint;

/// How much of the log a stream may have told without an event: a service that takes few of many events would go over
/// all of that again after each reconnect.
const UNPROVEN_MAX: u64 = 1_000;

/// An event that proves the log up to it.
#[derive(Debug, Clone)]
enum Witness {
    /// It was read or delivered.
    Seen(Arc<Event>),
    /// Only its place and its time are known as the log has them: it is this instance's own, or a delivered call.
    Sent(Arc<Event>),
    /// A former life has kept it.
    Kept(Checkpoint),
}

impl Witness {
    fn place(&self) -> (&Key, Version, Position) {
        match self {
            Self::Seen(event) | Self::Sent(event) => (&event.key, event.version, event.position),
            Self::Kept(Checkpoint { key, version, position, .. }) => (key, *version, *position),
        }
    }

    fn is(&self, found: &Event) -> bool {
        match self {
            Self::Seen(event) if found.attributes.get(FORGOTTEN).is_none() => **event == *found,
            Self::Seen(event) | Self::Sent(event) => {
                let place = |event: &Event| (event.position, event.version, event.time);
                event.id == found.id && event.key == found.key && place(event) == place(found)
            }
            Self::Kept(checkpoint) => *checkpoint == Checkpoint::of(found),
        }
    }
}

/// Which log the instance knows.
#[derive(Debug, Clone, Default)]
pub(super) struct Identity {
    witness: Option<Witness>,
    /// How often it was another one than before.
    pub(super) replaced: u64,
}

impl Identity {
    /// What a life begins with.
    pub(super) fn kept(checkpoint: Option<Checkpoint>) -> Self {
        Self { witness: checkpoint.map(Witness::Kept), replaced: 0 }
    }

    /// Up to where the log is known by its events.
    pub(super) fn position(&self) -> Position {
        self.witness.as_ref().map_or(Position::ZERO, |witness| witness.place().2)
    }

    /// An event came from the log.
    pub(super) fn saw(&mut self, event: &Arc<Event>) {
        if event.position > self.position() {
            self.witness = Some(Witness::Seen(Arc::clone(event)));
        }
    }

    /// An event is in the log, perhaps with other data or attributes than this copy has.
    pub(super) fn sent(&mut self, event: &Arc<Event>) {
        if event.position > self.position() {
            self.witness = Some(Witness::Sent(Arc::clone(event)));
        }
    }
}

impl AnyInstance {
    /// Asks for the event that proves the log. Who has seen none has nothing that could be wrong.
    pub(super) fn identify(&mut self) {
        if self.config.planted.is(Bug::ForeignLogBelieved) {
            return self.resume();
        }
        let Some((key, version, _)) = self.identity.witness.as_ref().map(Witness::place) else {
            self.take_back();
            return self.resume();
        };
        let what = ReadWhat::Key { key: key.clone(), after: Version(version.0.saturating_sub(1)), types: Vec::new() };
        let request = self.questions.ask(Purpose::Identity, self.now.monotonic);
        self.send(Read { request, what });
    }

    /// The answer: the events that stand there.
    pub(super) fn identified(&mut self, page: &Events) {
        let is_same = match (&self.identity.witness, page.events.first()) {
            (Some(witness), Some(found)) => witness.is(found),
            (None, _) => true,
            (Some(_), None) => false,
        };
        if is_same {
            self.take_back();
        } else {
            self.forget_log();
        }
        self.resume();
    }

    /// A stream has come this far. If that is much further than any event that was seen, the event there is read.
    pub(super) fn prove(&mut self, position: Position) {
        let is_proven = position.0 <= self.identity.position().0 + UNPROVEN_MAX;
        if is_proven || !self.connection.is_up() || self.questions.purposes().any(|purpose| *purpose == Purpose::Proof)
        {
            return;
        }
        let request = self.questions.ask(Purpose::Proof, self.now.monotonic);
        let after = Position(position.0 - 1);
        self.send(RebuildFrame { request, after, types: Vec::new(), follow: false, credit: 1 });
    }

    /// One page is enough.
    pub(super) fn proved(&mut self, page: &Events) {
        if page.more {
            self.questions.end(page.request);
            self.send(Credit { request: Some(page.request), credit: 0 });
        }
    }

    /// Takes back what no event proves.
    fn take_back(&mut self) {
        let proven = self.identity.position();
        self.states.take_back(proven);
        self.view.position = self.view.position.min(proven).max(self.service.followed());
        self.rebuild.position = self.rebuild.position.min(proven);
        let states = &self.states;
        let is_known = |key: &Key, version: Version| {
            version == Version::ZERO || states.version(key).is_some_and(|known| version <= known)
        };
        self.deliveries.retain_decided(|complete| rests_on(&complete.events, &complete.guards, is_known));
        self.requests.take_back(is_known);
    }

    /// This is another log: nothing that was known counts, and everything that is open is decided anew.
    fn forget_log(&mut self) {
        self.record(What::Forgotten {
            service: self.name.clone(),
            instance: self.config.name.clone(),
            incarnation: self.config.incarnation,
            key: None,
        });
        self.service.log_replaced();
        (self.personal.kept, self.personal.missed) = (Position::ZERO, None);
        self.identity = Identity { witness: None, replaced: self.identity.replaced + 1 };
        self.states = States::new(self.service.new_state());
        self.fetches = Fetches::default();
        self.forms = super::Forms::default();
        self.queries = Queries::default();
        self.deliveries = Deliveries::default();
        self.queues = super::Queues::default();
        self.requests.begin_anew();
        self.timers.begin_anew();
        self.view = View::default();
        self.view.position = self.service.followed();
        self.rebuild = Rebuild::default();
        self.reconcile = Reconcile::default();
    }
}

/// Whether a batch demands only versions that are known. Of several events on one key, the first says what was read.
pub(super) fn rests_on(events: &[NewEvent], guards: &[Guard], is_known: impl Fn(&Key, Version) -> bool) -> bool {
    let mut keys = BTreeSet::new();
    let first = events.iter().filter(|event| keys.insert(&event.key));
    let mut expected = first.filter_map(|event| match event.expectation {
        Expectation::Version(version) => Some((&event.key, version)),
        Expectation::Any => None,
    });
    expected.all(|(key, version)| is_known(key, version))
        && Only::guards(guards).iter().all(|guard| is_known(&guard.key, guard.version))
}

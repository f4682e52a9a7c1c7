//! Checks that the log is still the one that this instance knows.
//!
//! A backup may be restored, or a store replaced or deleted, while services run or wait. So the instance remembers the event
//! with the greatest position that it has received in any way, its *witness*. It reads that event again at the start of each
//! session, before it relies on anything that it knows:
//!
//! * If the event is unchanged, the log is the same up to there, since the bus gives each event its position and its time.
//!   What the bus has reported beyond it (heads, how far a stream had come) has no event to prove it, so that is
//!   discarded and learnt again.
//! * Otherwise this is another log, and the instance continues like a new incarnation.

use std::{collections::BTreeSet, sync::Arc};

use dacapo_core::{
    Event, Expectation, Guard, Key, NewEvent, Position, Version,
    personal::FORGOTTEN,
    planted::Bug,
    trace::What,
    wire::{Credit, Events, Read, ReadWhat, Rebuild as RebuildFrame},
};

use super::{
    AnyInstance, Purpose, deliveries::Deliveries, fetches::Fetches, queries::Queries, rebuild::Rebuild,
    reconcile::Reconcile, states::States, views::View,
};
use crate::service::Checkpoint;

/// A stream may advance this far beyond the witness before a new one is read. Without this limit, a service that takes
/// few of many events would go over all of them again after each reconnect.
const UNPROVEN_MAX: u64 = 1_000;

/// An event that proves that the log is the same up to its position.
#[derive(Debug, Clone)]
enum Witness {
    /// The event was read or delivered.
    Seen(Arc<Event>),
    /// Only its position, version and time are known to be the log's: it is this instance's own event, or a delivered call.
    Sent(Arc<Event>),
    /// The checkpoint that a previous incarnation has stored.
    Stored(Checkpoint),
}

impl Witness {
    fn location(&self) -> (&Key, Version, Position) {
        match self {
            Self::Seen(event) | Self::Sent(event) => (&event.key, event.version, event.position),
            Self::Stored(Checkpoint { key, version, position, .. }) => (key, *version, *position),
        }
    }

    fn matches(&self, found: &Event) -> bool {
        match self {
            // An event that has lost values to a forgetting is compared without its data, in the next arm.
            Self::Seen(event) if found.attributes.get(FORGOTTEN).is_none() => **event == *found,
            Self::Seen(event) | Self::Sent(event) => {
                let place = |event: &Event| (event.position, event.version, event.time);
                event.id == found.id && event.key == found.key && place(event) == place(found)
            }
            Self::Stored(checkpoint) => *checkpoint == Checkpoint::of(found),
        }
    }
}

/// Which log the instance knows.
#[derive(Debug, Clone, Default)]
pub(super) struct Identity {
    witness: Option<Witness>,
    /// How often the log was found to be replaced.
    pub(super) replaced: u64,
}

impl Identity {
    /// Creates the identity with which an incarnation starts.
    pub(super) fn new(checkpoint: Option<Checkpoint>) -> Self {
        Self { witness: checkpoint.map(Witness::Stored), replaced: 0 }
    }

    /// Returns the position up to which the log is proved by an event.
    pub(super) fn position(&self) -> Position {
        self.witness.as_ref().map_or(Position::ZERO, |witness| witness.location().2)
    }

    /// Records an event that came from the log.
    pub(super) fn record_seen(&mut self, event: &Arc<Event>) {
        if event.position > self.position() {
            self.witness = Some(Witness::Seen(Arc::clone(event)));
        }
    }

    /// Records an event that is in the log, perhaps with other data or attributes than this copy has.
    pub(super) fn record_sent(&mut self, event: &Arc<Event>) {
        if event.position > self.position() {
            self.witness = Some(Witness::Sent(Arc::clone(event)));
        }
    }
}

impl AnyInstance {
    /// Requests the witness from the log. An instance that has seen no event has nothing that could be wrong.
    pub(super) fn verify_log(&mut self) {
        if self.config.planted.is(Bug::ForeignLogBelieved) {
            return self.resume();
        }
        let Some((key, version, _)) = self.identity.witness.as_ref().map(Witness::location) else {
            self.discard_unproven();
            return self.resume();
        };
        let what = ReadWhat::Key { key: key.clone(), after: Version(version.0.saturating_sub(1)), types: Vec::new() };
        let request = self.questions.ask(Purpose::Identity, self.now.monotonic);
        self.send(Read { request, what });
    }

    /// Compares the witness with the event that the log has in its place.
    pub(super) fn on_witness_page(&mut self, page: &Events) {
        let is_same = match (&self.identity.witness, page.events.first()) {
            (Some(witness), Some(found)) => witness.matches(found),
            (None, _) => true,
            (Some(_), None) => false,
        };
        if is_same {
            self.discard_unproven();
        } else {
            self.forget_log();
        }
        self.resume();
    }

    /// Called when a stream has reached `position`. If that is far beyond the witness, reads the event there as a new one.
    pub(super) fn renew_witness(&mut self, position: Position) {
        let is_proven = position.0 <= self.identity.position().0 + UNPROVEN_MAX;
        if is_proven || !self.connection.is_up() || self.questions.purposes().any(|purpose| *purpose == Purpose::Proof)
        {
            return;
        }
        let request = self.questions.ask(Purpose::Proof, self.now.monotonic);
        let after = Position(position.0 - 1);
        self.send(RebuildFrame { request, after, types: Vec::new(), follow: false, credit: 1 });
    }

    /// Ends the read of a new witness, since one page is enough.
    pub(super) fn on_proof_page(&mut self, page: &Events) {
        if page.more {
            self.questions.end(page.request);
            self.send(Credit { request: Some(page.request), credit: 0 });
        }
    }

    /// Discards what is known of the log beyond the witness, since no event proves it.
    fn discard_unproven(&mut self) {
        let proven = self.identity.position();
        self.states.forget_heads_after(proven);
        self.view.position = self.view.position.min(proven).max(self.service.followed());
        self.rebuild.position = self.rebuild.position.min(proven);
        // What was decided on a version that is no longer known is decided again.
        let states = &self.states;
        let is_known = |key: &Key, version: Version| {
            version == Version::ZERO || states.version(key).is_some_and(|known| version <= known)
        };
        self.deliveries.retain_decided(|complete| demands_known(&complete.events, &complete.guards, is_known));
        self.requests.restart_invalidated(is_known);
    }

    /// Starts over on a replaced log: all that was known is dropped, and all open work is decided again.
    fn forget_log(&mut self) {
        self.record(What::Forgotten {
            service: self.name.clone(),
            instance: self.config.name.clone(),
            incarnation: self.config.incarnation,
            key: None,
        });
        self.service.log_replaced();
        (self.personal.followed, self.personal.missed) = (Position::ZERO, None);
        self.identity = Identity { witness: None, replaced: self.identity.replaced + 1 };
        self.states = States::new(self.service.new_state());
        self.fetches = Fetches::default();
        self.forms = super::Forms::default();
        self.queries = Queries::default();
        self.deliveries = Deliveries::default();
        self.queues = super::Queues::default();
        self.requests.restart_all();
        self.timers.reset_intervals();
        self.view = View::default();
        self.view.position = self.service.followed();
        self.rebuild = Rebuild::default();
        self.reconcile = Reconcile::default();
    }
}

/// Whether a batch demands only versions that are known. Of several events on one key, the first says what was read.
pub(super) fn demands_known(events: &[NewEvent], guards: &[Guard], is_known: impl Fn(&Key, Version) -> bool) -> bool {
    let mut keys = BTreeSet::new();
    let first = events.iter().filter(|event| keys.insert(&event.key));
    let mut expected = first.filter_map(|event| match event.expectation {
        Expectation::Version(version) => Some((&event.key, version)),
        Expectation::Any => None,
    });
    expected.all(|(key, version)| is_known(key, version))
        && guards.iter().all(|guard| is_known(&guard.key, guard.version))
}

//! Refuses keys that hold an event of a type that this release has dropped. [`KnownTypes`] says which types those are.
//!
//! * Each `welcome` says what the releases of the service have folded. If that changes what is dropped, all states are discarded.
//! * An instance that lacks some of those types reads their events too, and its guards count every type, so that no such event
//!   passes unseen. The read names the types, so a token that would hide them is refused.
//! * Such an event counts as unreadable. Another release may read it, so a request gets 503, and a delivery is paused.

use std::{collections::BTreeSet, time::Duration};

use dacapo_core::{
    Event, EventType, Position,
    folds::{FoldRecord, Folds},
    wire::Token,
};

use super::{AnyInstance, handling::nack_of};
use crate::{
    form::Unreadable,
    known_types::{DROPPED_ADVICE, KnownTypes, dropped_message},
};

/// The pause of a delivery doubles with each attempt, between these.
const PAUSE_FIRST: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(600);

#[derive(Debug, Clone, Default)]
pub(super) struct DroppedTypeCheck {
    pub(super) known: KnownTypes,
    /// What other releases fold, and this one does not.
    missing: Folds,
    /// The types for which this release refuses some keys.
    lacking: BTreeSet<EventType>,
    warned_of: BTreeSet<EventType>,
}

impl DroppedTypeCheck {
    pub(super) fn new(known: KnownTypes) -> Self {
        Self { known, ..Self::default() }
    }

    /// Whether any new event of a key may be of a dropped type, so that guards must count every type.
    pub(super) fn needs_whole_keys(&self) -> bool {
        !self.lacking.is_empty()
    }

    pub(super) fn lacking(&self) -> impl Iterator<Item = &EventType> {
        self.lacking.iter()
    }

    /// Whether this event keeps its key from having a state.
    pub(super) fn blocks_key(&self, Event { event_type, key, .. }: &Event) -> bool {
        let is_known = self.lacking.contains(event_type) || self.known.taken.contains(event_type);
        is_known && self.known.refuses(&self.missing, event_type, key.as_str())
    }
}

impl AnyInstance {
    /// Takes what a `welcome` says of the service's folds.
    pub(super) fn learn_folds(&mut self, record: &FoldRecord) {
        let DroppedTypeCheck { known, missing, lacking, warned_of } = &mut self.dropped;
        let now_missing = known.missing(&record.folds);
        let mut now_lacking: BTreeSet<EventType> = now_missing.iter().map(|(_, it)| it.clone()).collect();
        for event_type in now_lacking.iter().filter(|it| warned_of.insert((*it).clone())) {
            tracing::warn!("{}", dropped_message(&self.name, event_type));
        }
        for event_type in record.unknown.iter().filter(|it| known.lacks(it)) {
            if warned_of.insert(event_type.clone()) {
                tracing::warn!(
                    "{} does not take {event_type}, which a former release took; if that folded it, the states lack those \
                     events; {DROPPED_ADVICE}",
                    self.name
                );
            }
            now_lacking.extend(known.is_strict.then(|| event_type.clone()));
        }
        if (&now_missing, &now_lacking) != (&*missing, &*lacking) {
            (*missing, *lacking) = (now_missing, now_lacking);
            self.drop_states(None);
            self.deliveries.retain_decided(|_| false);
            self.requests.restart_invalidated(|_, _| false);
        }
    }

    /// Whether an event was read only to check its type, and is neither folded nor blocks its key.
    pub(super) fn is_skipped(&self, event: &Event) -> bool {
        self.dropped.needs_whole_keys()
            && self.types.binary_search(&event.event_type).is_err()
            && !self.dropped.blocks_key(event)
    }

    /// Refuses an event that is about to be folded, if its type is dropped on its key.
    pub(super) fn check_not_dropped(&self, event: &Event) -> Result<(), Unreadable> {
        if !(self.dropped.needs_whole_keys() || self.dropped.known.is_strict) || !self.dropped.blocks_key(event) {
            return Ok(());
        }
        let (Event { event_type, key, .. }, name) = (event, &self.name);
        let sentence =
            format!("{key} holds {event_type}, which this release of {name} does not fold; {DROPPED_ADVICE}");
        Err(Unreadable::by_dropped_type(event, sentence))
    }

    /// Gives a delivery back that needs a refused key. That counts as no failure.
    pub(super) fn return_delivery(&mut self, position: Position, token: Token, reason: &str) {
        let pause = PAUSE_FIRST.saturating_mul(1 << token.attempt.saturating_sub(1).min(20)).min(PAUSE_MAX);
        self.send(nack_of(position, token, reason).pausing(pause));
        self.drop_delivery(position);
    }
}

//! Detects keys that hold an event of a type that their entity has dropped. [`KnownTypes`] says which types those are.
//!
//! * A strict instance reads once, before its first work, which types the releases of its service have taken. A type that
//!   is added later belongs to a newer release.
//! * If it lacks some of those types, it reads their events too, and its guards count every type, so that no such event
//!   passes unseen. The read names the types, so a token that would hide them is refused.
//! * Such an event counts as unreadable, and blocks its key.
//! * An instance that is not strict sees only the types that it takes for another entity, and warns of those.

use std::collections::BTreeSet;

use dacapo_core::{Event, EventType, wire::Events};

use super::{AnyInstance, Purpose};
use crate::{
    form::Unreadable,
    known_types::{DROPPED_ADVICE, KnownTypes, TakenTypes},
};

#[derive(Debug, Clone, Default)]
pub(super) struct DroppedTypeCheck {
    pub(super) known: KnownTypes,
    taken: TakenTypes,
    is_read: bool,
    /// The taken types that this release lacks.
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
}

impl AnyInstance {
    /// Reads which types the service has taken, if that is needed, and then continues opening the session.
    pub(super) fn read_taken_types(&mut self) {
        let DroppedTypeCheck { known, is_read, .. } = &self.dropped;
        if *is_read || !known.is_strict || !known.has_states() {
            return self.verify_log();
        }
        let request = self.questions.ask(Purpose::TakenTypes, self.now.monotonic);
        self.send(self.dropped.taken.read(&self.name, request));
    }

    pub(super) fn on_taken_types(&mut self, page: &Events) {
        let DroppedTypeCheck { known, taken, is_read, lacking, .. } = &mut self.dropped;
        for change in &page.events {
            taken.add(change);
        }
        *lacking = taken.types.iter().filter(|event_type| known.lacks(event_type)).cloned().collect();
        *is_read = !page.more || page.events.is_empty();
        self.read_taken_types();
    }

    /// Whether an event was read only to check its type, and is neither folded nor blocks its key.
    pub(super) fn is_skipped(&self, event: &Event) -> bool {
        let DroppedTypeCheck { known, lacking, .. } = &self.dropped;
        if lacking.is_empty() || self.types.binary_search(&event.event_type).is_ok() {
            return false;
        }
        let blocks_key =
            lacking.contains(&event.event_type) && known.has_dropped(&event.event_type, event.key.as_str());
        !blocks_key
    }

    /// Refuses an event that is about to be folded, or warns of it, if its entity has dropped its type.
    pub(super) fn check_not_dropped(&mut self, event: &Event) -> Result<(), Unreadable> {
        let DroppedTypeCheck { known, warned_of, .. } = &mut self.dropped;
        let Event { event_type, key, position, .. } = event;
        if !known.has_enums || !known.has_dropped(event_type, key.as_str()) {
            return Ok(());
        }
        let name = &self.name;
        let sentence = format!("{key} holds {event_type} at {position}, which {name} does not fold; {DROPPED_ADVICE}");
        if known.is_strict {
            return Err(Unreadable::with_message(event, sentence));
        }
        if warned_of.insert(event_type.clone()) {
            tracing::warn!("{sentence}");
        }
        Ok(())
    }
}

//! The properties of the bank, with messages that name the line of the script which sent the event.

use dacapo_core::trace::Record;
use dacapo_properties::{Property, kinds::Kinds, property::Verdict};
use dacapo_service::lua::SentFrom;

use crate::properties::reading::{durable_commit, label};

/// Wraps a property. `sent_from` knows which line of a script sent each event.
pub(super) struct WithLines {
    pub(super) inner: Box<dyn Property>,
    pub(super) sent_from: SentFrom,
}

impl Property for WithLines {
    fn name(&self) -> &'static str {
        self.inner.name()
    }

    fn sentence(&self) -> &'static str {
        self.inner.sentence()
    }

    fn source(&self) -> &'static str {
        self.inner.source()
    }

    fn looks_at(&self) -> Kinds {
        self.inner.looks_at()
    }

    fn observe(&mut self, record: &Record) -> Verdict {
        self.inner.observe(record).map_err(|mut violation| {
            let events = durable_commit(record).map_or(&[][..], |commit| &commit.events);
            // Find the event that the message names. If it names none, no line of a script is at fault.
            if let Some(event) = events.iter().find(|event| violation.message.contains(&label(event))) {
                violation.message = self.sent_from.told(event, violation.message);
            }
            violation
        })
    }

    fn finish(&mut self) -> Verdict {
        self.inner.finish()
    }

    fn checks(&self) -> u64 {
        self.inner.checks()
    }

    fn sometimes(&self) -> Vec<(&'static str, u64)> {
        self.inner.sometimes()
    }
}

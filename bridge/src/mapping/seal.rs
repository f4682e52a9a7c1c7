//! Distinguishes a record that a bridge wrote from one that has only inherited its headers, as in Kafka Streams.
//!
//! * A record has a *seal*: one digest of its source and id, and one of its type and value. Topic, key and other headers do not
//!   count, so a mirrored or repartitioned record is still the same event.
//! * Bridges of version 0.4.0 write no seal, and pass on the seal of an earlier bus. So a seal includes the number of buses
//!   in `dacapovia`, and becomes void when another bus is added.

use crate::kafka::{Record, digest};

/// The attribute: the count of buses and both digests, with hyphens between them.
pub(super) const ATTRIBUTE: &str = "dacaposeal";
pub(super) const HEADER: &str = "ce_dacaposeal";

/// How a record has changed since it was sealed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    Unchanged,
    /// It has a source or an id of its own.
    Renamed,
    /// It has another type or value under the inherited source and id.
    Rewritten,
}

/// What a seal covers.
pub(super) struct SealedFields<'a> {
    pub(super) via: &'a str,
    pub(super) source: &'a str,
    pub(super) id: &'a str,
    pub(super) event_type: &'a str,
    pub(super) value: &'a [u8],
}

impl<'a> SealedFields<'a> {
    /// Reads a record in binary mode.
    pub(super) fn from_record(record: &'a Record) -> Self {
        let [via, source, id, event_type] =
            ["ce_dacapovia", "ce_source", "ce_id", "ce_type"].map(|name| record.header(name).unwrap_or_default());
        Self { via, source, id, event_type, value: record.value.as_deref().unwrap_or_default() }
    }

    pub(super) fn seal(&self) -> String {
        format!("{}-{}-{}", self.bus_count(), self.name_digest(), self.content_digest())
    }

    /// Compares these fields with `seal`. Returns `None` if the seal is void.
    pub(super) fn change_since(&self, seal: &str) -> Option<Change> {
        let mut parts = seal.split('-');
        let (buses, name, content) = (parts.next()?, parts.next()?, parts.next()?);
        if buses.parse() != Ok(self.bus_count()) {
            None
        } else if name != self.name_digest() {
            Some(Change::Renamed)
        } else if content != self.content_digest() {
            Some(Change::Rewritten)
        } else {
            Some(Change::Unchanged)
        }
    }

    fn bus_count(&self) -> usize {
        self.via.split(' ').count()
    }

    fn name_digest(&self) -> String {
        digest([self.source.as_bytes(), self.id.as_bytes()])
    }

    fn content_digest(&self) -> String {
        digest([self.event_type.as_bytes(), self.value])
    }
}

//! Tells a record that a bridge wrote from one that has only inherited its headers, as in Kafka Streams.
//!
//! * A record has a *seal*: one digest of its source and id, and one of its type and value. Topic, key and other headers do not
//!   count, so a mirrored or repartitioned record is still the same event.
//! * Bridges of 0.4.0 write no seal, and pass that of an earlier bus on. So a seal counts the buses in `dacapovia`, and is void
//!   behind a further one.

use crate::kafka::{Record, digest};

/// The attribute: the count of buses and both digests, with hyphens between them.
pub(super) const ATTRIBUTE: &str = "dacaposeal";
pub(super) const HEADER: &str = "ce_dacaposeal";

/// What has become of a record since it was sealed.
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
    pub(super) fn of(record: &'a Record) -> Self {
        let [via, source, id, event_type] =
            ["ce_dacapovia", "ce_source", "ce_id", "ce_type"].map(|name| record.header(name).unwrap_or_default());
        Self { via, source, id, event_type, value: record.value.as_deref().unwrap_or_default() }
    }

    pub(super) fn seal(&self) -> String {
        format!("{}-{}-{}", self.buses(), self.name_digest(), self.content_digest())
    }

    /// Returns none if the seal is void.
    pub(super) fn change_since(&self, seal: &str) -> Option<Change> {
        let mut parts = seal.split('-');
        let (buses, name, content) = (parts.next()?, parts.next()?, parts.next()?);
        if buses.parse() != Ok(self.buses()) {
            None
        } else if name != self.name_digest() {
            Some(Change::Renamed)
        } else if content != self.content_digest() {
            Some(Change::Rewritten)
        } else {
            Some(Change::Unchanged)
        }
    }

    fn buses(&self) -> usize {
        self.via.split(' ').count()
    }

    fn name_digest(&self) -> String {
        digest([self.source.as_bytes(), self.id.as_bytes()])
    }

    fn content_digest(&self) -> String {
        digest([self.event_type.as_bytes(), self.value])
    }
}

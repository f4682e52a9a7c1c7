//! A *bookmark* is the metadata that is committed with an offset. An offset is valid only for one topic, one history of its
//! partition, and one log, so each bookmark identifies all three.

use serde::{Deserialize, Serialize};

use super::log::Receipt;
use crate::kafka::{FetchedRecord, digest};

/// The text that is committed beside an offset.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Bookmark {
    pub(super) topic_id: Option<String>,
    /// The offset at which the group began to read.
    pub(super) first: i64,
    /// If the log has this event, it has all records before the offset.
    pub(super) receipt: Option<Receipt>,
    /// The oldest known event of that log. A restored log has it, and a new one does not.
    pub(super) oldest: Option<Receipt>,
    pub(super) last: Option<LastRecord>,
}

/// The last record before an offset. A partition that was truncated, and has grown again, has another in its place.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LastRecord {
    pub(super) offset: i64,
    digest: String,
}

/// What the group has committed for a partition.
pub(super) struct CommittedOffset {
    pub(super) next: i64,
    pub(super) bookmark: Bookmark,
}

impl LastRecord {
    pub(super) fn new(FetchedRecord { offset, timestamp, record, .. }: &FetchedRecord) -> Self {
        let time = timestamp.unwrap_or_default().to_le_bytes();
        let [key, value] = [&record.key, &record.value].map(|bytes| bytes.as_deref().unwrap_or_default());
        let id = record.header("ce_id").unwrap_or_default();
        Self { offset: *offset, digest: digest([&time[..], key, value, id.as_bytes()]) }
    }
}

impl CommittedOffset {
    /// `remembered` is the last bookmark that this process has stored. Some brokers keep no text beside an offset.
    pub(super) fn read(next: i64, text: &str, remembered: Option<&Bookmark>) -> Self {
        let bookmark = match remembered {
            // The remembered bookmark may belong to another offset, so its last record is not used.
            Some(remembered) if text.is_empty() => Bookmark { last: None, ..remembered.clone() },
            // Kafka's tools commit offsets without a text.
            _ => serde_json::from_str(text).unwrap_or_else(|_| Bookmark { first: next, ..Bookmark::default() }),
        };
        Self { next, bookmark }
    }
}

//! Where a partition goes on. An offset holds only for one topic and one log, so each commit names both.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::log::{Log, Receipt};
use crate::{Bridge, Error};

/// The text that is committed beside an offset.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Bookmark {
    pub(super) topic_id: Option<String>,
    /// Where the group began to read.
    pub(super) first: i64,
    /// If the log has this event, it has all records before the offset.
    pub(super) receipt: Option<Receipt>,
}

/// A partition that this instance reads.
#[derive(Debug)]
pub(super) struct Progress {
    pub(super) first: i64,
    pub(super) next: i64,
    pub(super) is_stopped: bool,
}

/// What the brokers say of a partition.
pub(super) struct Assigned<'a> {
    pub(super) partition: i32,
    pub(super) topic_id: Option<&'a str>,
    pub(super) offsets: Range<i64>,
    pub(super) committed: Option<(i64, String)>,
}

impl Assigned<'_> {
    pub(super) fn start(self, bridge: &Bridge, log: &mut Log<'_>) -> Result<Progress, Error> {
        let at = |first, next| Ok(Progress { first, next, is_stopped: false });
        let oldest = self.offsets.start;
        let Some((next, text)) = self.committed else { return at(oldest, oldest) };
        // Kafka's tools commit offsets without a text.
        let bookmark = serde_json::from_str(&text).unwrap_or(Bookmark { topic_id: None, first: next, receipt: None });
        let name = format!("partition {} of {}", self.partition, bridge.topic.name);

        if bookmark.topic_id.as_deref().zip(self.topic_id).is_some_and(|(then, now)| then != now) {
            tracing::warn!("{name} is read from its beginning, since the topic was made anew");
            return at(oldest, oldest);
        }
        // An open transaction holds the end back, and Kafka's tools can set an offset beyond that.
        if next > self.offsets.end && next > bridge.topic.uncommitted_end(self.partition)? {
            let again = match self.topic_id {
                Some(_) => bookmark.first.min(self.offsets.end).max(oldest),
                None => oldest,
            };
            tracing::warn!("{name} is read again from offset {again}, since it ends before the group's offset {next}");
            return at(again, again);
        }
        if next < oldest {
            tracing::error!("Kafka has deleted the offsets {next} to {} of {name} before they were read", oldest - 1);
            bridge.status.figures().missed += (oldest - next) as u64;
        }
        if let Some(receipt) = bookmark.receipt
            && !log.adopt(receipt)?
        {
            let again = bookmark.first.max(oldest);
            tracing::warn!("{name} is read again from offset {again}, since the log was restored or replaced");
            return at(bookmark.first, again);
        }
        at(bookmark.first, next.max(oldest))
    }
}

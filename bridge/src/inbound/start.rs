//! Finds the offset at which an assigned partition continues, and reports what was lost before that offset.
//!
//! * It continues at the group's offset only if the bookmark committed with it is still valid. Otherwise it is read again from
//!   where the group began, which duplicates nothing.
//! * Offsets that retention has deleted are *missed* if the log lacks them: they were never read, or a restore took them back.
//! * A truncated partition gives its offsets to other records. Once it has grown again, nothing shows where it was cut, so the
//!   reported loss is a lower bound.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use dacapo_core::{Position, Timestamp, limits::PAGE_EVENTS_MAX, store::Query};

use super::{
    bookmark::{CommittedOffset, LastRecord},
    log::{Log, Receipt},
};
use crate::{Bridge, Error, kafka::Reader, mapping::outgoing};

/// How long the log is searched for the records that have survived a restore. The whole group waits meanwhile.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(30);

/// How far this instance has read a partition. `first` is the offset at which the group began.
#[derive(Debug)]
pub(super) struct Progress {
    pub(super) first: i64,
    pub(super) next: i64,
    pub(super) last: Option<LastRecord>,
    /// Whether reading has stopped at a record that was refused.
    pub(super) is_stopped: bool,
}

/// Finds the starts of the partitions of one assignment.
pub(super) struct StartFinder<'a> {
    bridge: &'a Bridge,
    topic_id: Option<&'a str>,
    reader: Reader<'a>,
    search: Option<Search>,
}

/// A search backwards through the log, for the newest record of each partition.
struct Search {
    /// Where the next page begins. `None` once the beginning of the log is reached.
    cursor: Option<Position>,
    deadline: Timestamp,
    /// The highest offset that was found so far, by partition.
    newest: BTreeMap<i32, i64>,
}

impl<'a> StartFinder<'a> {
    pub(super) fn new(bridge: &'a Bridge, topic_id: Option<&'a str>) -> Result<Self, Error> {
        Ok(Self { bridge, topic_id, reader: Reader::new(bridge)?, search: None })
    }

    /// Finds where a partition continues. `offsets` are those that the partition has now.
    pub(super) fn find(
        &mut self,
        partition: i32,
        offsets: Range<i64>,
        committed: Option<CommittedOffset>,
        log: &mut Log<'_>,
    ) -> Result<Progress, Error> {
        let Bridge { topic, status, .. } = self.bridge;
        let progress = |first, next| Progress { first, next, last: None, is_stopped: false };
        let oldest = offsets.start;
        // The end that a broker reported last, or 0.
        let old_end = status.figures().ends.take(partition);
        let Some(CommittedOffset { next, bookmark }) = committed else { return Ok(progress(oldest, oldest)) };
        let name = format!("partition {partition} of {}", topic.name);

        let is_new_topic = bookmark.topic_id.as_deref().zip(self.topic_id).is_some_and(|(then, now)| then != now);
        if is_new_topic {
            tracing::warn!("{name} is read from its beginning, since the topic was made anew");
            return Ok(progress(oldest, oldest));
        }
        let cut = self.truncated_at(partition, &offsets, next, bookmark.last.as_ref())?;
        // The receipt names an event. If the log still has it, it has all records before `next`.
        let mut is_in_log = true;
        if let Some(receipt) = bookmark.receipt
            && !log.adopt(receipt)?
        {
            is_in_log = false;
            self.report_lost_by_both(partition, bookmark.first..oldest.min(next), receipt)?;
        }
        if next < oldest {
            tracing::error!("Kafka has deleted the offsets {next} to {} of {name} before they were read", oldest - 1);
            status.figures().missed += (oldest - next) as u64;
        }
        if let Some(cut) = cut {
            // Without ids, a topic that was made anew looks like a truncated one, so all of it is read again.
            let again = if self.topic_id.is_some() { bookmark.first.min(cut).max(oldest) } else { oldest };
            let kept = if is_in_log { "the log keeps those that were read" } else { "the log may have lost them too" };
            let consequence = format!("{kept}, and the partition is read again from offset {again}");
            // A partition that has shrunk has also lost the records up to its old end, which were never read.
            let end = if offsets.end < old_end { next.max(old_end) } else { next };
            status.report_truncated(&topic.name, partition, cut..end, &consequence);
            return Ok(progress(bookmark.first.min(again), again));
        }
        if !is_in_log {
            let again = bookmark.first.max(oldest);
            tracing::warn!("{name} is read again from offset {again}, since the log was restored or replaced");
            return Ok(progress(bookmark.first, again));
        }
        Ok(Progress { last: bookmark.last, ..progress(bookmark.first, next.max(oldest)) })
    }

    /// The first offset before `next` at which the partition is known to have lost the record that the group has read.
    fn truncated_at(
        &self,
        partition: i32,
        offsets: &Range<i64>,
        next: i64,
        last: Option<&LastRecord>,
    ) -> Result<Option<i64>, Error> {
        if next > offsets.end {
            // An open transaction holds the end back, and Kafka's tools can set an offset beyond that.
            let end = self.bridge.topic.uncommitted_end(partition)?;
            if next > end {
                return Ok(Some(end));
            }
        }
        let Some(last) = last.filter(|last| offsets.contains(&last.offset)) else { return Ok(None) };
        // Only a different record proves a truncation, since compaction may have removed this one.
        let mut cut = None;
        let read = self.reader.read(partition, last.offset..next, |fetched| {
            if cut.is_none() && LastRecord::new(&fetched) != *last {
                cut = Some(fetched.offset);
            }
            Ok(())
        });
        match read {
            Ok(()) => Ok(cut),
            // Retention may have just deleted the record. After `Unavailable`, the bridge tries again.
            Err(Error::Failed(why)) => Err(Error::Unavailable(why)),
            Err(error) => Err(error),
        }
    }

    /// Reports the offsets in `deleted`, which Kafka deleted after they were read, that the log has lost as well.
    fn report_lost_by_both(&mut self, partition: i32, deleted: Range<i64>, lost: Receipt) -> Result<(), Error> {
        if deleted.is_empty() {
            return Ok(());
        }
        let bridge = self.bridge;
        // Everything that has survived a restore lies before a lost event.
        let begin =
            || Search { cursor: Some(lost.position), deadline: bridge.now() + SEARCH_TIMEOUT, newest: BTreeMap::new() };
        let survivor = self.search.get_or_insert_with(begin).newest_offset(partition, bridge)?;
        let first = survivor.map_or(deleted.start, |survivor| deleted.start.max(survivor.saturating_add(1)));
        if first < deleted.end {
            tracing::error!(
                "Kafka has deleted the offsets {first} to {} of partition {partition} of {}, and they were not found in the \
                 restored or replaced log; they cannot be read again, so ask their producers",
                deleted.end - 1,
                bridge.topic.name
            );
            bridge.status.figures().missed += (deleted.end - first) as u64;
        }
        Ok(())
    }
}

impl Search {
    /// The highest offset of this partition that the log still has, if the search finds one in time.
    fn newest_offset(&mut self, partition: i32, bridge: &Bridge) -> Result<Option<i64>, Error> {
        while !self.newest.contains_key(&partition) && self.cursor.is_some() && bridge.now() < self.deadline {
            let query = Query { cursor: self.cursor, newest_first: true, limit: PAGE_EVENTS_MAX, ..Query::default() };
            let page = bridge.wait_for(bridge.bus.client.query(&query))??;
            for event in &page.events {
                if let Some((partition, offset)) = outgoing::source_offset(event, &bridge.topic.address) {
                    self.newest.entry(partition).or_insert(offset);
                }
            }
            self.cursor = page.next;
        }
        Ok(self.newest.get(&partition).copied())
    }
}

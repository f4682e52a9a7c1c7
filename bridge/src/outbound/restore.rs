//! Finds event versions that are in the topic, but that a restore from a backup has removed from the log.
//!
//! The topic is the only memory of what was sent. So before a bridge sends anything, it compares the end of each partition
//! with the log, and reads backwards for as long as it finds lost events. After a reconnect it does so only if the newest
//! event that it has sent is gone. A partition without a leader is compared when it has one again, and gets nothing until then.
//!
//! A permanent copy takes nothing from another log, such as that of a bus that has come up on an empty disk.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Range, RangeInclusive},
};

use dacapo_core::{Event, EventId, Key, Position, WallTime, calendar};

use crate::{
    Bridge, Error,
    kafka::{FetchedRecord, Partitions, Reader, Record},
    mapping::{self, original},
};

/// How many offsets are compared at once.
const WINDOW: i64 = 2_000;

/// At most this many keys are gathered before they are logged. Beyond that, a key may get several log lines.
const KEYS_MAX: usize = 100_000;

#[derive(Default)]
pub(super) struct RestoreCheck {
    /// The newest event that is known to be sent.
    newest: Option<TopicEvent>,
    /// The partitions that could not be compared because they had no leader.
    postponed: Vec<i32>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct TopicEvent {
    time: WallTime,
    position: Position,
    id: EventId,
    key: Key,
    version: u64,
}

type LostVersions = BTreeMap<Key, RangeInclusive<u64>>;

impl RestoreCheck {
    pub(super) fn record_sent(&mut self, event: &Event) {
        if self.newest.as_ref().is_none_or(|newest| newest.position < event.position) {
            let (id, key) = (event.id.clone(), event.key.clone());
            self.newest =
                Some(TopicEvent { time: event.time, position: event.position, id, key, version: event.version.0 });
        }
    }

    /// Compares the partitions with the log: all of them, or only the postponed ones if the log still has `newest`.
    pub(super) fn run(&mut self, bridge: &Bridge, partitions: &Partitions, is_copy: bool) -> Result<(), Error> {
        let (mut newest, unchecked) = match &self.newest {
            Some(newest) if newest.is_in_log(bridge)? => (Some(newest.clone()), self.postponed.clone()),
            _ => (None, partitions.all()),
        };
        if unchecked.is_empty() {
            return Ok(());
        }
        let usable = partitions.with_leader();
        let (to_check, postponed): (Vec<i32>, Vec<i32>) = unchecked.into_iter().partition(|it| usable.contains(it));
        let comparison = Comparison { bridge, is_copy, log_began: bridge.log_start()?, reader: Reader::new(bridge)? };
        for (partition, offsets) in bridge.topic.ranges(&to_check)? {
            match comparison.report_lost(partition, offsets) {
                Ok(retained) => newest = newest.max(retained),
                Err(Error::Failed(reason)) if !is_copy => {
                    tracing::warn!("{reason}; versions that a restore took back are not named");
                }
                Err(error) => return Err(error),
            }
        }
        *self = Self { newest, postponed };
        Ok(())
    }
}

struct Comparison<'a> {
    bridge: &'a Bridge,
    is_copy: bool,
    log_began: Option<WallTime>,
    reader: Reader<'a>,
}

impl Comparison<'_> {
    /// Reports the lost events at the end of a partition. Returns the newest one that the log has.
    fn report_lost(&self, partition: i32, mut unread: Range<i64>) -> Result<Option<TopicEvent>, Error> {
        let mut lost = LostVersions::new();
        let mut newest_found = None;
        // The first read goes beyond the end that the broker has named, which may be too early.
        let mut extra = WINDOW;
        while !unread.is_empty() {
            let start = (unread.end - WINDOW).max(unread.start);
            let end = unread.end + std::mem::take(&mut extra);
            let mut has_lost = false;
            // A restore removes only the newest events, so all events before one that survived are in the log too.
            for sent in self.window(partition, start..end)?.into_iter().rev() {
                if self.has_survived(&sent)? {
                    newest_found = newest_found.max(Some(sent));
                    break;
                }
                has_lost = true;
                let versions = lost.entry(sent.key).or_insert(sent.version..=sent.version);
                *versions = sent.version.min(*versions.start())..=sent.version.max(*versions.end());
            }
            unread.end = start;
            if lost.len() >= KEYS_MAX {
                warn_of_lost(self.bridge, std::mem::take(&mut lost));
            }
            if !has_lost {
                break;
            }
        }
        warn_of_lost(self.bridge, lost);
        Ok(newest_found)
    }

    /// Reads the events that this bus has sent to these offsets, oldest first.
    fn window(&self, partition: i32, offsets: Range<i64>) -> Result<BTreeSet<TopicEvent>, Error> {
        let (mut window, bus) = (BTreeSet::new(), self.bridge.bus.name.as_str());
        self.reader.read(partition, offsets, |FetchedRecord { record, .. }| {
            if mapping::sender(&record) != Some(bus) {
                return Ok(());
            }
            if self.is_copy && original::read(&record).is_some_and(|original| Some(original.log) != self.log_began) {
                return Err(Error::Usage(format!(
                    "the topic {} is the copy of another log of the bus {bus}, so nothing is added to it; fill an empty bus \
                     from it with `dacapo bridge fill`, and give this log a new topic",
                    self.bridge.topic.name
                )));
            }
            window.extend(TopicEvent::from_record(&record));
            Ok(())
        })?;
        Ok(window)
    }

    fn has_survived(&self, sent: &TopicEvent) -> Result<bool, Error> {
        if self.log_began.is_some_and(|began| sent.time < began) {
            // A log that was filled from a copy has the same events with later times.
            return Ok(self.bridge.find_event(&sent.id)?.is_some_and(|event| event.version.0 == sent.version));
        }
        sent.is_in_log(self.bridge)
    }
}

fn warn_of_lost(bridge: &Bridge, lost: LostVersions) {
    for (key, versions) in lost {
        let (first, last) = versions.into_inner();
        bridge.status.figures().reused_versions += last - first + 1;
        let versions = if first == last { format!("version {first}") } else { format!("versions {first} to {last}") };
        tracing::warn!(
            "the log was restored without {versions} of {key}; as the key goes on, the topic {} has each twice",
            bridge.topic.name
        );
    }
}

impl TopicEvent {
    /// Returns `None` for the bus's own events.
    fn from_record(record: &Record) -> Option<Self> {
        Some(Self {
            time: calendar::parse(record.header("ce_dacapotime")?)?.time,
            position: Position(record.header("ce_dacapoposition")?.parse().ok()?),
            id: EventId::new(record.header("ce_dacapoid")?).ok()?,
            key: Key::new(str::from_utf8(record.key.as_ref()?).ok()?).ok().filter(|key| !key.is_reserved())?,
            version: record.header("ce_keyversion")?.parse().ok()?,
        })
    }

    /// An event that `restore --lost` brings back may have another position, and be a microsecond later.
    fn is_in_log(&self, bridge: &Bridge) -> Result<bool, Error> {
        let found = bridge.find_event(&self.id)?;
        Ok(found.is_some_and(|event| event.version.0 == self.version && event.time.0.abs_diff(self.time.0) <= 1))
    }
}

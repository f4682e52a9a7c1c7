//! Watches the topic on a thread, so that health, lag and losses show also while the bridge is idle or waits for the bus.
//!
//! * A partition without a leader makes the bridge unhealthy, and is left out of all requests to the brokers.
//! * A partition was truncated if its end goes back, or if it gives an offset to a second record.
//! * A broker answers a batch that it already has with error 46 and the offset -1. librdkafka reports that as a success, and
//!   numbers the records -1, 0, 1, and so on. Those numbers are not offsets.
//! * A permanent copy has lost all offsets before the beginning of a partition.

use std::{collections::BTreeMap, ops::Range, sync::Arc, thread, time::Duration};

use dacapo_core::Timestamp;

use crate::{
    Error,
    history::retention,
    kafka::Topic,
    status::{Direction, Part, Status},
};

/// How often the brokers are asked for the topic and its ends.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// How often they are asked for the settings of a permanent copy.
const SETTINGS_INTERVAL: Duration = Duration::from_secs(60);

/// What a truncation means for `out`.
pub(crate) const NOT_SENT_AGAIN: &str =
    "their events count as sent; check min.insync.replicas, and send all events again with another --service";

/// The known end offset of each partition.
#[derive(Debug, Default)]
pub(crate) struct Ends(BTreeMap<i32, End>);

/// The end that a broker reports, and the end of the records that it has acknowledged. Each is compared only with its own
/// earlier value, since an open transaction holds the reported end back.
#[derive(Debug, Default)]
struct End {
    reported: i64,
    acknowledged: i64,
    /// The number that the next record gets if it belongs to the same duplicate batch as the last one.
    next_duplicate: Option<i64>,
}

impl Ends {
    /// Records the end that a broker has reported. Returns the offsets that are lost, if any.
    fn on_reported(&mut self, partition: i32, end: i64) -> Option<Range<i64>> {
        let known = self.0.entry(partition).or_default();
        let lost = (end < known.reported).then(|| known.truncate(end));
        known.reported = end;
        lost
    }

    /// Records the offset that a sent record has got. Returns the offsets that are lost, if any.
    pub(crate) fn on_acknowledged(&mut self, partition: i32, offset: i64) -> Option<Range<i64>> {
        let known = self.0.entry(partition).or_default();
        let is_duplicate = offset < 0 || known.next_duplicate == Some(offset);
        known.next_duplicate = is_duplicate.then_some(offset + 1);
        if is_duplicate {
            return None;
        }
        let lost = (offset < known.acknowledged).then(|| known.truncate(offset));
        known.acknowledged = offset + 1;
        lost
    }

    /// Forgets a partition, and returns its reported end.
    pub(crate) fn take(&mut self, partition: i32) -> i64 {
        self.0.remove(&partition).unwrap_or_default().reported
    }
}

impl End {
    /// Returns the offsets that are lost from `offset` on. It resets both ends, so that a loss counts only once.
    fn truncate(&mut self, offset: i64) -> Range<i64> {
        let previous = std::mem::take(self);
        offset..previous.reported.max(previous.acknowledged)
    }
}

#[expect(clippy::disallowed_methods, reason = "the bridge is never simulated")]
pub(crate) fn start(status: &Arc<Status>, topic: &Arc<Topic>, direction: Direction) {
    let (status, topic) = (Arc::downgrade(status), Arc::downgrade(topic));
    let mut watch = Watch { direction, beginnings: BTreeMap::new(), settings_due: Timestamp::ZERO, warning: None };
    thread::spawn(move || {
        while let (Some(status), Some(topic)) = (status.upgrade(), topic.upgrade()) {
            match watch.poll(&status, &topic) {
                Ok(()) => status.recover(Part::Topic),
                Err(error) => status.fail(Part::Topic, &error.to_string()),
            }
            drop((status, topic));
            thread::sleep(WATCH_INTERVAL);
        }
    });
}

struct Watch {
    direction: Direction,
    /// For each partition of a permanent copy: the offset up to which deleted records are counted.
    beginnings: BTreeMap<i32, i64>,
    settings_due: Timestamp,
    /// The last warning about the settings of a permanent copy.
    warning: Option<String>,
}

impl Watch {
    fn poll(&mut self, status: &Status, topic: &Topic) -> Result<(), Error> {
        let partitions = topic.partitions()?;
        match partitions.problem(&topic.name) {
            Some(problem) => {
                status.fail(Part::Leaders, &format!("{problem}; only the others go on; check the brokers"));
            }
            None => status.recover(Part::Leaders),
        }
        let usable = partitions.with_leader();
        match self.direction {
            Direction::In => check_read_ends(status, topic, usable),
            Direction::Out => check_written_ends(status, topic, &usable),
            Direction::Copy => {
                self.check_settings(status.now().monotonic, topic);
                self.check_beginnings(status, topic, &usable)?;
                check_written_ends(status, topic, &usable)
            }
        }
    }

    fn check_settings(&mut self, now: Timestamp, topic: &Topic) {
        if now < self.settings_due {
            return;
        }
        let warning = retention::warning(topic);
        if let Some(text) = &warning
            && warning != self.warning
        {
            tracing::warn!("{text}");
        }
        self.warning = warning;
        self.settings_due = now + SETTINGS_INTERVAL;
    }

    fn check_beginnings(&mut self, status: &Status, topic: &Topic, partitions: &[i32]) -> Result<(), Error> {
        for (partition, beginning) in topic.beginnings(partitions)? {
            let counted = self.beginnings.entry(partition).or_default();
            let deleted = retention::report_deleted(topic, partition, *counted..beginning);
            status.figures().missed += deleted;
            *counted = beginning.max(*counted);
        }
        Ok(())
    }
}

fn check_written_ends(status: &Status, topic: &Topic, partitions: &[i32]) -> Result<(), Error> {
    for (partition, end) in topic.ends(partitions)? {
        let lost = status.figures().ends.on_reported(partition, end);
        if let Some(lost) = lost {
            status.report_truncated(&topic.name, partition, lost, NOT_SENT_AGAIN);
        }
    }
    Ok(())
}

fn check_read_ends(status: &Status, topic: &Topic, mut partitions: Vec<i32>) -> Result<(), Error> {
    let read = status.next_offsets();
    partitions.retain(|partition| read.contains_key(partition));
    let ends = topic.ends(&partitions)?;
    status.update_ends(&ends);
    for (partition, end) in ends {
        // If it has lost offsets that were read, the consumer fails, and counts the whole loss when it begins again.
        if end < read[&partition] {
            continue;
        }
        let lost = status.figures().ends.on_reported(partition, end);
        if let Some(lost) = lost {
            status.report_truncated(&topic.name, partition, lost, "they were not read, so ask their producers");
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duplicate_batch_is_no_truncation_and_hides_none() {
        let mut ends = Ends::default();
        for offset in [9, -1, 0, 1, -1, 0, 15] {
            assert_eq!(ends.on_acknowledged(0, offset), None, "{offset}");
        }
        assert_eq!(ends.on_acknowledged(0, 1), Some(1..16));
    }

    #[test]
    fn a_truncation_counts_once_however_it_shows() {
        let mut ends = Ends::default();
        assert_eq!([ends.on_acknowledged(0, 9), ends.on_reported(0, 8), ends.on_reported(1, 0)], [None, None, None]);
        assert_eq!(
            [ends.on_reported(0, 5), ends.on_acknowledged(0, 5), ends.on_reported(0, 7)],
            [Some(5..10), None, None]
        );
        assert_eq!([ends.on_acknowledged(0, 2), ends.on_reported(0, 3)], [Some(2..7), None]);
    }
}

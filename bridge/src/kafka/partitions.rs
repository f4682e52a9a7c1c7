//! The partitions of a topic, and which of them can be used.

use std::collections::BTreeSet;

use rdkafka::metadata::{Metadata, MetadataTopic};

use super::native;
use crate::Settings;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Partitions {
    count: i32,
    /// These can be neither read nor written. A request for offsets fails as a whole if it names one.
    pub(crate) leaderless: BTreeSet<i32>,
}

impl Partitions {
    pub(super) fn from_metadata(metadata: &Metadata) -> Self {
        let mut partitions = Self::default();
        for partition in metadata.topics().iter().flat_map(MetadataTopic::partitions) {
            partitions.count += 1;
            if metadata.brokers().iter().all(|broker| broker.id() != partition.leader()) {
                partitions.leaderless.insert(partition.id());
            }
        }
        partitions
    }

    pub(crate) fn all(&self) -> Vec<i32> {
        (0..self.count).collect()
    }

    pub(crate) fn with_leader(&self) -> Vec<i32> {
        (0..self.count).filter(|partition| !self.leaderless.contains(partition)).collect()
    }

    /// Returns the partition of this key if that partition has no leader.
    pub(crate) fn leaderless_for(&self, key: &[u8], settings: &Settings) -> Option<i32> {
        if self.leaderless.is_empty() {
            return None;
        }
        self.leaderless.get(&native::partition_of(key, settings.partitioner(), self.count)).copied()
    }

    /// Describes which partitions have no leader, if there are any.
    pub(crate) fn problem(&self, topic: &str) -> Option<String> {
        let numbers: Vec<String> = self.leaderless.iter().map(i32::to_string).collect();
        match &numbers[..] {
            [] => None,
            [one] => Some(format!("partition {one} of {topic} has no leader")),
            _ => Some(format!("the partitions {} of {topic} have no leader", numbers.join(", "))),
        }
    }
}

//! The bridge's Kafka clients (producer, consumer group, range reader) and their settings, all built on librdkafka.

mod context;
mod group;
mod native;
mod partitions;
mod producer;
mod reader;
mod record;
mod settings;
mod topic;

pub use self::settings::Settings;
pub(crate) use self::{
    group::{Group, Rebalance},
    partitions::Partitions,
    producer::{Outcome, Producer, Report},
    reader::Reader,
    record::{FetchedRecord, Header, Record, digest},
    topic::Topic,
};

/// How long a broker may take for a request that the bridge waits for.
const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(5);

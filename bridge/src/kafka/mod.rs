//! librdkafka's settings and clients.

mod context;
mod group;
mod native;
mod producer;
mod reader;
mod record;
mod settings;
mod topic;

pub use self::settings::Settings;
pub(crate) use self::{
    group::{Group, Rebalance},
    producer::{Outcome, Producer},
    reader::Reader,
    record::{Fetched, Header, Record, digest},
    topic::Topic,
};

/// How long a broker may take for a request that the bridge waits for.
const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(5);

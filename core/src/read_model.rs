//! How an instance tells the bus that a read model fails, is behind, or has recovered.
//!
//! An instance repeats a report of trouble each minute. A read model that has never been in trouble is not reported.

use serde::{Deserialize, Serialize};

use crate::{
    event::NewEvent,
    limits::NAME_BYTES_MAX,
    names::{InstanceName, Position, ServiceName},
};

/// The type of that event. Its data is a [`Report`].
pub const REPORTED: &str = "$ReadModelReported";

const KEY_PREFIX: &str = "$read-models/";

/// The state of a read model in one instance. An error's text stays with the instance, since it may hold personal values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Report {
    /// The read model's name.
    pub name: String,
    /// The instance that runs it.
    pub instance: InstanceName,
    /// The incarnation of that instance.
    pub incarnation: u64,
    /// Whether it fails, lags or keeps up.
    pub condition: Condition,
    /// The position at which it fails, or else up to which it has processed the log. It is 0 before the first event.
    pub position: Position,
}

/// The condition of a read model.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Condition {
    /// Its code fails, and is tried again.
    Failing,
    /// It takes longer than allowed to reach the end of the log.
    Behind,
    /// It keeps up again.
    Current,
}

/// If `event` is a valid report, returns the only service that may publish it.
pub(crate) fn reporter(event: &NewEvent) -> Option<ServiceName> {
    if event.event_type.as_str() != REPORTED || event.id.is_reserved() {
        return None;
    }
    if event.data.to::<Report>().ok()?.name.len() > NAME_BYTES_MAX {
        return None;
    }
    ServiceName::new(event.key.as_str().strip_prefix(KEY_PREFIX)?).ok()
}

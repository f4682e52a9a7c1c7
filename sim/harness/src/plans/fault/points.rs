//! Names of *points*: places in the code at which a fault can be triggered. Random plans use the points listed here.
//! A plan may also name any other point that a driver or the engine checks.

use std::fmt;

use dacapo_core::{NodeName, Timestamp, duration};

use super::Trigger;

/// The bus is about to hand a commit to its store.
pub const COMMIT: &str = "bus commit";
/// The commit is durable, and the bus does not know that yet. The engine's wrapper of the store checks this point.
pub const COMMIT_DURABLE: &str = "store commit durable";
/// The bus is about to send receipts.
pub const SEND_RECEIPTS: &str = "bus send receipts";
/// The bus is about to send a delivery.
pub const SEND_DELIVER: &str = "bus send deliver";
/// The bus is about to tell an instance that its completion is in the log.
pub const SEND_COMPLETED: &str = "bus send completed";
/// The disk is in the midst of a write. A process or machine that dies here leaves a write half done.
pub const DISK_WRITE: &str = "disk write";
/// The disk is in the midst of a sync.
pub const DISK_SYNC: &str = "disk sync";
/// The disk is in the midst of a write of a backup.
pub const BACKUP_WRITE: &str = "backup write";
/// An instance is about to send a completion.
pub const SEND_COMPLETE: &str = "instance send complete";
/// An instance is about to request past events for a rebuild.
pub(crate) const SEND_REBUILD: &str = "instance send rebuild";
/// An instance is about to request another page of past events, or of the events that it follows.
pub(crate) const SEND_CREDIT: &str = "instance send credit";
/// An instance has replayed the past events, and is about to report that it is ready for deliveries.
pub(crate) const SEND_READY: &str = "instance send ready";
/// An instance is about to publish what a request decided.
pub(crate) const SEND_PUBLISH: &str = "instance send publish";
/// An instance is about to answer a request.
pub(crate) const RESPOND: &str = "instance respond";

/// A point for programs: the host has sent a message to `to`, at `after_us` or later. The message is then in flight.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// The receiver.
    pub to: NodeName,
    /// A time in the plan. The point's name contains it in whole milliseconds.
    pub after_us: u64,
}

impl Message {
    /// Parses the name of a point. Returns `None` for any other kind of point.
    pub fn read(point: &str) -> Option<Self> {
        let (to, after) = point.strip_prefix("message to ")?.split_once(" after ")?;
        Some(Self { to: to.parse().ok()?, after_us: duration::parse(after)?.as_micros() as u64 })
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "message to {} after {}", self.to, Timestamp(self.after_us))
    }
}

/// The earliest time at which a fault with this trigger can begin.
pub fn earliest_us(trigger: &Trigger) -> u64 {
    match trigger {
        Trigger::At { us } => *us,
        Trigger::On { point, .. } => Message::read(point).map_or(0, |message| message.after_us),
    }
}

//! Determines from the log whether an operator has paused a service.
//!
//! A pause is an event on the service's reserved key, and lasts until a later `$Resumed` there. So the head of that key is
//! enough to know it, and backups, copies and standbys have the pause without a table of their own.

use crate::{names::Version, store::KeyHead};

/// The type of the event that begins a pause.
pub(crate) const PAUSED: &str = "$Paused";

/// The type of the event that ends it.
pub(crate) const RESUMED: &str = "$Resumed";

/// Given the head of a service's reserved key, returns the version of the `$Paused` that is in force, if any.
pub fn of_head(head: &KeyHead) -> Option<Version> {
    let last = |name: &str| head.by_type.iter().find(|(it, _)| it.as_str() == name).map(|(_, version)| *version);
    // `None` is less than any version, so a pause that was never resumed is in force.
    last(PAUSED).filter(|paused| Some(*paused) > last(RESUMED))
}

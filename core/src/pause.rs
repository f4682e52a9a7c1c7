//! Whether an operator has paused a service, as the log says it.
//!
//! A pause is an event on the service's reserved key, and lasts until a later `$Resumed` there. So the head of that key tells,
//! and backups, copies and standbys have the pause without any table of their own.

use crate::{names::Version, store::KeyHead};

/// The type of the event that begins a pause.
pub(crate) const PAUSED: &str = "$Paused";

/// The type of the event that ends it.
pub(crate) const RESUMED: &str = "$Resumed";

/// Takes the head of a service's reserved key. Returns the version of the `$Paused` that holds, if one does.
pub fn of_head(head: &KeyHead) -> Option<Version> {
    let last = |name: &str| head.by_type.iter().find(|(it, _)| it.as_str() == name).map(|(_, version)| *version);
    last(PAUSED).filter(|paused| Some(*paused) > last(RESUMED))
}

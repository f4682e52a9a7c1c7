//! Events that an instance writes for itself, beside those of its service.

use sha2::{Digest as _, Sha256};

use crate::{
    access::hex,
    names::{EventId, EventType},
};

/// The type of the event that stores the response to a request.
pub const REQUEST_ANSWERED: &str = "RequestAnswered";

/// The prefix of the type of a requested call. The service and the external service follow: `CallRequested.orders.payments`.
pub const CALL_REQUESTED: &str = "CallRequested.";

/// The prefix of the id of the response that the bus writes for a call that is given up.
#[doc(hidden)]
pub const GIVEN_UP_ID_PREFIX: &str = "$given-up/";

/// The type of the event that stores a number which `redis:incr` returned.
pub const SCRIPT_COUNTED: &str = "ScriptCounted";

/// The type of the event that stores what a call of an old script wrote to its state.
pub const SCRIPT_WROTE: &str = "ScriptWrote";

/// The type of the event by which an administrator lets a service skip an event that it cannot read.
pub(crate) const UNREADABLE_SKIPPED: &str = "$UnreadableSkipped";

/// An event of these types on a service's key says that the event at its `position` no longer blocks that service.
pub const SKIPS: [&str; 2] = ["$Skipped", UNREADABLE_SKIPPED];

/// Whether the bus or an instance writes events of this type for itself. A call does not count: its service decides on it.
pub fn is_bookkeeping(event_type: &EventType) -> bool {
    event_type.is_reserved() || [REQUEST_ANSWERED, SCRIPT_COUNTED, SCRIPT_WROTE].contains(&event_type.as_str())
}

/// Derives the id of the one event of a kind that the bus writes because of `cause`. The id is the same after a restore.
pub(crate) fn derived_id(prefix: &str, cause: &EventId) -> EventId {
    EventId::of(format!("{prefix}{}", hex(&Sha256::digest(cause.as_str())[..16])))
}

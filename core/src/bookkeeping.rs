//! Events that an instance writes for itself, beside those of its service.

use sha2::{Digest as _, Sha256};

use crate::{
    access::hex,
    names::{EventId, EventType},
};

/// The type of the event that keeps a request's answer.
pub const REQUEST_ANSWERED: &str = "RequestAnswered";

/// How the type of a requested call begins. The service and the outside follow: `CallRequested.orders.payments`.
pub const CALL_REQUESTED: &str = "CallRequested.";

/// How the id begins of the response that the bus writes for a call that is given up.
#[doc(hidden)]
pub const GIVEN_UP_ID_PREFIX: &str = "$given-up/";

/// The type of the event that keeps a number which `redis:incr` gave.
pub const SCRIPT_COUNTED: &str = "ScriptCounted";

/// The type of the event that keeps what a call of an old script wrote to its state.
pub const SCRIPT_WROTE: &str = "ScriptWrote";

/// The type of the event by which an administrator lets a service do without an event that it cannot read.
pub const UNREADABLE_SKIPPED: &str = "$UnreadableSkipped";

/// After an event of these types on a service's key, the event at its `position` stops nothing in that service.
pub const SKIPS: [&str; 2] = ["$Skipped", UNREADABLE_SKIPPED];

/// Whether the bus or an instance writes events of this type for itself. A call is a decision of its service.
pub fn is_bookkeeping(event_type: &EventType) -> bool {
    event_type.is_reserved() || [REQUEST_ANSWERED, SCRIPT_COUNTED, SCRIPT_WROTE].contains(&event_type.as_str())
}

/// The id of the one event of a kind that the bus writes because of another. It is the same after a restore.
pub(crate) fn id_following(prefix: &str, cause: &EventId) -> EventId {
    EventId::of(format!("{prefix}{}", hex(&Sha256::digest(cause.as_str())[..16])))
}

//! Handles a panic in a service's own code.
//!
//! | it panics in | then |
//! |---|---|
//! | `request`, `tick`, `inconsistent`, `handle` | the run fails, as with an error. It has changed nothing |
//! | `form`, `contribute` | the event is unreadable |
//! | `apply` | the event is unreadable. The state may be half changed, so it is folded again without the event |
//!
//! A panic in any other method ends the instance. Those methods change the service's own data, which an instance cannot repair.

use std::panic::{AssertUnwindSafe, catch_unwind};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Panics {
    /// The panic propagates, so that a simulation or a rehearsal fails.
    Unwind,
    /// The panic is turned into an error.
    Caught,
}

impl Panics {
    /// Calls a method of the service. If panics are caught, the error describes its panic.
    pub(super) fn guard<T>(self, call: impl FnOnce() -> T) -> Result<T, String> {
        if self == Self::Unwind {
            return Ok(call());
        }
        catch_unwind(AssertUnwindSafe(call)).map_err(|panic| {
            let formatted = panic.downcast_ref::<String>().map(String::as_str);
            let message = formatted.or(panic.downcast_ref::<&str>().copied()).unwrap_or("no message");
            format!("the service panicked: {message}")
        })
    }
}

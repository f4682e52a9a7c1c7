//! What becomes of a panic in a service's own code.
//!
//! | it panics in | then |
//! |---|---|
//! | `request`, `tick`, `inconsistent`, `handle` | the run fails, as with an error. It has changed nothing |
//! | `form`, `contribute` | the event is unreadable |
//! | `apply` | the event is unreadable. The state may be half changed, so it is folded again without the event |
//!
//! A panic in any other method ends the instance. Those change data of the service's own, which an instance cannot
//! put right.

use std::panic::{AssertUnwindSafe, catch_unwind};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Panics {
    /// A simulation or a rehearsal fails for it.
    Unwind,
    Caught,
}

impl Panics {
    /// Calls a method of the service. The error tells of its panic.
    pub(super) fn around<T>(self, call: impl FnOnce() -> T) -> Result<T, String> {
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

//! The error of typed handlers and routes.

use std::{error::Error, fmt, panic::AssertUnwindSafe, sync::Arc};

use super::InvalidId;
use crate::{Interrupt, Response};

/// Why a handler or route ends early. Nothing that it has emitted is written.
///
/// | made by | in a route | in a handler or tick |
/// |---|---|---|
/// | [`refuse`], or `into` from a [`Response`] | that response | a failure |
/// | `?` on an [`InvalidId`] | 400 | a failure |
/// | `?` on an error that has a [status](super::Typed::error_status) | that status | a failure |
/// | `?` on any other error, also of `anyhow`, or on a text | 500, which is logged with the error's sources | a failure |
/// | `?` on a method of [`Step`](super::Step) | it may only wait for a state, and run again | the same |
///
/// After a failure, an event is delivered again.
#[derive(Clone)]
pub struct Stop {
    reason: Reason,
    /// The original error, if `?` has converted one. It is only read, so a panic cannot leave it half changed.
    error: Option<Arc<AssertUnwindSafe<Box<dyn Error + Send + Sync>>>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Reason {
    Refused(Response),
    Interrupted(Interrupt),
}

/// Ends a route with this status and the body `{"error": why}`.
pub fn refuse(status: u16, why: impl fmt::Display) -> Stop {
    Response::error(status, &why.to_string()).into()
}

/// Returns the status for an error of one particular type, and `None` for any other error.
pub(super) type StatusOf = Arc<dyn Fn(&(dyn Error + 'static)) -> Option<u16> + Send + Sync>;

impl Stop {
    pub(super) fn into_response(self, statuses: &[StatusOf]) -> Result<Response, Interrupt> {
        // A status of 500 is left to the `Interrupt`, so that it is logged with the error's sources.
        if let Some(AssertUnwindSafe(error)) = self.error.as_deref()
            && let Some(status) = statuses.iter().find_map(|status_of| status_of(&**error))
            && status != 500
        {
            return Ok(Response::error(status, &error.to_string()));
        }
        match self.reason {
            Reason::Refused(response) => Ok(response),
            Reason::Interrupted(interrupt) => Err(interrupt),
        }
    }
}

impl PartialEq for Stop {
    fn eq(&self, other: &Self) -> bool {
        self.reason == other.reason
    }
}

impl Eq for Stop {}

impl fmt::Debug for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Stop").field(&self.reason).finish()
    }
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.reason {
            Reason::Refused(response) => write!(f, "refused with {}: {}", response.status, response.body),
            Reason::Interrupted(interrupt) => interrupt.fmt(f),
        }
    }
}

impl From<Response> for Stop {
    fn from(response: Response) -> Self {
        Self { reason: Reason::Refused(response), error: None }
    }
}

impl From<Interrupt> for Stop {
    fn from(interrupt: Interrupt) -> Self {
        Self { reason: Reason::Interrupted(interrupt), error: None }
    }
}

impl<E: Into<Box<dyn Error + Send + Sync>>> From<E> for Stop {
    fn from(error: E) -> Self {
        let error = error.into();
        if error.is::<InvalidId>() {
            return refuse(400, error);
        }
        Self { reason: Reason::Interrupted(Interrupt::failed(&*error)), error: Some(Arc::new(AssertUnwindSafe(error))) }
    }
}

impl From<Stop> for Interrupt {
    fn from(stop: Stop) -> Self {
        match stop.reason {
            Reason::Interrupted(interrupt) => interrupt,
            Reason::Refused(_) => Self::Failed(stop.to_string()),
        }
    }
}

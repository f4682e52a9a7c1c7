//! The error of typed handlers and routes.

use std::{error::Error, fmt};

use super::InvalidId;
use crate::{Interrupt, Response};

/// Why a handler or route ends early. Nothing that it has emitted is written.
///
/// | made by | in a route | in a handler or tick |
/// |---|---|---|
/// | [`refuse`], or `into` from a [`Response`] | that response | a failure |
/// | `?` on an [`InvalidId`] | 400 | a failure |
/// | `?` on any other error, also of `anyhow`, or on a text | 500 | a failure |
/// | `?` on a method of [`Step`](super::Step) | it may only wait for a state, and run again | the same |
///
/// After a failure, an event is delivered again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stop(Reason);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Reason {
    Refused(Response),
    Interrupted(Interrupt),
}

/// Ends a route with this status and the body `{"error": why}`.
pub fn refuse(status: u16, why: impl fmt::Display) -> Stop {
    Response::error(status, &why.to_string()).into()
}

impl Stop {
    pub(super) fn into_response(self) -> Result<Response, Interrupt> {
        match self.0 {
            Reason::Refused(response) => Ok(response),
            Reason::Interrupted(interrupt) => Err(interrupt),
        }
    }
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Reason::Refused(response) => write!(f, "refused with {}: {}", response.status, response.body),
            Reason::Interrupted(interrupt) => interrupt.fmt(f),
        }
    }
}

impl From<Response> for Stop {
    fn from(response: Response) -> Self {
        Self(Reason::Refused(response))
    }
}

impl From<Interrupt> for Stop {
    fn from(interrupt: Interrupt) -> Self {
        Self(Reason::Interrupted(interrupt))
    }
}

impl<E: Into<Box<dyn Error + Send + Sync>>> From<E> for Stop {
    fn from(error: E) -> Self {
        let error = error.into();
        if error.is::<InvalidId>() { refuse(400, error) } else { Interrupt::failed(&*error).into() }
    }
}

impl From<Stop> for Interrupt {
    fn from(stop: Stop) -> Self {
        match stop.0 {
            Reason::Interrupted(interrupt) => interrupt,
            Reason::Refused(_) => Self::Failed(stop.to_string()),
        }
    }
}

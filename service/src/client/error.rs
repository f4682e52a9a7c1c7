//! The errors of a client.

use std::io;

use dacapo_core::{EventId, Key, Refusal, Version};

use crate::reach::ReachError;

/// Why a call failed. Each message says what failed, why, and what to do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClientError {
    /// The address, the token or the certificates are not valid.
    #[error(transparent)]
    Reach(#[from] ReachError),
    /// The server cannot be connected to, and this client has never been connected to it.
    #[error("cannot reach {server}: {why}")]
    Unreachable {
        /// The server, as `host:port`.
        server: String,
        /// The cause, and what to do.
        why: String,
    },
    /// There was no answer within the deadline, including all retries. If the call was to change something, its outcome
    /// is unknown.
    #[error("no response from {server}: {why}; {help}")]
    Unanswered {
        /// The server, as `host:port`.
        server: String,
        /// Why the last attempt failed.
        why: String,
        /// What to do.
        help: &'static str,
    },
    /// An expectation or a guard did not hold, so nothing was published.
    #[error(
        "nothing was published, because {key} has changed and is at version {head}; read it again, and publish with its new version"
    )]
    Inconsistent {
        /// The key that has changed.
        key: Key,
        /// Its version now.
        head: Version,
        /// Its latest event; none if the key has no event.
        id: Option<EventId>,
    },
    /// The events break a rule of the bus, so nothing was published.
    #[error("the bus refuses the events: {message}")]
    Refused {
        /// Which rule.
        reason: Refusal,
        /// What is wrong and what to do.
        message: String,
    },
    /// The server answered with an error.
    #[error("{server} responded with {status}: {detail}; {help}")]
    Answered {
        /// The server, as `host:port`.
        server: String,
        /// The HTTP status.
        status: u16,
        /// What failed and why.
        detail: String,
        /// What to do.
        help: String,
    },
    /// The request cannot be expressed in HTTP.
    #[error("cannot send this request to {server}: {why}")]
    Unsendable {
        /// The server, as `host:port`.
        server: String,
        /// What is not valid.
        why: String,
    },
    /// The connection was lost in the middle of an answer that cannot be resumed.
    #[error(
        "the connection to {server} was lost before the end of the response: {why}; discard what was received, and try again"
    )]
    BrokeOff {
        /// The server, as `host:port`.
        server: String,
        /// The cause.
        why: String,
    },
    /// The received data cannot be written to its destination.
    #[error("cannot write the received data: {0}")]
    Write(#[source] io::Error),
    /// The server is not a bus.
    #[error(
        "{server} does not respond like a Dacapo bus: {why}; check the address, and that the bus is of 0.8.0 or later"
    )]
    NotABus {
        /// The server, as `host:port`.
        server: String,
        /// What was unexpected.
        why: String,
    },
}

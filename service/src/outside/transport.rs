//! The interface between a courier and the network: the attempts that the courier sends, and the reports that it receives.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dacapo_core::{Event, Now, Timestamp, call::CallRequest, trace::What};

use super::HeaderNames;

/// How requests reach an external service: over HTTP, or in a simulation.
pub trait Transport: Clone + Send + 'static {
    /// Begins an attempt.
    fn send(&mut self, now: Now, attempt: Attempt);
    /// Returns the next report that is ready by `now`.
    fn poll(&mut self, now: Now) -> Option<TransportEvent>;
    /// When something happens next, if that is known.
    fn due(&self) -> Option<Timestamp> {
        None
    }
    /// Whether calls are to end soon, whatever their deadlines: a simulated run is nearly over.
    fn hurries(&self) -> bool {
        false
    }
    /// How soon it will [hurry](Self::hurries), if that is known. A pause at the bus cannot be cut short, so it ends by then.
    fn hurries_in(&self) -> Option<Duration> {
        None
    }
}

/// One attempt at a call.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Attempt {
    /// Unique among all attempts of this courier.
    pub id: u64,
    /// The attempt's number within its call, from 1.
    pub number: u32,
    /// The event that asks for the call.
    pub event: Arc<Event>,
    /// What is sent.
    pub request: CallRequest,
    /// A response that takes longer is ignored.
    pub timeout: Duration,
    /// Which header carries the idempotency key, and which response headers are stored.
    #[doc(hidden)]
    pub header_names: Arc<HeaderNames>,
}

/// What a [`Transport`] reports about its attempts.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum TransportEvent {
    /// The attempt with this id has ended with a response, or with the reason why there is none.
    Ended(u64, Result<Reply, String>),
    /// The attempt with this id has its status, and the pause that `Retry-After` asks for. The status counts, whatever
    /// becomes of the body.
    Status(u64, u16, Duration),
    /// The attempt with this id, whose status was reported before, has ended with this body.
    Body(u64, Body),
    /// An entry for the trace.
    Record(What),
    /// The attempt with this id has ended before anything was sent, and why.
    Unsent(u64, String),
    /// The attempt with this id was not sent, since the function for its headers has failed.
    NoHeaders(u64),
    /// The response headers to store in the outcome of the attempt with this id. They are reported before the attempt ends.
    #[doc(hidden)]
    Headers(u64, BTreeMap<String, String>),
}

/// The body of a response.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Body {
    /// A text.
    Text(String),
    /// A body that is not text, with the reason if decoding was tried and has failed.
    Bytes(Vec<u8>, Option<String>),
    /// There is no body that could be stored, for this reason.
    Missing(String),
    /// The body did not arrive whole, for this reason. A repeat of the request may bring it.
    BrokenOff(String),
}

/// A response of an external service.
#[derive(Debug, Clone)]
pub struct Reply {
    /// The HTTP status.
    pub status: u16,
    /// The body.
    pub body: String,
    /// The header `Retry-After`.
    pub retry_after: Duration,
}

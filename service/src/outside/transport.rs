//! What a courier hands to the network, and what it hears from there.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dacapo_core::{Event, Now, Timestamp, call::CallRequest, trace::What};

use super::HeaderNames;

/// How requests reach an outside: over HTTP, or in a simulation.
pub trait Transport: Clone + Send + 'static {
    /// Begins an attempt.
    fn send(&mut self, now: Now, attempt: Attempt);
    /// The next thing that has happened by now.
    fn poll(&mut self, now: Now) -> Option<Heard>;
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
    /// Unique in the life of the courier.
    pub id: u64,
    /// Within its call, from 1.
    pub number: u32,
    /// The event that asks for the call.
    pub event: Arc<Event>,
    /// What is sent.
    pub request: CallRequest,
    /// A later answer is not wanted.
    pub timeout: Duration,
    /// Which header carries its key, and which of the response's are wanted.
    #[doc(hidden)]
    pub header_names: Arc<HeaderNames>,
}

/// What a [`Transport`] tells.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Heard {
    /// The attempt with this id has ended: its answer, or why there is none.
    Ended(u64, Result<Reply, String>),
    /// The attempt with this id has its status, and the pause that `Retry-After` asks for. The status counts, whatever
    /// becomes of the body.
    Status(u64, u16, Duration),
    /// That attempt has ended with this body.
    Body(u64, Body),
    /// For the trace.
    Record(What),
    /// The attempt with this id has ended before anything was sent, and why.
    Unsent(u64, String),
    /// The attempt with this id was not sent, since the function for its headers has failed.
    NoHeaders(u64),
    /// The outcome of the attempt with this id keeps these headers. They are told before it ends.
    #[doc(hidden)]
    Headers(u64, BTreeMap<String, String>),
}

/// What came behind a status.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Body {
    /// A text.
    Text(String),
    /// No text; with the reason, if it was meant to be decoded.
    Bytes(Vec<u8>, Option<String>),
    /// Nothing that could be kept, and why.
    Missing(String),
    /// It did not arrive whole, and why. A repeat of the request may bring it.
    BrokenOff(String),
}

/// An answer of an outside.
#[derive(Debug, Clone)]
pub struct Reply {
    /// The HTTP status.
    pub status: u16,
    /// The body.
    pub body: String,
    /// The header `Retry-After`.
    pub retry_after: Duration,
}

//! What goes into an instance and what comes out of it, and the trait by which drivers and engines hold one.

use std::fmt;

use dacapo_core::{
    Now, Position, ServiceName, Timestamp,
    trace::What,
    wire::{FromBus, ToBus},
};

use crate::{
    service::{Request, Response, Route},
    timer::Timer,
};

/// What happened to an instance.
#[derive(Debug, Clone, PartialEq)]
pub enum Input {
    /// The process has started.
    Started,
    /// The connection that [`Output::Connect`] asked for is open.
    Connected,
    /// A frame came.
    Frame(FromBus),
    /// The connection could not be opened, or has ended. It is not sent for one that [`Output::Close`] has closed.
    Disconnected,
    /// A request came from outside.
    Request {
        /// Its number, never used twice in an instance's life.
        id: u64,
        /// The request.
        request: Request,
    },
    /// The caller of a request has disconnected.
    RequestGone {
        /// Its number.
        id: u64,
    },
    /// The process is asked to end: finish the open requests, say `bye`, then [`Output::Exit`]. Asked again, it ends at once.
    Shutdown,
    /// The time of `poll_timeout` has come.
    Timeout,
}

/// What an instance wants done, in this order.
#[derive(Debug, Clone, PartialEq)]
pub enum Output {
    /// Open a connection to the bus. Answered by [`Input::Connected`] or [`Input::Disconnected`].
    Connect,
    /// Send a frame.
    Send(ToBus),
    /// Close the connection; nothing more of it is wanted.
    Close,
    /// Answer a request.
    Respond {
        /// Its number.
        id: u64,
        /// The answer.
        response: Response,
        /// Whether the answer is the stored one of an earlier copy of the request.
        is_repeat: bool,
    },
    /// A record for the trace; only if the configuration asks for them.
    Record(What),
    /// The process may end.
    Exit,
}

/// How far an instance has read the log that its requests wait for.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct CatchingUp {
    /// It has read up to here.
    pub position: Position,
    /// The log goes at least so far.
    pub end: Position,
    /// It had reached the end before, and reads the log again because a person was forgotten.
    pub(crate) is_repeat: bool,
}

impl fmt::Display for CatchingUp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the instance reads the log, and is at position {} of {}", self.position, self.end)
    }
}

/// An instance of any service, as drivers and engines hold it.
pub trait Machine: Send {
    /// Takes one input. Drain [`poll_output`](Self::poll_output) afterwards.
    fn handle_input(&mut self, now: Now, input: Input);
    /// The next output, in order.
    fn poll_output(&mut self) -> Option<Output>;
    /// When [`Input::Timeout`] is due.
    fn poll_timeout(&self) -> Option<Timestamp>;
    /// The routes that [`Input::Request`] may name.
    fn routes(&self) -> Vec<Route>;
    /// The timers that it runs.
    fn timers(&self) -> Vec<Timer> {
        Vec::new()
    }
    /// The outsides that it asks calls of. Each needs a [`Courier`](crate::outside::Courier).
    fn outsides(&self) -> Vec<ServiceName> {
        Vec::new()
    }
    /// [How long](crate::Service::key_lifetime) this outside remembers an idempotency key. `None` if the service has not said.
    fn key_lifetime(&self, outside: &ServiceName) -> Option<std::time::Duration> {
        let _ = outside;
        None
    }
    /// [Whether](crate::Service::holds_unauthorized) a call to this outside that gets 401 is held.
    #[doc(hidden)]
    fn holds_unauthorized(&self, outside: &ServiceName) -> bool {
        let _ = outside;
        true
    }
    /// The headers that it names for this outside.
    #[doc(hidden)]
    fn header_names(&self, outside: &ServiceName) -> crate::outside::HeaderNames {
        let _ = outside;
        crate::outside::HeaderNames::default()
    }
    /// Returns the number that identifies this run of the instance's process.
    fn incarnation(&self) -> u64;
    /// Its progress, while its view has not reached the end of the log.
    #[doc(hidden)]
    fn catching_up(&self) -> Option<CatchingUp> {
        None
    }
    /// How often it has found that the log was replaced, by a restored backup or another store.
    fn logs_replaced(&self) -> u64 {
        0
    }
    /// Why its [personal fields](crate::Service::personal) are not declared, from the bus's `welcome` until they are.
    fn undeclared(&self) -> Option<&str> {
        None
    }
    /// Why it has output [`Output::Exit`] without being asked to end.
    fn failure(&self) -> Option<crate::outside::BusTooOld> {
        None
    }
    /// The names of its timers whose ticks do not get their work done, each with the reason.
    fn failing_timers(&self) -> Vec<(&'static str, String)> {
        Vec::new()
    }
    /// On which keys its service knows and folds which types.
    #[doc(hidden)]
    fn known_types(&self) -> crate::KnownTypes {
        crate::KnownTypes::default()
    }
    /// Whether its service declares [personal fields](crate::Service::personal).
    fn has_personal_fields(&self) -> bool {
        false
    }
    /// Whether it runs [read models](crate::read_model).
    #[doc(hidden)]
    fn has_read_models(&self) -> bool {
        false
    }
    /// Why the rows of one of its read models are not current.
    #[doc(hidden)]
    fn stale_read_model(&self) -> Option<String> {
        None
    }

    /// Whether a read model fails, and is not merely behind.
    #[doc(hidden)]
    fn has_failing_read_model(&self) -> bool {
        false
    }
    /// Says where its read models keep their files. Drivers call this before [`Input::Started`].
    #[doc(hidden)]
    fn keep_data_in(&mut self, _directory: &crate::read_model::DataDirectory) {}
    /// Lets it ask the bus for [early deliveries](dacapo_core::wire::Capabilities::early), if it can take them.
    /// Drivers call this before [`Input::Started`].
    fn allow_early_deliveries(&mut self) {}
    /// Lets it record when it has obeyed a forgetting. The simulator calls this for plans that forget persons.
    #[doc(hidden)]
    fn record_forgettings(&mut self) {}
    /// Lets a traced instance record the time of each request, as all others do. That changes a fingerprint, so the simulator
    /// calls this only for runs with rules.
    #[doc(hidden)]
    fn record_times(&mut self) {}
    /// Lets a panic in the service's code fail only its request or its key. Drivers call this before [`Input::Started`],
    /// except in simulations.
    #[doc(hidden)]
    fn catch_panics(&mut self) {}
    /// Gives the trace and the credentials of a request. Drivers call this just before its [`Input::Request`].
    #[doc(hidden)]
    fn note_headers(&mut self, _id: u64, _headers: super::RequestHeaders) {}
    /// Panics if the machine has broken one of its own rules.
    fn check_invariants(&self);
    /// A digest of the state, without absolute time.
    fn digest(&self) -> u64;
    /// A copy, for engines that branch.
    fn boxed_clone(&self) -> Box<dyn Machine>;
}

//! The `Service` trait, which every service implements, and the types that its methods use.

use std::{collections::BTreeMap, fmt, hash::Hash};

use dacapo_core::{
    Data, Event, EventType, Key, NameError, NewEvent, Position, ServiceName, Version, digest::checksum, wire::Start,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

pub use crate::instance::Context;
use crate::{
    form::Unreadable,
    known_types::KnownTypes,
    timer::{Tick, Timer},
};

/// What [`Service::key_lifetime`] returns unless it is implemented. No service states this time.
pub(crate) const KEY_LIFETIME_UNSTATED: std::time::Duration = std::time::Duration::new(u64::MAX, 1);

/// An event-sourced service: a fold over each key's events, and decisions taken on the folded states.
///
/// [`Typed`](crate::typed::Typed) implements it from enums and functions, which the compiler can check. Prefer that.
///
/// | to | write |
/// |---|---|
/// | have a state for each key | [`name`](Self::name), [`types`](Self::types), [`apply`](Self::apply): required of every service |
/// | read events as older releases wrote them, and refuse what cannot be read | [`form`](Self::form) |
/// | react to events | [`handle`](Self::handle) |
/// | answer HTTP requests | [`routes`](Self::routes) and [`request`](Self::request) |
/// | do something when a key is due | [`handle`](Self::handle), for an event of [`Context::schedule`] |
/// | do something at intervals | [`timers`](Self::timers) and [`tick`](Self::tick) |
/// | call other systems over HTTP | [`outsides`](Self::outsides); ask with [`Context::call`], or await with [`Context::flow`] |
/// | answer questions over many keys | [`view_types`](Self::view_types) and [`contribute`](Self::contribute); read it with [`Context::view`] |
/// | decide again when an event of a request was inconsistent | [`hears_of`](Self::hears_of) and [`inconsistent`](Self::inconsistent) |
///
/// `apply` is the only method that changes a state. It gets the events of that key alone, and cannot fail.
///
/// `handle` and `request` read states of any keys, and emit events. They must have no other effect, because they may
/// run several times before their events are in the log. The versions that they read become expectations and guards: if
/// such a key has a new event of the service's types, nothing is written, and the method runs again on the new state.
///
/// A panic in `handle`, `request` or `tick` counts as their error. One in `apply`, `form` or `contribute` makes the event
/// unreadable, as an error of [`form`](Self::form) does. A simulation fails for every panic.
///
/// All other methods have defaults that fit nearly every service. [`start`](Self::start) and [`code`](Self::code) are
/// settings. Those from [`follow`](Self::follow) on are for services that keep data of their own outside of the log,
/// such as scripts in Lua and the page of the example bank.
pub trait Service: Clone + Send + Sync + 'static {
    /// The state of one key.
    type State: Clone + Default + fmt::Debug + Hash + Serialize + DeserializeOwned + Send + Sync + 'static;

    /// The service's name.
    fn name(&self) -> ServiceName;

    /// The event types that the service takes: their events are delivered to it, and folded into its states.
    fn types(&self) -> Vec<EventType>;

    /// Converts an event's data to its current form, or says why it cannot be read. All other methods see the result. It must
    /// depend on the event alone, and pass unknown types through unchanged. See [`strictly`](crate::form::strictly).
    ///
    /// An error stops the event's key in this service: its deliveries fail, and so does whatever reads its state. That
    /// ends when a release reads the event, or an administrator skips it.
    fn form(&self, event: &Event) -> Result<Data, String> {
        Ok(event.data.clone())
    }

    /// Folds one event into its key's state.
    fn apply(&self, key: &Key, state: &mut Self::State, event: &Event);

    /// Handles a delivered event: reads states, emits events. An error is a nack.
    fn handle(&self, event: &Event, context: &mut Context<'_, Self::State>) -> Result<(), Interrupt> {
        let _ = (event, context);
        Ok(())
    }

    /// The HTTP routes.
    fn routes(&self) -> Vec<Route> {
        Vec::new()
    }

    /// Answers a request on one of the routes: reads states and views, may emit events. The answer is sent when these
    /// are in the log. What is emitted beside a status of 400 or more is dropped: a refusal changes nothing.
    fn request(&self, request: &Request, context: &mut Context<'_, Self::State>) -> Result<Response, Interrupt> {
        let _ = (request, context);
        Ok(Response::error(404, "there is no such route"))
    }

    /// Fields of requests that are never recorded, besides those whose names suggest a password, a token, a cookie or the like.
    fn secrets(&self) -> Vec<String> {
        Vec::new()
    }

    /// The timers.
    fn timers(&self) -> Vec<Timer> {
        Vec::new()
    }

    /// Does the work of a timer's interval: reads states and views, may emit events. Each instance may call it, and what
    /// one of them emits takes effect. After an error, which is logged and reported, it is tried again within its interval.
    ///
    /// A tick is one commit. For work that is due for many keys, use [`Context::schedule`].
    fn tick(&self, tick: &Tick<'_>, context: &mut Context<'_, Self::State>) -> Result<(), Interrupt> {
        let _ = context;
        Err(Interrupt::Failed(format!("the timer {} has nothing to call; implement `tick`", tick.timer)))
    }

    /// The names of the external services that it calls, such as `payments`. Their addresses are given when it is run.
    fn outsides(&self) -> Vec<ServiceName> {
        Vec::new()
    }

    /// How long this outside remembers an idempotency key, such as a day. After that, a call that may have taken effect is not
    /// sent again under its key, and ends as [unknown](crate::outside::Effect::Unknown). `None` means for ever.
    ///
    /// A service with outsides must implement this. Until it does, such calls are held, and a simulation does not start.
    fn key_lifetime(&self, outside: &ServiceName) -> Option<std::time::Duration> {
        let _ = outside;
        Some(KEY_LIFETIME_UNSTATED)
    }

    /// Whether a call that this outside answers with 401 is retried until the credentials work, as it is by default.
    /// Otherwise that status is its outcome.
    fn holds_unauthorized(&self, outside: &ServiceName) -> bool {
        let _ = outside;
        true
    }

    /// The header in which this outside takes the idempotency key, such as `PayPal-Request-Id`. The default is `Idempotency-Key`.
    fn key_header(&self, outside: &ServiceName) -> Option<String> {
        let _ = outside;
        None
    }

    /// The headers of this outside's responses that [an outcome keeps](crate::outside::Outcome::headers), up to eight.
    /// They stay in the log. By default none is kept.
    fn response_headers(&self, outside: &ServiceName) -> Vec<String> {
        let _ = outside;
        Vec::new()
    }

    /// The fields of events that are personal, so that `dacapo forget` can delete them. An instance declares them before
    /// it does anything else.
    fn personal(&self) -> Vec<dacapo_core::personal::Rule> {
        Vec::new()
    }

    /// The types that feed the view; empty: the service has no view.
    fn view_types(&self) -> Vec<EventType> {
        Vec::new()
    }

    /// What an event contributes to the view: its key's contribution under a gathering key, replacing the former one.
    fn contribute(&self, event: &Event) -> Option<Contribution> {
        let _ = event;
        None
    }

    /// Its [read models](crate::read_model), which [`Context::read_model`] queries.
    fn read_models(&self) -> Vec<crate::read_model::AnyReadModel> {
        Vec::new()
    }

    /// Whether [`inconsistent`](Self::inconsistent) is called when a request emitted an event of this type and the bus
    /// refused it as inconsistent. If not, the request runs again on the new states.
    fn hears_of(&self, event_type: &EventType) -> bool {
        let _ = event_type;
        false
    }

    /// Called when the events of a request were refused as inconsistent; see [`hears_of`](Self::hears_of). It may decide
    /// again, and emit the same events. When they are in the log, the request gets the answer that its route returned.
    /// Otherwise that answer would be false, so what this has emitted is dropped, and the request runs again.
    fn inconsistent(
        &self,
        inconsistent: &Inconsistent<'_>,
        context: &mut Context<'_, Self::State>,
    ) -> Result<(), Interrupt> {
        let _ = (inconsistent, context);
        Ok(())
    }

    /// The types that it takes instead of those of a former release, such as
    /// `Instead::of("orders.v2.Placed", "orders.v1.Placed")`. An event is not delivered if the service has completed the
    /// old type's event of the same cause. The first instance that says so moves the service, and ends the former release.
    fn instead(&self) -> Vec<crate::Instead> {
        Vec::new()
    }

    /// The types that former releases took, and whose events are left out of the states on purpose. A key with any other
    /// type that this release has dropped is refused.
    fn retired(&self) -> Vec<EventType> {
        Vec::new()
    }

    /// Which types the service knows and folds, and on which keys.
    #[doc(hidden)]
    fn known_types(&self) -> KnownTypes {
        KnownTypes::of(self, if size_of::<Self::State>() == 0 { Vec::new() } else { self.types() })
    }

    /// Where in the log the service begins when it registers for the first time. From the beginning, its calls for old events
    /// are held until an operator decides.
    fn start(&self) -> Start {
        Start::Beginning
    }

    /// Whether it has chosen its start, so that no such call is held.
    #[doc(hidden)]
    fn is_start_stated(&self) -> bool {
        self.start() != Start::Beginning
    }

    /// Whether the bus retries the keys that failures of its handlers have parked, so that an outage ends by itself, as it
    /// does by default. Otherwise they wait for `dacapo retry`.
    ///
    /// The bus tries one of them from time to time, and all others when that works. So skip an event that must never be
    /// handled *before* you deploy a handler that can.
    fn retries_parked(&self) -> bool {
        true
    }

    /// A number to raise when `apply` or `form` changes: the simulator does not compare states that were folded by
    /// different code.
    fn code(&self) -> u32 {
        1
    }

    // From here on: for services that keep data of their own outside of the log.

    /// Takes an event of the view's types, in the order of the log, for a service that keeps a view of its own. Returns
    /// a digest of what has changed, for the trace. Called once for each position after [`followed`](Self::followed),
    /// besides [`contribute`](Self::contribute).
    fn follow(&self, event: &Event) -> Option<u64> {
        let _ = event;
        None
    }

    /// Like `follow`, but also gets the event as it is stored. A service that converts forms and has a
    /// [`checkpoint`](Self::checkpoint) needs this, since the checkpoint must be of the stored event.
    fn follow_stored(&self, event: &Event, stored: &Event) -> Option<u64> {
        let _ = stored;
        self.follow(event)
    }

    /// Drops what a state only keeps to save work. It is called from time to time for states that no open step needs.
    #[doc(hidden)]
    fn trim(&self, state: &mut Self::State) {
        let _ = state;
    }

    /// Whether an event of this type is applied to its key's state as soon as it is followed, if that state is in memory and
    /// has all earlier events. It is for a service whose `apply` can use what `follow` has just computed.
    fn applies_when_followed(&self, event_type: &EventType) -> bool {
        let _ = event_type;
        false
    }

    /// Called in the place of [`follow`](Self::follow) for an event that [`form`](Self::form) does not read.
    fn cannot_follow(&self, event: &Event, why: &Unreadable) {
        let _ = (event, why);
    }

    /// The position up to which the service had followed the log before this process started.
    fn followed(&self) -> Position {
        Position::ZERO
    }

    /// The event at [`followed`](Self::followed), for a service that keeps its view over restarts. If the log has
    /// another event at that position, or none, the log was replaced. Without a checkpoint, this is not checked.
    fn checkpoint(&self) -> Option<Checkpoint> {
        None
    }

    /// The view has reached the end of the log, for the first time since the start of the process or since the log was
    /// replaced: everything up to `position` was followed.
    fn caught_up(&self, position: Position) {
        let _ = position;
    }

    /// The log was replaced: a backup was restored, or the store was exchanged. Drop what was gathered from the former
    /// log. The present one is followed from its beginning, so [`followed`](Self::followed) has to return
    /// [`Position::ZERO`] from now on.
    fn log_replaced(&self) {}

    /// A person was forgotten, and the view takes a type with personal fields. Drop what was gathered: the log is followed
    /// again, as after [`log_replaced`](Self::log_replaced).
    fn values_forgotten(&self) {
        self.log_replaced();
    }

    /// Called after a person was forgotten. Returns whether it is enough to follow `keys` again. Their events up to the view's
    /// position then go to [`refold`](Self::refold) and [`contribute`](Self::contribute). If this method or one of the next two
    /// returns `false`, [`values_forgotten`](Self::values_forgotten) is called.
    #[doc(hidden)]
    fn begin_refolding(&self, keys: &std::collections::BTreeSet<Key>) -> bool {
        let _ = keys;
        false
    }

    /// Takes the next event of one of the refolded keys, in its current form and as it is stored.
    #[doc(hidden)]
    fn refold(&self, event: &Event, stored: &Event) -> bool {
        let _ = (event, stored);
        true
    }

    /// Called when all events of the refolded keys have been taken.
    #[doc(hidden)]
    fn end_refolding(&self) -> bool {
        true
    }

    /// Called when the completion of a handled event is committed.
    fn settled(&self, position: Position) {
        let _ = position;
    }
}

/// An event that a service keeps, to find out after a restart whether the log was replaced. If the log still has the
/// event at its position, it is the same log up to there.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Checkpoint {
    /// Its position.
    pub position: Position,
    /// Its key.
    pub key: Key,
    /// Its version.
    pub version: Version,
    /// The [`checksum`] of the whole event.
    pub checksum: u64,
}

impl Checkpoint {
    /// The checkpoint at this event.
    pub fn of(event: &Event) -> Self {
        Self { position: event.position, key: event.key.clone(), version: event.version, checksum: checksum(event) }
    }
}

/// Events of a request that the bus refused, all of them, because one of their keys had a newer version than the request had read.
#[derive(Debug)]
pub struct Inconsistent<'a> {
    /// The request.
    pub request: &'a Request,
    /// What it emitted.
    pub events: &'a [NewEvent],
}

/// What one source key contributes to what is gathered under another.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Contribution {
    /// The key under which it is gathered, such as a user's. The source key is the event's, such as an account's.
    pub gather: Key,
    /// The contribution as JSON text; it replaces the source key's former one.
    pub value: String,
}

/// Why a handler ended early. Propagate it with `?`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Interrupt {
    /// A state is not in memory yet. The instance fetches it and runs the handler again.
    Missing(Key),
    /// A key's events are not in memory yet. The instance fetches them and runs the handler again.
    Unread(Key),
    /// The view is behind a state that was read with it. The instance waits for the view and runs the handler again.
    Behind,
    /// The handler failed. A delivery is nacked with this reason; a request is answered with 500.
    Failed(String),
}

/// For logs. A handler returns the value itself.
impl fmt::Display for Interrupt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing(key) => write!(f, "the state of {key} is not at hand yet"),
            Self::Unread(key) => write!(f, "the events of {key} are not at hand yet"),
            Self::Behind => f.write_str("the view has not come as far as a state that was read with it"),
            Self::Failed(reason) => f.write_str(reason),
        }
    }
}

impl Interrupt {
    /// The handler failed because of this error, with what caused it.
    pub fn failed(error: &dyn std::error::Error) -> Self {
        let mut reason = error.to_string();
        let mut source = error.source();
        while let Some(cause) = source {
            let cause_text = cause.to_string();
            // Many errors already include their cause in their own message.
            if !reason.contains(&cause_text) {
                reason = format!("{reason}: {cause_text}");
            }
            source = cause.source();
        }
        Self::Failed(reason)
    }
}

/// Lets `?` turn errors into [`Interrupt::Failed`]. For an error of your own, write the same `impl`, or use
/// [`Interrupt::failed`].
macro_rules! failures {
    ($($error:ty),* $(,)?) => {$(
        impl From<$error> for Interrupt {
            fn from(error: $error) -> Self {
                Self::failed(&error)
            }
        }
    )*};
}

// A blanket `impl` would conflict with those that services have for their own errors.
failures! {
    serde_json::Error,
    NameError,
    fmt::Error,
    std::io::Error,
    std::num::ParseFloatError,
    std::num::ParseIntError,
    std::num::TryFromIntError,
    std::str::ParseBoolError,
    std::str::Utf8Error,
    std::string::FromUtf8Error,
    std::time::SystemTimeError,
}

impl From<Box<dyn std::error::Error + Send + Sync>> for Interrupt {
    fn from(error: Box<dyn std::error::Error + Send + Sync>) -> Self {
        Self::failed(&*error)
    }
}

impl From<Box<dyn std::error::Error>> for Interrupt {
    fn from(error: Box<dyn std::error::Error>) -> Self {
        Self::failed(&*error)
    }
}

impl From<anyhow::Error> for Interrupt {
    fn from(error: anyhow::Error) -> Self {
        Self::failed(error.as_ref())
    }
}

/// A fault that a simulator injects into a handler call; see [`InstanceConfig::handler_faults`](crate::InstanceConfig).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HandlerFault {
    /// It fails with this reason.
    Fail(String),
}

/// An HTTP method. The ids of requests hash the index of a variant, so a new one goes last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
#[expect(missing_docs, reason = "they are HTTP's own")]
pub enum Method {
    Get,
    Post,
    Put,
    Delete,
    Patch,
}

impl Method {
    /// Its name in HTTP, such as `GET`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Get => "GET",
            Self::Post => "POST",
            Self::Put => "PUT",
            Self::Delete => "DELETE",
            Self::Patch => "PATCH",
        }
    }
}

/// A route of a service: `GET /accounts/{id}`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Route {
    /// The method.
    pub method: Method,
    /// The path; `{name}` stands for one segment, and a last `{*name}` for all that follow.
    pub path: &'static str,
}

impl Route {
    /// A `PATCH` route.
    pub fn patch(path: &str) -> Self {
        Self { method: Method::Patch, path: crate::intern::intern(path) }
    }
}

/// Writes `GET /accounts/{id}`.
impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method.as_str(), self.path)
    }
}

/// Who sends a request. Each caller has their own idempotency keys. The name stays in the log: use an id, not an e-mail address.
///
/// | where the route runs | the caller is |
/// |---|---|
/// | in your own router | what your middleware has put into the request's extensions |
/// | on the runner's own port | the header `Caller`, unchecked |
/// | in a simulation | `customer-0`, `customer-1` and so on |
/// | in a fixture | what [`Fixture::caller`](crate::fixture::Fixture::caller) has named |
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Caller(pub String);

/// A request from outside, after routing.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Request {
    /// The method.
    pub method: Method,
    /// The route's path, as in [`Route`].
    pub route: &'static str,
    /// The values of the path's `{…}` segments, and the query's fields. Those of an axum `nest` keep the braces of their names.
    pub parameters: BTreeMap<String, String>,
    /// The `Idempotency-Key` header: the request may be repeated with it, and takes effect once.
    /// Required of a request that emits events; its scope is (service, route, caller).
    pub idempotency_key: Option<String>,
    /// Who asks (the `Caller` header), for the scope of the idempotency key.
    pub caller: Option<String>,
    /// Read your writes: views must have seen this position of the log (the `Dacapo-Position` header).
    pub at_least: Option<Position>,
    /// The body.
    pub body: String,
}

impl Request {
    /// Returns the route that the request has matched.
    pub(crate) fn matched_route(&self) -> Route {
        Route { method: self.method, path: self.route }
    }

    /// A parameter of the path or query, or the empty text. The path includes that of an axum `nest` around the route.
    pub fn parameter(&self, name: &str) -> &str {
        let of_nest = || self.parameters.get(&crate::driver::routing::nested_name(name));
        self.parameters.get(name).or_else(of_nest).map_or("", String::as_str)
    }
}

/// The answer to a [`Request`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Response {
    /// The HTTP status.
    pub status: u16,
    /// JSON.
    pub body: String,
    /// Where the events that the request emitted end in the log; the machine sets it. HTTP carries it as the
    /// `Dacapo-Position` header, which a later request may send to read its own writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<Position>,
}

impl Response {
    /// An answer with a JSON body.
    pub fn json<T: Serialize + ?Sized>(status: u16, body: &T) -> Self {
        Self { status, body: Data::of(body).as_str().to_owned(), position: None }
    }

    /// An error, as `{"error": sentence}`.
    pub fn error(status: u16, sentence: &str) -> Self {
        Self::json(status, &BTreeMap::from([("error", sentence)]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_other_libraries_fail_a_handler_with_all_that_they_say() {
        #[derive(Debug, thiserror::Error)]
        #[error("the rate cannot be read")]
        struct Rate(#[source] std::num::ParseIntError);

        fn handle(text: &str) -> Result<u32, Interrupt> {
            text.parse().map_err(|error| Interrupt::failed(&Rate(error)))
        }
        assert_eq!(handle("7"), Ok(7));
        let failed = handle("x").expect_err("is no number");
        assert_eq!(failed.to_string(), "the rate cannot be read: invalid digit found in string");
    }
}

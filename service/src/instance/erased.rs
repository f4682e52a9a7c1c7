//! Type-erased wrappers of a service and its states.
//!
//! The instance machine uses only these, so it is compiled once, in this crate and with this crate's optimisation level.
//! The crate of a service compiles only its own functions, and the calls below that lead to them.

use std::{
    any::Any,
    collections::BTreeSet,
    hash::{Hash, Hasher},
    time::Duration,
};

use dacapo_core::{Data, Event, EventType, Key, Position, ServiceName, personal::Rule, wire::Start};
use serde::{Serialize, Serializer, ser::Error as _};

use super::context::AnyContext;
use crate::{
    Checkpoint, Contribution, Inconsistent, Instead, Interrupt, KnownTypes, Request, Response, Route, Service, Tick,
    Timer, form::Unreadable, read_model::AnyReadModel,
};

/// The [state](Service::State) of any service.
pub(super) trait AnyState: Any + Send + Sync {
    fn boxed_clone(&self) -> Box<dyn AnyState>;
    fn feed(&self, hasher: &mut dyn Hasher);
    fn to_json(&self) -> serde_json::Result<String>;
}

/// Wraps a state, so that a `Box` of it does not implement `AnyState` too.
struct ErasedState<State>(State);

impl<State: Clone + Hash + Serialize + Send + Sync + 'static> AnyState for ErasedState<State> {
    fn boxed_clone(&self) -> Box<dyn AnyState> {
        Box::new(Self(self.0.clone()))
    }

    fn feed(&self, mut hasher: &mut dyn Hasher) {
        self.0.hash(&mut hasher);
    }

    fn to_json(&self) -> serde_json::Result<String> {
        serde_json::to_string(&self.0)
    }
}

const OF_ITS_SERVICE: &str = "an instance has only states of its own service";

/// Downcasts a state to its type.
pub(super) fn downcast<State: 'static>(state: &dyn AnyState) -> &State {
    &(state as &dyn Any).downcast_ref::<ErasedState<State>>().expect(OF_ITS_SERVICE).0
}

fn downcast_mut<State: 'static>(state: &mut dyn AnyState) -> &mut State {
    &mut (state as &mut dyn Any).downcast_mut::<ErasedState<State>>().expect(OF_ITS_SERVICE).0
}

impl Clone for Box<dyn AnyState> {
    fn clone(&self) -> Self {
        self.boxed_clone()
    }
}

/// The hash is that of the state itself, since fingerprints depend on it.
impl Hash for dyn AnyState {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.feed(hasher);
    }
}

impl Serialize for dyn AnyState {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_json().and_then(Data::from_text).map_err(S::Error::custom)?.serialize(serializer)
    }
}

/// Creates the state of a key without events.
pub(super) type NewState = fn() -> Box<dyn AnyState>;

/// Wraps a service, so that the service itself does not have each method twice, from `Service` and `AnyService`.
pub(super) struct ErasedService<S>(pub(super) S);

/// Declares `AnyService`. Each listed method calls the method of [`Service`] with the same name.
macro_rules! any_service {
    ($(fn $method:ident($($name:ident: $type:ty),*) $(-> $result:ty)?;)+) => {
        /// Any [`Service`].
        pub(super) trait AnyService: Any + Send + Sync {
            $(fn $method(&self, $($name: $type),*) $(-> $result)?;)+
            fn apply(&self, key: &Key, state: &mut dyn AnyState, event: &Event);
            fn trim(&self, state: &mut dyn AnyState);
            fn handle(&self, event: &Event, context: &mut AnyContext<'_>) -> Result<(), Interrupt>;
            fn request(&self, request: &Request, context: &mut AnyContext<'_>) -> Result<Response, Interrupt>;
            fn tick(&self, tick: &Tick<'_>, context: &mut AnyContext<'_>) -> Result<(), Interrupt>;
            fn inconsistent(&self, refused: &Inconsistent<'_>, context: &mut AnyContext<'_>) -> Result<(), Interrupt>;
            fn new_state(&self) -> NewState;
            fn type_name(&self) -> &'static str;
            fn boxed_clone(&self) -> Box<dyn AnyService>;
        }

        impl<S: Service> AnyService for ErasedService<S> {
            $(fn $method(&self, $($name: $type),*) $(-> $result)? { self.0.$method($($name),*) })+

            fn apply(&self, key: &Key, state: &mut dyn AnyState, event: &Event) {
                self.0.apply(key, downcast_mut(state), event);
            }

            fn trim(&self, state: &mut dyn AnyState) {
                self.0.trim(downcast_mut(state));
            }

            fn handle(&self, event: &Event, context: &mut AnyContext<'_>) -> Result<(), Interrupt> {
                self.0.handle(event, &mut context.typed())
            }

            fn request(&self, request: &Request, context: &mut AnyContext<'_>) -> Result<Response, Interrupt> {
                self.0.request(request, &mut context.typed())
            }

            fn tick(&self, tick: &Tick<'_>, context: &mut AnyContext<'_>) -> Result<(), Interrupt> {
                self.0.tick(tick, &mut context.typed())
            }

            fn inconsistent(&self, refused: &Inconsistent<'_>, context: &mut AnyContext<'_>) -> Result<(), Interrupt> {
                self.0.inconsistent(refused, &mut context.typed())
            }

            fn new_state(&self) -> NewState {
                || Box::new(ErasedState(S::State::default()))
            }

            fn type_name(&self) -> &'static str {
                std::any::type_name::<S>()
            }

            fn boxed_clone(&self) -> Box<dyn AnyService> {
                Box::new(Self(self.0.clone()))
            }
        }
    };
}

any_service! {
    fn name() -> ServiceName;
    fn types() -> Vec<EventType>;
    fn form(event: &Event) -> Result<Data, String>;
    fn routes() -> Vec<Route>;
    fn secrets() -> Vec<String>;
    fn timers() -> Vec<Timer>;
    fn outsides() -> Vec<ServiceName>;
    fn key_lifetime(outside: &ServiceName) -> Option<Duration>;
    fn holds_unauthorized(outside: &ServiceName) -> bool;
    fn key_header(outside: &ServiceName) -> Option<String>;
    fn response_headers(outside: &ServiceName) -> Vec<String>;
    fn personal() -> Vec<Rule>;
    fn view_types() -> Vec<EventType>;
    fn contribute(event: &Event) -> Option<Contribution>;
    fn read_models() -> Vec<AnyReadModel>;
    fn hears_of(event_type: &EventType) -> bool;
    fn instead() -> Vec<Instead>;
    fn known_types() -> KnownTypes;
    fn start() -> Start;
    fn is_start_stated() -> bool;
    fn retries_parked() -> bool;
    fn code() -> u32;
    fn follow_stored(event: &Event, stored: &Event) -> Option<u64>;
    fn applies_when_followed(event_type: &EventType) -> bool;
    fn cannot_follow(event: &Event, why: &Unreadable);
    fn followed() -> Position;
    fn checkpoint() -> Option<Checkpoint>;
    fn caught_up(position: Position);
    fn log_replaced();
    fn values_forgotten();
    fn begin_refolding(keys: &BTreeSet<Key>) -> bool;
    fn refold(event: &Event, stored: &Event) -> bool;
    fn end_refolding() -> bool;
    fn settled(position: Position);
}

impl Clone for Box<dyn AnyService> {
    fn clone(&self) -> Self {
        self.boxed_clone()
    }
}

impl dyn AnyService {
    /// Downcasts the service to its type.
    pub(super) fn typed<S: Service>(&self) -> &S {
        &(self as &dyn Any).downcast_ref::<ErasedService<S>>().expect("it was made of this type").0
    }

    pub(super) fn typed_mut<S: Service>(&mut self) -> &mut S {
        &mut (self as &mut dyn Any).downcast_mut::<ErasedService<S>>().expect("it was made of this type").0
    }
}

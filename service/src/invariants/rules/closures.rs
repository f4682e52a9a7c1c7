//! Rules in Rust: how they are declared, and what their closures receive.

use std::{any::Any, marker::PhantomData, rc::Rc, sync::Arc};

use dacapo_core::{EventType, Key, WallTime};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

use super::{
    RoutePattern, Rule, RuleRequest, RuleResult, States,
    demand::{TodaysForm, todays_form},
    request::at_caller,
};
use crate::{
    Request,
    driver::routing::nearest_method,
    invariants::{Invariant, Objection, Observed, names::NamedType, observed::line_of_caller},
    typed::{Events, Folded, Folds, FromRequest, Id, Path, Seal, Stop, TypeName, Variant, short_name},
};

/// The states of all ids of a fold, as a rule reads them. `S` is the state of that fold.
pub struct RuleStates<'a, S> {
    states: &'a dyn States,
    state: PhantomData<fn() -> S>,
}

impl<S: DeserializeOwned> RuleStates<'_, S> {
    /// Returns the state of an id. If the id has no event, the error is an unmet [need](RuleRequest::needs).
    #[track_caller]
    pub fn get(&self, id: impl RuleId) -> RuleResult<S> {
        self.read_part(self.text_of(&id), |state| Some(state)).map_err(at_caller())
    }
}

impl<S: Serialize + DeserializeOwned + 'static> RuleStates<'_, S> {
    /// Like [`get`](Self::get), for a large state. On a real log it makes no copy, so the rule costs only what it touches.
    #[track_caller]
    pub fn get_shared(&self, id: impl RuleId) -> RuleResult<Rc<S>> {
        let id = self.text_of(&id);
        let live = self.states.read_live(id, |state| Ok(Rc::new(S::deserialize(&*state.json())?)));
        let typed: Rc<dyn Any> = live.and_then(|live| live.ok_or_else(|| absent(id))).map_err(at_caller())?;
        Ok(typed.downcast().expect("this invariant has made it"))
    }
}

impl<E> RuleStates<'_, Folded<E>> {
    /// The entity of a key, in a fold that [`Invariant::of`] has made. If it has no event, this is an unmet
    /// [need](RuleRequest::needs).
    #[track_caller]
    pub fn entity<V: Events, const AT: usize>(&self, id: &Id<V>) -> RuleResult<E::Entity>
    where
        E: Folds<V, AT>,
    {
        self.read_part(id.key().as_str(), |state| state.get(short_name::<E::Entity>())).map_err(at_caller())
    }
}

impl<S> RuleStates<'_, S> {
    /// Declares that the route reads a view, or the handler a state without a guard. The ids that the rule reads from now on may
    /// then have any earlier state, except in a run's final reads. A real log has no earlier states, so violations are skipped.
    pub fn may_lag(&self) {
        self.states.may_lag();
    }

    /// Returns what `step.time()` was for the deciding route or handler. If that is not known, the rule has no verdict.
    pub fn time(&self) -> RuleResult<WallTime> {
        self.states.time()
    }

    fn text_of<'i>(&self, id: &'i impl RuleId) -> &'i str {
        if self.states.are_keys() { id.key(Seal) } else { id.text(Seal) }
    }

    /// Decodes the part of an id's state that `part_of` selects. If there is none, the error is an unmet need.
    fn read_part<T: DeserializeOwned>(&self, id: &str, part_of: fn(&Value) -> Option<&Value>) -> RuleResult<T> {
        let mut found = None;
        self.states.read(id, &mut |state| found = part_of(&state.json()).map(T::deserialize))?;
        Ok(found.ok_or_else(|| absent(id))??)
    }
}

fn absent(id: &str) -> Objection {
    Objection::unmet(None, &format!("{id} does not exist"))
}

impl<S: Serialize + DeserializeOwned + 'static> Invariant<S> {
    /// Judges each event of an enum by the states of all ids, as they were just before it.
    #[track_caller]
    pub fn rule<V: Events>(
        mut self,
        rule: impl Fn(&RuleStates<'_, S>, Id<V>, V) -> RuleResult + Send + Sync + 'static,
    ) -> Self {
        let function = move |states: &dyn States, event: &Observed<'_>| {
            let Some((id, event)) = event.read()? else { return Ok(()) };
            Objection::catch_panic(|| rule(&RuleStates { states, state: PhantomData }, id, event))
        };
        let (name, named) = (short_name::<V>().to_owned(), NamedType::variants_of::<V>().collect());
        self.common.rules.push(Rule::for_events(name, line_of_caller(), named, Arc::new(function)));
        self
    }

    /// Like [`rule`](Self::rule), for one type. The closure gets the event as it is stored, with its call.
    ///
    /// # Panics
    /// If the type is no valid name.
    #[track_caller]
    pub fn rule_on(
        mut self,
        event_type: impl Into<TypeName>,
        rule: impl Fn(&RuleStates<'_, S>, &Observed<'_>) -> RuleResult + Send + Sync + 'static,
    ) -> Self {
        let function = move |states: &dyn States, event: &Observed<'_>| {
            event.record_call_access();
            Objection::catch_panic(|| rule(&RuleStates { states, state: PhantomData }, event))
        };
        let named = NamedType::new(event_type);
        self.common.rules.push(Rule::for_events(
            named.name.to_string(),
            line_of_caller(),
            vec![named],
            Arc::new(function),
        ));
        self
    }

    /// Judges each request of a route, such as `POST /orders/{id}`, by the states just before its events.
    /// The closure says what the request needs, and what it must emit or show. Its last parameter has [its arguments](RuleArguments).
    ///
    /// ```
    /// # use dacapo_service::invariants::prelude::*;
    /// # #[derive(Serialize, Deserialize)]
    /// # enum ShelfEvent { Added(i64), Taken(i64) }
    /// # impl Events for ShelfEvent { const PREFIX: &str = "shelf-"; }
    /// # let shelves = Invariant::new("shelves", 0_i64).on_events(|_, _: ShelfEvent| Ok(()));
    /// let shelves = shelves
    ///     .route("POST /shelves/{id}/take", |states, request, (id, Json(count)): (Id<ShelfEvent>, Json<i64>)| {
    ///         request.needs_or(409, states.get(&id)? >= count, "there are not so many")?;
    ///         request.emits(&id, ShelfEvent::Taken(count))
    ///     })
    ///     .route("GET /shelves/{id}", |states, request, id: Id<ShelfEvent>| {
    ///         request.shows(json!({"count": states.get(&id)?}))
    ///     });
    /// ```
    ///
    /// # Panics
    /// If it is no route, has a rule already, or has another number of `{…}` than the arguments take.
    #[track_caller]
    pub fn route<A: RuleArguments>(
        mut self,
        route: &str,
        rule: impl Fn(&RuleStates<'_, S>, &RuleRequest<'_>, A) -> RuleResult + Send + Sync + 'static,
    ) -> Self {
        let pattern = match RoutePattern::parse(route) {
            Ok(pattern) => pattern,
            Err(reason) => panic!("{reason}"),
        };
        let (has, takes) = (pattern.placeholder_count(), A::PLACEHOLDERS);
        assert!(
            takes == 0 || takes == has,
            "{route} has {has} `{{…}}`, and its rule takes {takes}; give it one for each"
        );
        let is_first = !self.common.rules.iter().filter_map(Rule::route).any(|other| other.is_same(&pattern));
        assert!(is_first, "{} has two rules for {route}; combine them", self.common.name);
        let function = move |states: &dyn States, request: &RuleRequest<'_>| {
            let arguments = read_arguments(request)?;
            Objection::catch_panic(|| rule(&RuleStates { states, state: PhantomData }, request, arguments))
        };
        self.common.rules.push(Rule::for_route(pattern, line_of_caller(), Arc::new(function)));
        self
    }
}

/// Parses a rule's arguments as a typed route would. The placeholders get names that no field of a query is likely to have.
fn read_arguments<A: RuleArguments>(request: &RuleRequest<'_>) -> RuleResult<A> {
    let names: Vec<String> = (1..=request.ids.len()).map(|number| format!("{{{number}}}")).collect();
    let mut parameters = request.query.clone();
    parameters.extend(names.iter().cloned().zip(request.ids.iter().cloned()));
    let as_routed = Request {
        method: nearest_method(request.method),
        route: "/",
        parameters,
        idempotency_key: None,
        caller: request.caller.map(str::to_owned),
        at_least: None,
        body: if request.body.is_null() { String::new() } else { request.body.to_string() },
    };
    let arguments = A::read(&as_routed, &mut names.iter().map(String::as_str), Seal);
    arguments.map_err(|stop| Objection::unmet(None, &format!("a typed route would have it {stop}")))
}

/// The arguments of a rule of a route: `()`, one, or a tuple of up to six. It is sealed.
///
/// Each is [an argument of a typed route](FromRequest), such as an [`Id`] or a `Json`, or a `String` for the next `{…}`.
/// If one cannot be read, the request must get a 4xx.
pub trait RuleArguments: Sized + 'static {
    #[doc(hidden)]
    const PLACEHOLDERS: usize;

    #[doc(hidden)]
    fn read(request: &Request, path: &mut dyn Iterator<Item = &str>, _: Seal) -> Result<Self, Stop>;
}

impl<A: FromRequest + 'static> RuleArguments for A {
    const PLACEHOLDERS: usize = <A as FromRequest>::PLACEHOLDERS;

    fn read(request: &Request, path: &mut dyn Iterator<Item = &str>, _: Seal) -> Result<Self, Stop> {
        A::from_request(request, path, Seal)
    }
}

impl RuleArguments for String {
    const PLACEHOLDERS: usize = 1;

    fn read(request: &Request, path: &mut dyn Iterator<Item = &str>, _: Seal) -> Result<Self, Stop> {
        Ok(Path::from_request(request, path, Seal)?.0)
    }
}

macro_rules! tuple {
    ($($argument:ident)*) => {
        impl<$($argument: RuleArguments),*> RuleArguments for ($($argument,)*) {
            const PLACEHOLDERS: usize = 0 $(+ $argument::PLACEHOLDERS)*;

            #[allow(unused_variables, reason = "a rule may have no arguments")]
            fn read(request: &Request, path: &mut dyn Iterator<Item = &str>, _: Seal) -> Result<Self, Stop> {
                Ok(($($argument::read(request, path, Seal)?,)*))
            }
        }
    };
}

tuple!();
tuple!(A B);
tuple!(A B C);
tuple!(A B C D);
tuple!(A B C D E);
tuple!(A B C D E F);

/// How a rule names an id or a key: by a text, a [`Key`] or an [`Id`]. It is sealed.
///
/// An `Id` stands for its key. In a fold with `by`, `by_id` or `by_event`, the state of `order-7` is that of the id `7`.
pub trait RuleId {
    #[doc(hidden)]
    fn key(&self, _: Seal) -> &str;

    #[doc(hidden)]
    fn text(&self, _: Seal) -> &str {
        self.key(Seal)
    }
}

impl RuleId for str {
    fn key(&self, _: Seal) -> &str {
        self
    }
}

impl RuleId for String {
    fn key(&self, _: Seal) -> &str {
        self
    }
}

impl RuleId for Key {
    fn key(&self, _: Seal) -> &str {
        self.as_str()
    }
}

impl<V: Events> RuleId for Id<V> {
    fn key(&self, _: Seal) -> &str {
        Id::key(self).as_str()
    }

    fn text(&self, _: Seal) -> &str {
        self.as_str()
    }
}

impl<T: RuleId + ?Sized> RuleId for &T {
    fn key(&self, _: Seal) -> &str {
        T::key(self, Seal)
    }

    fn text(&self, _: Seal) -> &str {
        T::text(self, Seal)
    }
}

/// How a rule names a type of event: by a text, or by [`variant!`](crate::variant). It is sealed.
pub trait RuleType {
    #[doc(hidden)]
    fn event_type(&self, _: Seal) -> RuleResult<EventType>;

    #[doc(hidden)]
    fn todays_form(&self, _: Seal) -> Option<TodaysForm> {
        None
    }
}

impl RuleType for &str {
    fn event_type(&self, _: Seal) -> RuleResult<EventType> {
        EventType::new((*self).to_owned()).map_err(|error| Objection::mistake(error.to_string()))
    }
}

impl RuleType for &TypeName {
    fn event_type(&self, _: Seal) -> RuleResult<EventType> {
        let text: &str = self;
        text.event_type(Seal)
    }
}

impl<V: Events> RuleType for Variant<V> {
    fn event_type(&self, _: Seal) -> RuleResult<EventType> {
        Ok((*self).into())
    }

    fn todays_form(&self, _: Seal) -> Option<TodaysForm> {
        Some(todays_form::<V>)
    }
}

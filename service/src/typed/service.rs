//! A service that is put together from functions. A mistake in that panics at once, before the service runs.

use std::{any::TypeId, collections::BTreeMap, fmt, panic::Location, sync::Arc, time::Duration};

use dacapo_core::{
    Data, Event, EventType, Key, ServiceName, WallTime, finding::Source, invocation, personal::Rule, wire::Start,
};

use super::{Entities, Events, Folded, Id, RouteFn, Seal, Step, Stop, Subscriptions, Variant, View, step::Cause, view};
use crate::{
    Context, Contribution, Instead, Interrupt, Method, Request, Response, Route, Service, Tick, Timer,
    driver::routing::{placeholders, shape},
    read_model::{AnyReadModel, ReadModel, Storage},
};

type Function<E, C, In, Out> = Arc<dyn Fn(&mut Step<'_, '_, E, C>, &In) -> Result<Out, Stop> + Send + Sync>;

#[derive(Clone, Copy)]
pub(super) struct AnyView {
    pub(super) rows: TypeId,
    prefix: &'static str,
    contribute: fn(&Event) -> Option<Contribution>,
}

/// A [`Service`] with the [entities](Entities) `E` and the settings `C`. [The module](super) has an example.
///
/// It takes every type of the enums that its entities fold and that its handlers are given.
#[derive(Clone)]
#[must_use = "a service does nothing until it is run"]
pub struct Typed<E, C = ()> {
    pub(super) name: ServiceName,
    pub(super) settings: C,
    taken: Subscriptions,
    handlers: Vec<Function<E, C, Event, ()>>,
    routes: Vec<(Route, Function<E, C, Request, Response>)>,
    ticks: Vec<(Timer, Function<E, C, WallTime, ()>)>,
    viewed: Subscriptions,
    pub(super) views: Vec<AnyView>,
    read_models: Vec<AnyReadModel>,
    /// Each has the lifetime of its idempotency keys.
    outsides: BTreeMap<ServiceName, Option<Duration>>,
    personal: Vec<Rule>,
    secrets: Vec<String>,
    instead: Vec<Instead>,
    start: Start,
    retries_parked: bool,
    code: u32,
}

impl<E: Entities> Typed<E> {
    /// A service of this name that folds its entities, and does nothing else yet.
    #[track_caller]
    pub fn new(name: &str) -> Self {
        Self::with_settings(name, ())
    }
}

impl<E: Entities, C: Clone + Send + Sync + 'static> Typed<E, C> {
    /// A service whose functions read these values by [`Step::settings`]. They must not change while it runs.
    #[track_caller]
    pub fn with_settings(name: &str, settings: C) -> Self {
        let mut taken = Subscriptions::default();
        E::default().each(&mut |_, entity| entity.subscribe(&mut taken));
        Self {
            name: ServiceName::of(name),
            settings,
            taken,
            handlers: Vec::new(),
            routes: Vec::new(),
            ticks: Vec::new(),
            viewed: Subscriptions::default(),
            views: Vec::new(),
            read_models: Vec::new(),
            outsides: BTreeMap::new(),
            personal: Vec::new(),
            secrets: Vec::new(),
            instead: Vec::new(),
            start: Start::Beginning,
            retries_parked: false,
            code: 1,
        }
    }

    /// Handles the events `V`, whichever service has emitted them. Several handlers of one event run in turn, in one step.
    #[track_caller]
    pub fn on<V: Events>(
        self,
        handler: impl Fn(&mut Step<'_, '_, E, C>, Id<V>, V) -> Result<(), Stop> + Send + Sync + 'static,
    ) -> Self {
        self.handler(V::types(), handler)
    }

    /// Handles one [`variant!`](crate::variant). The others are not delivered for it, which saves work with a large enum.
    #[track_caller]
    pub fn on_variant<V: Events>(
        self,
        variant: Variant<V>,
        handler: impl Fn(&mut Step<'_, '_, E, C>, Id<V>, V) -> Result<(), Stop> + Send + Sync + 'static,
    ) -> Self {
        self.handler(variant.types(), handler)
    }

    /// Adds a `GET` route, such as `/orders/{id}`. [`FromRequest`](super::FromRequest) lists the function's arguments.
    /// Where two routes match, a fixed segment goes before a `{…}`.
    ///
    /// # Panics
    /// If the service has the route already, or if the function takes some `{…}` of the path, but not exactly all.
    #[track_caller]
    pub fn get<A>(self, path: &'static str, function: impl RouteFn<E, C, A>) -> Self {
        self.route(Route { method: Method::Get, path }, function)
    }

    /// Adds a `POST` route, as [`get`](Self::get) does.
    #[track_caller]
    pub fn post<A>(self, path: &'static str, function: impl RouteFn<E, C, A>) -> Self {
        self.route(Route { method: Method::Post, path }, function)
    }

    /// Adds a `PUT` route, as [`get`](Self::get) does.
    #[track_caller]
    pub fn put<A>(self, path: &'static str, function: impl RouteFn<E, C, A>) -> Self {
        self.route(Route { method: Method::Put, path }, function)
    }

    /// Adds a `PATCH` route, as [`get`](Self::get) does.
    #[track_caller]
    pub fn patch<A>(self, path: &'static str, function: impl RouteFn<E, C, A>) -> Self {
        self.route(Route::patch(path), function)
    }

    /// Adds a `DELETE` route, as [`get`](Self::get) does.
    #[track_caller]
    pub fn delete<A>(self, path: &'static str, function: impl RouteFn<E, C, A>) -> Self {
        self.route(Route { method: Method::Delete, path }, function)
    }

    /// Runs a function once in each interval, however many instances there are. It gets the time at which the interval
    /// began. See [`Timer`].
    #[track_caller]
    pub fn every(
        mut self,
        interval: Duration,
        name: &str,
        tick: impl Fn(&mut Step<'_, '_, E, C>, WallTime) -> Result<(), Stop> + Send + Sync + 'static,
    ) -> Self {
        self.ticks.push((Timer::every(interval, name), Arc::new(move |step, time| tick(step, *time))));
        self
    }

    /// Names an external service that it [calls](Step::call), and [how long](Service::key_lifetime) that remembers an
    /// idempotency key. `None` means for ever.
    #[track_caller]
    pub fn outside(mut self, name: &str, key_lifetime: Option<Duration>) -> Self {
        self.outsides.insert(ServiceName::of(name), key_lifetime);
        self
    }

    /// Keeps a [`View`].
    ///
    /// # Panics
    /// If it has a view of these keys already.
    #[track_caller]
    pub fn view<W: View>(mut self) -> Self {
        let prefix = W::Event::PREFIX;
        let is_first = self.views.iter().all(|view| view.prefix != prefix);
        assert!(is_first, "{} has a view of the keys `{prefix}…` already; use a read model for more", self.name);
        self.viewed.add::<W::Event>();
        self.views.push(AnyView { rows: TypeId::of::<W>(), prefix, contribute: view::contribute::<W> });
        self
    }

    /// Keeps a [read model](crate::read_model).
    pub fn read_model<T: Storage>(mut self, read_model: ReadModel<T>) -> Self {
        self.read_models.push(read_model.into());
        self
    }

    /// Declares personal fields, so that `dacapo forget` can delete them: `variant!(Registered).personal(["email"])`.
    pub fn personal(mut self, rules: impl IntoIterator<Item = Rule>) -> Self {
        self.personal.extend(rules);
        self
    }

    /// Keeps a field of requests [off the record](Service::secrets).
    pub fn secret(mut self, field: &str) -> Self {
        self.secrets.push(field.to_owned());
        self
    }

    /// Takes the variant `new` [instead](Service::instead) of `old`, which a former release took.
    pub fn instead_of(mut self, new: impl Into<EventType>, old: impl Into<EventType>) -> Self {
        self.instead.push(Instead::of(new.into().as_str(), old.into().as_str()));
        self
    }

    /// Where in the log it begins when it first registers. The default is the oldest event.
    pub fn starting(self, start: Start) -> Self {
        Self { start, ..self }
    }

    /// Has the bus [retry parked keys](Service::retries_parked) by itself.
    pub fn retry_parked(self) -> Self {
        Self { retries_parked: true, ..self }
    }

    /// Sets the [number](Service::code) to raise when an entity folds differently.
    pub fn with_code(self, code: u32) -> Self {
        Self { code, ..self }
    }

    #[track_caller]
    fn handler<V: Events>(
        mut self,
        types: Vec<EventType>,
        handler: impl Fn(&mut Step<'_, '_, E, C>, Id<V>, V) -> Result<(), Stop> + Send + Sync + 'static,
    ) -> Self {
        let added_at = Location::caller();
        self.taken.add_some::<V>(types.clone());
        self.handlers.push(Arc::new(move |step, stored| {
            if !types.contains(&stored.event_type) {
                return Ok(());
            }
            let Some((id, event)) = V::read(stored)? else { return Ok(()) };
            note_definition(added_at);
            handler(step, id, event)
        }));
        self
    }

    #[track_caller]
    fn route<A, F: RouteFn<E, C, A>>(mut self, route: Route, function: F) -> Self {
        let (method, path) = (route.method_name(), route.template());
        let (has, takes) = (placeholders(path).count(), F::PLACEHOLDERS);
        assert!(
            takes == 0 || takes == has,
            "{method} {path} has {has} `{{…}}`, and its function takes {takes}; give it an `Id` or a `Path` for each"
        );
        for (other, _) in &self.routes {
            let is_same = other.method_name() == method && shape(other.template()) == shape(path);
            assert!(!is_same, "{} has the route {method} {path} twice; remove one", self.name);
        }
        let added_at = Location::caller();
        self.routes.push((
            route,
            Arc::new(move |step, request| {
                note_definition(added_at);
                function.respond(step, request, &mut placeholders(path), Seal)
            }),
        ));
        // The first route that matches is taken. In this order, that is the one which axum takes.
        self.routes.sort_by_key(|(route, _)| shape(route.template()).iter().map(Option::is_none).collect::<Vec<_>>());
        self
    }
}

/// A function does not know its own line, so a story names the one that has added it.
fn note_definition(added_at: &Location<'_>) {
    invocation::note(|open| open.stack = vec![Source::new(added_at.file(), added_at.line(), "", "")]);
}

impl<E: Entities, C: Clone + Send + Sync + 'static> Service for Typed<E, C> {
    type State = Folded<E>;

    fn name(&self) -> ServiceName {
        self.name.clone()
    }

    fn types(&self) -> Vec<EventType> {
        self.taken.types()
    }

    fn form(&self, event: &Event) -> Result<Data, String> {
        let of_read_models = self.read_models.iter().map(|read_model| &read_model.taken);
        Subscriptions::form([&self.taken, &self.viewed].into_iter().chain(of_read_models), event)
    }

    fn apply(&self, _: &Key, state: &mut Folded<E>, event: &Event) {
        state.fold(event);
    }

    fn handle(&self, event: &Event, context: &mut Context<'_, Folded<E>>) -> Result<(), Interrupt> {
        let mut step = Step::new(self, context, Cause::Event(event));
        Ok(self.handlers.iter().try_for_each(|handler| handler(&mut step, event))?)
    }

    fn routes(&self) -> Vec<Route> {
        self.routes.iter().map(|(route, _)| route.clone()).collect()
    }

    fn request(&self, request: &Request, context: &mut Context<'_, Folded<E>>) -> Result<Response, Interrupt> {
        let Some((_, function)) = self.routes.iter().find(|(route, _)| *route == request.routed()) else {
            return Ok(Response::error(404, "there is no such route"));
        };
        function(&mut Step::new(self, context, Cause::Request(request)), request).or_else(|stop| {
            context.drop_emitted();
            stop.into_response()
        })
    }

    fn timers(&self) -> Vec<Timer> {
        self.ticks.iter().map(|(timer, _)| timer.clone()).collect()
    }

    fn tick(&self, tick: &Tick<'_>, context: &mut Context<'_, Folded<E>>) -> Result<(), Interrupt> {
        let Some((_, function)) = self.ticks.iter().find(|(timer, _)| timer.name() == tick.timer) else {
            return Err(Interrupt::Failed(format!("{} has no timer {}", self.name, tick.timer)));
        };
        Ok(function(&mut Step::new(self, context, Cause::Request(tick.request)), &tick.time)?)
    }

    fn outsides(&self) -> Vec<ServiceName> {
        self.outsides.keys().cloned().collect()
    }

    fn key_lifetime(&self, outside: &ServiceName) -> Option<Duration> {
        *self.outsides.get(outside)?
    }

    fn view_types(&self) -> Vec<EventType> {
        self.viewed.types()
    }

    fn contribute(&self, event: &Event) -> Option<Contribution> {
        self.views.iter().find_map(|view| (view.contribute)(event))
    }

    fn read_models(&self) -> Vec<AnyReadModel> {
        self.read_models.clone()
    }

    fn personal(&self) -> Vec<Rule> {
        self.personal.clone()
    }

    fn secrets(&self) -> Vec<String> {
        self.secrets.clone()
    }

    fn instead(&self) -> Vec<Instead> {
        self.instead.clone()
    }

    fn start(&self) -> Start {
        self.start
    }

    fn retries_parked(&self) -> bool {
        self.retries_parked
    }

    fn code(&self) -> u32 {
        self.code
    }
}

impl<E, C> fmt::Debug for Typed<E, C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Typed").field("name", &self.name).finish_non_exhaustive()
    }
}

//! `Typed`, a service that is built from functions. A mistake in building it panics at once, before the service runs.

use std::{any::TypeId, collections::BTreeMap, error::Error, fmt, panic::Location, sync::Arc, time::Duration};

use dacapo_core::{
    Data, Event, EventType, Key, ServiceName, WallTime,
    finding::Source,
    invocation::{self, Kind},
    personal::Rule,
    wire::Start,
};

use super::{
    Entities, Events, Folded, Id, RouteFn, Seal, Step, Stop, Subscriptions, Variant, View, schema::Schema, step::Cause,
    stop::StatusOf, view,
};
use crate::{
    Context, Contribution, Instead, Interrupt, Method, Request, Response, Route, Service, Tick, Timer,
    driver::routing::{Segment, placeholders, shape},
    known_types::KnownTypes,
    outside::HeaderNames,
    read_model::{AnyReadModel, ReadModel, Storage},
};

/// A handler, route or tick, with its arguments erased. `In` is what triggers it.
type Function<E, C, In, Out> = Arc<dyn Fn(&mut Step<'_, '_, E, C>, &In) -> Result<Out, Stop> + Send + Sync>;

/// A `View` of any type.
#[derive(Clone, Copy)]
pub(super) struct AnyView {
    pub(super) row_type: TypeId,
    prefix: &'static str,
    contribute: fn(&Event) -> Option<Contribution>,
}

/// A [`Service`] with the [entities](Entities) `E` and the settings `C`. [The module](super) has an example.
///
/// It subscribes to every type of the enums that its entities fold and that its handlers are given.
#[derive(Clone)]
#[must_use = "a service does nothing until it is run"]
pub struct Typed<E, C = ()> {
    pub(super) name: ServiceName,
    pub(super) settings: C,
    pub(super) schema: Schema,
    handlers: Vec<Function<E, C, Event, ()>>,
    routes: Vec<Route>,
    /// The function of each route.
    responders: Vec<Function<E, C, Request, Response>>,
    ticks: Vec<(Timer, Function<E, C, WallTime, ()>)>,
    pub(super) views: Vec<AnyView>,
    /// The external services, each with the lifetime of its idempotency keys.
    outsides: BTreeMap<ServiceName, Option<Duration>>,
    header_names: BTreeMap<ServiceName, HeaderNames>,
    /// The outsides whose 401 is final.
    not_held: Vec<ServiceName>,
    error_statuses: Vec<StatusOf>,
    secrets: Vec<String>,
    replacements: Vec<Instead>,
    start: Start,
    /// The source line that has set `start`.
    start_set_at: Option<&'static Location<'static>>,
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
            schema: Schema::from_folded(taken),
            handlers: Vec::new(),
            routes: Vec::new(),
            responders: Vec::new(),
            ticks: Vec::new(),
            views: Vec::new(),
            outsides: BTreeMap::new(),
            header_names: BTreeMap::new(),
            not_held: Vec::new(),
            error_statuses: Vec::new(),
            secrets: Vec::new(),
            replacements: Vec::new(),
            start: Start::Beginning,
            start_set_at: None,
            retries_parked: true,
            code: 1,
        }
    }

    /// Handles the events `V`, whichever service has emitted them. Several handlers of one event run in turn, in one step.
    #[track_caller]
    pub fn on<V: Events>(
        self,
        handler: impl Fn(&mut Step<'_, '_, E, C>, Id<V>, V) -> Result<(), Stop> + Send + Sync + 'static,
    ) -> Self {
        self.add_handler(V::types(), handler)
    }

    /// Handles one [`variant!`](crate::variant). The others are not delivered for it, which saves work with a large enum.
    #[track_caller]
    pub fn on_variant<V: Events>(
        self,
        variant: Variant<V>,
        handler: impl Fn(&mut Step<'_, '_, E, C>, Id<V>, V) -> Result<(), Stop> + Send + Sync + 'static,
    ) -> Self {
        self.add_handler(variant.types(), handler)
    }

    /// Adds a `GET` route, such as `/orders/{id}`. [`FromRequest`](super::FromRequest) lists the function's arguments.
    /// A last `{*rest}` takes all that follows. Where two routes match, a fixed segment goes before a `{…}`, and that before
    /// a `{*rest}`.
    ///
    /// # Panics
    /// If the service has the route already, or if the function takes some `{…}` of the path, but not exactly all.
    #[track_caller]
    pub fn get<A>(self, path: &'static str, function: impl RouteFn<E, C, A>) -> Self {
        self.add_route(Route { method: Method::Get, path }, function)
    }

    /// Adds a `POST` route, as [`get`](Self::get) does.
    #[track_caller]
    pub fn post<A>(self, path: &'static str, function: impl RouteFn<E, C, A>) -> Self {
        self.add_route(Route { method: Method::Post, path }, function)
    }

    /// Adds a `PUT` route, as [`get`](Self::get) does.
    #[track_caller]
    pub fn put<A>(self, path: &'static str, function: impl RouteFn<E, C, A>) -> Self {
        self.add_route(Route { method: Method::Put, path }, function)
    }

    /// Adds a `PATCH` route, as [`get`](Self::get) does.
    #[track_caller]
    pub fn patch<A>(self, path: &'static str, function: impl RouteFn<E, C, A>) -> Self {
        self.add_route(Route { method: Method::Patch, path }, function)
    }

    /// Adds a `DELETE` route, as [`get`](Self::get) does.
    #[track_caller]
    pub fn delete<A>(self, path: &'static str, function: impl RouteFn<E, C, A>) -> Self {
        self.add_route(Route { method: Method::Delete, path }, function)
    }

    /// Lets an error of your domain choose the status of a route that returns it by `?`. The body is `{"error": why}`.
    /// Within another error, also one of `anyhow`, it is not recognised.
    ///
    /// ```
    /// # use dacapo_service::typed::prelude::*;
    /// #[derive(Debug, thiserror::Error)]
    /// enum OrderError {
    ///     #[error("there is no such order")]
    ///     Unknown,
    ///     #[error("the order is paid already")]
    ///     Paid,
    /// }
    ///
    /// let orders = Typed::<()>::new("orders").error_status(|error: &OrderError| match error {
    ///     OrderError::Unknown => 404,
    ///     OrderError::Paid => 409,
    /// });
    /// ```
    pub fn error_status<T: Error + 'static>(mut self, status: impl Fn(&T) -> u16 + Send + Sync + 'static) -> Self {
        self.error_statuses.push(Arc::new(move |error| error.downcast_ref().map(&status)));
        self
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

    /// Lets a 401 of an [outside](Self::outside) end a call, which is [held](Service::holds_unauthorized) by default.
    ///
    /// # Panics
    /// If it has no such outside yet.
    #[track_caller]
    pub fn refuse_unauthorized(mut self, outside: &str) -> Self {
        self.not_held.push(self.known_outside(outside));
        self
    }

    /// Names [the header](Service::key_header) in which an [outside](Self::outside) takes the idempotency key.
    ///
    /// # Panics
    /// If it has no such outside yet, or that header cannot be sent.
    #[track_caller]
    pub fn key_header(self, outside: &str, name: &str) -> Self {
        self.change_header_names(outside, |names| names.key = Some(name.to_ascii_lowercase()))
    }

    /// Names [the headers](Service::response_headers) of an [outside](Self::outside)'s responses that outcomes keep.
    ///
    /// # Panics
    /// If it has no such outside yet, a name is invalid, or there are more than eight.
    #[track_caller]
    pub fn response_headers<'a>(self, outside: &str, headers: impl IntoIterator<Item = &'a str>) -> Self {
        self.change_header_names(outside, |names| names.response_headers.extend(headers.into_iter().map(str::to_owned)))
    }

    #[track_caller]
    fn known_outside(&self, outside: &str) -> ServiceName {
        let name = ServiceName::of(outside);
        assert!(self.outsides.contains_key(&name), "{outside} is no outside; name it by `outside` first");
        name
    }

    #[track_caller]
    fn change_header_names(mut self, outside: &str, change: impl FnOnce(&mut HeaderNames)) -> Self {
        let name = self.known_outside(outside);
        let names = self.header_names.entry(name).or_default();
        change(names);
        if let Err(why) = names.check() {
            panic!("the outside {outside}: {why}");
        }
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
        self.schema.viewed.add::<W::Event>();
        self.schema.known.add(prefix, W::Event::types());
        self.views.push(AnyView { row_type: TypeId::of::<W>(), prefix, contribute: view::contribute::<W> });
        self
    }

    /// Keeps a [read model](crate::read_model).
    pub fn read_model<T: Storage>(mut self, read_model: ReadModel<T>) -> Self {
        let read_model = AnyReadModel::from(read_model);
        for read in read_model.types.enums() {
            self.schema.known.add(read.prefix, (read.types)());
        }
        self.schema.read_models.push(read_model);
        self
    }

    /// Declares personal fields, so that `dacapo forget` can delete them: `variant!(Registered).personal(["email"])`.
    pub fn personal(mut self, rules: impl IntoIterator<Item = Rule>) -> Self {
        self.schema.personal.extend(rules);
        self
    }

    /// Keeps a field of requests [off the record](Service::secrets).
    pub fn secret(mut self, field: &str) -> Self {
        self.secrets.push(field.to_owned());
        self
    }

    /// Takes the variant `new` [instead](Service::instead) of `old`, which a former release took.
    pub fn instead_of(mut self, new: impl Into<EventType>, old: impl Into<EventType>) -> Self {
        let old = old.into();
        self.replacements.push(Instead::of(new.into().as_str(), old.as_str()));
        self.schema.known.retired.insert(old);
        self
    }

    /// Refuses what may be a mistake. Otherwise the service at most warns in its log.
    ///
    /// | what | then |
    /// |---|---|
    /// | a key holds a type that its entity lacks, and that the service takes for other keys, or took before the log recorded its folds | the key is refused, until the type is a `#[serde(alias)]` or [retired](Self::retired) |
    /// | an id's key has the longer prefix of another enum | a step refuses the id, and the shorter prefix passes over such keys |
    /// | an enum that it only emits could not read its own event | that step fails |
    pub fn strict(mut self) -> Self {
        self.schema.known.is_strict = true;
        self
    }

    /// Names types that earlier releases subscribed to, and whose events its entities skip on purpose.
    #[track_caller]
    pub fn retired<'a>(mut self, types: impl IntoIterator<Item = &'a str>) -> Self {
        for event_type in types {
            self.schema.known.retired.insert(EventType::of(event_type));
        }
        self
    }

    /// Where in the log it begins when it first registers. The default is the oldest event, with the calls for old events
    /// held until an operator decides.
    #[track_caller]
    pub fn starting(self, start: Start) -> Self {
        Self { start, start_set_at: Some(Location::caller()), ..self }
    }

    /// Has the bus [retry parked keys](Service::retries_parked) by itself, which is the default.
    pub fn retry_parked(self) -> Self {
        Self { retries_parked: true, ..self }
    }

    /// Lets parked keys wait for `dacapo retry` instead.
    pub fn leave_parked(self) -> Self {
        Self { retries_parked: false, ..self }
    }

    /// Sets the [number](Service::code) to raise when an entity folds differently.
    pub fn with_code(self, code: u32) -> Self {
        Self { code, ..self }
    }

    #[track_caller]
    fn add_handler<V: Events>(
        mut self,
        types: Vec<EventType>,
        handler: impl Fn(&mut Step<'_, '_, E, C>, Id<V>, V) -> Result<(), Stop> + Send + Sync + 'static,
    ) -> Self {
        let added_at = Location::caller();
        self.schema.taken.add_some::<V>(types.clone());
        self.schema.known.add(V::PREFIX, V::types());
        self.handlers.push(Arc::new(move |step, stored| {
            if !types.contains(&stored.event_type) || !step.known().owns(V::PREFIX, stored.key.as_str()) {
                return Ok(());
            }
            let Some((id, event)) = V::read(stored)? else { return Ok(()) };
            record_definition(added_at);
            handler(step, id, event)
        }));
        self
    }

    #[track_caller]
    fn add_route<A, F: RouteFn<E, C, A>>(mut self, route: Route, function: F) -> Self {
        let index = insertion_index(&self.name, &route, F::PLACEHOLDERS, &self.routes);
        let (path, added_at) = (route.path, Location::caller());
        self.routes.insert(index, route);
        self.responders.insert(
            index,
            Arc::new(move |step, request| {
                record_definition(added_at);
                function.respond(step, request, &mut placeholders(path), Seal)
            }),
        );
        self
    }
}

/// Checks a new route, and returns the index at which to insert it. Routes are sorted so that the first match is axum's choice.
/// `takes` is the number of `{…}` that the route's function takes as arguments.
#[track_caller]
fn insertion_index(service: &ServiceName, route: &Route, takes: usize, routes: &[Route]) -> usize {
    let has = placeholders(route.path).count();
    assert!(
        takes == 0 || takes == has,
        "{route} has {has} `{{…}}`, and its function takes {takes}; give it an `Id` or a `Path` for each"
    );
    for other in routes {
        let is_same = other.method == route.method && shape(other.path) == shape(route.path);
        assert!(!is_same, "{service} has the route {route} twice; remove one");
    }
    let kinds = |route: &Route| shape(route.path).into_iter().map(Segment::kind).collect::<Vec<_>>();
    routes.partition_point(|other| kinds(other) <= kinds(route))
}

/// Records where a function was added to the service. A story names that line, since a function does not know its own.
fn record_definition(added_at: &Location<'_>) {
    invocation::note(|open| {
        open.stack = vec![Source::new(added_at.file(), added_at.line(), "", "")];
        if open.kind == Kind::Delivery {
            open.kind = Kind::Handler;
        }
    });
}

impl<E: Entities, C: Clone + Send + Sync + 'static> Service for Typed<E, C> {
    type State = Folded<E>;

    fn name(&self) -> ServiceName {
        self.name.clone()
    }

    fn types(&self) -> Vec<EventType> {
        self.schema.taken.types()
    }

    fn form(&self, event: &Event) -> Result<Data, String> {
        self.schema.form(event)
    }

    fn apply(&self, _: &Key, state: &mut Folded<E>, event: &Event) {
        state.fold(event, &self.schema.known);
    }

    fn handle(&self, event: &Event, context: &mut Context<'_, Folded<E>>) -> Result<(), Interrupt> {
        let mut step = Step::new(self, context, Cause::Event(event));
        self.handlers.iter().try_for_each(|handler| handler(&mut step, event))?;
        Ok(step.finish()?)
    }

    fn routes(&self) -> Vec<Route> {
        self.routes.clone()
    }

    fn request(&self, request: &Request, context: &mut Context<'_, Folded<E>>) -> Result<Response, Interrupt> {
        let Some(index) = self.routes.iter().position(|route| *route == request.matched_route()) else {
            return Ok(Response::error(404, "there is no such route"));
        };
        let mut step = Step::new(self, context, Cause::Request(request));
        let result = match self.responders[index](&mut step, request) {
            Ok(response) if response.status < 400 => step.finish().map(|()| response),
            refused => refused,
        };
        result.or_else(|stop| {
            context.drop_emitted();
            stop.into_response(&self.error_statuses)
        })
    }

    fn timers(&self) -> Vec<Timer> {
        self.ticks.iter().map(|(timer, _)| timer.clone()).collect()
    }

    fn tick(&self, tick: &Tick<'_>, context: &mut Context<'_, Folded<E>>) -> Result<(), Interrupt> {
        let Some((_, function)) = self.ticks.iter().find(|(timer, _)| timer.name() == tick.timer) else {
            return Err(Interrupt::Failed(format!("{} has no timer {}", self.name, tick.timer)));
        };
        let mut step = Step::new(self, context, Cause::Tick(tick));
        function(&mut step, &tick.time)?;
        Ok(step.finish()?)
    }

    fn outsides(&self) -> Vec<ServiceName> {
        self.outsides.keys().cloned().collect()
    }

    fn key_lifetime(&self, outside: &ServiceName) -> Option<Duration> {
        *self.outsides.get(outside)?
    }

    fn holds_unauthorized(&self, outside: &ServiceName) -> bool {
        !self.not_held.contains(outside)
    }

    fn key_header(&self, outside: &ServiceName) -> Option<String> {
        self.header_names.get(outside)?.key.clone()
    }

    fn response_headers(&self, outside: &ServiceName) -> Vec<String> {
        self.header_names.get(outside).map_or_default(|names| names.response_headers.clone())
    }

    fn view_types(&self) -> Vec<EventType> {
        self.schema.viewed.types()
    }

    fn contribute(&self, event: &Event) -> Option<Contribution> {
        let mut views = self.views.iter().filter(|view| self.schema.known.owns(view.prefix, event.key.as_str()));
        views.find_map(|view| (view.contribute)(event))
    }

    fn begin_refolding(&self, _: &std::collections::BTreeSet<Key>) -> bool {
        true
    }

    fn read_models(&self) -> Vec<AnyReadModel> {
        self.schema.read_models_on_own_keys()
    }

    fn personal(&self) -> Vec<Rule> {
        self.schema.personal.clone()
    }

    fn secrets(&self) -> Vec<String> {
        self.secrets.clone()
    }

    fn instead(&self) -> Vec<Instead> {
        self.replacements.clone()
    }

    fn retired(&self) -> Vec<EventType> {
        self.schema.known.retired.iter().cloned().collect()
    }

    fn known_types(&self) -> KnownTypes {
        self.schema.checked_types()
    }

    fn start(&self) -> Start {
        self.start_set_at.inspect(|place| record_definition(place));
        self.start
    }

    fn is_start_stated(&self) -> bool {
        self.start_set_at.is_some()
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

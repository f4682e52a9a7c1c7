//! `Step`, the typed wrapper around a [`Context`]. Its methods track their callers, so that reports name the handler's own lines.

use std::{
    any::{TypeId, type_name},
    collections::BTreeMap,
};

use dacapo_core::{Event, EventType, WallTime, lineage};

use super::{Entities, Events, Folded, Folds, Id, Seal, Stop, Typed, Variant, View, events::encode, refuse, view};
use crate::{
    Context, Due, Request, Tick,
    instance::ids::{RequestIdentity, hex, wide},
    outside::{Call, Outcome},
    read_model::Storage,
    salt,
};

/// What has triggered a step.
#[derive(Clone, Copy)]
pub(super) enum Cause<'s> {
    Event(&'s Event),
    Request(&'s Request),
    Tick(&'s Tick<'s>),
}

/// One run of a handler, route or tick, in a service with the [entities](Entities) `E` and the settings `C`.
/// Write it without its lifetimes: `step: &mut Step<Order>`.
///
/// All that it emits, schedules and calls is one commit. If an entity that it has read changes before that, it runs again.
pub struct Step<'s, 'a, E, C = ()> {
    service: &'s Typed<E, C>,
    context: &'s mut Context<'a, Folded<E>>,
    cause: Cause<'s>,
    /// How many ids this step has created, by their prefix.
    new_ids: BTreeMap<&'static str, u64>,
    /// The first error of [`emit`](Self::emit). It fails the step when its function returns.
    refusal: Option<Stop>,
}

#[expect(clippy::needless_pass_by_value, reason = "events are made in the call")]
impl<'s, 'a, E: Entities, C> Step<'s, 'a, E, C> {
    pub(super) fn new(service: &'s Typed<E, C>, context: &'s mut Context<'a, Folded<E>>, cause: Cause<'s>) -> Self {
        Self { service, context, cause, new_ids: BTreeMap::new(), refusal: None }
    }

    /// Ends a step whose function has succeeded.
    pub(super) fn finish(self) -> Result<(), Stop> {
        self.refusal.map_or(Ok(()), Err)
    }

    pub(super) fn known(&self) -> &'s crate::KnownTypes {
        &self.service.schema.known
    }

    /// The entity of an id. It reflects the handled event and perhaps later ones, but not what this step has emitted.
    #[track_caller]
    pub fn state<V: Events, const AT: usize>(&mut self, id: &Id<V>) -> Result<&'a E::Entity, Stop>
    where
        E: Folds<V, AT>,
    {
        Ok(self.context.state(self.service.checked_key(id)?)?.entities().entity(Seal))
    }

    /// The entity of an id without a guard: its later events do not make the step run again.
    #[track_caller]
    pub fn state_unguarded<V: Events, const AT: usize>(&mut self, id: &Id<V>) -> Result<&'a E::Entity, Stop>
    where
        E: Folds<V, AT>,
    {
        Ok(self.context.state_unguarded(self.service.checked_key(id)?)?.entities().entity(Seal))
    }

    /// The entities of many ids, in their order. Those that are not in memory are fetched together.
    #[track_caller]
    pub fn states<'i, V: Events, const AT: usize>(
        &mut self,
        ids: impl IntoIterator<Item = &'i Id<V>>,
    ) -> Result<Vec<&'a E::Entity>, Stop>
    where
        E: Folds<V, AT>,
    {
        let keys: Result<Vec<_>, _> = ids.into_iter().map(|id| self.service.checked_key(id)).collect();
        let states = self.context.states(keys?)?;
        Ok(states.into_iter().map(|state| state.entities().entity(Seal)).collect())
    }

    /// Emits an event. If the service could not read it back, the step fails when its function returns, and writes nothing.
    #[track_caller]
    pub fn emit<V: Events>(&mut self, id: &Id<V>, event: V) {
        match self.service.encode_checked(id, &event) {
            Ok((event_type, data)) => self.context.emit(event_type, id.key().clone(), &data),
            Err(refusal) => _ = self.refusal.get_or_insert(refusal),
        }
    }

    /// A new id of 32 hexadecimal digits. It derives from the request's idempotency key, the event or the tick, so it is the
    /// same when the step runs again. It is no secret.
    pub fn new_id<V: Events>(&mut self) -> Result<Id<V>, Stop> {
        let service = &self.service.name;
        let cause = match self.cause {
            Cause::Event(event) => lineage::of(event).unwrap_or(event.id.as_str()).to_owned(),
            Cause::Request(request) | Cause::Tick(&Tick { request, .. }) => match RequestIdentity::of(service, request)
            {
                Some(identity) => identity.correlation.to_string(),
                None => return Err(refuse(400, crate::instance::NEEDS_IDEMPOTENCY_KEY)),
            },
        };
        let count = self.new_ids.entry(V::PREFIX).or_default();
        *count += 1;
        let derived = wide(&("id", service, cause, V::PREFIX, *count));
        // Only a simulation sets a salt, to vary the ids. 0 means none.
        let salted = match salt::current() {
            0 => derived,
            salt => wide(&(derived, salt)),
        };
        Ok(Id::new(hex(salted))?)
    }

    /// Sets a timer: the event enters the log when it is due. It replaces this service's timer of the same id and type,
    /// or of the same [name](Due::named).
    #[track_caller]
    pub fn schedule<V: Events>(&mut self, id: &Id<V>, event: V, due: Due) -> Result<(), Stop> {
        let (event_type, data) = self.service.encode_checked(id, &event)?;
        Ok(self.context.schedule(event_type, id.key().clone(), &data, due)?)
    }

    /// Cancels the timer of this event or [`variant!`](crate::variant). It may have fired already, so its handler should
    /// look at the entity.
    #[track_caller]
    pub fn cancel<V: Events>(&mut self, id: &Id<V>, event: impl Into<Variant<V>>) -> Result<(), Stop> {
        self.cancel_named(id, EventType::from(event.into()).as_str())
    }

    /// Cancels a timer that has a [name](Due::named) of its own.
    #[track_caller]
    pub fn cancel_named<V: Events>(&mut self, id: &Id<V>, name: &str) -> Result<(), Stop> {
        Ok(self.context.cancel(self.service.checked_key(id)?.clone(), name)?)
    }

    /// Asks for an HTTP call to an [outside](Typed::outside). Its outcome comes back as the event `answer` on this id, which
    /// is a variant such as `ChargeAnswered(Outcome)`.
    #[track_caller]
    pub fn call<V: Events>(&mut self, id: &Id<V>, call: Call, answer: fn(Outcome) -> V) -> Result<(), Stop> {
        // A sample is put through `answer`, to learn the variant's type and to check that it holds the outcome alone.
        let sample = Outcome::unanswered(dacapo_core::Data::null());
        let (event_type, data) = encode(&answer(sample.clone()));
        if data != dacapo_core::Data::of(&sample) {
            return Err(format!("{event_type} cannot answer a call; let it hold an `Outcome` and nothing else").into());
        }
        Ok(self.context.call(self.service.checked_key(id)?.clone(), call, event_type)?)
    }

    /// The rows of one group of a view. A view may be a moment behind, and is not guarded: decide on [`state`](Self::state).
    pub fn view<W: View>(&mut self, group: &str) -> Result<BTreeMap<Id<W::Event>, W>, Stop> {
        if self.service.views.iter().all(|view| view.row_type != TypeId::of::<W>()) {
            return Err(format!("{} is no view of this service; add it by `Typed::view`", type_name::<W>()).into());
        }
        let mut rows = BTreeMap::new();
        for (key, row) in self.context.view(&view::group_key::<W>(group)) {
            rows.insert(Id::from_key(&key).expect("a view has keys of one prefix"), serde_json::from_str(&row)?);
        }
        Ok(rows)
    }

    /// Queries a [read model](crate::read_model), once that has all that the log had when the request or event came.
    /// It is not guarded: decide on [`state`](Self::state).
    pub fn read_model<T: Storage, R>(&mut self, query: impl FnOnce(&T) -> Result<R, Stop>) -> Result<R, Stop> {
        self.context.read_model(query)?
    }

    /// What [`Typed::with_settings`] was given.
    pub fn settings(&self) -> &'s C {
        &self.service.settings
    }

    /// The handled event with its time, position and correlation. Routes and ticks have none.
    pub fn event(&self) -> Option<&'s Event> {
        match self.cause {
            Cause::Event(event) => Some(event),
            Cause::Request(_) | Cause::Tick(_) => None,
        }
    }

    /// The time of the request, of the handled event, or at which the tick's interval began. That of a request is read from
    /// the instance's clock whenever the route runs. A repeated request gets the response of the run that was written.
    pub fn time(&self) -> WallTime {
        match self.cause {
            Cause::Event(event) => event.time,
            Cause::Request(_) => self.context.now().wall,
            Cause::Tick(tick) => tick.time,
        }
    }

    /// The untyped context, for what this layer has no method for.
    pub fn context(&mut self) -> &mut Context<'a, Folded<E>> {
        self.context
    }
}

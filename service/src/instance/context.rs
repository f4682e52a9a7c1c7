//! What a handler or route sees while it runs, and the record of what it did. One call of it is a *run*.
//!
//! A run changes nothing: it reads states, records which versions it saw, and collects the events that it wants to emit.
//! Whether those are sent, or discarded so that it runs again, is decided afterwards.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    hash::{Hash, Hasher},
    marker::PhantomData,
    panic::{RefUnwindSafe, UnwindSafe},
    sync::Arc,
};

use dacapo_core::{
    CorrelationId, Data, Event, EventType, Expectation, Key, Now, Position, ServiceName, Version, planted::Planted,
    trace::What,
};
use serde::Serialize;

use super::{
    AnyInstance, Waiter,
    dropped::DroppedTypeCheck,
    erased::{self, AnyState},
    forms::Forms,
    invocations,
    narrowing::Narrowing,
    queries::Queries,
    read_models::ReadModels,
    snapshots::Snapshot,
    states::{Entry, Moment, States},
    views::View,
};
use crate::{form::Unreadable, outside::Call, service::Interrupt};

/// The request or delivery whose code runs now, or has run last.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Step {
    pub(super) waiter: Option<Waiter>,
    pub(super) arrival: Moment,
}

/// An event that a run wants in the log.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct EmittedEvent {
    pub(super) event_type: EventType,
    pub(super) key: Key,
    pub(super) data: Data,
    /// The key must have no event yet.
    pub(super) first: bool,
    /// The expectation and the correlation, if the service has given them explicitly.
    pub(super) explicit: Option<(Expectation, Option<CorrelationId>)>,
}

impl Hash for EmittedEvent {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.event_type, &self.key, &self.data, self.first).hash(state);
        // Ids are derived from this hash. `explicit` is hashed only if it is set, so that the ids of batches without it stay stable.
        if let Some(as_said) = &self.explicit {
            as_said.hash(state);
        }
    }
}

/// The record of what a run has read and emitted.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(super) struct HandlerRun {
    /// The keys whose states were read, and as of which version.
    pub(super) reads: BTreeMap<Key, Version>,
    pub(super) emitted: Vec<EmittedEvent>,
    /// The keys whose states must be fetched. With any, the run is void, even if the handler continued.
    pub(super) missing: BTreeSet<Key>,
    /// The index of a read model that was not current. The run is void, even if the handler continued.
    pub(super) stale_read_model: Option<usize>,
    /// An unreadable event that is missing from something that was read. The run fails, even if the handler continued.
    pub(super) stopped: Option<Unreadable>,
    /// Whether the view was read.
    pub(super) viewed: bool,
    /// The position that the view must have reached.
    pub(super) at_least: Position,
    /// Whether values of the view were read, and not only that there are none.
    pub(super) viewed_values: bool,
    /// Whether all values were read from the view, and so at one position.
    pub(super) is_at_view: bool,
    /// Whether the run needs a view that has all that the log had when its request or event arrived.
    pub(super) awaits_probe: bool,
    /// Whether reads create no expectations and guards.
    pub(super) unguarded: bool,
    /// The keys that are guarded even if `unguarded` is set.
    pub(super) guarded: BTreeSet<Key>,
    /// The keys that were read only by [`Context::state_unguarded`].
    pub(super) exempt: BTreeSet<Key>,
    pub(super) narrowing: Narrowing,
    /// The keys that the run takes turns to write, with their versions. A version is `None` where the view is behind.
    pub(super) turns: BTreeMap<Key, Option<Version>>,
    /// Whether the events of a route are published even if its status is a refusal.
    pub(super) emits_on_refusal: bool,
    /// The keys whose events were requested.
    pub(super) queried: BTreeSet<Key>,
    /// For each of those keys, the last version that the run has seen.
    pub(super) listed: BTreeMap<Key, Version>,
    /// Set if the run needs only the events of its key after this version.
    pub(super) lacks_page_after: Option<Version>,
    /// Whether contributions to the view were read.
    pub(super) gathered: bool,
    /// See [`Context::defer`].
    pub(super) deferred: bool,
    /// The records that the run adds to the trace.
    pub(super) records: Vec<What>,
}

impl HandlerRun {
    /// Whether it has stopped at an event whose type only other releases fold.
    pub(super) fn needs_dropped_type(&self) -> bool {
        self.stopped.as_ref().is_some_and(|event| event.is_dropped)
    }

    /// Counts the state that an interrupt names as missing, also if the handler has made that interrupt itself.
    pub(super) fn note_missing<T>(&mut self, result: &Result<T, Interrupt>) {
        if let Err(Interrupt::Missing(key)) = result {
            self.missing.insert(key.clone());
        }
    }
}

/// What a handler or route may do.
pub struct Context<'a, State> {
    name: &'a ServiceName,
    types: &'a [EventType],
    outsides: &'a [ServiceName],
    pub(super) states: &'a States,
    pub(super) snapshot: Option<&'a Snapshot>,
    pub(super) step: Step,
    pub(super) dropped: &'a DroppedTypeCheck,
    pub(super) view: &'a View,
    pub(super) forms: &'a Forms,
    queries: &'a Queries,
    pub(super) read_models: &'a ReadModels,
    planted: Planted,
    now: Now,
    pub(super) ran: &'a mut HandlerRun,
    /// Downcasts a state to its type.
    downcast: fn(&dyn AnyState) -> &State,
    state: PhantomData<&'a State>,
}

// Only states of this type are reached through it, and what a handler has done is dropped if it panics.
impl<State: RefUnwindSafe> UnwindSafe for Context<'_, State> {}
impl<State: RefUnwindSafe> RefUnwindSafe for Context<'_, State> {}

/// A context as the instance knows it, without the type of its states.
pub(super) type AnyContext<'a> = Context<'a, ()>;

impl<State> fmt::Debug for Context<'_, State> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context").field("name", &self.name).field("ran", &self.ran).finish_non_exhaustive()
    }
}

impl<'a> AnyContext<'a> {
    pub(super) fn new(instance: &'a AnyInstance, ran: &'a mut HandlerRun) -> Self {
        let AnyInstance { name, types, outsides, states, view, forms, queries, config, now, .. } = instance;
        Self {
            name,
            types,
            outsides,
            states,
            snapshot: instance.step_snapshot(),
            step: instance.step,
            dropped: &instance.dropped,
            view,
            forms,
            queries,
            read_models: &instance.read_models,
            planted: config.planted,
            now: *now,
            ran,
            downcast: |_| &(),
            state: PhantomData,
        }
    }

    /// Converts this context for the service, which knows the type of its states.
    pub(super) fn typed<State: 'static>(&mut self) -> Context<'_, State> {
        self.with_type(erased::downcast)
    }
}

impl<'a, State: Default> Context<'a, State> {
    fn with_type<Other>(&mut self, downcast: fn(&dyn AnyState) -> &Other) -> Context<'_, Other> {
        Context {
            name: self.name,
            types: self.types,
            outsides: self.outsides,
            states: self.states,
            snapshot: self.snapshot,
            step: self.step,
            dropped: self.dropped,
            view: self.view,
            forms: self.forms,
            queries: self.queries,
            read_models: self.read_models,
            planted: self.planted,
            now: self.now,
            ran: &mut *self.ran,
            downcast,
            state: PhantomData,
        }
    }

    pub(super) fn entry(&self, key: &Key) -> Option<&'a Entry> {
        self.snapshot.and_then(|snapshot| snapshot.copy_of(key)).or_else(|| self.states.get(key))
    }

    pub(super) fn state_of(&self, entry: &'a Entry) -> &'a State {
        (self.downcast)(&*entry.state)
    }

    /// Whether the service takes events of this type.
    pub(crate) fn takes(&self, event_type: &EventType) -> bool {
        self.types.contains(event_type)
    }

    /// Says that the handler cannot decide yet. Its delivery is kept until [`AnyInstance::resume_deferred`].
    pub(crate) fn defer(&mut self) {
        self.ran.deferred = true;
    }

    pub(crate) fn drop_emitted(&mut self) {
        self.ran.emitted.clear();
    }

    /// The state of a key, as of a version that becomes an expectation (if the handler emits to the key) or a guard.
    /// What this run emitted is not in it. A key without events has the default state.
    ///
    /// Only events of the service's [types](crate::Service::types) make the decision void. To count every event of the
    /// key, call [`guard`](Self::guard) or [`version`](Self::version). A run that reads events or a view counts them on
    /// all its keys.
    #[track_caller]
    pub fn state(&mut self, key: &Key) -> Result<&'a State, Interrupt> {
        if let Some(entry) = self.entry(key) {
            self.ran.reads.insert(key.clone(), entry.version);
            self.ran.exempt.remove(key);
            invocations::record_read(key);
            self.check_lacking(&entry.unreadable)?;
            Ok(self.state_of(entry))
        } else {
            self.ran.missing.insert(key.clone());
            Err(Interrupt::Missing(key.clone()))
        }
    }

    /// The state of a key without a guard: later events of the key do not make the decision void. It has all events that the log
    /// had when the event or request arrived, and is of the same position of the log as the run's other states. In a GET,
    /// [`state_fresh_for`](crate::InstanceConfig::state_fresh_for) lifts both.
    #[track_caller]
    pub fn state_unguarded(&mut self, key: &Key) -> Result<&'a State, Interrupt> {
        let is_guarded = self.ran.reads.contains_key(key) && !self.ran.exempt.contains(key);
        let state = self.state(key)?;
        if !is_guarded {
            self.ran.exempt.insert(key.clone());
        }
        Ok(state)
    }

    /// The [states](Self::state) of many keys, in their order. Those that are not in memory are fetched together. A loop over
    /// `state` would fetch them one by one, and run again for each.
    #[track_caller]
    pub fn states<'k>(&mut self, keys: impl IntoIterator<Item = &'k Key>) -> Result<Vec<&'a State>, Interrupt> {
        let mut states = Vec::new();
        for key in keys {
            states.push(self.state(key));
        }
        states.into_iter().collect()
    }

    /// All events of a key, of any type, in order. It fails if the key has more than 100,000. They are not guarded: later events
    /// do not make the decision void. If they are not in memory, they are fetched, and the handler runs again.
    pub fn events(&mut self, key: &Key) -> Result<&'a [Arc<Event>], Interrupt> {
        self.ran.queried.insert(key.clone());
        let listed = self.queries.read(key).ok_or_else(|| Interrupt::Unread(key.clone()))?;
        self.ran.listed.insert(key.clone(), listed.version);
        self.check_lacking(&listed.unreadable)?;
        listed.all_events(key)
    }

    /// What is gathered under a key: (source key, contribution as JSON text), by source key. Views are not guarded.
    /// Until the view has reached the end of the log it is empty, and the handler runs again when it has.
    pub fn view(&mut self, gather: &Key) -> Vec<(Key, String)> {
        self.ran.viewed = true;
        self.ran.gathered = true;
        // The error is recorded in the run, which fails after the handler has returned.
        let _ = self.check_lacking(self.view.unreadable_under(gather));
        self.view.gathered_under(gather)
    }

    /// Emits an event. If the key's state was read, that [state](Self::state) must still be the key's; else any version will
    /// do.
    #[track_caller]
    pub fn emit<T: Serialize + ?Sized>(&mut self, event_type: EventType, key: Key, data: &T) {
        invocations::record_emit(&event_type, &key);
        self.ran.emitted.push(EmittedEvent { event_type, key, data: Data::of(data), first: false, explicit: None });
    }

    /// The types and data of what this step has emitted on a key so far.
    pub(crate) fn emitted_on(&self, key: &Key) -> impl DoubleEndedIterator<Item = (&EventType, &Data)> {
        self.ran.emitted.iter().filter(move |it| it.key == *key).map(|it| (&it.event_type, &it.data))
    }

    /// Emits the first event of a key: the key must have none.
    #[track_caller]
    pub fn emit_first<T: Serialize + ?Sized>(&mut self, event_type: EventType, key: Key, data: &T) {
        self.count_all_types(&key);
        invocations::record_emit(&event_type, &key);
        self.ran.emitted.push(EmittedEvent { event_type, key, data: Data::of(data), first: true, explicit: None });
    }

    /// Asks for an HTTP call, which is made when this decision is in the log. Its [`Outcome`](crate::outside::Outcome)
    /// comes back as one event of the type `answer` on this key. See [`outside`](crate::outside).
    #[track_caller]
    pub fn call(&mut self, key: Key, call: Call, answer: EventType) -> Result<(), Interrupt> {
        let (event_type, data) = call.into_event(self.name, self.outsides, answer).map_err(Interrupt::Failed)?;
        self.emit(event_type, key, &data);
        Ok(())
    }

    /// Emits an event with its own expectation, for hosts of other languages. Without a correlation, it gets that of
    /// the handled event or the request. Only a request may set another one.
    #[track_caller]
    pub fn emit_as(
        &mut self,
        event_type: EventType,
        key: Key,
        data: Data,
        expectation: Expectation,
        correlation: Option<CorrelationId>,
    ) {
        if expectation != Expectation::Any {
            self.count_all_types(&key);
        }
        invocations::record_emit(&event_type, &key);
        self.emit_implied(event_type, key, data, expectation, correlation);
    }

    /// Like [`emit_as`](Self::emit_as), but the expectation protects only the key's state, so it need not count every type of event.
    pub(crate) fn emit_implied(
        &mut self,
        event_type: EventType,
        key: Key,
        data: Data,
        expectation: Expectation,
        correlation: Option<CorrelationId>,
    ) {
        let explicit = Some((expectation, correlation));
        self.ran.emitted.push(EmittedEvent { event_type, key, data, first: false, explicit });
    }

    /// Makes no expectations and guards of what this run reads: [`emit_as`](Self::emit_as) names them. The answer of a
    /// request that emits nothing still depends on what was read.
    pub fn unguarded(&mut self) {
        self.ran.unguarded = true;
    }

    /// Guards a key, also after [`unguarded`](Self::unguarded): what this run emits is refused if the key has a new
    /// event, of whatever type.
    #[track_caller]
    pub fn guard(&mut self, key: &Key) -> Result<(), Interrupt> {
        self.state(key)?;
        self.ran.guarded.insert(key.clone());
        self.count_all_types(key);
        Ok(())
    }

    /// Returns the version of a key's state, and the version of the last event that was folded into it. They differ because
    /// types that the service does not take are counted, but not folded.
    #[track_caller]
    pub fn version(&mut self, key: &Key) -> Result<(Version, Version), Interrupt> {
        self.count_all_types(key);
        self.version_of_state(key)
    }

    /// Makes this run's expectation or guard on `key` count events of every type.
    pub(crate) fn count_all_types(&mut self, key: &Key) {
        self.ran.narrowing.whole.insert(key.clone());
    }

    /// Like [`version`](Self::version), for a caller that does not let the decision depend on the numbers.
    #[track_caller]
    pub(crate) fn version_of_state(&mut self, key: &Key) -> Result<(Version, Version), Interrupt> {
        self.state(key)?;
        self.entry(key).map(|entry| (entry.version, entry.folded)).ok_or_else(|| Interrupt::Missing(key.clone()))
    }

    /// This run reads the service's own view ([`follow`](crate::Service::follow)), which must have reached the end of
    /// the log.
    pub fn viewing(&mut self) {
        self.ran.viewed = true;
    }

    /// This run has read values of that view.
    pub fn viewed_values(&mut self) {
        self.ran.viewed_values = true;
    }

    /// Whether this run has read values of that view.
    pub fn has_viewed_values(&self) -> bool {
        self.ran.viewed_values
    }

    /// The view must have seen this position.
    pub fn must_have_seen(&mut self, position: Position) {
        self.ran.viewed = true;
        self.ran.at_least = self.ran.at_least.max(position);
    }

    /// Both clocks, as of the input that is handled. Do not decide on them: a handler must do the same when it runs
    /// again.
    pub fn now(&self) -> Now {
        self.now
    }

    /// Adds a record to the trace.
    pub fn record(&mut self, what: What) {
        self.ran.records.push(what);
    }

    /// The planted bug of this run, if any.
    pub fn planted(&self) -> Planted {
        self.planted
    }
}

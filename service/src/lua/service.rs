//! Implements [`Service`] for a script, so that it is run by the same state machine as every other service.
//!
//! | in the script | in the service |
//! |---|---|
//! | rebuild handler | `apply`: it alone computes the state, whether live, hydrating or rebuilding |
//! | listener, receipt listener | `handle`: sees the state with all events except its own |
//! | route, timer | `request` |
//!
//! A listener sees its own writes until it returns. They are then replaced by the result of the rebuild handler for the
//! same event. Whether both are equal is checked: always in a simulation, sometimes in production.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use dacapo_core::{
    Data, Event, EventType, Key, Position, ServiceName,
    digest::digest_of,
    trace::Check,
    underway::{digest_with_value, repeating},
};

use super::{
    api::LATER,
    calls::Intent,
    checks::{self, Warnings},
    gathered::{GatheredView, is_hidden},
    limits::LuaLimits,
    memo::{After, Memo},
    old::{self, Journal, Meaning},
    refolding::Refolding,
    run::{CallKind, Run},
    script::{Script, ScriptError},
    sent_from::SentFrom,
    state::LuaState,
    store::{Change, Live, Opened, ReadFailure, Readable, Snapshot, StateAt, StateStore, StoreError},
    visible_state::VisibleState,
    vm::{CallError, Vm},
};
use crate::bookkeeping::SCRIPT_COUNTED;
use crate::form::Unreadable;
use crate::instance::ids::RequestIdentity;
use crate::service::{Checkpoint, Context, Inconsistent, Interrupt, Request, Response, Route, Service};
use crate::timer::{Tick, Timer};

/// How a script is run.
#[derive(Debug, Clone, Default)]
pub struct LuaSettings {
    /// The resources that one call may use.
    pub limits: LuaLimits,
    /// Whether every call is made twice and compared with the rebuild handler. Simulations do that.
    pub compares: bool,
    /// Records which line sent which event, if `compares` is set.
    pub sent_from: SentFrom,
}

/// A service in Lua. Its clones begin with fresh variables, as other processes would.
pub struct LuaService {
    script: Script,
    pub(super) settings: LuaSettings,
    pub(super) name: ServiceName,
    pub(super) vm: Vm,
    /// Whether the script is of the old platform, whose listeners and routes write the state themselves.
    pub(super) is_old: bool,
    may_count: bool,
    journal: Mutex<Journal>,
    pub(super) warnings: Mutex<Warnings>,
    pub(super) gathered: Mutex<GatheredView>,
    pub(super) memo: Mutex<Memo>,
    pub(super) refolding: Mutex<Refolding>,
    /// The types whose late listeners have needed the state without their event.
    pub(super) stateful_listeners: Mutex<BTreeSet<EventType>>,
    pub(super) read_failure: ReadFailure,
    /// The writes of listeners that no rebuild handler rebuilds, held until their completion is committed.
    pending: Mutex<BTreeMap<Position, BTreeMap<String, Live>>>,
    pub(super) store: Option<Arc<dyn StateStore>>,
    /// The store's checkpoint when this incarnation began.
    checkpoint: Option<Checkpoint>,
}

/// The most entries in `pending`.
const PENDING_MAX: usize = 1_024;

/// A warning names at most this many keys.
const NAMES_SHOWN: usize = 10;

impl LuaService {
    /// Loads a script.
    pub fn load(script: &Script, settings: &LuaSettings) -> Result<Self, ScriptError> {
        let is_old = script.meaning(&settings.limits).is_old();
        let vm = Vm::load_as(script, &settings.limits, is_old)?;
        let Some(name) = vm.registered.name.clone() else {
            return Err(ScriptError::Nameless(script.file().to_owned()));
        };
        if vm.registered.is_idle() {
            return Err(ScriptError::Idle(script.file().to_owned()));
        }
        Ok(Self {
            script: script.clone(),
            settings: settings.clone(),
            name,
            vm,
            is_old,
            may_count: script.may_count(),
            journal: Mutex::default(),
            warnings: Mutex::default(),
            gathered: Mutex::default(),
            memo: Mutex::default(),
            refolding: Mutex::default(),
            stateful_listeners: Mutex::default(),
            read_failure: ReadFailure::default(),
            pending: Mutex::default(),
            store: None,
            checkpoint: None,
        })
    }

    /// Continues from a store's snapshot, and saves all changes to that store. A snapshot without a checkpoint, as older
    /// versions wrote it, may be of any log, so it is rebuilt.
    #[must_use]
    pub fn kept_in(mut self, snapshot: Snapshot, store: Arc<dyn StateStore>) -> Self {
        let checkpoint = store.checkpoint().filter(|checkpoint| checkpoint.position == snapshot.position);
        let gathered = if checkpoint.is_some() || snapshot.position == Position::ZERO {
            GatheredView::from_snapshot(snapshot)
        } else {
            tracing::info!(
                target: "lua",
                service = %self.name,
                "the saved state is from an older version of Dacapo, which did not record its log; it is rebuilt from \
                 the log now; values that only listeners write are kept"
            );
            store.clear();
            GatheredView::for_refollow(snapshot)
        };
        self.gathered = Mutex::new(gathered);
        self.checkpoint = checkpoint;
        self.store = Some(store);
        self
    }

    /// Opens a state store, and continues from it. Of a state in SQLite, only a part is held in memory.
    pub fn kept_at(self, at: &StateAt, instance: &str, tls_ca: Option<&Path>) -> Result<Self, StoreError> {
        let StateAt::Sqlite(path) = at else {
            return Ok(match at.open_trusting(self.name.as_str(), instance, self.code(), tls_ca)? {
                Some(Opened { snapshot, store }) => self.kept_in(snapshot, store).with_complete_view(),
                None => self,
            });
        };
        let Readable { opened, saved, is_partial } = Readable::open(path, self.code(), self.read_failure())?;
        let service = self.kept_in(opened.snapshot, opened.store);
        // Without a checkpoint, the store is being cleared.
        service.gathered().attach_store(saved, is_partial && service.checkpoint.is_some());
        Ok(service.with_complete_view())
    }

    /// Follows the log again if an older release has written to the store. It lacks marks, and may have rounded numbers.
    fn with_complete_view(mut self) -> Self {
        if !self.is_old && self.gathered().lacks_marks() {
            tracing::info!(
                target: "lua",
                service = %self.name,
                "the saved state is from an older version of Dacapo; it is rebuilt from the log now; values that only \
                 listeners write are kept"
            );
            self.follow_again();
            self.checkpoint = None;
        }
        self
    }

    fn follow_again(&self) {
        self.gathered().follow_again();
        if let Some(store) = &self.store {
            store.clear();
        }
    }

    /// Returns a cell that is set if the instance has ended because its state store could not be read.
    pub fn read_failure(&self) -> ReadFailure {
        Arc::clone(&self.read_failure)
    }

    /// Its script.
    pub fn script(&self) -> &Script {
        &self.script
    }

    /// Whether the script has the current meaning or that of the old platform.
    pub fn meaning(&self) -> &Meaning {
        self.script.meaning(&self.settings.limits)
    }

    pub(super) fn journal(&self) -> MutexGuard<'_, Journal> {
        self.journal.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls the listener for an event with an empty state, and returns how many events it would send.
    pub fn rehearse(&self, event: &Event) -> Result<usize, String> {
        let Some(handler) = self.vm.registered.listeners.get(&event.event_type) else { return Ok(0) };
        let called = self.call_handler(event, CallKind::Listening, handler, &mut |_| Ok(None), None);
        match called.result {
            Ok(_) => Ok(called.run.sends.len()),
            Err(CallError::Failed(sentence)) => Err(sentence),
            Err(CallError::Interrupt(interrupt)) => Err(format!("{}: {interrupt:?}", handler.line)),
        }
    }

    /// Whether a handler may be called for an event of this type, and would then be shown the state without that event.
    pub(super) fn is_handled(&self, event_type: &EventType) -> bool {
        self.settings.compares || self.vm.registered.listens_to(event_type)
    }

    /// Compares a listener's call with the rebuild handler and with a second call. Production only samples the first check.
    fn check_call(&self, event: &Event, visible: &VisibleState, first: &Run, context: &mut Context<'_, LuaState>) {
        if !self.settings.compares {
            let event_type = event.event_type.as_str();
            let mut warnings = self.warnings.lock().unwrap_or_else(PoisonError::into_inner);
            if warnings.should_check(event_type)
                && let Some(flaw) = checks::diff_rebuild(self, event, visible, first)
                && warnings.is_new(event_type)
            {
                tracing::warn!(target: "lua", script = self.script.file(), "{flaw}; {}", old::HINT);
            }
            return;
        }
        let rebuilt = checks::diff_rebuild(self, event, visible, first);
        let again = self.listen(event, visible, context);
        let again = checks::diff_rerun(first, &again);
        // If the listener writes nothing, the rebuild handler is compared with a second call of itself.
        let alone = first.writes.is_empty().then(|| checks::check_rebuild(self, event, visible));
        let found = [(Check::RebuildHandler, rebuilt), (Check::SecondCall, again), (Check::Errors, None)];
        let found = found.into_iter().chain(alone.filter(|(check, _)| *check == Check::SecondCall));
        checks::record(self, context, event.position, found);
    }

    /// The state that an event's listeners see. There is none if a rebuild handler has failed on its key, which is an
    /// error of the script.
    fn visible_state_or_report(
        &self,
        event: &Event,
        context: &mut Context<'_, LuaState>,
    ) -> Result<VisibleState, Interrupt> {
        repeating(|| self.visible_state(event, context)).inspect_err(|error| self.report(error, Some(event), context))
    }

    /// Returns the correlation of a request's events, for `sent_from`. It is empty unless `compares` is set.
    pub(super) fn cause_of(&self, request: &Request) -> String {
        let identity = self.settings.compares.then(|| RequestIdentity::of(&self.name, request)).flatten();
        identity.map_or_default(|identity| identity.correlation.to_string())
    }

    /// Reports a call that has failed, and the event that it handled. Other interrupts are ignored.
    pub(super) fn report(&self, error: &Interrupt, event: Option<&Event>, context: &mut Context<'_, LuaState>) {
        let Interrupt::Failed(sentence) = error else { return };
        if sentence.starts_with(LATER) {
            return;
        }
        let (event_type, key) = (event.map(|event| event.event_type.as_str()), event.map(|event| event.key.as_str()));
        tracing::error!(target: "lua", script = self.script.file(), event_type, key, "{sentence}");
        if self.settings.compares {
            let position = event.map_or(Position::ZERO, |event| event.position);
            checks::record(self, context, position, [(Check::Errors, Some(sentence.clone()))]);
        }
    }

    fn send_for_listener(
        &self,
        run: &Run,
        event: &Event,
        context: &mut Context<'_, LuaState>,
    ) -> Result<(), Interrupt> {
        let mut intent = Intent::of(run);
        // Without rebuild handlers, no event changes a state.
        if !run.listener_guards(&event.key, event) || self.vm.registered.rebuilds.is_empty() {
            intent.reads.remove(event.key.as_str());
        }
        self.send_guarded(intent, Some(event), event.id.as_str(), context)
    }

    fn send_guarded(
        &self,
        mut intent: Intent,
        handled: Option<&Event>,
        cause: &str,
        context: &mut Context<'_, LuaState>,
    ) -> Result<(), Interrupt> {
        self.guard_names(&mut intent, handled.map(|event| &event.key), context)
            .inspect_err(|error| self.report(error, handled, context))?;
        self.send(intent, cause, context)
    }

    /// Holds the writes that no rebuild handler rebuilds until the completion is committed.
    fn hold_writes(&self, event: &Event, run: &Run) {
        if run.writes.is_empty() || self.vm.registered.rebuilds.contains_key(&event.event_type) {
            return;
        }
        let writes =
            run.writes.iter().filter(|(key, _)| !run.has_taken(key) && !repeating(|| self.is_sent_on(key, event, run)));
        let writes = writes.map(|(key, written)| (key.clone(), written.value.clone().into())).collect();
        let mut pending = self.pending.lock().unwrap_or_else(PoisonError::into_inner);
        pending.insert(event.position, writes);
        if pending.len() > PENDING_MAX {
            pending.pop_first();
        }
    }

    fn save(&self, change: Change) {
        if let Some(store) = &self.store {
            store.save(change);
        }
    }
}

impl Clone for LuaService {
    fn clone(&self) -> Self {
        Self::load(&self.script, &self.settings).expect("a script that was loaded once loads again")
    }
}

impl fmt::Debug for LuaService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LuaService")
            .field("script", &self.script.file())
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

impl Service for LuaService {
    type State = LuaState;

    fn name(&self) -> ServiceName {
        self.name.clone()
    }

    fn code(&self) -> u32 {
        // The same text produces different states under the two meanings.
        self.script.code() ^ u32::from(self.is_old)
    }

    fn types(&self) -> Vec<EventType> {
        self.vm.registered.types()
    }

    fn form(&self, event: &Event) -> Result<Data, String> {
        self.call_form(event)
    }

    fn secrets(&self) -> Vec<String> {
        self.vm.registered.secrets.clone()
    }

    fn apply(&self, key: &Key, state: &mut LuaState, event: &Event) {
        if self.is_old {
            return self.track_unhandled(&mut state.unhandled, event);
        }
        if state.broken.is_some() {
            return;
        }
        let may_be_late =
            self.is_handled(&event.event_type) && self.vm.registered.rebuilds.contains_key(&event.event_type);
        state.milestones.record(event, state.value.as_ref(), may_be_late);
        if let Some(After(after)) = self.cached_result(event, state.value.as_ref()) {
            state.step(event, after, self.is_handled(&event.event_type));
            return;
        }
        // `read_other` says that the handler has asked for another name than its key, whose value this fold does not have.
        let Some((called, read_other)) = self.rebuild_own(state.value.as_ref(), event) else { return };
        self.cache_result(event, state.value.as_ref(), &called, read_other);
        // A failure for lack of such a value is not the script's fault.
        if !read_other && let Err(CallError::Failed(sentence)) = &called.result {
            tracing::error!(target: "lua", script = self.script.file(), %key, "{sentence}");
            state.broken = Some(sentence.as_str().into());
            return;
        }
        if let Some(written) = called.run.writes.get(key.as_str()) {
            if read_other && !called.run.counted.is_empty() {
                state.counted_at = event.position;
            }
            state.step(event, written.value.clone(), self.is_handled(&event.event_type));
        }
    }

    fn trim(&self, state: &mut LuaState) {
        state.trim();
    }

    fn handle(&self, event: &Event, context: &mut Context<'_, LuaState>) -> Result<(), Interrupt> {
        if self.is_old {
            return self.handle_old(event, context);
        }
        let registered = &self.vm.registered;
        if !registered.listens_to(&event.event_type) {
            // A rebuild handler alone decides nothing. Only simulations call it here, to check that it works.
            if self.settings.compares && registered.rebuilds.contains_key(&event.event_type) {
                context.unguarded();
                context.must_have_seen(event.position);
                let visible = self.visible_state_or_report(event, context)?;
                checks::record(
                    self,
                    context,
                    event.position,
                    [repeating(|| checks::check_rebuild(self, event, &visible))],
                );
            }
            return Ok(());
        }
        self.begin_decision(context);
        if self.gathered().has_foreign() {
            // The listener must see what the lane's earlier events gathered, and this event's writes must be known to be undone.
            context.must_have_seen(event.position);
        }
        // In production, a listener whose event lies far back is first tried without its state, which would be costly to fold.
        if !self.settings.compares
            && let Some(run) = self
                .listen_without_state(event, context)
                .inspect_err(|error| self.report(error, Some(event), context))?
        {
            return self.send_for_listener(&run, event, context);
        }
        let mut visible = self.visible_state_or_report(event, context)?;
        let run = self
            .listen_and_count(event, &mut visible, context)
            .inspect_err(|error| self.report(error, Some(event), context))?;
        if self.settings.compares || !run.writes.is_empty() {
            repeating(|| self.check_call(event, &visible, &run, context));
        }
        self.hold_writes(event, &run);
        self.send_for_listener(&run, event, context)
    }

    fn settled(&self, position: Position) {
        let writes = self.pending.lock().unwrap_or_else(PoisonError::into_inner).remove(&position);
        if let Some(writes) = writes {
            let change = self.gathered().keep_live(writes);
            self.save(change);
        }
    }

    fn view_types(&self) -> Vec<EventType> {
        let host_types: &[&str] = match (self.is_old, self.may_count) {
            (true, _) => &old::FOLLOWED,
            (false, true) => &[SCRIPT_COUNTED],
            (false, false) if self.vm.registered.rebuilds.is_empty() => return Vec::new(),
            (false, false) => &[],
        };
        self.types().into_iter().chain(host_types.iter().copied().map(EventType::of)).collect()
    }

    fn follow(&self, event: &Event) -> Option<u64> {
        self.follow_stored(event, event)
    }

    fn follow_stored(&self, event: &Event, stored: &Event) -> Option<u64> {
        let mut digest = None;
        let mut on_change = |change: Change, event: &Event| {
            // A digest walks all that was written, and only a simulation uses it.
            if self.settings.compares {
                let values: Vec<_> = change.values.iter().filter(|(name, _)| !is_hidden(name)).collect();
                digest = (!values.is_empty()).then(|| digest_with_value(digest_of(0, &values), &values));
            }
            if let Some(store) = &self.store {
                store.follow(change, event);
            }
        };
        if self.is_old {
            self.follow_journal(event, on_change);
        } else {
            on_change(self.gather(event), stored);
        }
        self.gathered().tables.evict_if_full();
        digest
    }

    fn applies_when_followed(&self, event_type: &EventType) -> bool {
        // A listener is shown the state without its event, which costs a call for each later event that is already applied.
        !self.is_old && !self.vm.registered.listens_to(event_type)
    }

    fn cannot_follow(&self, event: &Event, why: &Unreadable) {
        let change = self.gather_unreadable(event, why);
        if let Some(store) = &self.store {
            store.follow(change, event);
        }
    }

    fn followed(&self) -> Position {
        self.gathered().position()
    }

    fn checkpoint(&self) -> Option<Checkpoint> {
        self.checkpoint.clone()
    }

    fn log_replaced(&self) {
        self.memo.lock().unwrap_or_else(PoisonError::into_inner).clear();
        self.pending.lock().unwrap_or_else(PoisonError::into_inner).clear();
        *self.journal() = Journal::default();
        let retained = self.gathered().reset_for_new_log();
        if let Some(store) = &self.store {
            store.clear();
        }
        if !retained.is_empty() {
            let names = retained.iter().take(NAMES_SHOWN).map(String::as_str).collect::<Vec<_>>().join(", ");
            let more = retained.len().saturating_sub(NAMES_SHOWN);
            let more = if more > 0 { format!(" and {more} more") } else { String::new() };
            tracing::warn!(
                target: "lua",
                service = %self.name,
                "the log was replaced; values that only listeners write cannot be rebuilt from it, and are kept: {names}{more}; \
                 to remove them, stop the service and delete its state"
            );
        }
    }

    fn values_forgotten(&self) {
        self.memo.lock().unwrap_or_else(PoisonError::into_inner).clear();
        *self.journal() = Journal::default();
        *self.refolding() = Refolding::default();
        self.follow_again();
    }

    fn begin_refolding(&self, keys: &BTreeSet<Key>) -> bool {
        self.begin_to_refold(keys)
    }

    fn refold(&self, event: &Event, stored: &Event) -> bool {
        self.refold_event(event, stored)
    }

    fn end_refolding(&self) -> bool {
        self.save_refolded()
    }

    fn personal(&self) -> Vec<dacapo_core::personal::Rule> {
        self.vm.registered.personal.clone()
    }

    fn routes(&self) -> Vec<Route> {
        self.vm.registered.routes.iter().map(|(route, _)| route.clone()).collect()
    }

    fn request(&self, request: &Request, context: &mut Context<'_, LuaState>) -> Result<Response, Interrupt> {
        if self.is_old {
            context.unguarded();
            return self.request_old(request, context).inspect_err(|error| self.report(error, None, context));
        }
        self.begin_decision(context);
        let answered = self.run_request(request, context).inspect_err(|error| self.report(error, None, context))?;
        if self.settings.compares {
            let again = repeating(|| self.run_request(request, context));
            let again = checks::diff_route_rerun(request.route, &answered, &again);
            checks::record(self, context, Position::ZERO, [(Check::SecondCall, again), (Check::Errors, None)]);
        }
        let (response, intent) = answered;
        if response.status < 400 {
            self.send_guarded(intent, None, &self.cause_of(request), context)?;
        } else {
            // A refusal is stored with guards on all that the route has read.
            intent.keep_whole(context);
        }
        Ok(response)
    }

    fn timers(&self) -> Vec<Timer> {
        let timers = self.vm.registered.timers.iter();
        timers.map(|(name, (every, set))| Timer { location: set.line.clone(), ..Timer::every(*every, name) }).collect()
    }

    fn tick(&self, tick: &Tick<'_>, context: &mut Context<'_, LuaState>) -> Result<(), Interrupt> {
        self.request(tick.request, context).map(drop)
    }

    fn start(&self) -> crate::Start {
        dacapo_core::invocation::note(|open| open.stack = self.vm.registered.caller.stack(self.script()));
        self.vm.registered.start.unwrap_or_default()
    }

    fn is_start_stated(&self) -> bool {
        // A script of the old platform can neither state its start nor make calls.
        self.vm.registered.start.is_some() || self.is_old
    }

    fn retries_parked(&self) -> bool {
        !self.vm.registered.leaves_parked
    }

    fn retired(&self) -> Vec<EventType> {
        self.vm.registered.retired.clone()
    }

    fn known_types(&self) -> crate::KnownTypes {
        let folded = self.vm.registered.rebuilds.keys().filter(|_| !self.is_old);
        crate::KnownTypes::of(self, folded.cloned().collect())
    }

    fn instead(&self) -> Vec<crate::Instead> {
        self.vm.registered.instead.clone()
    }

    fn outsides(&self) -> Vec<ServiceName> {
        self.vm.registered.outsides.keys().cloned().collect()
    }

    fn key_lifetime(&self, outside: &ServiceName) -> Option<std::time::Duration> {
        let stated = self.vm.registered.outside_options.get(outside).and_then(|options| options.key_lifetime);
        stated.or(Some(crate::service::KEY_LIFETIME_UNSTATED))
    }

    fn holds_unauthorized(&self, outside: &ServiceName) -> bool {
        self.vm.registered.outside_options.get(outside).is_none_or(|options| options.holds_unauthorized)
    }

    fn key_header(&self, outside: &ServiceName) -> Option<String> {
        self.vm.registered.outside_options.get(outside)?.header_names.key.clone()
    }

    fn response_headers(&self, outside: &ServiceName) -> Vec<String> {
        let options = self.vm.registered.outside_options.get(outside);
        options.map_or_default(|options| options.header_names.response_headers.clone())
    }

    fn hears_of(&self, event_type: &EventType) -> bool {
        // An old script would send the same events again, and overdraw. So its route runs again instead.
        !self.is_old && self.vm.registered.receipts.contains_key(event_type)
    }

    fn inconsistent(
        &self,
        inconsistent: &Inconsistent<'_>,
        context: &mut Context<'_, LuaState>,
    ) -> Result<(), Interrupt> {
        self.begin_decision(context);
        let intent =
            self.call_receipts(inconsistent, context).inspect_err(|error| self.report(error, None, context))?;
        self.send_guarded(intent, None, &self.cause_of(inconsistent.request), context)
    }
}

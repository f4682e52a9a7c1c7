//! The state that a call sees: everything known, except for the effect of the event that it handles.

use std::{
    cmp::Ordering,
    collections::BTreeMap,
    sync::{Arc, MutexGuard, PoisonError},
};

use dacapo_core::{Event, Expectation, Key, Version, invocation};
use mlua::MultiValue;
use serde_json::Value;

use super::{
    LuaService, LuaState,
    calls::Intent,
    former::has_more_entries,
    gathered::{GatheredView, Writes},
    memo::After,
    run::{CallKind, Demand, Run, SentEvent, ValueWrite},
    sent_from,
    store::Change,
    vm::{CallError, CallOutcome, Reader},
};
use crate::{
    bookkeeping::SCRIPT_COUNTED,
    service::{Context, Interrupt},
};

/// A value with more entries than this, at any depth, causes a warning.
const ENTRIES_TO_WARN: usize = 1_000;

/// The state that a listener sees: the effects of all events except the one that it handles.
pub(super) struct VisibleState {
    /// The key of the handled event. `own` is its value, and `overlay` replaces gathered values.
    pub(super) key: String,
    pub(super) own: Option<Arc<Value>>,
    pub(super) overlay: BTreeMap<String, Option<Arc<Value>>>,
}

impl VisibleState {
    /// Shows these values from now on. Returns whether any of them has changed.
    pub(super) fn show(&mut self, values: Writes) -> bool {
        let mut has_changed = false;
        for (name, value) in values {
            if name == self.key {
                has_changed |= std::mem::replace(&mut self.own, value.clone()) != value;
            }
            has_changed |= self.overlay.insert(name, value.clone()) != Some(value);
        }
        has_changed
    }
}

impl LuaService {
    /// Returns what a rebuild handler reads under a name, in the state that a listener sees.
    pub(super) fn visible_value(&self, visible: &VisibleState, name: &str) -> Option<Arc<Value>> {
        let is_own = name == visible.key && !self.gathered().is_foreign(name);
        if is_own { visible.own.clone() } else { self.gathered_value(visible, name) }
    }

    /// Calls the rebuild handler of an event, which gets its values from `read`. `None` if there is no such handler.
    pub(super) fn rebuild(&self, event: &Event, read: &mut Reader<'_>) -> Option<CallOutcome<MultiValue>> {
        let handler = self.vm.registered.rebuilds.get(&event.event_type)?;
        let outcome = self.call_handler(event, CallKind::Rebuilding, handler, read, None);
        self.warn_of_large_values(&outcome.run);
        Some(outcome)
    }

    /// Scripts get and set copies, so only another data layout can make a large value cheap.
    fn warn_of_large_values(&self, run: &Run) {
        for (name, ValueWrite { value, line }) in &run.writes {
            if value.as_ref().is_some_and(|value| has_more_entries(value, ENTRIES_TO_WARN))
                && self.warnings.lock().unwrap_or_else(PoisonError::into_inner).is_new(&format!("large {line}"))
            {
                tracing::warn!(
                    target: "lua",
                    "{line}: the value of {name} has more than {ENTRIES_TO_WARN} entries; redis:get and redis:set copy all of \
                     them, so each event takes longer as it grows; keep only totals in it, and send the events of each \
                     entry on a key of their own"
                );
            }
        }
    }

    /// Calls the rebuild handler with only its key's own value. Also returns whether it tried to read another name.
    pub(super) fn rebuild_own(
        &self,
        value: Option<&Arc<Value>>,
        event: &Event,
    ) -> Option<(CallOutcome<MultiValue>, bool)> {
        let mut read_other = false;
        let outcome = self.rebuild(event, &mut |asked| {
            if asked == event.key.as_str() {
                return Ok(value.cloned());
            }
            read_other = true;
            Ok(None)
        })?;
        Some((outcome, read_other))
    }

    /// Whether the listener of an event has sent another event on this key whose rebuild handler writes the key. That handler
    /// then determines the key's value, live and in a rebuild, whatever the listener wrote.
    pub(super) fn is_sent_on(&self, key: &str, handled: &Event, run: &Run) -> bool {
        let value = run.writes.get(key).and_then(|written| written.value.clone());
        run.sends.iter().filter(|sent| sent.key.as_str() == key).any(|sent| {
            let SentEvent { event_type, key: own, data, .. } = sent.clone();
            let event = Event { event_type, key: own, data, ..handled.clone() };
            // A handler may write only where there is a value, or only where there is none.
            [value.as_ref(), None].into_iter().any(|before| {
                self.rebuild_own(before, &event).is_some_and(|(outcome, _)| outcome.run.writes.contains_key(key))
            })
        })
    }

    /// Returns a key's value with all its events except that of this version.
    pub(super) fn own_without(&self, state: &LuaState, version: Version) -> Option<Arc<Value>> {
        let Some((mut value, later)) = state.without(version) else { return state.value.clone() };
        for event in later {
            self.fold_own(&mut value, event);
        }
        value
    }

    /// Applies an event to a value of its key.
    pub(super) fn fold_own(&self, value: &mut Option<Arc<Value>>, event: &Event) {
        if let Some((outcome, _)) = self.rebuild_own(value.as_ref(), event)
            && let Some(written) = outcome.run.writes.get(event.key.as_str())
        {
            value.clone_from(&written.value);
        }
    }

    /// Returns the state in which an event is handled: everything that is known, except the event itself.
    pub(super) fn visible_state(
        &self,
        event: &Event,
        context: &mut Context<'_, LuaState>,
    ) -> Result<VisibleState, Interrupt> {
        let state = context.state(&event.key)?;
        state.require_usable(&event.key)?;
        // A number that the state's rebuild handlers drew from a counter is known only once the view has reached that event.
        if state.counted_at > dacapo_core::Position::ZERO {
            context.must_have_seen(state.counted_at);
        }
        if !state.is_too_old(event.version) {
            state.backlog.clear();
        }
        let own = if self.is_late(state, event) {
            self.value_without_event(state, event, context)?
        } else {
            self.own_without(state, event.version)
        };
        let mut visible = VisibleState { key: event.key.as_str().to_owned(), own, overlay: BTreeMap::new() };
        // Undo the event in the gathered values too, and apply the later events that changed them again.
        let Some((before, later)) = self.gathered().before(event.position) else { return Ok(visible) };
        visible.overlay = before;
        for event in later {
            let outcome = self.rebuild(&event, &mut |asked| Ok(self.gathered_value(&visible, asked)));
            let writes = outcome.map_or_default(|outcome| outcome.run.writes);
            for (key, written) in writes {
                if let Some(value) = visible.overlay.get_mut(&key) {
                    *value = written.value;
                }
            }
        }
        Ok(visible)
    }

    /// Applies the next event of the log to the gathered state.
    pub(super) fn gather(&self, event: &Event) -> Change {
        if self.is_old {
            let mut last = Change::default();
            self.follow_journal(event, |change, _| last = change);
            return last;
        }
        if event.event_type.as_str() == SCRIPT_COUNTED {
            return self.gather_number(event);
        }
        let own = self.gathered().value(event.key.as_str());
        let keep_old = self.is_handled(&event.event_type);
        let differing = self.gathered().differing_state(event.key.as_str());
        if differing.is_none()
            && let Some(After(value)) = self.cached_result(event, own.as_ref())
        {
            let written = ValueWrite { value, line: String::new() };
            return self.gathered().apply(event, [(event.key.as_str().to_owned(), written)].into(), keep_old);
        }
        // The names that cannot be folded alone any more: those that the handler reads, and then its own key.
        let mut linked = Vec::new();
        let outcome = self.rebuild(event, &mut |asked| {
            linked.extend((asked != event.key.as_str()).then(|| asked.to_owned()));
            Ok(self.gathered().value(asked))
        });
        let read_other = !linked.is_empty();
        if read_other || outcome.as_ref().is_some_and(|it| it.result.is_err() || it.run.writes_others(&event.key)) {
            linked.push(event.key.to_string());
        }
        if let Some(outcome) = &outcome {
            self.cache_result(event, own.as_ref(), outcome, read_other);
        }
        let run = match outcome {
            Some(CallOutcome { result: Ok(_), run }) => run,
            // The failed handler's writes are missing from then on, at every instance alike.
            Some(CallOutcome { result: Err(CallError::Failed(sentence)), .. }) => {
                tracing::error!(target: "lua", key = %event.key, "{sentence}");
                self.gathered().record_failure(event.position);
                Run::idle()
            }
            _ => Run::idle(),
        };
        // A counter's number in the value of the event's key cannot be computed from that key's events alone.
        let key = event.key.as_str();
        let holds_a_number = read_other
            && !run.counted.is_empty()
            && run.writes.contains_key(key)
            && self
                .rebuild_own(own.as_ref(), event)
                .is_some_and(|(alone, _)| alone.run.writes.get(key) != run.writes.get(key));
        // The key's own state is folded without other names, so it may differ from here on.
        let may_differ = (read_other || differing.is_some()) && !self.gathered().is_foreign(key);
        let mut state = differing.map_or(own, |After(value)| value);
        if may_differ {
            self.fold_own(&mut state, event);
        }
        let changed = run.changed(&event.key);
        let registered = &self.vm.registered;
        let mut gathered = self.gathered();
        let mut change = gathered.apply(event, run.writes, keep_old);
        for name in linked {
            gathered.link(&name, &mut change);
        }
        if may_differ {
            gathered.set_state_value(key, state.as_ref(), &mut change);
        }
        if holds_a_number {
            gathered.make_foreign(&event.key, &mut change);
        }
        if registered.listens_to(&event.event_type) && !registered.only_folds(&event.event_type) {
            gathered.save_found(&changed, &mut change);
        }
        change
    }

    /// Returns the cached result of the event's rebuild handler for this value of its key, if there is one.
    pub(super) fn cached_result(&self, event: &Event, before: Option<&Arc<Value>>) -> Option<After> {
        self.memo.lock().unwrap_or_else(PoisonError::into_inner).take(event.position, before)
    }

    /// Caches the handler's result for the event's key, if the handler touched nothing else.
    pub(super) fn cache_result(
        &self,
        event: &Event,
        before: Option<&Arc<Value>>,
        outcome: &CallOutcome<MultiValue>,
        read_other: bool,
    ) {
        let writes = &outcome.run.writes;
        let is_self_contained = !read_other && writes.len() == 1 && outcome.run.counted.is_empty();
        if self.settings.compares || outcome.result.is_err() || !is_self_contained {
            return;
        }
        if let Some(written) = writes.get(event.key.as_str()) {
            let mut memo = self.memo.lock().unwrap_or_else(PoisonError::into_inner);
            memo.insert(event.position, before.cloned(), written.value.clone());
        }
    }

    pub(super) fn gathered(&self) -> MutexGuard<'_, GatheredView> {
        self.gathered.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn gathered_value(&self, visible: &VisibleState, name: &str) -> Option<Arc<Value>> {
        match visible.overlay.get(name) {
            Some(value) => value.clone(),
            None => self.gathered().value(name),
        }
    }

    /// Puts the sent events into the batch. Where a version is expected, it is that of the key's state.
    pub(super) fn send(&self, left: Intent, cause: &str, context: &mut Context<'_, LuaState>) -> Result<(), Interrupt> {
        left.keep_whole(context);
        let Intent { sends, guards, reads, unguarded_reads, numbers, .. } = left;
        let demanding = sends.iter().filter(|sent| sent.demand != Demand::Nothing).map(|sent| &sent.key);
        let demanded: Vec<&Key> = demanding.chain(&guards).collect();
        context.states(demanded.iter().copied())?;
        // A name that was read may be gathered from one of these keys, although the view does not know that yet.
        let mut names = reads.iter().chain(unguarded_reads.iter().filter(|name| !self.gathered().has_events(name)));
        if self.can_read_view(context) && names.any(|name| demanded.iter().any(|key| key.as_str() != name)) {
            context.viewed_values();
        }
        if context.has_viewed_values() {
            self.prefetch(demanded, context)?;
        }
        for key in guards {
            // The version is that of the key's own state. The gathered values of the key must be just as new.
            self.checked_version(&key, context)?;
            context.guard(&key)?;
        }
        let mut versions: BTreeMap<Key, Version> = BTreeMap::new();
        for sent in sends.iter().filter(|sent| sent.demand != Demand::Nothing) {
            if !versions.contains_key(&sent.key) {
                versions.insert(sent.key.clone(), self.checked_version(&sent.key, context)?);
            }
        }
        // Gathered values have no state of a key behind them, and scripts of the old platform have only such values.
        let states_read = reads.into_iter().filter(|_| !self.is_old).filter_map(|name| Key::new(name).ok());
        states_read.filter(|key| !versions.contains_key(key)).for_each(|key| context.guard_if_read(key));
        for SentEvent { event_type, key, correlation, data, line, caller, .. } in sends {
            if self.settings.compares {
                sent_from::record(&event_type, &key, &data, cause, &line);
            }
            invocation::note(|open| {
                open.add_emit(event_type.as_str(), key.as_str(), caller.stack(self.script()));
            });
            let expectation = versions.get(&key).map_or(Expectation::Any, |version| Expectation::Version(*version));
            context.emit_implied(event_type, key, data, expectation, correlation);
        }
        // They come last, since a rebuild handler of what is sent may count the same number.
        numbers.iter().try_for_each(|number| self.emit_number(number, context))
    }

    /// Returns the version of a key's state. If the call has read gathered values, those must be as new as the key's own state,
    /// since it is this version that guards them.
    pub(super) fn checked_version(&self, key: &Key, context: &mut Context<'_, LuaState>) -> Result<Version, Interrupt> {
        let (version, folded) = context.version_of_state(key)?;
        if context.has_viewed_values() {
            match self.gathered().version(key).cmp(&folded) {
                Ordering::Less => return Err(Interrupt::Behind),
                Ordering::Greater => return Err(Interrupt::Missing(key.clone())),
                Ordering::Equal => {}
            }
        }
        Ok(version)
    }
}

//! The state that a call sees: everything known, except for the effect of the event that it handles.

use std::{
    cmp::Ordering,
    collections::BTreeMap,
    sync::{Arc, MutexGuard, PoisonError},
};

use dacapo_core::{Event, Expectation, Key, Version, invocation};
use mlua::MultiValue;
use serde_json::{Value, json};

use super::{
    LuaService, LuaState,
    api::{EVENTS_OF, KEYS_OF},
    calls::{Left, event_json},
    former::has_more_entries,
    forms::ANY_VALUE,
    gathered::{GatheredView, Writes},
    memo::After,
    run::{Demand, Doing, Run, SentEvent, ValueWrite},
    sent_from,
    store::Change,
    vm::{CallError, CallOutcome, Look},
};
use crate::{
    bookkeeping::SCRIPT_COUNTED,
    service::{Context, Interrupt},
};

/// A value with more entries, at any depth, is warned of.
const ENTRIES_TO_WARN: usize = 1_000;

/// What a call finds there: every event's effect but that of the one it is about.
pub(super) struct VisibleState {
    pub(super) key: String,
    pub(super) own: Option<Arc<Value>>,
    pub(super) overlay: BTreeMap<String, Option<Arc<Value>>>,
}

impl VisibleState {
    /// Shows these values from now on; whether one of them is news.
    pub(super) fn show(&mut self, values: Writes) -> bool {
        let mut is_news = false;
        for (name, value) in values {
            if name == self.key {
                is_news |= std::mem::replace(&mut self.own, value.clone()) != value;
            }
            is_news |= self.overlay.insert(name, value.clone()) != Some(value);
        }
        is_news
    }
}

impl LuaService {
    /// What a rebuild handler finds in the state that a listener sees.
    pub(super) fn visible_value(&self, visible: &VisibleState, asked: &str) -> Option<Arc<Value>> {
        let is_own = asked == visible.key && !self.gathered().is_foreign(asked);
        if is_own { visible.own.clone() } else { self.gathered_value(visible, asked) }
    }

    /// What the rebuild handler makes of an event, where it finds these values.
    pub(super) fn rebuild(&self, event: &Event, look: &mut Look<'_>) -> Option<CallOutcome<MultiValue>> {
        let handler = self.vm.registered.rebuilds.get(&event.event_type)?;
        let outcome = self.call_about(event, Doing::Rebuilding, handler, look, None);
        self.warn_of_large_values(&outcome.run);
        Some(outcome)
    }

    /// Scripts get and set copies, so nothing but another layout can make such a value cheap.
    fn warn_of_large_values(&self, run: &Run) {
        for (name, ValueWrite { value, line }) in &run.writes {
            if value.as_ref().is_some_and(|value| has_more_entries(value, ENTRIES_TO_WARN))
                && self.warnings.lock().unwrap_or_else(PoisonError::into_inner).is_news(&format!("large {line}"))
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

    /// What the rebuild handler makes of an event with a key's own state: what other events make is not there.
    pub(super) fn rebuild_own(
        &self,
        value: Option<&Arc<Value>>,
        event: &Event,
    ) -> Option<(CallOutcome<MultiValue>, bool)> {
        let mut looked_elsewhere = false;
        let outcome = self.rebuild(event, &mut |asked| {
            if asked == event.key.as_str() {
                return Ok(value.cloned());
            }
            looked_elsewhere = true;
            Ok(None)
        })?;
        Some((outcome, looked_elsewhere))
    }

    /// Whether the listener of an event has sent another on this key, whose rebuild handler writes it. Then that makes
    /// the key's value, live and in a rebuild, whatever the listener wrote.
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

    /// A key's value with every event in it but this version's.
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

    /// The state in which an event is handled: everything that is known, but not the event itself.
    pub(super) fn visible_state(
        &self,
        event: &Event,
        context: &mut Context<'_, LuaState>,
    ) -> Result<VisibleState, Interrupt> {
        let state = context.state(&event.key)?;
        if let Some(why) = &state.broken {
            return Err(Interrupt::Failed(format!("the state of {} cannot be used: {why}", event.key)));
        }
        if state.counted_at > dacapo_core::Position::ZERO {
            context.must_have_seen(state.counted_at);
        }
        if !state.has_forgotten(event.version) {
            state.backlog.clear();
        }
        let own = if self.is_late(state, event) {
            self.own_without_late(state, event, context)?
        } else {
            self.own_without(state, event.version)
        };
        let mut visible = VisibleState { key: event.key.as_str().to_owned(), own, overlay: BTreeMap::new() };
        let Some((before, later)) = self.gathered().before(event.position) else { return Ok(visible) };
        visible.overlay = before;
        for event in later {
            let outcome = self.rebuild(&event, &mut |asked| Ok(self.gathered_value(&visible, asked)));
            let writes = outcome.map(|outcome| outcome.run.writes).unwrap_or_default();
            for (key, written) in writes {
                if let Some(value) = visible.overlay.get_mut(&key) {
                    *value = written.value;
                }
            }
        }
        Ok(visible)
    }

    /// Takes the next event of the log into what gathers over keys.
    pub(super) fn gather(&self, event: &Event) -> Change {
        if self.is_old {
            let mut last = Change::default();
            self.follow_journal(event, |change, _| last = change);
            return last;
        }
        if event.event_type.as_str() == SCRIPT_COUNTED {
            return self.gather_number(event);
        }
        let (own, is_asked_for) = (self.gathered().value(event.key.as_str()), self.is_handled(&event.event_type));
        if let Some(After(value)) = self.remembered(event, own.as_ref()) {
            let written = ValueWrite { value, line: String::new() };
            return self.gathered().take(event, [(event.key.as_str().to_owned(), written)].into(), is_asked_for);
        }
        let mut linked = Vec::new();
        let outcome = self.rebuild(event, &mut |asked| {
            linked.extend((asked != event.key.as_str()).then(|| asked.to_owned()));
            Ok(self.gathered().value(asked))
        });
        let looked_elsewhere = !linked.is_empty();
        if looked_elsewhere || outcome.as_ref().is_some_and(|it| it.result.is_err() || it.run.writes_beside(&event.key))
        {
            linked.push(event.key.to_string());
        }
        if let Some(outcome) = &outcome {
            self.remember(event, own.as_ref(), outcome, looked_elsewhere);
        }
        let run = match outcome {
            Some(CallOutcome { result: Ok(_), run }) => run,
            // What it would have made is missing from then on, at every instance alike.
            Some(CallOutcome { result: Err(CallError::Failed(sentence)), .. }) => {
                tracing::error!(target: "lua", key = %event.key, "{sentence}");
                self.gathered().note_failure(event.position);
                Run::idle()
            }
            _ => Run::idle(),
        };
        // A number in the value of the event's key cannot be made from that key's events alone.
        let key = event.key.as_str();
        let holds_a_number = looked_elsewhere
            && !run.counted.is_empty()
            && run.writes.contains_key(key)
            && self
                .rebuild_own(own.as_ref(), event)
                .is_some_and(|(alone, _)| alone.run.writes.get(key) != run.writes.get(key));
        let (changed, registered) = (run.changed(&event.key), &self.vm.registered);
        let mut gathered = self.gathered();
        let mut change = gathered.take(event, run.writes, is_asked_for);
        for name in linked {
            gathered.link(&name, &mut change);
        }
        if holds_a_number {
            gathered.make_foreign(&event.key, &mut change);
        }
        if registered.hears(&event.event_type) && !registered.only_folds(&event.event_type) {
            gathered.save_found(&changed, &mut change);
        }
        change
    }

    /// What the handler made of the event's key, if it was asked before.
    pub(super) fn remembered(&self, event: &Event, before: Option<&Arc<Value>>) -> Option<After> {
        self.memo.lock().unwrap_or_else(PoisonError::into_inner).take(event.position, before)
    }

    /// Keeps what the handler made of the event's key, if it minded nothing else.
    pub(super) fn remember(
        &self,
        event: &Event,
        before: Option<&Arc<Value>>,
        outcome: &CallOutcome<MultiValue>,
        looked_elsewhere: bool,
    ) {
        let writes = &outcome.run.writes;
        if self.settings.compares
            || looked_elsewhere
            || outcome.result.is_err()
            || writes.len() != 1
            || !outcome.run.counted.is_empty()
        {
            return;
        }
        if let Some(written) = writes.get(event.key.as_str()) {
            let mut memo = self.memo.lock().unwrap_or_else(PoisonError::into_inner);
            memo.keep(event.position, before.cloned(), written.value.clone());
        }
    }

    pub(super) fn gathered(&self) -> MutexGuard<'_, GatheredView> {
        self.gathered.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn gathered_value(&self, visible: &VisibleState, asked: &str) -> Option<Arc<Value>> {
        match visible.overlay.get(asked) {
            Some(value) => value.clone(),
            None => self.gathered().value(asked),
        }
    }

    /// The value of any key, for a listener or route.
    pub(super) fn look_at(
        &self,
        context: &mut Context<'_, LuaState>,
        visible: Option<&VisibleState>,
        asked: &str,
    ) -> Result<Option<Arc<Value>>, Interrupt> {
        if let Some(key) = asked.strip_prefix(EVENTS_OF) {
            let Ok(key) = Key::new(key.to_owned()) else { return Ok(None) };
            let events: Vec<Value> = context.events(&key)?.iter().map(|event| event_json(event)).collect();
            return Ok(Some(Arc::new(Value::Array(events))));
        }
        context.viewing();
        self.demand_whole(asked, context)?;
        if let Some(pattern) = asked.strip_prefix(KEYS_OF) {
            return Ok(Some(Arc::new(json!(self.gathered().keys(pattern)))));
        }
        {
            let gathered = self.gathered();
            if let Some(live) = gathered.live(asked) {
                context.folds(None);
                return Ok(live.value());
            }
            if gathered.is_foreign(asked) {
                drop(gathered);
                self.demand_whole(ANY_VALUE, context)?;
                context.viewed_values();
                return Ok(match visible {
                    Some(visible) => self.gathered_value(visible, asked),
                    None => self.gathered().value(asked),
                });
            }
        }
        if let Some(visible) = visible.filter(|visible| visible.key == asked) {
            return Ok(visible.own.clone());
        }
        let Ok(key) = Key::new(asked.to_owned()) else { return Ok(None) };
        let (_, folded) = context.version_of_state(&key)?;
        if self.gathered().version(&key) > folded && !context.is_of_the_past() {
            // The log, which is followed anyway, tells of what this state does not know yet.
            return Err(Interrupt::Missing(key));
        }
        let state = context.state(&key)?;
        context.must_have_seen(state.counted_at);
        match &state.broken {
            Some(why) => Err(Interrupt::Failed(format!("the state of {key} cannot be used: {why}"))),
            None => Ok(state.value.clone()),
        }
    }

    /// Puts what was sent into the batch: with the version that the state has, where that is demanded.
    pub(super) fn send(&self, left: Left, cause: &str, context: &mut Context<'_, LuaState>) -> Result<(), Interrupt> {
        left.keep_whole(context);
        let Left { sends, guards, numbers } = left;
        for key in guards {
            // The version is that of the key's own state; what was followed of it must be as new.
            self.version(&key, context)?;
            context.guard(&key)?;
        }
        let mut versions: BTreeMap<Key, Version> = BTreeMap::new();
        for sent in sends.iter().filter(|sent| sent.demand != Demand::Nothing) {
            if !versions.contains_key(&sent.key) {
                versions.insert(sent.key.clone(), self.version(&sent.key, context)?);
            }
        }
        for SentEvent { event_type, key, correlation, data, line, caller, .. } in sends {
            if self.settings.compares {
                sent_from::note(&event_type, &key, &data, cause, &line);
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

    /// The version of a key that the state had. Where values were read that the log was followed for, they must be as
    /// new as the key's own state: it is this version that vouches for them.
    pub(super) fn version(&self, key: &Key, context: &mut Context<'_, LuaState>) -> Result<Version, Interrupt> {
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

//! What a listener or route gets when it reads a name, and what must hold of all its reads before its result counts.
//!
//! A value that is *live* is only written by listeners, and a *foreign* one by events of other keys. Any other is a key's own.
//! The instance has that twice: as the key's state, if that is in memory, and in the view, which may be a moment behind.
//!
//! * A call never stops at a missing state. It goes on with the view's value, so that one void run finds all that it lacks.
//! * If all its keys are guarded, or there is only one, their states count. The bus or the instance confirms them.
//! * Otherwise the view counts, since it has all keys at one position. That needs no state, however many keys there are.
//! * The view learns that a name is foreign only at its first write by another key. So states that count together, or with
//!   the version of another key, must not be newer than the view.
//! * Only the view shows other keys to a rebuild handler. Where that changes a key's value, the view has the state's too.

use std::{collections::BTreeSet, sync::Arc};

use dacapo_core::{Event, Key, Version, planted::Bug};
use serde_json::{Value, json};

use super::{
    LuaService, LuaState,
    api::{EVENTS_OF, KEYS_OF},
    calls::event_json,
    forms::ANY_VALUE,
    long_numbers::has_long_number,
    visible_state::VisibleState,
    vm::Reader,
};
use crate::service::{Context, Interrupt};

type ScriptContext<'a> = Context<'a, LuaState>;

/// Whom a call serves.
#[derive(Clone, Copy)]
pub(super) enum Cause<'a> {
    /// A listener of this event, with the state that it is shown, if it needs one.
    Event(&'a Event, Option<&'a VisibleState>),
    /// A route that is not expected to commit anything.
    Query,
    /// Any other route, or a timer.
    Command,
}

impl<'a> Cause<'a> {
    fn visible(self) -> Option<&'a VisibleState> {
        if let Self::Event(_, visible) = self { visible } else { None }
    }
}

/// What one call has read so far.
#[derive(Default)]
struct Reads {
    /// The keys whose own values it has read, but for one that a listener is shown without its event.
    keys: BTreeSet<Key>,
    /// Whether it has read a foreign value or a list of names.
    has_gathered: bool,
    /// Whether it got a value from a state that has other events than the view.
    has_other_position: bool,
    is_at_view: bool,
}

impl Reads {
    fn are_several(&self) -> bool {
        self.keys.len() + usize::from(self.has_gathered) > 1
    }
}

impl LuaService {
    /// Makes a call that reads values. `guards` tells whether the commit of its result would guard a key.
    pub(super) fn call_reading<T>(
        &self,
        cause: Cause<'_>,
        context: &mut ScriptContext<'_>,
        mut call: impl FnMut(&mut Reader<'_>) -> Result<T, Interrupt>,
        guards: impl Fn(&T, &Key) -> bool,
    ) -> Result<T, Interrupt> {
        let mut reads = Reads::default();
        let mut result = call(&mut |name| self.read(cause, &mut reads, name, context));
        let is_guarded = |result: &Result<T, Interrupt>, key: &Key| result.as_ref().is_ok_and(|it| guards(it, key));
        if matches!(result, Err(Interrupt::Unread(_) | Interrupt::Behind)) {
            return result;
        }
        let needs_view = reads.are_several() && self.can_read_view(context);
        if needs_view {
            context.viewed_values();
        }
        if !needs_view || reads.keys.iter().all(|it| is_guarded(&result, it)) {
            if let Cause::Event(event, Some(_)) = cause {
                // The listener has that state already, and later events would only make it late.
                reads.keys.remove(&event.key);
            }
            return self.require_states(&reads.keys, context).and(result);
        }
        if reads.has_other_position {
            reads = Reads { is_at_view: true, ..Reads::default() };
            result = call(&mut |name| self.read(cause, &mut reads, name, context));
        }
        // A listener's failure is final, so it must not be due to a view that is behind.
        if !matches!(cause, Cause::Event(..)) || result.is_err() {
            context.require_current_view()?;
        }
        context.reads_at_view();
        let (guarded, unguarded): (BTreeSet<Key>, _) = reads.keys.into_iter().partition(|it| is_guarded(&result, it));
        let checked = self.check_viewed(unguarded, context);
        self.require_states(&guarded, context).and(checked).and(result)
    }

    pub(super) fn can_read_view(&self, context: &ScriptContext<'_>) -> bool {
        !self.vm.registered.rebuilds.is_empty() && !context.is_historical() && !context.planted().is(Bug::TornRead)
    }

    /// Returns the value of a name. Special prefixes ask for events or for names.
    fn read(
        &self,
        cause: Cause<'_>,
        reads: &mut Reads,
        name: &str,
        context: &mut ScriptContext<'_>,
    ) -> Result<Option<Arc<Value>>, Interrupt> {
        if let Some(key) = name.strip_prefix(EVENTS_OF) {
            return self.read_events(key, context);
        }
        context.viewing();
        if let Cause::Event(event, _) = cause
            && self.can_read_view(context)
        {
            context.must_have_seen(event.position);
        }
        self.require_complete(name, context)?;
        if let Some(pattern) = name.strip_prefix(KEYS_OF) {
            if self.can_read_view(context) {
                reads.has_gathered = true;
                context.viewed_values();
                if matches!(cause, Cause::Query) {
                    context.require_current_view()?;
                }
            }
            return Ok(Some(Arc::new(json!(self.gathered().keys(pattern)))));
        }
        if let Some(live) = self.gathered().live(name) {
            context.set_folded_types(None);
            return Ok(live.value());
        }
        if self.gathered().is_foreign(name) {
            self.require_complete(ANY_VALUE, context)?;
            reads.has_gathered = true;
            context.viewed_values();
            return Ok(match cause.visible() {
                Some(visible) => self.gathered_value(visible, name),
                None => self.gathered().value(name),
            });
        }
        let mut shown = None;
        if let Cause::Event(event, Some(visible)) = cause
            && visible.key == name
        {
            // The view has the effect of the handled event, which a listener is not shown.
            if self.vm.registered.rebuilds.contains_key(&event.event_type) {
                return Ok(visible.own.clone());
            }
            shown = Some(&visible.own);
        }
        let Ok(key) = Key::new(name.to_owned()) else {
            // It has no events of its own, so it can only become foreign.
            reads.has_gathered = true;
            return Ok(None);
        };
        let version = self.gathered().version(&key);
        let (at_view, current) = (context.state_at(&key, version), context.peek(&key, version));
        reads.keys.insert(key);
        if matches!(cause, Cause::Query) && reads.are_several() && self.can_read_view(context) {
            // The view will count, so the rest of this run would be wasted until that is current.
            context.require_current_view()?;
            context.viewed_values();
            reads.is_at_view = true;
        }
        if let Some(state) = at_view {
            return Ok(state.value.clone());
        }
        match shown.or(current.map(|state| &state.value)).filter(|_| !reads.is_at_view) {
            Some(value) => {
                reads.has_other_position = true;
                Ok(value.clone())
            }
            None => Ok(self.gathered().state_value(name)),
        }
    }

    pub(super) fn read_events(
        &self,
        key: &str,
        context: &mut ScriptContext<'_>,
    ) -> Result<Option<Arc<Value>>, Interrupt> {
        let Ok(key) = Key::new(key.to_owned()) else { return Ok(None) };
        let events = context.events(&key)?;
        let parsed = events.iter().map(|event| event_json(event)).collect::<Value>();
        let texts = events.iter().map(|it| it.data.as_str()).filter(|text| !self.is_old && has_long_number(text));
        Ok(Some(Arc::new(Value::Array(vec![parsed, texts.collect()]))))
    }

    /// Has those of these states fetched, all together, that are not in memory or lack events which the view has.
    pub(super) fn prefetch<'k>(
        &self,
        keys: impl IntoIterator<Item = &'k Key>,
        context: &mut ScriptContext<'_>,
    ) -> Result<(), Interrupt> {
        for key in keys {
            if context.peek(key, self.gathered().version(key)).is_none() {
                context.lack(key);
            }
        }
        context.require_nothing_missing()
    }

    /// Counts these states as read. They must be in memory and usable, and agree with the view if that was read too.
    fn require_states(&self, keys: &BTreeSet<Key>, context: &mut ScriptContext<'_>) -> Result<(), Interrupt> {
        self.prefetch(keys, context)?;
        for key in keys {
            let state = context.state(key)?;
            context.must_have_seen(state.counted_at);
            state.require_usable(key)?;
            if self.can_read_view(context) {
                self.checked_version(key, context)?;
            }
        }
        Ok(())
    }

    /// Counts the view's values of these keys as read. The view passes over an event whose rebuild handler fails, but then
    /// links its key. So only the state of a linked key is needed, to tell whether its value is usable.
    fn check_viewed(&self, keys: BTreeSet<Key>, context: &mut ScriptContext<'_>) -> Result<(), Interrupt> {
        let mut outcome = Ok(());
        for key in keys {
            let version = self.gathered().version(&key);
            if context.may_refuse_keys() || !self.gathered().is_independent(&key) {
                outcome = outcome.and(Self::check_state(&key, version, context));
            }
            context.record_view_read(key, version);
        }
        context.require_nothing_missing().and(outcome)
    }

    /// Checks that the state of a key is usable. `version` is the view's.
    fn check_state(key: &Key, version: Version, context: &mut ScriptContext<'_>) -> Result<(), Interrupt> {
        let known = context.peek(key, version).filter(|_| !context.may_refuse_keys());
        known.map_or_else(|| context.fresh_state(key), Ok)?.require_usable(key)
    }
}

impl LuaState {
    /// Fails if a rebuild handler has failed on the key.
    pub(super) fn require_usable(&self, key: &Key) -> Result<(), Interrupt> {
        match &self.broken {
            Some(reason) => Err(Interrupt::Failed(format!("the state of {key} cannot be used: {reason}"))),
            None => Ok(()),
        }
    }
}

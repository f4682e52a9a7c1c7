//! An explicit send must take every event of its key into account, including those whose listeners have not run yet.
//!
//! A debit is in the log some moments before it is in the balance. Waiting for it is not always possible: it may be
//! behind the deciding event in the same lane. So its listener is called speculatively, and the decision is repeated on top
//! of what that wrote. An event whose listener expects a version of the same key is left out: that decision will see this one.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
};

use dacapo_core::{Event, Key, Position, underway::repeating};

use super::edits;
use crate::{
    lua::{LuaService, LuaState, gathered::Writes, run::Run},
    service::{Context, Interrupt},
};

/// At most this many unhandled events of a key are kept. Each costs every decision on that key a call.
const UNHANDLED_MAX: usize = 4_096;

/// The latest events of a key that may not have been handled.
#[derive(Debug, Clone, Default)]
pub(in crate::lua) struct UnhandledEvents {
    events: VecDeque<Arc<Event>>,
    /// The position of the latest event that was dropped from the list.
    dropped: Position,
}

impl LuaService {
    /// Records an event. The unhandled events are all that an old script keeps in a key's own state.
    pub(in crate::lua) fn track_unhandled(&self, unhandled: &mut UnhandledEvents, event: &Event) {
        if self.vm.registered.listeners.contains_key(&event.event_type) {
            unhandled.events.push_back(Arc::new(event.clone()));
        }
        let done = self.done_until(&event.key);
        while let Some(oldest) = unhandled.events.front()
            && (oldest.position <= done || unhandled.events.len() > UNHANDLED_MAX)
        {
            unhandled.dropped = oldest.position;
            unhandled.events.pop_front();
        }
    }

    /// Returns the call that counts: the `first`, or one that has seen the unhandled events of the keys that it guards.
    pub(super) fn with_unhandled<T: PartialEq>(
        &self,
        first: (T, Run),
        handled: Option<&Event>,
        call: impl Fn(&Writes, &mut Context<'_, LuaState>) -> Result<(T, Run), Interrupt>,
        context: &mut Context<'_, LuaState>,
    ) -> Result<(T, Run), Interrupt> {
        let mut keys: BTreeSet<Key> = first.1.guarded_keys().cloned().collect();
        loop {
            let (over, can_wait) = self.predict_writes(&keys, handled, context)?;
            if over.is_empty() {
                return Ok(first);
            }
            let (answer, run) = repeating(|| call(&over, context))?;
            if run.guarded_keys().any(|key| !keys.contains(key)) {
                keys.extend(run.guarded_keys().cloned());
                continue;
            }
            if answer == first.0 && run.sends == first.1.sends {
                return Ok(first);
            }
            return match self.own_changes(&over, run) {
                Some(run) => Ok((answer, run)),
                None if can_wait => Err(Interrupt::Behind),
                // It changes the same value that later events will change, so it goes first.
                None => Ok(first),
            };
        }
    }

    /// Predicts what the listeners of unhandled events will write. Also returns whether one of them is sure to run before this.
    fn predict_writes(
        &self,
        keys: &BTreeSet<Key>,
        handled: Option<&Event>,
        context: &mut Context<'_, LuaState>,
    ) -> Result<(Writes, bool), Interrupt> {
        let mut pending: Vec<&Arc<Event>> = Vec::new();
        for key in keys {
            let (unhandled, done) = (&context.state(key)?.unhandled, self.done_until(key));
            // Unhandled events were dropped from the list. Wait for them, unless they may be waiting for this one.
            let may_wait = handled.is_none_or(|own| own.key != *key && own.position > unhandled.dropped);
            if unhandled.dropped > done && may_wait {
                return Err(Interrupt::Behind);
            }
            let is_listened_to =
                |event: &Event| self.listens_after(&event.event_type).is_some_and(|it| it < event.position);
            pending.extend(unhandled.events.iter().filter(|event| event.position > done && is_listened_to(event)));
        }
        pending.retain(|event| handled.is_none_or(|own| own.position != event.position));
        pending.sort_by_key(|event| event.position);
        let (mut over, mut can_wait) = (Writes::new(), false);
        let mut lanes: BTreeSet<&Key> = handled.iter().map(|own| &own.key).collect();
        for event in pending {
            // Only the first pending event of another lane is sure to run without waiting for this call.
            let is_first_of_lane = lanes.insert(&event.key);
            match repeating(|| self.listen_old(event, &over, context)) {
                Ok(run) if run.guarded_keys().all(|key| !keys.contains(key)) => {
                    over.extend(run.values());
                    can_wait |= is_first_of_lane && run.guarded_keys().next().is_none();
                }
                // The listener guards one of the same keys, and will see this call. Or it fails, and writes nothing.
                Ok(_) | Err(Interrupt::Failed(_)) => {}
                Err(interrupt) => return Err(interrupt),
            }
        }
        Ok((over, can_wait))
    }

    /// Returns the call with only its own changes, if they do not conflict with the predicted ones that it was shown.
    fn own_changes(&self, over: &Writes, mut run: Run) -> Option<Run> {
        for (name, written) in &mut run.writes {
            let Some(shown) = over.get(name) else { continue };
            let stored = self.value_with(&Writes::new(), name);
            let theirs = edits::between(stored.as_deref(), shown.as_deref());
            let own = edits::between(shown.as_deref(), written.value.as_deref());
            if own.iter().any(|own| theirs.iter().any(|theirs| own.conflicts_with(theirs))) {
                return None;
            }
            written.value = edits::applied(stored.as_deref(), own).map(Arc::new);
        }
        Some(run)
    }
}

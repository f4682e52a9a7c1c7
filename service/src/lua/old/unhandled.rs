//! An explicit send must rest on every event of its key, also on those whose listeners have not been called yet.
//!
//! A debit is in the log some moments before it is in the balance. Waiting for it is not always possible: it may be
//! behind the deciding event in the same lane. So its listener is called on trial, and the decision is made again on top
//! of what that wrote. An event whose listener demands the same key is left out: that decision will see this one.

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

/// How many unhandled events of a key are kept: each costs every decision on that key a call.
const UNHANDLED_MAX: usize = 4_096;

/// The latest events of a key that may not have been handled.
#[derive(Debug, Clone, Default)]
pub(in crate::lua) struct UnhandledEvents {
    events: VecDeque<Arc<Event>>,
    /// The latest that is not kept.
    dropped: Position,
}

impl LuaService {
    /// All that an old script keeps of a key's own events.
    pub(in crate::lua) fn note_unhandled(&self, unhandled: &mut UnhandledEvents, event: &Event) {
        if self.vm.registered.listeners.contains_key(&event.event_type) {
            unhandled.events.push_back(Arc::new(event.clone()));
        }
        let done = self.done(&event.key);
        while let Some(oldest) = unhandled.events.front()
            && (oldest.position <= done || unhandled.events.len() > UNHANDLED_MAX)
        {
            unhandled.dropped = oldest.position;
            unhandled.events.pop_front();
        }
    }

    /// The call that counts: the `first`, or one that has seen the unhandled events of the keys that it demands.
    pub(super) fn with_unhandled<T: PartialEq>(
        &self,
        first: (T, Run),
        handled: Option<&Event>,
        call: impl Fn(&Writes, &mut Context<'_, LuaState>) -> Result<(T, Run), Interrupt>,
        context: &mut Context<'_, LuaState>,
    ) -> Result<(T, Run), Interrupt> {
        let mut keys: BTreeSet<Key> = first.1.demanded().cloned().collect();
        loop {
            let (over, can_wait) = self.foreseen(&keys, handled, context)?;
            if over.is_empty() {
                return Ok(first);
            }
            let (answer, run) = repeating(|| call(&over, context))?;
            if run.demanded().any(|key| !keys.contains(key)) {
                keys.extend(run.demanded().cloned());
                continue;
            }
            if answer == first.0 && run.sends == first.1.sends {
                return Ok(first);
            }
            return match self.without(&over, run) {
                Some(run) => Ok((answer, run)),
                None if can_wait => Err(Interrupt::Behind),
                // It changes the very value that later events will change, so it goes first.
                None => Ok(first),
            };
        }
    }

    /// What the listeners of unhandled events will write, and whether one of them is sure to be called before this.
    fn foreseen(
        &self,
        keys: &BTreeSet<Key>,
        handled: Option<&Event>,
        context: &mut Context<'_, LuaState>,
    ) -> Result<(Writes, bool), Interrupt> {
        let mut open: Vec<&Arc<Event>> = Vec::new();
        for key in keys {
            let (unhandled, done) = (&context.state(key)?.unhandled, self.done(key));
            if unhandled.dropped > done && handled.is_none_or(|own| own.key != *key && own.position > unhandled.dropped)
            {
                return Err(Interrupt::Behind);
            }
            let is_listened_to =
                |event: &Event| self.listens_after(&event.event_type).is_some_and(|it| it < event.position);
            open.extend(unhandled.events.iter().filter(|event| event.position > done && is_listened_to(event)));
        }
        open.retain(|event| handled.is_none_or(|own| own.position != event.position));
        open.sort_by_key(|event| event.position);
        let (mut over, mut can_wait) = (Writes::new(), false);
        let mut lanes: BTreeSet<&Key> = handled.iter().map(|own| &own.key).collect();
        for event in open {
            let is_next = lanes.insert(&event.key);
            match repeating(|| self.listen_old(event, &over, context)) {
                Ok(run) if run.demanded().all(|key| !keys.contains(key)) => {
                    over.extend(run.values());
                    can_wait |= is_next && run.demanded().next().is_none();
                }
                Ok(_) | Err(Interrupt::Failed(_)) => {}
                Err(waits) => return Err(waits),
            }
        }
        Ok((over, can_wait))
    }

    /// The call with its own changes only, if they can be told from those that it was shown.
    fn without(&self, over: &Writes, mut run: Run) -> Option<Run> {
        for (name, written) in &mut run.writes {
            let Some(shown) = over.get(name) else { continue };
            let kept = self.value_under(&Writes::new(), name);
            let theirs = edits::between(kept.as_deref(), shown.as_deref());
            let own = edits::between(shown.as_deref(), written.value.as_deref());
            if own.iter().any(|own| theirs.iter().any(|theirs| own.meets(theirs))) {
                return None;
            }
            written.value = edits::applied(kept.as_deref(), own).map(Arc::new);
        }
        Some(run)
    }
}

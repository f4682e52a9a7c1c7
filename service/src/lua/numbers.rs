//! Ensures that each number from `redis:incr` is given out only once, and checks other gathered values that a listener changes.
//!
//! * If the event's rebuild handler changes the value too, the log's order decides: the listener is shown the
//!   value as it was just before its event. So both get the same number, whenever they are called.
//! * Any other number is *taken*: an event on the counter's own key is in the same commit, and expects that key's version.
//!
//! A number that is obtained in the first way and sent is recorded on that key too. So the two ways never give the same one.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{Data, Event, EventType, Expectation, Key, Version, digest::digest_of, underway::repeating};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    LuaService, LuaState,
    gathered::{Writes, hidden},
    run::Run,
    store::Change,
    visible_state::VisibleState,
};
use crate::{
    bookkeeping::SCRIPT_COUNTED,
    service::{Context, Interrupt},
};

/// The data of a `ScriptCounted` event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct CounterChange {
    counter: String,
    from: i64,
    to: Value,
    /// Whether the number was taken. If not, the rebuild handler has counted it.
    pub(super) taken: bool,
}

impl Run {
    /// Adds this call's change of a counter to its commit.
    fn record_count(&mut self, counter: &str, taken: bool) {
        let (Some(from), Some(written)) = (self.counted.get(counter), self.writes.get(counter)) else { return };
        let to = written.value.as_deref().cloned().unwrap_or_default();
        self.numbers.insert(counter.to_owned(), CounterChange { counter: counter.to_owned(), from: *from, to, taken });
    }

    /// A route or timer takes every number that it has counted.
    pub(super) fn take_numbers(&mut self) {
        for counter in self.counted.clone().keys() {
            self.record_count(counter, true);
        }
    }

    /// Whether the log gets this write as a taken number.
    pub(super) fn has_taken(&self, name: &str) -> bool {
        self.numbers.get(name).is_some_and(|number| number.taken)
    }

    /// Returns the counters, and the values of other keys, that the call has read and then written.
    pub(super) fn changed(&self, own: &Key) -> BTreeSet<String> {
        let is_shared = |name: &String| name != own.as_str() || self.counted.contains_key(name);
        self.writes.keys().filter(|name| self.reads.contains(*name) && is_shared(name)).cloned().collect()
    }
}

impl LuaService {
    /// Calls an event's listeners so that no other call gets the same numbers. Leaves `visible` as the last call saw it.
    pub(super) fn listen_and_count(
        &self,
        event: &Event,
        visible: &mut VisibleState,
        context: &mut Context<'_, LuaState>,
    ) -> Result<Run, Interrupt> {
        let mut run = self.listen(event, visible, context)?;
        let registered = &self.vm.registered;
        if run.changed(&event.key).is_empty() || registered.only_folds(&event.event_type) {
            return Ok(run);
        }
        let folds = registered.rebuilds.contains_key(&event.event_type);
        if folds {
            context.must_have_seen(event.position);
        }
        let before = self.gathered().found_by(event.position);
        // With another number, a listener may take another path and change other values. So repeat until nothing new is shown.
        // `in_order` has the names seen so far. The log's order decides a value (`true`), unless a number was ever taken from it.
        let mut in_order: BTreeMap<String, bool> = BTreeMap::new();
        loop {
            let mut shown = Writes::new();
            for name in run.changed(&event.key) {
                let Some(value) = before.get(&name).filter(|_| !in_order.contains_key(&name)) else { continue };
                let is_taken = self.gathered().value(&hidden("taken", &name)).is_some();
                in_order.insert(name.clone(), !is_taken);
                if is_taken {
                    shown.insert(name.clone(), self.gathered().value(&name));
                } else if run.counted.contains_key(&name) || !self.is_guarded(&run) {
                    shown.insert(name, value.clone());
                }
            }
            if !visible.show(shown) {
                break;
            }
            run = self.listen(event, visible, context)?;
        }
        // Now decide what the commit must say of each value that the listener has changed.
        for name in run.changed(&event.key) {
            if !run.counted.contains_key(&name) {
                // It is no counter. If no rebuild handler writes it, the sends must not depend on it.
                if !folds && !repeating(|| self.is_sent_on(&name, event, &run)) {
                    self.refuse_if_decisive(&name, event, visible, &run, context)?;
                }
            } else if in_order.get(&name) == Some(&true) {
                // The log's order has given the number. It is recorded only if it is sent.
                if self.affects_sends(&name, event, visible, &run, context)? {
                    run.record_count(&name, false);
                }
            } else if !folds || !run.sends.is_empty() {
                let is_folded = folds
                    && repeating(|| self.rebuild(event, &mut |asked| Ok(self.visible_value(visible, asked))))
                        .is_some_and(|called| called.run.writes.contains_key(&name));
                // A count that only the rebuild handler needs must not be made twice.
                if !is_folded || self.affects_sends(&name, event, visible, &run, context)? {
                    run.record_count(&name, true);
                }
            }
        }
        Ok(run)
    }

    /// Whether a call expects the version of a key that has events. The call must then see what those events have gathered.
    fn is_guarded(&self, run: &Run) -> bool {
        run.guarded_keys().any(|key| self.gathered().version(key) > Version::ZERO)
    }

    /// Whether the listener would send something else if another call had just made the same change to this value.
    fn affects_sends(
        &self,
        name: &str,
        event: &Event,
        visible: &VisibleState,
        run: &Run,
        context: &mut Context<'_, LuaState>,
    ) -> Result<bool, Interrupt> {
        if run.sends.is_empty() {
            return Ok(false);
        }
        let changed = BTreeMap::from_iter(run.writes.get(name).map(|written| (name.to_owned(), written.clone())));
        match repeating(|| self.listen_after(&changed, event, visible, context)) {
            Ok(again) => Ok(again.sends != run.sends),
            Err(Interrupt::Failed(_)) => Ok(true),
            Err(interrupt) => Err(interrupt),
        }
    }

    fn refuse_if_decisive(
        &self,
        name: &str,
        event: &Event,
        visible: &VisibleState,
        run: &Run,
        context: &mut Context<'_, LuaState>,
    ) -> Result<(), Interrupt> {
        // A value that the events of one key write is guarded with that key.
        let source = self.gathered().source(name);
        let is_own_state = !self.gathered().is_foreign(name) && self.gathered().value(name).is_some();
        let is_protected = (source.is_some() || is_own_state) && self.is_guarded(run);
        if is_protected || !self.affects_sends(name, event, visible, run, context)? {
            return Ok(());
        }
        Err(Interrupt::Failed(format!(
            "{}: the listener for {} changes {name} and sends by what it held, which cannot be one transaction: other \
             handlings would find the same value; count with redis:incr, change it in a rebuild handler too, or run the \
             script with --old",
            run.writes[name].line, event.event_type
        )))
    }

    /// Adds the `ScriptCounted` event of a number to the batch.
    pub(super) fn emit_number(
        &self,
        number: &CounterChange,
        context: &mut Context<'_, LuaState>,
    ) -> Result<(), Interrupt> {
        let key = self.key_of_counter(&number.counter);
        let version = context.version_in_turn(&key, self.gathered().version(&key))?;
        context.emit_as(EventType::of(SCRIPT_COUNTED), key, Data::of(number), Expectation::Version(version), None);
        Ok(())
    }

    /// Applies a `ScriptCounted` event, which may be another service's, to the gathered state.
    pub(super) fn gather_number(&self, event: &Event) -> Change {
        let mut gathered = self.gathered();
        let mut writes = Writes::new();
        if let Ok(CounterChange { counter, from, to, taken: true }) = event.data.to()
            && event.key == self.key_of_counter(&counter)
        {
            let folded = gathered.value(&counter).and_then(|value| value.as_i64());
            // A rebuild handler may have counted further meanwhile.
            let to = match to.as_i64() {
                Some(number) if number > from => Value::from(folded.unwrap_or(number).max(number)),
                _ => to,
            };
            writes.insert(hidden("taken", &counter), Some(Arc::new(true.into())));
            writes.insert(counter, (!to.is_null()).then(|| Arc::new(to)));
        }
        gathered.apply_values(event, writes)
    }

    fn key_of_counter(&self, counter: &str) -> Key {
        let key = |counter: &str| format!("script/{}/{counter}", self.name);
        Key::new(key(counter)).unwrap_or_else(|_| Key::of(key(&format!("{:016x}", digest_of(0, counter)))))
    }
}

//! Finds the keys that guard what a sending call has read by `redis:get`. The call fails if a name has no such key.
//!
//! | the name is | its guard |
//! |---|---|
//! | a key's own state | that key |
//! | named after a key, as `balance:acc-1` is, and written only by that key's events | that key, which is its *source* |
//! | any other gathered value, or one that only listeners write | none: the bus guards keys, and any key may change it |
//! | not written yet | itself, and those of the call's keys that it is named after |
//!
//! A name that is not written yet may be about to be gathered. So the call's events are folded on trial, to see who writes it.

use std::collections::BTreeSet;

use dacapo_core::{Event, EventId, Key, NewEvent, Position, Version, underway::repeating};

use super::{
    LuaService, LuaState,
    calls::Intent,
    gathered::{Writes, is_named_after},
    run::SentEvent,
};
use crate::service::{Context, Interrupt};

/// What is known of a name that a sending call has read.
enum NameKind {
    /// It needs no guard but that of the key with its name.
    Own,
    Sourced(Key),
    Unwritten,
    Unguardable(&'static str),
}

const GATHERED: &str = "events of other keys write it";
const LIVE: &str = "only listeners write it";

impl LuaService {
    /// Adds the sources of the names that a call has read to its guarded reads. `handled` is the key of a listener's event.
    pub(super) fn guard_names(
        &self,
        intent: &mut Intent,
        handled: Option<&Key>,
        context: &mut Context<'_, LuaState>,
    ) -> Result<(), Interrupt> {
        let Some(first_send) = intent.sends.first() else { return Ok(()) };
        let (mut sources, mut unwritten) = (BTreeSet::new(), Vec::new());
        for name in &intent.reads {
            match self.kind_of(name, intent, handled) {
                NameKind::Own => {}
                NameKind::Sourced(key) => _ = sources.insert(key),
                NameKind::Unwritten => unwritten.push(name.as_str()),
                NameKind::Unguardable(why) => return Err(unguardable(first_send, name, why)),
            }
        }
        if !unwritten.is_empty() {
            repeating(|| self.refuse_gathering(&unwritten, intent, context))?;
            let keys = intent.sends.iter().map(|sent| &sent.key).chain(handled);
            sources.extend(keys.filter(|key| unwritten.iter().any(|name| is_named_after(name, key))).cloned());
        }
        if sources.is_empty() || !self.can_read_view(context) {
            return Ok(());
        }
        // The values came from the view, so it must have just the events of the states whose versions guard them.
        context.viewed_values();
        self.prefetch(&sources, context)?;
        for key in sources {
            self.checked_version(&key, context)?;
            intent.reads.insert(key.to_string());
        }
        Ok(())
    }

    fn kind_of(&self, name: &str, intent: &Intent, handled: Option<&Key>) -> NameKind {
        let gathered = self.gathered();
        // `numbers` decides on counters, and on other values that a listener changes.
        let unguardable = |why| if intent.writes.contains(name) { NameKind::Own } else { NameKind::Unguardable(why) };
        let is_handled = handled.is_some_and(|key| key.as_str() == name);
        if gathered.live(name).is_some() {
            // The listeners of a key run one after the other.
            return if is_handled { NameKind::Own } else { unguardable(LIVE) };
        }
        if gathered.is_foreign(name) {
            return gathered.source(name).map_or_else(|| unguardable(GATHERED), NameKind::Sourced);
        }
        let is_key = is_handled
            || intent.sends.iter().any(|sent| sent.key.as_str() == name)
            || Key::new(name).is_ok_and(|key| gathered.version(&key) > Version::ZERO);
        if is_key { NameKind::Own } else { NameKind::Unwritten }
    }

    /// Fails if a sent event would write one of these names, and not as its source.
    fn refuse_gathering(
        &self,
        unwritten: &[&str],
        intent: &Intent,
        context: &Context<'_, LuaState>,
    ) -> Result<(), Interrupt> {
        let mut written = Writes::new();
        for sent in intent.sends.iter().filter(|sent| self.vm.registered.rebuilds.contains_key(&sent.event_type)) {
            let event =
                NewEvent::new(EventId::of("unsent"), sent.event_type.clone(), sent.key.clone(), sent.data.clone())
                    .with_source(self.name.clone().into())
                    .accepted(Position::ZERO, Version(1), context.now().wall);
            let Ok(data) = self.call_form(&event) else { continue };
            let mut read = |name: &str| Ok(written.get(name).cloned().unwrap_or_else(|| self.gathered().value(name)));
            let Some(folded) = self.rebuild(&Event { data, ..event }, &mut read) else { continue };
            let is_gathered = |name: &&&str| {
                folded.run.writes.contains_key(**name)
                    && !is_named_after(name, &sent.key)
                    && !intent.writes.contains(**name)
            };
            if let Some(name) = unwritten.iter().find(is_gathered) {
                return Err(unguardable(sent, name, GATHERED));
            }
            written.extend(folded.run.values());
        }
        Ok(())
    }
}

fn unguardable(sent: &SentEvent, name: &str, why: &str) -> Interrupt {
    Interrupt::Failed(format!(
        "{}: {} is sent after redis:get of {name}, which cannot be guarded since {why}; send the events that decide it to \
         a key of that name, or read it by redis:get_unguarded if an outdated value does no harm",
        sent.line, sent.event_type
    ))
}

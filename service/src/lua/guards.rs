//! Finds the keys that guard what a sending call has read by `redis:get`. The call fails if a name has no such key.
//!
//! | the name is | its guard |
//! |---|---|
//! | a key's own state | that key |
//! | named after a key, as `balance:acc-1` is, and written only by that key's events | that key, which is its *source* |
//! | any other gathered value, or one that only listeners write | none: the bus guards keys, and any key may change it |
//! | not written yet | itself, the call's keys that it is named after, and its parts between colons |
//!
//! The call's own events may be the first that write a name from another key. So they are folded on trial.

use std::collections::BTreeSet;

use dacapo_core::{Event, EventId, Key, NewEvent, Position, Version, underway::repeating};

use super::{
    LuaService, LuaState,
    calls::Intent,
    gathered::{Writes, is_named_after},
    run::SentEvent,
};
use crate::service::{Context, Interrupt};

/// What guards a name that a sending call has read.
enum NameKind {
    /// The key with that name.
    Own,
    Sourced(Key),
    Unwritten,
}

impl NameKind {
    /// Whether the guard of the name covers a write by an event of this key.
    fn covers(&self, name: &str, writer: &Key) -> bool {
        match self {
            Self::Own => name == writer.as_str(),
            Self::Sourced(source) => source == writer,
            Self::Unwritten => is_named_after(name, writer),
        }
    }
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
        let (mut sources, mut names) = (BTreeSet::new(), Vec::new());
        for name in &intent.reads {
            // `numbers` decides on counters, and on other values that a listener changes.
            let is_changed = intent.writes.contains(name);
            let kind = match self.kind_of(name, intent, handled) {
                Ok(kind) => kind,
                Err(_) if is_changed => continue,
                Err(why) => return Err(unguardable(first_send, name, why)),
            };
            match &kind {
                NameKind::Own => {}
                NameKind::Sourced(key) => _ = sources.insert(key.clone()),
                NameKind::Unwritten => {
                    let own_keys = intent.sends.iter().map(|sent| &sent.key).chain(handled);
                    sources.extend(own_keys.filter(|key| is_named_after(name, key)).cloned().chain(parts_of(name)));
                }
            }
            names.extend((!is_changed).then_some((name.as_str(), kind)));
        }
        repeating(|| self.refuse_gathering(&names, &intent.sends, context))?;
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

    /// The error says why the name has no guard.
    fn kind_of(&self, name: &str, intent: &Intent, handled: Option<&Key>) -> Result<NameKind, &'static str> {
        let gathered = self.gathered();
        let is_handled = handled.is_some_and(|key| key.as_str() == name);
        if gathered.live(name).is_some() {
            // The listeners of a key run one after the other.
            return if is_handled { Ok(NameKind::Own) } else { Err(LIVE) };
        }
        if gathered.is_foreign(name) {
            return gathered.source(name).map(NameKind::Sourced).ok_or(GATHERED);
        }
        let is_key =
            is_handled || intent.sends.iter().any(|sent| sent.key.as_str() == name) || gathered.has_events(name);
        Ok(if is_key { NameKind::Own } else { NameKind::Unwritten })
    }

    /// Fails if a sent event would write one of these names, and the name's guard does not cover that.
    fn refuse_gathering(
        &self,
        names: &[(&str, NameKind)],
        sends: &[SentEvent],
        context: &Context<'_, LuaState>,
    ) -> Result<(), Interrupt> {
        let is_folded = |sent: &&SentEvent| self.vm.registered.rebuilds.contains_key(&sent.event_type);
        let may_gather = |sent: &SentEvent| names.iter().any(|(name, kind)| !kind.covers(name, &sent.key));
        // The events before the last such one are folded too, since its handler may depend on them.
        let count = sends.iter().rposition(|sent| is_folded(&sent) && may_gather(sent)).map_or(0, |last| last + 1);
        let mut written = Writes::new();
        for sent in sends[..count].iter().filter(is_folded) {
            let event =
                NewEvent::new(EventId::of("unsent"), sent.event_type.clone(), sent.key.clone(), sent.data.clone())
                    .with_source(self.name.clone().into())
                    .accepted(Position::ZERO, Version(1), context.now().wall);
            let Ok(data) = self.call_form(&event) else { continue };
            let mut read = |name: &str| Ok(written.get(name).cloned().unwrap_or_else(|| self.gathered().value(name)));
            let Some(folded) = self.rebuild(&Event { data, ..event }, &mut read) else { continue };
            let is_written = |name: &str| folded.run.writes.contains_key(name);
            if let Some((name, _)) = names.iter().find(|(name, kind)| is_written(name) && !kind.covers(name, &sent.key))
            {
                return Err(unguardable(sent, name, GATHERED));
            }
            written.extend(folded.run.values());
        }
        Ok(())
    }
}

/// The keys that may come to write a name such as `banned:ann`. A guard on a key without events costs only a look-up.
fn parts_of(name: &str) -> impl Iterator<Item = Key> {
    name.split(':').filter(move |part| *part != name && !part.starts_with('$')).filter_map(|part| Key::new(part).ok())
}

fn unguardable(sent: &SentEvent, name: &str, why: &str) -> Interrupt {
    Interrupt::Failed(format!(
        "{}: {} is sent after redis:get of {name}, which cannot be guarded since {why}; keep the value under the key whose \
         events write it, or give the rule a key of its own, or use redis:get_unguarded if an outdated value does no harm",
        sent.line, sent.event_type
    ))
}

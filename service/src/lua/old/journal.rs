//! The journal of an old script: the events on the key `script/SERVICE`, and the state that they produce.
//!
//! Its first entry says where the *past* ends. The rebuild handlers fold the past; after it, only entries change the state.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use dacapo_core::{Event, EventType, Key, Position, ServiceName, glob};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::edits::{self, Edit};
use crate::{
    bookkeeping::{SCRIPT_COUNTED, SCRIPT_WROTE},
    lua::{
        LuaService,
        api::KEYS_OF,
        gathered::{Writes, hidden},
        store::Change,
        vm::{CallError, CallOutcome},
    },
};

/// At most this many events are held back until the first entry shows whether they belong to the past. That entry is written
/// within moments of the first start, so an event that is this much older is past in any case.
const UNDECIDED_MAX: usize = 10_000;

/// The bus's event for a delivery that an administrator has skipped.
pub(super) const SKIPPED: &str = "$Skipped";

/// What an instance knows of the journal, apart from the state.
#[derive(Debug, Default)]
pub(in crate::lua) struct Journal {
    undecided: VecDeque<Event>,
    /// Where the log ended when this instance connected.
    pub(super) started_at: Position,
}

/// The data of a `ScriptWrote` event.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Entry {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) begins: Option<Begins>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) handled: Option<LanePosition>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) writes: BTreeMap<String, Vec<Edit>>,
}

/// The script listens to these types after this position.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Begins {
    pub(super) after: Position,
    pub(super) types: Vec<EventType>,
}

/// The lane of this key is done up to this position.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct LanePosition {
    pub(super) key: Key,
    pub(super) position: Position,
}

#[derive(Deserialize)]
struct SkippedEvent {
    service: ServiceName,
    key: Key,
    position: Position,
}

impl LuaService {
    pub(super) fn journal_key(&self) -> Key {
        Key::of(format!("script/{}", self.name))
    }

    /// Returns the position at which the past ends. `None` before the first entry.
    pub(super) fn end_of_past(&self) -> Option<Position> {
        self.stored_position("past", "")
    }

    /// Returns the position after which the script listens to a type.
    pub(super) fn listens_after(&self, event_type: &EventType) -> Option<Position> {
        self.stored_position("listens", event_type.as_str())
    }

    /// Returns the position up to which a key's lane is done.
    pub(super) fn done_until(&self, key: &Key) -> Position {
        self.stored_position("done", key.as_str()).max(self.end_of_past()).unwrap_or_default()
    }

    /// Reads a position from a hidden value, which the host stores beside those of the script.
    fn stored_position(&self, what: &str, of: &str) -> Option<Position> {
        self.gathered().value(&hidden(what, of))?.as_u64().map(Position)
    }

    /// Returns a value, or the keys of a pattern, with the writes of `over` on top of the state.
    pub(super) fn value_with(&self, over: &Writes, name: &str) -> Option<Arc<Value>> {
        let (gathered, initial) = (self.gathered(), &self.vm.initial.writes);
        if let Some(pattern) = name.strip_prefix(KEYS_OF) {
            let stored = gathered.keys(pattern);
            let all = stored.iter().chain(over.keys()).chain(initial.keys());
            let found = all.filter(|key| over.get(*key) != Some(&None) && glob::matches_redis(pattern, key));
            return Some(Arc::new(json!(found.collect::<Vec<_>>())));
        }
        match over.get(name) {
            Some(value) => value.clone(),
            None => gathered.value(name).or_else(|| initial.get(name)?.value.clone()),
        }
    }

    /// Converts writes to the edits that an entry stores.
    pub(super) fn edits_of(&self, writes: Writes) -> BTreeMap<String, Vec<Edit>> {
        let gathered = self.gathered();
        let edits = writes.into_iter().map(|(name, value)| {
            // What rebuild handlers wrote changes with the script's code, so no entry builds on it.
            let edits = match gathered.value(&hidden("rebuilt", &name)) {
                Some(_) => vec![Edit::whole(value.as_deref())],
                None => edits::between(gathered.value(&name).as_deref(), value.as_deref()),
            };
            (name, edits)
        });
        edits.filter(|(_, edits)| !edits.is_empty()).collect()
    }

    /// Applies the next event of the log, and reports each change together with the event that caused it.
    pub(in crate::lua) fn follow_journal(&self, event: &Event, mut on_change: impl FnMut(Change, &Event)) {
        let entry = self.entry_of(event);
        let mut writes = Writes::new();
        let mut record = |what, of: &str, at: Position| writes.insert(hidden(what, of), Some(Arc::new(at.0.into())));
        // Before the first entry, events are held back. That entry says which of them are past, and those are folded.
        if self.end_of_past().is_none() {
            let mut journal = self.journal();
            let Some(begins) = &entry.begins else {
                journal.undecided.push_back(event.clone());
                if journal.undecided.len() > UNDECIDED_MAX
                    && let Some(past) = journal.undecided.pop_front()
                {
                    on_change(self.fold_past(&past), &past);
                }
                return;
            };
            let end = begins.after.min(event.position).max(self.gathered().position());
            for past in std::mem::take(&mut journal.undecided).iter().filter(|held| held.position <= end) {
                on_change(self.fold_past(past), past);
            }
            record("past", "", end);
        }
        if let Some(Begins { after, types }) = entry.begins {
            for event_type in types {
                record("listens", event_type.as_str(), after.min(event.position));
            }
        }
        if let Some(LanePosition { key, position }) = entry.handled {
            record("done", key.as_str(), position.max(self.done_until(&key)));
        }
        let mut gathered = self.gathered();
        for (name, edits) in entry.writes {
            let rebuilt = hidden("rebuilt", &name);
            // From now on the value comes from an entry, so the mark that rebuild handlers wrote it is removed.
            writes.extend(gathered.value(&rebuilt).map(|_| (rebuilt, None)));
            let value = edits::applied(gathered.value(&name).as_deref(), edits);
            writes.insert(name, value.map(Arc::new));
        }
        let change = gathered.apply_values(event, writes);
        drop(gathered);
        on_change(change, event);
    }

    /// Returns the entry that an event stands for. It is empty if the event is not about this service's journal.
    fn entry_of(&self, event: &Event) -> Entry {
        match event.event_type.as_str() {
            SCRIPT_WROTE if event.key == self.journal_key() => event.data.to().unwrap_or_else(|error| {
                tracing::error!(target: "lua", position = %event.position, %error, "no script wrote this {SCRIPT_WROTE}; it is left out");
                Entry::default()
            }),
            SKIPPED => {
                let own = event.data.to::<SkippedEvent>().ok().filter(|skipped| skipped.service == self.name);
                Entry { handled: own.map(|SkippedEvent { key, position, .. }| LanePosition { key, position }), ..Entry::default() }
            }
            _ => Entry::default(),
        }
    }

    fn fold_past(&self, event: &Event) -> Change {
        // The script may have given out numbers while it ran with the current meaning.
        if event.event_type.as_str() == SCRIPT_COUNTED {
            return self.gather_number(event);
        }
        let mut writes = Writes::new();
        match self.rebuild(event, &mut |asked| Ok(self.value_with(&Writes::new(), asked))) {
            Some(CallOutcome { result: Ok(_), run }) => {
                writes.extend(run.writes.keys().map(|name| (hidden("rebuilt", name), Some(Arc::new(true.into())))));
                writes.extend(run.values());
            }
            Some(CallOutcome { result: Err(CallError::Failed(sentence)), .. }) => {
                tracing::error!(target: "lua", event_type = %event.event_type, key = %event.key, "{sentence}");
            }
            _ => {}
        }
        self.gathered().apply_values(event, writes)
    }
}

//! State that depends on events of several keys (a user's list of accounts, a counter): the rebuild handlers compute it
//! from the whole log, in its order.
//!
//! Every instance follows the log by itself, so all have the same values at the same position. The state of a single
//! key is read from that key's own events instead, which is more recent. A state store saves these values with their
//! position.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use dacapo_core::{Event, Key, Position, Version};
use serde::Deserialize as _;
use serde_json::Value;

use super::{
    run::Written,
    store::{Change, Live, Snapshot},
};

/// Events whose effect can be taken back: a listener is shown the state without its own event, and comes soon after it.
const RECENT_MAX: usize = 1_024;

/// Events of which it is saved what their rebuild handlers found in counters. A listener that is later than that takes a
/// new number.
const FOUND_MAX: usize = 65_536;

/// Larger values are no counters.
const FOUND_FIELDS_MAX: usize = 8;

/// Values by name; none: it is deleted.
pub(super) type Writes = BTreeMap<String, Option<Arc<Value>>>;

/// The name of a value that the host keeps beside those of the script, whose names have no control character.
pub(super) fn hidden(what: &str, of: &str) -> String {
    format!("\u{2}{what} {of}")
}

pub(super) fn is_hidden(name: &str) -> bool {
    name.starts_with('\u{2}')
}

fn name_of_found(position: Position) -> String {
    hidden("found", &format!("{:020}", position.0))
}

fn is_like_a_counter(value: &Value) -> bool {
    match value {
        Value::Object(fields) => fields.len() <= FOUND_FIELDS_MAX && fields.values().all(Value::is_number),
        other => other.is_number(),
    }
}

/// An event that was followed, and what was there before it.
#[derive(Debug, Clone)]
struct Recent {
    position: Position,
    event: Arc<Event>,
    before: Writes,
    /// Nobody will ask what was there, so `before` has only the names.
    lacks_values: bool,
}

/// What gathers over keys.
#[derive(Debug, Clone, Default)]
pub(super) struct Gathered {
    values: BTreeMap<String, Arc<Value>>,
    /// What an event of another key has written.
    foreign: BTreeSet<String>,
    /// The latest event of each key that is in it.
    versions: BTreeMap<Key, Version>,
    position: Position,
    recent: VecDeque<Recent>,
    /// What listeners wrote that no rebuild handler rebuilds: here alone, as long as the store lasts.
    live: BTreeMap<String, Live>,
    /// Up to here the log is followed a second time: what listeners wrote is newer than what it tells.
    again_until: Position,
    /// Of how many events it is saved what they found.
    found: usize,
}

impl Gathered {
    pub(super) fn of(snapshot: Snapshot) -> Self {
        let Snapshot { position, values, foreign, versions, live } = snapshot;
        let found = values.range(name_of_found(Position::ZERO)..name_of_found(Position(u64::MAX))).count();
        Self { values, foreign, versions, position, live, found, ..Self::default() }
    }

    /// What is left of a snapshot if all that the log can tell is made again from it.
    pub(super) fn again(snapshot: Snapshot) -> Self {
        Self { live: snapshot.live, again_until: snapshot.position, ..Self::default() }
    }

    /// The same for what is gathered now.
    pub(super) fn follow_again(&mut self) {
        let Self { live, position, again_until, .. } = std::mem::take(self);
        (self.live, self.again_until) = (live, position.max(again_until));
    }

    /// Begins again on another log. Only what no rebuild handler has ever written stays; returns under which keys.
    pub(super) fn begin_anew(&mut self) -> Vec<String> {
        let former = std::mem::take(self);
        self.live = former.live;
        self.live.retain(|key, live| !former.values.contains_key(key) && *live != Live::Deleted);
        self.live.keys().cloned().collect()
    }

    pub(super) fn position(&self) -> Position {
        self.position
    }

    pub(super) fn value(&self, key: &str) -> Option<Arc<Value>> {
        self.values.get(key).cloned()
    }

    /// The latest followed version of a key.
    pub(super) fn version(&self, key: &Key) -> Version {
        self.versions.get(key).copied().unwrap_or_default()
    }

    /// Whether reads of this key are answered from here.
    pub(super) fn is_foreign(&self, key: &str) -> bool {
        self.foreign.contains(key)
    }

    pub(super) fn has_foreign(&self) -> bool {
        !self.foreign.is_empty()
    }

    /// What a listener wrote and nothing rebuilds.
    pub(super) fn live(&self, key: &str) -> Option<&Live> {
        self.live.get(key)
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &String> {
        let live = self.live.iter().filter(|(_, live)| **live != Live::Deleted).map(|(key, _)| key);
        self.values.keys().filter(|key| !is_hidden(key) && !self.live.contains_key(*key)).chain(live)
    }

    /// Takes in what an event makes. The former values are kept if somebody may ask for them.
    pub(super) fn take(&mut self, event: &Event, writes: BTreeMap<String, Written>, is_asked_for: bool) -> Change {
        self.put(event, writes.into_iter().map(|(key, written)| (key, written.value)).collect(), is_asked_for)
    }

    /// Takes in values that the host makes of an event, and keeps the former ones.
    pub(super) fn take_values(&mut self, event: &Event, writes: Writes) -> Change {
        self.put(event, writes, true)
    }

    fn put(&mut self, event: &Event, writes: Writes, is_asked_for: bool) -> Change {
        let mut before = Writes::new();
        let mut change =
            Change { position: event.position, version: Some((event.key.clone(), event.version)), ..Change::default() };
        for (key, value) in writes {
            if key != event.key.as_str() && !is_hidden(&key) && self.foreign.insert(key.clone()) {
                change.foreign.push(key.clone());
            }
            if event.position > self.again_until && self.live.remove(&key).is_some() {
                change.live.push((key.clone(), None));
            }
            let former = match &value {
                Some(value) => self.values.insert(key.clone(), Arc::clone(value)),
                None => self.values.remove(&key),
            };
            before.insert(key.clone(), former.filter(|_| is_asked_for));
            change.values.push((key, value));
        }
        if !before.is_empty() {
            if self.recent.len() == RECENT_MAX {
                self.recent.pop_front();
            }
            let event = Arc::new(event.clone());
            self.recent.push_back(Recent { position: event.position, event, before, lacks_values: !is_asked_for });
        }
        self.versions.insert(event.key.clone(), event.version);
        self.position = event.position;
        change
    }

    /// From now on, reads of this key are answered from here.
    pub(super) fn make_foreign(&mut self, key: &Key, change: &mut Change) {
        if self.foreign.insert(key.to_string()) {
            change.foreign.push(key.to_string());
        }
    }

    /// Saves what the latest event found under these names, for a listener that is called much later.
    pub(super) fn save_found(&mut self, names: &BTreeSet<String>, change: &mut Change) {
        let Some(latest) = self.recent.back().filter(|recent| recent.position == self.position) else { return };
        let counters = names.iter().filter(|name| self.values.get(*name).is_some_and(|value| is_like_a_counter(value)));
        let found: Vec<_> = counters.filter_map(|name| latest.before.get_key_value(name)).collect();
        if found.is_empty() {
            return;
        }
        let (name, found) = (name_of_found(self.position), Arc::new(serde_json::json!(found)));
        self.values.insert(name.clone(), Arc::clone(&found));
        change.values.push((name, Some(found)));
        if self.found < FOUND_MAX {
            self.found += 1;
        } else if let Some(oldest) = self.values.range(name_of_found(Position::ZERO)..).next().map(|it| it.0.clone()) {
            self.values.remove(&oldest);
            change.values.push((oldest, None));
        }
    }

    /// What the values that an event changed were before it, as far as that is known.
    pub(super) fn found_by(&self, position: Position) -> Writes {
        if let Some(place) = self.place_of(position) {
            return self.recent[place].before.clone();
        }
        let saved = self.values.get(&name_of_found(position));
        saved.and_then(|found| Vec::<(_, _)>::deserialize(&**found).ok()).into_iter().flatten().collect()
    }

    /// What the values were before an event, and the events that changed one of them afterwards.
    pub(super) fn before(&self, position: Position) -> Option<(Writes, Vec<Arc<Event>>)> {
        let place = self.place_of(position)?;
        let before = self.recent[place].before.clone();
        let touches = |recent: &&Recent| recent.before.keys().any(|key| before.contains_key(key));
        let later = self.recent.range(place + 1..).filter(touches).map(|recent| Arc::clone(&recent.event)).collect();
        Some((before, later))
    }

    /// The event's place among the recent ones, if the values before it were kept.
    fn place_of(&self, position: Position) -> Option<usize> {
        let place = self.recent.binary_search_by_key(&position, |recent| recent.position).ok()?;
        (!self.recent[place].lacks_values).then_some(place)
    }

    /// Keeps what a listener wrote and nothing rebuilds.
    pub(super) fn keep_live(&mut self, writes: BTreeMap<String, Live>) -> Change {
        let live = writes.iter().map(|(key, live)| (key.clone(), Some(live.clone()))).collect();
        self.live.extend(writes);
        Change { position: self.position, live, ..Change::default() }
    }
}

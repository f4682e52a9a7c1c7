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

use dacapo_core::{Event, Key, Position, Version, digest::digest_of, glob};
use serde::Deserialize as _;
use serde_json::Value;

use super::{
    former::{Former, is_large},
    run::ValueWrite,
    store::{Change, Live, SavedRows, Snapshot},
    tables::Tables,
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

/// The hidden value that says up to which position [linked keys](super::refolding) are marked.
pub(super) const MARKED_UNTIL: &str = "\u{2}marked until";

/// How the name of such a mark begins.
pub(super) const LINKED: &str = "\u{2}linked ";

/// A name may be made of a personal value, so its mark has only a short hash. A collision costs no more than a whole fold.
fn mark_of(name: &str) -> String {
    format!("{LINKED}{:08x}", digest_of(0, name) as u32)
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
    before: BTreeMap<String, Former>,
    /// Nobody will ask what was there, so `before` has only the names, and what earlier differences build on.
    lacks_values: bool,
}

/// What gathers over keys.
#[derive(Default)]
pub(super) struct GatheredView {
    pub(super) tables: Tables,
    position: Position,
    recent: VecDeque<Recent>,
    /// What listeners wrote that no rebuild handler rebuilds: here alone, as long as the store lasts.
    live: BTreeMap<String, Live>,
    /// Up to here the log is followed a second time: what listeners wrote is newer than what it tells.
    again_until: Position,
    /// The names under which it is saved what events have found.
    found: BTreeSet<String>,
    /// The latest events whose rebuild handlers have failed.
    failed: BTreeSet<Position>,
    /// A part of the log was followed without marking linked keys.
    lacks_marks: bool,
}

impl GatheredView {
    pub(super) fn of(snapshot: Snapshot) -> Self {
        let Snapshot { position, values, foreign, versions, live } = snapshot;
        let tables = Tables::of(values, foreign, versions);
        let found = tables.names(&hidden("found", ""));
        let mut gathered = Self { tables, position, live, found, ..Self::default() };
        gathered.check_marks();
        gathered
    }

    fn check_marks(&mut self) {
        self.lacks_marks = self.value(MARKED_UNTIL).and_then(|until| until.as_u64()).unwrap_or(0) != self.position.0;
    }

    /// Lets the store hold what memory has no room for. If `is_partial`, the snapshot has left that out.
    pub(super) fn back_by(&mut self, saved: SavedRows, is_partial: bool) {
        self.tables.back_by(saved, is_partial);
        self.found = self.tables.names(&hidden("found", ""));
        self.check_marks();
    }

    /// What is left of a snapshot if all that the log can tell is made again from it.
    pub(super) fn again(snapshot: Snapshot) -> Self {
        Self { live: snapshot.live, again_until: snapshot.position, ..Self::default() }
    }

    /// Keeps of what is gathered now only what the log cannot make again.
    pub(super) fn follow_again(&mut self) {
        let Self { live, position, again_until, tables, .. } = std::mem::take(self);
        self.tables = tables.emptied();
        (self.live, self.again_until) = (live, position.max(again_until));
    }

    /// Begins again on another log. Only what no rebuild handler has ever written stays; returns under which keys.
    pub(super) fn begin_anew(&mut self) -> Vec<String> {
        let former = std::mem::take(self);
        self.live = former.live;
        self.live.retain(|key, live| former.tables.value(key).is_none() && *live != Live::Deleted);
        self.tables = former.tables.emptied();
        self.live.keys().cloned().collect()
    }

    pub(super) fn position(&self) -> Position {
        self.position
    }

    pub(super) fn value(&self, key: &str) -> Option<Arc<Value>> {
        self.tables.value(key)
    }

    /// The latest followed version of a key.
    pub(super) fn version(&self, key: &Key) -> Version {
        self.tables.version(key)
    }

    /// Whether reads of this key are answered from here.
    pub(super) fn is_foreign(&self, key: &str) -> bool {
        self.tables.is_foreign(key)
    }

    pub(super) fn has_foreign(&self) -> bool {
        self.tables.has_foreign()
    }

    /// What a listener wrote and nothing rebuilds.
    pub(super) fn live(&self, key: &str) -> Option<&Live> {
        self.live.get(key)
    }

    /// The names with a value that match a pattern of `redis:keys`.
    pub(super) fn keys(&self, pattern: &str) -> BTreeSet<String> {
        let mut keys = self.tables.names(pattern.split(['*', '?']).next().unwrap_or_default());
        keys.retain(|key| !is_hidden(key) && !self.live.contains_key(key) && glob::matches_redis(pattern, key));
        let live = self.live.iter().filter(|(key, live)| **live != Live::Deleted && glob::matches_redis(pattern, key));
        keys.extend(live.map(|(key, _)| key.clone()));
        keys
    }

    pub(super) fn note_failure(&mut self, position: Position) {
        self.failed.insert(position);
        if self.failed.len() > RECENT_MAX {
            self.failed.pop_first();
        }
    }

    /// Whether the event's rebuild handler has worked in the order of the log. None if it was not called yet.
    pub(super) fn has_folded(&self, position: Position) -> Option<bool> {
        (position <= self.position).then(|| !self.failed.contains(&position))
    }

    /// Takes in what an event makes. The former values are kept if somebody may ask for them.
    pub(super) fn take(&mut self, event: &Event, writes: BTreeMap<String, ValueWrite>, is_asked_for: bool) -> Change {
        self.put(event, writes.into_iter().map(|(key, written)| (key, written.value)).collect(), is_asked_for)
    }

    /// Takes in values that the host makes of an event, and keeps the former ones.
    pub(super) fn take_values(&mut self, event: &Event, writes: Writes) -> Change {
        self.put(event, writes, true)
    }

    fn put(&mut self, event: &Event, writes: Writes, is_asked_for: bool) -> Change {
        let mut before = BTreeMap::new();
        let mut change =
            Change { position: event.position, version: Some((event.key.clone(), event.version)), ..Change::default() };
        for (key, value) in writes {
            if key != event.key.as_str() && !is_hidden(&key) && self.tables.make_foreign(&key) {
                change.foreign.push(key.clone());
            }
            if event.position > self.again_until && self.live.remove(&key).is_some() {
                change.live.push((key.clone(), None));
            }
            before.insert(key.clone(), self.former(&key, value.as_ref(), is_asked_for));
            self.tables.set(key.clone(), value.clone());
            change.values.push((key, value));
        }
        if !before.is_empty() {
            if self.recent.len() == RECENT_MAX {
                self.recent.pop_front();
            }
            let event = Arc::new(event.clone());
            self.recent.push_back(Recent { position: event.position, event, before, lacks_values: !is_asked_for });
        }
        self.tables.set_version(event.key.clone(), event.version);
        self.position = event.position;
        if !self.lacks_marks {
            change.values.push((MARKED_UNTIL.to_owned(), Some(Arc::new(event.position.0.into()))));
        }
        change
    }

    /// Marks a name as linked.
    pub(super) fn link(&mut self, name: &str, change: &mut Change) {
        let mark = mark_of(name);
        if !self.lacks_marks && !self.tables.is_in_memory(&mark) {
            let value = Some(Arc::new(Value::Bool(true)));
            self.tables.set(mark.clone(), value.clone());
            change.values.push((mark, value));
        }
    }

    /// Whether a key's value comes from its own events alone, and nothing else comes from those.
    pub(super) fn stands_alone(&self, key: &Key) -> bool {
        !self.lacks_marks && !self.is_foreign(key.as_str()) && self.value(&mark_of(key.as_str())).is_none()
    }

    /// Replaces the values of keys that stand alone, and drops what is remembered of their events.
    pub(super) fn replace(&mut self, values: Writes) -> Change {
        self.recent.retain(|recent| !values.contains_key(recent.event.key.as_str()));
        for (key, value) in &values {
            self.tables.set(key.clone(), value.clone());
        }
        Change { position: self.position, values: values.into_iter().collect(), ..Change::default() }
    }

    /// From now on, reads of this key are answered from here.
    pub(super) fn make_foreign(&mut self, key: &Key, change: &mut Change) {
        if self.tables.make_foreign(key.as_str()) {
            change.foreign.push(key.to_string());
        }
    }

    /// Saves what the latest event found under these names, for a listener that is called much later.
    pub(super) fn save_found(&mut self, names: &BTreeSet<String>, change: &mut Change) {
        if names.is_empty() {
            return;
        }
        let before = self.found_by(self.position);
        let counters = names.iter().filter(|name| self.value(name).is_some_and(|value| is_like_a_counter(&value)));
        let found: Vec<_> = counters.filter_map(|name| before.get_key_value(name)).collect();
        if found.is_empty() {
            return;
        }
        let (name, found) = (name_of_found(self.position), Some(Arc::new(serde_json::json!(found))));
        self.found.insert(name.clone());
        self.tables.set(name.clone(), found.clone());
        change.values.push((name, found));
        if self.found.len() > FOUND_MAX
            && let Some(oldest) = self.found.pop_first()
        {
            self.tables.set(oldest.clone(), None);
            change.values.push((oldest, None));
        }
    }

    /// What the values that an event changed were before it, as far as that is known.
    pub(super) fn found_by(&self, position: Position) -> Writes {
        if let Some(place) = self.place_of(position) {
            return self.values_before(place);
        }
        let saved = self.value(&name_of_found(position));
        saved.and_then(|found| Vec::<(_, _)>::deserialize(&*found).ok()).into_iter().flatten().collect()
    }

    /// What the values were before an event, and the events that changed one of them afterwards.
    pub(super) fn before(&self, position: Position) -> Option<(Writes, Vec<Arc<Event>>)> {
        let place = self.place_of(position)?;
        let before = self.values_before(place);
        if !before.keys().any(|name| self.is_foreign(name)) {
            // A key's own state is not read from here.
            return Some((before, Vec::new()));
        }
        let touches = |recent: &&Recent| recent.before.keys().any(|key| before.contains_key(key));
        let later = self.recent.range(place + 1..).filter(touches).map(|recent| Arc::clone(&recent.event)).collect();
        Some((before, later))
    }

    fn values_before(&self, place: usize) -> Writes {
        let mut values = Writes::new();
        for name in self.recent[place].before.keys() {
            let writes = self.recent.range(place..).filter_map(|recent| recent.before.get(name));
            values.insert(name.clone(), Former::restore(writes, || self.value(name)));
        }
        values
    }

    /// What to keep of a value that is about to be replaced.
    fn former(&self, name: &str, after: Option<&Arc<Value>>, is_asked_for: bool) -> Former {
        let before = self.value(name);
        let previous = || self.recent.iter().rev().find_map(|recent| recent.before.get(name));
        let is_built_on =
            || before.as_deref().is_some_and(is_large) && matches!(previous(), Some(Former::Difference(_)));
        if is_asked_for || is_built_on() { Former::of(before, after) } else { Former::Whole(None) }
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

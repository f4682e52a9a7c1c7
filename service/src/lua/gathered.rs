//! *Gathered* state depends on events of several keys (a user's list of accounts, a counter). The rebuild handlers compute it
//! from the whole log, in order. A name is *foreign* if the events of another key write it.
//! A name is *linked* if it cannot be folded again from its own key's events alone. A hidden *mark* records that.
//! Another records the *source* of a foreign name: the one key whose events write it, if it is named after that key.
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
    memo::After,
    run::ValueWrite,
    store::{Change, Live, SavedRows, Snapshot},
    tables::Tables,
};

/// This many recent events can be undone. A listener must see the state without its own event, and usually runs soon after it.
const RECENT_MAX: usize = 1_024;

/// The most bytes of those events. It is twice what the bus holds for a service, since the view may be ahead of deliveries.
const RECENT_BYTES_MAX: usize = 64 << 20;

/// For this many events, the counter values that their rebuild handlers found are saved. A listener that runs later than
/// that takes a new number.
const FOUND_MAX: usize = 65_536;

/// An object with more fields than this is not treated as a counter.
const COUNTER_FIELDS_MAX: usize = 8;

/// Values by name. `None` means that the value is deleted.
pub(super) type Writes = BTreeMap<String, Option<Arc<Value>>>;

/// Builds the name of a value that the host stores beside those of the script, whose names have no control character.
pub(super) fn hidden(what: &str, of: &str) -> String {
    format!("\u{2}{what} {of}")
}

pub(super) fn is_hidden(name: &str) -> bool {
    name.starts_with('\u{2}')
}

/// The hidden value that says up to which position [linked keys](super::refolding) and sources are marked.
pub(super) const MARKED_UNTIL: &str = "\u{2}all marked until";

/// The prefix of the names of the marks of linked keys.
pub(super) const LINKED: &str = "\u{2}linked ";

/// A name may hold a personal value, so its mark contains only a short hash. A collision only costs a fold of the whole log.
fn link_mark(name: &str) -> String {
    format!("{LINKED}{:08x}", digest_of(0, name) as u32)
}

/// Names the hidden value that holds a key's state while that differs from the key's gathered value: a list of one or none.
fn name_of_state(key: &str) -> String {
    hidden("state", key)
}

fn name_of_source(name: &str) -> String {
    hidden("source", name)
}

/// Whether a name is made of this key, as `balance:acc-1` is of `acc-1`. `balance:acc-12` is not, nor is `ann@example.org` of `ann`.
pub(super) fn is_named_after(name: &str, key: &Key) -> bool {
    name.match_indices(key.as_str()).any(|(at, part)| {
        let (before, after) = (&name[..at], &name[at + part.len()..]);
        let is_in_address = before.contains('@') || after.contains('@');
        !before.ends_with(char::is_numeric) && !after.starts_with(char::is_alphanumeric) && !is_in_address
    })
}

fn name_of_found(position: Position) -> String {
    hidden("found", &format!("{:020}", position.0))
}

fn is_like_a_counter(value: &Value) -> bool {
    match value {
        Value::Object(fields) => fields.len() <= COUNTER_FIELDS_MAX && fields.values().all(Value::is_number),
        other => other.is_number(),
    }
}

/// A recently followed event, with the previous values of the names that it wrote.
#[derive(Debug, Clone)]
struct Recent {
    position: Position,
    event: Arc<Event>,
    before: BTreeMap<String, Former>,
    /// The previous values will not be needed, so `before` has only the names, and the values that earlier differences build on.
    lacks_values: bool,
}

/// The gathered state of one instance, with what is needed to undo recent events.
#[derive(Default)]
pub(super) struct GatheredView {
    pub(super) tables: Tables,
    position: Position,
    recent: VecDeque<Recent>,
    recent_bytes: usize,
    /// What listeners wrote that no rebuild handler rebuilds. It exists only here, and lasts as long as the store.
    live: BTreeMap<String, Live>,
    /// Up to this position the log is being followed a second time, so what listeners wrote is newer than the log's values.
    refollow_until: Position,
    /// The hidden names under which the counter values that events found are saved.
    found_names: BTreeSet<String>,
    /// The latest events whose rebuild handlers have failed.
    failed: BTreeSet<Position>,
    /// Whether a part of the log was followed without marks.
    lacks_marks: bool,
    /// Whether the state of any key has differed from its gathered value. It saves most scripts a look-up for each event.
    has_differing_states: bool,
}

impl GatheredView {
    pub(super) fn from_snapshot(snapshot: Snapshot) -> Self {
        let Snapshot { position, values, foreign, versions, live } = snapshot;
        let tables = Tables::new(values, foreign, versions);
        let found_names = tables.names(&hidden("found", ""));
        let mut gathered = Self { tables, position, live, found_names, ..Self::default() };
        gathered.check_marks();
        gathered
    }

    fn check_marks(&mut self) {
        self.lacks_marks = self.value(MARKED_UNTIL).and_then(|until| until.as_u64()).unwrap_or(0) != self.position.0;
        self.has_differing_states = !self.tables.names(&name_of_state("")).is_empty();
    }

    /// Lets the store hold what does not fit into memory. If `is_partial`, the snapshot has left those values out.
    pub(super) fn attach_store(&mut self, saved: SavedRows, is_partial: bool) {
        self.tables.attach_store(saved, is_partial);
        self.found_names = self.tables.names(&hidden("found", ""));
        self.check_marks();
    }

    /// Keeps only the part of a snapshot that cannot be rebuilt from the log, so that the log is followed again.
    pub(super) fn for_refollow(snapshot: Snapshot) -> Self {
        Self { live: snapshot.live, refollow_until: snapshot.position, ..Self::default() }
    }

    /// Drops all that can be rebuilt from the log, so that the log is followed again.
    pub(super) fn follow_again(&mut self) {
        let Self { live, position, refollow_until, tables, .. } = std::mem::take(self);
        self.tables = tables.emptied();
        self.live = live;
        self.refollow_until = position.max(refollow_until);
    }

    /// Starts over on another log. Only the values that no rebuild handler has ever written stay. Returns their keys.
    pub(super) fn reset_for_new_log(&mut self) -> Vec<String> {
        let old = std::mem::take(self);
        self.live = old.live;
        self.live.retain(|key, live| old.tables.value(key).is_none() && *live != Live::Deleted);
        self.tables = old.tables.emptied();
        self.live.keys().cloned().collect()
    }

    pub(super) fn position(&self) -> Position {
        self.position
    }

    pub(super) fn value(&self, key: &str) -> Option<Arc<Value>> {
        self.tables.value(key)
    }

    /// Returns the value that a key's own state has at this position.
    pub(super) fn state_value(&self, key: &str) -> Option<Arc<Value>> {
        self.differing_state(key).map_or_else(|| self.value(key), |After(value)| value)
    }

    /// Returns that value only if it is not the gathered one, for which a rebuild handler has seen other keys.
    pub(super) fn differing_state(&self, key: &str) -> Option<After> {
        let stored = self.has_differing_states.then(|| self.value(&name_of_state(key)))??;
        Some(After(stored.get(0).cloned().map(Arc::new)))
    }

    /// Whether an older release has followed a part of the log.
    pub(super) fn lacks_marks(&self) -> bool {
        self.lacks_marks
    }

    /// Records the value of a key's own state after the latest event.
    pub(super) fn set_state_value(&mut self, key: &str, value: Option<&Arc<Value>>, change: &mut Change) {
        let differs = self.value(key).as_ref() != value;
        if differs || self.differing_state(key).is_some() {
            let stored = differs.then(|| Arc::new(value.map(|value| Value::clone(value)).into_iter().collect()));
            self.has_differing_states = true;
            self.tables.set(name_of_state(key), stored.clone());
            change.values.push((name_of_state(key), stored));
        }
    }

    /// The latest followed version of a key.
    pub(super) fn version(&self, key: &Key) -> Version {
        self.tables.version(key)
    }

    /// Whether a name is a key of which an event was followed.
    pub(super) fn has_events(&self, name: &str) -> bool {
        Key::new(name).is_ok_and(|key| self.version(&key) > Version::ZERO)
    }

    /// Whether reads of this key are answered from the gathered state, and not from the key's own state.
    pub(super) fn is_foreign(&self, key: &str) -> bool {
        self.tables.is_foreign(key)
    }

    /// The only key whose events have written a foreign name, if that is named after it.
    pub(super) fn source(&self, name: &str) -> Option<Key> {
        Key::new(self.value(&name_of_source(name))?.as_str()?).ok()
    }

    fn set_source(&mut self, name: &str, source: Option<&Key>, change: &mut Change) {
        let value = source.map(|key| Arc::new(key.as_str().into()));
        self.tables.set(name_of_source(name), value.clone());
        change.values.push((name_of_source(name), value));
    }

    /// Records that an event of the key `writer` writes this name.
    fn note_writer(&mut self, name: &str, writer: &Key, change: &mut Change) {
        if self.is_foreign(name) {
            if self.source(name).is_some_and(|source| source != *writer) {
                self.set_source(name, None, change);
            }
        } else if name != writer.as_str() {
            if is_named_after(name, writer) && !self.has_events(name) {
                self.set_source(name, Some(writer), change);
            }
            self.tables.make_foreign(name);
            change.foreign.push(name.to_owned());
        }
    }

    pub(super) fn has_foreign(&self) -> bool {
        self.tables.has_foreign()
    }

    /// Returns a value that a listener wrote and no rebuild handler rebuilds.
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

    pub(super) fn record_failure(&mut self, position: Position) {
        self.failed.insert(position);
        if self.failed.len() > RECENT_MAX {
            self.failed.pop_first();
        }
    }

    /// Whether the event's rebuild handler has succeeded in the order of the log. `None` if it was not called yet.
    pub(super) fn has_folded(&self, position: Position) -> Option<bool> {
        (position <= self.position).then(|| !self.failed.contains(&position))
    }

    /// Applies the writes of an event's rebuild handler. The previous values are kept if `keep_old` is set.
    pub(super) fn apply(&mut self, event: &Event, writes: BTreeMap<String, ValueWrite>, keep_old: bool) -> Change {
        self.put(event, writes.into_iter().map(|(key, written)| (key, written.value)).collect(), keep_old)
    }

    /// Applies values that the host derives from an event, and keeps the previous ones.
    pub(super) fn apply_values(&mut self, event: &Event, writes: Writes) -> Change {
        self.put(event, writes, true)
    }

    fn put(&mut self, event: &Event, writes: Writes, keep_old: bool) -> Change {
        let mut before = BTreeMap::new();
        let mut change =
            Change { position: event.position, version: Some((event.key.clone(), event.version)), ..Change::default() };
        for (key, value) in writes {
            if !is_hidden(&key) {
                self.note_writer(&key, &event.key, &mut change);
            }
            // The log's value replaces what a listener wrote, unless the event is only being followed again.
            if event.position > self.refollow_until && self.live.remove(&key).is_some() {
                change.live.push((key.clone(), None));
            }
            before.insert(key.clone(), self.undo_for(&key, value.as_ref(), keep_old));
            self.tables.set(key.clone(), value.clone());
            change.values.push((key, value));
        }
        if !before.is_empty() {
            let bytes = event.bytes();
            self.tables.count_written(bytes);
            self.recent_bytes += bytes;
            while (self.recent.len() == RECENT_MAX || self.recent_bytes > RECENT_BYTES_MAX)
                && let Some(oldest) = self.recent.pop_front()
            {
                self.recent_bytes -= oldest.event.bytes();
            }
            let event = Arc::new(event.clone());
            self.recent.push_back(Recent { position: event.position, event, before, lacks_values: !keep_old });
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
        let mark = link_mark(name);
        if !self.lacks_marks && !self.tables.is_in_memory(&mark) {
            let value = Some(Arc::new(Value::Bool(true)));
            self.tables.set(mark.clone(), value.clone());
            change.values.push((mark, value));
        }
    }

    /// Whether a key's value depends only on its own events, and no other value depends on those.
    pub(super) fn is_independent(&self, key: &Key) -> bool {
        !self.lacks_marks && !self.is_foreign(key.as_str()) && self.value(&link_mark(key.as_str())).is_none()
    }

    /// Replaces the values of independent keys, and drops what is remembered of their events.
    pub(super) fn replace(&mut self, values: Writes) -> Change {
        self.recent.retain(|recent| !values.contains_key(recent.event.key.as_str()));
        self.recent_bytes = self.recent.iter().map(|recent| recent.event.bytes()).sum();
        for (key, value) in &values {
            self.tables.set(key.clone(), value.clone());
        }
        Change { position: self.position, values: values.into_iter().collect(), ..Change::default() }
    }

    /// Makes later reads of this key use the gathered state. Its own events are still the only ones that write it.
    pub(super) fn make_foreign(&mut self, key: &Key, change: &mut Change) {
        if !self.is_foreign(key.as_str()) {
            self.set_source(key.as_str(), Some(key), change);
            self.tables.make_foreign(key.as_str());
            change.foreign.push(key.to_string());
        }
    }

    /// Saves the counter values that the latest event found under these names, for a listener that is called much later.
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
        self.found_names.insert(name.clone());
        self.tables.set(name.clone(), found.clone());
        change.values.push((name, found));
        if self.found_names.len() > FOUND_MAX
            && let Some(oldest) = self.found_names.pop_first()
        {
            self.tables.set(oldest.clone(), None);
            change.values.push((oldest, None));
        }
    }

    /// Returns the previous values of the names that an event changed, as far as they are known.
    pub(super) fn found_by(&self, position: Position) -> Writes {
        if let Some(index) = self.recent_index(position) {
            return self.values_before(index);
        }
        let saved = self.value(&name_of_found(position));
        saved.and_then(|found| Vec::<(_, _)>::deserialize(&*found).ok()).into_iter().flatten().collect()
    }

    /// Returns the values before an event, and the later events that changed one of them.
    pub(super) fn before(&self, position: Position) -> Option<(Writes, Vec<Arc<Event>>)> {
        let index = self.recent_index(position)?;
        let before = self.values_before(index);
        if !before.keys().any(|name| self.is_foreign(name)) {
            // A key's own state is not read from here.
            return Some((before, Vec::new()));
        }
        let touches = |recent: &&Recent| recent.before.keys().any(|key| before.contains_key(key));
        let later = self.recent.range(index + 1..).filter(touches).map(|recent| Arc::clone(&recent.event)).collect();
        Some((before, later))
    }

    fn values_before(&self, index: usize) -> Writes {
        let mut values = Writes::new();
        for name in self.recent[index].before.keys() {
            let writes = self.recent.range(index..).filter_map(|recent| recent.before.get(name));
            values.insert(name.clone(), Former::restore(writes, || self.value(name)));
        }
        values
    }

    /// Returns what to keep of a value that is about to be replaced.
    fn undo_for(&self, name: &str, after: Option<&Arc<Value>>, keep_old: bool) -> Former {
        let before = self.value(name);
        let previous = || self.recent.iter().rev().find_map(|recent| recent.before.get(name));
        // An earlier difference is undone from this value, so it must be kept even if nobody needs the value itself.
        let is_built_on =
            || before.as_deref().is_some_and(is_large) && matches!(previous(), Some(Former::Difference(_)));
        if keep_old || is_built_on() { Former::of(before, after) } else { Former::Whole(None) }
    }

    /// Returns the event's index among the recent ones, if the values before it were kept.
    fn recent_index(&self, position: Position) -> Option<usize> {
        let index = self.recent.binary_search_by_key(&position, |recent| recent.position).ok()?;
        (!self.recent[index].lacks_values).then_some(index)
    }

    /// Stores values that a listener wrote and no rebuild handler rebuilds.
    pub(super) fn keep_live(&mut self, writes: BTreeMap<String, Live>) -> Change {
        let live = writes.iter().map(|(key, live)| (key.clone(), Some(live.clone()))).collect();
        self.live.extend(writes);
        Change { position: self.position, live, ..Change::default() }
    }
}

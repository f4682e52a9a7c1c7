//! A cache of the results of rebuild handlers for the latest events.
//!
//! An instance handles each event of its own keys twice: for the state of the key, and for the state over all keys. The
//! rebuild handler is called once if both start from the same value and the handler read nothing but the event's key.
//! If one fold is too far ahead, both call the handler and get equal but separate values. From then on values are compared,
//! which costs far less than a call, until one is shared again. The cache is off in simulations, which compare calls.

use std::{collections::VecDeque, sync::Arc};

use dacapo_core::Position;
use serde_json::Value;

use super::former::is_large;

/// The most results that wait for their second use. Those of keys that other instances own never get one, and are evicted.
const EVENTS_MAX: usize = 1_024;

/// At most this many of the results may hold a large value.
const LARGE_MAX: usize = 16;

type KeyValue = Option<Arc<Value>>;

/// The value of a key after a handler has run. `None` means that there is no value.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct After(pub(super) KeyValue);

/// The results of the latest calls.
#[derive(Debug, Default)]
pub(super) struct Memo(VecDeque<MemoEntry>);

#[derive(Debug)]
struct MemoEntry {
    position: Position,
    before: KeyValue,
    after: KeyValue,
    is_large: bool,
}

impl Memo {
    /// Removes and returns the result of an event's handler, if that was called with this value of the key.
    pub(super) fn take(&mut self, position: Position, before: Option<&Arc<Value>>) -> Option<After> {
        let is_same = |entry: &MemoEntry| match (&entry.before, before) {
            (Some(cached), Some(before)) => Arc::ptr_eq(cached, before) || cached == before,
            (None, None) => true,
            _ => false,
        };
        let index = self.0.iter().rposition(|entry| entry.position == position && is_same(entry))?;
        self.0.remove(index).map(|entry| After(entry.after))
    }

    /// Call this when the log is replaced, since its positions then hold other events.
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    pub(super) fn insert(&mut self, position: Position, before: KeyValue, after: KeyValue) {
        if self.0.len() == EVENTS_MAX {
            self.0.pop_front();
        }
        let is_large = before.iter().chain(&after).any(|value| is_large(value));
        if is_large {
            let mut large = self.0.iter().enumerate().filter(|(_, entry)| entry.is_large);
            if let Some((oldest, _)) = large.nth_back(LARGE_MAX - 1) {
                self.0.remove(oldest);
            }
        }
        self.0.push_back(MemoEntry { position, before, after, is_large });
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_call_is_known_for_the_same_event_and_an_equal_value() {
        let mut memo = Memo::default();
        let (before, after) = (Arc::new(json!(1)), Arc::new(json!(2)));
        memo.insert(Position(7), Some(Arc::clone(&before)), Some(Arc::clone(&after)));
        assert_eq!(memo.take(Position(8), Some(&before)), None);
        assert_eq!(memo.take(Position(7), None), None);
        assert_eq!(memo.take(Position(7), Some(&Arc::new(json!(1.0)))), None, "a float is another value");
        assert_eq!(memo.take(Position(7), Some(&Arc::new(json!(1)))), Some(After(Some(after))));
        assert_eq!(memo.take(Position(7), Some(&before)), None, "it was told");
    }

    #[test]
    fn only_the_latest_calls_are_remembered() {
        let mut memo = Memo::default();
        for position in 1..=EVENTS_MAX as u64 + 1 {
            memo.insert(Position(position), None, None);
        }
        assert_eq!(memo.take(Position(1), None), None);
        assert_eq!(memo.take(Position(2), None), Some(After(None)));
    }
}

//! A cache of the results of rebuild handlers for the latest events.
//!
//! An instance handles each event of its own keys twice: for the state of the key, and for the state over all keys. The
//! rebuild handler is called once if both start from the same value and the handler read nothing but the event's key.
//! If one is too far ahead, both call the handler and get equal but separate values; from then on values are compared,
//! which costs far less than a call, until one is shared again. The cache is off in simulations, which compare calls.

use std::{collections::VecDeque, sync::Arc};

use dacapo_core::Position;
use serde_json::Value;

use super::former::is_large;

/// Results that wait for their second use. Those of keys that other instances own never get one, and are pushed out.
const EVENTS_MAX: usize = 1_024;

/// Those of them that hold a large value.
const LARGE_MAX: usize = 16;

type Found = Option<Arc<Value>>;

/// What a handler is known to have made of a value: another one, or nothing.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct After(pub(super) Found);

/// The latest calls.
#[derive(Debug, Default)]
pub(super) struct Memo(VecDeque<MemoEntry>);

#[derive(Debug)]
struct MemoEntry {
    position: Position,
    before: Found,
    after: Found,
    is_large: bool,
}

impl Memo {
    /// What an event's handler made of its key's value, if it was asked about this value. It is told once.
    pub(super) fn take(&mut self, position: Position, before: Option<&Arc<Value>>) -> Option<After> {
        let is_same = |entry: &MemoEntry| match (&entry.before, before) {
            (Some(former), Some(before)) => Arc::ptr_eq(former, before) || former == before,
            (None, None) => true,
            _ => false,
        };
        let place = self.0.iter().rposition(|entry| entry.position == position && is_same(entry))?;
        self.0.remove(place).map(|entry| After(entry.after))
    }

    /// The log is another one: its positions hold other events.
    pub(super) fn forget(&mut self) {
        self.0.clear();
    }

    pub(super) fn keep(&mut self, position: Position, before: Found, after: Found) {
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
        memo.keep(Position(7), Some(Arc::clone(&before)), Some(Arc::clone(&after)));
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
            memo.keep(Position(position), None, None);
        }
        assert_eq!(memo.take(Position(1), None), None);
        assert_eq!(memo.take(Position(2), None), Some(After(None)));
    }
}

//! The data of one call of a handler: what it may do, the resources that it has used, and its writes and sends.
//!
//! Writes and sends are collected here, and dropped if the call fails, needs a state that is not loaded, or has to run
//! again. The clock shows the event's time, and random numbers are seeded with its id, so that a repeated call with the
//! same state does the same.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{CorrelationId, Data, EventType, Key, NameError, WallTime, digest::digest_of};
use serde_json::Value;

use super::{caller::Caller, gathered::Writes, long_numbers::LongNumbers, numbers::CounterChange, value};
use crate::service::Interrupt;

/// The kind of function that is being called, which determines what it may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CallKind {
    /// No call is running.
    Idle,
    /// The top level of the script, which registers its functions.
    Loading,
    /// A listener or receipt listener: reads, writes and sends.
    Listening,
    /// A rebuild handler: reads and writes.
    Rebuilding,
    /// A route or a timer: reads, writes and sends.
    Answering,
    /// A form, invariant or workload: uses only its arguments.
    Judging,
}

impl CallKind {
    pub(super) fn may_send(self) -> bool {
        matches!(self, Self::Listening | Self::Answering)
    }
}

/// Why a call must end at once, whatever the script catches.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Stop {
    /// A limit is reached. The message says which.
    Limit(String),
    /// The instance must do something first, such as load a state.
    Interrupt(Interrupt),
    /// The script asks to be called later.
    Later(String),
}

/// A text that cannot be a key, and the reason.
#[derive(Debug)]
pub(super) struct InvalidKey {
    pub(super) text: String,
    pub(super) why: String,
}

impl InvalidKey {
    /// Whether a string of this JSON value carries the fault.
    pub(super) fn is_fault_of_json(&self, value: &Value) -> bool {
        match value {
            Value::String(part) => self.is_fault_of(part),
            Value::Array(items) => items.iter().any(|item| self.is_fault_of_json(item)),
            Value::Object(fields) => fields.values().any(|field| self.is_fault_of_json(field)),
            _ => false,
        }
    }

    /// Whether `part` is in the text, and brings what makes it invalid.
    pub(super) fn is_fault_of(&self, part: &str) -> bool {
        if !self.text.contains(part) {
            return false;
        }
        match Key::new(self.text.as_str()) {
            Err(NameError::Empty { .. }) => true,
            Err(NameError::TooLong { bytes, bytes_max, .. }) => {
                part.len() > bytes_max || bytes - part.len() <= bytes_max
            }
            Err(_) => part.contains(char::is_control),
            // The key is valid but reserved.
            Ok(_) => part.starts_with('$') && self.text.starts_with(part),
        }
    }
}

/// A value that was written (`None` if it was deleted), and the line that did so.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct ValueWrite {
    pub(super) value: Option<Arc<Value>>,
    pub(super) line: String,
}

/// What a send expects of its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Demand {
    /// An implicit send.
    Nothing,
    /// A call or a timer: no new event of a type that the script folds.
    State,
    /// An explicit send: no new event at all.
    Version,
}

/// An event that was sent.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct SentEvent {
    pub(super) event_type: EventType,
    pub(super) key: Key,
    pub(super) demand: Demand,
    pub(super) correlation: Option<CorrelationId>,
    pub(super) data: Data,
    pub(super) line: String,
    pub(super) caller: Caller,
}

/// One call of a script's function.
#[derive(Debug)]
pub(super) struct Run {
    pub(super) kind: CallKind,
    /// The handled event's correlation, in a listener.
    pub(super) correlation: Option<CorrelationId>,
    pub(super) writes: BTreeMap<String, ValueWrite>,
    /// The names that it read without having written them before.
    pub(super) reads: BTreeSet<String>,
    /// Those of them that `redis:get` has read.
    pub(super) guarded_reads: BTreeSet<String>,
    /// The counters that it incremented, each with its value before that.
    pub(super) counted: BTreeMap<String, i64>,
    /// The changes of those counters that go into its commit.
    pub(super) numbers: BTreeMap<String, CounterChange>,
    pub(super) sends: Vec<SentEvent>,
    /// Keys that must still be as they were read.
    pub(super) guards: BTreeSet<Key>,
    /// The idempotency key of the request that is being handled.
    pub(super) idempotency_key: Option<String>,
    /// The result of the last read of a state.
    pub(super) last_read: Option<Arc<Value>>,
    pub(super) long_numbers: LongNumbers,
    pub(super) stop: Option<Stop>,
    /// The last text that the script gave as a key, and that cannot be one.
    pub(super) invalid_key: Option<InvalidKey>,
    pub(super) instructions: u64,
    /// The time of the monotonic clock, in microseconds, by which the call must have ended.
    pub(super) deadline_us: Option<u64>,
    /// While a body is generated: the integers in the earlier bodies of its sequence.
    pub(super) earlier_integers: Vec<i64>,
    /// An upper bound of the bytes that its writes and sends take.
    kept_bytes: usize,
    random: u64,
    time: WallTime,
}

impl Run {
    pub(super) fn idle() -> Self {
        Self::new(CallKind::Idle, 0, WallTime(0))
    }

    /// Creates a call with this random seed, whose clock shows this time.
    pub(super) fn new(kind: CallKind, seed: u64, time: WallTime) -> Self {
        Self {
            kind,
            correlation: None,
            writes: BTreeMap::new(),
            reads: BTreeSet::new(),
            guarded_reads: BTreeSet::new(),
            counted: BTreeMap::new(),
            numbers: BTreeMap::new(),
            sends: Vec::new(),
            guards: BTreeSet::new(),
            idempotency_key: None,
            last_read: None,
            long_numbers: LongNumbers::default(),
            stop: None,
            invalid_key: None,
            instructions: 0,
            deadline_us: None,
            earlier_integers: Vec::new(),
            kept_bytes: 0,
            random: seed,
            time,
        }
    }

    /// Adds what a later call of the same transaction did.
    pub(super) fn extend(&mut self, later: Self) {
        self.reads.extend(later.reads.into_iter().filter(|name| !self.writes.contains_key(name)));
        for (counter, from) in later.counted {
            self.counted.entry(counter).or_insert(from);
        }
        self.writes.extend(later.writes);
        self.sends.extend(later.sends);
        self.guards.extend(later.guards);
        self.guarded_reads.extend(later.guarded_reads);
    }

    /// Counts a value that may become a write or a send. Fails if all of those would take more than `limit` bytes.
    pub(super) fn keep(&mut self, bytes: usize, limit: usize) -> Result<(), String> {
        if self.kept_bytes + bytes > limit {
            // A write may have replaced another, so they are measured.
            let written = self.writes.values().filter_map(|write| write.value.as_deref()).map(value::bytes_of);
            self.kept_bytes = written.chain(self.sends.iter().map(|sent| sent.data.as_str().len())).sum();
        }
        self.kept_bytes += bytes;
        if self.kept_bytes > limit {
            return Err(format!("what this call saves and sends {}", value::too_large(limit)));
        }
        Ok(())
    }

    /// Returns the written values, without their lines.
    pub(super) fn values(&self) -> Writes {
        self.writes.iter().map(|(name, written)| (name.clone(), written.value.clone())).collect()
    }

    /// Returns the keys whose versions the call expects.
    pub(super) fn guarded_keys(&self) -> impl Iterator<Item = &Key> {
        self.sends.iter().filter(|sent| sent.demand != Demand::Nothing).map(|sent| &sent.key).chain(&self.guards)
    }

    /// Whole seconds since 1970.
    pub(super) fn seconds(&self) -> i64 {
        (self.time.0 / 1_000_000) as i64
    }

    pub(super) fn seed_random(&mut self, seed: u64) {
        self.random = seed;
    }

    /// Returns the call's next random number.
    pub(super) fn random(&mut self) -> u64 {
        // The step of `SplitMix64`. The digest then mixes the bits.
        self.random = self.random.wrapping_add(0x9E37_79B9_7F4A_7C15);
        digest_of(0, &self.random)
    }
}

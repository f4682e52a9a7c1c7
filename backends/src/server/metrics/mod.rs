//! Counters for `/metrics`, in Prometheus's text format. `docs/reference/metrics.md` says what each is good for.
//!
//! Events are counted where they happen, by adding to an atomic number: no lock, and nothing is kept per event. The bus
//! is asked how services are doing only when somebody reads the page.

mod histogram;
mod text;
mod waiting;

use std::sync::atomic::{AtomicU64, Ordering};

use dacapo_core::{
    event::Receipt,
    store::Commit,
    time::Timestamp,
    wire::{FromBus, ToBus},
};

use histogram::Histogram;
pub(super) use text::text;

/// The buckets for the events in a commit: powers of four up to the limit of a commit.
const COMMIT_EVENTS: &[u64] = &[0, 1, 4, 16, 64, 256, 1_024];

/// The buckets for a commit's microseconds: from a disk with a power-safe cache to one that is about to fail.
const COMMIT_US: &[u64] = &[
    50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000,
    10_000_000,
];

/// The system events that are counted, because they matter to an operator.
const SYSTEM_EVENTS: [&str; 6] = ["$Fenced", "$OwnerLeft", "$Parked", "$Retried", "$Skipped", "$TypesChanged"];

/// A number that only grows.
#[derive(Debug, Default)]
pub(super) struct Counter(AtomicU64);

impl Counter {
    pub(super) fn add(&self, more: usize) {
        self.0.fetch_add(more as u64, Ordering::Relaxed);
    }

    fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The counters, which the driver and the connections update.
#[derive(Debug)]
pub(super) struct Metrics {
    pub(super) restarts: Counter,
    pub(super) frames_sent: Counter,
    pub(super) messages_malformed: Counter,
    pub(super) connections_refused: Counter,
    pub(super) readers_slow: Counter,
    pub(super) spans_dropped: Counter,
    pub(super) denied: Counter,
    pub(super) token_limits: Counter,
    pub(super) paced: Counter,
    frames_received: Counter,
    publishes: Counter,
    commits_failed: Counter,
    /// When the commit in flight was handed to the store. There is only one at a time.
    commit_since: AtomicU64,
    commit_events: Histogram,
    commit_us: Histogram,
    events: Counter,
    completions: Counter,
    deliveries: Counter,
    redeliveries: Counter,
    conflicts: Counter,
    fenced: Counter,
    nacks: Counter,
    pauses: Counter,
    rebuilds: Counter,
    rebuilds_done: Counter,
    receipts_accepted: Counter,
    receipts_duplicate: Counter,
    receipts_inconsistent: Counter,
    receipts_refused: Counter,
    receipts_throttled: Counter,
    system_events: [Counter; SYSTEM_EVENTS.len()],
}

impl Default for Metrics {
    fn default() -> Self {
        Self {
            restarts: Counter::default(),
            frames_sent: Counter::default(),
            messages_malformed: Counter::default(),
            connections_refused: Counter::default(),
            readers_slow: Counter::default(),
            spans_dropped: Counter::default(),
            denied: Counter::default(),
            token_limits: Counter::default(),
            paced: Counter::default(),
            frames_received: Counter::default(),
            publishes: Counter::default(),
            commits_failed: Counter::default(),
            commit_since: AtomicU64::new(0),
            commit_events: Histogram::new(COMMIT_EVENTS),
            commit_us: Histogram::new(COMMIT_US),
            events: Counter::default(),
            completions: Counter::default(),
            deliveries: Counter::default(),
            redeliveries: Counter::default(),
            conflicts: Counter::default(),
            fenced: Counter::default(),
            nacks: Counter::default(),
            pauses: Counter::default(),
            rebuilds: Counter::default(),
            rebuilds_done: Counter::default(),
            receipts_accepted: Counter::default(),
            receipts_duplicate: Counter::default(),
            receipts_inconsistent: Counter::default(),
            receipts_refused: Counter::default(),
            receipts_throttled: Counter::default(),
            system_events: Default::default(),
        }
    }
}

impl Metrics {
    /// Records that a commit was handed to the store.
    pub(super) fn submitted(&self, now: Timestamp) {
        self.commit_since.store(now.0, Ordering::Relaxed);
    }

    /// Records that a commit has become durable.
    pub(super) fn committed(&self, commit: &Commit, now: Timestamp) {
        let since = Timestamp(self.commit_since.load(Ordering::Relaxed));
        self.commit_us.observe(now.since(since).as_micros() as u64);
        self.commit_events.observe(commit.events.len() as u64);
        self.events.add(commit.events.len());
        self.completions.add(commit.completions.len());
        for event in commit.events.iter().filter(|event| event.event_type.is_reserved()) {
            if let Some(index) = SYSTEM_EVENTS.iter().position(|known| *known == event.event_type.as_str()) {
                self.system_events[index].add(1);
            }
        }
    }

    pub(super) fn commit_failed(&self) {
        self.commits_failed.add(1);
    }

    pub(super) fn received(&self, frame: &ToBus) {
        self.frames_received.add(1);
        match frame {
            ToBus::Publish(_) => self.publishes.add(1),
            ToBus::Nack(nack) if nack.pause.is_some() => self.pauses.add(1),
            ToBus::Nack(_) => self.nacks.add(1),
            ToBus::Rebuild(_) => self.rebuilds.add(1),
            _ => {}
        }
    }

    pub(super) fn sent(&self, frame: &FromBus) {
        self.frames_sent.add(1);
        match frame {
            FromBus::Receipts(receipts) => {
                for receipt in &receipts.receipts {
                    match receipt {
                        Receipt::Accepted { .. } => &self.receipts_accepted,
                        Receipt::Duplicate { .. } => &self.receipts_duplicate,
                        Receipt::Inconsistent { .. } => &self.receipts_inconsistent,
                        Receipt::Refused { .. } => &self.receipts_refused,
                        Receipt::Throttled => &self.receipts_throttled,
                    }
                    .add(1);
                }
            }
            FromBus::Deliver(deliver) => {
                self.deliveries.add(1);
                self.redeliveries.add(usize::from(deliver.token.attempt > 1));
            }
            FromBus::Conflict(_) => self.conflicts.add(1),
            FromBus::Fenced(_) => self.fenced.add(1),
            FromBus::Rebuilt(_) => self.rebuilds_done.add(1),
            _ => {}
        }
    }
}

//! Records the bus's receipts and completions in a load test, to measure the bus and to check that it keeps its promises.
//!
//! All connections of the load test share it in one thread.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    time::Duration,
};

use dacapo_core::{Key, Version};
use dacapo_terminal::stopwatch::Stopwatch;
use tokio::sync::Notify;

use super::{
    arguments::BenchArguments,
    figures::{Figures, add_to_second},
};

/// At most this many violated promises are listed individually.
const LISTED_MAX: usize = 10;

/// The record of everything that the bus has reported to publishers and services.
pub(super) struct Ledger {
    watch: Stopwatch,
    services: u64,
    stage: Cell<Stage>,
    state: RefCell<State>,
    changed: Notify,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Publishers are running. Measuring starts at `from`.
    Loading {
        from: Duration,
    },
    /// Publishers have stopped, and instances continue.
    Draining,
    Closed,
}

struct State {
    figures: Figures,
    accepted: u64,
    completed: u64,
    /// The last version that each service has completed of each key.
    lanes: BTreeMap<(u32, Key), Version>,
    faults: Vec<String>,
    faults_count: u64,
}

impl Ledger {
    pub(super) fn new(arguments: &BenchArguments) -> Self {
        Self {
            watch: Stopwatch::start(),
            services: arguments.services.into(),
            stage: Cell::new(Stage::Loading { from: Duration::MAX }),
            state: RefCell::new(State {
                figures: Figures::new(),
                accepted: 0,
                completed: 0,
                lanes: BTreeMap::new(),
                faults: Vec::new(),
                faults_count: 0,
            }),
            changed: Notify::new(),
        }
    }

    /// The microseconds since the start. Events carry this as their send time.
    pub(super) fn now_us(&self) -> u64 {
        self.watch.elapsed().as_micros() as u64
    }

    /// Starts the load. Measuring starts after the warm-up.
    pub(super) fn begin(&self, warm_up: Duration) {
        self.stage.set(Stage::Loading { from: self.watch.elapsed() + warm_up });
    }

    /// Ends the load.
    pub(super) fn end(&self) {
        if let Stage::Loading { from } = self.stage.get() {
            self.stage.set(Stage::Draining);
            self.state.borrow_mut().figures.time = self.watch.elapsed().saturating_sub(from);
        }
    }

    /// Ends the instances: nothing more is expected.
    pub(super) fn close(&self) {
        self.stage.set(Stage::Closed);
        let mut state = self.state.borrow_mut();
        let (expected, done) = (state.accepted * self.services, state.completed);
        if done < expected {
            state.fault(format!("{} accepted events were not completed", expected - done));
        }
        self.changed.notify_waiters();
    }

    pub(super) fn is_loading(&self) -> bool {
        matches!(self.stage.get(), Stage::Loading { .. })
    }

    /// The time since measuring started, or `None` during the warm-up and after the load.
    fn measured_time(&self) -> Option<Duration> {
        let now = self.watch.elapsed();
        match self.stage.get() {
            Stage::Loading { from } => now.checked_sub(from),
            Stage::Draining | Stage::Closed => None,
        }
    }

    /// Records the acceptance of events that were sent at `sent_us`.
    pub(super) fn record_accepted(&self, sent_us: u64, events: u64) {
        let mut state = self.state.borrow_mut();
        state.accepted += events;
        if let Some(at) = self.measured_time() {
            state.figures.accepted += events;
            add_to_second(&mut state.figures.accepted_by_second, at, events);
            state.figures.receipt.saturating_record(self.now_us().saturating_sub(sent_us));
        }
    }

    pub(super) fn record_stale(&self, events: u64) {
        if self.measured_time().is_some() {
            self.state.borrow_mut().figures.stale += events;
        }
    }

    pub(super) fn record_throttled(&self) {
        if self.measured_time().is_some() {
            self.state.borrow_mut().figures.throttled += 1;
        }
    }

    pub(super) fn record_redelivery(&self) {
        if self.measured_time().is_some() {
            self.state.borrow_mut().figures.delivered_again += 1;
        }
    }

    /// Records the bus's confirmation that a service has completed an event, which was sent at `sent_us`.
    pub(super) fn on_completed(&self, service: u32, key: &Key, version: Version, sent_us: u64) {
        let mut state = self.state.borrow_mut();
        let lane = state.lanes.entry((service, key.clone())).or_default();
        let last = std::mem::replace(lane, version.max(*lane));
        if version <= last {
            state.fault(format!("service {service} completed version {version} of {key} twice, after {last}"));
        } else {
            state.completed += 1;
            if version != last.next() {
                state.fault(format!("service {service} completed version {version} of {key} right after {last}"));
            }
        }
        if let Some(at) = self.measured_time() {
            state.figures.completed += 1;
            add_to_second(&mut state.figures.completed_by_second, at, 1);
            state.figures.publish_to_completed.saturating_record(self.now_us().saturating_sub(sent_us));
        }
        drop(state);
        if !self.is_loading() {
            self.changed.notify_waiters();
        }
    }

    /// Records a violated promise.
    pub(super) fn fault(&self, sentence: String) {
        self.state.borrow_mut().fault(sentence);
        self.changed.notify_waiters();
    }

    /// Waits for the next completion or fault. Returns whether every service has completed everything, or there is a fault.
    pub(super) async fn wait_drained(&self) -> bool {
        let is_done = |state: &State| state.faults_count > 0 || state.completed >= state.accepted * self.services;
        let before = self.state.borrow().completed;
        self.wait_until(|state| is_done(state) || state.completed > before).await;
        is_done(&self.state.borrow())
    }

    /// Waits until something is wrong.
    pub(super) async fn wait_failed(&self) {
        self.wait_until(|state| state.faults_count > 0).await;
    }

    /// Waits until the instances are to end.
    pub(super) async fn wait_closed(&self) {
        self.wait_until(|_| self.stage.get() == Stage::Closed).await;
    }

    async fn wait_until(&self, condition: impl Fn(&State) -> bool) {
        loop {
            // There is only one thread, so nothing changes between the check and the wait.
            if condition(&self.state.borrow()) {
                return;
            }
            self.changed.notified().await;
        }
    }

    pub(super) fn figures(&self) -> Figures {
        self.state.borrow().figures.clone()
    }

    /// The violated promises, as sentences.
    pub(super) fn faults(&self) -> Vec<String> {
        let state = self.state.borrow();
        let mut lines = state.faults.clone();
        let more = state.faults_count - lines.len() as u64;
        if more > 0 {
            lines.push(format!("and {more} more"));
        }
        lines
    }
}

impl State {
    fn fault(&mut self, sentence: String) {
        self.faults_count += 1;
        if self.faults.len() < LISTED_MAX {
            self.faults.push(sentence);
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::arguments::{Arguments, Verb};

    fn ledger() -> Ledger {
        let Verb::Bench(arguments) = Arguments::parse_from(["dacapo", "bench"]).verb else { panic!("is a bench") };
        let ledger = Ledger::new(&arguments);
        ledger.begin(Duration::ZERO);
        ledger
    }

    #[test]
    fn a_lane_in_order_is_no_fault() {
        let ledger = ledger();
        ledger.record_accepted(0, 2);
        ledger.on_completed(0, &Key::of("a"), Version(1), 0);
        ledger.on_completed(0, &Key::of("a"), Version(2), 0);
        ledger.end();
        ledger.close();
        assert_eq!(ledger.faults(), Vec::<String>::new());
        assert_eq!((ledger.figures().accepted, ledger.figures().completed), (2, 2));
    }

    #[test]
    fn what_is_passed_over_done_twice_or_missing_is_reported() {
        let ledger = ledger();
        ledger.record_accepted(0, 4);
        for version in [1, 3, 3] {
            ledger.on_completed(0, &Key::of("a"), Version(version), 0);
        }
        ledger.end();
        ledger.close();
        let faults = ledger.faults();
        assert!(faults[0].contains("completed version 3 of a right after 1"), "{faults:?}");
        assert!(faults[1].contains("completed version 3 of a twice, after 3"), "{faults:?}");
        assert!(faults[2].contains("2 accepted events were not completed"), "{faults:?}");
    }
}

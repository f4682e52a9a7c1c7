//! Guesses which timers belong to an event or a request.
//!
//! A timer belongs to one if they share a correlation, or if it mentions the id in the timer's key: `/orders/7/pay` and
//! `payment-7` both mention `order-7`. A wrong guess only wastes a fault, since any timer may fall due at any time.

use std::collections::BTreeSet;

use dacapo_core::{CorrelationId, Event, Key, WallTime, timer::TimerId};

use crate::{
    basics::mentions::{mentions, words},
    runs::engine::waiting_timers::WaitingTimers,
};

/// What is known of the workflow that a fault has met.
#[derive(Debug, Clone, Default)]
pub(super) struct Workflow {
    correlation: Option<CorrelationId>,
    /// The words of its key or path, which are better evidence than those of its data.
    name: BTreeSet<String>,
    data: BTreeSet<String>,
}

impl Workflow {
    pub(super) fn of_event(event: &Event) -> Self {
        Self { correlation: Some(event.correlation.clone()), ..Self::of_texts(event.key.as_str(), event.data.as_str()) }
    }

    pub(super) fn of_texts(name: &str, data: &str) -> Self {
        let [name, data] = [name, data].map(words);
        Self { correlation: None, name, data }
    }

    /// The workflow's first timer that is due after `now`. Timers that only its data mentions come last.
    pub(super) fn next_timer(&self, timers: &WaitingTimers, now: WallTime) -> Option<(TimerId, WallTime)> {
        let mut own = Vec::new();
        for (timer, due) in timers.iter().filter(|(_, due)| *due > now) {
            let is_close = mentions(&self.name, &timer.key) || timers.correlation(timer) == self.correlation.as_ref();
            if is_close || mentions(&self.data, &timer.key) {
                own.push((!is_close, due, timer));
            }
        }
        own.into_iter().min().map(|(_, due, timer)| (timer.clone(), due))
    }

    /// If nothing links the workflow to a present or past timer, adopts the timer that was set last. Older timers of the same
    /// length are due before that one.
    pub(super) fn or_latest(self, timed_keys: &BTreeSet<Key>, timers: &WaitingTimers, now: WallTime) -> Self {
        let is_linked =
            timed_keys.iter().any(|key| mentions(&self.name, key)) || self.next_timer(timers, now).is_some();
        match timers.latest_set() {
            Some(timer) if !is_linked => Self::of_texts(timer.key.as_str(), ""),
            _ => self,
        }
    }
}

//! Requests that wait for the log.
//!
//! * A request that awaits an event may be sent once the first such event is durable, and its delay has passed.
//! * One that awaits timers may be sent once enough of them have fired, or none of them is set.
//! * Meanwhile its customer does other things, and the run does not count it as work.
//! * When nothing else is left, those that await timers are sent. When nothing is left again, the others are skipped.
//! * Customers learn of the log from the simulator, so waiting sends no message and meets no fault.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use dacapo_core::{
    Event, EventType, Position,
    details::{AwaitedEvent, AwaitedTimers, RequestDetails},
    timer::{Change, ID_PREFIX, TimerId},
};
use dacapo_properties::Operation;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::fill::{Answers, plain};

/// A change of which waiting requests are notified.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub enum News {
    /// An event has become durable at this time of the run, in microseconds.
    Event(Arc<Event>, u64),
    /// The log was replaced by one that ends here.
    LogEnds(Position),
    /// No further timer will fire.
    TimersAreOver,
    /// No further event will come.
    EventsAreOver,
}

/// When a request may be sent, as far as the log is concerned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Release {
    AtUs(u64),
    NotYet,
    Never,
}

/// What the operations of a run wait for, and how much of it has happened.
#[derive(Debug, Default)]
pub(super) struct Waits {
    events: BTreeMap<u64, AwaitedEvent>,
    timers: BTreeMap<u64, AwaitedTimers>,
    types: BTreeSet<EventType>,
    log: SeenLog,
    /// Each operation's search, cached because customers ask after each commit and response. The lock keeps the owner `Sync`.
    searches: Mutex<BTreeMap<u64, Search>>,
    timers_are_over: bool,
    events_are_over: bool,
}

/// How far the log was searched for one operation.
#[derive(Debug)]
struct Search {
    awaited: AwaitedEvent,
    /// How many events of its type have been checked, and do not match.
    checked: usize,
}

/// The part of the log that requests may wait for. Each entry comes with the run's time at which it became durable.
#[derive(Debug, Default)]
struct SeenLog {
    events: Vec<(Arc<Event>, u64)>,
    by_type: BTreeMap<EventType, Vec<(Arc<Event>, u64)>>,
    set_timers: BTreeSet<TimerId>,
    fired_timers: Vec<(TimerId, u64)>,
}

impl Waits {
    pub(super) fn add(&mut self, operation: &Operation) {
        let RequestDetails { after_event, after_timers, .. } = &operation.details;
        if let Some(awaited) = after_event {
            self.types.insert(awaited.event_type.clone());
            self.events.insert(operation.id, awaited.clone());
        }
        if let Some(awaited) = after_timers {
            self.timers.insert(operation.id, awaited.clone());
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.events.is_empty() && self.timers.is_empty()
    }

    /// Whether an event is new, and may end a wait.
    pub(super) fn is_news(&self, event: &Event) -> bool {
        // An event that proves durable only later is observed again.
        if self.log.events.last().is_some_and(|(last, _)| event.position <= last.position) {
            return false;
        }
        let is_of_timer = !self.timers.is_empty() && Change::of(event).is_some();
        is_of_timer || self.types.contains(&event.event_type)
    }

    pub(super) fn apply(&mut self, news: News) {
        match news {
            News::Event(event, at_us) => self.log.add(event, at_us),
            News::LogEnds(end) => {
                self.reset_searches();
                for (event, at_us) in std::mem::take(&mut self.log).events {
                    if event.position <= end {
                        self.log.add(event, at_us);
                    }
                }
            }
            News::TimersAreOver => self.timers_are_over = true,
            News::EventsAreOver => self.events_are_over = true,
        }
    }

    /// The news for a run in which nothing is left but waiting.
    pub(super) fn giving_up(&self) -> News {
        if self.timers_are_over || self.timers.is_empty() { News::EventsAreOver } else { News::TimersAreOver }
    }

    pub(super) fn delay_us(&self, operation: u64) -> u64 {
        let after_event_us = self.events.get(&operation).map_or(0, |awaited| awaited.delay_us);
        after_event_us.max(self.timers.get(&operation).map_or(0, |awaited| awaited.delay_us))
    }

    /// The event that an operation awaits, and when it came.
    pub(super) fn event_of(&self, operation: &Operation, answers: &Answers) -> Option<&(Arc<Event>, u64)> {
        let awaited = self.events.get(&operation.id)?;
        let of_type = self.log.by_type.get(&awaited.event_type)?;
        let mut searches = self.searches.lock().unwrap_or_else(PoisonError::into_inner);
        let search = searches.entry(operation.id).or_insert_with(|| Search {
            awaited: awaited.filled(|text| answers.fill_text(text, &operation.after, None)),
            checked: 0,
        });
        search.checked +=
            of_type[search.checked..].iter().take_while(|(event, _)| !is_awaited(event, &search.awaited)).count();
        of_type.get(search.checked)
    }

    /// Restarts all searches. Responses or the log have changed, so an event that did not match may match now.
    pub(super) fn reset_searches(&mut self) {
        self.searches = Mutex::default();
    }

    /// When the log lets an operation be sent. Those in its `after` must have succeeded, since it may refer to their responses.
    pub(super) fn release(&self, operation: &Operation, answers: &Answers) -> Release {
        let fill = |text: &str| answers.fill_text(text, &operation.after, None);
        let mut release_us = 0;
        if let Some(awaited) = self.events.get(&operation.id) {
            match self.event_of(operation, answers) {
                Some((_, came_us)) => release_us = came_us + awaited.delay_us,
                None if self.events_are_over => return Release::Never,
                None => return Release::NotYet,
            }
        }
        if let Some(awaited) = self.timers.get(&operation.id) {
            let ids: Vec<String> = awaited.ids.iter().map(|id| fill(id)).collect();
            let fired = self.log.fired_timers.iter().filter(|(timer, _)| is_about(timer, &ids));
            let fired_us: Vec<u64> = fired.map(|(_, at_us)| *at_us).take(awaited.count).collect();
            let awaits_more = fired_us.len() < awaited.count && !self.timers_are_over;
            if awaits_more && self.log.set_timers.iter().any(|timer| is_about(timer, &ids)) {
                return Release::NotYet;
            }
            if let Some(last_us) = fired_us.last() {
                release_us = release_us.max(last_us + awaited.delay_us);
            }
        }
        Release::AtUs(release_us)
    }
}

impl SeenLog {
    fn add(&mut self, event: Arc<Event>, at_us: u64) {
        match Change::of(&event) {
            Some(Change { timer, due: Some(_), .. }) => _ = self.set_timers.insert(timer),
            Some(Change { timer, .. }) => {
                self.set_timers.remove(&timer);
                // If the event's id has `ID_PREFIX`, the timer has fired. Otherwise it was cancelled.
                if event.id.as_str().starts_with(ID_PREFIX) {
                    self.fired_timers.push((timer, at_us));
                }
            }
            None => {}
        }
        self.by_type.entry(event.event_type.clone()).or_default().push((Arc::clone(&event), at_us));
        self.events.push((event, at_us));
    }
}

fn is_awaited(event: &Event, awaited: &AwaitedEvent) -> bool {
    if event.event_type != awaited.event_type || awaited.key.as_ref().is_some_and(|key| key != event.key.as_str()) {
        return false;
    }
    if awaited.data.is_empty() {
        return true;
    }
    let data: Value = event.data.to().unwrap_or_default();
    awaited.data.iter().all(|(name, wanted)| data.get(name).is_some_and(|value| plain(value) == *wanted))
}

fn is_about(timer: &TimerId, ids: &[String]) -> bool {
    ids.iter().any(|id| has_word(timer.key.as_str(), id) || has_word(&timer.name, id))
}

fn has_word(text: &str, word: &str) -> bool {
    text.match_indices(word).any(|(at, _)| {
        !text[..at].ends_with(char::is_alphanumeric) && !text[at + word.len()..].starts_with(char::is_alphanumeric)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_not_found_within_a_longer_one() {
        let keys = ["order1", "order-order1/due", "order12", "reorder1"];
        assert_eq!(keys.map(|key| has_word(key, "order1")), [true, true, false, false]);
    }
}

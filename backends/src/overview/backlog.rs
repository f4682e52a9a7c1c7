//! Counts the events that services have not completed, at a bounded cost.
//!
//! Events in the bus's memory cost nothing. The others are in *stretches* of the log: one for each lane that was spilled
//! from memory, and one after what the service has loaded. The stretches are read round-robin from one budget, so that
//! a long backlog hides no short one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use dacapo_core::{
    Event, Key, Position, Version, WallTime,
    limits::PAGE_EVENTS_MAX,
    store::{Page, Read, StoreError},
    why::{ServiceFacts, WaitingEvent},
};

use super::Log;

/// What one overview may read. A scrape comes every few seconds, and shares the store's readers with the bus.
pub(super) const BUDGET: Budget = Budget { events: 20_000, lanes: 256 };

/// An event costs one unit of the budget for each block of this many bytes.
const EVENT_BYTES: usize = 1_024;

/// The limits on reading, for all services together.
#[derive(Clone, Copy)]
pub(super) struct Budget {
    /// The events to read. Once they are used up, only the first event of each stretch is read.
    events: usize,
    /// The spilled lanes to read. Each takes a read of its own.
    lanes: usize,
}

/// What was counted for one service.
#[derive(Default)]
pub(super) struct Backlog {
    pub(super) events: usize,
    pub(super) capped: bool,
    pub(super) oldest: Option<WaitingEvent>,
    /// The time of the earliest event that was read of each key.
    pub(super) since: BTreeMap<Key, WallTime>,
    /// How many of the service's spilled lanes are read.
    lanes_read: usize,
}

/// The unread part of a stretch.
enum Stretch {
    Lane { key: Key, after: Version },
    Rest { after: Position },
}

/// A pending read of a stretch. `service` is the service's index.
struct Turn {
    service: usize,
    stretch: Stretch,
    is_first: bool,
}

/// The backlog of each service, in a log that ends at `end`.
pub(super) async fn count(
    log: &mut Log<'_>,
    services: &[ServiceFacts],
    end: Position,
    mut budget: Budget,
) -> Result<Vec<Backlog>, StoreError> {
    let mut backlogs: Vec<Backlog> = services.iter().map(Backlog::in_memory).collect();
    let mut turns = first_turns(services, end, budget.lanes);
    while let Some(Turn { service, stretch, is_first }) = turns.pop_front() {
        let backlog = &mut backlogs[service];
        if budget.events == 0 && !is_first {
            backlog.capped = true;
            continue;
        }
        backlog.lanes_read += usize::from(is_first && matches!(stretch, Stretch::Lane { .. }));
        let share = (budget.events / (turns.len() + 1)).clamp(1, PAGE_EVENTS_MAX);
        let page = log.read(stretch.read(&services[service], share)).await?;
        let Page::Undone { events, more, .. } = page else { panic!("an undone read was answered with {page:?}") };
        for undone in &events {
            backlog.add(&undone.event);
            budget.events = budget.events.saturating_sub(undone.event.bytes().div_ceil(EVENT_BYTES));
        }
        if more && let Some(last) = events.last() {
            turns.push_back(Turn { service, stretch: stretch.after(&last.event), is_first: false });
        }
    }
    for (backlog, facts) in backlogs.iter_mut().zip(services) {
        backlog.add_unread_lanes(facts);
    }
    Ok(backlogs)
}

/// Each service's first lane comes before any service's second.
fn first_turns(services: &[ServiceFacts], end: Position, lanes_max: usize) -> VecDeque<Turn> {
    let mut turns = VecDeque::new();
    for rank in 0..lanes_max {
        for (service, facts) in services.iter().enumerate() {
            if turns.len() < lanes_max
                && let Some(lane) = facts.spilled.get(rank)
            {
                let stretch = Stretch::Lane { key: lane.key.clone(), after: lane.after };
                turns.push_back(Turn { service, stretch, is_first: true });
            }
        }
    }
    for (service, facts) in services.iter().enumerate() {
        if facts.loaded < end {
            turns.push_back(Turn { service, stretch: Stretch::Rest { after: facts.loaded }, is_first: true });
        }
    }
    turns
}

impl Stretch {
    fn read(&self, facts: &ServiceFacts, limit: usize) -> Read {
        let (service, types) = (facts.name.clone(), facts.types.clone());
        match self {
            Self::Lane { key, after } => {
                Read::Lane { service, key: key.clone(), after: *after, through: facts.loaded, types, limit }
            }
            Self::Rest { after } => Read::Undone { service, after: *after, types, limit },
        }
    }

    fn after(self, last: &Event) -> Self {
        match self {
            Self::Lane { key, .. } => Self::Lane { key, after: last.version },
            Self::Rest { .. } => Self::Rest { after: last.position },
        }
    }
}

impl Backlog {
    fn in_memory(facts: &ServiceFacts) -> Self {
        Self { events: facts.in_memory, oldest: facts.oldest.clone(), ..Self::default() }
    }

    fn add(&mut self, event: &Event) {
        self.events += 1;
        WaitingEvent::keep_oldest(&mut self.oldest, event);
        self.since.entry(event.key.clone()).or_insert(event.time);
    }

    /// Counts one event for each stopped lane that was not read, since such a lane has at least one. Each key that was met only
    /// in the rest of the log may be one of those lanes, and is not counted again.
    fn add_unread_lanes(&mut self, facts: &ServiceFacts) {
        self.capped |= self.lanes_read < facts.spilled_count;
        let read = &facts.spilled[..self.lanes_read];
        let unread = facts.stopped_count - read.iter().filter(|lane| lane.is_stopped).count();
        let read_keys: BTreeSet<&Key> = read.iter().map(|lane| &lane.key).collect();
        let other_keys = self.since.keys().filter(|key| !read_keys.contains(key)).count();
        self.events += unread.saturating_sub(other_keys);
    }
}

#[cfg(test)]
mod tests {
    use dacapo_core::{
        EventType, ServiceName,
        store::{Commit, LaneRecord, ServiceRecord, Store as _, Taken},
    };
    use serde_json::json;

    use super::*;
    use crate::{MemoryStore, overview::run_now};

    /// Ten keys with ten `Often` each, in turns, and then one `Seldom`.
    fn store() -> MemoryStore {
        let mut store = MemoryStore::new();
        let mut commit = Commit { sequence: 1, term: store.recover().unwrap().term, ..Commit::default() };
        for index in 0..=100 {
            let event = json!({
                "position": index + 1, "id": format!("e{index}"), "type": if index < 100 { "Often" } else { "Seldom" },
                "key": format!("k{}", index % 10), "version": index / 10 + 1, "time": index, "correlation": "c",
                "source": "till", "data": null,
            });
            commit.events.push(serde_json::from_str(&event.to_string()).unwrap());
        }
        store.commit(&commit).unwrap();
        store
    }

    /// A service that is named as its type, with its first keys parked at their first events.
    fn service(name: &str, frontier: u64, parked: usize) -> ServiceFacts {
        let lane = |number| LaneRecord {
            service: ServiceName::of(name),
            key: Key::of(format!("k{number}")),
            next_version: Version(1),
            failures: 8,
            parked: Some("it fails".to_owned()),
        };
        let types = vec![Taken { event_type: EventType::of(name), since: Position::ZERO }];
        let record = ServiceRecord { name: ServiceName::of(name), types, frontier: Position(frontier) };
        ServiceFacts::of_records(record, &(0..parked).map(lane).collect::<Vec<_>>())
    }

    fn counted(services: &[ServiceFacts], events: usize, lanes: usize) -> Vec<(usize, bool)> {
        let backlogs = run_now(count(&mut Log::Store(&mut store()), services, Position(101), Budget { events, lanes }));
        backlogs.unwrap().iter().map(|backlog| (backlog.events, backlog.capped)).collect()
    }

    #[test]
    fn an_event_counts_once_wherever_the_frontier_is() {
        for frontier in [0, 5, 55, 101] {
            assert_eq!(counted(&[service("Often", frontier, 10)], 150, 10), [(100, false)], "{frontier}");
        }
    }

    #[test]
    fn a_long_backlog_is_capped_and_hides_no_short_one() {
        assert_eq!(counted(&[service("Often", 0, 0), service("Seldom", 0, 0)], 20, 10), [(19, true), (1, false)]);
    }

    #[test]
    fn a_parked_lane_beyond_the_budget_counts_as_one_event_and_never_twice() {
        assert_eq!(counted(&[service("Often", 101, 10)], 150, 3), [(3 * 10 + 7, true)]);
        assert_eq!(counted(&[service("Often", 0, 10)], 150, 3), [(100, true)]);
    }
}

//! Matches events after a move. An event of the new type is done if the service has ended the old type's event with the same
//! cause and the same index among that cause's events. Its lane waits until that is known.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::causes::{CauseSearch, EVENTS_MAX};
use crate::{
    Event, InstanceName, Key, Position, ServiceName,
    bus::{
        Bus,
        deliver::Ending,
        existing::Existing,
        service::{Lane, Pending},
    },
    planted::Bug,
    store::Found,
    streams::{MOVED_BY, Move},
};

/// The prefix of the reason for which this module parks a lane.
pub(in crate::bus) const UNMATCHED: &str = "its former version may have been handled: ";

/// What a move means for an event in a lane.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(in crate::bus) enum MoveVerdict {
    Deliver,
    /// It waits for a look-up.
    Unknown,
    /// Its old-type version was completed or skipped.
    Done,
    /// A person has to decide, for this reason.
    Mismatch(Box<str>),
}

#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Matching {
    /// None while they are read from the store.
    pub(super) moves: Option<Vec<Move>>,
    /// Events in lanes that are [`MoveVerdict::Unknown`].
    unknown: BTreeMap<Position, Arc<Event>>,
    in_flight: Option<(u64, CauseSearch)>,
    /// Lanes whose next event may be done or a mismatch.
    decided: BTreeSet<Key>,
    /// Mismatched events that an administrator wants delivered anyway.
    retried: BTreeMap<Key, Position>,
}

impl Matching {
    pub(super) fn of(moves: Option<Vec<Move>>) -> Self {
        Self { moves, ..Self::default() }
    }

    pub(super) fn awaits(&self, look_up: u64) -> bool {
        self.in_flight.as_ref().is_some_and(|(id, _)| *id == look_up)
    }

    fn moves_to<'a>(&'a self, event: &'a Event) -> impl Iterator<Item = &'a Move> {
        self.moves.iter().flatten().filter(|it| it.new == event.event_type)
    }

    /// No event of an old type after this position was ended.
    fn until(&self) -> Position {
        self.moves.iter().flatten().map(|it| it.until).max().unwrap_or_default()
    }

    fn verdict(&self, event: &Event, causes: &CauseSearch) -> MoveVerdict {
        let Some(cause) = causes.cause_of(event) else { return MoveVerdict::Deliver };
        let news = cause.effects_of(&event.event_type);
        let mut verdict = MoveVerdict::Deliver;
        for Move { new, old, since, .. } in self.moves_to(event) {
            let olds = cause.effects_of(old);
            // The service never took the old type up to `since`, so those events count as done.
            let is_done = |old: &Position| old <= since || causes.ended.contains(old);
            // Events are paired by their index, which needs as many of one type as of the other.
            let index = news.iter().position(|it| *it == event.position).filter(|_| olds.len() == news.len());
            let is_retried = self.retried.get(&event.key) == Some(&event.position);
            match index {
                Some(index) if is_done(&olds[index]) => return MoveVerdict::Done,
                None if olds.iter().any(is_done) && !is_retried => {
                    verdict = MoveVerdict::Mismatch(format!("{UNMATCHED}{}", cause.describe_mismatch(old, new)).into());
                }
                _ => {}
            }
        }
        verdict
    }
}

impl Lane {
    /// Whether the event behind its open deliveries is not, or not yet, to be delivered.
    pub(in crate::bus) fn awaits_match(&self) -> bool {
        self.pending.get(self.open.len()).is_some_and(|next| next.verdict != MoveVerdict::Deliver)
    }
}

impl Bus {
    /// Marks those of a lane's `count` newly arrived events that need a look-up before they can be delivered.
    pub(in crate::bus) fn match_arrived(&mut self, name: &ServiceName, key: &Key, count: usize) {
        let Some(matching) = self.moves.matching.get_mut(name) else { return };
        let Some(lane) = self.services.existing_mut(name).and_then(|it| it.lanes.existing_mut(key)) else { return };
        let forgets = self.config.planted.is(Bug::MoveForgetsLateEvents);
        for Pending { event, verdict, .. } in lane.pending.iter_mut().rev().take(count) {
            let Some(cause) = &event.causation else { continue };
            // Long after a move, nearly every cause is recent, and needs no look-up.
            let cached = if forgets { Some(&*event) } else { self.knowledge.event(cause) };
            // Only a cause from before a move can have led to an old-type event that was ended.
            let may_be_done = |it: &Move| cached.is_none_or(|cached| cached.position <= it.until);
            if matching.moves.is_none() || matching.moves_to(event).any(may_be_done) {
                *verdict = MoveVerdict::Unknown;
                matching.unknown.insert(event.position, Arc::clone(event));
            }
        }
    }

    /// Schedules a lane whose next event has a verdict other than delivery.
    pub(in crate::bus) fn schedule_match(&mut self, name: &ServiceName, key: &Key) {
        if let Some(matching) = self.moves.matching.existing_mut(name) {
            matching.decided.insert(key.clone());
        }
    }

    /// Records that a lane was retried at this event, if `reason` shows that a mismatch had parked it.
    pub(in crate::bus) fn match_retried(&mut self, name: &ServiceName, event: &Event, reason: Option<&str>) {
        if let (Some(matching), Some(service)) = (self.moves.matching.get_mut(name), self.services.existing(name))
            && reason.is_some_and(|reason| reason.starts_with(UNMATCHED))
        {
            matching.retried.retain(|key, _| service.lanes.contains_key(key));
            matching.retried.insert(event.key.clone(), event.position);
        }
    }

    /// Skips the events that are done, parks mismatches, and begins a look-up for those that are unknown.
    pub(in crate::bus) fn continue_matching(&mut self) {
        for name in self.moves.matching.keys().cloned().collect::<Vec<_>>() {
            while self.group_commit.commit.completions.len() < self.config.limits.commit_events_max
                && let Some(key) = self.moves.matching.existing_mut(&name).and_then(|it| it.decided.pop_first())
            {
                self.apply_verdict(&name, &key);
            }
            self.look_up_unknown(&name);
        }
    }

    fn apply_verdict(&mut self, name: &ServiceName, key: &Key) {
        // The lane may have spilled. With deliveries open, it comes here again when they end.
        let lane = self.services.existing(name).and_then(|it| it.lanes.get(key)).filter(|it| it.open.is_empty());
        let Some(Pending { event, verdict, .. }) = lane.and_then(|lane| lane.pending.front()).cloned() else { return };
        match verdict {
            MoveVerdict::Done => {
                let ending = Ending { instance: Some(InstanceName::of(MOVED_BY)), ..Ending::skipped() };
                self.finish_event(name, key, event.position, ending);
            }
            MoveVerdict::Mismatch(reason) => self.park(name, key, &reason),
            MoveVerdict::Deliver | MoveVerdict::Unknown => {}
        }
    }

    fn look_up_unknown(&mut self, name: &ServiceName) {
        let Some(matching) = self.moves.matching.existing_mut(name) else { return };
        // The store knows all completions of the old type only when the move is durable.
        let is_ready = matching.moves.is_some() && matching.until() < self.knowledge.durable;
        if !is_ready || matching.unknown.is_empty() || matching.in_flight.is_some() {
            return;
        }
        let events = std::iter::from_fn(|| matching.unknown.pop_first()).take(EVENTS_MAX).map(|(_, event)| event);
        let (causes, look_up) = CauseSearch::begin(events.collect());
        let id = self.look_up_causes(look_up);
        if let Some(matching) = self.moves.matching.existing_mut(name) {
            matching.in_flight = Some((id, causes));
        }
    }

    pub(super) fn on_matching_found(&mut self, name: &ServiceName, found: &Found) {
        let Some(matching) = self.moves.matching.existing_mut(name) else { return };
        let Some((_, mut causes)) = matching.in_flight.take() else { return };
        if let Some(next) = causes.advance(found, self.services.keys(), name, matching.until()) {
            let id = self.look_up_causes(next);
            if let Some(matching) = self.moves.matching.existing_mut(name) {
                matching.in_flight = Some((id, causes));
            }
            return;
        }
        let verdicts: Vec<MoveVerdict> = causes.events.iter().map(|event| matching.verdict(event, &causes)).collect();
        for (event, verdict) in causes.events.iter().zip(verdicts) {
            // It has left its lane's memory if the lane has failed meanwhile.
            let lane = self.services.existing_mut(name).and_then(|service| service.lanes.get_mut(&event.key));
            let is_it = |it: &&mut Pending| it.event.position == event.position && it.verdict == MoveVerdict::Unknown;
            if let Some(pending) = lane.and_then(|lane| lane.pending.iter_mut().find(is_it)) {
                pending.verdict = verdict;
                self.enqueue(name, &event.key);
            }
        }
    }
}

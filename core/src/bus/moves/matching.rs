//! After a move: an event of the new type is done if the service has ended the old type's event of the same cause and
//! the same place among that cause's events. Its lane waits until that is known.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::causes::{Causes, EVENTS_MAX};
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

/// How the reason begins of a lane that is parked here.
pub(in crate::bus) const UNMATCHED: &str = "its former version may have been handled: ";

/// What a move means for an event in a lane.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(in crate::bus) enum MoveVerdict {
    /// It is delivered.
    Due,
    Unknown,
    /// Its former version was ended.
    Done,
    /// A person has to decide, for this reason.
    Differs(Box<str>),
}

#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Matching {
    /// None while they are read from the store.
    pub(super) moves: Option<Vec<Move>>,
    /// Events in lanes that are [`MoveVerdict::Unknown`].
    unknown: BTreeMap<Position, Arc<Event>>,
    under_way: Option<(u64, Causes)>,
    /// Lanes whose next event may be done or differ.
    decided: BTreeSet<Key>,
    /// Events that differ, and that an administrator wants delivered.
    retried: BTreeMap<Key, Position>,
}

impl Matching {
    pub(super) fn of(moves: Option<Vec<Move>>) -> Self {
        Self { moves, ..Self::default() }
    }

    pub(super) fn awaits(&self, look_up: u64) -> bool {
        self.under_way.as_ref().is_some_and(|(id, _)| *id == look_up)
    }

    fn moves_to<'a>(&'a self, event: &'a Event) -> impl Iterator<Item = &'a Move> {
        self.moves.iter().flatten().filter(|it| it.new == event.event_type)
    }

    /// No old type's event after this was ended.
    fn until(&self) -> Position {
        self.moves.iter().flatten().map(|it| it.until).max().unwrap_or_default()
    }

    fn verdict(&self, event: &Event, causes: &Causes) -> MoveVerdict {
        let Some(cause) = causes.cause_of(event) else { return MoveVerdict::Due };
        let news = cause.led_to(&event.event_type);
        let mut verdict = MoveVerdict::Due;
        for Move { new, old, since, .. } in self.moves_to(event) {
            let olds = cause.led_to(old);
            let is_done = |old: &Position| old <= since || causes.ended.contains(old);
            match news.iter().position(|it| *it == event.position).filter(|_| olds.len() == news.len()) {
                Some(place) if is_done(&olds[place]) => return MoveVerdict::Done,
                None if olds.iter().any(is_done) && self.retried.get(&event.key) != Some(&event.position) => {
                    verdict = MoveVerdict::Differs(format!("{UNMATCHED}{}", cause.difference(old, new)).into());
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
        self.pending.get(self.open.len()).is_some_and(|next| next.verdict != MoveVerdict::Due)
    }
}

impl Bus {
    /// Looks at the last `count` events of a lane, which have just entered it.
    pub(in crate::bus) fn match_arrived(&mut self, name: &ServiceName, key: &Key, count: usize) {
        let Some(matching) = self.moves.matching.get_mut(name) else { return };
        let Some(lane) = self.services.existing_mut(name).and_then(|it| it.lanes.existing_mut(key)) else { return };
        let forgets = self.config.planted.is(Bug::MoveForgetsLateEvents);
        for Pending { event, verdict, .. } in lane.pending.iter_mut().rev().take(count) {
            let Some(cause) = &event.causation else { continue };
            // Long after a move, nearly every cause is recent, and needs no look-up.
            let begun = if forgets { Some(&*event) } else { self.knowledge.event(cause) };
            let may_be_done = |it: &Move| begun.is_none_or(|begun| begun.position <= it.until);
            if matching.moves.is_none() || matching.moves_to(event).any(may_be_done) {
                *verdict = MoveVerdict::Unknown;
                matching.unknown.insert(event.position, Arc::clone(event));
            }
        }
    }

    /// A lane has come to an event that is not due.
    pub(in crate::bus) fn match_next(&mut self, name: &ServiceName, key: &Key) {
        if let Some(matching) = self.moves.matching.existing_mut(name) {
            matching.decided.insert(key.clone());
        }
    }

    /// A lane that was parked for this reason is retried at this event.
    pub(in crate::bus) fn match_retried(&mut self, name: &ServiceName, event: &Event, reason: Option<&str>) {
        if let (Some(matching), Some(service)) = (self.moves.matching.get_mut(name), self.services.existing(name))
            && reason.is_some_and(|reason| reason.starts_with(UNMATCHED))
        {
            matching.retried.retain(|key, _| service.lanes.contains_key(key));
            matching.retried.insert(event.key.clone(), event.position);
        }
    }

    /// Ends what is done, and asks about what is unknown.
    pub(in crate::bus) fn match_on(&mut self) {
        for name in self.moves.matching.keys().cloned().collect::<Vec<_>>() {
            while self.gather.commit.completions.len() < self.config.limits.commit_events_max
                && let Some(key) = self.moves.matching.existing_mut(&name).and_then(|it| it.decided.pop_first())
            {
                self.end_matched(&name, &key);
            }
            self.ask_about_unknown(&name);
        }
    }

    fn end_matched(&mut self, name: &ServiceName, key: &Key) {
        // The lane may have spilled. With deliveries open, it comes here again when they end.
        let lane = self.services.existing(name).and_then(|it| it.lanes.get(key)).filter(|it| it.open.is_empty());
        let Some(Pending { event, verdict, .. }) = lane.and_then(|lane| lane.pending.front()).cloned() else { return };
        match verdict {
            MoveVerdict::Done => {
                let ending = Ending { instance: Some(InstanceName::of(MOVED_BY)), ..Ending::skipped() };
                self.ended(name, key, event.position, ending);
            }
            MoveVerdict::Differs(reason) => self.park(name, key, &reason),
            MoveVerdict::Due | MoveVerdict::Unknown => {}
        }
    }

    fn ask_about_unknown(&mut self, name: &ServiceName) {
        let Some(matching) = self.moves.matching.existing_mut(name) else { return };
        // The store knows all completions of the old type only when the move is durable.
        let is_ready = matching.moves.is_some() && matching.until() < self.knowledge.durable;
        if !is_ready || matching.unknown.is_empty() || matching.under_way.is_some() {
            return;
        }
        let events = std::iter::from_fn(|| matching.unknown.pop_first()).take(EVENTS_MAX).map(|(_, event)| event);
        let (causes, look_up) = Causes::of(events.collect());
        let id = self.look_up_causes(look_up);
        if let Some(matching) = self.moves.matching.existing_mut(name) {
            matching.under_way = Some((id, causes));
        }
    }

    pub(super) fn matching_found(&mut self, name: &ServiceName, found: &Found) {
        let Some(matching) = self.moves.matching.existing_mut(name) else { return };
        let Some((_, mut causes)) = matching.under_way.take() else { return };
        if let Some(next) = causes.found(found, self.services.keys(), name, matching.until()) {
            let id = self.look_up_causes(next);
            if let Some(matching) = self.moves.matching.existing_mut(name) {
                matching.under_way = Some((id, causes));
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

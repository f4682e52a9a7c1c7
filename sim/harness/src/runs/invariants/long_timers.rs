//! Finds the timers that an id waits for, and that are longer than its `within`. On a real log each such id would be stuck.
//!
//! * The id must be unsatisfied continuously from the commit that sets the timer.
//! * A timer that fires counts if the id's next step is the timer's event, or is caused by it. It does not count if other work for
//!   its key or correlation was pending, since it may have come first only because of a fault.
//! * A cancelled timer counts if a step of the id cancelled it, on a key that no other id uses. It does not count if that key also
//!   had a shorter timer, or if a step of `waits_after` may still have been to come. Nor does it if other work was pending,
//!   for which the id may have been open instead.
//! * Only a timer's own delay counts. For a timer with a fixed time, that is known only until a fault may have moved a clock.
//!
//! A run is judged at rest only once. So a run with a long timer is folded again here, commit by commit.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use dacapo_core::{
    Event, EventType, Key, Position, WallTime,
    timer::{CANCELLED, Change, ID_PREFIX, SetTimer, TimerId},
    underway,
};
use dacapo_properties::log::{Entry, Log};
use dacapo_service::invariants::{Declaration, Evaluator, InMemory};
use serde::{Deserialize, Serialize};

use crate::runs::engine::panics;

/// A timer that an id has waited for. Timers are ordered by their delay.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct LongTimer {
    delay: Duration,
    event_type: EventType,
    within: Duration,
}

impl LongTimer {
    /// The durations are in seconds, as `within` is written.
    pub(super) fn warning(&self, declaration: &str) -> String {
        let (delay, within, event_type) = (self.delay.as_secs_f64(), self.within.as_secs_f64(), &self.event_type);
        format!(
            "`{declaration}` has a `within` of {within} s, but its ids may wait {delay} s for the timer {event_type}, so \
             `dacapo check` would call them stuck; raise `within` above {delay} s, or shorten the timer"
        )
    }
}

/// The timers of one run.
#[derive(Default)]
pub(super) struct RunTimers {
    /// The step of the run in which its first fault began.
    first_fault: Option<u64>,
    /// The timers that may count, judged by the rules that need no id.
    candidates: Vec<Timer>,
    /// The events of the run. They are stored only if there is a candidate.
    log: Vec<LoggedEvent>,
}

/// One timer, from the event that sets it.
#[derive(Clone)]
struct Timer {
    key: Key,
    event_type: EventType,
    delay: Option<Duration>,
    set_at: Position,
    ended: Option<(Position, Ending)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    Fired,
    Cancelled,
    Replaced,
}

struct LoggedEvent {
    event: Arc<Event>,
    /// The step of the run in which it became durable.
    commit: u64,
    cause: Option<Position>,
}

/// The steps of each id, as one declaration sees the log.
#[derive(Default)]
struct Histories {
    steps: BTreeMap<String, Vec<Step>>,
    ids_of_key: BTreeMap<Key, BTreeSet<String>>,
}

/// An event of an id.
struct Step {
    position: Position,
    commit: u64,
    /// If the id was unsatisfied before this commit, the commit at which it became so.
    unsatisfied_from: Option<u64>,
}

impl RunTimers {
    pub(super) fn note_fault(&mut self, step: u64) {
        self.first_fault.get_or_insert(step);
    }

    /// Collects the candidates from the log at the end of the run.
    pub(super) fn read(&mut self, log: &Log, declarations: &[Declaration]) {
        let Some(shortest_within) = declarations.iter().filter_map(|it| it.within).min() else { return };
        let timers = self.timers_in(log);
        for timer in timers.iter().filter(|timer| timer.delay > Some(shortest_within)) {
            let Some((position, ending)) = timer.ended else { continue };
            let may_count = match ending {
                Ending::Fired => true,
                Ending::Cancelled => !timers.iter().any(|other| other.is_shorter_beside(timer)),
                Ending::Replaced => false,
            };
            if may_count && log.at(position).is_some_and(|end| !overtakes_work(log, end)) {
                self.candidates.push(timer.clone());
            }
        }
        if self.candidates.is_empty() {
            return;
        }
        for Entry { event, durable } in log.entries() {
            let cause = event.causation.as_ref().and_then(|id| log.position_of(id));
            self.log.push(LoggedEvent { event: Arc::clone(event), commit: durable.step, cause });
        }
    }

    /// The longest timer that counts for a declaration. This calls the declaration's functions again.
    pub(super) fn longest_for(&self, declaration: &Declaration) -> Option<LongTimer> {
        let within = declaration.within?;
        let (mut histories, mut longest) = (None, None);
        for timer in &self.candidates {
            let (Some(delay), Some((end, ending))) = (timer.delay.filter(|it| *it > within), timer.ended) else {
                continue;
            };
            let histories = histories.get_or_insert_with(|| self.histories(declaration));
            let counts = if ending == Ending::Fired {
                histories.steps.values().any(|steps| self.firing_takes_next_step(timer, end, steps))
            } else {
                histories.only_id_of(&timer.key).is_some_and(|steps| self.step_cancels(declaration, timer, end, steps))
            };
            if counts {
                longest = longest.max(Some(LongTimer { delay, event_type: timer.event_type.clone(), within }));
            }
        }
        longest
    }

    fn timers_in(&self, log: &Log) -> Vec<Timer> {
        let (mut timers, mut waiting) = (Vec::<Timer>::new(), BTreeMap::<TimerId, usize>::new());
        for Entry { event, durable } in log.entries() {
            let Some(change) = Change::of(event) else { continue };
            if let Some(index) = waiting.remove(&change.timer) {
                timers[index].ended = Some((event.position, Ending::by(event)));
            }
            if let Some(set) = change.due.and_then(|_| SetTimer::read(&event.event_type, &event.data)) {
                let are_clocks_right = self.first_fault.is_none_or(|fault| durable.step < fault);
                let delay = delay_of(&set, event.time, are_clocks_right);
                waiting.insert(change.timer, timers.len());
                let (key, set_at) = (event.key.clone(), event.position);
                timers.push(Timer { key, event_type: set.event_type, delay, set_at, ended: None });
            }
        }
        timers
    }

    fn histories(&self, declaration: &Declaration) -> Histories {
        let (mut evaluator, mut memory) = (Evaluator::of_run(declaration.clone().into()), InMemory::default());
        let mut histories = Histories::default();
        // For each unsatisfied id, the moment from which `within` counts, and the commit of that moment.
        let mut unsatisfied = BTreeMap::<String, (WallTime, u64)>::new();
        for events in self.log.chunk_by(|one, next| one.commit == next.commit) {
            let (commit, mut changed) = (events[0].commit, BTreeSet::new());
            for LoggedEvent { event, .. } in events {
                for notice in quietly(|| evaluator.observe(&mut memory, event)) {
                    let unsatisfied_from = unsatisfied.get(&notice.id).map(|(_, from)| *from);
                    let step = Step { position: event.position, commit, unsatisfied_from };
                    histories.steps.entry(notice.id.clone()).or_default().push(step);
                    histories.ids_of_key.entry(event.key.clone()).or_default().insert(notice.id.clone());
                    changed.insert(notice.id);
                }
            }
            quietly(|| evaluator.settle(&mut memory));
            for id in changed {
                let previous = unsatisfied.remove(&id);
                // The evaluator has only this declaration, so its index is 0.
                let Some(entry) = memory.entries.get(&(0, id.clone())) else { continue };
                let Some(since) = entry.unsatisfied.as_ref().map(|it| it.since) else { continue };
                unsatisfied.insert(id, previous.filter(|(previous, _)| *previous == since).unwrap_or((since, commit)));
            }
        }
        histories
    }

    /// Whether the id has waited for the timer, and its next step is the event at `fired`, or is caused by it.
    fn firing_takes_next_step(&self, timer: &Timer, fired: Position, steps: &[Step]) -> bool {
        let Some(next) = steps.iter().find(|step| step.position >= fired) else { return false };
        let mut causes = std::iter::successors(Some(next.position), |at| self.at(*at).cause.filter(|it| it < at));
        self.has_waited_for(timer, next) && causes.any(|cause| cause == fired)
    }

    /// Whether a step of the id that has waited for the timer is in the commit of the cancellation, or is its cause.
    fn step_cancels(&self, declaration: &Declaration, timer: &Timer, cancelled: Position, steps: &[Step]) -> bool {
        let LoggedEvent { commit, cause, .. } = self.at(cancelled);
        let can_rest_midway = declaration.steps().is_some_and(|it| !it.waits_after.is_empty());
        for step in steps.iter().filter(|step| step.commit == *commit || Some(step.position) == *cause) {
            // If the id became unsatisfied after its first commit, it was satisfied in between: it has had its rest.
            let has_rested = step.unsatisfied_from > Some(steps[0].commit);
            if self.has_waited_for(timer, step) && (has_rested || !can_rest_midway) {
                return true;
            }
        }
        false
    }

    /// Whether the id was unsatisfied from the setting of the timer until this step.
    fn has_waited_for(&self, timer: &Timer, step: &Step) -> bool {
        let set_in = self.at(timer.set_at).commit;
        step.unsatisfied_from.is_some_and(|from| (from..step.commit).contains(&set_in))
    }

    fn at(&self, position: Position) -> &LoggedEvent {
        &self.log[position.0 as usize - 1]
    }
}

impl Timer {
    /// Whether this timer is shorter than `other`, has the same key, and waited at the same time. An unknown delay counts as shorter.
    fn is_shorter_beside(&self, other: &Self) -> bool {
        let ends_before = |one: &Self, next: &Self| one.ended.is_some_and(|(end, _)| end <= next.set_at);
        let overlaps = !ends_before(self, other) && !ends_before(other, self);
        self.key == other.key && self.delay < other.delay && overlaps
    }
}

impl Ending {
    fn by(event: &Event) -> Self {
        if event.id.as_str().starts_with(ID_PREFIX) {
            Self::Fired
        } else if event.event_type.as_str() == CANCELLED {
            Self::Cancelled
        } else {
            Self::Replaced
        }
    }
}

impl Histories {
    /// The steps of the id that uses this key, if only one id does.
    fn only_id_of(&self, key: &Key) -> Option<&[Step]> {
        let ids = self.ids_of_key.get(key).filter(|ids| ids.len() == 1)?;
        Some(&self.steps[ids.first()?])
    }
}

/// A timer's delay, if it is known. A fixed time was computed just before its commit, so its delay is rounded to seconds.
fn delay_of(set: &SetTimer, committed: WallTime, are_clocks_right: bool) -> Option<Duration> {
    let delay = set.due(committed).since(committed);
    // A fixed time is the same whenever the timer is committed.
    let has_fixed_time = set.due(WallTime(0)) == set.due(WallTime(1));
    if !has_fixed_time {
        return Some(delay);
    }
    are_clocks_right.then(|| Duration::from_secs((delay + Duration::from_millis(500)).as_secs()))
}

/// Whether a delivery or a call for the timer's key or correlation was pending when the timer ended, other than the cause of that.
fn overtakes_work(log: &Log, end: &Entry) -> bool {
    let is_related = |event: &Event| event.key == end.event.key || event.correlation == end.event.correlation;
    let is_cause = |event: &Event| end.event.causation.as_ref() == Some(&event.id);
    // A cancellation is written together with the step that brings it about.
    let is_cancelled = Ending::by(&end.event) == Ending::Cancelled;
    let is_earlier = |it: &&Entry| {
        if is_cancelled { it.durable.step < end.durable.step } else { it.event.position < end.event.position }
    };
    let earlier = log.entries().iter().take_while(is_earlier).map(|entry| &*entry.event);
    for event in earlier.filter(|event| is_related(event) && !is_cause(event)) {
        for (_, service) in log.services().filter(|(_, service)| service.takes(event)) {
            if service.done(event.position).is_none_or(|done| done.durable.step >= end.durable.step) {
                return true;
            }
        }
    }
    false
}

/// Calls declared functions again without reporting their output or panics, which were reported when they first ran.
fn quietly<T>(call: impl FnOnce() -> T) -> T {
    underway::repeating(|| panics::unwatched(call))
}

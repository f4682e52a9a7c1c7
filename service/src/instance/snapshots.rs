//! Makes a run read all its states at one position of the log, so that it never sees half a commit.
//!
//! The bus checks the guards of a run that commits. Nothing checks a GET, a failure, or a read without a guard. So:
//!
//! * A state holds from its last folded event up to the position at which the bus has reported its head. Such a position is
//!   always the end of a commit. A run counts if all its states hold at one of them.
//! * Otherwise it gets a *snapshot*, and its states are read again. The first reply fixes the snapshot's position. A state that
//!   goes beyond that position leaves a copy in the snapshot, so no later write makes the run wait again.
//! * A snapshot watches only the keys that its run has read, since a copy of a large state is costly. If the run then reads
//!   another key, which is already beyond the position, a second snapshot watches all keys.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use dacapo_core::{Event, Key, Position, planted::Bug};

use super::{
    AnyInstance, Waiter,
    context::HandlerRun,
    states::{Entry, Moment, States},
};

/// A run that must fetch more states than this gets its snapshot at once. For fewer, a second round is unlikely and cheap.
const KEYS_WITHOUT_SNAPSHOT_MAX: usize = 4;

/// What the bus will check of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BusCheck {
    /// The run commits, with guards on all that it has not exempted.
    Guards,
    Nothing,
}

/// The snapshots of the open requests and deliveries.
#[derive(Clone, Default)]
pub(super) struct Snapshots {
    open: BTreeMap<Waiter, Snapshot>,
}

#[derive(Clone)]
pub(super) struct Snapshot {
    began: Moment,
    /// The greatest position that was known at the beginning. The snapshot's position is not before it.
    floor: Position,
    position: Option<Position>,
    /// `None` stands for all keys.
    watched: Option<BTreeSet<Key>>,
    copies: BTreeMap<Key, StateCopy>,
}

#[derive(Clone)]
struct StateCopy {
    entry: Entry,
    /// The events that were folded after the copy was made, while the position was not fixed.
    later: Vec<Event>,
}

impl Snapshot {
    /// Returns the state that a key had at the snapshot's position, if it has changed since.
    pub(super) fn copy_of(&self, key: &Key) -> Option<&Entry> {
        self.copies.get(key).filter(|_| self.position.is_some()).map(|copy| &copy.entry)
    }
}

impl Snapshots {
    pub(super) fn of(&self, waiter: Waiter) -> Option<&Snapshot> {
        self.open.get(&waiter)
    }

    pub(super) fn close(&mut self, waiter: Waiter) {
        self.open.remove(&waiter);
    }

    pub(super) fn waiters(&self) -> impl Iterator<Item = Waiter> {
        self.open.keys().copied()
    }

    /// Copies a state for each snapshot that would lose it when `event` is folded.
    pub(super) fn copy_before(&mut self, event: &Event, states: &mut States) {
        for snapshot in self.open.values_mut() {
            let is_watched = snapshot.watched.as_ref().is_none_or(|keys| keys.contains(&event.key));
            if !is_watched || event.position <= snapshot.position.unwrap_or(snapshot.floor) {
                continue;
            }
            let copy = snapshot
                .copies
                .entry(event.key.clone())
                .or_insert_with(|| StateCopy { entry: states.get_or_create(&event.key).clone(), later: Vec::new() });
            match snapshot.position {
                Some(position) => copy.entry.hold_at(position, snapshot.began),
                None => copy.later.push(event.clone()),
            }
        }
    }
}

impl AnyInstance {
    /// Returns a state as the present step sees it.
    pub(super) fn visible_entry(&self, key: &Key) -> Option<&Entry> {
        self.step_snapshot().and_then(|snapshot| snapshot.copy_of(key)).or_else(|| self.states.get(key))
    }

    pub(super) fn step_snapshot(&self) -> Option<&Snapshot> {
        self.snapshots.of(self.step.waiter?)
    }

    /// Fixes the position of the snapshots that began before a read was sent, which has found the log's end there.
    pub(super) fn fix_snapshots(&mut self, position: Position, asked: Moment) {
        let mut snapshots = std::mem::take(&mut self.snapshots);
        for snapshot in snapshots.open.values_mut() {
            if snapshot.position.is_none() && snapshot.began.input <= asked.input {
                snapshot.position = Some(position);
                snapshot.copies.retain(|_, copy| self.bring_to(copy, position, snapshot.began));
            }
        }
        self.snapshots = snapshots;
    }

    /// Folds a copy up to `position`. Returns whether it is of use, because the state in memory is beyond that.
    fn bring_to(&mut self, copy: &mut StateCopy, position: Position, began: Moment) -> bool {
        let later = std::mem::take(&mut copy.later);
        if later.iter().all(|event| event.position <= position) {
            return false;
        }
        // A state that was dropped meanwhile has brought some events twice.
        for event in later.iter().filter(|event| event.position <= position) {
            if event.version > copy.entry.version {
                let formed = self.check_not_dropped(event).and_then(|()| self.convert(event));
                if copy.entry.fold(&*self.service, event, formed.as_deref(), self.panics).is_none() {
                    return false;
                }
            }
        }
        copy.entry.hold_at(position, began);
        true
    }

    /// Returns the states that must be fetched before this run of the present step counts. `left_out` need not agree with them.
    pub(super) fn unconfirmed(&mut self, ran: &HandlerRun, check: BusCheck, left_out: Option<&Key>) -> BTreeSet<Key> {
        if ran.is_at_view || (check == BusCheck::Guards && ran.exempt.is_empty()) {
            return BTreeSet::new();
        }
        let is_unchecked = |key: &Key| check == BusCheck::Nothing || ran.exempt.contains(key);
        // With `state_fresh_for`, the user has chosen not to ask the bus. It never counts for what is committed.
        let window = if check == BusCheck::Guards { Duration::ZERO } else { self.config.state_fresh_for };
        let mut stale = BTreeSet::new();
        let (mut holds_from, mut holds_until) = (Position::ZERO, Position(u64::MAX));
        for key in ran.reads.keys().filter(|key| Some(*key) != left_out) {
            let Some(entry) = self.visible_entry(key) else { continue };
            holds_from = holds_from.max(entry.folded_at);
            if is_unchecked(key) {
                holds_until = holds_until.min(entry.reported_at);
                stale.extend((!entry.is_fresh(self.step.arrival, window)).then(|| key.clone()));
            }
        }
        let may_be_torn = !window.is_zero() || self.config.planted.is(Bug::TornRead);
        let needs_no_snapshot = if stale.is_empty() {
            holds_from <= holds_until
        } else {
            stale.len() <= KEYS_WITHOUT_SNAPSHOT_MAX && self.step_snapshot().is_none()
        };
        if may_be_torn || needs_no_snapshot {
            return stale;
        }
        let position = self.watch(ran, holds_from);
        let lacks_position = |key: &&Key| {
            let reported_at = self.visible_entry(key).map(|entry| entry.reported_at);
            position.is_none() || reported_at < position
        };
        let unchecked = ran.reads.keys().filter(|key| Some(*key) != left_out && is_unchecked(key));
        stale.extend(unchecked.filter(lacks_position).cloned());
        stale
    }

    /// Gives the present step a snapshot that watches what `ran` has read, and is not before `holds_from`.
    /// Returns its position, if that is fixed.
    fn watch(&mut self, ran: &HandlerRun, holds_from: Position) -> Option<Position> {
        let begin = |watched| Snapshot {
            began: Moment { input: self.input, at: self.now.monotonic },
            floor: self.identity.position(),
            position: None,
            watched,
            copies: BTreeMap::new(),
        };
        let snapshot = self.snapshots.open.entry(self.step.waiter?).or_insert_with(|| begin(Some(BTreeSet::new())));
        if snapshot.position.is_some_and(|position| position < holds_from) {
            *snapshot = begin(None);
        }
        if let Some(watched) = &mut snapshot.watched {
            watched.extend(ran.reads.keys().cloned());
        }
        snapshot.position
    }

    /// Ends the snapshot of the present step, unless its next run needs it. No fetch changes a copy, so none may be `missing`.
    pub(super) fn close_snapshot_unless_needed(&mut self, missing: &BTreeSet<Key>) {
        if let (Some(waiter), Some(snapshot)) = (self.step.waiter, self.step_snapshot())
            && (missing.is_empty() || missing.iter().any(|key| snapshot.copy_of(key).is_some()))
        {
            self.snapshots.close(waiter);
        }
    }
}

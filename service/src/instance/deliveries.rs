//! Open deliveries: the events that the bus has given this instance to handle, and the progress of each.
//!
//! Only the first delivery of a lane is handled. Those behind it wait until it has ended. A delivery is *decided* once its
//! completion is sent. If the connection ends before the reply, the completion is sent again on the next one, and the log says
//! what became of it. If it gets no reply on a live connection, it is sent again there: either it or its reply was lost,
//! and the rest of its lane would wait for ever.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{
    Event, Key, Position, Timestamp, Version,
    wire::{Complete, Head, Token},
};

use super::{Waiter, states::Moment};

#[derive(Debug, Clone)]
pub(super) struct Delivery {
    pub(super) token: Token,
    /// The key's last earlier version that is of the service's types. An older state lacks events.
    pub(super) previous: Version,
    pub(super) event: Arc<Event>,
    /// When the delivery arrived.
    pub(super) arrived: Moment,
    /// When its deadline must be extended at the bus, or, once it is decided, when its completion is sent again.
    pub(super) wake_at: Timestamp,
    /// The completion that was sent and has no reply yet. It is `None` while the event is being handled.
    pub(super) decided: Option<Complete>,
    /// Whether its session has ended, so that only the reply to its completion is still needed.
    pub(super) is_orphan: bool,
    /// A person was forgotten after it was decided. The completion may hold their values, so it is not sent again.
    pub(super) predates_forgetting: bool,
    /// The heads that a conflict has reported. The states must reach them before the event is handled again.
    pub(super) heads: Vec<Head>,
    /// The keys whose states its last run has read or lacked.
    pub(super) needs: BTreeSet<Key>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Deliveries {
    open: BTreeMap<Position, Delivery>,
    lanes: BTreeMap<Key, BTreeSet<Position>>,
    decided: usize,
    /// The deliveries that are first in their lanes, and wait until completions get their replies.
    held: BTreeSet<Position>,
    /// The deliveries whose handler waits for something outside the instance.
    pub(super) deferred: BTreeSet<Position>,
    /// The deliveries that have ended since the last run, and whose keys are therefore free for others.
    pub(super) released: Vec<Waiter>,
}

impl Deliveries {
    pub(super) fn get(&self, position: Position) -> Option<&Delivery> {
        self.open.get(&position)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Position, &Delivery)> {
        self.open.iter()
    }

    pub(super) fn decided(&self) -> usize {
        self.decided
    }

    /// Deliveries that are not answered yet: those that the bus counts against the credit.
    pub(super) fn unanswered(&self) -> usize {
        self.open.len() - self.decided
    }

    pub(super) fn insert(&mut self, delivery: Delivery) {
        let position = delivery.event.position;
        self.end(position);
        self.lanes.entry(delivery.event.key.clone()).or_default().insert(position);
        self.open.insert(position, delivery);
    }

    pub(super) fn end(&mut self, position: Position) -> Option<Delivery> {
        let ended = self.open.remove(&position)?;
        self.released.push(Waiter::Delivery(position));
        self.held.remove(&position);
        self.deferred.remove(&position);
        self.decided -= usize::from(ended.decided.is_some());
        if let Some(lane) = self.lanes.get_mut(&ended.event.key) {
            lane.remove(&position);
            if lane.is_empty() {
                self.lanes.remove(&ended.event.key);
            }
        }
        Some(ended)
    }

    pub(super) fn decide(&mut self, position: Position, complete: Complete, ask_at: Timestamp) {
        if let Some(delivery) = self.open.get_mut(&position) {
            delivery.wake_at = ask_at;
            self.decided += usize::from(delivery.decided.replace(complete).is_none());
        }
    }

    /// Reopens a decided delivery, to be handled again on newer states. Returns its previous completion.
    pub(super) fn reopen(&mut self, position: Position, heads: Vec<Head>) -> Option<Complete> {
        let delivery = self.open.get_mut(&position)?;
        let previous = delivery.decided.take()?;
        self.decided -= 1;
        delivery.heads = heads;
        delivery.predates_forgetting = false;
        Some(previous)
    }

    pub(super) fn get_mut(&mut self, position: Position) -> Option<&mut Delivery> {
        self.open.get_mut(&position)
    }

    pub(super) fn first_of(&self, key: &Key) -> Option<Position> {
        self.lanes.get(key)?.first().copied()
    }

    /// Withdraws what was delivered behind `ended` on its lane to the same owner. The bus delivers it again after `ended`.
    pub(super) fn withdraw_behind(&mut self, ended: &Delivery) {
        let epoch = |token: Token| (token.term, token.session, token.epoch);
        let behind: Vec<Position> = self.lanes.get(&ended.event.key).map_or_else(Vec::new, |lane| {
            lane.range(ended.event.position..)
                .copied()
                .filter(|position| epoch(self.open[position].token) == epoch(ended.token))
                .collect()
        });
        for position in behind {
            self.end(position);
        }
    }

    pub(super) fn defer(&mut self, position: Position) {
        self.deferred.insert(position);
    }

    pub(super) fn hold(&mut self, position: Position) {
        self.held.insert(position);
    }

    pub(super) fn release_held(&mut self) -> impl Iterator<Item = Waiter> + use<> {
        std::mem::take(&mut self.held).into_iter().map(Waiter::Delivery)
    }

    /// Ends the undecided deliveries of a lost session. The bus delivers them again with a new token, here or elsewhere.
    pub(super) fn lose_session(&mut self) {
        let undecided: Vec<Position> =
            self.open.iter().filter(|(_, open)| open.decided.is_none()).map(|(position, _)| *position).collect();
        for position in undecided {
            self.end(position);
        }
        self.open.values_mut().for_each(|delivery| delivery.is_orphan = true);
    }

    pub(super) fn mark_forgetting(&mut self) {
        self.open.values_mut().for_each(|open| open.predates_forgetting = open.decided.is_some());
    }

    /// Drops the decided deliveries that may depend on forgotten values, or on something for which `is_known` is false.
    pub(super) fn retain_decided(&mut self, is_known: impl Fn(&Complete) -> bool) {
        let is_unknown = |open: &Delivery| {
            open.predates_forgetting || open.decided.as_ref().is_some_and(|complete| !is_known(complete))
        };
        let dropped: Vec<Position> =
            self.open.iter().filter(|(_, open)| is_unknown(open)).map(|(position, _)| *position).collect();
        for position in dropped {
            self.end(position);
        }
    }

    /// Returns the earliest time at which a delivery must be extended, or its completion sent again.
    pub(super) fn due(&self) -> Option<Timestamp> {
        self.open.values().map(|open| open.wake_at).min()
    }

    pub(super) fn check_invariants(&self) {
        assert_eq!(self.decided, self.open.values().filter(|open| open.decided.is_some()).count());
        assert_eq!(self.open.len(), self.lanes.values().map(BTreeSet::len).sum::<usize>());
        for (position, delivery) in &self.open {
            assert!(self.lanes.get(&delivery.event.key).is_some_and(|lane| lane.contains(position)));
            assert!(!delivery.is_orphan || delivery.decided.is_some(), "{position} outlived its session");
        }
        assert!(self.held.union(&self.deferred).all(|position| self.open.contains_key(position)));
    }
}

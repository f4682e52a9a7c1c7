//! Fair delivery: lanes get their turns in the order in which they began to wait.
//!
//! A lane that can deliver waits in a *line*: its owner's, or the service's line of lanes without an owner. All lines of a
//! service draw their tickets from one counter. An instance with credit serves the lowest ticket that it may serve. A turn
//! opens at most `lane_open_max` deliveries, and a lane that wants more draws a new ticket. So while a lane waits, each
//! other lane has at most one turn at that instance.

use std::collections::VecDeque;

use crate::names::Key;

/// A lane's rank among all lines of a service. Lower tickets are served first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket(u64);

impl Ticket {
    /// The next ticket of this counter.
    pub(super) fn draw(&mut self) -> Self {
        self.0 += 1;
        *self
    }
}

/// Lanes that wait for a turn, by their tickets.
#[derive(Debug, Clone, Default)]
pub(super) struct Line(VecDeque<(Ticket, Key)>);

impl Line {
    pub(super) fn join(&mut self, ticket: Ticket, key: Key) {
        if self.0.back().is_none_or(|(last, _)| *last < ticket) {
            self.0.push_back((ticket, key));
        } else {
            self.0.insert(self.count_before(ticket), (ticket, key));
        }
    }

    pub(super) fn pop(&mut self) -> Option<(Ticket, Key)> {
        self.0.pop_front()
    }

    /// Whether neither line is empty, and the first lane of this one has waited longer.
    pub(super) fn is_ahead_of(&self, other: &Self) -> bool {
        self.0.front().zip(other.0.front()).is_some_and(|((own, _), (theirs, _))| own < theirs)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.0.iter().map(|(_, key)| key)
    }

    /// Its lanes, each with the number of lanes in `other` that are ahead of it. The digest uses that instead of tickets.
    pub(super) fn ranked_in(&self, other: &Self) -> Vec<(&Key, usize)> {
        self.0.iter().map(|(ticket, key)| (key, other.count_before(*ticket))).collect()
    }

    pub(super) fn retain(&mut self, stays: impl Fn(&Key) -> bool) {
        self.0.retain(|(_, key)| stays(key));
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    fn count_before(&self, ticket: Ticket) -> usize {
        self.0.partition_point(|(own, _)| *own < ticket)
    }
}

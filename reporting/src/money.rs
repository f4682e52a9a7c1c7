//! Tracing money: where the money of an account went, or where it came from.
//!
//! Forwards, the traced money is assumed to leave each account first, so the amount shown for a transfer is an upper
//! bound. Backwards, every earlier transfer into an account is included.
//!
//! The events of all accounts are visited in the order of the log. So a trace that stops at its limit is complete up to there.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{
    Event, Key, Position,
    store::{Query, StoreError},
};
use dacapo_picture::declared::{Declared, Flow};

use crate::log::Log;

/// How many events of one account are read at once.
const ACCOUNT_PAGE: usize = 50;
/// At most this many effects of one cause are searched for the transfer.
pub(crate) const SIBLINGS_MAX: usize = 64;

/// The direction in which money is traced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    /// Where it went.
    Forwards,
    /// Where it came from.
    Backwards,
}

/// Where to begin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Start {
    /// The account.
    pub(crate) account: String,
    /// After this position (forwards), or before it (backwards).
    pub(crate) at: Position,
    /// The amount to trace. `None` means everything.
    pub(crate) amount: Option<u64>,
}

/// A move of money.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Move {
    /// The event that moved it.
    pub(crate) event: Arc<Event>,
    /// What moved.
    pub(crate) flow: Flow,
    /// At most this much of it is the traced money. `None` if that is not known.
    pub(crate) traced: Option<u64>,
}

/// Where money went, or came from.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Trail {
    /// In order of position.
    pub(crate) moves: Vec<Move>,
    /// The first position that was not visited, if the search has reached its limit.
    pub(crate) stopped_at: Option<Position>,
    /// The accounts that have events from there on.
    pub(crate) unread: BTreeSet<String>,
}

/// Traces money from `start` in the given direction. It stops when it has read `limit` events.
pub(crate) fn follow(
    log: &mut Log,
    declared: &Declared,
    start: &Start,
    way: Way,
    limit: usize,
) -> Result<Trail, StoreError> {
    let mut search = Search::new(log, declared, way);
    search.add_account(&start.account, start.at)?;
    search.traced.insert(start.account.clone(), start.amount.unwrap_or(u64::MAX));
    search.finish(limit)
}

/// Follows the money of these payments forwards. They are part of the trail.
pub(crate) fn follow_payments(
    log: &mut Log,
    declared: &Declared,
    payments: &[Arc<Event>],
    limit: usize,
) -> Result<Trail, StoreError> {
    let mut search = Search::new(log, declared, Way::Forwards);
    search.starts = payments.iter().map(|event| event.position).collect();
    search.queue = payments.iter().map(|event| (event.position.0, Arc::clone(event))).collect();
    search.finish(limit)
}

/// Returns the money that an event moves or books, with the event that names both accounts: this one, its cause, or a
/// sibling. If no event names both, one end of the flow is missing.
pub(crate) fn find_transfer(
    log: &mut Log,
    declared: &Declared,
    event: &Arc<Event>,
) -> Result<Option<(Arc<Event>, Flow)>, StoreError> {
    if let Some(flow) = declared.flow(event) {
        return Ok(Some((Arc::clone(event), flow)));
    }
    let (Some(change), Some(account)) = (declared.change(event), declared.account(&event.key)) else { return Ok(None) };
    // The event books a change of one account. It is negative if money leaves.
    let (amount, account) = (change.unsigned_abs() as u64, Some(account.to_owned()));
    let mut nearby = if let Some(cause) = &event.causation {
        log.effects(cause, SIBLINGS_MAX)?.0.into_iter().chain(log.event(cause)?).collect()
    } else {
        let cursor = Some(Position(event.position.0.saturating_sub(SIBLINGS_MAX as u64)));
        let correlation = Some(event.correlation.clone());
        log.ask(&Query { cursor, correlation, limit: 2 * SIBLINGS_MAX, ..Query::default() })?.events
    };
    nearby.sort_by_key(|other| other.position);
    // Of several equal bookings, the first belongs to the first such transfer, and so on.
    let is_alike = |other: &&Arc<Event>| {
        other.key == event.key && declared.change(other) == Some(change) && declared.flow(other).is_none()
    };
    let rank = nearby.iter().filter(|other| other.position < event.position).filter(is_alike).count();
    let transfers = nearby.iter().filter_map(|other| Some((Arc::clone(other), declared.flow(other)?)));
    let mut fitting = transfers.filter(|(_, flow)| {
        let (own, other) = if change < 0 { (&flow.from, &flow.to) } else { (&flow.to, &flow.from) };
        flow.amount == amount && *own == account && other.is_some()
    });
    if let Some(transfer) = fitting.nth(rank) {
        return Ok(Some(transfer));
    }
    let (from, to) = if change < 0 { (account.clone(), None) } else { (None, account.clone()) };
    Ok(Some((Arc::clone(event), Flow { from, to, amount })))
}

/// Where traced money is in the end.
#[derive(Debug, Default)]
pub(crate) struct Whereabouts {
    /// The amount in each account, the largest first.
    pub(crate) accounts: Vec<(String, i128)>,
    /// What has left the bank.
    pub(crate) outside: i128,
    /// What has left an account without a transfer that names a destination.
    pub(crate) unknown: i128,
    /// The amount in each account whose later events were not read.
    pub(crate) untraced: BTreeMap<String, i128>,
}

impl Whereabouts {
    /// Computes this from a trail that was followed forwards. Money that comes back and leaves again counts once.
    pub(crate) fn of(declared: &Declared, start: Option<&Start>, trail: &Trail) -> Self {
        let mut whereabouts = Self::default();
        let mut held: BTreeMap<_, _> =
            start.iter().map(|start| (&start.account, i128::from(start.amount.unwrap_or(0)))).collect();
        for one in &trail.moves {
            let traced = i128::from(one.traced.unwrap_or(0));
            if let Some(rest) = one.flow.from.as_ref().and_then(|from| held.get_mut(from)) {
                *rest = (*rest - traced).max(0);
            }
            match &one.flow.to {
                Some(to) => *held.entry(to).or_default() += traced,
                None if declared.flow(&one.event).is_some() => whereabouts.outside += traced,
                None => whereabouts.unknown += traced,
            }
        }
        for (account, rest) in held.into_iter().filter(|(_, rest)| *rest > 0) {
            if trail.unread.contains(account) {
                whereabouts.untraced.insert(account.clone(), rest);
            } else {
                whereabouts.accounts.push((account.clone(), rest));
            }
        }
        whereabouts.accounts.sort_by_key(|(_, rest)| -rest);
        whereabouts
    }
}

struct Search<'a> {
    log: &'a mut Log,
    declared: &'a Declared,
    direction: Way,
    /// The events that are still to be visited, in the order of the search.
    queue: BTreeMap<u64, Arc<Event>>,
    /// The payments whose whole amount is traced.
    starts: BTreeSet<Position>,
    /// The accounts whose events have been queued.
    reached: BTreeSet<String>,
    /// The last queued event of each account that has more.
    page_ends: BTreeSet<Position>,
    /// How much of the traced money each account holds.
    traced: BTreeMap<String, u64>,
    scanned: usize,
    trail: Trail,
}

impl<'a> Search<'a> {
    fn new(log: &'a mut Log, declared: &'a Declared, direction: Way) -> Self {
        let (queue, starts, reached, page_ends, traced, trail) = Default::default();
        Self { log, declared, direction, queue, starts, reached, page_ends, traced, scanned: 0, trail }
    }

    fn finish(mut self, limit: usize) -> Result<Trail, StoreError> {
        while self.scanned < limit
            && let Some((_, event)) = self.queue.pop_first()
        {
            if self.page_ends.remove(&event.position) {
                self.queue_page(&event.key, event.position)?;
            }
            self.visit(&event)?;
        }
        self.trail.stopped_at = self.queue.values().next().map(|event| event.position);
        let unread = self.queue.values().filter_map(|event| self.declared.account(&event.key));
        self.trail.unread = unread.map(str::to_owned).collect();
        self.trail.moves.sort_by_key(|one| one.event.position);
        self.trail.moves.dedup_by_key(|one| one.event.position);
        Ok(self.trail)
    }

    /// Queues an account's events from a position on, unless the account was reached before.
    fn add_account(&mut self, account: &str, at: Position) -> Result<(), StoreError> {
        if !self.reached.insert(account.to_owned()) {
            return Ok(());
        }
        self.declared.key(account).map_or(Ok(()), |key| self.queue_page(&key, at))
    }

    fn queue_page(&mut self, key: &Key, at: Position) -> Result<(), StoreError> {
        let backwards = self.direction == Way::Backwards;
        let (events, more) = self.log.on_key(key, at, backwards, ACCOUNT_PAGE)?;
        self.scanned += events.len();
        if more {
            let positions = events.iter().map(|event| event.position);
            self.page_ends.extend(if backwards { positions.min() } else { positions.max() });
        }
        for event in events {
            let order = if backwards { u64::MAX - event.position.0 } else { event.position.0 };
            self.queue.insert(order, event);
        }
        Ok(())
    }

    fn visit(&mut self, event: &Arc<Event>) -> Result<(), StoreError> {
        let is_forwards = self.direction == Way::Forwards;
        let is_start = self.starts.contains(&event.position);
        // Forwards, only money that leaves an account is followed. Backwards, only money that arrives.
        let goes_our_way = || self.declared.change(event).is_some_and(|change| (change < 0) == is_forwards);
        if !is_start && !goes_our_way() {
            return Ok(());
        }
        let movement = find_transfer(self.log, self.declared, event)?;
        // A payment from which the search starts is visited by itself, and not again through its booking.
        let Some((moved, flow)) = movement.filter(|(moved, _)| is_start || !self.starts.contains(&moved.position))
        else {
            return Ok(());
        };
        // How much of the transfer is traced money. Backwards, that is not known.
        let traced = is_forwards.then(|| {
            let held = self.traced.entry(flow.from.clone().unwrap_or_default()).or_default();
            let taken = flow.amount.min(*held);
            *held -= taken;
            if is_start { flow.amount } else { taken }
        });
        if traced == Some(0) {
            return Ok(());
        }
        let next = if is_forwards { flow.to.clone() } else { flow.from.clone() };
        if let Some(next) = next {
            if let Some(traced) = traced {
                let held = self.traced.entry(next.clone()).or_default();
                *held = held.saturating_add(traced);
            }
            self.add_account(&next, event.position)?;
        }
        self.trail.moves.push(Move { event: moved, flow, traced });
        Ok(())
    }
}

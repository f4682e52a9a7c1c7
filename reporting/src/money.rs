//! Tracing money: where the money of an account went, or where it came from.
//!
//! Forwards, the traced money is assumed to leave each account first, so the amount shown for a transfer is an upper
//! bound. Backwards, every earlier transfer into an account is included. The number of events is limited in both
//! directions.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{
    Event, Position, json,
    store::{Query, StoreError},
};

use crate::{
    declared::{Declared, Flow},
    log::Log,
};

/// Events that are looked at.
pub const EVENTS_MAX: usize = 3_000;
/// Events of one account that are looked at.
const PER_ACCOUNT: usize = 500;
/// Effects of one cause among which the transfer is looked for.
const SIBLINGS_MAX: usize = 64;
/// Causes of a move among which a request is looked for.
const CAUSES_MAX: usize = 8;
/// Events at each end of the log that tell whether its events name requests at all.
const SAMPLE: usize = 200;

/// Which way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Way {
    /// Where it went.
    Forwards,
    /// Where it came from.
    Backwards,
}

/// Where to begin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Start {
    /// The account.
    pub account: String,
    /// Not before this position (forwards), or not after it (backwards).
    pub at: Position,
    /// How much; none: everything.
    pub amount: Option<u64>,
}

/// A move of money.
#[derive(Debug, Clone, PartialEq)]
pub struct Move {
    /// The event that moved it.
    pub event: Arc<Event>,
    /// What moved.
    pub flow: Flow,
    /// At most so much of it is the money in question; none if that is not known.
    pub traced: Option<u64>,
}

/// Where money went, or came from.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Trail {
    /// In order of position.
    pub moves: Vec<Move>,
    /// Not everything was looked at.
    pub gave_up: bool,
}

/// Follows it.
pub fn follow(log: &mut Log, declared: &Declared, start: &Start, way: Way) -> Result<Trail, StoreError> {
    let mut search = Search {
        log,
        declared,
        way,
        open: BTreeMap::new(),
        reached: BTreeSet::new(),
        traced: BTreeMap::new(),
        looked_at: 0,
        trail: Trail::default(),
    };
    search.reach(&start.account, start.at)?;
    search.traced.insert(start.account.clone(), start.amount.unwrap_or(u64::MAX));
    while let Some(((_, account), event)) = search.open.pop_first() {
        search.visit(&account, &event)?;
    }
    let mut trail = search.trail;
    trail.moves.sort_by_key(|one| one.event.position);
    trail.moves.dedup_by_key(|one| one.event.position);
    Ok(trail)
}

/// Where traced money is in the end.
#[derive(Debug, Default)]
pub(crate) struct Whereabouts {
    /// By account, the most first.
    pub(crate) accounts: Vec<(String, i128)>,
    /// What has left the bank.
    pub(crate) outside: i128,
    /// What has left an account without a transfer that says where to.
    pub(crate) unknown: i128,
}

impl Whereabouts {
    /// Of a trail that was followed forwards. Money that comes back and leaves again counts once.
    pub(crate) fn of(declared: &Declared, start: &Start, trail: &Trail) -> Self {
        let mut whereabouts = Self::default();
        let mut held = BTreeMap::from([(&start.account, i128::from(start.amount.unwrap_or(0)))]);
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
        whereabouts
            .accounts
            .extend(held.into_iter().filter(|(_, rest)| *rest > 0).map(|(name, rest)| (name.clone(), rest)));
        whereabouts.accounts.sort_by_key(|(_, rest)| -rest);
        whereabouts
    }
}

/// The payments that no request stands behind: neither their event nor one of its causes has the field `request`. None
/// in a log whose events do not name requests.
pub(crate) fn unordered(log: &mut Log, trail: &Trail) -> Result<BTreeSet<Position>, StoreError> {
    let (mut unordered, mut has_requests) = (BTreeSet::new(), false);
    for one in trail.moves.iter().filter(|one| one.flow.from.is_some()) {
        if is_ordered(log, Arc::clone(&one.event))? {
            has_requests = true;
        } else {
            unordered.insert(one.event.position);
        }
    }
    if !has_requests {
        let oldest = log.ask(&Query { limit: SAMPLE, ..Query::default() })?.events;
        has_requests = oldest.iter().chain(&log.newest(SAMPLE)?).any(|event| names_request(event));
    }
    Ok(if has_requests { unordered } else { BTreeSet::new() })
}

fn is_ordered(log: &mut Log, mut event: Arc<Event>) -> Result<bool, StoreError> {
    for _ in 0..CAUSES_MAX {
        if names_request(&event) {
            return Ok(true);
        }
        let Some(cause) = event.causation.as_ref().map(|id| log.event(id)).transpose()?.flatten() else { break };
        event = cause;
    }
    Ok(false)
}

fn names_request(event: &Event) -> bool {
    json::Value::of(event.data.as_str())
        .is_some_and(|payload| matches!(payload.get("request"), Some(json::Value::Text(_))))
}

struct Search<'a> {
    log: &'a mut Log,
    declared: &'a Declared,
    way: Way,
    /// What is still to be looked at, in the order of the way.
    open: BTreeMap<(u64, String), Arc<Event>>,
    reached: BTreeSet<String>,
    /// How much of the money in question an account holds.
    traced: BTreeMap<String, u64>,
    looked_at: usize,
    trail: Trail,
}

impl Search<'_> {
    /// Begins with an account's events on from a position.
    fn reach(&mut self, account: &str, at: Position) -> Result<(), StoreError> {
        if !self.reached.insert(account.to_owned()) {
            return Ok(());
        }
        let Some(key) = self.declared.key(account) else { return Ok(()) };
        let backwards = self.way == Way::Backwards;
        let (events, more) = self.log.on_key(&key, at, backwards, PER_ACCOUNT)?;
        self.looked_at += events.len();
        self.trail.gave_up |= more || self.looked_at > EVENTS_MAX;
        for event in events {
            let order = if backwards { u64::MAX - event.position.0 } else { event.position.0 };
            self.open.insert((order, account.to_owned()), event);
        }
        Ok(())
    }

    fn visit(&mut self, account: &str, event: &Arc<Event>) -> Result<(), StoreError> {
        let Some(change) = self.declared.change(event) else { return Ok(()) };
        let leaves = change < 0;
        if leaves != (self.way == Way::Forwards) {
            return Ok(());
        }
        // Money that has left is gone, also if the log does not say where to.
        let gone = || {
            let flow = Flow { from: Some(account.to_owned()), to: None, amount: change.unsigned_abs() as u64 };
            leaves.then(|| (Arc::clone(event), flow))
        };
        let Some((moved, flow)) = self.moved(account, event)?.or_else(gone) else { return Ok(()) };
        let traced = (self.way == Way::Forwards).then(|| {
            let held = self.traced.entry(account.to_owned()).or_default();
            let taken = flow.amount.min(*held);
            *held -= taken;
            taken
        });
        if traced == Some(0) {
            return Ok(());
        }
        let next = if leaves { flow.to.clone() } else { flow.from.clone() };
        if let Some(next) = next {
            if let Some(traced) = traced {
                *self.traced.entry(next.clone()).or_default() += traced;
            }
            if self.looked_at < EVENTS_MAX {
                self.reach(&next, event.position)?;
            } else {
                self.trail.gave_up |= !self.reached.contains(&next);
            }
        }
        self.trail.moves.push(Move { event: moved, flow, traced });
        Ok(())
    }

    /// The event that moved what changed an account: this one, or one that came of the same cause.
    fn moved(&mut self, account: &str, event: &Arc<Event>) -> Result<Option<(Arc<Event>, Flow)>, StoreError> {
        if let Some(flow) = self.declared.flow(event) {
            return Ok(Some((Arc::clone(event), flow)));
        }
        let Some(cause) = &event.causation else { return Ok(None) };
        let (siblings, _) = self.log.effects(cause, SIBLINGS_MAX)?;
        let amount = self.declared.change(event).map(i128::unsigned_abs);
        Ok(siblings.into_iter().find_map(|sibling| {
            let flow = self.declared.flow(&sibling)?;
            let is_party = [&flow.from, &flow.to].into_iter().flatten().any(|party| party == account);
            (is_party && Some(u128::from(flow.amount)) == amount).then_some((sibling, flow))
        }))
    }
}

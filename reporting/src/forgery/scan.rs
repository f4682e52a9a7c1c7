//! Searches a whole log for forged payments. No page waits for the search: if only a few events are new, the page scans
//! them itself, and otherwise it leaves them to a background thread.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
};

use dacapo_core::{
    Event, EventId, EventType, Position,
    bookkeeping::REQUEST_ANSWERED,
    recorded::Answered,
    store::{Query, StoreError},
};
use dacapo_picture::declared::Declared;

use super::{Forgery, among, names_request};
use crate::log::Log;

/// A page scans at most this many events itself, which takes a few milliseconds.
const INLINE_MAX: u64 = 2_000;
/// At most this many forged payments are stored. Further ones are only counted.
const STORED_MAX: usize = 10_000;
/// This many events at each end of the log are sampled to find out whether its events name requests at all.
const SAMPLE: usize = 200;

/// What has been found so far.
#[derive(Debug, Clone, Default)]
pub(crate) struct Findings {
    /// The oldest ones, in order.
    pub(crate) payments: Arc<Vec<Forgery>>,
    pub(crate) count: u64,
    pub(crate) amount: i128,
    /// The log is searched up to here.
    pub(crate) reached: Position,
    /// The error that has stopped the search.
    pub(crate) error: Option<String>,
}

#[derive(Debug, Default)]
struct State {
    findings: Findings,
    /// The event at `reached`. If another one is there, a backup was restored.
    last: Option<EventId>,
    /// For each event of a chain, the index of its payment.
    marked: BTreeMap<Position, usize>,
    /// The payments and their direct causes, one of which is the cause of their debits.
    causes: BTreeSet<EventId>,
    /// Whether the log records requests, or its events name them.
    knows_requests: bool,
    /// While `knows_requests` is false: how far the recorded responses were searched for a request, and whether more follow.
    without_requests: (Position, bool),
    has_thread: bool,
}

/// The search of one log, shared by all who read it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Scan(Arc<Mutex<State>>);

impl Scan {
    /// Continues the search up to the end of the log. A damaged event stops the search, but does not fail any page.
    pub(crate) fn resume(&self, log: &mut Log, declared: &Declared, end: Position) {
        if let Err(error) = self.catch_up(log, declared, end) {
            self.state().findings.error = Some(error.to_string());
        }
    }

    fn catch_up(&self, log: &mut Log, declared: &Declared, end: Position) -> Result<(), StoreError> {
        if !self.knows_requests(log)? {
            if self.has_more_responses() {
                self.spawn_search(log, declared);
            }
            return Ok(());
        }
        let (reached, last) = self.cursor();
        let was_restored = log.at(reached)?.map(|event| event.id.clone()) != last;
        if was_restored {
            let mut state = self.state();
            *state = State { has_thread: state.has_thread, knows_requests: true, ..State::default() };
        }
        let reached = || self.cursor().0;
        if end.0.saturating_sub(reached().0) <= INLINE_MAX {
            while reached() < end && self.scan_page(log, declared)? {}
        } else {
            self.spawn_search(log, declared);
        }
        Ok(())
    }

    fn spawn_search(&self, log: &Log, declared: &Declared) {
        if !std::mem::replace(&mut self.state().has_thread, true) {
            let (scan, path, declared) = (self.clone(), log.path().to_owned(), declared.clone());
            let search = move || scan.on_thread_end(scan.search(&path, &declared).err().map(|error| error.to_string()));
            if let Err(error) = thread::Builder::new().name("viewer-scan".to_owned()).spawn(search) {
                self.on_thread_end(Some(error.to_string()));
            }
        }
    }

    /// Returns `None` if the log has no trace of requests.
    pub(crate) fn findings(&self) -> Option<Findings> {
        let state = self.state();
        state.knows_requests.then(|| state.findings.clone())
    }

    /// The forged payment that the event at a position is, or has led to.
    pub(crate) fn at(&self, position: Position) -> Option<Forgery> {
        let state = self.state();
        state.findings.payments.get(*state.marked.get(&position)?).cloned()
    }

    /// Whether an event is a forged payment, has led to one, or is its debit.
    pub(crate) fn marks(&self, declared: &Declared, event: &Event) -> bool {
        let state = self.state();
        let is_effect = event.causation.as_ref().is_some_and(|cause| state.causes.contains(cause));
        let is_debit = || declared.change(event).is_some_and(|by| by < 0);
        state.marked.contains_key(&event.position) || (is_effect && is_debit())
    }

    /// Whether requests are recorded in the log, or named by its events.
    pub(super) fn knows_requests(&self, log: &mut Log) -> Result<bool, StoreError> {
        if self.state().knows_requests {
            return Ok(true);
        }
        self.scan_responses(log)?;
        let oldest = log.ask(&Query { limit: SAMPLE, ..Query::default() })?.events;
        let knows = oldest.iter().chain(&log.newest(SAMPLE)?).any(|event| names_request(event) || is_of_request(event));
        let mut state = self.state();
        state.knows_requests |= knows;
        Ok(state.knows_requests)
    }

    /// Searches the next page of recorded responses for a request.
    fn scan_responses(&self, log: &mut Log) -> Result<(), StoreError> {
        let cursor = Some(self.state().without_requests.0);
        let page = log.ask(&Query { cursor, types: vec![EventType::of(REQUEST_ANSWERED)], ..Query::default() })?;
        let knows = page.events.iter().any(|event| is_of_request(event));
        let mut state = self.state();
        state.knows_requests |= knows;
        state.without_requests = (page.next.unwrap_or(page.read_at), page.next.is_some());
        Ok(())
    }

    fn has_more_responses(&self) -> bool {
        let state = self.state();
        !state.knows_requests && state.without_requests.1
    }

    fn search(&self, path: &Path, declared: &Declared) -> Result<(), StoreError> {
        let mut log = Log::open(path)?.with_scan(self.clone());
        // This thread and its log are two of the owners. Without a third, nobody waits for the result.
        let is_awaited = || Arc::strong_count(&self.0) > 2;
        while is_awaited() && self.has_more_responses() {
            self.scan_responses(&mut log)?;
        }
        while is_awaited() && self.knows_requests(&mut log)? && self.scan_page(&mut log, declared)? {}
        Ok(())
    }

    /// Searches one page of payments, and returns whether there are more. The lock is not held while the store is read.
    fn scan_page(&self, log: &mut Log, declared: &Declared) -> Result<bool, StoreError> {
        let from = self.cursor();
        let types = declared.paying_types().filter_map(|name| EventType::new(name.to_owned()).ok()).collect();
        let page = log.ask(&Query { cursor: Some(from.0), types, ..Query::default() })?;
        let (found, reached) = (among(log, declared, &page.events)?, page.next.unwrap_or(page.read_at));
        let last = log.at(reached)?.map(|event| event.id.clone());
        let mut state = self.state();
        // Another thread may have been quicker.
        if (state.findings.reached, &state.last) == (from.0, &from.1) {
            for forged in found {
                state.add(forged);
            }
            state.findings.reached = reached;
            state.findings.error = None;
            state.last = last;
        }
        Ok(page.next.is_some() || state.findings.reached < reached)
    }

    fn on_thread_end(&self, error: Option<String>) {
        let mut state = self.state();
        state.has_thread = false;
        state.findings.error = error;
    }

    /// Returns the position that the search has reached, and the id of the event there.
    fn cursor(&self) -> (Position, Option<EventId>) {
        let state = self.state();
        (state.findings.reached, state.last.clone())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn add(&mut self, forged: Forgery) {
        let Findings { payments, count, amount, .. } = &mut self.findings;
        *count += 1;
        *amount += i128::from(forged.flow.amount);
        if payments.len() < STORED_MAX {
            self.marked.extend(forged.chain.iter().map(|position| (*position, payments.len())));
            self.causes.extend(forged.cause.iter().chain([&forged.id]).cloned());
            Arc::make_mut(payments).push(forged);
        }
    }
}

/// Returns whether an event records the response to a request. Responses of timers, and of decisions that a client has
/// refused, do not count: they also occur in logs that record no request for a payment.
fn is_of_request(event: &Event) -> bool {
    let asked = || Answered::of(event)?.request;
    event.event_type.as_str() == REQUEST_ANSWERED && asked().is_none_or(|it| !it.is_timer() && it.route != "decision")
}

//! The search of a whole log for forged payments. No page waits for it: a page takes the newest few events itself, and
//! leaves a longer stretch to a thread.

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

use super::{Forgery, among, names_request};
use crate::{declared::Declared, log::Log};

/// A page looks through so many events itself, which takes a few milliseconds.
const AT_ONCE_MAX: u64 = 2_000;
/// Forged payments that are kept; further ones are counted.
const KEPT_MAX: usize = 10_000;
/// Events at each end of the log that tell whether its events name requests at all.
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
    /// Why the search does not get on.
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
    knows_requests: bool,
    /// Until then: up to where no kept answer is that of a request, and whether further ones follow.
    without_requests: (Position, bool),
    has_thread: bool,
}

/// The search of one log, shared by all who read it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Scan(Arc<Mutex<State>>);

impl Scan {
    /// Has the log searched up to its end. A damaged event stops the search, and no page.
    pub(crate) fn go_on(&self, log: &mut Log, declared: &Declared, end: Position) {
        if let Err(error) = self.catch_up(log, declared, end) {
            self.state().findings.error = Some(error.to_string());
        }
    }

    fn catch_up(&self, log: &mut Log, declared: &Declared, end: Position) -> Result<(), StoreError> {
        if !self.knows_requests(log)? {
            if self.has_unread_answers() {
                self.leave_to_thread(log, declared);
            }
            return Ok(());
        }
        let (reached, last) = self.place();
        if log.at(reached)?.map(|event| event.id.clone()) != last {
            let mut state = self.state();
            *state = State { has_thread: state.has_thread, knows_requests: true, ..State::default() };
        }
        if end.0.saturating_sub(self.place().0.0) <= AT_ONCE_MAX {
            while self.place().0 < end && self.step(log, declared)? {}
        } else {
            self.leave_to_thread(log, declared);
        }
        Ok(())
    }

    fn leave_to_thread(&self, log: &Log, declared: &Declared) {
        if !std::mem::replace(&mut self.state().has_thread, true) {
            let (scan, path, declared) = (self.clone(), log.path().to_owned(), declared.clone());
            let search = move || scan.ended(scan.search(&path, &declared).err().map(|error| error.to_string()));
            if let Err(error) = thread::Builder::new().name("viewer-scan".to_owned()).spawn(search) {
                self.ended(Some(error.to_string()));
            }
        }
    }

    /// None in a log that knows nothing of requests.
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
        state.marked.contains_key(&event.position) || is_effect && declared.change(event).is_some_and(|by| by < 0)
    }

    /// Whether requests are recorded in the log, or named by its events.
    pub(super) fn knows_requests(&self, log: &mut Log) -> Result<bool, StoreError> {
        if self.state().knows_requests {
            return Ok(true);
        }
        self.read_answers(log)?;
        let oldest = log.ask(&Query { limit: SAMPLE, ..Query::default() })?.events;
        let knows = oldest.iter().chain(&log.newest(SAMPLE)?).any(|event| names_request(event) || is_of_request(event));
        let mut state = self.state();
        state.knows_requests |= knows;
        Ok(state.knows_requests)
    }

    /// Looks for a request among the next page of kept answers.
    fn read_answers(&self, log: &mut Log) -> Result<(), StoreError> {
        let cursor = Some(self.state().without_requests.0);
        let page = log.ask(&Query { cursor, types: vec![EventType::of(REQUEST_ANSWERED)], ..Query::default() })?;
        let knows = page.events.iter().any(|event| is_of_request(event));
        let mut state = self.state();
        state.knows_requests |= knows;
        state.without_requests = (page.next.unwrap_or(page.read_at), page.next.is_some());
        Ok(())
    }

    fn has_unread_answers(&self) -> bool {
        let state = self.state();
        !state.knows_requests && state.without_requests.1
    }

    fn search(&self, path: &Path, declared: &Declared) -> Result<(), StoreError> {
        let mut log = Log::open(path)?.sharing(self.clone());
        // This thread and its log are two of the owners. Without a third, nobody waits for the result.
        let is_awaited = || Arc::strong_count(&self.0) > 2;
        while is_awaited() && self.has_unread_answers() {
            self.read_answers(&mut log)?;
        }
        while is_awaited() && self.knows_requests(&mut log)? && self.step(&mut log, declared)? {}
        Ok(())
    }

    /// Searches one page of payments, and returns whether there are more. The lock is not held while the store is read.
    fn step(&self, log: &mut Log, declared: &Declared) -> Result<bool, StoreError> {
        let from = self.place();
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
            (state.findings.reached, state.findings.error, state.last) = (reached, None, last);
        }
        Ok(page.next.is_some() || state.findings.reached < reached)
    }

    fn ended(&self, error: Option<String>) {
        let mut state = self.state();
        (state.has_thread, state.findings.error) = (false, error);
    }

    fn place(&self) -> (Position, Option<EventId>) {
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
        if payments.len() < KEPT_MAX {
            self.marked.extend(forged.chain.iter().map(|position| (*position, payments.len())));
            self.causes.extend(forged.cause.iter().chain([&forged.id]).cloned());
            Arc::make_mut(payments).push(forged);
        }
    }
}

/// Whether an event keeps the answer to a request. Those of timers, and of decisions that a client has refused, are also in
/// logs that record no request for a payment.
fn is_of_request(event: &Event) -> bool {
    let asked = || Answered::of(event)?.request;
    event.event_type.as_str() == REQUEST_ANSWERED && asked().is_none_or(|it| !it.is_timer() && it.route != "decision")
}

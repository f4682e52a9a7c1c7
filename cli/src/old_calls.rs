//! Reports how many old calls may be sent again, and their age. Commands that create a store do so before a bus can use it.
//!
//! A call is sent again if the log has it without its response. It may be asked for again if the log lacks it.

use std::{fmt, path::Path, time::Duration};

use dacapo_backends::{StoreReader, clock::SystemClock, overview};
use dacapo_core::{
    EventType, Position, WallTime,
    bookkeeping::CALL_REQUESTED,
    duration,
    hooks::Clock as _,
    store::{LaneRecord, LookUp, Query, Reader, ServiceRecord, StoreError},
};
use dacapo_picture::words::count;
use dacapo_terminal::Terminal;
use serde::Serialize;

/// Ends each warning about calls that are sent again.
pub(crate) const RISK: &str = "a provider that has forgotten their idempotency keys acts twice";

/// A number of calls, with the age of the oldest.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub(crate) struct Calls {
    pub(crate) count: u64,
    /// Whether `count` is only a lower bound.
    pub(crate) capped: bool,
    /// When the oldest was asked for.
    pub(crate) since: Option<WallTime>,
}

impl Calls {
    pub(crate) fn add(&mut self, count: u64, since: WallTime) {
        self.count += count;
        self.since = Some(self.since.map_or(since, |earlier| earlier.min(since)));
    }
}

impl fmt::Display for Calls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let now = SystemClock::new().now().wall;
        let age = Duration::from_micros(now.0.saturating_sub(self.since.unwrap_or(now).0));
        let at_least = if self.capped { "at least " } else { "" };
        write!(f, "{at_least}{} (up to {} old)", count(self.count, "call", "calls"), duration::show(age))
    }
}

/// The calls that services on a store may send a second time.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub(crate) struct OldCalls {
    /// The calls that the store has without a response.
    pub(crate) open: Calls,
    /// The calls that only the previous log has.
    pub(crate) missing: Calls,
}

impl OldCalls {
    /// `previous` is a store that continues this one, and the position up to which both are the same.
    pub(crate) fn in_store(path: &Path, previous: Option<(&Path, Position)>) -> Result<Self, StoreError> {
        let mut log = StoreReader::open(path)?;
        let standing = log.standing()?;
        let mut calls = Self::open_in(&mut log, &standing.services, &standing.lanes, standing.end)?;
        if let Some((previous, common)) = previous
            && let Err(error) = calls.add_missing(&mut log, previous, common)
        {
            // A store is often replaced because it is damaged.
            tracing::warn!("the calls of the former log are not all counted: {error}");
            calls.missing.capped = true;
        }
        Ok(calls)
    }

    pub(crate) fn open_in(
        log: &mut dyn Reader,
        services: &[ServiceRecord],
        lanes: &[LaneRecord],
        end: Position,
    ) -> Result<Self, StoreError> {
        let mut open = Calls::default();
        for courier in overview::couriers_of_store(log, services, lanes, end)? {
            if let Some(oldest) = courier.oldest {
                open.add(courier.backlog as u64, oldest.since);
                open.capped |= courier.capped;
            }
        }
        Ok(Self { open, missing: Calls::default() })
    }

    fn add_missing(&mut self, log: &mut dyn Reader, previous: &Path, common: Position) -> Result<(), StoreError> {
        let mut previous = StoreReader::open(previous)?;
        let taken = previous.standing()?.services.into_iter().flat_map(|service| service.types);
        let types: Vec<_> = taken.map(|taken| taken.event_type).filter(is_call).collect();
        if types.is_empty() {
            return Ok(());
        }
        let mut query = Query { types, cursor: Some(common), ..Query::default() };
        while query.cursor.is_some() {
            let page = previous.query(&query)?;
            // After a repair or a join, the same call has another position.
            let ids = page.events.iter().map(|call| call.id.clone()).collect();
            let known = log.look_up(&LookUp { ids, ..LookUp::default() })?.ids;
            for call in page.events.iter().filter(|call| !known.contains_key(&call.id)) {
                self.missing.add(1, call.time);
            }
            query.cursor = page.next;
        }
        Ok(())
    }

    pub(crate) fn warn(&self, terminal: &Terminal) {
        let Self { open, missing } = self;
        if open.count > 0 {
            terminal.aside(format_args!(
                "warning: this log has no response to {open}, so services send them again; {RISK}. `dacapo why` lists \
                 them, and `dacapo skip` gives one up"
            ));
        }
        if missing.count > 0 {
            terminal.aside(format_args!(
                "warning: this log lacks {missing} of the former one, so handlers and timers may send them again; {RISK}. \
                 Before services start, bring them back, or compare them with the provider's records"
            ));
        }
    }
}

fn is_call(event_type: &EventType) -> bool {
    event_type.as_str().starts_with(CALL_REQUESTED)
}

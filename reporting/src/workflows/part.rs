//! The part of a log that one page reads: the newest events of a span of time.

use std::{fmt, sync::Arc};

use dacapo_check::Selection;
use dacapo_core::{
    Event, Position, WallTime,
    limits::PAGE_EVENTS_MAX,
    store::{Query, StoreError},
};
use dacapo_picture::words::{count, grouped};
use serde::Serialize;

use crate::log::{Log, PAYLOAD_BYTES_MAX, payload_bytes};

/// A span of up to this many events is read whole. That takes most of the one second allowed for a page.
const WHOLE_EVENTS_MAX: usize = 30_000;
/// The size of one part of a longer span. It is smaller, since its workflows may have to be followed beyond it.
const PART_EVENTS: usize = 12_000;

/// The requested range of the log. `after`, `before` and `until` are exclusive.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Span {
    pub(crate) from: Option<WallTime>,
    pub(crate) until: Option<WallTime>,
    pub(crate) after: Position,
    pub(crate) before: Option<Position>,
}

impl From<Span> for Selection {
    fn from(Span { from, until, after, before }: Span) -> Self {
        Self { from, until, after, before }
    }
}

/// The range of the log that was read. It is empty if `first` lies after `last`.
#[derive(Debug, Clone, Copy, Serialize)]
pub(crate) struct Part {
    pub(crate) first: Position,
    pub(crate) last: Position,
    pub(crate) log_end: Position,
    /// The span has events before `first`.
    pub(crate) has_older: bool,
}

impl Part {
    /// Reads the newest events of `span`, and returns them in log order.
    pub(super) fn read(log: &mut Log, span: Span, log_end: Position) -> Result<(Self, Vec<Arc<Event>>), StoreError> {
        let mut after = span.after;
        let mut last = span.before.map_or(log_end, |before| log_end.min(Position(before.0.saturating_sub(1))));
        if let Some(from) = span.from {
            after = after.max(last_before(log, from, log_end)?);
        }
        if let Some(until) = span.until {
            last = last.min(last_before(log, until, log_end)?);
        }
        let in_span = last.0.saturating_sub(after.0) as usize;
        let wanted = if in_span <= WHOLE_EVENTS_MAX { in_span } else { PART_EVENTS };
        let (mut events, mut bytes, mut first) = (Vec::new(), 0, last.next());
        while events.len() < wanted && bytes < PAYLOAD_BYTES_MAX {
            let limit = PAGE_EVENTS_MAX.min(wanted - events.len());
            let page = log.ask(&Query { cursor: Some(first), newest_first: true, limit, ..Query::default() })?;
            let Some(oldest) = page.events.last() else { break };
            first = oldest.position;
            bytes += payload_bytes(&page.events);
            events.extend(page.events);
        }
        events.reverse();
        Ok((Self { first, last, log_end, has_older: events.len() < in_span }, events))
    }

    pub(crate) fn contains(&self, position: Position) -> bool {
        (self.first..=self.last).contains(&position)
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.first > self.last {
            f.write_str("No events")
        } else if self.first.0 == 1 && self.last == self.log_end {
            write!(f, "The whole log: {}", count(self.log_end.0, "event", "events"))
        } else {
            let [first, last, all] = [self.first.0, self.last.0, self.log_end.0].map(grouped);
            write!(f, "A part of the log: events {first} to {last} of {all}")
        }
    }
}

/// The last position before a time. Times have no index, so this bisects. A clock that was set back blurs the result.
fn last_before(log: &mut Log, time: WallTime, log_end: Position) -> Result<Position, StoreError> {
    let (mut earlier, mut later) = (0, log_end.0 + 1);
    while later - earlier > 1 {
        let middle = u64::midpoint(earlier, later);
        if log.at(Position(middle))?.is_some_and(|event| event.time < time) {
            earlier = middle;
        } else {
            later = middle;
        }
    }
    Ok(Position(earlier))
}

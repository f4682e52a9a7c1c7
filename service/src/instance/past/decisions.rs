//! Lists the decisions of a service in a log, and finds the position at which each was committed.
//!
//! A decision is a completion or a stored response. If it wrote events, it was committed just before them. A completion
//! without events has only a time, from the same clock as the events' times. A client's `decide` may store no response; its
//! first event then stands for it.

use std::collections::BTreeSet;

use dacapo_core::{
    Event, Position, ServiceName, WallTime,
    bookkeeping::REQUEST_ANSWERED,
    personal::annex,
    recorded::Answered,
    store::{Ended, Query, Reader},
};

use super::PastError;

/// The most decisions in one rehearsal. A list of that many takes half a gigabyte.
const DECISIONS_MAX: usize = 10_000_000;

/// A recorded decision. Decisions sort by the position of the view that they need, since a view cannot go back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Decision {
    pub(super) view: Position,
    /// The position of the handled event, of the stored response, or of the first event of a request without one.
    pub(super) event: Position,
    pub(super) is_request: bool,
    /// When the decision was committed, the log ended between `earliest` and `latest`.
    pub(super) earliest: Position,
    pub(super) latest: Position,
    /// The number of events that it wrote. They follow `latest`.
    pub(super) written: u64,
}

impl Decision {
    fn handled(event: Position, earliest: Position, latest: Position, written: u64) -> Self {
        Self { view: latest, event, is_request: false, earliest: earliest.max(event), latest, written }
    }

    fn unanswered(event: Position) -> Self {
        Self { view: event, event, is_request: true, earliest: event, latest: event, written: 0 }
    }
}

/// Returns the service's decisions about events after a position, sorted, and the end of the log.
pub(super) fn list(
    service: &ServiceName,
    log: &mut dyn Reader,
    after: Position,
) -> Result<(Vec<Decision>, Position), PastError> {
    let end = log.query(&Query { limit: 1, ..Query::default() })?.read_at;
    let mut decisions = Vec::new();
    let mut locator = CompletionLocator::default();
    // The position of the event before the one that is looked at.
    let mut cursor = after;
    // The first events of those decisions of clients that have no stored response.
    let mut unanswered: Vec<Position> = Vec::new();
    loop {
        let page = log.query(&Query { cursor: Some(cursor), ..Query::default() })?;
        let positions: Vec<Position> = page.events.iter().map(|event| event.position).filter(|at| *at <= end).collect();
        let mut completions = log.completions(&positions)?;
        completions.retain(|completion| completion.service == *service && completion.ended == Ended::Completed);
        // The earliest comes last, so that each is popped at its event.
        completions.sort_by_key(|completion| std::cmp::Reverse(completion.position));
        for event in &page.events {
            locator.advance(event.time, cursor, &mut decisions);
            if let Some(completion) = completions.pop_if(|completion| completion.position == event.position) {
                match completion.produced.first().map(|first| Position(first.0 - 1)) {
                    Some(at) => {
                        decisions.push(Decision::handled(event.position, at, at, completion.produced.len() as u64));
                    }
                    None => _ = locator.waiting.insert((completion.time, event.position)),
                }
            }
            let is_own = event.source.as_str() == service.as_str() && event.position <= end;
            if is_own && event.event_type.as_str() == REQUEST_ANSWERED {
                let request = Answered::of(event).and_then(|answered| answered.request).unwrap_or_default();
                // The request's events come just before its response, and the decision was committed before them.
                let written = request.emitted.min(cursor.0);
                let at = Position(cursor.0 - written);
                unanswered.pop_if(|first| *first > at);
                let view = request.viewed.map_or(at, |viewed| viewed.min(at));
                // A request that has expired cannot be decided again.
                if event.attributes.get(annex::ABSENCE).is_none() {
                    let (event, earliest, latest) = (event.position, at, at);
                    decisions.push(Decision { view, event, is_request: true, earliest, latest, written });
                }
            } else if is_own && begins_decision_of_client(event) {
                unanswered.push(event.position);
            }
            cursor = event.position;
        }
        if decisions.len() + unanswered.len() + locator.waiting.len() > DECISIONS_MAX {
            let message =
                format!("{service} has taken more than {DECISIONS_MAX} decisions; rehearse those since a later moment");
            return Err(PastError::Asked(message));
        }
        // While a bus is writing, a completion may lie beyond the end that was read at first.
        if page.events.is_empty() || (cursor >= end && locator.waiting.is_empty()) {
            break;
        }
    }
    locator.advance(WallTime(u64::MAX), cursor, &mut decisions);
    decisions.extend(unanswered.into_iter().map(Decision::unanswered));
    decisions.sort_unstable();
    Ok((decisions, end))
}

/// Whether an event is the first that a `decide` in Python or TypeScript has written.
fn begins_decision_of_client(event: &Event) -> bool {
    event.causation.is_none() && event.id.as_str().ends_with("/0") && event.correlation.as_str() == event.id.as_str()
}

/// Finds the positions of completions that have only a time.
#[derive(Default)]
struct CompletionLocator {
    /// The completions without a position yet, as (time of the completion, position of the handled event).
    waiting: BTreeSet<(WallTime, Position)>,
    /// The time of the last event. `since` is the position before the first event with this time.
    time: WallTime,
    since: Position,
}

impl CompletionLocator {
    /// Advances to the event after `last`, which has this `time`, and adds the decisions that were completed before it.
    fn advance(&mut self, time: WallTime, last: Position, decisions: &mut Vec<Decision>) {
        while let Some((completed, event)) = self.waiting.first().copied().filter(|(completed, _)| *completed < time) {
            self.waiting.pop_first();
            // Among events of the same time, the completion may lie anywhere.
            let earliest = if completed == self.time { self.since } else { last };
            decisions.push(Decision::handled(event, earliest, last, 0));
        }
        if time != self.time {
            (self.time, self.since) = (time, last);
        }
    }
}

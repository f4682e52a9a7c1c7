//! Brings back what a restored backup lacks, from the *former log*: the store that the backup replaced, or an export.
//!
//! * It writes to a store that no bus is using, so no timer fires and no call is made before it is done.
//! * Events keep their order, ids and times. Timers are a fold over the log, so they are set, moved and cancelled as before.
//! * What a service has handled stays handled. A handler that ran again would see a later state: it could leave out a charge
//!   that was made, or ask for it under another key. [`Scope::Repair`] lets only those steps run again that have led to no call.
//! * A value that either log has forgotten is not written.
//! * Nothing is written to a log that has diverged from the former log since the restore.
//! * Each commit has whole steps, and what the log already has is skipped. So the work can be interrupted and repeated.
//!
//! | module | what lives there |
//! |---|---|
//! | `former` | reads the part of the former log after what both logs share |
//! | `payloads` | keeps its large payloads out of memory |
//! | `events` | decides which of its events come back, and at which positions |
//! | `kept` | finds the steps that a repair does not undo |
//! | `values` | protects the personal values of those events |
//! | `services` | restores the event types that services take |
//! | `handled` | restores the completions |
//! | `keys` | finds calls whose idempotency keys a handler would not derive again |

mod events;
mod former;
mod handled;
mod kept;
mod keys;
mod payloads;
mod services;
#[cfg(test)]
mod tests;
mod values;

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use dacapo_core::{
    Event, EventType, Position, ServiceName, Source, Term, WallTime,
    bookkeeping::{CALL_REQUESTED, is_bookkeeping},
    personal::Salts,
    store::{Commit, Completion, LaneChange, Recovered, ServiceRecord, Store, StoreError},
    timer,
};
use serde::Serialize;

pub use self::{
    former::Former,
    keys::{may_have_causes_by_place, may_have_keys_by_place},
};
use self::{payloads::DroppedPayloads, values::Protection};

/// A commit ends with the step that brings it to this many rows, or to `COMMIT_BYTES`.
const COMMIT_ROWS: usize = 2_000;
const COMMIT_BYTES: usize = 4 << 20;

/// How many terms the store may be behind the former log. Skipping a term takes one write.
const TERMS_BEHIND_MAX: u64 = 100_000;

/// What comes back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Scope {
    /// All events, and their completions.
    Everything,
    /// The events that no handler has produced. Services handle them again.
    Inputs,
    /// Those events, all calls with their responses, and the steps that have led to the calls. Other steps run again.
    Repair,
}

/// What was brought back.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Summary {
    /// Where the log ends.
    pub position: Position,
    /// Events that were appended.
    pub events: u64,
    /// Those of them that set, move or cancel a timer.
    pub timer_changes: u64,
    /// Those of them that ask for a call.
    pub calls: u64,
    /// Completions that were written.
    pub completions: u64,
    /// Events that do not come back, since handlers produce them again.
    pub left_out: u64,
    /// The calls among those.
    pub calls_left_out: u64,
    /// When the first of these calls was asked for.
    #[serde(skip)]
    pub calls_left_out_since: Option<WallTime>,
    /// The calls among those that will get other idempotency keys.
    pub keys_by_place: u64,
    /// The events that are left out and have no lineage. Calls that follow from them will get other idempotency keys.
    pub causes_by_place: u64,
    /// Events of handlers that a repair has not undone, by service and type. Calls and bookkeeping are not counted.
    pub kept: BTreeMap<Source, BTreeMap<EventType, u64>>,
    /// The number of positions that are missing from an export.
    pub gaps: u64,
    /// Deliveries of which an export does not show whether they were handled, by the types of their events.
    pub in_doubt: BTreeMap<EventType, u64>,
    /// Services that are newer than the backup, and of which an export may not show all types.
    pub may_lack_types: Vec<ServiceName>,
}

/// Appends what the former log has and the store lacks. `recovered` is from the store's last recovery. `on_commit` is
/// called after each durable commit. If it returns false before the last one, the work stops and the result is `None`.
///
/// # Errors
/// [`StoreError::NotAStore`] if the former log does not continue the store's. No event is written then.
pub fn bring_back(
    store: &mut dyn Store,
    recovered: &Recovered,
    former: &mut Former<'_>,
    (scope, salts): (Scope, Salts),
    on_commit: &mut dyn FnMut(&Commit) -> bool,
) -> Result<Option<Summary>, StoreError> {
    let mut summary = Summary { position: recovered.position, gaps: former.gaps, ..Summary::default() };
    let placed = events::place(store, recovered, former, scope, &mut summary)?;
    let mut protection = Protection::prepare(store, &placed.missing, former.store.is_none(), salts)?;
    let mut rows = Vec::new();
    let services = services::replay(store, recovered, former, &placed, &mut rows)?;
    summary.may_lack_types = services.iter().filter(|it| it.may_lack_types).map(|it| it.record.name.clone()).collect();
    summary.in_doubt = handled::carry_over(store, &services, former, (&placed, scope), &mut rows)?;

    let term = advance_term(store, recovered.term, former.term)?;
    let commits = into_commits(&placed.missing, rows, recovered.position, &former.payloads);
    let last = commits.len() as u64;
    for (commit, sequence) in commits.into_iter().zip(1..) {
        let mut commit = Commit { sequence, term, ..commit };
        for event in &mut commit.events {
            former.payloads.put_back(event, &mut former.store)?;
        }
        protection.apply(&mut commit.events);
        store.commit(&commit)?;
        summary.count(&commit);
        if !on_commit(&commit) && sequence < last {
            return Ok(None);
        }
    }
    Ok(Some(summary))
}

impl Summary {
    fn count_kept(&mut self, event: &Event) {
        if courier_of(event).is_none() && !is_bookkeeping(&event.event_type) {
            *self.kept.entry(event.source.clone()).or_default().entry(event.event_type.clone()).or_default() += 1;
        }
    }

    fn count(&mut self, commit: &Commit) {
        self.completions += commit.completions.len() as u64;
        for event in &commit.events {
            self.position = event.position;
            self.events += 1;
            self.timer_changes += u64::from(timer::is_request(&event.event_type));
            self.calls += u64::from(courier_of(event).is_some());
        }
    }
}

/// Records to write besides events. Each goes into the commit that brings the log to its position.
type Rows = Vec<(Position, Row)>;

enum Row {
    Service(ServiceRecord),
    Lane(LaneChange),
    Completion(Completion),
}

/// The service that makes this call, if the event is one.
fn courier_of(event: &Event) -> Option<&str> {
    event.event_type.as_str().strip_prefix(CALL_REQUESTED)
}

/// Whether two consecutive events may have been accepted together.
fn is_same_step(one: &Arc<Event>, next: &Arc<Event>) -> bool {
    (one.time, &one.correlation) == (next.time, &next.correlation)
}

/// Advances the store beyond the former log's term, since the ids of the bus's own events contain their term.
fn advance_term(store: &mut dyn Store, mut term: Term, former: Term) -> Result<Term, StoreError> {
    if former.0.saturating_sub(term.0) > TERMS_BEHIND_MAX {
        return Err(StoreError::NotAStore(format!(
            "the former log has come to term {former}, and this store only to {term}; put the backup in place with \
             `dacapo restore BACKUP` first"
        )));
    }
    while term <= former {
        term = store.recover()?.term;
    }
    Ok(term)
}

/// `end` is where the store's log ends. Rows up to there come first, and each other row follows the step with its position.
fn into_commits(events: &[Arc<Event>], mut rows: Rows, end: Position, payloads: &DroppedPayloads<'_>) -> Vec<Commit> {
    rows.sort_by_key(|(position, _)| *position);
    let mut rows = VecDeque::from(rows);
    let (mut commits, mut commit, mut bytes) = (Vec::new(), Commit::default(), 0);
    let mut steps = events.chunk_by(is_same_step);
    loop {
        let through = match rows.front() {
            Some((position, _)) if *position <= end => *position,
            _ => {
                let Some(step) = steps.next() else { break };
                bytes += step.iter().map(|event| payloads.whole_bytes(event)).sum::<usize>();
                commit.events.extend_from_slice(step);
                step[step.len() - 1].position
            }
        };
        let ready = rows.partition_point(|(position, _)| *position <= through);
        for (_, row) in rows.drain(..ready) {
            match row {
                Row::Service(service) => commit.services.push(service),
                Row::Lane(change) => commit.lanes.push(change),
                Row::Completion(completion) => commit.completions.push(completion),
            }
        }
        if commit.events.len() + commit.completions.len() >= COMMIT_ROWS || bytes >= COMMIT_BYTES {
            commits.push(std::mem::take(&mut commit));
            bytes = 0;
        }
    }
    commits.extend((!commit.is_empty()).then_some(commit));
    commits
}

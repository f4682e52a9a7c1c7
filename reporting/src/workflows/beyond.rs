//! Follows workflows beyond the part that was read, through the indexes of correlations and keys.
//!
//! A workflow that continues after the part must not look as if it had stopped. The newest workflows are followed first.
//! When the budget of reads is used up, the part is shortened to the workflows followed so far, so that percentages stay true.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use dacapo_core::{
    CorrelationId, Event, Key, Position, Version,
    bookkeeping::is_bookkeeping,
    limits::PAGE_EVENTS_MAX,
    store::{LookUp, Query, StoreError},
};

use super::{Part, Workflow};
use crate::log::{Log, PAYLOAD_BYTES_MAX, payload_bytes};

/// The budget of reads for one page. Each read may be a round trip to a database.
const READS_MAX: usize = 600;
/// Of those, one workflow may use at most this many.
const WORKFLOW_READS_MAX: usize = 100;
/// All those reads together may return at most this many events.
const EVENTS_MAX: usize = 12_000;
/// A key with more events than this counts as shared, so its other correlations are not followed.
const KEY_EVENTS_MAX: usize = 100;

/// A key or correlation that may have further events of a workflow.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Lead {
    Key(Key),
    Correlation(CorrelationId),
}

/// The events that were found by following workflows, and how much of the budget that has used.
#[derive(Default)]
pub(super) struct Beyond {
    pub(super) events: BTreeMap<Position, Arc<Event>>,
    /// The correlations that were not read to their ends.
    pub(super) unread: BTreeSet<CorrelationId>,
    followed: BTreeSet<Lead>,
    events_read: usize,
    bytes_read: usize,
}

impl Beyond {
    /// Follows the workflows of `part` that continue after it. Shortens `part` if the budget runs out.
    pub(super) fn follow_all(
        &mut self,
        log: &mut Log,
        part: &mut Part,
        events: &[Arc<Event>],
        workflows: &[Workflow],
    ) -> Result<(), StoreError> {
        let keys = continuing_keys(log, events)?;
        let causes = causes_of_later_events(log, events, part.last)?;
        for workflow in workflows.iter().rev().filter(|workflow| !workflow.is_partial) {
            let begins_continuing_key = |event: &Event| event.version.0 == 1 && keys.contains(&event.key);
            let continues = |event: &Arc<Event>| causes.contains(&event.position) || begins_continuing_key(event);
            if !workflow.variant.waits && !workflow.events.iter().any(continues) {
                continue;
            }
            if self.followed.len() >= READS_MAX || self.is_full() {
                part.first = workflow.first().position.next();
                part.has_older = true;
                break;
            }
            // Only the keys that the workflow has begun are followed.
            self.follow(log, &workflow.events, Version(1))?;
        }
        Ok(())
    }

    /// Reads what may belong to the workflow of an event, before and after it.
    pub(super) fn follow_one(&mut self, log: &mut Log, event: &Arc<Event>) -> Result<(), StoreError> {
        self.events.insert(event.position, Arc::clone(event));
        self.follow(log, std::slice::from_ref(event), Version(KEY_EVENTS_MAX as u64))
    }

    fn is_full(&self) -> bool {
        self.events_read >= EVENTS_MAX || self.bytes_read >= PAYLOAD_BYTES_MAX
    }

    /// Reads the correlations and keys of `from`, transitively. An event's key is followed only up to `version_max`.
    fn follow(&mut self, log: &mut Log, from: &[Arc<Event>], version_max: Version) -> Result<(), StoreError> {
        let mut queue = VecDeque::from(leads(from, version_max));
        let reads_max = self.followed.len() + WORKFLOW_READS_MAX;
        while let Some(lead) = queue.pop_front() {
            if self.followed.contains(&lead) {
                continue;
            }
            if self.followed.len() >= reads_max || self.is_full() {
                if let Lead::Correlation(correlation) = lead {
                    self.unread.insert(correlation);
                }
                continue;
            }
            self.followed.insert(lead.clone());
            let query = match lead {
                Lead::Key(key) => Query { key: Some(key), limit: KEY_EVENTS_MAX, ..Query::default() },
                Lead::Correlation(id) => Query { correlation: Some(id), ..Query::default() },
            };
            let page = log.ask(&query)?;
            self.events_read += page.events.len();
            self.bytes_read += payload_bytes(&page.events);
            // A key or a correlation that does not fit one page leads no further.
            if page.next.is_none() {
                queue.extend(leads(&page.events, version_max));
            } else {
                self.unread.extend(query.correlation);
            }
            self.events.extend(page.events.into_iter().map(|event| (event.position, event)));
        }
        Ok(())
    }
}

fn leads(events: &[Arc<Event>], version_max: Version) -> Vec<Lead> {
    let mut leads = Vec::new();
    for event in events.iter().filter(|event| !is_bookkeeping(&event.event_type)) {
        leads.push(Lead::Correlation(event.correlation.clone()));
        if event.version <= version_max {
            leads.push(Lead::Key(event.key.clone()));
        }
    }
    leads
}

/// Returns the keys that began among `events` and have later events too.
fn continuing_keys(log: &mut Log, events: &[Arc<Event>]) -> Result<BTreeSet<Key>, StoreError> {
    // The newest version among `events` of each key whose first event is among them.
    let mut versions: BTreeMap<&Key, Version> = BTreeMap::new();
    for event in events {
        if let Some(version) = versions.get_mut(&event.key) {
            *version = event.version;
        } else if event.version.0 == 1 && !is_bookkeeping(&event.event_type) {
            versions.insert(&event.key, event.version);
        }
    }
    let keys: Vec<Key> = versions.keys().copied().cloned().collect();
    let mut continuing = BTreeSet::new();
    for batch in keys.chunks(PAGE_EVENTS_MAX) {
        for (key, head) in log.reader().look_up(&LookUp { heads: batch.to_vec(), ..LookUp::default() })?.heads {
            if head.version > versions[&key] {
                continuing.insert(key);
            }
        }
    }
    Ok(continuing)
}

/// The events whose handlers have produced events after `last`.
fn causes_of_later_events(
    log: &mut Log,
    events: &[Arc<Event>],
    last: Position,
) -> Result<BTreeSet<Position>, StoreError> {
    let mut causes = BTreeSet::new();
    for batch in events.chunks(PAGE_EVENTS_MAX) {
        for completion in log.completions(batch)? {
            if completion.produced.iter().any(|effect| *effect > last) {
                causes.insert(completion.position);
            }
        }
    }
    Ok(causes)
}

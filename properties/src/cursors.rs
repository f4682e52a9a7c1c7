//! Checks the *cursors* from which a restarted bus continues: a service's frontier, and the next version of each lane that
//! is behind. They must not skip an event that has not ended.
//!
//! A cursor that ran ahead does no harm until the bus crashes, and then loses an event silently; so it is judged at the
//! commit that moves it.

use std::collections::BTreeMap;

use dacapo_core::{
    Position, ServiceName, Version,
    store::{Commit, LaneChange, LaneRecord},
};

use crate::{
    log::{Entry, Log},
    property::Moment,
};

/// A description of the event that a cursor has skipped, and the moments that are evidence for it.
pub(crate) type Skipped = (String, Vec<Moment>);

/// How far each service's frontier has been verified.
#[derive(Debug, Clone, Default)]
pub(crate) struct Cursors {
    frontiers: BTreeMap<ServiceName, Position>,
    checks: u64,
}

impl Cursors {
    /// Starts afresh after the log was replaced.
    pub(crate) fn reset(&mut self, log: &Log) {
        self.frontiers = log.services().map(|(name, service)| (name.clone(), service.frontier())).collect();
    }

    /// How many cursor moves were checked.
    pub(crate) fn checks(&self) -> u64 {
        self.checks
    }

    /// The first event that a cursor of this commit has skipped, if any. `log` must already hold the commit.
    pub(crate) fn check_commit(&mut self, log: &Log, commit: &Commit) -> Option<Skipped> {
        for record in &commit.services {
            // The service was registered, or its types changed. Earlier events were checked already, or do not count.
            self.frontiers.insert(record.name.clone(), record.frontier);
        }
        for change in &commit.lanes {
            if let LaneChange::Put(lane) = change
                && let Some(skipped) = self.check_lane(log, lane)
            {
                return Some(skipped);
            }
        }
        commit.frontiers.iter().find_map(|(service, frontier)| self.check_frontier(log, service, *frontier))
    }

    fn check_lane(&mut self, log: &Log, lane: &LaneRecord) -> Option<Skipped> {
        self.checks += 1;
        let service = log.service(&lane.service)?;
        let positions = log.positions_of(&lane.key);
        let passed_count = positions.len().min(lane.next_version.0.saturating_sub(1) as usize);
        // A skipped event would be the last that the service takes. Those further back were checked when the lane passed them.
        let mut passed = positions[..passed_count].iter().rev().filter_map(|position| log.at(*position));
        let last_taken = passed.find(|entry| service.takes(&entry.event))?;
        let undone = service.done(last_taken.event.position).is_none().then_some(last_taken)?;
        let subject = format!("the lane {} of {} goes on at version {}", lane.key, lane.service, lane.next_version);
        Some((describe(&subject, undone), vec![undone.durable]))
    }

    fn check_frontier(&mut self, log: &Log, name: &ServiceName, frontier: Position) -> Option<Skipped> {
        self.checks += 1;
        let service = log.service(name)?;
        let judged = self.frontiers.entry(name.clone()).or_default();
        let start = (*judged).min(log.end()).0 as usize;
        let end = frontier.min(log.end()).0 as usize;
        *judged = (*judged).max(frontier);
        let undone = log.entries().get(start..end)?.iter().find(|entry| {
            let event = &entry.event;
            // A lane that is listed as behind keeps its events from its next version on, so the frontier may pass those.
            let kept_from =
                || service.behind(&event.key).map_or(Version(u64::MAX), |behind| behind.record.next_version);
            service.takes(event) && service.done(event.position).is_none() && event.version < kept_from()
        })?;
        Some((describe(&format!("the frontier of {name} moved to position {frontier}"), undone), vec![undone.durable]))
    }
}

fn describe(subject: &str, undone: &Entry) -> String {
    let event = &undone.event;
    format!(
        "{subject}, over version {} of {} (position {}), which has not ended; a restart would lose it",
        event.version, event.key, event.position
    )
}

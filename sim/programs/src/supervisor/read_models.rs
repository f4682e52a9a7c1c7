//! Checks that the read models of programs on a bus keep up with the log. Each read model reports its own position.
//!
//! While faults last, a read model may fail or lag. After them it has a limited time to reach each end of the log, and the
//! run waits for it, so that inspections see current rows. Only the read models of running hosts count.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use dacapo_core::{Position, ServiceName, Timestamp, readable::readable};
use serde::Deserialize;

use super::{Run, US_NS};
use crate::run_request::{Ending, Line};

/// The prefix of a line that holds a read model's report.
pub(super) const BEGIN: &str = "{\"dacapo_read_model\"";

/// A handler's database has 20 seconds to recover. A read model gets these, and two of its longest pauses between attempts.
const CATCH_UP_US: u64 = 30_000_000;

#[derive(Debug, Default)]
pub(super) struct ReadModels {
    /// By host index, service and name.
    running: BTreeMap<(usize, ServiceName, String), ReadModel>,
    /// A rolling update may be the fix for these.
    failed_before_update: BTreeSet<(ServiceName, String)>,
}

#[derive(Debug)]
struct ReadModel {
    /// The incarnation of its host.
    incarnation: u64,
    report: Report,
    goal: Option<Goal>,
}

/// An end of the log that a read model has yet to reach.
#[derive(Debug, Clone, Copy)]
struct Goal {
    position: Position,
    since_us: u64,
}

#[derive(Debug, Deserialize)]
struct Report {
    service: ServiceName,
    name: String,
    position: Position,
    /// What it fails at, and the error.
    failure: Option<String>,
    /// The event that it is busy with.
    taking: Option<String>,
    stopped: bool,
}

#[derive(Deserialize)]
struct ReportLine {
    dacapo_read_model: Report,
}

impl ReadModels {
    /// Whether a read model of this host fails that had not failed before the rolling update.
    pub(super) fn has_new_failure(&self, host: usize) -> bool {
        let mut failing = self.running.iter().filter(|((n, ..), model)| *n == host && model.report.failure.is_some());
        failing.any(|((_, service, name), _)| !self.failed_before_update.contains(&(service.clone(), name.clone())))
    }

    /// Since when the run waits for one of them.
    pub(super) fn awaited_since(&self) -> Option<Timestamp> {
        self.running.values().filter_map(|model| model.goal).map(|goal| Timestamp(goal.since_us)).min()
    }
}

impl ReadModel {
    /// Sets the next goal if the last one is reached. A position beyond `end` belongs to the log as it was before a restore.
    fn update_goal(&mut self, end: Position, now_us: u64) {
        let reached = self.report.position;
        if self.report.failure.is_none() && reached <= end {
            self.goal.take_if(|goal| reached >= goal.position.min(end));
            if reached == end {
                return;
            }
        }
        self.goal.get_or_insert(Goal { position: end, since_us: now_us });
    }

    fn problem(&self, end: Position) -> String {
        match (&self.report.failure, &self.report.taking) {
            (Some(failure), _) => format!("keeps failing at {}", readable(failure)),
            (None, Some(event)) => format!("stays behind, and is still busy with {}", readable(event)),
            (None, None) => format!("stays behind at position {}, and the log ends at {end}", self.report.position),
        }
    }
}

impl Run<'_> {
    /// Handles a read model's report from host `n`.
    pub(super) fn handle_read_model(&mut self, n: usize, line: &str) -> io::Result<()> {
        let Ok(ReportLine { dacapo_read_model: report }) = serde_json::from_str(line) else {
            return self.handle_report(n, line);
        };
        let Some(bus) = &mut self.bus else { return Ok(()) };
        let id = (n, report.service.clone(), report.name.clone());
        let incarnation = self.hosts[n].incarnation;
        let previous = bus.read_models.running.remove(&id).filter(|previous| previous.incarnation == incarnation);
        if report.stopped {
            return Ok(());
        }
        if report.failure.is_some() && !self.updates.has_begun() {
            bus.read_models.failed_before_update.insert((report.service.clone(), report.name.clone()));
        }
        let goal = previous.as_ref().and_then(|previous| previous.goal);
        bus.read_models.running.insert(id, ReadModel { incarnation, report, goal });
        if previous.is_none() { self.report(&Line::ReadModelBegun) } else { Ok(()) }
    }

    /// Ends the run if a read model is late. It is called once the faults are over.
    pub(super) fn judge_read_models(&mut self) {
        if self.bus.as_ref().is_none_or(|bus| bus.read_models.running.is_empty()) {
            return;
        }
        let (now_us, within_us) = (self.plan_us(), self.allowed_ns(CATCH_UP_US * US_NS) / US_NS);
        let Some(bus) = &mut self.bus else { return };
        let (end, hosts) = (bus.end_of_log(), &self.hosts);
        bus.read_models
            .running
            .retain(|(n, ..), model| hosts[*n].incarnation == model.incarnation && hosts[*n].process.is_some());
        let mut late = None;
        for ((n, _, name), model) in &mut bus.read_models.running {
            model.update_goal(end, now_us);
            if model.goal.is_some_and(|goal| now_us > goal.since_us + within_us) {
                let release = if self.updates.runs_former_release(*n) { "the former release at " } else { "" };
                late = Some(format!(
                    "the read model {} of {release}{} {}",
                    readable(name),
                    hosts[*n].name,
                    model.problem(end)
                ));
                break;
            }
        }
        if let Some(how) = late {
            self.end(Ending::StaleReadModel(how));
        }
    }
}

//! How services processed events: completed (by which instance, at which attempt), skipped, parked or pending.
//!
//! It is derived from completions and lanes. A store does not record failed deliveries and conflicts; for a recorded
//! run, [`crate::run`] adds them from the trace.

use std::collections::BTreeMap;

use dacapo_core::{
    Event, InstanceName, Position, ServiceName, WallTime,
    store::{Completion, Ended, LaneRecord, ServiceRecord},
};

use crate::filter::{EventOutcomes, Status};

/// How one service processed one event.
#[derive(Debug, Clone, PartialEq)]
pub struct Handling {
    /// The service.
    pub service: ServiceName,
    /// How far the service has come with the event.
    pub state: State,
}

/// How far a service has come with an event.
#[derive(Debug, Clone, PartialEq)]
pub enum State {
    /// Handled.
    Completed {
        /// By whom.
        instance: Option<InstanceName>,
        /// Under which epoch of the lane.
        epoch: u64,
        /// At which attempt.
        attempt: u32,
        /// When.
        at: WallTime,
        /// The positions of what it produced.
        produced: Vec<Position>,
    },
    /// Skipped permanently.
    Skipped {
        /// When.
        at: WallTime,
    },
    /// Its lane is parked at it.
    Parked {
        /// The number of failures before it was parked.
        failures: u32,
        /// Why.
        reason: String,
    },
    /// It waits behind an event of its key that is parked.
    Behind {
        /// Failures of its own lane's first event.
        failures: u32,
    },
    /// Taken, and not ended.
    Pending {
        /// How often its lane's first event failed.
        failures: u32,
    },
}

impl Handling {
    /// Computes the state of an event that a service takes or has ended. `lane` is the event's lane, if that is behind.
    pub fn of(
        service: &ServiceRecord,
        event: &Event,
        completion: Option<Completion>,
        lane: Option<&LaneRecord>,
    ) -> Self {
        let state = match completion {
            Some(done) if done.ended == Ended::Skipped => State::Skipped { at: done.time },
            Some(done) => State::Completed {
                instance: done.instance,
                epoch: done.epoch,
                attempt: done.attempt,
                at: done.time,
                produced: done.produced,
            },
            None => {
                let failures = lane.map_or(0, |lane| lane.failures);
                match lane.and_then(|lane| lane.parked.as_ref().map(|reason| (lane.next_version, reason))) {
                    Some((at, reason)) if event.version == at => State::Parked { failures, reason: reason.clone() },
                    Some((at, _)) if event.version > at => State::Behind { failures },
                    Some(_) => State::Pending { failures: 0 },
                    None => State::Pending { failures },
                }
            }
        };
        Self { service: service.name.clone(), state }
    }

    /// The statuses that this handling has in the filter language.
    pub fn statuses(&self) -> &'static [Status] {
        match self.state {
            State::Completed { attempt, .. } if attempt > 1 => &[Status::Completed, Status::Redelivered],
            State::Completed { .. } => &[Status::Completed],
            State::Skipped { .. } => &[Status::Skipped],
            State::Parked { .. } => &[Status::Parked],
            State::Behind { .. } | State::Pending { .. } => &[Status::Pending],
        }
    }
}

/// How services processed several events, by position.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Outcomes {
    handlings: BTreeMap<Position, Vec<Handling>>,
    conflicts: BTreeMap<Position, u64>,
}

impl Outcomes {
    /// Records how services handled an event.
    pub(crate) fn put(&mut self, position: Position, handlings: Vec<Handling>) {
        if !handlings.is_empty() {
            self.handlings.insert(position, handlings);
        }
    }

    /// How each service handled one event.
    pub(crate) fn of(&self, position: Position) -> &[Handling] {
        self.handlings.get(&position).map_or(&[], Vec::as_slice)
    }

    /// Records how often the handling of an event met a conflict.
    pub(crate) fn put_conflicts(&mut self, position: Position, times: u64) {
        if times > 0 {
            self.conflicts.insert(position, times);
        }
    }

    /// How often the handling of an event met a conflict, if a trace shows that.
    pub(crate) fn conflicts(&self, position: Position) -> u64 {
        self.conflicts.get(&position).copied().unwrap_or(0)
    }

    /// Returns the outcomes of an event in the form that a filter needs.
    pub(crate) fn for_filter(&self, position: Position) -> EventOutcomes {
        let handlings = self.of(position);
        EventOutcomes {
            services: handlings.iter().map(|handling| handling.service.to_string()).collect(),
            statuses: handlings
                .iter()
                .flat_map(Handling::statuses)
                .copied()
                .chain((self.conflicts(position) > 0).then_some(Status::Conflict))
                .collect(),
        }
    }
}

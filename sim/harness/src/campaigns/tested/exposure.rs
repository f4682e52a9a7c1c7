//! Tracks whether the faults of runs happened while there was any work to disturb.
//!
//! A fault meets work if it is active while a client runs, a request waits for its response, or a service handles an event.

use std::collections::BTreeSet;

use dacapo_core::{
    NodeName,
    trace::{Record, What},
};
use serde::{Deserialize, Serialize};

/// Counts over one or more runs. The journals of 0.4.0 and earlier do not have them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Exposure {
    pub runs_with_work: u64,
    pub runs_with_fault_at_work: u64,
    pub runs_with_restart: u64,
}

impl Exposure {
    pub(super) fn add(&mut self, other: Self) {
        self.runs_with_work += other.runs_with_work;
        self.runs_with_fault_at_work += other.runs_with_fault_at_work;
        self.runs_with_restart += other.runs_with_restart;
    }
}

/// Follows one run.
#[derive(Debug, Default)]
pub(super) struct ExposureFinder {
    active_faults: BTreeSet<u32>,
    running_clients: BTreeSet<NodeName>,
    stopped_hosts: BTreeSet<NodeName>,
    pub(super) found: Exposure,
}

impl ExposureFinder {
    /// `is_busy` says whether a request or an event is in flight.
    pub(super) fn observe(&mut self, record: &Record, clients: &BTreeSet<NodeName>, is_busy: bool) {
        let host = &record.node;
        match &record.what {
            What::FaultBegun { fault } => _ = self.active_faults.insert(*fault),
            What::FaultEnded { fault } => _ = self.active_faults.remove(fault),
            What::Healed { .. } => self.active_faults.clear(),
            What::Started { .. } => {
                if clients.contains(host) {
                    self.running_clients.insert(host.clone());
                }
                if self.stopped_hosts.contains(host) {
                    self.found.runs_with_restart = 1;
                }
            }
            What::Stopped { .. } => {
                self.running_clients.remove(host);
                self.stopped_hosts.insert(host.clone());
            }
            _ => {}
        }
        if is_busy || !self.running_clients.is_empty() {
            self.found.runs_with_work = 1;
            if !self.active_faults.is_empty() {
                self.found.runs_with_fault_at_work = 1;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use dacapo_core::Timestamp;

    use super::*;

    fn exposure(records: [&What; 3]) -> (u64, u64) {
        let (mut finder, client) = (ExposureFinder::default(), NodeName::of("client-0"));
        for what in records {
            let record = Record { step: 2, at: Timestamp(0), node: client.clone(), what: what.clone() };
            finder.observe(&record, &[client.clone()].into(), false);
        }
        (finder.found.runs_with_fault_at_work, finder.found.runs_with_restart)
    }

    #[test]
    fn a_fault_meets_only_a_client_that_runs_meanwhile() {
        let (starts, stops) = (&What::Started { incarnation: 1 }, &What::Stopped { reason: String::new() });
        let (begins, ends) = (&What::FaultBegun { fault: 1 }, &What::FaultEnded { fault: 1 });
        assert_eq!(exposure([starts, begins, stops]), (1, 0));
        assert_eq!(exposure([starts, stops, begins]), (0, 0));
        assert_eq!(exposure([begins, ends, starts]), (0, 0));
        assert_eq!(exposure([starts, stops, starts]), (0, 1));
    }
}

//! Detects requests at which the previous (*former*) release fails during a rolling update.
//!
//! * A request *fails* if it gets a 500, or its connection is closed without a response.
//! * Its customer then keeps sending to that host, and the host keeps its former release.
//! * Faults make requests fail too. So only a failure that outlasts them violates `former_routes_work`.
//! * A route that has failed before the update does not count, since the update may be its fix.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{ServiceName, readable::readable, trace::What};

use super::{Run, SECOND_NS, US_NS};
use crate::{host_message::FailedRequest, run_request::Ending};

/// After the faults, what a route depends on has this long to recover, as for a handler.
const RECOVERS_WITHIN_NS: u64 = 20 * SECOND_NS;

/// This many attempts in a row must fail. A single one may hit a stale connection of a pool.
const FAILURES_MIN: u32 = 3;

#[derive(Default)]
pub(super) struct FormerRoutes {
    /// The operations whose last attempt has failed at a former release, each with that host.
    failing: BTreeMap<u64, usize>,
    failed_before: BTreeSet<(ServiceName, String)>,
}

impl FormerRoutes {
    pub(super) fn are_failing_at(&self, host: usize) -> bool {
        self.failing.values().any(|failing| *failing == host)
    }

    /// Processes a record of a customer. If the attempt has failed, a separate report of that follows.
    pub(super) fn observe(&mut self, what: &What) {
        if let What::OperationUnknown { operation, .. }
        | What::OperationAnswered { operation, .. }
        | What::OperationSkipped { operation, .. } = what
        {
            self.failing.remove(operation);
        }
    }
}

impl Run<'_> {
    pub(super) fn take_failed_request(&mut self, failed: FailedRequest) {
        let FailedRequest { operation, host, line, error, in_a_row } = failed;
        let Some(n) = self.index(&host).filter(|n| self.updates.runs_former_release(*n)) else { return };
        let route = (self.specs[n].service.clone(), route_of(&line));
        if !self.updates.has_begun() {
            self.updates.routes.failed_before.insert(route);
            return;
        }
        if self.updates.routes.failed_before.contains(&route) {
            return;
        }
        self.updates.routes.failing.insert(operation, n);
        let recovered_us = self.request.plan.settings.duration_us + self.allowed_ns(RECOVERS_WITHIN_NS) / US_NS;
        if in_a_row >= FAILURES_MIN && self.plan_us() > recovered_us {
            self.end(Ending::FormerRouteFails(format!(
                "the former release keeps failing at {line}: {}; first deploy a release that reads what the new one \
                 writes\n{}",
                readable(&error),
                self.hosts[n].output.excerpt()
            )));
        }
    }
}

/// A method and path without the query, and without the segments that have a digit.
fn route_of(line: &str) -> String {
    let path = line.split_once('?').map_or(line, |(path, _)| path);
    let segments = path.split('/').map(|segment| if segment.contains(char::is_numeric) { "*" } else { segment });
    segments.collect::<Vec<_>>().join("/")
}

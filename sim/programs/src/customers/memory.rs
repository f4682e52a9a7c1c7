//! What customers have learnt from the workload. The supervisor stores it, since a new customers' process sends the final reads,
//! and the requests after a restore.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::trace::{InProgram, What};
use dacapo_properties::Operation;

use super::{
    cookies::{Cookies, Visit},
    http::Response,
    wall_time,
};
use crate::run_request::RunRequest;

/// The cookies, and the responses of the operations that later requests come `after`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Memory {
    pub(super) cookies: Cookies,
    pub(super) answers: Vec<(Operation, Response)>,
    /// The number of each operation's last attempt.
    pub(super) attempts: BTreeMap<u64, u32>,
    /// The path and the body of each operation that was sent, if the run has a restore.
    pub(super) sent: Option<BTreeMap<u64, (String, String)>>,
    /// The operations whose last attempt is in flight, or has a response.
    not_failed: BTreeSet<u64>,
    epoch_us: u64,
    /// The operations whose responses must be stored.
    needed: BTreeSet<u64>,
    /// The operations that have no response yet, with their paths as they were sent.
    open: BTreeMap<u64, Operation>,
    /// The headers of the response that is recorded next.
    headers: Vec<(String, String)>,
}

impl Memory {
    pub(crate) fn of(request: &RunRequest) -> Self {
        let repeated = if request.plan.restores() > 0 { request.plan.operations.as_slice() } else { &[] };
        let needed = request.inspections.iter().chain(repeated).flat_map(|it| &it.after).copied().collect();
        Self {
            epoch_us: request.plan.details.epoch_us(),
            needed,
            sent: (request.plan.restores() > 0).then(BTreeMap::new),
            open: request.plan.operations.iter().map(|it| (it.id, it.clone())).collect(),
            ..Self::default()
        }
    }

    /// Whether an operation of the plan has yet to end.
    pub(crate) fn is_open(&self, operation: u64) -> bool {
        self.open.contains_key(&operation)
    }

    /// Rolls back to `earlier`. Returns the customer, operation and attempt number of each attempt whose outcome is unknown as a
    /// result.
    pub(crate) fn roll_back_to(&mut self, earlier: Self) -> Vec<(u32, u64, u32)> {
        let Self { attempts, sent, not_failed, .. } = std::mem::replace(self, earlier);
        (self.attempts, self.sent) = (attempts, sent);
        self.not_failed.clear();
        let lost = self.open.values().filter(|operation| not_failed.contains(&operation.id));
        lost.map(|operation| (operation.customer, operation.id, self.attempts[&operation.id])).collect()
    }

    /// Updates the memory from a record of a customer.
    pub(crate) fn observe(&mut self, what: &What, now_ns: u64) {
        match what {
            What::OperationSent { operation, attempt, path, body, .. } => {
                if let Some(sent) = &mut self.sent {
                    sent.entry(*operation).or_insert_with(|| (path.clone(), body.clone()));
                }
                self.attempts.insert(*operation, *attempt);
                self.not_failed.insert(*operation);
                self.open.entry(*operation).and_modify(|it| it.path.clone_from(path));
            }
            What::OperationUnknown { operation, .. } => _ = self.not_failed.remove(operation),
            What::OperationSkipped { operation, .. } => _ = self.open.remove(operation),
            What::Program(InProgram::Headers { headers, .. }) => self.headers.clone_from(headers),
            What::OperationAnswered { operation, status, body, .. } => {
                let headers = std::mem::take(&mut self.headers);
                let Some(operation) = self.open.remove(operation) else { return };
                self.cookies.store(Visit::of(&operation, wall_time(self.epoch_us, now_ns)), &headers);
                if self.needed.contains(&operation.id) {
                    self.answers.push((operation, Response { status: *status, headers, body: body.clone() }));
                }
            }
            _ => {}
        }
    }
}

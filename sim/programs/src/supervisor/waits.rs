//! Supports requests that [wait for the log](dacapo_harness::runs::engine::waits), when customers run in a separate process.
//!
//! * The supervisor writes all `News` to numbered files on the customers' disk. Each customers' process reads them all.
//! * The supervisor applies the customers' records to a copy of their pending operations, and so knows when they only wait.

use std::io;

use dacapo_core::{
    Position,
    store::Commit,
    trace::{InProgram, What},
};
use dacapo_harness::{
    Plan,
    runs::engine::{pending_operations::PendingOperations, waits::News},
};
use dacapo_properties::Operation;

use super::{Run, phases::Phase};
use crate::{customers::news_file, run_request::RunRequest};

/// What the supervisor knows of waiting customers.
pub(super) struct Waiting {
    pending: PendingOperations,
    /// How many files of news there are.
    files: usize,
}

impl Waiting {
    /// Returns `None` if no request of the run waits for the log.
    pub(super) fn of(request: &RunRequest) -> Option<Self> {
        let plan: &Plan = &request.plan;
        let has_waits = plan.operations.iter().any(Operation::waits_for_log) && !request.prepares();
        has_waits.then(|| Self { pending: PendingOperations::new(&plan.operations), files: 0 })
    }
}

impl Run<'_> {
    /// Updates the pending operations from a customer's record.
    pub(super) fn track_waits(&mut self, what: &What) {
        let Some(Waiting { pending, .. }) = &mut self.waiting else { return };
        match what {
            _ if self.phase == Phase::Inspecting => {}
            What::OperationSent { operation, .. } => _ = pending.begin(*operation),
            What::OperationSkipped { operation, .. } => pending.skip(*operation),
            What::Program(InProgram::Headers { operation, headers }) => pending.store_headers(*operation, headers),
            What::OperationAnswered { operation, status, body, .. } => {
                pending.store_body(*operation, body);
                pending.answered(*operation, *status);
            }
            _ => {}
        }
    }

    /// Whether requests are left, and all of them wait for the log.
    pub(super) fn customers_only_wait(&self) -> bool {
        self.has_requests_left() && self.waiting.as_ref().is_some_and(|waiting| waiting.pending.is_at_rest())
    }

    /// Whether a run with waits has requests that have not ended.
    pub(super) fn has_requests_left(&self) -> bool {
        self.waiting.as_ref().is_some_and(|waiting| waiting.pending.open() > 0)
    }

    pub(super) fn delays_us(&self) -> u64 {
        self.waiting.as_ref().map_or(0, |waiting| waiting.pending.delays_us())
    }

    /// Passes the news of a durable commit to the customers.
    pub(super) fn notify_waiting_customers(&mut self, commit: &Commit) -> io::Result<()> {
        let (now_us, only_waited) = (self.plan_us(), self.customers_only_wait());
        let Some(waiting) = &mut self.waiting else { return Ok(()) };
        let news = waiting.pending.observe(commit, now_us);
        if only_waited && !self.customers_only_wait() && matches!(self.phase, Phase::Healed | Phase::Settling) {
            self.resume_requests();
        }
        self.write_news(&news)
    }

    /// Stops waiting for the log. Called when only waiting requests keep the run from ending.
    pub(super) fn end_waits(&mut self) -> io::Result<()> {
        let news = self.waiting.as_mut().and_then(|waiting| waiting.pending.give_up_waiting());
        self.resume_requests();
        self.write_news(news.as_slice())
    }

    /// Resets the waits after a restore of a backup that ends at `end`. The customers' memory has been restored with it.
    pub(super) fn restore_waits(&mut self, end: Position) -> io::Result<()> {
        let Some(Waiting { pending, .. }) = &mut self.waiting else { return Ok(()) };
        let mut ended = pending.ended();
        ended.retain(|operation| !self.memory.is_open(*operation));
        // The next process knows of no attempt, so a request that had begun waits again.
        for operation in self.request.plan.operations.iter().filter(|it| !ended.contains(&it.id)) {
            pending.skip(operation.id);
        }
        pending.begin_again_from(&ended);
        pending.learn(News::LogEnds(end));
        self.write_news(&[News::LogEnds(end)])
    }

    fn write_news(&mut self, news: &[News]) -> io::Result<()> {
        let Some(waiting) = self.waiting.as_mut().filter(|_| !news.is_empty()) else { return Ok(()) };
        let file = news_file(waiting.files);
        waiting.files += 1;
        self.machines.disk("customers")?.put(&file, &serde_json::to_vec(news)?)
    }
}

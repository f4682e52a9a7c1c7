//! The shorter way for a failure of a known id.
//!
//! All requests of other ids go in one try. The rest keep their bodies and their distances: a smaller amount or a tighter schedule
//! costs many runs, may be one that the workload never sends, and makes the story no clearer.

use std::collections::BTreeMap;

use dacapo_core::trace::{Record, What};

use super::{Shrinking, clients, items, lower, settings};
use crate::{deadline::OutOfTime, plan::Plan};

/// Up to so many requests are tried to meet without any fault.
const MEETING_MAX: usize = 3;

/// Plans with only the requests of one circle: without faults, with them, and at the times to which the faults have delayed the requests.
pub(super) fn candidates(plan: &Plan, records: &[Record], circles: &[Vec<u64>]) -> Vec<Plan> {
    let mut sent_us = BTreeMap::new();
    for record in records {
        if let What::OperationSent { operation, .. } = record.what {
            sent_us.entry(operation).or_insert(record.at.0);
        }
    }
    let (mut without_faults, mut with_faults) = (Vec::new(), Vec::new());
    for circle in circles.iter().filter(|circle| !circle.is_empty()) {
        let fewer = items::with_only_operations(plan, circle.clone());
        let mut as_sent = fewer.clone();
        for operation in &mut as_sent.operations {
            operation.at_us = sent_us.get(&operation.id).copied().unwrap_or(operation.at_us);
        }
        without_faults.push(items::with_only(&fewer, &items::operations(&fewer)));
        with_faults.extend([fewer, as_sent]);
    }
    [without_faults, with_faults].concat()
}

impl Shrinking<'_> {
    pub(super) fn go_for_one_id(&mut self) -> Result<(), OutOfTime> {
        self.take_kinds_of_variations_out()?;
        if self.plan.behaviour().costly_runs {
            self.let_one_fault_strike()?;
        }
        loop {
            let before = self.plan.clone();
            self.try_these(settings::plain(&self.plan))?;
            self.take_items_out()?;
            while self.try_these(clients::smaller(&self.plan))? {}
            self.take_variations_out()?;
            self.take_waits_for_timers_out()?;
            while self.try_these(settings::with_fewer_customers(&self.plan))? {}
            if self.plan == before
                && self.is_minimal()?
                && !self.let_one_fault_do_all()?
                && !self.meet_without_faults()?
            {
                return Ok(());
            }
        }
    }

    /// Otherwise a story would tell of timers that have no part in it.
    fn take_waits_for_timers_out(&mut self) -> Result<(), OutOfTime> {
        let mut without = self.plan.clone();
        without.operations = without.operations.into_iter().map(|operation| operation.after_timers(None)).collect();
        self.try_these([without]).map(drop)
    }

    /// A fault often does no more than bring two requests together.
    fn meet_without_faults(&mut self) -> Result<bool, OutOfTime> {
        let whole = self.plan.clone();
        if whole.faults.is_empty() || whole.operations.len() > MEETING_MAX {
            return Ok(false);
        }
        self.try_these(lower::with_meeting_operations(&whole).take_while(|plan| plan.faults.is_empty()))
    }
}

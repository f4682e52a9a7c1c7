//! A shortcut for shrinking a failure whose id is known.
//!
//! All requests of other ids are removed in one try. The rest keep their bodies and their distances in time: a smaller amount or a
//! tighter schedule costs many runs, may be one that the workload never sends, and makes the story no clearer.

use std::{cmp::Reverse, collections::BTreeMap};

use dacapo_core::trace::{Record, What};

use super::{Shrinker, clients, items, lower, settings};
use crate::{basics::deadline::OutOfTime, plans::plan::Plan};

/// In a plan with at most this many requests, they are tried at the same time without any fault.
const MEETING_MAX: usize = 3;

/// The numbers of other requests that are tried together with those of the id.
const NEIGHBOURS: [usize; 4] = [0, 4, 12, 32];

/// Plans with only the requests of one circle (a list of operation ids): without faults, with them, and with them at the
/// times at which the requests were really sent.
pub(super) fn candidates(plan: &Plan, records: &[Record], circles: &[Vec<u64>]) -> Vec<Plan> {
    let sent_us = first_sent_us(records);
    let (mut without_faults, mut with_faults) = (Vec::new(), Vec::new());
    for circle in circles.iter().filter(|circle| !circle.is_empty()) {
        let fewer = items::with_only_operations(plan, circle.clone());
        without_faults.push(items::with_only(&fewer, &items::operations(&fewer)));
        with_faults.extend([fewer.clone(), as_sent(fewer, &sent_us)]);
    }
    [without_faults, with_faults].concat()
}

fn first_sent_us(records: &[Record]) -> BTreeMap<u64, u64> {
    let mut sent_us = BTreeMap::new();
    for record in records {
        if let What::OperationSent { operation, .. } = record.what {
            sent_us.entry(operation).or_insert(record.at.0);
        }
    }
    sent_us
}

fn as_sent(mut plan: Plan, sent_us: &BTreeMap<u64, u64>) -> Plan {
    for operation in &mut plan.operations {
        operation.at_us = sent_us.get(&operation.id).copied().unwrap_or(operation.at_us);
    }
    plan
}

impl Shrinker<'_> {
    /// Runs the passes of the shortcut. `own` are the requests of the failing id.
    pub(super) fn shrink_for_id(&mut self, own: &[u64]) -> Result<(), OutOfTime> {
        if self.plan.is_of_programs() {
            self.ddmin(items::faults(&self.plan), &items::operations(&self.plan))?;
            self.try_with_neighbours(own)?;
        }
        self.take_kinds_of_variations_out()?;
        if self.plan.is_of_programs() {
            self.keep_one_fault()?;
        }
        loop {
            let before = self.plan.clone();
            self.try_these(settings::plain(&self.plan))?;
            self.take_items_out()?;
            while self.try_these(clients::smaller(&self.plan))? {}
            self.take_variations_out()?;
            self.take_waits_for_timers_out()?;
            while self.try_these(settings::with_fewer_customers(&self.plan))? {}
            // If the round has changed nothing, try three last resorts. Each adopts a smaller plan if it finds one.
            if self.plan == before
                && self.is_minimal()?
                && !self.let_one_fault_do_all()?
                && !self.meet_without_faults()?
            {
                return Ok(());
            }
        }
    }

    /// A race may need the load of the requests just before it. Programs have few runs, so these are tried before any search.
    fn try_with_neighbours(&mut self, own: &[u64]) -> Result<(), OutOfTime> {
        let whole = self.plan.clone();
        // A plan that has only a few other requests is small enough already.
        if whole.operations.len() <= own.len() + NEIGHBOURS[1] {
            return Ok(());
        }
        let sent_us = first_sent_us(&self.trials.records(&whole));
        let last_us = own.iter().filter_map(|id| sent_us.get(id)).max();
        let mut earlier: Vec<u64> = sent_us.keys().copied().collect();
        earlier.retain(|id| !own.contains(id) && sent_us.get(id) <= last_us);
        earlier.sort_by_key(|id| Reverse(sent_us[id]));
        let with = |count: usize| earlier.iter().take(count).chain(own).copied().collect();
        self.try_these(NEIGHBOURS.map(|count| as_sent(items::with_only_operations(&whole, with(count)), &sent_us)))
            .map(drop)
    }

    /// Removes the waits for timers. Otherwise a story would show timers that play no part in the failure.
    fn take_waits_for_timers_out(&mut self) -> Result<(), OutOfTime> {
        let mut without = self.plan.clone();
        without.operations = without.operations.into_iter().map(|operation| operation.after_timers(None)).collect();
        self.try_these([without]).map(drop)
    }

    /// Tries overlapping requests without any fault, since a fault often does nothing but bring two requests together.
    fn meet_without_faults(&mut self) -> Result<bool, OutOfTime> {
        let whole = self.plan.clone();
        if whole.faults.is_empty() || whole.operations.len() > MEETING_MAX {
            return Ok(false);
        }
        self.try_these(lower::with_meeting_operations(&whole).take_while(|plan| plan.faults.is_empty()))
    }
}

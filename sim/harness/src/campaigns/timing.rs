//! Violations that the simulator's handling of time may have caused. A seed is then judged by another plan.
//!
//! * **A session expired.** A person would log in again, and a workload cannot. So a violation by a response or at the end
//!   does not count if a request got 401 or 403 only because time has jumped. The seed runs without the jumps, and a warning
//!   quotes the violation, since 403 may as well mean "too late".
//! * It does count if the jumps cause it without those requests, and their absence alone does not.
//! * **The run without the jumps ended too soon.** If it has timers and a violation at its end, it goes on until its workflows rest.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use dacapo_core::{
    timer,
    trace::{Record, What},
};

use crate::{
    plans::{
        fault::Fault,
        plan::{Plan, PlanError, time_jump},
    },
    runs::{
        engine::Engine,
        run::{End, Outcome, RunOptions, Runner, tapped},
    },
};

/// The facts of a run that show whether the handling of time may have caused its violation.
#[derive(Debug, Clone, Default)]
pub(crate) struct Timing {
    has_timers: bool,
    has_jumped: bool,
    /// The operations that got 401 or 403. If time has jumped, only those since the first jump.
    unauthorized: BTreeSet<u64>,
    /// The step of the last response.
    answered_at: u64,
    /// A description of the violation that was attributed to an expired session.
    pub(super) excused: Option<String>,
}

/// Gathers the [`Timing`] of one run.
#[derive(Clone, Default)]
pub(super) struct TimingTap(Arc<Mutex<Timing>>);

impl TimingTap {
    pub(super) fn on(options: &RunOptions) -> (Self, RunOptions) {
        let tap = Self::default();
        (tap.clone(), tapped(options, move |record| tap.observe(record)))
    }

    pub(super) fn take(&self) -> Timing {
        std::mem::take(&mut self.timing())
    }

    fn observe(&self, record: &Record) {
        match &record.what {
            What::CommitDurable { commit } | What::Found { commit } => {
                self.timing().has_timers |= commit.events.iter().any(|event| event.event_type.as_str() == timer::SET);
            }
            What::OperationAnswered { operation, status, .. } => {
                let mut timing = self.timing();
                timing.answered_at = record.step;
                if matches!(status, 401 | 403) {
                    timing.unauthorized.insert(*operation);
                }
            }
            What::Said { .. } if time_jump::recorded(record).is_some() => {
                let mut timing = self.timing();
                if !std::mem::replace(&mut timing.has_jumped, true) {
                    timing.unauthorized.clear();
                }
            }
            _ => {}
        }
    }

    fn timing(&self) -> MutexGuard<'_, Timing> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Timing {
    fn of_run(runner: &dyn Runner, plan: &Plan, engine: Engine) -> Result<(Self, Outcome), PlanError> {
        let (tap, options) = TimingTap::on(&RunOptions { engine, ..RunOptions::default() });
        let outcome = runner.run(plan, &options)?;
        Ok((tap.take(), outcome))
    }

    /// Returns the plan to judge instead of `plan`, whose run had `outcome`; `None` if that verdict stands.
    pub(super) fn other_plan(
        &mut self,
        runner: &dyn Runner,
        plan: &Plan,
        engine: Engine,
        outcome: &Outcome,
    ) -> Result<Option<Plan>, PlanError> {
        let Some(violation) = outcome.violation.as_deref() else { return Ok(None) };
        if outcome.end != End::Violated || plan.has_trial() {
            return Ok(None);
        }
        let is_at_end = violation.step == 0;
        // The run may have ended too soon.
        if is_at_end && self.has_timers && !plan.details.until_rest {
            let longer = plan.clone().with_rest(true);
            let (mut timing, outcome) = Self::of_run(runner, &longer, engine)?;
            let other = timing.other_plan(runner, &longer, engine, &outcome)?;
            self.excused = timing.excused;
            return Ok(Some(other.unwrap_or(longer)));
        }
        // A session may have expired. The requests that are refused only with jumps of time show whether it has.
        let may_be_of_response = is_at_end || violation.step == self.answered_at;
        if !may_be_of_response || !self.has_jumped || self.unauthorized.is_empty() {
            return Ok(None);
        }
        let plain = without_deadline_faults(plan).with_rest(false);
        let (mut other, plain_outcome) = Self::of_run(runner, &plain, engine)?;
        let refused = &self.unauthorized - &other.unauthorized;
        if refused.is_empty() {
            return Ok(None);
        }
        // The violation counts if the jumps cause it without those requests too.
        let fewer = plan.without_operations(&refused).with_rest(true);
        if other.fails_by_jumps_alone(runner, &fewer, engine)? {
            return Ok(Some(fewer));
        }
        let message = violation.message.lines().next().unwrap_or_default();
        self.excused = Some(format!("{}: {message}", violation.property));
        // If a fault has ended the session, the workflows may still need the longer run.
        if plain.faults.len() < plan.faults.len() {
            return Ok(Some(other.other_plan(runner, &plain, engine, &plain_outcome)?.unwrap_or(plain)));
        }
        Ok(Some(plain))
    }

    /// Whether `plan` fails only with its faults of deadlines, and gets no 401 or 403 that this run has not got too.
    fn fails_by_jumps_alone(&self, runner: &dyn Runner, plan: &Plan, engine: Engine) -> Result<bool, PlanError> {
        if plan.operations.is_empty() || !plan.faults.iter().any(Fault::awaits_workflow) {
            return Ok(false);
        }
        let (timing, outcome) = Self::of_run(runner, plan, engine)?;
        if outcome.end != End::Violated || !timing.unauthorized.is_subset(&self.unauthorized) {
            return Ok(false);
        }
        let (_, outcome) = Self::of_run(runner, &without_deadline_faults(plan), engine)?;
        Ok(outcome.violation.is_none())
    }
}

/// Returns the plan without the faults that make time jump to a deadline. They are those that await a workflow.
fn without_deadline_faults(plan: &Plan) -> Plan {
    let mut plan = plan.clone();
    plan.faults.retain(|fault| !fault.awaits_workflow());
    plan
}

//! Makes and judges the runs of one plan: the first run, and those that verify, excuse or explain it.

use std::sync::mpsc;

use dacapo_core::{
    finding::{Finding, Severity},
    trace::{Record, What},
};

use super::{
    result::{FinishedRun, SeedFailure, SeedResult},
    timing::TimingTap,
};
use crate::{
    findings::{
        acceptance::Acceptance,
        finding::{FindingTap, Occurrence, message},
        report::{Thoroughness, Violated, difference},
        verify::{AuditedRun, RunComparison, compare},
    },
    plans::plan::{Plan, PlanError, details::PassedOver},
    runs::{
        engine::phases::BEYOND_LIMITS,
        recorder::Keep,
        run::{Outcome, RunOptions, Runner, calls::Calls, tapped},
    },
};

/// How a plan is run and judged.
#[derive(Clone, Copy)]
pub struct Examination<'a> {
    /// Whether to run it twice, and compare the runs.
    pub twice: bool,
    /// How much is found out about a violation.
    pub telling: Thoroughness,
    /// The findings that are no failures.
    pub accepted: &'a [Acceptance],
    /// Called with a violation's result at once, before any run that verifies or explains it.
    pub seen: &'a dyn Fn(&SeedResult),
}

/// The first run of a plan, before it is judged.
struct FirstRun {
    run: AuditedRun,
    /// The records of faults that began or ended.
    fault_records: Vec<Record>,
    tap: FindingTap,
}

impl Examination<'_> {
    /// A single run, without a callback and without accepted findings.
    pub const PLAIN: Self = Self { twice: false, telling: Thoroughness::Brief, accepted: &[], seen: &|_| {} };

    /// Runs a plan. If an accepted finding hides another failure, the result is that of the plan
    /// [without the finding's faults](SeedResult::left_out).
    pub fn run(&self, runner: &dyn Runner, plan: &Plan, options: &RunOptions) -> Result<FinishedRun, PlanError> {
        self.run_explaining(runner, plan, options, &|_| true)
    }

    /// Runs a plan, and explains its violation only if `explains` returns true for the result.
    pub(crate) fn run_explaining(
        &self,
        runner: &dyn Runner,
        plan: &Plan,
        options: &RunOptions,
        explains: &dyn Fn(&SeedResult) -> bool,
    ) -> Result<FinishedRun, PlanError> {
        self.run_without(&[], runner, plan, options, explains)
    }

    /// Runs the plan of a seed like [`run_explaining`](Self::run_explaining). If the simulator's handling of time may have
    /// caused its violation, the result is that of [another plan](SeedResult::judged_plan).
    pub(super) fn run_drawn(
        &self,
        runner: &dyn Runner,
        plan: &Plan,
        options: &RunOptions,
        explains: &dyn Fn(&SeedResult) -> bool,
    ) -> Result<FinishedRun, PlanError> {
        let (timing, with_timing) = TimingTap::on(options);
        let first = self.first_run(runner, plan, &with_timing)?;
        // The run that tells a violation judges all promises, since a bug of the bus may be the cause.
        let is_doubted = first.run.outcome.violation.is_some() && plan.details.trusts_bus;
        let doubting_plan = is_doubted.then(|| plan.clone().doubting_bus());
        let plan = doubting_plan.as_ref().unwrap_or(plan);
        let mut timing = timing.take();
        let other = timing.other_plan(runner, plan, options.engine, &first.run.outcome)?;
        let mut run = match &other {
            Some(other) => self.run_without(&[], runner, other, options, explains)?,
            None => self.judge(first, &[], runner, plan, options, explains)?,
        };
        run.result.local.timing = timing;
        run.result.local.other_plan = other.or(doubting_plan).map(Box::new);
        Ok(run)
    }

    /// Runs and judges a plan. `left_out` holds the ids of the faults that have already been removed from it.
    fn run_without(
        &self,
        left_out: &[u32],
        runner: &dyn Runner,
        plan: &Plan,
        options: &RunOptions,
        explains: &dyn Fn(&SeedResult) -> bool,
    ) -> Result<FinishedRun, PlanError> {
        self.judge(self.first_run(runner, plan, options)?, left_out, runner, plan, options, explains)
    }

    /// Judges a first run against the acceptances. Then it runs the plan again to compare, and to explain, as far as is asked.
    fn judge(
        &self,
        first: FirstRun,
        left_out: &[u32],
        runner: &dyn Runner,
        plan: &Plan,
        options: &RunOptions,
        explains: &dyn Fn(&SeedResult) -> bool,
    ) -> Result<FinishedRun, PlanError> {
        let FirstRun { run: mut first, fault_records, tap } = first;
        let (outcome, violation) = (&first.outcome, first.outcome.violation.as_deref());
        let occurrence = violation.map(|it| Occurrence::new(plan, it.property, &it.message, tap.of_violation(outcome)));
        let acceptance = occurrence.as_ref().and_then(|occurrence| self.acceptance_of(plan, outcome, occurrence));
        let mut result = SeedResult { left_out: left_out.to_vec(), ..SeedResult::of(plan, options.engine, outcome) };
        match (violation.zip(occurrence), acceptance) {
            (None, _) => self.record_warning(plan, outcome, tap.warning(), &mut result),
            (Some((limit, _)), _) if limit.property == BEYOND_LIMITS => {
                result.failure = Some(SeedFailure::Undecided(limit.message.clone()));
            }
            (Some((_, Occurrence { identity, .. })), Some(acceptance)) => {
                // The accepted finding may hide another failure, so the plan is run again without the faults that it names.
                let faults = acceptance.faults_in(plan);
                if !faults.is_empty() {
                    let reduced = faults.iter().copied().fold(plan.clone(), Plan::without_fault);
                    let reduced =
                        self.run_without(&[left_out, &faults].concat(), runner, &reduced, options, explains)?;
                    if reduced.result.failure.is_some() {
                        return Ok(reduced);
                    }
                }
                // The accepted violation may hide another one, so the plan is run again with it ignored.
                if let Some(behind) = plan_ignoring(acceptance, plan, outcome) {
                    let behind = self.run_without(left_out, runner, &behind, options, explains)?;
                    if behind.result.failure.is_some() {
                        return Ok(behind);
                    }
                }
                result.accepted = Some(acceptance.clone());
                result.accepted_as = identity.route.is_some().then_some(identity);
            }
            (Some((violation, occurrence)), None) => {
                result.finding = occurrence.finding.map(Box::new);
                result.failure = Some(SeedFailure::Violated(Violated::seen(plan, outcome, violation, &fault_records)));
                result.also_violated = outcome.reached.invariants.also_violated(plan, self.accepted);
                (self.seen)(&result);
            }
        }
        let compared = if self.twice { compare(runner, plan, options, &first)? } else { RunComparison::Equal };
        if let RunComparison::Calls(warning) = &compared {
            result.tested.calls_differ = Some(warning.clone());
        }
        let difference = compared.into_difference();
        if let Some(difference) = &difference {
            result.failure = Some(SeedFailure::Differs(difference::of_seed(difference)));
            result.accepted = None;
        }
        if self.telling != Thoroughness::Brief
            && explains(&result)
            && let (Some(SeedFailure::Violated(violated)), Some(violation)) = (&mut result.failure, &outcome.violation)
        {
            let run = (outcome, first.calls.detail.as_mut());
            let (examined, story) = Violated::examined(runner, plan, options.engine, run, violation, self.telling)?;
            *violated = examined;
            match &mut result.finding {
                Some(finding) => finding.story = story,
                None => result.set_story(story),
            }
        }
        Ok(FinishedRun { result, outcome: first.outcome, difference, calls: first.calls })
    }

    /// Records a finding that only warns, or its acceptance. The run has passed either way.
    fn record_warning(&self, plan: &Plan, outcome: &Outcome, finding: Option<Finding>, result: &mut SeedResult) {
        let Some(finding) = finding else { return };
        let is_gap = finding.severity == Severity::Gap;
        let occurrence = Occurrence::new(plan, finding.verdict.name(), &message(&finding), Some(finding));
        result.accepted_warning = self.acceptance_of(plan, outcome, &occurrence).cloned();
        if is_gap && result.accepted_warning.is_some() {
            result.accepted_as = Some(occurrence.identity);
        }
    }

    fn first_run(&self, runner: &dyn Runner, plan: &Plan, options: &RunOptions) -> Result<FirstRun, PlanError> {
        let (tap, options) = FindingTap::attach(options);
        let (sender, fault_records) = mpsc::channel();
        let options = tapped(&options, move |record| {
            if matches!(record.what, What::FaultBegun { .. } | What::FaultEnded { .. }) {
                drop(sender.send(record.clone()));
            }
        });
        let first = if options.keep == Keep::All && self.telling != Thoroughness::Brief {
            let (outcome, calls) = crate::stories::recording::detailed(runner, plan, &options)?;
            AuditedRun { outcome, calls }
        } else if self.twice {
            AuditedRun::run(runner, plan, &options)?
        } else {
            AuditedRun { outcome: runner.run(plan, &options)?, calls: Calls::default() }
        };
        Ok(FirstRun { run: first, fault_records: fault_records.try_iter().collect(), tap })
    }

    fn acceptance_of(&self, plan: &Plan, outcome: &Outcome, occurrence: &Occurrence) -> Option<&Acceptance> {
        let has_begun = |id: &u32| outcome.faults.iter().any(|fault| fault.id == *id && fault.begun > 0);
        let has_cause = |it: &Acceptance| it.after.is_none() || it.faults_in(plan).iter().any(has_begun);
        self.accepted.iter().find(|it| it.covers(plan, occurrence) && has_cause(it))
    }
}

/// Returns the plan changed to ignore an accepted violation of a declared invariant; `None` if the run has no such violation.
fn plan_ignoring(acceptance: &Acceptance, plan: &Plan, outcome: &Outcome) -> Option<Plan> {
    outcome.reached.invariants.first.as_ref()?;
    let accepted = PassedOver { property: acceptance.property.clone(), message: acceptance.message.clone() };
    let mut plan = plan.clone();
    if plan.details.passed_over.contains(&accepted) {
        return None;
    }
    plan.details.passed_over.push(accepted);
    Some(plan)
}

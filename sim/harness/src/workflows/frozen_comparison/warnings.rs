//! At the end of a campaign, shrinks, saves and reports once each finding that is only a warning.

use std::{sync::Arc, time::Duration};

use dacapo_core::digest::digest_of;

use super::PROPERTY;
use crate::{
    Minimality, Plan, PlanError, RunOptions, Runner, ShrinkOptions,
    acceptance::acceptance_of,
    campaign::result::run_plan,
    judging::policy::Needs,
    recorder::Keep,
    report::{Telling, size},
    shrink::shrink,
    tested::Warning,
    workflows::{Teller, WorkflowSummary, summary::DeviationCount},
};

/// The time limit for shrinking one finding. It is short because the finding only warns. `dacapo shrink` can continue.
const SHRINK_MAX: Duration = Duration::from_secs(10);
const SHRINK_OF_PROGRAMS_MAX: Duration = Duration::from_secs(45);

/// If there are more findings than this, they share the shrinking time of this many.
const FULLY_SHRUNK_MAX: u32 = 4;

/// Faults are listed only up to this number. A plan with more has not been shrunk, and most of its faults do not matter.
const FAULTS_NAMED_MAX: usize = 4;

impl Teller<'_> {
    /// A warning for each finding, with the command that replays it.
    pub fn warnings(&self, summary: &WorkflowSummary, runner: &dyn Runner) -> Vec<(Warning, Option<String>)> {
        let mut all = Vec::new();
        for (what, found) in &summary.found {
            (self.progress)(all.len() + 1, summary.found.len());
            let mut warning = Warning::new(PROPERTY, Needs::STRICT, found.heading(what));
            let command = self.add_story(&mut warning, found, summary.found.len() as u32, runner);
            if let Err(error) = &command {
                warning.text.extend(["\n  ", &error.to_string()]);
            }
            all.push((warning, command.ok()));
        }
        all
    }

    /// Adds the story to a warning, and returns the command.
    fn add_story(
        &self,
        warning: &mut Warning,
        found: &DeviationCount,
        findings: u32,
        runner: &dyn Runner,
    ) -> Result<String, PlanError> {
        let (original, engine) = (Plan::from_json(&found.plan)?, found.origin.engine);
        let (plan, is_cut_short) = self.shrink_plan(&original, found, findings, runner);
        let options = RunOptions { engine, keep: Keep::All, ..RunOptions::default() };
        let result = run_plan(runner, &plan, false, Telling::Story, &options)?.result;
        let (Some(violated), Some(acceptance)) = (result.violated(), acceptance_of(&plan)) else {
            return Err(PlanError::Malformed(
                "a second run does not show it; check that runs are deterministic".to_owned(),
            ));
        };
        let diagnosis = result.diagnosis();
        let mut lines = Vec::from_iter(diagnosis.title.clone());
        // The first two lines only identify the finding, as the heading does.
        lines.extend(violated.message.lines().skip(2).map(str::to_owned));
        lines.extend(violated.told.iter().cloned());
        lines.extend(diagnosis.suspects.iter().map(|suspect| format!("look at {suspect}")));
        let shrunk = if plan == original { String::new() } else { format!(", shrunk from {}", size(&original)) };
        let caveat = if is_cut_short { " Shrinking stopped early, so it may not be minimal." } else { "" };
        lines.push(format!("The plan has {}{shrunk}.{caveat}", size(&plan)));
        if plan.faults.len() <= FAULTS_NAMED_MAX {
            lines.extend(plan.faults.iter().map(|fault| format!("  {}", fault.describe())));
        }
        lines.extend((self.accept)(&acceptance));
        for line in &lines {
            warning.text.extend(["\n  ", line]);
        }
        warning.diagnosis = Some(diagnosis);
        match self.save("ending", digest_of(0, &acceptance.message), &plan) {
            Ok(file) => Ok((self.replay_plan)(&file, &plan, engine)),
            Err(error) => {
                Err(PlanError::Malformed(format!("cannot save its plan in {}: {error}", self.directory.display())))
            }
        }
    }

    /// The shrunk plan, and whether time ran out before it was minimal.
    fn shrink_plan(&self, original: &Plan, found: &DeviationCount, findings: u32, runner: &dyn Runner) -> (Plan, bool) {
        if self.shrink_within.is_zero() {
            return (original.clone(), false);
        }
        let limit = if original.behaviour().costly_runs { SHRINK_OF_PROGRAMS_MAX } else { SHRINK_MAX };
        let budget = self.shrink_within.min(limit) * FULLY_SHRUNK_MAX / findings.max(FULLY_SHRUNK_MAX);
        let mut options = ShrinkOptions::within(budget, found.origin.engine, self.jobs);
        if let Some(clock) = &self.clock {
            options.budget = Some((Arc::clone(clock), budget));
        }
        // The requests of the deviating workflow are usually enough, so try these first.
        let mut reduced = original.clone();
        reduced.operations.retain(|operation| found.requests.contains(&operation.id));
        let is_sendable = reduced.operations.iter().flat_map(|it| &it.after).all(|id| found.requests.contains(id));
        let start = if is_sendable && reproduces(runner, &reduced, &options.run) { &reduced } else { original };
        match shrink(runner, start, &options) {
            Ok(shrunk) => (shrunk.plan, shrunk.minimality != Minimality::Minimal),
            Err(_) => (original.clone(), false),
        }
    }
}

fn reproduces(runner: &dyn Runner, plan: &Plan, options: &RunOptions) -> bool {
    runner.run(plan, options).is_ok_and(|outcome| outcome.violation.is_some_and(|it| it.property == PROPERTY))
}

//! The facts of a violation, and the extra runs that establish them.

use dacapo_core::{
    finding::{Finding, Line, as_text},
    narrate::{self, StoryLine},
    trace::{Record, What},
};
use dacapo_picture::detail::Detail;
use dacapo_properties::{Scenario, Violation};
use serde::{Deserialize, Serialize};

use crate::{
    findings::finding::Occurrence,
    plans::{
        fault::Fault,
        plan::{Plan, PlanError},
    },
    runs::{
        engine::Engine,
        judging::properties::is_of_bus,
        run::{Outcome, RunOptions, Runner},
    },
    stories::{
        explain::{explain_with, timeline},
        recording,
    },
};

/// How many records are kept with a violation; `replay --trace` prints all.
const STORY_LINES_MAX: usize = 12;

/// Up to this many faults are left out one by one. With more, shrinking finds the needed ones in fewer runs.
const ATTRIBUTED_MAX: usize = 8;

/// How much is found out about a failure, at the price of extra runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Thoroughness {
    /// The property, its message and the plan.
    Brief,
    /// Also the records that led to it: one more run.
    OneRun,
    /// Also whether it needs faults or time to pass, and what a crash has left undone: up to four more runs.
    Story,
    /// Also which faults are needed: one more run for each, unless they are many or runs are costly.
    Attributed,
}

/// A violated property, with what people need to understand it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Violated {
    /// The name of the property.
    pub property: String,
    /// The sentence that describes the property.
    pub sentence: String,
    /// The step at which the violation was seen; 0 means the end of the run.
    pub step: u64,
    /// The time of that step.
    pub at_us: u64,
    /// Who did what.
    pub message: String,
    /// What led to it, in sentences.
    pub told: Vec<String>,
    /// The requests with their responses, and the faults, one line each. Empty if `told` already has them.
    #[serde(default)]
    pub timeline: Vec<String>,
    /// The records that belong to it, oldest first.
    pub story: Vec<StoryLine>,
    /// The faults that had begun by then, oldest first.
    pub faults: Vec<FaultLine>,
    /// Whether the same property breaks without any fault; none if that was not tried.
    pub without_faults: Option<bool>,
    /// The plan, as a file holds it.
    pub plan: String,
}

/// A fault that began.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FaultLine {
    /// Its number in the plan.
    pub fault: u32,
    /// The step at which it began.
    pub step: u64,
    /// The time at which it began.
    pub at_us: u64,
    /// Whether it was still active when the property broke.
    pub on: bool,
    /// Whether the property holds when this one is left out; none if that was not tried.
    pub needed: Option<bool>,
    /// What it is.
    pub text: String,
}

impl Violated {
    /// Converts it to an `Occurrence`. `plan` must be its own plan, already parsed.
    pub fn occurrence(&self, plan: &Plan, finding: Option<&Finding>) -> Occurrence {
        Occurrence::new(plan, &self.property, &self.message, finding.cloned())
    }

    /// Whether a detailed run has explained it.
    pub fn has_story(&self) -> bool {
        !(self.told.is_empty() && self.timeline.is_empty() && self.story.is_empty())
    }

    /// The facts that need no extra run. `of_faults` are the records of faults that began or ended.
    pub fn seen(plan: &Plan, outcome: &Outcome, violation: &Violation, of_faults: &[Record]) -> Self {
        Self {
            property: violation.property.to_owned(),
            sentence: violation.sentence.to_owned(),
            step: violation.step,
            at_us: u64::try_from(outcome.simulated.as_micros()).unwrap_or(u64::MAX),
            message: violation.message.clone(),
            faults: fault_lines(plan, of_faults, violation.step),
            plan: plan.to_json(),
            ..Self::default()
        }
    }

    /// Builds the story, and finds the needed faults if `telling` asks for that. Runs the plan again unless `detail` is given.
    pub(crate) fn examined(
        runner: &dyn Runner,
        plan: &Plan,
        engine: Engine,
        (outcome, detail): (&Outcome, Option<&mut Detail>),
        violation: &Violation,
        telling: Thoroughness,
    ) -> Result<(Self, Vec<Line>), PlanError> {
        let mut again = None;
        let (outcome, detail) = if let Some(detail) = detail {
            (outcome, detail)
        } else {
            let (outcome, detail) = again.insert(recording::run_observed(runner, plan, engine)?);
            (&*outcome, detail)
        };
        // The first run may have trusted the bus.
        let violation = outcome.violation.as_deref().filter(|it| is_of_bus(it.property)).unwrap_or(violation);
        recording::mark_cause(runner, plan, engine, outcome, detail, telling != Thoroughness::OneRun);
        let (mut violated, story) =
            Self::with_story(runner.scenario(), plan, outcome, violation, (&outcome.records, detail));
        if telling == Thoroughness::Attributed && !plan.is_of_programs() {
            violated.try_without_faults(runner, plan, engine)?;
        }
        Ok((violated, story))
    }

    /// Builds the story of a violation from the records of its run, which must be either complete or empty.
    /// Also returns the lines from which `told` was formatted.
    pub(crate) fn with_story(
        scenario: &dyn Scenario,
        plan: &Plan,
        outcome: &Outcome,
        violation: &Violation,
        (records, detail): (&[Record], &Detail),
    ) -> (Self, Vec<Line>) {
        let mut steps = violation.steps.clone();
        steps.extend(Some(violation.step).filter(|step| *step > 0));
        let seen = Self::seen(plan, outcome, violation, records);
        let lines =
            if records.is_empty() { Vec::new() } else { explain_with(scenario, plan, records, detail, violation) };
        let violated = Self {
            at_us: at(records, violation.step).map_or(seen.at_us, |record| record.at.0),
            told: as_text(&lines),
            timeline: timeline(scenario, plan, records, violation),
            story: story(&steps, records, STORY_LINES_MAX),
            ..seen
        };
        (violated, lines)
    }

    /// Runs the plan without any fault, then without one fault at a time, to find out which are needed.
    fn try_without_faults(&mut self, runner: &dyn Runner, plan: &Plan, engine: Engine) -> Result<(), PlanError> {
        let breaks = |plan: &Plan| -> Result<bool, PlanError> {
            let outcome = runner.run(plan, &RunOptions { engine, ..RunOptions::default() })?;
            Ok(outcome.violation.is_some_and(|violation| violation.property == self.property))
        };
        let without_faults = breaks(&Plan { faults: Vec::new(), ..plan.clone() })?;
        if !without_faults && self.faults.len() <= ATTRIBUTED_MAX {
            for line in &mut self.faults {
                line.needed = Some(!breaks(&plan.clone().without_fault(line.fault))?);
            }
        }
        self.without_faults = Some(without_faults);
        Ok(())
    }
}

/// Describes the records of the last `lines_max` of these steps.
pub(crate) fn story(steps: &[u64], records: &[Record], lines_max: usize) -> Vec<StoryLine> {
    let hidden = steps.len().saturating_sub(lines_max);
    steps[hidden..].iter().filter_map(|step| at(records, *step)).map(narrate::line).collect()
}

/// The record of a step, among all records of a run. Steps count from 1.
fn at(records: &[Record], step: u64) -> Option<&Record> {
    records.get(usize::try_from(step.checked_sub(1)?).ok()?)
}

/// The faults that had begun before a step (0: in the whole run), in the order in which they last began.
fn fault_lines(plan: &Plan, records: &[Record], step: u64) -> Vec<FaultLine> {
    let mut lines: Vec<FaultLine> = Vec::new();
    for record in records.iter().take_while(|record| step == 0 || record.step <= step) {
        match record.what {
            What::FaultBegun { fault } => {
                lines.retain(|line| line.fault != fault);
                let text = plan.faults.iter().find(|planned| planned.id == fault);
                lines.push(FaultLine {
                    fault,
                    step: record.step,
                    at_us: record.at.0,
                    on: true,
                    needed: None,
                    text: text.map_or_else(|| "not in the plan".to_owned(), Fault::describe),
                });
            }
            What::FaultEnded { fault } => {
                lines.iter_mut().filter(|line| line.fault == fault).for_each(|line| line.on = false);
            }
            _ => {}
        }
    }
    lines
}

//! The plan of a finding names what it seeks. Its run violates the property if it deviates in just that way, so a smaller plan
//! never turns into another finding.

use std::{panic::resume_unwind, thread};

use dacapo_core::readable::readable;
use dacapo_properties::{Judged, Violation};
use serde::{Deserialize, Serialize};

use super::{PROPERTY, comparison::Comparison, rules::Deviation, run::Run, usual::UsualBehaviour};
use crate::{
    acceptance::Acceptance,
    plan::{Plan, PlanDetails, PlanError},
    run::{End, Outcome, RunOptions, Runner},
    workflows::variants::recording,
};

pub(crate) const SENTENCE: &str = "a workflow ends as it does without faults, unless the code knows the case";

/// As much as a main thread has.
const STACK_BYTES: usize = 8 << 20;

/// The deviation that a plan shows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sought {
    pub(super) what: String,
    /// Whether it takes the rules for shared keys and the final state.
    pub(super) thorough: bool,
    /// What the campaign's first baselines have shown. They are not run again.
    pub(super) usual: UsualBehaviour,
}

impl Plan {
    pub(super) fn seeking(mut self, ending: Option<Sought>) -> Self {
        self.set_details(&PlanDetails { ending, ..self.details() });
        self
    }

    /// Whether it is the plan of a finding about a workflow.
    #[doc(hidden)]
    pub fn seeks_ending(&self) -> bool {
        self.details().ending.is_some()
    }
}

/// Makes a run with `run`. If its plan seeks a deviation, `runner` makes the baselines for that.
pub fn run_seeking(
    runner: &dyn Runner,
    plan: &Plan,
    options: &RunOptions,
    run: impl FnOnce(&RunOptions) -> Result<Outcome, PlanError>,
) -> Result<Outcome, PlanError> {
    let Some(sought) = plan.details().ending else { return run(options) };
    let (mut outcome, records) = recording(options, true, run)?;
    if !outcome.passed() {
        return Ok(outcome);
    }
    let run = Run::of(plan, &records);
    let judgement = apart(|| Comparison::new(runner, plan, &run).judge(&sought.usual, sought.thorough));
    outcome.judged.push(Judged {
        name: PROPERTY,
        sentence: SENTENCE,
        source: "docs/guides/older-forms.md",
        checks: (run.workflows.len() - judgement.unjudged.len()) as u64,
        sometimes: Vec::new(),
    });
    if let Some(deviation) = judgement.deviations.into_iter().find(|it| it.what == sought.what) {
        let (message, steps) = (message(&deviation), deviation.records);
        outcome.violation =
            Some(Box::new(Violation { property: PROPERTY, sentence: SENTENCE, step: 0, message, steps }));
        outcome.end = End::Violated;
    }
    Ok(outcome)
}

/// Its first two lines tell findings apart. So they have nothing of one run, but in quotes.
pub(super) fn message(Deviation { what, place, lines, .. }: &Deviation) -> String {
    let mut message = format!("{}; see {place:?}\n", readable(what));
    for line in lines {
        message.extend(["\n", &readable(line)]);
    }
    message
}

/// The acceptance for the finding of a plan, still without a reason.
pub(crate) fn acceptance_of(plan: &Plan) -> Option<Acceptance> {
    Some(Acceptance::new(PROPERTY, &format!("{}; **", readable(&plan.details().ending?.what)), ""))
}

/// Works on another thread. The caller's may collect what handlers log and read, and baselines are no part of that.
fn apart<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    thread::scope(|scope| {
        let thread = thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, work);
        thread.expect("a thread can be started").join().unwrap_or_else(|panic| resume_unwind(panic))
    })
}

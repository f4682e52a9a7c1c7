//! The plan of a finding names what it seeks. Its run violates the property if it deviates in just that way, so a smaller plan
//! never turns into another finding.

use std::{panic::resume_unwind, thread};

use dacapo_core::readable::readable;
use dacapo_properties::{Judged, Violation};

use super::{PROPERTY, comparison::Comparison, rules::Deviation, run::Run};
use crate::{
    judging::properties::ENDS_AS_IN_BASELINE,
    plan::{Plan, PlanDetails, PlanError, ending::Sought},
    run::{End, Outcome, RunOptions, Runner},
    workflows::variants::recording,
};

/// As much as a main thread has.
const STACK_BYTES: usize = 8 << 20;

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
        sentence: ENDS_AS_IN_BASELINE.1,
        source: "docs/guides/older-forms.md",
        checks: (run.workflows.len() - judgement.unjudged.len()) as u64,
        sometimes: Vec::new(),
    });
    if let Some(deviation) = judgement.deviations.into_iter().find(|it| it.what == sought.what) {
        let (message, steps) = (message(&deviation), deviation.records);
        outcome.violation =
            Some(Box::new(Violation { property: PROPERTY, sentence: ENDS_AS_IN_BASELINE.1, step: 0, message, steps }));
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

/// Works on another thread. The caller's may collect what handlers log and read, and baselines are no part of that.
fn apart<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    thread::scope(|scope| {
        let thread = thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, work);
        thread.expect("a thread can be started").join().unwrap_or_else(|panic| resume_unwind(panic))
    })
}

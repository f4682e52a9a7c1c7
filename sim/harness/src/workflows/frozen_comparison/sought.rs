//! Runs the plan of a finding, which names the deviation that it seeks. The run violates the property only if it shows exactly
//! that deviation, so shrinking never turns one finding into another.

use std::{panic::resume_unwind, thread};

use dacapo_core::readable::readable;
use dacapo_properties::{Judged, Violation};

use super::{PROPERTY, comparison::Comparison, rules::Deviation, run::Run};
use crate::{
    judging::properties::ENDS_AS_IN_BASELINE,
    plan::{Plan, PlanError, ending::Sought},
    run::{End, Outcome, RunOptions, Runner},
    workflows::variants::run_recording,
};

/// The stack size of the comparison's thread, which equals that of a main thread.
const STACK_BYTES: usize = 8 << 20;

impl Plan {
    pub(super) fn seeking(mut self, ending: Option<Sought>) -> Self {
        self.details.ending = ending;
        self
    }

    /// Whether it is the plan of a finding about a workflow.
    #[doc(hidden)]
    pub fn seeks_ending(&self) -> bool {
        self.details.ending.is_some()
    }
}

/// Calls `run`. If the plan seeks a deviation, `runner` runs the baselines that are needed to find it.
pub fn run_seeking(
    runner: &dyn Runner,
    plan: &Plan,
    options: &RunOptions,
    run: impl FnOnce(&RunOptions) -> Result<Outcome, PlanError>,
) -> Result<Outcome, PlanError> {
    let Some(sought) = plan.details.ending.clone() else { return run(options) };
    let (mut outcome, records) = run_recording(options, true, run)?;
    if !outcome.passed() {
        return Ok(outcome);
    }
    let run = Run::of(plan, &records);
    let judgement = on_own_thread(|| Comparison::new(runner, plan, &run).judge(&sought.usual, sought.thorough));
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

/// Formats a violation's message. Its first two lines identify the finding, so details of one run appear there only in quotes.
pub(super) fn message(Deviation { what, place: location, lines, .. }: &Deviation) -> String {
    let mut message = format!("{}; see {location:?}\n", readable(what));
    for line in lines {
        message.extend(["\n", &readable(line)]);
    }
    message
}

/// Runs `work` on another thread. The caller's thread may collect what handlers log and read, which must exclude baselines.
fn on_own_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    thread::scope(|scope| {
        let thread = thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, work);
        thread.expect("a thread can be started").join().unwrap_or_else(|panic| resume_unwind(panic))
    })
}

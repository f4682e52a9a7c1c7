//! Finds out whether a violation needs faults or jumps of a clock. A story begins with that, if a run without them has shown it.

use dacapo_core::{
    finding::{Line, LineKind},
    trace::{Record, What},
};
use dacapo_picture::detail::Detail;

use super::{FAULTS_MAX, Past, time};
use crate::{
    plans::{
        fault::{Fault, Harm},
        plan::Plan,
    },
    runs::{
        engine::Engine,
        run::{End, Outcome, RunOptions, Runner},
    },
    stories::recording,
};

/// What further runs have shown. The default value stands for no further runs.
#[derive(Default)]
pub(crate) struct Needs {
    /// The run without faults, if it passes and the plan has so few faults that they explain the difference.
    pub(super) baseline: Option<(Vec<Record>, Detail)>,
    fails_without_faults: bool,
    /// The faults that move clocks, if the plan passes without them.
    clock_faults: Vec<Fault>,
    /// Whether the plan passes without the jumps of time that its workload makes.
    has_time_jumps: bool,
    is_ended_by_bound: bool,
}

impl Needs {
    /// Makes up to three further runs, if it may. `outcome` must hold all its records.
    pub(crate) fn of(
        runner: &dyn Runner,
        plan: &Plan,
        engine: Engine,
        outcome: &Outcome,
        may_run: bool,
    ) -> Option<Self> {
        let past = Past::of(runner.scenario(), &outcome.records, outcome.violation.as_deref()?);
        if !past.is_of_invariant() || plan.has_trial() {
            return None;
        }
        let needs = if may_run { Self::by_rerunning(runner, plan, engine, &past) } else { Self::default() };
        Some(Self { is_ended_by_bound: outcome.end == End::Stuck, ..needs })
    }

    fn by_rerunning(runner: &dyn Runner, plan: &Plan, engine: Engine, past: &Past<'_>) -> Self {
        let options = RunOptions { engine, ..RunOptions::default() };
        let passes = |plan: &Plan| runner.run(plan, &options).is_ok_and(|outcome| outcome.passed());
        let (mut needs, begun) = (Self::default(), begun_faults(past, plan));
        let without_faults = Plan { faults: Vec::new(), ..plan.clone() };
        if !begun.is_empty()
            && let Ok((outcome, detail)) = recording::run_observed(runner, &without_faults, engine)
        {
            needs.fails_without_faults =
                outcome.violation.as_ref().is_some_and(|it| it.property == past.violation.property);
            if outcome.passed() && plan.faults.len() <= FAULTS_MAX {
                needs.baseline = Some((outcome.records, detail));
            }
        }

        let clock_faults: Vec<&Fault> = begun.into_iter().filter(|fault| moves_clock(fault)).collect();
        if !clock_faults.is_empty() && !needs.fails_without_faults {
            let mut steady = plan.clone();
            steady.faults.retain(|fault| !moves_clock(fault));
            if (steady.faults.is_empty() && needs.baseline.is_some()) || passes(&steady) {
                needs.clock_faults = clock_faults.into_iter().cloned().collect();
            }
        }

        if plan.describe_time_jumps(past.records.last().map_or(0, |record| record.at.0)).is_some() {
            let mut steady = plan.clone();
            steady.details.time_jumps = Vec::new();
            needs.has_time_jumps = passes(&steady);
        }
        needs
    }

    /// The first sentences of a story.
    pub(super) fn opening(&self, past: &Past<'_>, plan: &Plan) -> Vec<Line> {
        let mut sentences = Vec::new();
        if self.is_ended_by_bound {
            sentences.push("The run was cut short: work was left when its time for recovery ended.".to_owned());
        }
        if past.may_lack_timer() {
            sentences.extend(time::waiting_timers(past).map(|timers| format!("The run was cut short. {timers}")));
        }
        let mut lines: Vec<Line> = sentences.drain(..).map(|text| LineKind::Sentence.line(text)).collect();
        if !self.clock_faults.is_empty() {
            lines.push(clock_faults_line(&self.clock_faults, plan));
        }
        if self.fails_without_faults {
            sentences.push("No fault is needed: the plan violates this without its faults too.".to_owned());
        } else if plan.faults.is_empty() {
            sentences.push("No fault is needed.".to_owned());
        }
        if self.has_time_jumps {
            sentences
                .push("This run needs a jump of the clocks: it passes if the workload lets no time pass.".to_owned());
        }
        lines.extend(sentences.into_iter().map(|text| LineKind::Sentence.line(text)));
        lines
    }
}

/// Says that the run needs these faults. Faults of deadlines get other words, since deadlines also pass with correct clocks.
fn clock_faults_line(clock_faults: &[Fault], plan: &Plan) -> Line {
    let are_of_deadlines = clock_faults.iter().all(Fault::awaits_workflow);
    let needed = if are_of_deadlines { "time to pass at a bad moment" } else { "a jump of a clock" };
    let faults: Vec<String> = clock_faults.iter().map(|it| format!("#{} ({})", it.id, it.what.describe())).collect();
    let mut line =
        LineKind::Sentence.line(format!("This run needs {needed}: it passes without fault {}.", faults.join(" and ")));
    // If the plan has only this fault, the story describes it where it begins.
    line.brief = (plan.faults.len() == 1).then(|| format!("This run needs {needed}."));
    line
}

fn begun_faults<'p>(past: &Past<'_>, plan: &'p Plan) -> Vec<&'p Fault> {
    let has_begun =
        |id: u32| past.records.iter().any(|it| matches!(it.what, What::FaultBegun { fault } if fault == id));
    plan.faults.iter().filter(|fault| has_begun(fault.id)).collect()
}

fn moves_clock(fault: &Fault) -> bool {
    fault.awaits_workflow()
        || matches!(fault.what, Harm::ClockStep { .. } | Harm::ClockOffset { .. } | Harm::ClockDrift { .. })
}

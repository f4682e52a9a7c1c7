//! Describes a recorded run in words: its plan, its faults and its violation.
//!
//! The [`Detail`] of a run holds what its trace does not: the *actions* of programs, such as messages and file calls, and
//! the *invocations* of services that run in this process.

use dacapo_core::{NodeName, invocation, planted::Bug};
use dacapo_picture::{
    detail::Detail,
    run::{self, Fault, Manifest, Operation, Violation, Way},
    words,
};
use dacapo_properties::Scenario;

use crate::{
    basics::cast,
    plans::{
        fault::{self, Harm, Trigger},
        plan::{Plan, PlanError},
    },
    runs::{
        engine::Engine,
        recorder::Keep,
        run::{Outcome, RunOptions, Runner, calls::Calls},
    },
    stories::explain,
};

/// Runs a plan for its report or its page: with all records, and with the messages and file calls of its programs.
pub fn run_in_detail(runner: &dyn Runner, plan: &Plan, engine: Engine) -> Result<(Outcome, Detail), PlanError> {
    let (outcome, mut detail) = run_observed(runner, plan, engine)?;
    mark_cause(runner, plan, engine, &outcome, &mut detail, true);
    Ok((outcome, detail))
}

/// Runs a plan in detail, without explaining its violation.
pub(crate) fn run_observed(runner: &dyn Runner, plan: &Plan, engine: Engine) -> Result<(Outcome, Detail), PlanError> {
    let (outcome, calls) = detailed(runner, plan, &RunOptions { engine, keep: Keep::All, ..RunOptions::default() })?;
    Ok((outcome, calls.detail.unwrap_or_default()))
}

/// Runs a plan, and returns its calls, which hold the detail. Services in this process record their invocations.
pub(crate) fn detailed(runner: &dyn Runner, plan: &Plan, options: &RunOptions) -> Result<(Outcome, Calls), PlanError> {
    let mut calls = Calls::detailed();
    let (outcome, mut invocations) = invocation::collecting(|| runner.run_audited(plan, options, &mut calls));
    explain::complete_sources(&mut invocations);
    if let Some(detail) = calls.detail_mut() {
        detail.invocations.append(&mut invocations);
        explain::choose_lines(&mut detail.invocations);
    }
    Ok((outcome?, calls))
}

/// Marks the actions in a violation's story. Also adds the story itself, the id that failed, and what a crash left undone.
/// Without further runs, the story leaves out what those would have shown.
pub(crate) fn mark_cause(
    runner: &dyn Runner,
    plan: &Plan,
    engine: Engine,
    outcome: &Outcome,
    detail: &mut Detail,
    may_run: bool,
) {
    let Some(violation) = outcome.violation.as_deref() else { return };
    // For a violated invariant, further runs show what the violation needs. For other violations, this is `None`.
    let needs = explain::Needs::of(runner, plan, engine, outcome, may_run);
    detail.breach = explain::breach_of(runner.scenario(), plan, (&outcome.records, detail), violation);
    if !detail.actions.is_empty() {
        mark_actions(runner, plan, engine, outcome, detail, may_run);
    } else if detail.invocations.is_empty() && needs.is_none() {
        return;
    }
    if detail.story.is_empty() {
        let records_and_detail = (&outcome.records[..], &*detail);
        let needs = needs.unwrap_or_default();
        detail.story = explain::explain_knowing(runner.scenario(), plan, records_and_detail, violation, &needs);
    }
}

/// Marks the actions that belong to the story, and adds those that a run without faults does and this one left undone.
fn mark_actions(
    runner: &dyn Runner,
    plan: &Plan,
    engine: Engine,
    outcome: &Outcome,
    detail: &mut Detail,
    may_run: bool,
) {
    let Some(violation) = outcome.violation.as_deref() else { return };
    explain::mark_actions(runner.scenario(), plan, &outcome.records, detail, violation);
    let actions = detail.actions.len();
    explain::add_undone(detail, &outcome.records, || {
        let baseline = (may_run && !plan.faults.is_empty()).then(|| Plan { faults: Vec::new(), ..plan.clone() })?;
        run_observed(runner, &baseline, engine).ok().map(|(outcome, detail)| (outcome.records, detail))
    });
    // What was left undone may complete a pattern.
    if detail.actions.len() > actions {
        explain::mark_actions(runner.scenario(), plan, &outcome.records, detail, violation);
    }
}

/// Adds the causes of the violation to a manifest, for a run [in detail](run_in_detail).
pub fn explain_in_detail(
    manifest: &mut Manifest,
    scenario: &dyn Scenario,
    plan: &Plan,
    outcome: &Outcome,
    detail: &Detail,
) {
    let (Some(recorded), Some(violation)) = (&mut manifest.violation, &outcome.violation) else { return };
    recorded.add_story(&dacapo_core::finding::as_text(&explain::explain_with(
        scenario,
        plan,
        &outcome.records,
        detail,
        violation,
    )));
    recorded.list(&explain::timeline(scenario, plan, &outcome.records, violation));
    if !run::has_bus(&outcome.records) {
        recorded.steps = explain::listed_steps(scenario, plan, &outcome.records, detail, violation);
    }
}

/// Describes a run of a plan. Where the code comes from, and which commands repeat the run, is for the caller to add.
pub fn manifest(name: String, plan: &Plan, engine: Engine, outcome: &Outcome) -> Manifest {
    let violation = outcome.violation.as_deref().map(|violation| Violation {
        property: violation.property.to_owned(),
        sentence: violation.sentence.to_owned(),
        message: violation.message.clone(),
        step: violation.step,
        steps: violation.steps.clone(),
    });
    Manifest {
        version: run::VERSION,
        name,
        seed: plan.seed,
        scenario: plan.scenario.clone(),
        profile: plan.profile.clone(),
        engine: engine.name().to_owned(),
        bug: plan.bug.map(|bug: Bug| bug.name().to_owned()),
        fingerprint: outcome.fingerprint.to_string(),
        simulated_us: u64::try_from(outcome.simulated.as_micros()).unwrap_or(u64::MAX),
        violation,
        faults: plan.faults.iter().map(fault_of).collect(),
        operations: plan.operations.iter().map(operation_of).collect(),
        properties: outcome.judged.iter().map(|judged| (judged.name.to_owned(), judged.checks)).collect(),
        ..Manifest::default()
    }
}

fn fault_of(fault: &fault::Fault) -> Fault {
    let at_host = match &fault.trigger {
        Trigger::On { host, .. } => Some(host),
        Trigger::At { .. } => None,
    };
    let mut hosts: Vec<String> = fault.what.hosts().into_iter().chain(at_host).map(ToString::to_string).collect();
    hosts.sort_unstable();
    hosts.dedup();
    Fault {
        id: fault.id,
        family: fault.family.to_string(),
        text: fault.describe(),
        hosts,
        needed: None,
        cut: cut_by(&fault.what),
        clock: clock_of(&fault.what),
    }
}

/// The connections that a fault cuts, with their directions.
fn cut_by(harm: &Harm) -> Vec<Way> {
    let names = |hosts: &[NodeName]| hosts.iter().map(ToString::to_string).collect();
    let direction = |from: &[NodeName], to: &[NodeName]| Way { from: names(from), to: names(to) };
    match harm {
        Harm::Partition { a, b } => vec![direction(a, b), direction(b, a)],
        Harm::PartitionOneWay { from, to } => vec![direction(from, to)],
        _ => Vec::new(),
    }
}

/// The error that a fault causes in a clock.
fn clock_of(harm: &Harm) -> Option<String> {
    match harm {
        Harm::ClockOffset { offset_us, .. } => Some(words::signed(*offset_us)),
        Harm::ClockStep { wall_us, .. } => Some(words::signed(*wall_us)),
        Harm::ClockDrift { ppm, .. } => Some(format!("{ppm:+} µs/s")),
        _ => None,
    }
}

fn operation_of(operation: &dacapo_properties::Operation) -> Operation {
    let method = operation.method_name();
    let text = format!("{} {method} {} {}", operation.service, operation.path, operation.body);
    Operation {
        id: operation.id,
        at_us: operation.at_us,
        customer: cast::customer(operation.customer).to_string(),
        text: text.trim_end().to_owned(),
    }
}

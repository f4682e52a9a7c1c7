//! `dacapo shrink`: the smallest plan that still fails the same way.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::Context as _;
use dacapo_campaign::{
    bugs::{
        base::{BugBase, KnownBug, Small},
        fix_check::Changes,
    },
    output::commands::engine_flag,
    report::{plan_text, terminal::print_violation},
    subject::{Subject, accepted},
};
use dacapo_harness::{
    Engine, Engines, Minimality, Plan, PlanError, RunOptions, Runner, ShrinkError, ShrinkOptions, Shrunk,
    campaigns::{
        detailed::DetailedRun,
        shrink::{Watch, budget_for, shrink_run},
    },
    findings::{finding::kinds::Kinds, report::Thoroughness},
};
use dacapo_picture::words::count;
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    good,
    interrupt::SearchClock,
    shell::{program, quote},
    span,
    stopwatch::Stopwatch,
    strong,
};
use serde::Serialize;

use super::{arguments::ShrinkArguments, print_undecided};

/// Shrinking takes at least this many runs: of one candidate, of the result, and for its story.
const RUNS_MIN: u32 = 3;
/// A story takes at most this many.
const STORY_RUNS_MAX: u32 = 5;

/// The result, for `--json`.
#[derive(Serialize)]
struct ShrinkLine<'a> {
    seed: u64,
    property: &'a str,
    message: &'a str,
    minimality: Minimality,
    operations: usize,
    faults: usize,
    operations_before: usize,
    faults_before: usize,
    runs: u64,
    wall_s: f64,
    file: Option<String>,
    bug: Option<&'a str>,
    plan: &'a Plan,
}

/// Shrinks a plan, and prints it.
pub(crate) fn run(terminal: &Terminal, arguments: &ShrinkArguments) -> anyhow::Result<Exit> {
    let since_start = Stopwatch::start();
    let (subject, named) = arguments.plan.find(terminal)?;
    let engine = arguments.plan.engine(&subject, &named);
    let runner = subject.runner()?;
    let full =
        &dacapo_campaign::bugs::old_plan::choose(terminal, &*runner, named.plan.clone(), named.known.as_ref(), engine)
            .plan;
    let time = Arc::new(SearchClock::begin()?);
    // The saved bug keeps the result only if this is its very plan and engine.
    let known = named.known.as_ref().filter(|bug| bug.engine == engine && bug.plan == *full);
    let first = first_run(&*runner, full, known, engine).map_err(|error| Usage::error(error.to_string()))?;
    if let Some(why) = first.result.undecided() {
        print_undecided(terminal, full, why);
        return Ok(Exit::Inconclusive);
    }
    let time_left = || arguments.time.map(|time| time.saturating_sub(since_start.elapsed()));
    let has_time_for = |runs| time_left().is_none_or(|left| left > first.took * runs);
    if !has_time_for(RUNS_MIN) && first.result.violated().is_some() {
        print_violation(terminal, &first.result, &first.plan);
        let needed = span((since_start.elapsed() + first.took * RUNS_MIN).as_secs_f64());
        let size = plan_text::size(&first.plan);
        terminal.status("not shrunk", format_args!("{size}; --time is too short, allow more than {needed}"));
        return Ok(Exit::Violated);
    }
    let budget = time_left().unwrap_or_else(|| budget_for(first.took));
    terminal.note(format_args!(
        "{} {} {}, {}: {}, for up to {}",
        strong("shrink"),
        if full.has_trial() { "trial" } else { "seed" },
        full.seed,
        full.scenario,
        plan_text::size(&first.plan),
        span(budget.as_secs_f64()),
    ));
    let options = ShrinkOptions {
        run: RunOptions { engine, ..RunOptions::default() },
        budget: Some((time, budget)),
        jobs: arguments.jobs.count(),
    };
    let watch = Stopwatch::start();
    // Saves each smaller plan. An error is ignored here, since saving the final plan will report it.
    let smaller = |plan: &Plan| {
        if let Some(bug) = known {
            let small = Small { minimality: Minimality::TimeRanOut, plan: plan.clone() };
            drop(BugBase::at(&arguments.plan.bugs).keep_small(bug.clone(), small));
        }
    };
    let progress = Watch { note: &|note| terminal.note(note), smaller: &smaller };
    let (shrunk, other) = match shrink_run(&*runner, &first, &options, None, progress) {
        Ok(shrunk) => shrunk,
        Err(ShrinkError::Passes) => {
            terminal
                .line(format_args!("{}: the plan violates no property, so there is nothing to shrink", good("passed")));
            return Ok(Exit::Passed);
        }
        Err(ShrinkError::Plan(error)) => return Err(Usage::error(error.to_string())),
    };
    let wall_s = watch.elapsed().as_secs_f64();
    let file = save(arguments, &subject, known, &shrunk)?;
    let telling = if has_time_for(STORY_RUNS_MAX) { Thoroughness::Story } else { Thoroughness::OneRun };
    let result = DetailedRun::of(&*runner, &shrunk.plan, engine, telling)
        .map_err(|error| Usage::error(error.to_string()))?
        .result;
    print_violation(terminal, &result, &shrunk.plan);
    let may_name_fault = shrunk.minimality == Minimality::Minimal && has_time_for(1);
    let advice = accepted::advice(&subject, &first.result, Some(&result), may_name_fault).unwrap_or_default();
    print_report(terminal, full, &shrunk, other.as_ref(), wall_s);
    let replay_args = match (&file, known) {
        (Some(file), _) => {
            let flag = engine_flag(&subject, engine, Engines::of_plan(full));
            format!("{}{flag}", quote(file.display()))
        }
        (None, Some(bug)) => format!("{}{}", bug.id, dacapo_campaign::bugs::bugs_flag(&arguments.plan.bugs)),
        (None, None) => unreachable!("without a saved bug, the plan is written to a file"),
    };
    for (label, line) in advice {
        terminal.command(label, line);
    }
    terminal.command("repeat", format_args!("{} replay {replay_args}", program()));
    terminal.object(
        "shrunk",
        &ShrinkLine {
            seed: full.seed,
            property: &shrunk.failing.property,
            message: &shrunk.violation.message,
            minimality: shrunk.minimality,
            operations: shrunk.plan.operation_count() as usize,
            faults: shrunk.plan.faults.len(),
            operations_before: full.operation_count() as usize,
            faults_before: full.faults.len(),
            runs: shrunk.runs,
            wall_s: (wall_s * 1e3).round() / 1e3,
            file: file.map(|file| file.display().to_string()),
            bug: known.map(|bug| bug.id.as_str()),
            plan: &shrunk.plan,
        },
    );
    Ok(Exit::Violated)
}

/// The run that shrinking starts from. It resumes from a bug's partly shrunk plan, if that still shows the bug.
fn first_run(
    runner: &dyn Runner,
    full: &Plan,
    known: Option<&KnownBug>,
    engine: Engine,
) -> Result<DetailedRun, PlanError> {
    // `Kinds` tells whether two violations are the same kind of failure.
    let kinds = Kinds::in_plans(runner.scenario(), &[full]);
    if let Some(bug @ KnownBug { small: Some(Small { minimality: Minimality::TimeRanOut, plan }), .. }) = known
        && let Ok(run) = DetailedRun::of(runner, plan, engine, Thoroughness::OneRun)
        && run.outcome.violation.as_deref().is_some_and(|now| kinds.is(&kinds.of(&bug.property, &bug.message), now))
    {
        return Ok(run);
    }
    DetailedRun::of(runner, full, engine, Thoroughness::OneRun)
}

/// Saves the plan in the file of `--out`, and with the bug if it is a saved one; without either, in `.dacapo/`.
fn save(
    arguments: &ShrinkArguments,
    subject: &Subject,
    known: Option<&KnownBug>,
    shrunk: &Shrunk,
) -> anyhow::Result<Option<PathBuf>> {
    if let Some(bug) = known {
        let small = Small { minimality: shrunk.minimality, plan: shrunk.plan.clone() };
        let base = BugBase::at(&arguments.plan.bugs);
        let file = base.keep_small(bug.clone(), small)?;
        let mut changes = Changes::detect(subject, bug, &file);
        // If the bug has a fingerprint that this code and engine would repeat, the smallest plan gets one too.
        if changes.is_same_code && arguments.plan.engine.is_none() && changes.saved.fingerprint_of(&bug.plan).is_some()
        {
            changes.saved.note_run(&shrunk.plan, shrunk.outcome.fingerprint.0);
            base.replace_inputs(&file, &changes.saved)?;
        }
    }
    let out = match (&arguments.out, known) {
        (Some(out), _) => out.clone(),
        (None, Some(_)) => return Ok(None),
        (None, None) => {
            Path::new(".dacapo").join(format!("{}-seed-{}-small.json", shrunk.failing.property, shrunk.plan.seed))
        }
    };
    let directory = out.parent().unwrap_or(Path::new(""));
    dacapo_harness::plans::secrets::create_directory(directory)
        .and_then(|()| fs::write(&out, shrunk.plan.to_json()))
        .with_context(|| format!("cannot write the smallest plan to {}", out.display()))?;
    Ok(Some(out))
}

/// Prints what is left of the plan, and what was removed.
fn print_report(terminal: &Terminal, full: &Plan, shrunk: &Shrunk, other: Option<&Shrunk>, wall_s: f64) {
    let plan = &shrunk.plan;
    for line in plan_text::lines(plan) {
        terminal.item(format_args!("  {line}"));
    }
    terminal.line("");
    for (index, line) in plan_text::removed(full, plan).iter().enumerate() {
        terminal.status(if index == 0 { "removed" } else { "" }, line);
    }
    terminal.status("effort", format_args!("{}, {}", count(shrunk.runs, "run", "runs"), span(wall_s)));
    terminal
        .status("smallest", format_args!("{}; {}", plan_text::size(plan), plan_text::minimality(shrunk.minimality)));
    if let Some(other) = other {
        let size = plan_text::size(&other.plan);
        terminal.status(
            "also",
            format_args!("{size} violate the same property in another way: {}", other.violation.message),
        );
        for line in plan_text::lines(&other.plan) {
            terminal.item(format_args!("  {line}"));
        }
    }
}

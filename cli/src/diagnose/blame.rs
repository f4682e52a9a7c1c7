//! `dacapo blame`: the step of a run at which its failure became inevitable. It runs random continuations from many
//! steps, and finds the one at which the share of failing ones rises most.

use std::{path::Path, sync::Arc};

use dacapo_campaign::{
    blame::{Blame, BlameError, BlameOptions, Certainty, Share, blame as blame_plan},
    bugs::base::KnownBug,
    output::record,
    report::terminal::print_violation,
};
use dacapo_core::{
    Timestamp, narrate,
    trace::{Fingerprint, Record, What},
};
use dacapo_harness::{
    Plan, RunOptions,
    campaigns::result::{SeedResult, explained},
};
use dacapo_picture::{
    run::{Blamed, Run},
    words::count,
};
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    good,
    interrupt::SearchClock,
    span,
    stopwatch::Stopwatch,
    strong,
};
use serde::Serialize;

use super::{arguments::BlameArguments, is_undecided};

/// A share of failing continuations, for `--json`.
#[derive(Serialize)]
struct ShareLine {
    step: u64,
    failing: u64,
    of: u64,
    /// Wilson's interval, in thousandths.
    interval_permille: (u64, u64),
}

impl ShareLine {
    fn new(step: u64, share: Share) -> Self {
        Self { step, failing: share.failing, of: share.of, interval_permille: share.interval_permille() }
    }
}

/// The result, for `--json`.
#[derive(Serialize)]
struct BlameLine<'a> {
    seed: u64,
    property: &'a str,
    message: &'a str,
    step: u64,
    at_us: Option<u64>,
    certainty: Certainty,
    before: ShareLine,
    after: ShareLine,
    violated_at_step: u64,
    curve: Vec<ShareLine>,
    around: &'a [Record],
    runs: u64,
    left_out: u64,
    strayed: u64,
    wall_s: f64,
}

/// Finds the step, and prints it.
pub(crate) fn run(terminal: &Terminal, arguments: &BlameArguments) -> anyhow::Result<Exit> {
    let (subject, named) = arguments.plan.find(terminal)?;
    let (engine, known) = (arguments.plan.engine(&subject, &named), named.known.clone());
    // Use the same plan as `replay`, so that the step numbers match those that it prints.
    let saved = if arguments.as_found { named.plan } else { named.smallest() };
    let runner = subject.runner()?;
    let plan = &dacapo_campaign::bugs::old_plan::choose(terminal, &*runner, saved, known.as_ref(), engine).plan;
    let time = Arc::new(SearchClock::begin()?);
    if is_undecided(terminal, &*runner, plan, engine)? {
        return Ok(Exit::Inconclusive);
    }
    terminal.note(format_args!(
        "{} {} {}, {}: {} continuations from each step, for up to {}",
        strong("blame"),
        if plan.has_trial() { "trial" } else { "seed" },
        plan.seed,
        plan.scenario,
        arguments.samples,
        span(arguments.time.as_secs_f64()),
    ));
    let options = BlameOptions {
        run: RunOptions { engine, ..RunOptions::default() },
        budget: Some((time, arguments.time)),
        samples: arguments.samples,
        jobs: arguments.jobs.count(),
    };
    let watch = Stopwatch::start();
    let blame = match blame_plan(&*runner, plan, &options) {
        Ok(blame) => blame,
        Err(BlameError::Passes) => {
            terminal
                .line(format_args!("{}: the plan violates no property, so there is no step to find", good("passed")));
            return Ok(Exit::Passed);
        }
        Err(error) => return Err(Usage::error(error.to_string())),
    };
    let wall_s = watch.elapsed().as_secs_f64();
    let result = explained(&*runner, plan, engine).map_err(|error| Usage::error(error.to_string()))?;
    print_violation(terminal, &result, plan);
    print_report(terminal, &blame, wall_s);
    if let Some((bug, blamed)) = known.zip(describe_step(&blame, plan)) {
        mark_in_page(terminal, &bug, &result, blamed)?;
    }
    let record = blamed_record(&blame);
    terminal.object(
        "blame",
        &BlameLine {
            seed: plan.seed,
            property: &blame.failing.property,
            message: &blame.violation.message,
            step: blame.step,
            at_us: record.map(|record| record.at.0),
            certainty: blame.certainty,
            before: ShareLine::new(blame.before_step, blame.before),
            after: ShareLine::new(blame.step, blame.after),
            violated_at_step: blame.violation.step,
            curve: blame.curve.iter().map(|(step, share)| ShareLine::new(*step, *share)).collect(),
            around: &blame.around,
            runs: blame.runs,
            left_out: blame.left_out,
            strayed: blame.strayed,
            wall_s: (wall_s * 1e3).round() / 1e3,
        },
    );
    Ok(match blame.certainty {
        Certainty::TimeRanOut => Exit::Inconclusive,
        Certainty::Located | Certainty::FromTheStart => Exit::Violated,
    })
}

/// Marks the step in the page that a campaign has drawn of this run, if there is one.
fn mark_in_page(terminal: &Terminal, bug: &KnownBug, run: &SeedResult, blamed: Blamed) -> anyhow::Result<()> {
    let (runs, id) = (Path::new(record::DIRECTORY), &bug.id);
    let run_name = if bug.small.is_some() { format!("{id}-small") } else { id.clone() };
    let Ok(mut drawn) = Run::open(&runs.join(run_name)) else { return Ok(()) };
    if drawn.manifest.fingerprint == Fingerprint(run.fingerprint).to_string() {
        drawn.manifest.blamed = Some(blamed);
        terminal.status("picture", record::write_page(&drawn, runs.join(format!("{id}.html")))?.display());
    }
    Ok(())
}

/// Describes the step that decides the run. Returns `None` unless it was located.
fn describe_step(blame: &Blame, plan: &Plan) -> Option<Blamed> {
    let record = blamed_record(blame).filter(|_| blame.certainty == Certainty::Located)?;
    let (Record { step, at, node, .. }, Blame { before, after, .. }) = (record, blame);
    let fault = plan.faults.iter().find(|fault| record.what == What::FaultBegun { fault: fault.id });
    let what = match (&record.what, fault) {
        (_, Some(fault)) => format!("by a fault: {}", fault.what.describe()),
        (What::Mark { name }, _) => format!("on {node}: {name}"),
        _ => format!("on {node}: {}", narrate::line(record).text),
    };
    let text = format!(
        "at step {step} ({at}), {what}. Of random continuations from before it, {before} fail; from after it, {after}"
    );
    Some(Blamed { step: *step, text })
}

fn blamed_record(blame: &Blame) -> Option<&Record> {
    blame.around.iter().find(|record| record.step == blame.step)
}

fn print_report(terminal: &Terminal, blame: &Blame, wall_s: f64) {
    for record in &blame.around {
        let mark = if record.step == blame.step { ">" } else { " " };
        terminal.item(format_args!("{mark}{}", dacapo_core::narrate::line(record)));
    }
    terminal.line("");
    for (label, share, step) in [("before", blame.before, blame.before_step), ("after", blame.after, blame.step)] {
        if share.of > 0 {
            terminal.status(label, format_args!("{share} of the continuations from step {step} fail"));
        }
    }
    terminal.status("effort", format_args!("{}, {}", count(blame.runs, "run", "runs"), span(wall_s)));
    if blame.left_out > 0 {
        let faults = count(blame.left_out, "random fault", "random faults");
        terminal.status("", format_args!("{faults} left out, since they would have begun before the step"));
    }
    if blame.strayed > 0 {
        let strayed = count(blame.strayed, "continuation", "continuations");
        terminal.status("", format_args!("{strayed} not counted, since they differ before the step"));
    }
    terminal.status("decided", verdict(blame));
}

fn verdict(blame: &Blame) -> String {
    let at = blamed_record(blame).map_or_else(|| "the end".to_owned(), |record| Timestamp(record.at.0).to_string());
    match blame.certainty {
        Certainty::Located if blame.step == blame.violation.step => {
            format!(
                "at step {} ({at}), where the violation was detected: until then the run could still have passed",
                blame.step
            )
        }
        Certainty::Located => {
            format!("at step {} ({at}), where the share of failing continuations rises most", blame.step)
        }
        Certainty::FromTheStart => {
            "at the start: the operations of the plan alone lead to the failure, not a single step".to_owned()
        }
        Certainty::TimeRanOut => format!(
            "between steps {} and {} ({at}); the search stopped early, so give it more --time",
            blame.before_step, blame.step
        ),
    }
}

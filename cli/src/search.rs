//! `dacapo search`: every possible order of a few events and faults (bounded model checking).

use dacapo_campaign::running::planted_bug;
use dacapo_core::planted::Planted;
use dacapo_picture::words::{count, grouped};
use dacapo_selftest::search::{Budget, Finding, Reach, Scope, SearchEnd, Standing, reach, search};
use dacapo_terminal::{
    Terminal, bad,
    exit::{Exit, Usage},
    faint, good,
    interrupt::Interrupt,
    span,
    stopwatch::Stopwatch,
    strong,
};
use serde_json::json;

use crate::arguments::SearchArguments;

/// Printed below the options of `--help`.
pub(crate) const HELP: &str = "\
`sim` tries one order of events per seed; `search` tries all of them, within the bounds that the options set. It runs the real bus on a store in memory. Each option says how often something may happen, at any moment. The number of states grows steeply with each.

With --bug and no other option, the bounds are chosen so that the bug is found.

It exits with 0 if every property holds in every state, with 1 at the first violation (and prints a shortest way to it), and with 3 if it gave up.";

/// Seconds between two lines of progress.
const PROGRESS_INTERVAL_S: f64 = 10.0;

/// Runs `dacapo search`.
pub(crate) fn run(terminal: &Terminal, arguments: &SearchArguments) -> anyhow::Result<Exit> {
    let scope = scope(arguments)?;
    let interrupt = Interrupt::listen()?;
    terminal.line(format_args!("{} {}", strong("searching"), describe(&scope)));
    let watch = Stopwatch::start();
    let mut reported_at = 0.0;
    let report = search(scope, &mut |standing: &Standing| {
        let seconds = watch.elapsed().as_secs_f64();
        if seconds - reported_at >= PROGRESS_INTERVAL_S {
            reported_at = seconds;
            terminal.note(faint(format_progress(standing, seconds)));
        }
        !interrupt.is_set()
    });
    let seconds = watch.elapsed().as_secs_f64();
    let standing = &report.standing;
    terminal.status("searched", format_progress(standing, seconds));
    terminal.status(
        "",
        format_args!(
            "up to {} deep; from {} the faults were ended, to check that everything completes",
            count(standing.deepest as u64, "step", "steps"),
            count(standing.healed, "idle state", "idle states"),
        ),
    );
    let exit = match &report.ended {
        SearchEnd::Complete => {
            terminal.line(format_args!("{}: every property held in every state within these bounds", good("passed")));
            Exit::Passed
        }
        SearchEnd::Bounded(states) => {
            terminal.line(format_args!(
                "{}: gave up after {} states; all states up to {} deep were checked. Lower a bound, or raise --states-max",
                bad("inconclusive"),
                grouped(*states),
                count(standing.breadth as u64, "step", "steps"),
            ));
            Exit::Inconclusive
        }
        SearchEnd::Interrupted => {
            terminal.line(format_args!("{}: not every state was checked", bad("interrupted")));
            Exit::Interrupted
        }
        SearchEnd::Found(finding) => {
            print_finding(terminal, finding);
            Exit::Violated
        }
    };
    terminal.object("search", &to_json(&report.ended, standing, seconds, exit));
    Ok(exit)
}

fn scope(arguments: &SearchArguments) -> anyhow::Result<Scope> {
    let bug = arguments.bug.as_deref().map(planted_bug).transpose()?;
    let real_service = arguments.requests > 0;
    let budget = Budget {
        crashes: arguments.crashes,
        nacks: if real_service { 0 } else { arguments.nacks },
        timeouts: arguments.timeouts,
        drops: arguments.drops,
        repeats: arguments.repeats,
        late: arguments.late,
        failed_commits: arguments.failed_commits,
        retries: arguments.retries,
        rebuilds: arguments.rebuilds,
    };
    let scope = Scope {
        events: if real_service { 0 } else { usize::from(arguments.events) },
        requests: usize::from(arguments.requests),
        keys: usize::from(arguments.keys),
        instances: usize::from(arguments.instances),
        credit: u32::from(arguments.credit),
        budget,
        states_max: arguments.states_max,
        planted: bug.map_or(Planted::NONE, Planted::bug),
    };
    let bounds_only = Scope { planted: Planted::NONE, states_max: Scope::default().states_max, ..scope.clone() };
    let has_default_bounds = bounds_only == Scope::default();
    // With `--bug` and the default bounds, use the bounds within which that bug is found.
    match bug {
        Some(bug) if has_default_bounds => match reach(bug) {
            Reach::Within(within) => Ok(Scope { states_max: scope.states_max, ..within }),
            Reach::Beyond(reason) => {
                Err(Usage::error(format!("`search` cannot find {bug}: {reason}; use `dacapo sim --bug {bug}`")))
            }
        },
        _ => Ok(scope),
    }
}

fn describe(scope: &Scope) -> String {
    let Budget { crashes, nacks, timeouts, drops, repeats, late, failed_commits, retries, rebuilds } = scope.budget;
    let bounds = [
        (scope.events as u64, "event", "events"),
        (scope.requests as u64, "request", "requests"),
        (scope.keys as u64, "key", "keys"),
        (scope.instances as u64, "instance", "instances"),
        (u64::from(crashes), "crash", "crashes"),
        (u64::from(nacks), "failing handler", "failing handlers"),
        (u64::from(timeouts), "time-out", "time-outs"),
        (u64::from(drops), "broken connection", "broken connections"),
        (u64::from(repeats), "repeated publish", "repeated publishes"),
        (u64::from(late), "late response", "late responses"),
        (u64::from(failed_commits), "failing commit", "failing commits"),
        (u64::from(retries), "retry or skip", "retries or skips"),
        (u64::from(rebuilds), "rebuild", "rebuilds"),
    ];
    let limits = bounds.iter().filter(|(number, ..)| *number > 0).map(|(number, one, many)| count(*number, one, many));
    let limits = limits.collect::<Vec<_>>().join(", ");
    scope.planted.get().map_or(limits.clone(), |bug| format!("{limits}; planted: {bug}"))
}

fn format_progress(standing: &Standing, seconds: f64) -> String {
    format!(
        "{}, {} in {} ({} states/s)",
        count(standing.states, "state", "states"),
        count(standing.transitions, "transition", "transitions"),
        span(seconds),
        grouped((standing.states as f64 / seconds.max(0.001)).round() as u64),
    )
}

fn print_finding(terminal: &Terminal, finding: &Finding) {
    let violation = &finding.violation;
    terminal.line(format_args!("{} {}: {}", bad("VIOLATED"), strong(violation.property), violation.sentence));
    terminal.line(&violation.message);
    let shortest = if finding.shortest { "there is no shorter path" } else { "there may be a shorter path" };
    let steps = count(finding.path.len() as u64, "step", "steps");
    terminal.status("path", format_args!("{steps}; {shortest}"));
    for (number, step) in finding.told.iter().enumerate() {
        terminal.line(format_args!("{:>4}. {}", number + 1, step.sentence));
        for line in &step.then {
            terminal.line(faint(format_args!("        {line}")));
        }
    }
}

fn to_json(ended: &SearchEnd, standing: &Standing, seconds: f64, exit: Exit) -> serde_json::Value {
    let (word, finding) = match ended {
        SearchEnd::Complete => ("complete", None),
        SearchEnd::Bounded(_) => ("bounded", None),
        SearchEnd::Interrupted => ("interrupted", None),
        SearchEnd::Found(finding) => ("found", Some(finding)),
    };
    json!({
        "ended": word,
        "exit": exit as i32,
        "states": standing.states,
        "choices": standing.transitions,
        "deepest": standing.deepest,
        "breadth": standing.breadth,
        "healed": standing.healed,
        "seconds": seconds,
        "violation": finding.map(|finding| &finding.violation),
        "shortest": finding.map(|finding| finding.shortest),
        "path": finding.map(|finding| {
            let step = |it: &dacapo_selftest::search::PathStep| json!({ "step": it.sentence, "then": it.then });
            finding.told.iter().map(step).collect::<Vec<_>>()
        }),
        "steps": finding.map(|finding| finding.path.len()),
    })
}

//! What is special about the campaign of a recorded test: it begins by learning, and its findings are grouped by route.

use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use dacapo_core::readable::readable;
use dacapo_harness::{
    Plan,
    campaigns::{end::CampaignEnd, result::SeedResult, tally::Tally},
    findings::finding::Identity,
    plans::secrets::masked_flags,
};
use dacapo_picture::words::count;
use dacapo_terminal::{Activity, Terminal, exit::Usage, roughly, strong};

use super::{CampaignConfig, Options, learned, route_memory};
use crate::{
    seed::Seed,
    subject::{
        Subject, profile,
        programs::{self, Suite},
    },
};

/// If all trials take at least this long, the estimate is printed, since the user may prefer to limit the campaign.
const LONG_CAMPAIGN: Duration = Duration::from_secs(120);

/// Records the test and prints what was learned. Returns `None` if the subject has no test.
pub(super) fn learn<'a>(
    terminal: &Terminal,
    options: &Options,
    config: &'a CampaignConfig,
) -> anyhow::Result<Option<&'a Suite>> {
    let (Subject::Programs(programs), true) = (&config.subject, config.subject.has_test()) else { return Ok(None) };
    terminal.aside(format_args!("{} {}: learning", strong("sim"), masked_flags(programs.flags())));
    if options.verbose {
        terminal.aside(programs.date_line());
    }
    if options.verify {
        programs::verify_branches(programs)?;
    }
    let progress = || Some(format!("learning: {}", programs::learning_progress(programs)?));
    let suite = Activity::show(terminal, &progress, |activity| {
        let report =
            |label: &str, line: &str| activity.suspend(|| learned::report(terminal, options.verbose, label, line));
        programs::suite(programs, &profile::parse(&config.profile)?, &report)
    });
    if suite.is_err() && !options.verbose {
        // The date explains a certificate or a token that is not valid.
        terminal.aside(programs.date_line());
        learned::print_held_back(terminal);
    }
    let suite = suite?;
    let is_ordered = route_memory::is_used(options) && route_memory::recall(terminal, suite);
    // The estimate is skipped when time is short, because it needs baselines of a route that may not have changed.
    let is_hurried = is_ordered && options.time.is_some();
    let runs_all_trials = options.first_seed(true).is_none() && options.seeds.is_none();
    if !is_hurried
        && runs_all_trials
        && let Some((trials, time)) = Activity::show(terminal, &progress, |_| suite.estimate())
    {
        let estimate = estimate(trials, time, options.jobs, options.verify);
        if options.verbose || time >= LONG_CAMPAIGN {
            terminal.status("estimate", &estimate);
        }
        terminal.record_learned("estimate", &estimate);
    }
    if let Some(Seed(first)) = options.first_seed(true).filter(|first| !suite.has(first.0)) {
        let Some(next) = suite.seeds_from(first).next() else {
            return Err(Usage::error(format!(
                "the test has no trial {first}; trials are numbered from 1, and all run without --seed"
            )));
        };
        terminal.aside(format_args!("note: no trial has the number {first}; the next one is {next}"));
    }
    // A partition has to know all trials. Asking for the highest seed also surveys the requests of the other partitions.
    if options.partition.is_some() {
        _ = Activity::show(terminal, &progress, |_| suite.has(u64::MAX));
    }
    Ok(Some(suite))
}

/// Words the estimate. `time` is how long all trials would take in one job.
fn estimate(trials: u64, time: Duration, jobs: usize, is_verified: bool) -> String {
    let at_once = std::thread::available_parallelism().map_or(jobs, |processors| jobs.min(processors.get()));
    format!(
        "the whole test has about {}, which take about {} with {}; later kinds of trials{} and findings add to that",
        count(trials, "trial", "trials"),
        roughly(time / at_once.max(1) as u32),
        count(jobs as u64, "job", "jobs"),
        if is_verified { ", --verify" } else { "" },
    )
}

/// Reports what is known only at the end: which runs have used snapshots, and which trials were left out by a limit.
pub(super) fn report_the_rest(terminal: &Terminal, suite: Option<&Suite>, with_details: bool) {
    for (label, line) in suite.into_iter().flat_map(Suite::use_of_snapshots) {
        learned::report(terminal, with_details, label, &line);
    }
    for line in suite.into_iter().flat_map(Suite::left_out) {
        terminal.record_learned("left out", &line);
    }
}

/// Returns a sentence on how to run the remaining trials, if not all were run.
pub(super) fn incomplete(suite: Option<&Suite>, tally: &Tally, ended: CampaignEnd) -> Option<String> {
    let suite = suite.filter(|_| !tally.is_part && ended != CampaignEnd::Interrupted)?;
    let done = match suite.count() {
        Some(all) if all > tally.seeds => format!("only {} of {all} trials", tally.seeds),
        Some(_) => return None,
        None => format!("only {} of an unknown total", count(tally.seeds, "trial", "trials")),
    };
    Some(format!("{done}; to run all trials, leave out --seed, --seeds and --time"))
}

/// Returns a label such as `POST /orders (all_or_nothing)`, if this is a trial with a violation.
pub(crate) fn finding_label(result: &SeedResult) -> Option<String> {
    let violated = result.violated()?;
    let route = Plan::from_json(&violated.plan).ok()?.details.trial?.route;
    Some(format!("{} ({})", readable(&route), violated.property))
}

/// Returns false if an earlier trial has the same finding. Only the first is reported, so only the first is explained.
pub(super) fn is_first_of_finding(result: &SeedResult) -> bool {
    // Statics suffice, because the workers of trials are threads of the campaign's process.
    static EXPLAINED: Mutex<Vec<(u64, Identity)>> = Mutex::new(Vec::new());
    // The properties of every program, such as `no_panic`, are grouped by their messages.
    let Some(identity) = result.occurrence().map(|it| it.identity).filter(|it| it.route.is_some()) else {
        return true;
    };
    let mut explained = EXPLAINED.lock().unwrap_or_else(PoisonError::into_inner);
    let is_first = !explained.iter().any(|(seed, earlier)| *seed < result.seed && earlier.is_like(&identity));
    explained.extend(is_first.then_some((result.seed, identity)));
    is_first
}

//! Concludes a campaign or a replay: saves, shrinks and draws each bug once, and then passes the report to each output.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use dacapo_harness::{
    campaigns::{
        end::CampaignEnd,
        result::{SeedFailure, SeedResult},
        tally::Tally,
    },
    findings::{
        finding::Identity,
        report::{Thoroughness, Violated},
    },
};
use dacapo_terminal::{Terminal, exit::Usage};

use super::CampaignInfo;
use crate::{
    bugs::{
        self,
        base::{
            Added,
            saver::{FailureSaver, SaveOutcome},
            standing::Standing,
        },
        save, saved_run,
        state::State,
    },
    output::{failed_seeds, picture, record, report_files, variants},
    report::{
        self,
        build::{self, Sources},
        github, json,
        junit::Junit,
        page,
    },
    subject::Subject,
};

/// The first run that showed a bug, with what was saved of it; or a failure that was not saved.
pub(crate) type FailedRun<'a> = (&'a SeedResult, Option<SavedFailure>);

/// What was saved of a failure.
pub(crate) struct SavedFailure {
    /// The bug, as it was added to the directory of bugs.
    pub(crate) added: Added,
    /// The bug's identity, which includes the differences seen in any of its seeds.
    pub(crate) identity: Identity,
    /// New or known.
    pub(crate) state: State,
    /// The file of the promoted bug that fails again.
    pub(crate) regression: Option<PathBuf>,
    /// Other seeds of the campaign that found it.
    pub(crate) again: Vec<u64>,
    /// The result of the bug's smallest plan, if that violates a property.
    pub(crate) small: Option<SeedResult>,
    /// Another bug, found if a smaller plan violates the same property in another way.
    pub(crate) other_bug: Option<Added>,
    /// The flag `--bugs` for commands, with a space before it; empty for the default directory.
    pub(crate) bugs_flag: String,
    /// The HTML page of the run, and the directory of its recording.
    pub(crate) picture: Option<(PathBuf, PathBuf)>,
}

/// Where the result is written, besides the terminal.
#[derive(Clone, Copy, Default)]
pub(super) struct Outputs<'a> {
    /// The directory of `--report`.
    pub(super) directory: Option<&'a Path>,
    /// The file of `--junit`.
    pub(super) junit: Option<&'a Junit>,
}

/// Saves the failures and prints the result. A plan that cannot be executed is a usage error.
pub(super) fn report(
    terminal: &Terminal,
    saver: Option<&mut FailureSaver>,
    tally: &Tally,
    info: &CampaignInfo<'_>,
    Outputs { directory, junit }: Outputs<'_>,
) -> anyhow::Result<()> {
    let cannot_run = tally.failed.iter().any(|result| matches!(result.failure, Some(SeedFailure::Unusable(_))));
    if let Subject::Programs(programs) = info.subject
        && cannot_run
    {
        // The simulated date may explain why a certificate or a token is not valid.
        terminal.aside(programs.date_line());
    }
    // If the only failure is a plan that cannot be executed, there is no report.
    if let [SeedResult { seed, failure: Some(SeedFailure::Unusable(reason)), .. }] = &tally.failed[..] {
        let which = if tally.seeds > 1 { format!("{} {seed}: ", info.subject.run_noun()) } else { String::new() };
        return Err(Usage::error(which + reason));
    }
    if !info.is_replay {
        failed_seeds::record(&tally.failed, info);
    }
    let found = save_failures(terminal, saver, tally, info);
    if let Err(error) = variants::save(tally, &found, info, directory) {
        terminal.error(&error);
    }
    let learned = terminal.learned_lines();
    let sources = Sources { tally, found: &found, info, learned: &learned, has_directory: directory.is_some() };
    let report = build::of_campaign(&sources);

    let page = match directory {
        Some(directory) => Some(directory.join(page::FILE)),
        None if info.subject.has_test() && !info.is_replay => {
            ok_or_print(terminal, page::write(Path::new(record::DIRECTORY), &report))
        }
        None => None,
    };
    report::terminal::write(terminal, &report, page.as_deref());
    let has_copies_of_tests = info.subject.has_test() && found.iter().any(|(_, saved)| saved.is_some());
    if let Some(directory) = directory
        && has_copies_of_tests
        && is_in_sight(directory)
    {
        terminal.aside(format_args!(
            "note: your test runner may collect the copies of tests in {}; remove them after use, or use \
             --report .dacapo/report",
            directory.join("repeat").display()
        ));
    }
    // A partition leaves this to the merge, so that no line is annotated twice.
    if !info.is_replay && !tally.is_part {
        github::publish(terminal, &report);
    }
    report::terminal::write_verdict(terminal, &report);
    if let Some(junit) = junit {
        junit.write(&report)?;
    }
    if let Some(directory) = directory {
        report_files::write(directory, &sources, &report)
            .with_context(|| format!("cannot write the report to {}", directory.display()))?;
    }
    terminal.object("summary", &json::summary(&report));
    Ok(())
}

/// Whether a directory lies below the current one, and is not hidden.
fn is_in_sight(directory: &Path) -> bool {
    let below = std::env::current_dir().ok().and_then(|here| directory.strip_prefix(here).ok()).unwrap_or(directory);
    below.is_relative() && below.iter().all(|name| name == "." || !name.as_encoded_bytes().starts_with(b"."))
}

/// Saves each failure, merges those of one bug, and sorts the most severe first. Errors are printed, not returned,
/// because a full disk must not hide what was found.
fn save_failures<'a>(
    terminal: &Terminal,
    mut saver: Option<&mut FailureSaver>,
    tally: &'a Tally,
    info: &CampaignInfo<'_>,
) -> Vec<FailedRun<'a>> {
    let mut found: Vec<FailedRun<'a>> = Vec::new();
    for (position, result) in tally.failed.iter().enumerate() {
        // Undecided runs that hit the same limit, apart from numbers, are reported once.
        let limit = |result: &SeedResult| result.undecided().map(|why| why.replace(char::is_numeric, ""));
        if limit(result).is_some() && found.iter().any(|(other, _)| limit(other) == limit(result)) {
            continue;
        }
        let mut saved = None;
        if let Some(violated) = result.violated() {
            let line =
                serde_json::json!({ "seed": result.seed, "violation": violated, "diagnosis": result.diagnosis() });
            terminal.object("violation", &line);
            if let Some(saver) = saver.as_deref_mut() {
                // A run is merged into an earlier bug if their identities are alike, or if saving it yields the same id.
                let identity = result.occurrence().map_or_default(|it| it.identity);
                let mut known = found.iter_mut().filter_map(|(_, saved)| saved.as_mut());
                if let Some(same) = known.find(|known| known.identity.is_like(&identity)) {
                    ok_or_print(terminal, save::count_again(terminal, saver, &mut same.added));
                    same.add_seed(result.seed, identity, info.review.failure_state(position, &same.added));
                    continue;
                }
                let kept = save::save_failure(terminal, saver, result, violated, info);
                if let Some(kept) = ok_or_print(terminal, kept) {
                    let mut known = found.iter_mut().filter_map(|(_, saved)| saved.as_mut());
                    if let Some(same) = known.find(|known| known.added.bug.id == kept.added.bug.id) {
                        same.added.bug.count = kept.added.bug.count;
                        same.add_seed(result.seed, identity, info.review.failure_state(position, &same.added));
                        continue;
                    }
                    let failure = examine(terminal, saver, kept, (position, violated), identity, info);
                    ok_or_print(terminal, saved_run::save_fingerprints(saver.directory(), result, &failure));
                    saved = Some(failure);
                }
            }
        }
        found.push((result, saved));
    }
    // The failures that `Alarm` saved provisionally are withdrawn only if all failures have been saved properly.
    let is_settled = |(result, saved): &FailedRun<'_>| saved.is_some() || !result.ends_campaign();
    if let Some(saver) = saver.filter(|_| found.iter().all(is_settled)) {
        saver.withdraw_the_rest();
    }
    for saved in found.iter().filter_map(|(_, saved)| saved.as_ref()) {
        Standing::new(saved.state, "").save_in(&saved.added.path);
    }
    // Unsaved failures come last. The others go by the rank of their identity, and then by their state.
    found.sort_by_cached_key(|(_, saved)| (saved.is_none(), saved.as_ref().map(|it| (it.identity.rank(), it.state))));
    found
}

impl SavedFailure {
    /// Adds another seed that has found this bug, and merges its identity, state and regression.
    fn add_seed(&mut self, seed: u64, identity: Identity, (state, regression): (State, Option<PathBuf>)) {
        self.again.push(seed);
        self.identity.extend(identity);
        self.state = self.state.max(state);
        self.regression = self.regression.take().or(regression);
    }
}

/// Runs the smallest plan of a bug, and draws the bug's picture.
fn examine(
    terminal: &Terminal,
    saver: &FailureSaver,
    kept: SaveOutcome,
    (position, violated): (usize, &Violated),
    identity: Identity,
    info: &CampaignInfo<'_>,
) -> SavedFailure {
    let SaveOutcome { added, otherwise: other_bug } = kept;
    let bug = &added.bug;
    let bugs_flag = bugs::bugs_flag(saver.directory());
    let run_smallest = || Ok(info.detailed_run(bug.smallest(), bug.engine, Thoroughness::Story)?.result.clone());
    let small = if bug.small.is_some() && saver.shrinks() { ok_or_print(terminal, run_smallest()) } else { None };
    let small = small.filter(|small| small.violated().is_some());
    // A picture takes another run, for which an interrupted campaign of programs has no time.
    let has_time = !(info.ended == CampaignEnd::Interrupted && info.subject.is_programs());
    let draw = || ok_or_print(terminal, picture::of_bug(terminal, violated, bug, &bugs_flag, info));
    let picture = has_time.then(draw).flatten();
    let (state, regression) = info.review.failure_state(position, &added);
    SavedFailure { added, identity, state, regression, again: Vec::new(), small, other_bug, bugs_flag, picture }
}

fn ok_or_print<T>(terminal: &Terminal, result: anyhow::Result<T>) -> Option<T> {
    result.inspect_err(|error| terminal.error(error)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_runners_see_neither_hidden_reports_nor_those_elsewhere() {
        assert!(is_in_sight(&std::env::current_dir().unwrap().join("sim")));
        let seen = ["sim", "./out/sim", ".dacapo/report", "../sim", "/reports"].map(|it| is_in_sight(Path::new(it)));
        assert_eq!(seen, [true, true, false, false, false]);
    }
}

//! What a campaign or a replay ends with: its counts, each bug once, and the verdict.

use std::path::Path;

use anyhow::Context as _;
use dacapo_harness::{
    bugbase::saver::{FailureSaver, Kept},
    campaign::{
        end::CampaignEnd,
        result::{SeedFailure, SeedResult, violated_in},
        tally::Tally,
    },
    finding::Identity,
    report::Violated,
};

use super::{
    campaign_page::{self, CampaignPage},
    failure::SavedFailure,
    findings_text,
    junit::Junit,
    picture, report_files,
    summary::{self, CampaignInfo},
    summary_text,
};
use crate::{
    bugs::{self, save, state::State},
    diagnose::blame,
    exit::Usage,
    terminal::Terminal,
};

/// The first seed of a bug, or a failure that was not saved.
pub(super) type Found<'a> = (&'a SeedResult, Option<SavedFailure>);

/// Where the result is written, besides the terminal.
#[derive(Clone, Copy, Default)]
pub(super) struct Files<'a> {
    /// Of `--report`.
    pub(super) directory: Option<&'a Path>,
    /// Of `--junit`.
    pub(super) junit: Option<&'a Junit>,
}

/// Saves the failures and prints the result. A plan that cannot be carried out is an error of the user.
pub(super) fn report(
    terminal: &Terminal,
    saver: Option<&mut FailureSaver>,
    tally: &Tally,
    info: &CampaignInfo<'_>,
    Files { directory, junit }: Files<'_>,
) -> anyhow::Result<()> {
    if let [SeedResult { seed, failure: Some(SeedFailure::Unusable(reason)), .. }] = &tally.failed[..] {
        let which = if tally.seeds > 1 { format!("seed {seed}: ") } else { String::new() };
        return Err(Usage::error(which + reason));
    }
    summary_text::write_counts(terminal, tally, info);
    let found = by_bug(terminal, saver, tally, info);
    findings_text::write(terminal, tally, &found, info);
    let learned = terminal.learned_lines();
    let page = CampaignPage { tally, found: &found, info, learned: &learned, has_pages_of_seeds: directory.is_some() };
    let seen = match found.iter().filter(|(result, _)| result.ends_campaign()).collect::<Vec<_>>()[..] {
        [(result, saved)] => saved.as_ref().and_then(|saved| saved.small.as_ref()).or(result.violated()),
        _ => None,
    };
    if let Some(directory) = directory {
        terminal.status("report", directory.join(campaign_page::FILE).display());
        if info.subject.has_test() && found.iter().any(|(_, saved)| saved.is_some()) && is_in_sight(directory) {
            terminal.aside(format_args!(
                "note: your test runner may collect the copies of tests in {}; remove them after use, or use \
                 --report .dacapo/report",
                directory.join("repeat").display()
            ));
        }
    } else if info.subject.has_test()
        && !info.is_replay
        && let Some(file) = told(terminal, page.write_beside_runs())
    {
        terminal.status("report", file.display());
    }
    summary_text::write_verdict(terminal, tally, seen.map(|violated| violated.message.as_str()), info);
    junit.map(|junit| junit.write(tally, &found, info)).transpose()?;
    if let Some(directory) = directory {
        report_files::write(directory, &page)
            .with_context(|| format!("cannot write the report to {}", directory.display()))?;
    }
    summary::write(terminal, tally, info);
    Ok(())
}

/// Whether a directory lies below the current one, and is not hidden.
fn is_in_sight(directory: &Path) -> bool {
    let below = std::env::current_dir().ok().and_then(|here| directory.strip_prefix(here).ok()).unwrap_or(directory);
    below.is_relative() && below.iter().all(|name| name == "." || !name.as_encoded_bytes().starts_with(b"."))
}

/// Saves each failure, and puts those of one bug together. What cannot be done is an error beside the report: a full
/// disk must not hide what was found.
fn by_bug<'a>(
    terminal: &Terminal,
    mut saver: Option<&mut FailureSaver>,
    tally: &'a Tally,
    info: &CampaignInfo<'_>,
) -> Vec<Found<'a>> {
    let mut found: Vec<Found<'a>> = Vec::new();
    for result in &tally.failed {
        let limit = |result: &SeedResult| result.undecided().map(|why| why.replace(char::is_numeric, ""));
        if limit(result).is_some() && found.iter().any(|(other, _)| limit(other) == limit(result)) {
            continue;
        }
        let mut saved = None;
        if let Some(violated) = result.violated() {
            terminal.object("violation", &serde_json::json!({ "seed": result.seed, "violation": violated }));
            if let Some(saver) = saver.as_deref_mut()
                && let Some(kept) =
                    told(terminal, save::keep(terminal, saver, info.subject, violated, result.engine, info.provenance))
            {
                let mut known = found.iter_mut().filter_map(|(_, saved)| saved.as_mut());
                if let Some(same) = known.find(|known| known.added.bug.id == kept.added.bug.id) {
                    same.added.bug.count = kept.added.bug.count;
                    same.again.push(result.seed);
                    continue;
                }
                saved = Some(examined(
                    terminal,
                    saver,
                    kept,
                    violated,
                    found.is_empty() && tally.tested.routes.is_empty(),
                    info,
                ));
            }
        }
        found.push((result, saved));
    }
    // What was saved at once stays, unless all of it has its place now.
    let is_settled = |(result, saved): &Found<'_>| saved.is_some() || !result.ends_campaign();
    if let Some(saver) = saver.filter(|_| found.iter().all(is_settled)) {
        saver.withdraw_the_rest();
    }
    found
}

/// Runs the smallest plan of a bug and draws it. Blame takes long, and is for the first bug alone.
fn examined(
    terminal: &Terminal,
    saver: &FailureSaver,
    kept: Kept,
    violated: &Violated,
    is_first: bool,
    info: &CampaignInfo<'_>,
) -> SavedFailure {
    let Kept { added, otherwise } = kept;
    let (bug, bugs) = (&added.bug, bugs::flag(saver.directory()));
    let run_smallest = || Ok(violated_in(&*info.subject.runner()?, bug.smallest(), bug.engine)?);
    let small = bug.small.as_ref().filter(|_| saver.shrinks()).and_then(|_| told(terminal, run_smallest())?);
    let blamed =
        if is_first { told(terminal, blame::briefly(info.subject, bug, saver.jobs())).flatten() } else { None };
    // A picture takes another run, for which an interrupted campaign of programs has no time.
    let has_time = !(info.ended == CampaignEnd::Interrupted && info.subject.is_programs());
    let draw = || told(terminal, picture::of_bug(terminal, violated, bug, blamed.clone(), &bugs, info));
    let picture = has_time.then(draw).flatten();
    // Its step is one of the smallest plan's run.
    let blamed = blamed.filter(|_| small.is_some());
    let identity = Identity::of(&bug.plan, &bug.property, &bug.message);
    let state = if added.is_new { State::New } else { State::Known };
    SavedFailure {
        added,
        identity,
        state,
        regression: None,
        again: Vec::new(),
        small,
        otherwise,
        bugs,
        picture,
        blamed,
    }
}

fn told<T>(terminal: &Terminal, result: anyhow::Result<T>) -> Option<T> {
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

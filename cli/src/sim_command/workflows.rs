//! Concludes the workflows of a campaign: builds the warnings about them, and writes the file of their variants.

use std::{fs, path::Path, time::Duration};

use anyhow::Context as _;
use dacapo_core::workflow::ReachedVariants;
use dacapo_harness::{
    Engines, bugbase::saver::FailureSaver, campaign::tally::Tally, secrets::masked_flags, simulation::Acceptance,
    tested::Warning, workflows::Teller,
};

use super::{
    CampaignInfo, accepted,
    commands::{engine_flag, program, quote},
    conclusion::FailedRun,
    failed_seeds::SeedRun,
};
use crate::terminal::Terminal;

const HOME: &str = ".dacapo";

/// Saves the variants, and returns each warning with the command that replays it. `report` is the directory of `--report`.
pub(super) fn conclude(
    terminal: &Terminal,
    saver: Option<&FailureSaver>,
    tally: &Tally,
    found: &[FailedRun<'_>],
    info: &CampaignInfo<'_>,
    report: Option<&Path>,
) -> Vec<(Warning, Option<String>)> {
    let summary = &tally.tested.workflows;
    let CampaignInfo { subject, profile, bug, .. } = *info;
    let accept = |acceptance: &Acceptance| match &accepted::lines(subject, acceptance)[..] {
        [(_, how), (_, line)] => vec![format!("If it is right, {how}"), format!("  {line}")],
        _ => Vec::new(),
    };
    // The teller words the warnings about workflows that end oddly. These closures give it the commands to print.
    let teller = Teller {
        // Plans may have secrets, so they stay out of the report.
        directory: &Path::new(HOME).join("workflows"),
        replay_plan: &|file, plan, engine| {
            let engine = engine_flag(subject, engine, Engines::of_plan(plan));
            format!("{} replay {}{engine}", program(), quote(file.display()))
        },
        replay_seed: &|it| {
            let run = SeedRun { seed: it.seed, subject, profile, engine: it.engine, is_strict: it.is_strict, bug };
            format!("{} replay {}{}", program(), it.seed, masked_flags(&run.flags().concat()))
        },
        accept: &accept,
        // If there is a violation, the user should not have to wait while a warning is shrunk.
        shrink_within: match saver {
            Some(saver) if saver.shrinks() && tally.failed.is_empty() => Duration::MAX,
            _ => Duration::ZERO,
        },
        clock: saver.map(FailureSaver::clock),
        progress: &|number, all| {
            terminal
                .aside(format_args!("running odd workflow {number} of {all} again with its baselines, for its story"));
        },
        jobs: saver.map_or(1, FailureSaver::jobs),
    };
    if let Err(error) = save_variants(&teller, tally, found, report) {
        terminal.error(&error);
    }
    if !summary.has_findings() {
        return Vec::new();
    }
    match subject.runner() {
        Ok(runner) => teller.warnings(summary, &*runner),
        // Partitions may be merged on a machine that does not have the services.
        Err(_) => summary.brief_warnings().map(|warning| (warning, None)).collect(),
    }
}

fn save_variants(
    teller: &Teller<'_>,
    tally: &Tally,
    found: &[FailedRun<'_>],
    report: Option<&Path>,
) -> anyhow::Result<()> {
    // A campaign that keeps its bugs elsewhere has no such directory.
    let home = Path::new(HOME);
    for directory in home.is_dir().then_some(home).into_iter().chain(report) {
        // A report is read on other machines, which do not have the saved bugs.
        let bugs = if directory == home { found } else { &[] };
        let replay_bug = |seed: u64, invariant: &str| replay_of_bug(bugs, seed, invariant);
        let variants = teller.variants_file_with(&tally.tested.workflows, tally.seeds, &replay_bug);
        let variants = variants.with_context(|| format!("cannot save a plan in {}", teller.directory.display()))?;
        let Some(variants) = variants else { return Ok(()) };
        let file = directory.join(ReachedVariants::FILE);
        let written = fs::create_dir_all(directory).and_then(|()| fs::write(&file, &variants));
        written.with_context(|| format!("cannot write {}", file.display()))?;
    }
    Ok(())
}

/// The command that runs the smallest plan of the bug that a seed has found.
fn replay_of_bug(found: &[FailedRun<'_>], seed: u64, invariant: &str) -> Option<String> {
    for (result, saved) in found {
        let Some(saved) = saved else { continue };
        let is_of_seed = result.seed == seed || saved.again.contains(&seed);
        if is_of_seed && saved.added.bug.property == invariant {
            return Some(format!("{} replay {}{}", program(), saved.added.bug.id, saved.bugs_flag));
        }
    }
    None
}

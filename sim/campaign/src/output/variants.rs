//! Writes the file with the variants of the workflows that a campaign has reached.

use std::{fs, path::Path};

use anyhow::Context as _;
use dacapo_core::workflow::ReachedVariants;
use dacapo_harness::{
    campaigns::{tally::Tally, workflows::Origin},
    plans::secrets::masked_flags,
};
use dacapo_terminal::shell::program;

use super::failed_seeds::SeedRun;
use crate::running::{CampaignInfo, conclusion::FailedRun};

const HOME: &str = ".dacapo";

/// Saves the variants in the project, and in `report`, the directory of `--report`.
pub(crate) fn save(
    tally: &Tally,
    found: &[FailedRun<'_>],
    info: &CampaignInfo<'_>,
    report: Option<&Path>,
) -> anyhow::Result<()> {
    let CampaignInfo { subject, profile, bug, .. } = *info;
    let replay_seed = |it: &Origin| {
        let run = SeedRun { seed: it.seed, subject, profile, engine: it.engine, bug };
        format!("{} replay {}{}", program(), it.seed, masked_flags(&run.flags().concat()))
    };
    // A campaign that keeps its bugs elsewhere has no such directory.
    let home = Path::new(HOME);
    for directory in home.is_dir().then_some(home).into_iter().chain(report) {
        // A report is read on other machines, which do not have the saved bugs.
        let bugs = if directory == home { found } else { &[] };
        let replay_bug = |seed: u64, invariant: &str| replay_of_bug(bugs, seed, invariant);
        let Some(variants) = tally.tested.workflows.variants_file(tally.seeds, &replay_seed, &replay_bug) else {
            return Ok(());
        };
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

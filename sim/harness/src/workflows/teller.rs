//! Reports on workflows at the end of a campaign: gives each variant its replay command, and saves plans.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use dacapo_core::{
    digest::digest_of,
    hooks::Clock,
    workflow::{ReachedVariant, ReachedVariants},
};
use dacapo_service::invariants::SimulatedPath;
use serde::Serialize;

use super::summary::{Origin, WorkflowSummary};
use crate::{acceptance::Acceptance, engine::Engine, invariants::paths::DeclaredVariant, plan::Plan};

/// Reports a campaign's workflows. Its fields hold what differs between `dacapo sim` and a Rust test.
pub struct Teller<'a> {
    /// Where plans are saved.
    pub directory: &'a Path,
    /// The command that runs a saved plan.
    pub replay_plan: &'a dyn Fn(&Path, &Plan, Engine) -> String,
    /// The command that runs a seed.
    pub replay_seed: &'a dyn Fn(&Origin) -> String,
    /// The lines that say how to accept a finding.
    pub accept: &'a dyn Fn(&Acceptance) -> Vec<String>,
    /// The time limit for shrinking.
    pub shrink_within: Duration,
    /// Measures `shrink_within` in place of the system's clock, so that Ctrl-C can end the shrinking.
    pub clock: Option<Arc<dyn Clock>>,
    /// Is called before each finding is shrunk, with the finding's number and the total number of findings.
    pub progress: &'a dyn Fn(usize, usize),
    /// The number of plans that are tried in parallel.
    pub jobs: usize,
}

#[derive(Serialize)]
struct VariantsFile {
    #[serde(flatten)]
    guessed: ReachedVariants,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    declared: Vec<SimulatedPath>,
}

impl Teller<'_> {
    /// The text of `variants.json`; none if there are no variants.
    pub fn variants_file(&self, summary: &WorkflowSummary, seeds: u64) -> io::Result<Option<String>> {
        self.variants_file_with(summary, seeds, &|_, _| None)
    }

    /// The text of `variants.json`, where a failed variant has the command of its saved bug. `replay_bug` returns that for a
    /// seed and the invariant that it broke. Without one, the command is that of the seed.
    pub fn variants_file_with(
        &self,
        summary: &WorkflowSummary,
        seeds: u64,
        replay_bug: &dyn Fn(u64, &str) -> Option<String>,
    ) -> io::Result<Option<String>> {
        let mut declared = Vec::new();
        for (DeclaredVariant { workflow, path, broken }, count, origin) in summary.declared.iter().cloned() {
            let bug_replay = broken.as_deref().and_then(|invariant| replay_bug(origin.seed, invariant));
            let (seed, replay) = (origin.seed, bug_replay.unwrap_or_else(|| (self.replay_seed)(&origin)));
            declared.push(SimulatedPath { workflow, path, broken, count, seed, replay });
        }
        let guessed = self.variants(summary, seeds)?;
        if guessed.is_none() && declared.is_empty() {
            return Ok(None);
        }
        let guessed = guessed.unwrap_or_else(|| ReachedVariants::new(seeds, Vec::new()));
        Ok(Some(serde_json::to_string_pretty(&VariantsFile { guessed, declared })? + "\n"))
    }

    /// The variants of guessed workflows; none if there are none. Saves the plans of those that only baselines have.
    pub fn variants(&self, summary: &WorkflowSummary, seeds: u64) -> io::Result<Option<ReachedVariants>> {
        let mut variants = Vec::new();
        for (variant, reach) in &summary.variants {
            let (seed, replay) = if let Some(origin) = &reach.origin {
                (origin.seed, (self.replay_seed)(origin))
            } else {
                let plan = Plan::from_json(reach.plan.as_deref().unwrap_or_default()).map_err(io::Error::other)?;
                let file = self.save("baseline", digest_of(0, variant), &plan)?;
                (plan.seed, (self.replay_plan)(&file, &plan, Engine::Event))
            };
            let mut reached = ReachedVariant::new(variant.clone(), seed, replay);
            (reached.count, reached.in_baseline) = (reach.count, reach.in_baseline);
            variants.push(reached);
        }
        Ok((!variants.is_empty()).then(|| ReachedVariants::new(seeds, variants)))
    }

    /// Saves a plan in a file named after the digest `about`. A later campaign replaces the file of the same finding or variant.
    pub(super) fn save(&self, kind: &str, about: u64, plan: &Plan) -> io::Result<PathBuf> {
        let file = self.directory.join(format!("{kind}-{:08x}.json", digest_of(about, &plan.scenario) >> 32));
        fs::create_dir_all(self.directory)?;
        fs::write(&file, plan.to_json())?;
        Ok(file)
    }
}

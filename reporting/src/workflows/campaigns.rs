//! The variants that simulation campaigns have reached, for comparison with those of a real log.
//!
//! The outcome can depend on data as well as on steps. So a path (a sequence of steps) that has both failed and passed in
//! simulation counts as failed only for a violated or stuck case.

use std::collections::BTreeMap;

use dacapo_check::State;
use dacapo_core::{
    digest::digest_of,
    workflow::{ReachedVariant, ReachedVariants, Variant},
};
use dacapo_service::invariants::{Path, SimulatedPath};
use serde::Deserialize;

use super::Workflow;
use crate::progress::Progress;

/// The files of some campaigns, merged.
#[derive(Debug, Default)]
pub struct Campaigns {
    pub(crate) files: Vec<String>,
    pub(crate) seeds: u64,
    reached: BTreeMap<Variant, ReachedVariant>,
    /// The paths of declared workflows, by their digests.
    paths: BTreeMap<u64, Vec<SimulatedPath>>,
}

#[derive(Deserialize)]
struct DeclaredPart {
    #[serde(default)]
    declared: Vec<SimulatedPath>,
}

/// What campaigns know of the path of a declared workflow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InCampaign<'a> {
    /// No campaign with declared workflows was given.
    Unknown,
    Failed(&'a SimulatedPath),
    Reached(&'a SimulatedPath),
    NotEnded,
    Never,
}

/// Whether a simulation has shown what a workflow did.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Coverage<'a> {
    /// No campaign's file was given.
    Unknown,
    Reached(&'a ReachedVariant),
    /// The workflow has not ended. Campaigns record only how workflows end, not each state on the way.
    NotEnded,
    Never,
}

impl Campaigns {
    /// Adds a campaign's file. Pages show its name.
    pub fn add(&mut self, name: &str, file: ReachedVariants) {
        self.files.push(name.to_owned());
        self.seeds = self.seeds.saturating_add(file.seeds);
        for reached in file.variants {
            self.reached.entry(reached.variant.clone()).or_insert(reached);
        }
    }

    /// Adds the text of a campaign's file, with the paths of its declared workflows.
    pub fn read(&mut self, name: &str, text: &str) -> Result<(), String> {
        let guessed = ReachedVariants::from_json(text)?;
        let DeclaredPart { declared } =
            serde_json::from_str(text).map_err(|error| format!("{error}; run `dacapo sim` again"))?;
        self.add(name, guessed);
        for simulated in declared {
            self.paths.entry(digest_of(0, &simulated.path)).or_default().push(simulated);
        }
        Ok(())
    }

    pub(crate) fn has_paths(&self) -> bool {
        !self.paths.is_empty()
    }

    pub(crate) fn judge_path(&self, workflow: &str, path: &Path, state: State) -> InCampaign<'_> {
        self.judge_digest(workflow, digest_of(0, path), state)
    }

    /// Says what campaigns know of a case in `state`, whose path has the digest `path`.
    pub(crate) fn judge_digest(&self, workflow: &str, path: u64, state: State) -> InCampaign<'_> {
        if !self.has_paths() {
            return InCampaign::Unknown;
        }
        if state == State::Open {
            return InCampaign::NotEnded;
        }
        let runs = || self.paths.get(&path).into_iter().flatten().filter(|run| run.workflow == workflow);
        let failed = runs().find(|run| run.broken.is_some());
        let passed = runs().find(|run| run.broken.is_none());
        match (failed, passed) {
            (Some(failed), _) if state.is_problem() => InCampaign::Failed(failed),
            (_, Some(passed)) => InCampaign::Reached(passed),
            (Some(failed), None) => InCampaign::Failed(failed),
            (None, None) if state == State::Waiting => InCampaign::NotEnded,
            (None, None) => InCampaign::Never,
        }
    }

    /// The runs that have broken an invariant.
    pub(crate) fn failures<'a>(&'a self, invariant: &str) -> impl Iterator<Item = &'a SimulatedPath> {
        self.paths.values().flatten().filter(move |run| run.broken.as_deref() == Some(invariant))
    }

    /// Says what campaigns know of a guessed workflow.
    pub(crate) fn judge(&self, workflow: &Workflow) -> Coverage<'_> {
        if self.files.is_empty() {
            return Coverage::Unknown;
        }
        let progress = workflow.progress();
        let has_ended = !progress.is_open() && progress != Progress::Unknown;
        match self.reached.get(&workflow.variant) {
            // Some timers renew themselves for ever, in a simulation too.
            Some(reached) if has_ended || progress == Progress::Timer => Coverage::Reached(reached),
            None if has_ended => Coverage::Never,
            _ => Coverage::NotEnded,
        }
    }

    /// Of the reached variants with the same beginning, the one that differs in the fewest steps.
    pub(crate) fn nearest(&self, variant: &Variant) -> Option<&ReachedVariant> {
        let candidates = self.reached.values().filter(|reached| reached.variant.begins == variant.begins);
        candidates.min_by_key(|reached| reached.variant.steps.symmetric_difference(&variant.steps).count())
    }
}

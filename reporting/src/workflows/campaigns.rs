//! The variants that campaigns have reached, to hold against those of a real log.

use std::collections::BTreeMap;

use dacapo_core::workflow::{ReachedVariant, ReachedVariants, Variant};

use super::Workflow;
use crate::progress::Progress;

/// The files of some campaigns, merged.
#[derive(Debug, Default)]
pub struct Campaigns {
    pub(crate) files: Vec<String>,
    pub(crate) seeds: u64,
    reached: BTreeMap<Variant, ReachedVariant>,
}

/// Whether a simulation has shown what a workflow did.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Simulated<'a> {
    /// No campaign's file was given.
    Unknown,
    Reached(&'a ReachedVariant),
    /// Campaigns keep how workflows end, and not each state on the way.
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

    pub(crate) fn judge(&self, workflow: &Workflow) -> Simulated<'_> {
        if self.files.is_empty() {
            return Simulated::Unknown;
        }
        let progress = workflow.progress();
        let has_ended = !progress.is_open() && progress != Progress::Unknown;
        match self.reached.get(&workflow.variant) {
            // Some timers renew themselves for ever, in a simulation too.
            Some(reached) if has_ended || progress == Progress::Timer => Simulated::Reached(reached),
            None if has_ended => Simulated::Never,
            _ => Simulated::NotEnded,
        }
    }

    /// Of the reached variants with the same beginning, the one that differs in the fewest steps.
    pub(crate) fn nearest(&self, variant: &Variant) -> Option<&ReachedVariant> {
        let alike = self.reached.values().filter(|reached| reached.variant.begins == variant.begins);
        alike.min_by_key(|reached| reached.variant.steps.symmetric_difference(&variant.steps).count())
    }
}

//! Builds the text of `variants.json`, in which each variant has the command that replays it.

use dacapo_core::workflow::{ReachedVariant, ReachedVariants};
use dacapo_service::invariants::SimulatedPath;
use serde::Serialize;

use super::{Origin, WorkflowSummary};
use crate::runs::invariants::paths::DeclaredVariant;

#[derive(Serialize)]
struct VariantsFile {
    #[serde(flatten)]
    guessed: ReachedVariants,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    declared: Vec<SimulatedPath>,
}

impl WorkflowSummary {
    /// The text of `variants.json`; `None` if there are no variants.
    ///
    /// A failed variant has the command of its saved bug, which `replay_bug` returns for a seed and the invariant that it
    /// broke. Any other has the command of its seed.
    pub fn variants_file(
        &self,
        seeds: u64,
        replay_seed: &dyn Fn(&Origin) -> String,
        replay_bug: &dyn Fn(u64, &str) -> Option<String>,
    ) -> Option<String> {
        if self.is_empty() {
            return None;
        }
        let mut declared = Vec::new();
        for (DeclaredVariant { workflow, path, broken }, count, origin) in self.declared.iter().cloned() {
            let of_bug = broken.as_deref().and_then(|invariant| replay_bug(origin.seed, invariant));
            let replay = of_bug.unwrap_or_else(|| replay_seed(&origin));
            declared.push(SimulatedPath { workflow, path, broken, count, seed: origin.seed, replay });
        }
        let mut guessed = Vec::new();
        for (variant, reach) in &self.variants {
            let mut reached = ReachedVariant::new(variant.clone(), reach.origin.seed, replay_seed(&reach.origin));
            (reached.count, reached.in_baseline) = (reach.count, reach.in_baseline);
            guessed.push(reached);
        }
        let file = VariantsFile { guessed: ReachedVariants::new(seeds, guessed), declared };
        Some(serde_json::to_string_pretty(&file).expect("variants are plain data") + "\n")
    }
}

//! Saves the variants of the workflows of a check whose seeds have passed.

use std::fs;

use dacapo_core::workflow::ReachedVariants;

use super::{
    check::Check,
    save,
    summary::{print_uncaptured, test},
};
use crate::campaigns::{tally::Tally, workflows::Origin};

pub(super) fn save_variants(check: &Check<'_>, tally: &Tally) {
    // A single seed is usually the replay of a variant from this file, so it must not overwrite the file.
    if tally.seeds <= 1 {
        return;
    }
    let test = test();
    let replay_seed =
        |origin: &Origin| format!("DACAPO_SEED={} cargo test {}", origin.seed, test.as_deref().unwrap_or_default());
    let Some(variants) = tally.tested.workflows.variants_file(tally.seeds, &replay_seed, &|_, _| None) else { return };

    let name = test.as_deref().unwrap_or(check.runner.scenario().name());
    let directory = save::folder(None).join("workflows").join(save::safe(name));
    let written =
        fs::create_dir_all(&directory).and_then(|()| fs::write(directory.join(ReachedVariants::FILE), variants));
    if let Err(error) = written {
        print_uncaptured(&format!("cannot save the variants in {}: {error}", directory.display()));
    }
}

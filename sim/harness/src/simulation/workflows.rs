//! Reports on the workflows of a check whose seeds have passed, and writes their files.

use std::fs;

use dacapo_core::workflow::ReachedVariants;

use super::{
    check::{Check, print_uncaptured, test},
    save,
};
use crate::{campaign::tally::Tally, workflows::Teller};

pub(super) fn conclude(check: &Check<'_>, tally: &Tally) {
    let (summary, test) = (&tally.tested.workflows, test());
    let name = test.as_deref().unwrap_or(check.runner.scenario().name());
    let directory = save::folder(None).join("workflows").join(save::safe(name));
    let teller = Teller {
        directory: &directory,
        replay_plan: &|file, _, _| format!(".check(plan({:?}))", file.display().to_string()),
        replay_seed: &|origin| {
            format!("DACAPO_SEED={} cargo test {}", origin.seed, test.as_deref().unwrap_or_default())
        },
        accept: &|acceptance| vec![format!("If it is right, add this with a reason: {}", acceptance.to_rust())],
        shrink_within: check.shrink_within,
        clock: None,
        progress: &|_, _| {},
        jobs: check.jobs,
    };
    for (warning, repeat) in teller.warnings(summary, check.runner) {
        let advice = warning.needs.advice_in_rust().unwrap_or_default();
        let repeat = repeat.map(|repeat| format!("\n  To repeat it: {repeat}")).unwrap_or_default();
        print_uncaptured(&format!("WARNING in {name}: {}{repeat}\n  {advice}", warning.text));
    }
    for (_, sentence) in summary.accepted() {
        print_uncaptured(&format!("accepted in {name}: {sentence}"));
    }
    // A single seed is usually the replay of a variant from this file, so it must not overwrite the file.
    if tally.seeds > 1 {
        let written = teller.variants_file(summary, tally.seeds).and_then(|variants| {
            let Some(variants) = variants else { return Ok(()) };
            fs::create_dir_all(&directory)?;
            fs::write(directory.join(ReachedVariants::FILE), variants)
        });
        if let Err(error) = written {
            print_uncaptured(&format!("cannot save the variants in {}: {error}", directory.display()));
        }
    }
}

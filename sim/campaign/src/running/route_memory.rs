//! Remembers a test's routes in a file, so that the next campaign tries changed routes first. Problems with it are no errors.

use std::{collections::BTreeSet, fs, io};

use dacapo_harness::{campaigns::tally::Tally, plans::secrets};
use dacapo_terminal::Terminal;

use super::Options;
use crate::subject::programs::Suite;

const FILE: &str = ".dacapo/routes.json";

/// Whether the campaign uses the file. A named seed and a partition must run the same trials on every machine.
/// A short strict campaign must reach every route, and changed ones could use up its trials.
pub(super) const fn is_used(options: &Options) -> bool {
    let is_short = options.seeds.is_some() || options.time.is_some() || options.until_covered.is_some();
    let must_reach_all_soon = options.strict && is_short;
    options.seed.is_none() && options.partition.is_none() && !must_reach_all_soon
}

/// Passes the file's content to the suite, and prints which routes come first. Returns whether the file exists.
pub(super) fn recall(terminal: &Terminal, suite: &Suite) -> bool {
    // Only a regular file is read, because a pipe or a device might never end.
    let remembered = fs::metadata(FILE).ok().filter(fs::Metadata::is_file).and_then(|_| fs::read(FILE).ok());
    for (label, line) in suite.recall(remembered.as_deref()) {
        terminal.print_learned(label, &line);
    }
    remembered.is_some()
}

/// Rewrites the file, if `recall` was called for the suite.
pub(super) fn save(terminal: &Terminal, suite: &Suite, tally: &Tally) {
    let failed: BTreeSet<u64> = tally.failed.iter().filter(|it| !it.is_saved).map(|it| it.seed).collect();
    let passed = tally.trials.keys().copied().filter(|seed| !failed.contains(seed)).collect();
    if let Some(Err(error)) = suite.remember(&passed, &failed).map(|json| write(&json)) {
        terminal.aside(format_args!(
            "note: cannot write {FILE}, by which the next campaign would order its trials: {error}"
        ));
    }
}

fn write(json: &str) -> io::Result<()> {
    secrets::create_directory(".dacapo")?;
    let temporary = format!("{FILE}.{}.unfinished", std::process::id());
    let written = fs::write(&temporary, json).and_then(|()| fs::rename(&temporary, FILE));
    written.inspect_err(|_| drop(fs::remove_file(&temporary)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_strict_campaign_keeps_the_order_of_its_seeds() {
        let uses = |strict, seeds, seed| is_used(&Options { seeds, seed, strict, ..Options::default() });
        assert!(uses(false, Some(3), None) && uses(true, None, None));
        assert!(!uses(true, Some(3), None) && !uses(false, None, Some(crate::seed::Seed(1))));
    }
}

//! The file by which the campaign of a test tries changed routes first. It is only advice, so no problem with it is an error.

use std::{collections::BTreeSet, fs, io};

use dacapo_harness::{campaign::tally::Tally, secrets};

use super::arguments::SimArguments;
use crate::{programs::Suite, terminal::Terminal};

const FILE: &str = ".dacapo/routes.json";

/// Whether the campaign reads and writes it. A named seed and a partition must run the same trials on every machine.
/// A short strict campaign must reach every route, and changed ones could use up its trials.
pub(super) const fn is_used(arguments: &SimArguments) -> bool {
    let is_short = arguments.seeds.is_some() || arguments.time.is_some() || arguments.until_covered.is_some();
    let must_reach_all_soon = arguments.strict && is_short;
    arguments.seed.is_none() && arguments.share.partition.is_none() && !must_reach_all_soon
}

/// Gives it to the suite, and says which routes come first. Returns whether it exists.
pub(super) fn recall(terminal: &Terminal, suite: &Suite) -> bool {
    // A pipe or a device would never end.
    let remembered = fs::metadata(FILE).ok().filter(fs::Metadata::is_file).and_then(|_| fs::read(FILE).ok());
    for (label, line) in suite.recall(remembered.as_deref()) {
        terminal.learned(label, &line);
    }
    remembered.is_some()
}

/// Writes it anew, if the suite has recalled it.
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
    let unfinished = format!("{FILE}.{}.unfinished", std::process::id());
    let written = fs::write(&unfinished, json).and_then(|()| fs::rename(&unfinished, FILE));
    written.inspect_err(|_| drop(fs::remove_file(&unfinished)))
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::arguments::{Arguments, Verb};

    #[test]
    fn a_short_strict_campaign_keeps_the_order_of_its_seeds() {
        let uses = |flags: &str| {
            let words = ["dacapo", "sim"].into_iter().chain(flags.split(' '));
            matches!(Arguments::try_parse_from(words).unwrap().verb, Verb::Sim(arguments) if is_used(&arguments))
        };
        assert_eq!(["--seeds 3", "--time 1m", "--strict"].map(uses), [true; 3]);
        assert_eq!(["--strict --seeds 3", "--strict --time 1m", "--seed 1"].map(uses), [false; 3]);
    }
}

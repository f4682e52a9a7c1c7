//! `dacapo bugs merge`: combines what many machines have found into one verdict and one directory of saved bugs (*bug base*).

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::Context as _;
use dacapo_harness::{
    campaigns::{
        partition::{JournalError, Merged, journals_below, merge},
        verdict::Conclusion,
    },
    entry::simulation::MergedCheck,
};
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    interrupt::SearchClock,
};

use crate::{
    bugs::base::{
        BugBase,
        inputs::Inputs,
        saver::{FailureSaver, Shrinking},
    },
    output::report_files::{PARTITIONS, StartInfo},
    report::{self, build, github},
    running::partition,
};

/// What to merge, and what to do with the result. The fields are those of a campaign's [options](super::Options).
pub struct MergeOptions {
    /// Directories with the reports of partitions, at any depth; or directories of saved bugs.
    pub directories: Vec<PathBuf>,
    pub report: Option<PathBuf>,
    pub junit: Option<PathBuf>,
    pub verbose: bool,
    pub strict: bool,
    pub shrinking: Shrinking,
    pub jobs: usize,
    pub version: &'static str,
}

/// Merges into the bug base at `bugs`.
pub fn run(terminal: &Terminal, bugs: &Path, options: &MergeOptions) -> anyhow::Result<Exit> {
    let beginning = StartInfo::now(options.report.clone());
    beginning.remove_earlier_report()?;
    merge_all(terminal, bugs, options)
        .inspect_err(|error| {
            beginning.write_error(error);
            github::publish_error(terminal, error);
        })
        .map_err(|error| if error.is::<JournalError>() { Usage::error(error.to_string()) } else { error })
}

fn merge_all(terminal: &Terminal, bugs: &Path, options: &MergeOptions) -> anyhow::Result<Exit> {
    // `loose` collects the bugs from directories that have no journal of a partition.
    let (mut journals, mut loose) = (Vec::new(), Vec::new());
    for directory in &options.directories {
        let found = journals_below(directory)?;
        if found.is_empty() {
            let own = crate::bugs::all(terminal, &BugBase::at(directory))?;
            if own.is_empty() {
                terminal.note(format_args!("{} has no report of a partition, and no bug", directory.display()));
            }
            let base = BugBase::at(directory);
            loose.extend(own.into_iter().map(|bug| (Inputs::saved_in(&base.path(&bug)), base.occurrence(&bug), bug)));
        }
        journals.extend(found);
    }
    let campaigns = merge(&journals)?;
    if campaigns.is_empty() && loose.is_empty() {
        return Err(Usage::error(
            "there is nothing to merge; name the --report directories of `dacapo sim --partition K/N`",
        ));
    }
    for (inputs, occurrence, bug) in loose {
        let added = BugBase::at(bugs).adopt_with(bug, &occurrence)?;
        if let Some(inputs) = inputs {
            BugBase::at(bugs).keep_inputs(&added, &inputs)?;
        }
        let (id, property) = (&added.bug.id, &added.bug.property);
        terminal.status(if added.is_new { "new" } else { "known" }, format_args!("{id} ({property})"));
        terminal.object("adopted", &serde_json::json!({ "id": id, "property": property, "new": added.is_new }));
    }
    if let Some(report) = &options.report {
        let text = serde_json::to_string_pretty(&campaigns)? + "\n";
        dacapo_harness::plans::secrets::create_directory(report)
            .and_then(|()| fs::write(report.join(PARTITIONS), text))
            .with_context(|| format!("cannot write the report to {}", report.display()))?;
    }
    let mut saver = FailureSaver::new(bugs, options.shrinking, Arc::new(SearchClock::begin()?), options.jobs);
    let mut conclusions = Vec::new();
    for merged in &campaigns {
        if !conclusions.is_empty() {
            terminal.line("");
        }
        print_partitions(terminal, merged);
        // A campaign is either one of `dacapo sim`, or one of a test in Rust.
        conclusions.push(if merged.name == partition::NAME {
            partition::conclude(terminal, merged, &mut saver, options, &journals)?
        } else {
            conclude_check(terminal, merged, options.strict)?
        });
    }
    if conclusions.len() > 1 {
        let passed = conclusions.iter().filter(|conclusion| **conclusion == Conclusion::Passed).count();
        terminal.line(format_args!("\n{passed} of {} campaigns passed", conclusions.len()));
    }
    // The worst conclusion decides.
    Ok(conclusions.into_iter().max().map_or(Exit::Passed, Exit::from))
}

fn print_partitions(terminal: &Terminal, merged: &Merged) {
    terminal.object("partitions", merged);
    let of = merged.of;
    let finished = of as usize - merged.missing.len() - merged.unfinished.len();
    terminal.status("partitions", format_args!("{finished} of {of} finished"));
    for gap in merged.gaps() {
        terminal.status("", gap);
    }
    for (number, paths) in &merged.duplicate {
        terminal.status("duplicate", format_args!("partition {number}/{of} counts once: {}", paths.join(", ")));
    }
    for (number, seeds) in &merged.in_flight {
        for seed in seeds {
            terminal.status("in flight", format_args!("seed {seed}, when partition {number}/{of} stopped"));
        }
    }
}

/// Prints and returns the verdict of a campaign that a Rust test has run.
fn conclude_check(terminal: &Terminal, merged: &Merged, strict: bool) -> anyhow::Result<Conclusion> {
    let check = MergedCheck::judged(merged, strict)?;
    terminal.object("check", &check);
    terminal.status("test", &check.test);
    let report = build::of_check(&check, merged.differing.first().copied());
    report::terminal::write(terminal, &report, None);
    github::publish(terminal, &report);
    report::terminal::write_verdict(terminal, &report);
    Ok(check.conclusion)
}

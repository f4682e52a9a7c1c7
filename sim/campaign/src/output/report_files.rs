//! Writes the directory of `sim --report`. As soon as a campaign begins, the directory shows no earlier campaign any more.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    fs, io,
    path::{Path, PathBuf},
};

use dacapo_core::{calendar, hooks::Clock as _, system::SystemClock};
use dacapo_harness::{campaigns::partition::merge, plans::secrets};
use dacapo_terminal::exit::Usage;

use super::{picture, repeat, stale_report};
use crate::{
    output::{provenance::Provenance, record},
    report::{
        Report,
        build::Sources,
        page::{self, no_result},
    },
    running::partition,
};

/// The file with the results of the failed seeds. It also marks its directory as a report.
pub(super) const FAILURES: &str = "failures.jsonl";
pub(super) const COVERED: &str = "covered.json";
/// Only a merge writes this file.
pub(crate) const PARTITIONS: &str = "partitions.json";

/// What is known for the report before a campaign has a result: its directory, its date and its code.
pub(crate) struct StartInfo {
    /// This is `None` without `--report`. The page of a test is then written beside the recorded runs.
    pub(crate) directory: Option<PathBuf>,
    pub(crate) date: String,
    pub(crate) provenance: Provenance,
}

impl StartInfo {
    pub(crate) fn now(directory: Option<PathBuf>) -> Self {
        let date = calendar::rfc3339_millis(SystemClock::default().now().wall);
        Self { directory, date, provenance: Provenance::here() }
    }

    /// Removes the journal of an earlier campaign, which a merge would mistake for that of this partition.
    /// An unfinished journal stays: it cannot pass, and the new journal takes over the seeds that were in flight.
    pub(crate) fn remove_earlier_journal(&self) -> anyhow::Result<()> {
        self.in_directory(|directory| {
            let journal = partition::journal_in(directory);
            let campaigns = merge(std::slice::from_ref(&journal)).unwrap_or_default();
            let is_unfinished = campaigns.iter().any(|campaign| !campaign.unfinished.is_empty());
            if is_unfinished { Ok(()) } else { stale_report::remove_file(&journal) }
        })
    }

    pub(crate) fn remove_earlier_report(&self) -> anyhow::Result<()> {
        self.in_directory(stale_report::remove)
    }

    /// Writes a page that says that the campaign has not ended. An error here spares a long campaign that could not report.
    pub(crate) fn write_unfinished(&self) -> anyhow::Result<()> {
        self.write_page(Some((&self.date, &self.provenance)), None)
    }

    /// Writes that page without date and commit, since it may be in an image's build context, which must not change each time.
    pub(crate) fn write_undated(&self) -> anyhow::Result<()> {
        self.write_page(None, None)
    }

    /// Writes why there is no result.
    pub(crate) fn write_error(&self, error: &anyhow::Error) {
        // A complete report is kept if an error follows it, as when its images cannot be written.
        if !self.directory.as_ref().is_some_and(|directory| directory.join(COVERED).exists()) {
            // If this fails too, the first error is still the one to report.
            let _ = self.write_page(Some((&self.date, &self.provenance)), Some(error));
        }
    }

    fn write_page(&self, began: Option<(&str, &Provenance)>, error: Option<&anyhow::Error>) -> anyhow::Result<()> {
        if self.directory.as_deref().is_some_and(has_foreign_page) {
            return Ok(());
        }
        self.in_directory(|directory| {
            secrets::create_directory(directory)?;
            fs::File::options().create(true).append(true).open(directory.join(FAILURES)).map(drop)
        })?;
        let write = |directory| no_result::write(directory, began, error);
        if let Some(directory) = &self.directory {
            return write(directory.as_path());
        }
        let runs = Path::new(record::DIRECTORY);
        if runs.join(page::FILE).exists() {
            // Errors are ignored, since the user has not asked for this page.
            let _ = write(runs);
        }
        Ok(())
    }

    fn in_directory(&self, change: impl FnOnce(&Path) -> io::Result<()>) -> anyhow::Result<()> {
        let Some(directory) = &self.directory else { return Ok(()) };
        let refusal = |error| Usage::error(format!("cannot write the report to {}: {error}", directory.display()));
        change(directory).map_err(refusal)
    }
}

/// Whether `directory` has an `index.html` that is not a report's. Only a result may replace that, not a mistyped command.
fn has_foreign_page(directory: &Path) -> bool {
    directory.join(page::FILE).is_file()
        && !directory.join(FAILURES).exists()
        && !directory.ends_with(record::DIRECTORY)
}

/// Writes the index, all counters, the plan, recording and picture of each failed seed, and the `repeat` folder.
pub(crate) fn write(directory: &Path, sources: &Sources<'_>, report: &Report) -> anyhow::Result<()> {
    let Sources { tally, found, info, .. } = *sources;
    fs::create_dir_all(directory)?;
    let mut failures = String::new();
    for result in &tally.failed {
        writeln!(failures, "{}", serde_json::to_string(result)?)?;
    }
    // This comes first, since the next campaign removes only the files of the seeds that it lists.
    fs::write(directory.join(FAILURES), failures)?;
    for result in &tally.failed {
        // Saved bugs are skipped, because their seeds may draw another plan by now.
        if let Some(violated) = result.violated().filter(|_| !result.is_saved) {
            fs::write(directory.join(format!("plan-{}.json", result.seed)), &violated.plan)?;
            let saved = found.iter().find_map(|(first, saved)| {
                let is_first_seed = first.seed == result.seed && !first.is_saved;
                saved.as_ref().filter(|saved| is_first_seed || saved.again.contains(&result.seed))
            });
            picture::of_report(directory, result, violated, saved.map(|it| &it.added.bug), info)?;
        }
    }
    if found.iter().any(|(_, saved)| saved.is_some()) {
        repeat::write(&directory.join(repeat::FOLDER), &tally.failed, found, info)?;
    }
    for saved in found.iter().filter_map(|(_, saved)| saved.as_ref()) {
        if let Some((_, run)) = &saved.picture {
            picture::of_bug_in_report(directory, &saved.added.bug, run, info)?;
        }
    }
    page::write(directory, report)?;
    let sums = serde_json::json!({
        "seeds": tally.seeds, "fingerprint": tally.fingerprint, "events": tally.events, "records": tally.records,
        "operations": tally.operations, "faults": tally.faults, "checks": tally.checks, "marks": tally.marks,
        "runs": tally.chances.runs().collect::<BTreeMap<_, _>>(),
    });
    Ok(fs::write(directory.join(COVERED), format!("{sums:#}\n"))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_campaign_that_cannot_run_leaves_a_page_of_the_user() {
        let scratch = dacapo_testkit::Scratch::new("foreign-page");
        let (page, beginning) = (scratch.path().join(page::FILE), StartInfo::now(Some(scratch.path().to_owned())));
        fs::write(&page, "mine").unwrap();
        beginning.write_error(&anyhow::anyhow!("there is no such file"));
        beginning.remove_earlier_report().unwrap();
        assert_eq!(fs::read_to_string(page).unwrap(), "mine");
    }

    #[test]
    fn the_page_before_images_are_built_is_the_same_on_each_day() {
        let scratch = dacapo_testkit::Scratch::new("undated-page");
        let pages = ["2026-01-01", "2026-01-02"].map(|date| {
            let beginning = StartInfo { date: date.to_owned(), ..StartInfo::now(Some(scratch.path().to_owned())) };
            beginning.remove_earlier_report().unwrap();
            beginning.write_undated().unwrap();
            fs::read_to_string(scratch.path().join(page::FILE)).unwrap()
        });
        assert!(pages[0] == pages[1] && pages[0].contains("Campaign unfinished"));
    }
}

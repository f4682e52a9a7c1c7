//! Compares a replay with the run that was saved.
//!
//! With the same code, a plan must give the same run. If it does not, the run depends on something that was not saved, and a
//! pass is no sign of a fix. Bugs and reports store the fingerprints of their runs beside the digests of their inputs.

use std::{fmt, path::Path};

use dacapo_core::trace::Fingerprint;
use dacapo_harness::{Plan, campaigns::result::SeedResult};
use serde::Serialize;

use super::base::{BugBase, KnownBug, inputs::Inputs};
use crate::{
    bugs::fix_check::Changes,
    output::repeat,
    running::conclusion::SavedFailure,
    subject::{Subject, inputs::Differences},
};

/// Records in `inputs` the fingerprints of those results that are violations.
pub(crate) fn record_runs<'a>(inputs: &mut Inputs, results: impl IntoIterator<Item = &'a SeedResult>) {
    for result in results {
        if let Some(Ok(plan)) = result.violated().map(|violated| Plan::from_json(&violated.plan)) {
            inputs.note_run(&plan, result.fingerprint);
        }
    }
}

/// Adds the fingerprints of a new bug's plans to its file.
pub(crate) fn save_fingerprints(bugs: &Path, first: &SeedResult, saved: &SavedFailure) -> anyhow::Result<()> {
    let mut inputs = Inputs::saved_in(&saved.added.path).unwrap_or_default();
    record_runs(&mut inputs, saved.small.iter().chain([first]));
    Ok(BugBase::at(bugs).keep_inputs(&saved.added, &inputs)?)
}

/// A run that has failed, and whose code is unchanged.
pub(crate) struct SavedRun {
    /// This is `None` if an earlier release has saved the run.
    fingerprint: Option<String>,
}

impl SavedRun {
    /// Returns the saved run of one of a bug's plans, or `None` if the code has changed.
    pub(crate) fn of_bug(bug: &KnownBug, changes: &Changes, plan: &Plan) -> Option<Self> {
        if !changes.is_same_code || (*plan != bug.plan && plan != bug.smallest()) {
            return None;
        }
        Some(Self { fingerprint: changes.saved.fingerprint_of(plan).map(str::to_owned) })
    }

    /// Returns the saved run of a plan in a report, or `None` if `file` is in no report or the code has changed.
    pub(crate) fn in_report(file: &Path, subject: &Subject, plan: &Plan) -> Option<Self> {
        let inputs = repeat::inputs_beside(file)?;
        let fingerprint = inputs.fingerprint_of(plan).map(str::to_owned);
        // Fingerprints are found by the text of their plans. So a plan without one has been edited, or converted at loading.
        let is_edited = fingerprint.is_none() && !has_earlier_version(file);
        (!is_edited && Differences::since(&inputs, subject).is_empty()).then_some(Self { fingerprint })
    }

    /// Returns the difference, or `None` if the replay has repeated the saved run, as far as is known.
    pub(crate) fn compare(self, replayed: &SeedResult) -> Option<OtherRun> {
        let (fingerprint, has_passed) = (Fingerprint(replayed.fingerprint).to_string(), replayed.failure.is_none());
        let is_other = has_passed || self.fingerprint.as_ref().is_some_and(|saved| *saved != fingerprint);
        is_other.then_some(OtherRun { fingerprint, saved_fingerprint: self.fingerprint, has_passed })
    }
}

fn has_earlier_version(file: &Path) -> bool {
    let text = dacapo_terminal::files::read(file, "a plan").unwrap_or_default();
    serde_json::from_str::<serde_json::Value>(&text)
        .is_ok_and(|plan| plan["version"] != dacapo_harness::plans::plan::VERSION)
}

/// A replay that has not repeated the saved run.
#[derive(Serialize)]
pub(crate) struct OtherRun {
    fingerprint: String,
    saved_fingerprint: Option<String>,
    #[serde(skip)]
    has_passed: bool,
}

impl fmt::Display for OtherRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("this run differs from the saved one")?;
        if let Some(saved) = &self.saved_fingerprint {
            write!(f, " (fingerprint {}, saved {saved})", self.fingerprint)?;
        }
        f.write_str(", although its code is unchanged")?;
        if self.has_passed {
            f.write_str(", so its pass shows no fix")?;
        }
        f.write_str(". Look for another library, file of data, or version of dacapo")
    }
}

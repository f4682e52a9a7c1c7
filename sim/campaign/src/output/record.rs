//! Recording a run for the viewer: writes every record to a directory.

use std::{
    fs,
    path::{Path, PathBuf},
    rc::Rc,
};

use anyhow::Context as _;
use dacapo_core::underway;
use dacapo_harness::{campaigns::detailed::DetailedRun, plans::secrets, stories::recording};
use dacapo_picture::run::{Fault, Manifest, Run};
use dacapo_reporting::{export, run};
use tracing::subscriber::{NoSubscriber, with_default};

use super::money::bank;
use crate::{output::provenance::Provenance, subject::Subject};

/// Where runs are recorded by default.
pub const DIRECTORY: &str = ".dacapo/runs";

/// What to record.
pub(crate) struct Recording<'a> {
    /// What is simulated.
    pub(crate) subject: &'a Subject,
    /// The title.
    pub(crate) name: String,
    /// The run.
    pub(crate) run: Rc<DetailedRun>,
    /// The code that is run.
    pub(crate) provenance: &'a Provenance,
    /// The command that repeats it.
    pub(crate) replay: String,
    /// Further commands, each with what it does.
    pub(crate) commands: Vec<(String, String)>,
    /// The faults for which it is known whether the violation needs them, as `(fault id, is needed)`.
    pub(crate) needed: Vec<(u32, bool)>,
    /// Related runs: a description, and the name of the directory.
    pub(crate) beside: Vec<(String, String)>,
}

/// Writes the recording.
pub(crate) fn record(path: &Path, recording: Recording<'_>) -> anyhow::Result<Run> {
    let Recording { subject, name, run, provenance, replay, mut commands, needed, beside } = recording;
    let DetailedRun { plan, result, outcome, detail, .. } = &*run;
    commands.insert(0, ("repeat this run".to_owned(), replay.clone()));
    let mut manifest = recording::manifest(name, plan, result.engine, outcome);
    let scenario = subject.scenario()?;
    recording::explain_in_detail(&mut manifest, &*scenario, plan, outcome, detail);
    let faults = manifest.faults.into_iter().map(|fault| Fault {
        needed: needed.iter().find(|(id, _)| *id == fault.id).map(|(_, needed)| *needed),
        ..fault
    });
    let manifest = Manifest {
        scenario: secrets::masked_flags(&plan.scenario),
        provenance: provenance.to_string(),
        faults: faults.collect(),
        commands,
        replay,
        beside,
        ..manifest
    };
    secrets::create_directory(path).with_context(|| format!("cannot record the run in {}", path.display()))?;
    let recorded = run::write(path, &manifest, outcome.records.clone(), detail)
        .with_context(|| format!("cannot record the run in {}", path.display()))?;
    // Logging is turned off, because the run has already printed what the declarations log.
    let judging = || underway::repeating(|| run::judge(&recorded, scenario.declarations()));
    if let Err(error) = with_default(NoSubscriber::new(), judging) {
        tracing::warn!("the viewer will only guess the workflows of {}: {error}", path.display());
    }
    Ok(recorded)
}

/// Writes the self-contained HTML page of a run, and beside it the history of its clients and the logs of its programs.
pub fn write_page(run: &Run, path: PathBuf) -> anyhow::Result<PathBuf> {
    let page = export::html::run(run, Some(&bank()))?;
    fs::write(&path, page).with_context(|| format!("cannot write the picture {}", path.display()))?;
    let steps = run.manifest.violation.as_ref().map_or(&[][..], |violation| &violation.steps);
    for (ending, text) in dacapo_core::trace::history::History::of(&run.records).files(steps) {
        let file = path.with_extension(ending);
        fs::write(&file, text).with_context(|| format!("cannot write the history {}", file.display()))?;
    }
    for (ending, text) in dacapo_harness::runs::host_logs::files(&run.records) {
        let file = path.with_extension(ending);
        fs::write(&file, text).with_context(|| format!("cannot write the log {}", file.display()))?;
    }
    Ok(path)
}

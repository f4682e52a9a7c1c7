//! Opens recorded runs, and writes their directories: the manifest, the trace, and the log as a store.

use std::{
    fs,
    io::{self, BufWriter, Write as _},
    path::Path,
    process,
    sync::Arc,
    time::Duration,
};

use dacapo_backends::{
    SqliteStore,
    sqlite::{Options, Synchronous},
};
use dacapo_check::{Checker, Monitor, Problem};
use dacapo_core::{
    WallTime,
    store::{Commit, Store as _, StoreError},
    trace::{self, Record, What},
};
use dacapo_picture::{
    detail::{BREACH, DETAIL, Detail, PACKETS, STATES, STORY},
    run::{LOG, MANIFEST, Manifest, Run, RunError, TRACE, has_bus, id_of},
};
use dacapo_service::invariants::Declarations;

use crate::log::Log;

/// The file with the verdicts of a run's declarations.
const VERDICTS: &str = "check.db";

/// Judges the log of a run that was just written, and saves the verdicts, since the viewer will not have the declarations.
pub fn judge(run: &Run, declarations: Declarations) -> Result<(), dacapo_check::Error> {
    if !run.has_bus() || declarations.list().is_empty() {
        return Ok(());
    }
    Checker::judge_run(declarations, &run.log(), &run.path.join(VERDICTS))
}

/// Opens the log of a run with its verdicts and its violation. Without usable verdicts, its workflows are guessed.
pub fn judged_log(run: &Run) -> Result<Log, StoreError> {
    let mut times = run.records.iter().filter_map(|record| match &record.what {
        What::CommitDurable { commit } => Some((record.at.0, commit.events.last()?.time.0)),
        _ => None,
    });
    // The run's end on the wall clock: the time of its last event, and the simulated time that has passed since.
    let (at, wall) = times.next_back().unwrap_or_default();
    let end = WallTime(wall + run.records.last().map_or(0, |last| last.at.0.saturating_sub(at)));
    let monitor =
        Checker::of_run(&run.path.join(VERDICTS), &run.log(), end).and_then(|it| Monitor::start(it, || Ok(None)));
    let monitor = monitor.ok().inspect(|monitor| monitor.refresh(Duration::from_secs(5))).map(Arc::new);
    let mut log = Log::of_run(run)?.with_monitor(monitor);
    let Some((violation, breach)) = run.manifest.violation.as_ref().zip(Detail::of(run).breach) else { return Ok(log) };
    let last = log.at(breach.positions.last().copied().unwrap_or_default())?;
    let problem = Problem::of_run(&violation.property, breach, last.map_or(end, |last| last.time));
    Ok(log.with_violation(Some(problem)))
}

/// Writes a run and the detail of its programs into a directory, replacing any run that is there.
///
/// Two campaigns may find the same failure at the same time, and either may be killed meanwhile. So each process writes
/// into a directory of its own, and moves the files when they are complete.
pub fn write(path: &Path, manifest: &Manifest, records: Vec<Record>, detail: &Detail) -> Result<Run, RunError> {
    let io = |doing, source| RunError::Io { doing, path: path.to_owned(), source };
    let staging = path.join(format!("unfinished-{}", process::id()));
    fs::create_dir_all(&staging).map_err(|source| io("make", source))?;
    let written = write_files(&staging, manifest, &records, detail)
        .and_then(|manifest| move_files(&staging, path).map(|()| manifest).map_err(|source| io("write", source)));
    // It is empty if all went well. Otherwise the disk may be full.
    let _ = fs::remove_dir_all(&staging);
    Ok(Run { id: id_of(path), path: path.to_owned(), manifest: written?, records: records.into() })
}

/// Writes the files of a run; returns the manifest with the note on its log.
fn write_files(dir: &Path, manifest: &Manifest, records: &[Record], detail: &Detail) -> Result<Manifest, RunError> {
    let mut manifest = manifest.clone();
    if has_bus(records) {
        manifest.log_note = write_store(&dir.join(LOG), records)?;
    }
    let text = serde_json::to_string_pretty(&manifest)
        .map_err(|error| RunError::Malformed { path: dir.join(MANIFEST), why: error.to_string() })?;
    let lines = || {
        let mut file = BufWriter::new(fs::File::create(dir.join(TRACE))?);
        for record in records {
            writeln!(file, "{}", trace::encode(record))?;
        }
        file.flush()?;
        detail.write(dir)?;
        fs::write(dir.join(MANIFEST), text + "\n")
    };
    lines().map_err(|source| RunError::Io { doing: "write", path: dir.to_owned(), source })?;
    Ok(manifest)
}

/// Moves the files from `own` into the run's directory. The old manifest is removed first and the new one is moved last,
/// since a directory with a manifest counts as a run. Files that a killed process left beside its store are removed too.
fn move_files(own: &Path, path: &Path) -> io::Result<()> {
    let has_log = own.join(LOG).exists();
    for entry in fs::read_dir(path)? {
        let file = entry?.path();
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let is_of_old_run = [MANIFEST, DETAIL, STATES, STORY, PACKETS, BREACH, VERDICTS].contains(&&*name);
        // The store itself stays if a new one will be moved over it.
        let is_stale_store_file = name.strip_prefix(LOG).is_some_and(|rest| !rest.is_empty() || !has_log);
        if is_of_old_run || is_stale_store_file {
            match fs::remove_file(&file) {
                // Another process was quicker.
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
    }
    let mut names = [LOG, TRACE, DETAIL, STATES, STORY, PACKETS, BREACH, MANIFEST]
        .into_iter()
        .filter(|name| own.join(name).exists());
    names.try_for_each(|name| fs::rename(own.join(name), path.join(name)))
}

/// Returns the commits that the log holds at the end of the run, each with its step, and the step at which a backup last
/// replaced the store. Commits that became durable after that backup was made are left out.
fn final_commits(records: &[Record]) -> (Vec<(u64, &Arc<Commit>)>, Option<u64>) {
    let (mut commits, mut replaced) = (Vec::new(), None);
    for record in records {
        match &record.what {
            What::CommitDurable { commit } | What::Found { commit } => commits.push((record.step, commit)),
            What::LogReplaced { as_of, .. } => {
                commits.retain(|(step, _)| step <= as_of);
                replaced = Some(record.step);
            }
            _ => {}
        }
    }
    (commits, replaced)
}

/// Writes the run's commits into a store. If a disk lost data, the commits form two histories: the store then holds the
/// first, up to where the second begins. Returns a note for the reader if the store lacks commits.
fn write_store(path: &Path, records: &[Record]) -> Result<Option<String>, RunError> {
    let options = Options { synchronous: Synchronous::Off, ..Options::default() };
    let mut store = SqliteStore::open_with(path, options)?;
    let term = store.recover()?.term;
    let (commits, replaced) = final_commits(records);
    for (step, commit) in commits {
        let commit = Commit { term, ..Commit::clone(commit) };
        match store.commit(&commit) {
            Ok(()) => {}
            Err(StoreError::Violation(why)) => {
                return Ok(Some(format!(
                    "this is the log up to step {step}: after a disk fault, later commits do not continue it ({why})"
                )));
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(replaced.map(|step| {
        format!(
            "at step {step} a backup was restored: this log does not contain the commits that were lost; the trace does"
        )
    }))
}

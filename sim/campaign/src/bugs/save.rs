//! Saves a failure that a command has found, with its origin, and prints its lines of `--json`.

use std::{
    path::Path,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use dacapo_harness::{
    Plan,
    campaigns::{early, result::SeedResult},
    findings::{
        finding::Occurrence,
        report::{Thoroughness, Violated},
    },
};
use dacapo_terminal::{Terminal, Throttle, shell::quote as typed, stopwatch::Stopwatch};

use super::{
    base::{
        Added, BugBase, KnownBug, Provenance as Origin,
        saver::{FailureSaver, SaveOutcome},
    },
    fix_check,
};
use crate::{
    output::provenance::Provenance,
    running::CampaignInfo,
    subject::{Subject, accepted, inputs},
};

/// Saves the violation of a result, and shrinks it if that is due.
pub(crate) fn save_failure(
    terminal: &Terminal,
    saver: &mut FailureSaver,
    result: &SeedResult,
    violated: &Violated,
    info: &CampaignInfo<'_>,
) -> anyhow::Result<SaveOutcome> {
    let (subject, mut plan) = (info.subject, Plan::from_json(&violated.plan)?);
    // Each partition may have built its own images, so the plan is pinned to the local ones, with which it is shrunk.
    plan.pin_images(&subject.images());
    set_inputs(saver, subject);
    let (runner, origin) = (subject.runner()?, || origin(info.provenance, subject));
    let added = saver.save(&*runner, plan.clone(), result.engine, (violated, result.finding().as_ref()), &origin)?;
    let kept = if saver.is_due(&added.bug) {
        // If shrinking takes long, a first story of the failure is printed meanwhile. How long a run takes sets the patience.
        let story = || early::print_glimpse(&terminal.on_stderr(), result);
        let first_run = |bug: &KnownBug| info.detailed.of(&*runner, &bug.plan, bug.engine, Thoroughness::OneRun);
        // For programs, the early story is printed without waiting for the first detailed run.
        let took = if subject.is_programs() { Duration::MAX } else { first_run(&added.bug)?.took };
        early::unless_done(early::patience(&plan, took), &story, || {
            let run = first_run(&added.bug)?;
            saver.shrink(&*runner, added, &run, &origin, &note_printer(terminal))
        })?
    } else {
        SaveOutcome { added, otherwise: None }
    };
    // `otherwise` is a second bug, which shrinking has come across.
    kept.otherwise.iter().chain([&kept.added]).for_each(|added| print_bug(terminal, added));
    Ok(kept)
}

/// Returns a printer for shrinking's notes. Progress is printed at growing intervals, and only if the plan has changed.
fn note_printer(terminal: &Terminal) -> impl Fn(String) + Sync {
    let (log, watch) = (Mutex::new(Throttle::default()), Stopwatch::start());
    move |note: String| {
        // A note of progress begins with the size of the plan.
        let is_due = |(size, _)| log.lock().unwrap_or_else(PoisonError::into_inner).allows(size, watch.elapsed());
        if note.split_once(" left after ").is_none_or(is_due) {
            terminal.note(&note);
        }
    }
}

fn print_bug(terminal: &Terminal, Added { bug, path, is_new }: &Added) {
    let small = bug.small.as_ref().map(|small| {
        serde_json::json!({
            "operations": small.plan.operation_count(),
            "faults": small.plan.faults.len(),
            "minimality": small.minimality,
        })
    });
    terminal.object(
        "bug",
        &serde_json::json!({
            "id": bug.id,
            "seed": bug.seed,
            "property": bug.property,
            "file": path.display().to_string(),
            "new": is_new,
            "count": bug.count,
            "small": small,
        }),
    );
}

/// Counts one more failing seed for a saved bug.
pub(crate) fn count_again(terminal: &Terminal, saver: &FailureSaver, added: &mut Added) -> anyhow::Result<()> {
    let counted = saver.count_again(&added.bug)?;
    print_bug(terminal, &counted);
    added.bug = counted.bug;
    Ok(())
}

/// Replaces a bug's plan with the one that shows it now. If the directory cannot be written, the old plan stays.
pub(crate) fn renew(base: &BugBase, bug: KnownBug, subject: &Subject, plan: &Plan, now: &Occurrence) {
    let _ = base.renew_with(bug, plan, now, origin(&Provenance::here(), subject), Some(&inputs::digests(subject)));
}

/// Gives the saver the subject's inputs and acceptances. An invalid acceptance has been refused before the campaign began.
pub(crate) fn set_inputs(saver: &mut FailureSaver, subject: &Subject) {
    saver.found_with(|| (inputs::digests(subject), accepted::read_all(subject).unwrap_or_default()));
}

/// Where a new bug comes from.
pub(crate) fn origin(provenance: &Provenance, subject: &Subject) -> Origin {
    Origin {
        commit: provenance.commit.clone(),
        clean: provenance.clean,
        version: fix_check::version(subject),
        command: command_line(),
    }
}

/// The command line of this process.
fn command_line() -> String {
    let words = std::env::args().enumerate().map(|(index, word)| {
        let name = Path::new(&word).file_name().map(|name| name.to_string_lossy().into_owned());
        match name {
            Some(name) if index == 0 => name,
            _ => typed(word),
        }
    });
    words.collect::<Vec<_>>().join(" ")
}

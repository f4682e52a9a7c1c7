//! Crash runs that fork a store. At any point of that, the process dies, a sync fails or the power is cut.
//!
//! A file with the fork's name must be complete: it has the original's events up to the chosen position, and nothing to deliver
//! unless that was asked for. A fork that was reported as done must exist. The original's bytes must not change.

use std::path::Path;

use dacapo_backends::{
    SqliteReader,
    forks::{ForkOptions, Source, Target, fork},
};
use dacapo_core::{
    Position, WallTime,
    moment::Moment,
    store::{Ended, Store as _, StoreError},
};
use dacapo_disk::Cut;
use dacapo_engines::disk::{DiskCondition, FILE, Omissions, restored};

use super::{CUTS, CrashOutcome, Difference, Medium, Run, Verdict};

const FORK: &str = "fork.db";

/// Executes a crash run that forks. [`CrashOutcome::backups`] counts the forks.
pub fn fork_run(seed: u64, medium: Medium) -> CrashOutcome {
    let mut run = Run::new(seed, medium, Omissions::default());
    let verdict = match run.run_forks() {
        Ok(()) => Verdict::Kept,
        Err(Difference::Wrong(how) | Difference::Shorter(how)) => Verdict::Broken(how),
        Err(Difference::Refused(error)) => Verdict::Broken(error.to_string()),
    };
    CrashOutcome { verdict, ..run.outcome }
}

impl Run {
    fn run_forks(&mut self) -> Result<(), Difference> {
        let mut store = self.open()?;
        let term = self.recover(&mut store)?.term;
        while self.outcome.events < 30 {
            let commit = self.draw_commit(term);
            store.commit(&commit)?;
            self.acknowledge(&commit);
        }
        drop(store);
        self.disk.cut(Cut::default());
        let original = self.disk.store_files();
        while self.outcome.cuts < CUTS {
            let at = Position(self.draw.between(1, self.expected.end().0));
            let redeliver = self.draw.chance(300);
            let is_reported =
                self.fork_and_crash(&ForkOptions { at: Moment::Position(at), redeliver, ..ForkOptions::default() })?;
            self.outcome.add_to_fingerprint(&(at, is_reported));
            match self.disk.file(FORK) {
                Some(file) => self.compare_fork(&file, at, redeliver)?,
                None if is_reported => {
                    return Err(Difference::Wrong("a fork that was reported as made is missing".to_owned()));
                }
                None => {}
            }
            if self.disk.store_files() != original {
                return Err(Difference::Wrong("forking has changed the original".to_owned()));
            }
            self.disk.remove(FORK);
        }
        Ok(())
    }

    /// Forks the store, and then crashes. Returns whether the fork was reported as done.
    fn fork_and_crash(&mut self, how: &ForkOptions) -> Result<bool, Difference> {
        self.outcome.lives += 1;
        let lasting = self.draw_lasting_faults();
        let trouble = if self.draw.chance(700) { self.with_crash(&lasting, 250, 16) } else { lasting.clone() };
        let options = self.disk.options(&self.options);
        let mut source =
            Source { reader: SqliteReader::open_read_only_with(FILE, &options)?.into(), name: FILE.to_owned() };
        self.set_faults(trouble);
        let is_reported =
            match fork(&mut source, &Target { path: Path::new(FORK), options, now: WallTime(0), go_on: &|| true }, how)
            {
                Ok(_) => true,
                Err(_) if self.disk.is_frozen() => false,
                Err(StoreError::Io(_)) if lasting.syncs_fail_permille > 0 => false,
                Err(error) => return Err(error.into()),
            };
        let ending = if self.draw.chance(750) { super::Ending::Power } else { super::Ending::Kill };
        self.end_incarnation(None, ending);
        self.set_faults(DiskCondition::default());
        Ok(is_reported)
    }

    fn compare_fork(&mut self, file: &[u8], at: Position, redelivers: bool) -> Result<(), Difference> {
        self.outcome.backups += 1;
        let fork = restored::restore(file)?;
        let wrong = |what: &str| Err(Difference::Wrong(format!("the fork at {at} {what}")));
        // A fork holds the original's events up to `at`, and then one `$Forked`.
        let Some((last, events)) = fork.events.split_last() else { return wrong("is empty") };
        if last.event_type.as_str() != "$Forked" || self.expected.events.get(..at.0 as usize) != Some(events) {
            return wrong("does not hold the log up to there");
        }
        let services = self.expected.services.values();
        for (service, event) in services.flat_map(|service| events.iter().map(move |event| (service, event))) {
            let handles = service.types.iter().any(|it| it.event_type == event.event_type && it.since < event.position);
            let original = self.expected.completions.get(&(service.name.clone(), event.position));
            // The original's completion counts only if all events that it has produced are in the fork.
            let original = original.filter(|it| it.produced.iter().all(|produced| *produced <= at));
            let forked = fork.completions.iter().find(|it| it.service == service.name && it.position == event.position);
            let frontier = fork.recovered.services.iter().find(|it| it.name == service.name).map(|it| it.frontier);
            let is_still_to_deliver = frontier.is_some_and(|frontier| frontier < event.position);
            let is_right = match forked {
                // A completion that has produced events must be copied.
                _ if original.is_some_and(|it| !it.produced.is_empty()) => forked == original,
                // Any other is copied, or else the event is marked as skipped, so that it is not delivered.
                Some(it) => forked == original || (handles && !redelivers && it.ended == Ended::Skipped),
                // An event of the service's types may lack a completion only if it is delivered again.
                None => !handles || (redelivers && is_still_to_deliver),
            };
            if !is_right {
                return wrong(&format!(
                    "has {forked:?} for {} at {}, the original {original:?}",
                    service.name, event.position
                ));
            }
        }
        Ok(())
    }
}

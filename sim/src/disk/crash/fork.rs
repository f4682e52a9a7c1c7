//! Crash runs of forking: the process dies, a sync fails or the power goes at any point of it.
//!
//! A file with the fork's name is whole: it has the original's events up to the moment, and nothing to deliver unless
//! that was asked for. A fork that was reported as made exists. The original's bytes do not change.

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

use super::{CUTS, CrashOutcome, Difference, Medium, Run, Verdict};
use crate::disk::{Cut, FILE, Omissions, Trouble, restored};

const FORK: &str = "fork.db";

/// Carries a run out. [`CrashOutcome::backups`] counts the forks.
pub fn fork_run(seed: u64, medium: Medium) -> CrashOutcome {
    let mut run = Run::new(seed, medium, Omissions::default());
    let verdict = match run.forks() {
        Ok(()) => Verdict::Kept,
        Err(Difference::Wrong(how) | Difference::Shorter(how)) => Verdict::Broken(how),
        Err(Difference::Refused(error)) => Verdict::Broken(error.to_string()),
    };
    CrashOutcome { verdict, ..run.outcome }
}

impl Run {
    fn forks(&mut self) -> Result<(), Difference> {
        let mut store = self.open()?;
        let term = self.recover(&mut store)?.term;
        while self.outcome.events < 30 {
            let commit = self.commit(term);
            store.commit(&commit)?;
            self.acknowledge(&commit);
        }
        drop(store);
        self.disk.cut(Cut::default());
        let original = self.disk.store_files();
        while self.outcome.cuts < CUTS {
            let (at, redeliver) = (Position(self.draw.between(1, self.expected.end().0)), self.draw.chance(300));
            let said =
                self.fork_and_crash(&ForkOptions { at: Moment::Position(at), redeliver, ..ForkOptions::default() })?;
            self.outcome.note(&(at, said));
            match self.disk.file(FORK) {
                Some(file) => self.compare_fork(&file, at, redeliver)?,
                None if said => {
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

    /// Whether the fork was reported as made.
    fn fork_and_crash(&mut self, how: &ForkOptions) -> Result<bool, Difference> {
        self.outcome.lives += 1;
        let standing = self.standing();
        let trouble = if self.draw.chance(700) { self.deadly(&standing, 250, 16) } else { standing.clone() };
        let options = self.disk.options(&self.options);
        let mut source =
            Source { reader: SqliteReader::open_read_only_with(FILE, &options)?.into(), name: FILE.to_owned() };
        self.trouble(trouble);
        let said =
            match fork(&mut source, &Target { path: Path::new(FORK), options, now: WallTime(0), go_on: &|| true }, how)
            {
                Ok(_) => true,
                Err(_) if self.disk.is_frozen() => false,
                Err(StoreError::Io(_)) if standing.syncs_fail_permille > 0 => false,
                Err(error) => return Err(error.into()),
            };
        let ending = if self.draw.chance(750) { super::Ending::Power } else { super::Ending::Kill };
        self.end(None, ending);
        self.trouble(Trouble::default());
        Ok(said)
    }

    fn compare_fork(&mut self, file: &[u8], at: Position, redelivers: bool) -> Result<(), Difference> {
        self.outcome.backups += 1;
        let fork = restored::restore(file)?;
        let wrong = |what: &str| Err(Difference::Wrong(format!("the fork at {at} {what}")));
        let Some((last, events)) = fork.events.split_last() else { return wrong("is empty") };
        if last.event_type.as_str() != "$Forked" || self.expected.events.get(..at.0 as usize) != Some(events) {
            return wrong("does not hold the log up to there");
        }
        for (service, event) in
            self.expected.services.values().flat_map(|it| events.iter().map(move |event| (it, event)))
        {
            let takes = service.types.iter().any(|it| it.event_type == event.event_type && it.since < event.position);
            let original = self.expected.completions.get(&(service.name.clone(), event.position));
            let original = original.filter(|it| it.produced.iter().all(|produced| *produced <= at));
            let forked = fork.completions.iter().find(|it| it.service == service.name && it.position == event.position);
            let frontier = fork.recovered.services.iter().find(|it| it.name == service.name).map(|it| it.frontier);
            let is_right = match forked {
                _ if original.is_some_and(|it| !it.produced.is_empty()) => forked == original,
                Some(it) => forked == original || (takes && !redelivers && it.ended == Ended::Skipped),
                None => !takes || (redelivers && frontier.is_some_and(|it| it < event.position)),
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

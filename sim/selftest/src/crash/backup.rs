//! Backups in crash runs. They are made while other commits go to the store, and some are interrupted.
//!
//! Every file with the name of a backup is restored afterwards, and must be equal to one state of the store. A backup
//! that was reported as done must exist, even after a power cut.

use std::sync::{Arc, Mutex, PoisonError};

use dacapo_backends::SqliteStore;
use dacapo_core::{
    Term,
    store::{Commit, Store as _, StoreError},
};
use dacapo_engines::disk::{
    BACKUP, UNFINISHED,
    restored::{self, RestoredBackup},
};

use super::{Difference, ExpectedStore, Medium, Run};

/// The share of commits that are followed by a backup, in thousandths.
const BACKUPS_PERMILLE: u32 = 60;

/// A backup that was begun.
pub(super) struct BackupAttempt {
    /// Whether the store has reported the backup as done.
    is_reported_done: bool,
    /// The states of the store during the backup. The backup must equal one of them.
    states: Vec<ExpectedStore>,
}

/// The commits that were made during a backup, each with its result.
type ConcurrentCommits = Arc<Mutex<Vec<(Commit, Result<(), StoreError>)>>>;

impl Run {
    /// Now and then, makes a backup with concurrent commits.
    pub(super) fn back_up(&mut self, store: &mut SqliteStore, term: Term) -> Result<(), Difference> {
        // If syncs fail or lie, a backup's files are as unreliable as any others. The engines test that case.
        if self.medium != Medium::Honest || self.backup.is_some() || !self.side_draw.chance(BACKUPS_PERMILLE) {
            return Ok(());
        }
        if self.side_draw.chance(400) {
            let mut trouble = self.draw_lasting_faults();
            trouble.dies_at_write = Some(self.side_draw.between(1, 120));
            self.set_faults(trouble);
        }
        let concurrent = self.schedule_concurrent_commits(store, term);
        let backed_up = store.reader()?.back_up(None, None);
        self.outcome.add_to_fingerprint(&backed_up.is_ok());
        let mut states = vec![self.expected.clone()];
        let concurrent = std::mem::take(&mut *concurrent.lock().unwrap_or_else(PoisonError::into_inner));
        for (commit, result) in concurrent {
            self.outcome.beside_backups += 1;
            match result {
                Ok(()) => self.acknowledge(&commit),
                Err(_) if self.disk.is_frozen() => {
                    self.doubtful = Some(commit);
                    break;
                }
                Err(error) => return Err(error.into()),
            }
            states.push(self.expected.clone());
        }
        self.outcome.backups += u32::from(backed_up.is_ok());
        self.backup = Some(BackupAttempt { is_reported_done: backed_up.is_ok(), states });
        match backed_up {
            Err(error) if !self.disk.is_frozen() => Err(error.into()),
            _ => {
                self.disk.disarm();
                Ok(())
            }
        }
    }

    /// Draws up to three commits, and arranges for them to be made during the next backup.
    fn schedule_concurrent_commits(&mut self, store: &SqliteStore, term: Term) -> ConcurrentCommits {
        // Each commit is drawn on top of the one before. So they are applied for the moment, and the state is put back afterwards.
        let (expected, commits) = (self.expected.clone(), self.commits);
        let mut waiting = Vec::new();
        for _ in 0..self.side_draw.between(0, 3) {
            let commit = self.draw_commit(term);
            self.expected.apply(&commit);
            self.commits += 1;
            waiting.push(commit);
        }
        (self.expected, self.commits) = (expected, commits);
        waiting.reverse();
        let done = ConcurrentCommits::default();
        let mut store = store.clone();
        let shared = Arc::clone(&done);
        let steps = self.side_draw.between(20, 400) as i32;
        self.disk.during_next_backup(steps, move || {
            let mut done = shared.lock().unwrap_or_else(PoisonError::into_inner);
            if done.last().is_none_or(|(_, result)| result.is_ok())
                && let Some(commit) = waiting.pop()
            {
                let result = store.commit(&commit);
                done.push((commit, result));
            }
        });
        done
    }

    /// Checks, after an incarnation, that a file with the backup's name is a valid backup, and that a reported backup exists.
    pub(super) fn check_backup(&mut self) -> Result<(), Difference> {
        let Some(BackupAttempt { is_reported_done, states }) = self.backup.take() else { return Ok(()) };
        let Some(copy) = self.disk.file(BACKUP) else {
            return if is_reported_done {
                Err(Difference::Wrong("a backup that was reported as done is missing".to_owned()))
            } else {
                Ok(())
            };
        };
        let restored = restored::restore(&copy)?;
        self.outcome.add_to_fingerprint(&restored.recovered);
        if !states.iter().any(|state| has_state(&restored, state)) {
            let what =
                format!("a backup that ends at {} does not match any state of the store", restored.recovered.position);
            return Err(Difference::Wrong(what));
        }
        for name in UNFINISHED.iter().chain([&BACKUP]) {
            self.disk.remove(name);
        }
        Ok(())
    }
}

fn has_state(restored: &RestoredBackup, state: &ExpectedStore) -> bool {
    state.check_recovered(&restored.recovered).is_ok()
        && restored.events == state.events
        && restored.completions.len() == state.completions.len()
        && restored.completions.iter().all(|completion| {
            state.completions.get(&(completion.service.clone(), completion.position)) == Some(completion)
        })
}

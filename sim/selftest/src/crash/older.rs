//! Files with older and newer schemas in crash runs. The first process migrates an older file and dies meanwhile; a
//! later one completes the migration. A file with a newer schema is refused and not changed.

use dacapo_backends::SqliteStore;
use dacapo_core::{Term, store::StoreError};
use dacapo_engines::disk::{Disk, DiskCondition, Omissions, older};
use dacapo_harness::runs::engine::chance::Chance;

use super::{Difference, Run};

/// The share of runs that begin with a file of an older schema, in thousandths.
const OLDER_PERMILLE: u32 = 150;

impl Run {
    /// In some runs, replaces the store by one of an older schema. Call it before the first incarnation.
    pub(super) fn begin_with_older_file(&mut self, chance: &Chance, omissions: Omissions) {
        if !self.side_draw.chance(OLDER_PERMILLE) {
            return;
        }
        let schema = self.side_draw.between(1, older::NEWEST as u64) as i32;
        self.disk = Disk::with_older_store(chance, omissions, schema);
        let commit = older::content(Term(1));
        self.term = commit.term;
        self.acknowledge(&commit);
        // The older store has no marker, so its commit is not counted.
        self.commits = 0;
        self.outcome.migrations = 1;
    }

    /// Lets the first incarnations, which migrate the older file, die at any write or sync of the migration.
    pub(super) fn cut_migration_short(&mut self, trouble: &mut DiskCondition) {
        let has_older_file = self.outcome.migrations > 0;
        let is_early_incarnation = self.outcome.lives <= 2;
        if !has_older_file || !is_early_incarnation || !self.side_draw.chance(700) {
            return;
        }
        if self.side_draw.chance(700) {
            trouble.dies_at_write = Some(self.side_draw.between(1, 60));
        } else {
            trouble.dies_at_sync = Some(self.side_draw.between(1, 10));
        }
    }

    /// Checks, at the end of a run, that a file of a later build is refused and left unchanged.
    pub(super) fn check_newer_file_is_refused(&mut self, store: SqliteStore) -> Result<(), Difference> {
        if self.outcome.migrations == 0 {
            return Ok(());
        }
        drop(store);
        self.disk.mark_as_newer().map_err(StoreError::Io)?;
        let before = self.disk.store_files();
        let refused = self.disk.open(&self.options);
        match refused {
            Err(StoreError::NotAStore(why)) if why.contains("newer") => {}
            other => {
                let what = format!("a file of a later schema was opened: {:?}", other.map(drop));
                return Err(Difference::Wrong(what));
            }
        }
        if self.disk.store_files() != before {
            return Err(Difference::Wrong("a file of a later schema was refused and changed".to_owned()));
        }
        Ok(())
    }
}

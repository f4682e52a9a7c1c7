//! Models which changes of names a power cut can undo on ext4 with its default options.
//!
//! ext4 has one journal for all folders, and commits it in order. So a cut undoes the latest changes, back to the last
//! commit at most. A file that replaces another by `rename` has its data written before that is committed
//! (`auto_da_alloc`). The sources are Linux's `Documentation/admin-guide/ext4.rst` and `fs/ext4/fsync.c`.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_disk::{Directory, Draws as _, Inode};

/// The default of the mount option `commit`.
pub(super) const COMMIT_EVERY_NS: u64 = 5_000_000_000;

/// A change of one name.
#[derive(Debug)]
pub(super) struct Change {
    pub(super) name: String,
    pub(super) before: Option<Inode>,
    pub(super) after: Option<Inode>,
    /// Whether it is the second half of a rename, and so is committed together with the previous change.
    pub(super) joins_previous: bool,
    /// This many operations on the file `after` reach the disk before this change does.
    pub(super) flushes: Option<usize>,
}

/// The changes that are not committed yet.
#[derive(Debug, Default)]
pub(super) struct Journal {
    pending: Vec<Change>,
    committed: usize,
    flushed: BTreeMap<Inode, usize>,
}

/// What ext4 has after a power cut.
#[derive(Debug)]
pub(super) struct RecoveredState {
    pub(super) names: Directory,
    /// How many operations on each file are on the disk because of a rename.
    pub(super) flushed: BTreeMap<Inode, usize>,
}

impl Journal {
    pub(super) fn add(&mut self, change: Change) {
        self.pending.push(change);
    }

    /// The number of changes so far, committed or not, for [`Self::commit_until`].
    pub(super) fn position(&self) -> usize {
        self.committed + self.pending.len()
    }

    pub(super) fn is_pending(&self, name: &str) -> bool {
        self.pending.iter().any(|change| change.name == name)
    }

    pub(super) fn commit(&mut self) {
        self.commit_until(self.position());
    }

    pub(super) fn commit_until(&mut self, position: usize) {
        let mut count = position.saturating_sub(self.committed);
        count += self.pending[count..].iter().take_while(|change| change.joins_previous).count();
        self.committed += count;
        self.flushed.extend(self.pending.drain(..count).filter_map(|change| change.after.zip(change.flushes)));
    }

    /// Forgets all files except these.
    pub(super) fn retain(&mut self, files: &BTreeSet<Inode>) {
        self.flushed.retain(|file, _| files.contains(file));
    }

    /// Draws how many of the pending changes survive the cut with this number.
    pub(super) fn draw(&self, seed: u64, cut: u64, lost_permille: u32) -> usize {
        if self.pending.is_empty() || !seed.happens("names lost", &cut, lost_permille) {
            return self.pending.len();
        }
        if seed.happens("all names lost", &cut, lost_permille) {
            return 0;
        }
        // Any other process of a real machine may have caused a commit.
        let drawn = seed.between("last commit", &cut, (0, self.pending.len() as u64 - 1)) as usize;
        self.pending[..=drawn].iter().rposition(|change| !change.joins_previous).unwrap_or(0)
    }

    /// Returns how many pending changes must survive to come closest to `survived`, including every change that is visible there.
    pub(super) fn closest_to(&self, survived: &Directory) -> usize {
        // `best` is (differences, count). `differences` is relative to keeping no change, and `explained` has the names whose
        // surviving state the changes so far have passed through.
        let (mut explained, mut differences, mut best) = (BTreeSet::new(), 0, (0, 0));
        for (count, change) in (1_usize..).zip(&self.pending) {
            let found = survived.find(&change.name);
            differences += i64::from(change.before == found) - i64::from(change.after == found);
            if change.before == found {
                explained.insert(&change.name);
            } else if change.after == found && explained.insert(&change.name) {
                // Only this change explains what has survived, so no smaller count will do.
                best.0 = i64::MAX;
            }
            if self.pending.get(count).is_none_or(|next| !next.joins_previous) {
                best = best.min((differences, count));
            }
        }
        best.1
    }

    /// Undoes all but the first `kept` of the pending changes, which have led to `names`.
    pub(super) fn recover(mut self, mut names: Directory, kept: usize) -> RecoveredState {
        self.commit_until(self.committed + kept);
        for Change { name, before, .. } in self.pending.iter().rev() {
            match before {
                Some(file) => names.create(name, *file),
                None => drop(names.delete(name)),
            }
        }
        names.sync();
        RecoveredState { names, flushed: self.flushed }
    }
}

#[cfg(test)]
mod tests;

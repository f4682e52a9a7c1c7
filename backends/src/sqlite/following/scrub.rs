//! The background check: between two steps, a follower compares a slice of the named file with its second copy, the *twin*.
//!
//! A full check needs a file that does not change, and so would stop the follower or take a third copy. But both copies
//! were fully checked at a start, and a twin that has caught up has the same rows as the named file. So damage shows
//! as an error or as a difference. Events and personal values are also checked by themselves, since a new twin inherits
//! the damage of the file that it is copied from.

use dacapo_core::store::StoreError;

use super::{
    damage,
    follower::Follower,
    values,
    walk::Walk,
    wire::{Cursor, Request},
};
use crate::sqlite::{Db, error};

/// A slice reads this fraction of the size of a reply from each copy. That takes some tens of milliseconds.
const SLICES_PER_REPLY: usize = 4;

/// The operating system's cache of the files is dropped after this many slices, which take an hour or more.
const EVICT_EVERY: u64 = 1_200;

/// How far the comparison has come.
#[derive(Debug, Default)]
pub(super) struct Scrub {
    /// The tables and indexes that are left to compare in the current round.
    backup_walks: Vec<Walk>,
    value_walks: Vec<Walk>,
    slices: u64,
    /// Where two copies differ.
    pub(super) difference: Option<String>,
}

impl Follower {
    /// Compares the next slice, unless the follower is catching up. It takes the request that was just returned, which
    /// stays valid. After an error, [`check`](Self::check) finds the damaged file.
    pub fn scrub(&mut self, request: &Request) -> Result<(), StoreError> {
        // The request continues after the named backup's cursor, or the twin has rows of an unfinished catch-up.
        let is_twin_ahead = request.kept.as_ref() != Some(&request.after) || request.read_at != Cursor::default();
        if !self.backup.is_named || is_twin_ahead {
            return Ok(());
        }
        self.sync_twin()?;
        self.scrub.slices += 1;
        if self.scrub.slices.is_multiple_of(EVICT_EVERY) {
            self.evict_files();
        }
        if self.scrub.backup_walks.is_empty() && self.scrub.value_walks.is_empty() {
            self.begin_round()?;
        }
        let mut budget = self.bytes_max / SLICES_PER_REPLY;
        self.compare_backup(&mut budget)?;
        self.compare_values(&mut budget)
    }

    /// Drops the files from the operating system's cache, which would hide damage on the disk.
    pub(super) fn evict_files(&self) {
        self.backup.drop_from_cache();
        self.values.drop_from_cache();
    }

    fn begin_round(&mut self) -> Result<(), StoreError> {
        let named = self.backup.open_named()?;
        damage::check_header(&named)?;
        damage::check_header(&self.backup.open_twin()?)?;
        self.scrub.backup_walks = Walk::for_file(&named).map_err(error::map)?;
        if self.values.is_named {
            self.scrub.value_walks = Walk::for_file(&self.values.open_named()?).map_err(error::map)?;
        }
        self.check_forgotten_list()
    }

    fn compare_backup(&mut self, budget: &mut usize) -> Result<(), StoreError> {
        let (mut named, twin) = (Db::new(self.backup.open_named()?), self.backup.open_twin()?);
        let values = if self.values.is_named { Some(self.values.open_named()?) } else { None };
        while *budget > 0
            && let Some(mut walk) = self.scrub.backup_walks.pop()
        {
            let Some(slice) = walk.compare(&named.connection, &twin, budget).map_err(error::map)? else {
                return Err(self.scrub.record_difference(&walk));
            };
            if walk.name == "events"
                && let Some(positions) = slice.rowids()
            {
                damage::check_events(&mut named, values.as_ref(), positions)?;
            }
            if slice.has_more() {
                self.scrub.backup_walks.push(walk);
            }
        }
        Ok(())
    }

    fn compare_values(&mut self, budget: &mut usize) -> Result<(), StoreError> {
        if self.scrub.value_walks.is_empty() {
            return Ok(());
        }
        let (named, twin) = (self.values.open_named()?, self.values.open_twin()?);
        // After a crash the twin may be ahead, until the next step.
        if values::head(&twin).map_err(error::map)?.position > values::head(&named).map_err(error::map)?.position {
            self.scrub.value_walks.clear();
        }
        while *budget > 0
            && let Some(mut walk) = self.scrub.value_walks.pop()
        {
            match walk.compare(&named, &twin, budget).map_err(error::map)? {
                None => return Err(self.scrub.record_difference(&walk)),
                Some(slice) if slice.has_more() => self.scrub.value_walks.push(walk),
                Some(_) => {}
            }
        }
        Ok(())
    }
}

impl Scrub {
    fn record_difference(&mut self, walk: &Walk) -> StoreError {
        let difference = format!("they differ in {}", walk.name);
        self.difference = Some(difference.clone());
        StoreError::Damaged(difference)
    }
}

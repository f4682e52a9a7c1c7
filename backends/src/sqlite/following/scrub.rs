//! The check in the background: both copies are read and compared, a slice at a time, between two steps.
//!
//! A whole check needs a file that stays as it is, and so would stop the follower or take a third copy. But both copies
//! were checked whole at a start, and a twin that has caught up has the same rows as the named file. So damage shows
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

/// After so many slices, which take an hour or more, the system's cache of the files is dropped.
const EVICT_EVERY: u64 = 1_200;

/// How far the comparison has come.
#[derive(Debug, Default)]
pub(super) struct Scrub {
    /// What is left of the present round.
    of_backup: Vec<Walk>,
    of_values: Vec<Walk>,
    slices: u64,
    /// Where two copies differ.
    pub(super) difference: Option<String>,
}

impl Follower {
    /// Compares the next slice, unless the follower is catching up. It takes the request that was just returned, which
    /// stays valid. After an error, [`check`](Self::check) finds the damaged file.
    pub fn scrub(&mut self, request: &Request) -> Result<(), StoreError> {
        let is_twin_ahead = request.kept.as_ref() != Some(&request.after) || request.read_at != Cursor::default();
        if !self.backup.is_named || is_twin_ahead {
            return Ok(());
        }
        self.level_twin()?;
        self.scrub.slices += 1;
        if self.scrub.slices.is_multiple_of(EVICT_EVERY) {
            self.evict_files();
        }
        if self.scrub.of_backup.is_empty() && self.scrub.of_values.is_empty() {
            self.begin_round()?;
        }
        let mut room = self.bytes_max / SLICES_PER_REPLY;
        self.compare_backup(&mut room)?;
        self.compare_values(&mut room)
    }

    /// Makes the next reads go to the disk. The system's cache would hide its damage.
    pub(super) fn evict_files(&self) {
        self.backup.evict();
        self.values.evict();
    }

    fn begin_round(&mut self) -> Result<(), StoreError> {
        let named = self.backup.open_named()?;
        damage::check_marks(&named)?;
        damage::check_marks(&self.backup.open_twin()?)?;
        self.scrub.of_backup = Walk::all(&named).map_err(error::map)?;
        if self.values.is_named {
            self.scrub.of_values = Walk::all(&self.values.open_named()?).map_err(error::map)?;
        }
        self.check_list()
    }

    fn compare_backup(&mut self, room: &mut usize) -> Result<(), StoreError> {
        let (mut named, twin) = (Db::new(self.backup.open_named()?), self.backup.open_twin()?);
        let values = if self.values.is_named { Some(self.values.open_named()?) } else { None };
        while *room > 0
            && let Some(mut walk) = self.scrub.of_backup.pop()
        {
            let Some(slice) = walk.compare(&named.connection, &twin, room).map_err(error::map)? else {
                return Err(self.scrub.differs(&walk));
            };
            if walk.name == "events"
                && let Some(positions) = slice.rowids()
            {
                damage::check_events(&mut named, values.as_ref(), positions)?;
            }
            if slice.has_more() {
                self.scrub.of_backup.push(walk);
            }
        }
        Ok(())
    }

    fn compare_values(&mut self, room: &mut usize) -> Result<(), StoreError> {
        if self.scrub.of_values.is_empty() {
            return Ok(());
        }
        let (named, twin) = (self.values.open_named()?, self.values.open_twin()?);
        // After a crash the twin may be ahead, until the next step.
        if values::head(&twin).map_err(error::map)?.position > values::head(&named).map_err(error::map)?.position {
            self.scrub.of_values.clear();
        }
        while *room > 0
            && let Some(mut walk) = self.scrub.of_values.pop()
        {
            match walk.compare(&named, &twin, room).map_err(error::map)? {
                None => return Err(self.scrub.differs(&walk)),
                Some(slice) if slice.has_more() => self.scrub.of_values.push(walk),
                Some(_) => {}
            }
        }
        Ok(())
    }
}

impl Scrub {
    fn differs(&mut self, walk: &Walk) -> StoreError {
        let difference = format!("they differ in {}", walk.name);
        self.difference = Some(difference.clone());
        StoreError::Damaged(difference)
    }
}

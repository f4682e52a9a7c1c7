//! Going on from the twin of a damaged or missing backup, as a bus does that was restored from that twin.
//!
//! * The bus is asked for all that the damaged backup holds. If it lacks that, it is asked for what the twin holds.
//! * No file changes unless it holds that much. The damaged file is then kept aside, since only it has the last commits.
//! * Personal values are never kept aside, where no forgetting would reach them.

use std::path::PathBuf;

use dacapo_core::store::StoreError;

use super::{
    damage,
    follower::Follower,
    wire::{Cursor, Outcome},
};

/// How far a follower is on its way back to a sound twin.
#[derive(Debug)]
pub(super) enum Retreat {
    /// The bus is asked for what the damaged backup holds. The twin holds this.
    Possible(Cursor),
    /// The bus is asked for what the twin holds.
    Proposed,
}

impl Follower {
    /// Returns, once, where the former backup is kept after a reply has led back to its twin.
    #[doc(hidden)]
    pub fn take_kept_aside(&mut self) -> Option<PathBuf> {
        self.kept_aside.take()
    }

    /// Returns the first step back to the twin, which must be sound; none if no restore would take it.
    pub(super) fn plan_retreat(&self) -> Result<Option<Retreat>, StoreError> {
        let twin = self.backup.open_twin()?;
        if !damage::is_whole(&twin)? {
            return Ok(None);
        }
        let has_cursor = self.backup.open_named().and_then(|named| Cursor::of(&named)).is_ok();
        Ok(Some(if has_cursor { Retreat::Possible(Cursor::of(&twin)?) } else { Retreat::Proposed }))
    }

    /// Takes the next step back, if the outcome calls for one. Returns whether the bus must be asked again.
    pub(super) fn retreats_at(&mut self, outcome: &Outcome) -> Result<bool, StoreError> {
        let is_refused = matches!(outcome, Outcome::SetBack | Outcome::OtherLog);
        match &self.retreat {
            Some(Retreat::Possible(twin)) if is_refused => {
                self.replaces = Some(twin.clone());
                self.retreat = Some(Retreat::Proposed);
            }
            Some(Retreat::Proposed) if !is_refused => self.go_on_from_twin()?,
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// The values may be ahead of their backup, so they are mended or cut back afterwards, as after a crash.
    fn go_on_from_twin(&mut self) -> Result<(), StoreError> {
        (self.retreat, self.replaces) = (None, None);
        self.backup.give_up_first_copy()?;
        self.values.give_up_first_copy()?;
        self.kept_aside = self.backup.keep_aside()?;
        self.backup.replace()?;
        // What is still damaged was told by the check that led here.
        self.check().map(drop)
    }
}

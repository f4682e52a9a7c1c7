//! A *retreat*: a follower continues from the twin of a damaged or missing backup, because the bus was restored from that twin.
//!
//! * The bus is asked for all that the damaged backup holds. If it lacks that, it is asked for what the twin holds.
//! * No file changes unless the bus holds that much. The damaged file is then kept aside, since only it has the last commits.
//! * Personal values are never kept aside, since they could not be erased there.

use std::path::PathBuf;

use dacapo_core::store::StoreError;

use super::{
    damage,
    follower::Follower,
    wire::{Cursor, Outcome},
};

/// The stage of a retreat to a sound twin.
#[derive(Debug)]
pub(super) enum Retreat {
    /// The bus is asked for what the damaged backup holds. The cursor is the twin's, which is tried next.
    Possible(Cursor),
    /// The bus is asked for what the twin holds.
    Proposed,
}

impl Follower {
    /// After a retreat, returns once where the previous backup is kept.
    #[doc(hidden)]
    pub fn take_kept_aside(&mut self) -> Option<PathBuf> {
        self.kept_aside.take()
    }

    /// Returns the first stage of a retreat to the twin, which must be sound. `None` if a restore would not accept the twin.
    pub(super) fn plan_retreat(&self) -> Result<Option<Retreat>, StoreError> {
        let twin = self.backup.open_twin()?;
        if !damage::is_complete(&twin)? {
            return Ok(None);
        }
        let has_cursor = self.backup.open_named().and_then(|named| Cursor::of(&named)).is_ok();
        Ok(Some(if has_cursor { Retreat::Possible(Cursor::of(&twin)?) } else { Retreat::Proposed }))
    }

    /// Moves to the next stage, if the outcome calls for it. Returns whether the bus must be asked again.
    pub(super) fn advance_retreat(&mut self, outcome: &Outcome) -> Result<bool, StoreError> {
        // Both mean that the bus lacks what it was asked for.
        let is_refused = matches!(outcome, Outcome::SetBack | Outcome::OtherLog);
        match &self.retreat {
            Some(Retreat::Possible(twin)) if is_refused => {
                self.damaged_cursor = Some(twin.clone());
                self.retreat = Some(Retreat::Proposed);
            }
            Some(Retreat::Proposed) if !is_refused => self.resume_from_twin()?,
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Makes the twin the backup. The values may then be ahead of it, and are repaired or cut back later, as after a crash.
    fn resume_from_twin(&mut self) -> Result<(), StoreError> {
        (self.retreat, self.damaged_cursor) = (None, None);
        self.backup.give_up_first_copy()?;
        self.values.give_up_first_copy()?;
        self.kept_aside = self.backup.keep_aside()?;
        self.backup.promote_twin()?;
        // Any remaining damage was already reported by the check that led here.
        self.check().map(drop)
    }
}

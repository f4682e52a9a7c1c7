//! The current faults of a disk, and the errors that its calls have met.

pub(crate) use dacapo_harness::engine::trouble::Trouble;

use crate::engine::chance::Chance;

/// What calls have met since it was last asked.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct DiskCounts {
    /// Writes, including one in which the machine died.
    pub(crate) writes: u64,
    /// Syncs, likewise.
    pub(crate) syncs: u64,
    /// Microseconds that the calls took longer.
    pub(crate) extra_us: u64,
    /// Syncs that lied.
    pub(crate) lies: u64,
    /// Syncs that failed.
    pub(crate) failed_syncs: u64,
    /// Reads that failed.
    pub(crate) failed_reads: u64,
    /// Writes for which there was no room.
    pub(crate) refused_writes: u64,
}

/// What is drawn for one kind of call: by what the call is part of, and its number within that.
#[derive(Debug, Clone)]
pub(super) struct Draws {
    pub(super) chance: Chance,
    /// What the calls are part of: a commit, a recovery, a question.
    pub(super) context: u64,
    /// Calls within it.
    pub(super) count: u64,
}

impl Draws {
    pub(super) fn happens(&self, concern: &str, permille: u32) -> bool {
        permille > 0 && self.chance.happens(concern, &(self.context, self.count), permille)
    }
}

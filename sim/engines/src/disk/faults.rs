//! What a faulty disk draws at random, and the counts of what has happened to it.

pub use dacapo_harness::runs::engine::trouble::DiskCondition;

use dacapo_harness::runs::engine::chance::Chance;

/// Counts of the disk's calls and faults since the counts were last taken.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DiskCounts {
    /// Writes, including one in which the machine died.
    pub(crate) writes: u64,
    /// Syncs, including one in which the machine died.
    pub(crate) syncs: u64,
    /// The delay that faults have added to the calls, in microseconds.
    pub(crate) extra_us: u64,
    /// Syncs that lied.
    pub lies: u64,
    /// Syncs that failed.
    pub failed_syncs: u64,
    /// Reads that failed.
    pub(crate) failed_reads: u64,
    /// Writes for which there was no room.
    pub(crate) refused_writes: u64,
}

/// Random draws for disk calls. Each depends on the operation that the call belongs to, and on its number within that.
#[derive(Debug, Clone)]
pub(super) struct Draws {
    pub(super) chance: Chance,
    /// The operation that the calls belong to: a commit, a recovery or a query.
    pub(super) context: u64,
    /// The number of calls so far within that operation.
    pub(super) count: u64,
}

impl Draws {
    pub(super) fn happens(&self, concern: &str, permille: u32) -> bool {
        permille > 0 && self.chance.happens(concern, &(self.context, self.count), permille)
    }
}

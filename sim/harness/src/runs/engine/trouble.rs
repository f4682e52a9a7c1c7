//! What is wrong with a disk, and what a power cut leaves.

/// What is wrong with a disk at the moment. Shares are in thousandths.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DiskCondition {
    /// Syncs that fail: what they should have written may be lost for good.
    pub syncs_fail_permille: u32,
    /// Syncs that say they are done and have done nothing.
    pub syncs_lie_permille: u32,
    /// Reads that fail.
    pub reads_fail_permille: u32,
    /// Bytes by which files may still grow; none: there is room enough.
    pub room: Option<u64>,
    /// How much longer a write takes, in microseconds.
    pub write_us: u64,
    /// How much longer a sync takes, in microseconds.
    pub sync_us: u64,
    /// Syncs that stall.
    pub stalls_permille: u32,
    /// For how long, in microseconds.
    pub stall_us: u64,
    /// The machine or the process dies in the midst of this write, counted from 1.
    pub dies_at_write: Option<u64>,
    /// It dies in the midst of this sync.
    pub dies_at_sync: Option<u64>,
}

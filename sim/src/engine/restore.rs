//! Restoring a backup during a run: what an operator does, and how the others' state is corrected.
//!
//! The fault [`Restore`](crate::fault::Harm::Restore) makes a backup when it begins, or as soon as a bus is running,
//! and restores it when it ends. Instances, customers and followers keep running, and keep their state. The engine's
//! own records of the log are reset here.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::trace::What;
pub(crate) use dacapo_harness::engine::pending_operations::TOLD_OF_FORMER_LOG;

use crate::{engine::store::StoreBackup, liveness::LogProgress};

/// A backup, and what the run's books said when it was made.
pub(crate) struct BackupSnapshot {
    pub(crate) store: StoreBackup,
    pub(crate) progress: LogProgress,
    /// Operations that had ended.
    pub(crate) ended: BTreeSet<u64>,
    /// The last step that it knows of.
    pub(crate) as_of: u64,
}

impl BackupSnapshot {
    /// For the trace, when it is in place.
    pub(crate) fn record(&self) -> What {
        What::LogReplaced { as_of: self.as_of, position: self.progress.position() }
    }
}

/// The backups that are to be put in place, by fault.
#[derive(Default)]
pub(crate) struct Backups(BTreeMap<u32, BackupSnapshot>);

impl Backups {
    pub(crate) fn has(&self, fault: u32) -> bool {
        self.0.contains_key(&fault)
    }

    pub(crate) fn keep(&mut self, fault: u32, kept: BackupSnapshot) {
        self.0.insert(fault, kept);
    }

    /// The backup that is put in place now. The others are of a log that is gone then, and worth nothing.
    pub(crate) fn take(&mut self, fault: u32) -> Option<BackupSnapshot> {
        let kept = self.0.remove(&fault)?;
        self.0.clear();
        Some(kept)
    }
}

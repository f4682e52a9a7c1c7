//! Restoring a backup during a run: what an operator does, and how the others' state is corrected.
//!
//! The fault [`Restore`](dacapo_harness::plans::fault::Harm::Restore) makes a backup when it begins, or as soon as a bus is running,
//! and restores it when it ends. Instances, customers and followers keep running, and keep their state. The engine's
//! own records of the log are reset here.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::trace::What;
pub(crate) use dacapo_harness::runs::engine::pending_operations::RESPONSE_OF_FORMER_LOG;

use dacapo_harness::runs::liveness::LogProgress;

use crate::engine::store::StoreBackup;

/// A backup, and the engine's own records from when it was made.
pub(crate) struct BackupSnapshot {
    pub(crate) store: StoreBackup,
    pub(crate) progress: LogProgress,
    /// Operations that had ended.
    pub(crate) ended: BTreeSet<u64>,
    /// The last step of the trace that the backup covers.
    pub(crate) as_of: u64,
}

impl BackupSnapshot {
    /// The record for the trace, when the backup has been restored.
    pub(crate) fn record(&self) -> What {
        What::LogReplaced { as_of: self.as_of, position: self.progress.position() }
    }
}

/// The backups that are still to be restored, by the id of their fault.
#[derive(Default)]
pub(crate) struct Backups(BTreeMap<u32, BackupSnapshot>);

impl Backups {
    pub(crate) fn has(&self, fault: u32) -> bool {
        self.0.contains_key(&fault)
    }

    pub(crate) fn insert(&mut self, fault: u32, backup: BackupSnapshot) {
        self.0.insert(fault, backup);
    }

    /// Takes the backup to restore now. The others are dropped, since they belong to the log that it replaces.
    pub(crate) fn take(&mut self, fault: u32) -> Option<BackupSnapshot> {
        let backup = self.0.remove(&fault)?;
        self.0.clear();
        Some(backup)
    }
}

//! Distinguishes maintenance from a restore. Both may reinsert the rows of a log, and the database cannot say which it was.
//!
//! * A process that has watched the log throughout knows that nothing was lost. If it leads, it *vouches* for the log
//!   (marks it as not restored) every few seconds, and before it gives up the lead.
//! * A bus that takes over a log for which nobody has vouched pauses the couriers. It vouches only after an operator has
//!   resumed one.

use std::sync::atomic::Ordering;

use dacapo_core::store::StoreError;
use tokio::time::timeout;

use super::member::{Node, Role};

impl Node {
    /// Whether a bus that has just taken over must pause its couriers.
    pub(crate) async fn may_be_restored(&self) -> Result<bool, StoreError> {
        let deadline = self.config.call_deadline;
        timeout(deadline, self.database.may_be_restored()).await.unwrap_or_else(|_| Err(super::member::late(deadline)))
    }

    /// Called when an operator resumes a courier, which confirms that the log may be used as it is.
    pub(crate) async fn confirm_log(&self) {
        self.is_log_confirmed.store(true, Ordering::Relaxed);
        self.check_for_maintenance().await;
    }

    /// Checks whether the log may have been restored, and vouches for it if this member may. A failure is left to the next check.
    pub(super) async fn check_for_maintenance(&self) {
        let Ok(is_in_doubt) = self.may_be_restored().await else { return };
        let row = self.knowledge.get().row;
        let is_leading = self.role.get() == Role::Leader(row.tenure);
        let is_trusted = !is_in_doubt || self.is_log_confirmed.load(Ordering::Relaxed);
        if is_leading && is_trusted {
            let _ = timeout(self.config.call_deadline, self.database.vouch_for(row)).await;
        }
    }
}

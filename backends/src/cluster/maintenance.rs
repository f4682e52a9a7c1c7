//! Telling maintenance from a restore. Both may insert the rows of a log anew, and its database cannot say which it was.
//!
//! * A process that has watched the log throughout knows that nothing was lost. If it leads, it vouches for the log, every few seconds
//!   and before it gives up the lead.
//! * A bus that takes over a log for which nobody has vouched pauses the couriers. It vouches only when an operator has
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

    /// An operator has resumed a service, and so has decided.
    pub(crate) async fn end_doubt(&self) {
        self.is_doubt_decided.store(true, Ordering::Relaxed);
        self.watch_for_maintenance().await;
    }

    /// Looks at the log, and vouches for it if this member may. A failure leaves that to the next time.
    pub(super) async fn watch_for_maintenance(&self) {
        let Ok(is_in_doubt) = self.may_be_restored().await else { return };
        let row = self.knowledge.get().row;
        if self.role.get() == Role::Leader(row.tenure)
            && (!is_in_doubt || self.is_doubt_decided.load(Ordering::Relaxed))
        {
            let _ = timeout(self.config.call_deadline, self.database.vouch_for(row)).await;
        }
    }
}

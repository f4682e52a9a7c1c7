//! Leading: one write after the other, until one is not acknowledged.
//!
//! Beats take the same way as commits. So a leader whose commits hang falls silent, and is replaced.

use std::sync::Arc;

use dacapo_core::store::{Commit, StoreError};
use tokio::{
    sync::mpsc,
    time::{sleep, timeout},
};

use super::{
    Database, Row,
    member::{Node, Order, Role, not_leading},
};

impl Node {
    /// Leads from this acknowledged row on, until the tenure ends.
    pub(super) async fn lead(&self, mut row: Row, orders: &mut mpsc::UnboundedReceiver<Order>) {
        let reason = loop {
            // Standbys show a commit once another write has followed it.
            let idle = if row.shown < row.end || row.writes == 0 { self.config.poll } else { self.config.beat };
            let written = match timeout(idle, orders.recv()).await {
                Err(_) => self.advance(&mut row, None).await,
                Ok(Some(Order::Commit(commit, reply))) => {
                    debug_assert_eq!(commit.term, row.tenure.term, "a bus lives within one tenure");
                    let written = self.advance(&mut row, Some(commit)).await;
                    let _ = reply.send(written.clone());
                    written
                }
                Ok(Some(Order::GiveUp(reply))) => {
                    self.role.set(Role::Deposed(not_leading()));
                    let _ = reply.send(self.write(&row, &row.given_up(), None).await.map(drop));
                    // The others go first: what has stopped this bus may not stop them.
                    return sleep(self.config.beat).await;
                }
                Ok(Some(Order::Lead(_))) => unreachable!("a recovery gives up first"),
                Ok(None) => return,
            };
            if let Err(error) = written {
                break error;
            }
        };
        self.role.set(Role::Deposed(reason));
    }

    /// Writes a commit, or a beat.
    async fn advance(&self, row: &mut Row, commit: Option<Arc<Commit>>) -> Result<(), StoreError> {
        let next = commit.as_deref().map_or_else(|| row.beaten(), |commit| row.committed(commit));
        if self.write(row, &next, commit).await? {
            *row = next;
            return Ok(());
        }
        let (mine, current) = (row.tenure.term, self.call(Database::row).await?.tenure.term);
        Err(if current > mine {
            StoreError::Fenced { mine, current }
        } else {
            StoreError::Io("the log is not as this bus left it".to_owned())
        })
    }
}

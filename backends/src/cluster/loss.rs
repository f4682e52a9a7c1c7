//! Detects that a database has lost writes that it had acknowledged, and lets an operator continue without them.

use std::fmt;

use dacapo_core::store::StoreError;
use serde::Serialize;

use super::{
    Acknowledged, Database, Extent, Row,
    member::{Node, Role},
};

/// A loss that a bus has noticed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Loss {
    /// What had been acknowledged, at least.
    pub acknowledged: Acknowledged,
    /// Where the log ends. A bus that knew nothing of the loss may have added to it.
    pub end: Extent,
}

impl Loss {
    /// The loss that is recorded in a row, if any.
    pub fn of(row: &Row) -> Option<Self> {
        row.lost.map(|acknowledged| Self { acknowledged, end: row.end })
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Acknowledged { tenure, extent, .. } = self.acknowledged;
        write!(
            f,
            "the database has lost acknowledged writes: term {} had reached position {} in commit {}, and this log, which \
             ends at position {}, does not continue that",
            tenure.term, extent.position, extent.commits, self.end.position
        )
    }
}

/// Lets the buses continue with what is left. Returns the loss that it accepted, if any. `holder` is a random number.
pub async fn accept_loss(database: &dyn Database, holder: u64) -> Result<Option<Loss>, StoreError> {
    let row = database.row().await?;
    let (loss, Some(next)) = (Loss::of(&row), row.loss_accepted(holder)) else { return Ok(None) };
    // A halted row changes only when its loss is accepted.
    let is_first = database.write(row, next, None).await?.is_done()?;
    Ok(loss.filter(|_| is_first))
}

impl Node {
    /// Fails unless this row continues what is known. A loss is written into the row, so that it stops all buses and
    /// outlasts this process. A former primary that still answers cannot replicate that write, so it stops nobody.
    pub(super) async fn check_for_loss(&self, row: &Row, known: Acknowledged) -> Result<(), StoreError> {
        // Either the row has all that is known, or an operator has accepted a loss since, which starts a new generation.
        if row.covers(&known) || row.generation > known.generation {
            return Ok(());
        }
        // If a later term has begun, what counts is the row with which the known term ended.
        if row.tenure.term > known.tenure.term {
            let last = self.call(|database| database.last_row(known.tenure.term)).await?;
            if last.row.tenure != row.tenure {
                return Err(StoreError::Io("the lead has changed while it was checked".to_owned()));
            }
            if last.answer.is_some_and(|last| last.covers(&known)) {
                return Ok(());
            }
        }
        self.call(|database| database.halt(row.clone(), known)).await?;
        Err(StoreError::Io(Loss { acknowledged: known, end: row.end }.to_string()))
    }

    pub(super) fn halt(&self, loss: &Loss) {
        if !matches!(self.role.get(), Role::Halted(_)) {
            let message = format!("{loss}; bring the former primary back, or go on with `dacapo accept-loss`");
            tracing::error!("{message}");
            self.role.set(Role::Halted(message));
            self.losses.update(|losses| *losses += 1);
        }
    }
}

//! Reads in a cluster. No answer holds data that a failover could lose, or shows less of the log than an earlier answer.

use std::{sync::Arc, time::Duration};

use dacapo_core::{Position, planted::Bug, store::StoreError};
use tokio::time::timeout;

use super::{
    Database, Row, Sight, Snapshot, Tenure,
    member::{Knowledge, Node, Role, is_locked, late, not_leading},
};
use crate::port::Pending;

/// After this many new rows, a standby shows all that was acknowledged when it began to count. The first row may have
/// been in flight already, and the second does not show its own commit.
const ROWS_TO_CATCH_UP: u64 = 3;

impl Node {
    /// Runs a read as this member's role requires. A standby tries a replica first, then the primary.
    pub(super) fn ask<T: Send + 'static>(
        self: &Arc<Self>,
        deadline: Duration,
        question: impl Fn(&dyn Database, Sight) -> Pending<Snapshot<T>> + Send + Sync + 'static,
    ) -> Pending<T> {
        let (node, role, before) = (Arc::clone(self), self.role.get(), self.knowledge.get());
        Box::pin(async move {
            let question = &question;
            let ask = |deadline, sight| node.call_within(deadline, move |database| question(database, sight));
            // Retry after a lock, and with a longer deadline after a timeout, since an answer may be large. Neither ends a tenure.
            let retrying = async {
                let mut deadline = deadline;
                loop {
                    match ask(deadline, Sight::End).await {
                        Err(error) if is_locked(&error) => tokio::time::sleep(node.config.poll).await,
                        Err(error) if deadline < node.config.read_deadline && error == late(deadline) => {
                            deadline = node.config.read_deadline;
                        }
                        answer => return answer,
                    }
                }
            };
            match role {
                Role::Leader(tenure) => tokio::select! {
                    biased;
                    error = node.deposed() => Err(error),
                    answer = node.once_acknowledged(tenure, &before.row, retrying) => answer,
                },
                Role::Standby if node.config.planted.is(Bug::PrimaryBelieved) => {
                    let Snapshot { row, answer } = ask(deadline, Sight::End).await?;
                    if node.may_show(&before, &row) { Ok(answer) } else { Err(behind(before.shown().position)) }
                }
                Role::Standby => {
                    if let Ok(Snapshot { row, answer }) = ask(node.config.call_deadline, Sight::Replica).await
                        && node.may_show(&before, &row)
                    {
                        return Ok(answer);
                    }
                    let Snapshot { row, answer } = ask(deadline, Sight::Shown).await?;
                    // A new tenure is shown once a poll has found that it continues the log.
                    let polled =
                        node.knowledge.wait_until(|now| now.row.tenure.term >= row.tenure.term && now.can_watch(&row));
                    let _ = timeout(node.config.call_deadline, polled).await;
                    if node.may_show(&before, &row) { Ok(answer) } else { Err(behind(before.shown().position)) }
                }
                Role::Starting => Err(StoreError::Io("the database has not answered yet".to_owned())),
                Role::Deposed(error) => Err(error),
                Role::Halted(message) => Err(StoreError::Io(message)),
            }
        })
    }

    /// The position up to which the primary shows the log. `None` if the primary does not answer.
    pub(crate) async fn shown_on_primary(&self) -> Option<Position> {
        self.call(Database::row).await.ok().map(|row| row.shown.position)
    }

    /// Holds an answer back until all that it shows is acknowledged: the primary may show a commit that is not replicated yet.
    async fn once_acknowledged<T>(
        &self,
        tenure: Tenure,
        before: &Row,
        read: impl Future<Output = Result<Snapshot<T>, StoreError>>,
    ) -> Result<T, StoreError> {
        let Snapshot { row, answer } = read.await?;
        if row.tenure != tenure || row.end < before.end || row.lost.is_some() {
            return Err(not_leading());
        }
        let now = self.knowledge.wait_until(|now| now.row.tenure != tenure || now.row.end >= row.end).await;
        if now.row.tenure == tenure { Ok(answer) } else { Err(not_leading()) }
    }

    /// Whether a standby may return an answer that was read with `row`. If so, it remembers that extent, to notice its loss.
    fn may_show(&self, before: &Knowledge, row: &Row) -> bool {
        let now = self.knowledge.get();
        let is_checked =
            row.tenure == now.row.tenure || (row.tenure == before.row.tenure && row.shown <= before.shown());
        let is_same_log = row.lost.is_none() && before.row.generation == now.row.generation;
        let may_show = is_checked && is_same_log && now.can_watch(row) && row.shown >= before.shown();
        if may_show && row.shown > now.watched() {
            self.knowledge.update(|knowledge| knowledge.learn(row.known_to_reader()));
        }
        may_show
    }

    /// Waits until reads reach this position, or until it is certain that the log had not come so far. False if
    /// neither happens in time. A leader waits too: it may be deposed, and read from a former primary.
    pub(crate) async fn catch_up(&self, position: Position) -> bool {
        let rows = self.knowledge.get().rows + ROWS_TO_CATCH_UP;
        let caught_up = self
            .knowledge
            .wait_until(|now| now.shown().position >= position || (now.rows >= rows && now.row.writes > 0));
        timeout(self.config.call_deadline, caught_up).await.is_ok()
    }
}

fn behind(position: Position) -> StoreError {
    StoreError::Io(format!("this standby cannot show position {position} yet"))
}

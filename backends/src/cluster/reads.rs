//! Reads in a cluster. No answer holds data that a failover could lose, or shows less of the log than an earlier answer.
//!
//! Each answer comes with the log's [`Row`] of the same moment. Its `end` is the last commit, and `shown` is how much no
//! failover can lose. `before` is always what this member knew when the read began.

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
        let node = Arc::clone(self);
        let role = self.role.get();
        let before = self.knowledge.get();
        Box::pin(async move {
            let question = &question;
            let ask = |deadline, sight| node.call_within(deadline, move |database| question(database, sight));
            // The leader's read. It retries after a lock, and with a longer deadline after a timeout, since an answer may be large.
            // Neither ends a tenure.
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
                    let is_polled =
                        |latest: &Knowledge| latest.row.tenure.term >= row.tenure.term && latest.can_watch(&row);
                    let polled = node.knowledge.wait_until(is_polled);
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
        let latest = self.knowledge.wait_until(|it| it.row.tenure != tenure || it.row.end >= row.end).await;
        if latest.row.tenure == tenure { Ok(answer) } else { Err(not_leading()) }
    }

    /// Whether a standby may return an answer that was read with `row`. If so, it remembers that extent, to notice its loss.
    fn may_show(&self, before: &Knowledge, row: &Row) -> bool {
        let latest = self.knowledge.get();
        // Polls check each new tenure for a loss. An earlier tenure is checked only as far as it was shown.
        let is_of_latest_tenure = row.tenure == latest.row.tenure;
        let was_shown_before = row.tenure == before.row.tenure && row.shown <= before.shown();
        let is_checked = is_of_latest_tenure || was_shown_before;
        // No loss is recorded, and none was accepted meanwhile.
        let is_same_log = row.lost.is_none() && before.row.generation == latest.row.generation;
        let would_notice_loss = latest.can_watch(row);
        let shows_no_less = row.shown >= before.shown();
        let may_show = is_checked && is_same_log && would_notice_loss && shows_no_less;
        if may_show && row.shown > latest.watched() {
            self.knowledge.update(|knowledge| knowledge.learn(row.known_to_reader()));
        }
        may_show
    }

    /// Waits until reads reach this position, or until it is certain that the log had not come so far. False if
    /// neither happens in time. A leader waits too: it may be deposed, and read from a former primary.
    pub(crate) async fn catch_up(&self, position: Position) -> bool {
        let enough_rows = self.knowledge.get().rows + ROWS_TO_CATCH_UP;
        let caught_up = self.knowledge.wait_until(|latest| {
            // The row of a takeover, which has no writes yet, shows no more than the one before it.
            let shows_all = latest.rows >= enough_rows && latest.row.writes > 0;
            latest.shown().position >= position || shows_all
        });
        timeout(self.config.call_deadline, caught_up).await.is_ok()
    }
}

fn behind(position: Position) -> StoreError {
    StoreError::Io(format!("this standby cannot show position {position} yet"))
}

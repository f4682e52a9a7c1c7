//! The leader's loop. It makes one write after the other, until one is not acknowledged.
//!
//! Heartbeats (*beats*) take the same path as commits, so a leader whose commits hang falls silent and is replaced. Only
//! during a large commit do heartbeats run concurrently, for as long as a slow link may need to carry that commit.

use std::{sync::Arc, time::Duration};

use dacapo_core::store::{Commit, StoreError};
use tokio::{
    sync::mpsc,
    time::{sleep, timeout},
};

use super::{
    Database, Row, Written,
    member::{Command, Node, Role, is_locked, not_leading},
};

/// The speed of the slowest supported link to the database, in bytes per second.
const MIN_LINK_RATE: usize = 200_000;

/// A commit of this size is large. The slowest link carries this much within one heartbeat interval.
const LARGE_BYTES: usize = MIN_LINK_RATE / 5;

/// A large commit advances `Row::writes` by this much. The numbers in between are for the heartbeats that overtake it.
const WRITES_PER_LARGE_COMMIT: u64 = 1 << 16;

impl Node {
    /// Leads from this acknowledged row on, until the tenure ends.
    pub(super) async fn lead(&self, mut row: Row, commands: &mut mpsc::UnboundedReceiver<Command>) {
        let reason = loop {
            // Standbys show a commit, or the log after a takeover, only once another write has followed. So that one comes soon.
            let is_just_taken_over = row.writes == 0;
            let has_unshown_commit = row.shown < row.end;
            let idle = if has_unshown_commit || is_just_taken_over { self.config.poll } else { self.config.beat };
            let written = match timeout(idle, commands.recv()).await {
                // No command came in that time, so write a heartbeat.
                Err(_) => self.advance(&mut row, None).await,
                Ok(Some(Command::Commit(commit, reply))) => {
                    debug_assert_eq!(commit.term, row.tenure.term, "a bus lives within one tenure");
                    let written = self.commit(&mut row, &commit).await;
                    let _ = reply.send(written.clone());
                    written
                }
                Ok(Some(Command::GiveUp(reply))) => {
                    self.role.set(Role::Deposed(not_leading()));
                    let _ = reply.send(self.write(&row, &row.given_up(), None).await.map(drop));
                    // Let the other members try first: whatever has stopped this bus may not affect them.
                    return sleep(self.config.beat).await;
                }
                Ok(Some(Command::Lead(_))) => unreachable!("a recovery gives up first"),
                Ok(None) => return,
            };
            if let Err(error) = written {
                break error;
            }
        };
        self.role.set(Role::Deposed(reason));
    }

    /// Writes a commit. If an operator has locked a table, it retries, and keeps the lead with heartbeats meanwhile.
    async fn commit(&self, row: &mut Row, commit: &Arc<Commit>) -> Result<(), StoreError> {
        let mut is_reported = false;
        loop {
            match self.advance(row, Some(Arc::clone(commit))).await {
                Err(error) if is_locked(&error) => {
                    if !is_reported && let StoreError::Io(reason) = error {
                        tracing::warn!("commits wait, since {reason}");
                    }
                    is_reported = true;
                    self.advance(row, None).await?;
                    sleep(self.config.poll).await;
                }
                written => return written,
            }
        }
    }

    /// Writes a commit of `bytes` bytes, with concurrent heartbeats. Those change nothing but the count of writes.
    /// Returns `false` if the row is no longer `seen`, so that nothing was written.
    async fn write_large(&self, seen: &Row, next: &Row, commit: Arc<Commit>, bytes: usize) -> Result<bool, StoreError> {
        let deadline = self.config.call_deadline + Duration::from_millis((bytes * 1_000 / MIN_LINK_RATE) as u64);
        let writing = self.call_within(deadline, |database| database.write(seen.clone(), next.clone(), Some(commit)));
        let beating = async {
            for writes in seen.writes + 1..next.writes {
                sleep(self.config.beat).await;
                // If a heartbeat fails, or arrives after the commit, the commit alone decides the outcome.
                let _: Result<Written, _> =
                    self.call(|it| it.write(seen.clone(), Row { writes, ..seen.clone() }, None)).await;
            }
            std::future::pending().await
        };
        let written = tokio::select! {
            biased;
            written = writing => written,
            never = beating => never,
        };
        self.record_write(next, &written?)
    }

    /// Writes a commit, or a heartbeat (`Row::beaten`) if there is none, and updates `row`.
    async fn advance(&self, row: &mut Row, commit: Option<Arc<Commit>>) -> Result<(), StoreError> {
        let mut next = commit.as_deref().map_or_else(|| row.beaten(), |commit| row.committed(commit));
        // A commit counts as large only on a database that lets heartbeats overtake it.
        let bytes: usize = match &commit {
            Some(commit) if self.database.lets_beats_pass() => commit.events.iter().map(|event| event.bytes()).sum(),
            _ => 0,
        };
        let is_written = match commit {
            Some(commit) if bytes >= LARGE_BYTES => {
                next.writes += WRITES_PER_LARGE_COMMIT;
                let written = self.write_large(row, &next, commit, bytes).await;
                // Heartbeats may have raised `writes` in the database, so the next write must have a higher count.
                if written.as_ref().is_err_and(is_locked) {
                    let passing = Row { writes: next.writes, ..row.beaten() };
                    if self.write(row, &passing, None).await? {
                        *row = passing;
                    }
                }
                written?
            }
            commit => self.write(row, &next, commit).await?,
        };
        if is_written {
            *row = next;
            return Ok(());
        }
        // Somebody else has changed the row.
        let (mine, current) = (row.tenure.term, self.call(Database::row).await?.tenure.term);
        Err(if current > mine {
            StoreError::Fenced { mine, current }
        } else {
            StoreError::Io("the log is not as this bus left it".to_owned())
        })
    }
}

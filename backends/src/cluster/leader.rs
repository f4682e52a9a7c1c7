//! Leading: one write after the other, until one is not acknowledged.
//!
//! Beats take the same way as commits. So a leader whose commits hang falls silent, and is replaced. Only beside a large
//! commit do beats go on, for as long as a slow link may need for it.

use std::{sync::Arc, time::Duration};

use dacapo_core::store::{Commit, StoreError};
use tokio::{
    sync::mpsc,
    time::{sleep, timeout},
};

use super::{
    Database, Row, Written,
    member::{Node, Order, Role, is_locked, not_leading},
};

/// The slowest link that carries every commit, in bytes a second.
const RATE_MIN: usize = 200_000;

/// So much passes such a link within a beat.
const LARGE_BYTES: usize = RATE_MIN / 5;

/// A large commit counts as so many writes, which leaves the numbers below for the beats that pass it.
const WRITES_OF_LARGE: u64 = 1 << 16;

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
                    let written = self.commit(&mut row, &commit).await;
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

    /// Waits for a table that an operator has locked, and keeps the lead meanwhile.
    async fn commit(&self, row: &mut Row, commit: &Arc<Commit>) -> Result<(), StoreError> {
        let mut is_reported = false;
        loop {
            match self.advance(row, Some(Arc::clone(commit))).await {
                Err(error) if is_locked(&error) => {
                    if let (StoreError::Io(why), false) = (error, std::mem::replace(&mut is_reported, true)) {
                        tracing::warn!("commits wait, since {why}");
                    }
                    self.advance(row, None).await?;
                    sleep(self.config.poll).await;
                }
                written => return written,
            }
        }
    }

    /// Writes a commit of so many bytes, with beats beside it. They change nothing but the count of writes.
    async fn write_large(&self, seen: &Row, next: &Row, commit: Arc<Commit>, bytes: usize) -> Result<bool, StoreError> {
        let deadline = self.config.call_deadline + Duration::from_millis((bytes * 1_000 / RATE_MIN) as u64);
        let writing = self.call_within(deadline, |database| database.write(seen.clone(), next.clone(), Some(commit)));
        let beating = async {
            for writes in seen.writes + 1..next.writes {
                sleep(self.config.beat).await;
                // A beat that failed, or came behind the commit, leaves the outcome to the commit.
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
        self.wrote(next, &written?)
    }

    /// Writes a commit, or a beat.
    async fn advance(&self, row: &mut Row, commit: Option<Arc<Commit>>) -> Result<(), StoreError> {
        let mut next = commit.as_deref().map_or_else(|| row.beaten(), |commit| row.committed(commit));
        let events = commit.iter().filter(|_| self.database.lets_beats_pass()).flat_map(|commit| &commit.events);
        let bytes: usize = events.map(|event| crate::page::size_of_event(event)).sum();
        let is_written = match commit {
            Some(commit) if bytes >= LARGE_BYTES => {
                next.writes += WRITES_OF_LARGE;
                let written = self.write_large(row, &next, commit, bytes).await;
                // Beats may have counted on, and the next write has to pass them.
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
        let (mine, current) = (row.tenure.term, self.call(Database::row).await?.tenure.term);
        Err(if current > mine {
            StoreError::Fenced { mine, current }
        } else {
            StoreError::Io("the log is not as this bus left it".to_owned())
        })
    }
}

//! The standby's loop. It polls the row, and takes over when the row stops changing.

use dacapo_core::{
    planted::Bug,
    store::{Recovered, StoreError},
};
use tokio::time::sleep;

use super::{
    Database, Loss, Row,
    member::{Knowledge, Node, Role},
};

/// The acknowledged row of a takeover, and the state that the bus begins with.
type Lead = (Row, Recovered);

impl Node {
    /// Returns when this member leads, or with `None` once `is_wanted` is false. `holder` identifies its own rows.
    pub(super) async fn stand_by(&self, holder: u64, is_wanted: impl Fn() -> bool) -> Result<Option<Lead>, StoreError> {
        if matches!(self.role.get(), Role::Deposed(_)) {
            self.role.set(Role::Standby);
        }
        while is_wanted() {
            match self.poll(holder).await {
                Ok(lead) => {
                    self.set_problem(None);
                    if lead.is_some() {
                        return Ok(lead);
                    }
                }
                Err(StoreError::Io(problem) | StoreError::Full(problem)) => self.set_problem(Some(problem)),
                Err(error) => return Err(error),
            }
            sleep(self.config.poll).await;
        }
        Ok(None)
    }

    /// The leader's address, if the leader is another bus and its next heartbeat is not overdue.
    pub(crate) fn living_leader(&self, knowledge: &Knowledge) -> Option<String> {
        let is_alive = self.now().since(knowledge.since?) <= self.config.beat * 2;
        knowledge.row.leader.clone().filter(|leader| is_alive && *leader != self.config.address)
    }

    /// Reads the row once, checks it for a loss of acknowledged commits, and takes over if the lead is to be had.
    async fn poll(&self, holder: u64) -> Result<Option<Lead>, StoreError> {
        // Copied first: the row must hold what was known before it was read, not what readers learn meanwhile.
        let before = self.knowledge.get();
        let asked = self.now();
        let row = self.call(Database::row).await?;
        if let Some(loss) = Loss::of(&row) {
            self.halt(&loss);
            return Ok(None);
        }
        if let Some(known) = before.known {
            self.check_for_loss(&row, known).await?;
        }
        if row.tenure != before.row.tenure && self.knowledge.get().known != before.known {
            // A reader was shown more of the previous tenure than was checked. The next poll checks that, too.
            return Ok(None);
        }
        let unchanged_since = before.since.filter(|_| before.row == row);
        if unchanged_since.is_none() {
            self.knowledge.update(|knowledge| knowledge.record(row.clone(), row.known_to_reader(), self.now()));
        }
        // A new generation means that an operator has accepted a loss since the last row that this member saw.
        let has_seen_a_row = before.since.is_some();
        if has_seen_a_row && before.row.generation != row.generation {
            self.losses.update(|losses| *losses += 1);
        }
        if self.role.get() != Role::Standby {
            self.role.set(Role::Standby);
        }
        let is_expired = unchanged_since.is_some_and(|since| asked.since(since) >= self.config.lease);
        let is_own_row = row.tenure.holder == holder;
        if is_expired || row.leader.is_none() || is_own_row {
            return self.take_over(&row, holder).await;
        }
        if row.tenure != before.row.tenure
            && let Some(leader) = &row.leader
        {
            tracing::info!(term = %row.tenure.term, leader, "this bus stands by");
        }
        Ok(None)
    }

    async fn take_over(&self, seen: &Row, holder: u64) -> Result<Option<Lead>, StoreError> {
        if !self.config.allow_asynchronous
            && !self.config.planted.is(Bug::AsynchronousAccepted)
            && let Some(risk) = self.call(Database::replication).await?.risk()
        {
            return Err(StoreError::Io(format!("{risk}; change that, or start the bus with --allow-asynchronous")));
        }
        let row = seen.taken_over(holder, &self.config.address);
        if !self.write(seen, &row, None).await? {
            return Ok(None);
        }
        // Read after the write, not with it: a statement does not see the commit whose lock it has waited for.
        self.recover(row).await
    }

    /// Reads the state that the bus begins with. That may take longer than the lease, so heartbeats continue meanwhile.
    async fn recover(&self, mut row: Row) -> Result<Option<Lead>, StoreError> {
        let mut reading = std::pin::pin!(self.call_within(self.config.read_deadline, Database::recovered));
        loop {
            if let Ok(recovered) = tokio::time::timeout(self.config.beat, &mut reading).await {
                let recovered = recovered?;
                return Ok((recovered.row.tenure == row.tenure).then_some((row, recovered.answer)));
            }
            let next = row.beaten();
            if !self.write(&row, &next, None).await? {
                return Ok(None);
            }
            row = next;
        }
    }

    fn set_problem(&self, problem: Option<String>) {
        if self.knowledge.get().problem != problem {
            if let Some(reason) = &problem {
                tracing::warn!(reason, "this bus could not take over now, and keeps trying");
            }
            self.knowledge.update(|knowledge| knowledge.problem = problem);
        }
    }
}

//! Applies the faults to the database's primary and its two replicas. Commits wait for one replica, and standbys read the other.

use std::collections::BTreeMap;

use dacapo_backends::cluster::{Replica, Replication, Written};
use dacapo_core::{
    planted::Planted,
    trace::{InCluster, What},
};
use dacapo_harness::{
    plans::{cluster::database, fault::Harm},
    runs::{
        engine::faults::{Down, FaultTable},
        liveness::LogProgress,
        marks::cluster as marks,
    },
};

use super::{
    Cluster,
    calls::{Step, connection_error},
};
use crate::{
    database::{primary::Primary, server::Server},
    engine::stack::run_state::RunState,
};

/// For this long after a failover, the replica of the standbys still shows what it had from the old primary.
const REWIND_US: u64 = 500_000;

/// The combined effect of the active faults.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(super) struct Condition {
    /// How the primary is down. `None` while it is up.
    primary: Option<Down>,
    pub(super) is_paused: bool,
    pub(super) is_asynchronous: bool,
    replica_is_down: bool,
    replica_lags: bool,
    /// `Some` if waits for the replica are cancelled: `true` with a warning, and `false` by breaking their connections.
    warns: Option<bool>,
    /// When this condition changes by itself next.
    pub(super) until_us: u64,
}

/// A failover in progress.
#[derive(Default)]
struct Promotion {
    /// If the promoted replica is behind: the number of its last write, and the last step of the trace that it covers.
    behind: Option<(u64, u64)>,
    /// For how long the former primary still responds.
    lingers_us: u64,
    /// How far the new primary's clock is ahead of the former one's.
    clock_us: i64,
}

/// All servers of the database.
#[derive(Default)]
pub(super) struct Servers {
    pub(super) primary: Primary,
    pub(super) replica: Server,
    /// A primary that was replaced, and until when it still responds.
    pub(super) former: Option<(Server, u64)>,
    pub(super) condition: Condition,
    pub(super) crashes: u64,
    /// The failovers in progress, by the ids of their faults.
    promotions: BTreeMap<u32, Promotion>,
    rewinds_at_us: u64,
    clock_ahead_us: i64,
    /// The progress of an empty log.
    empty_progress: LogProgress,
}

impl Condition {
    fn from_faults(faults: &FaultTable, now_us: u64) -> Self {
        let refused = faults.refuses(&database()).map(|hangs| if hangs { Down::Silent } else { Down::Killed });
        let mut condition = Self {
            primary: faults.down(&database(), now_us).max(refused),
            is_paused: faults.paused_until(&database()).is_some(),
            until_us: u64::MAX,
            ..Self::default()
        };
        for (fault, begun_us) in faults.active() {
            // The fault has the primary down for a while. If several do so now, the most severe way counts.
            let mut down = |after_us: u64, for_us: u64, how: Down| {
                let from_us = begun_us.saturating_add(after_us);
                let to_us = from_us.saturating_add(for_us);
                if (from_us..to_us).contains(&now_us) {
                    condition.primary = condition.primary.max(Some(how));
                }
                let changes_to_come = [from_us, to_us].into_iter().filter(|us| *us > now_us);
                condition.until_us = changes_to_come.fold(condition.until_us, u64::min);
            };
            match fault.what {
                Harm::DatabaseRestart { after_us, down_us } => down(after_us, down_us, Down::Killed),
                Harm::Failover { after_us, silent: true, .. } => down(after_us, u64::MAX, Down::Silent),
                Harm::Failover { after_us, .. } | Harm::LossyFailover { after_us } => {
                    down(after_us, u64::MAX, Down::Killed);
                }
                Harm::WaitCancelled { warned } => condition.warns = Some(warned),
                Harm::ReplicaLags {} => condition.replica_lags = true,
                Harm::AsynchronousReplica {} => condition.is_asynchronous = true,
                _ => {}
            }
            condition.replica_is_down |= matches!(
                fault.what,
                Harm::ReplicaDown {}
                    | Harm::WaitCancelled { .. }
                    | Harm::DatabaseRestart { .. }
                    | Harm::Failover { .. }
            );
        }
        condition
    }

    pub(super) fn is_silent(&self) -> bool {
        self.primary == Some(Down::Silent)
    }

    fn replicates(&self) -> bool {
        self.primary.is_none() && !self.replica_is_down && !self.is_paused
    }
}

impl Servers {
    pub(super) fn new(planted: Planted, empty_progress: LogProgress) -> Self {
        Self { primary: Primary::new(planted), replica: Server::with(planted, &[]), empty_progress, ..Self::default() }
    }

    pub(super) fn set_time(&mut self, now_us: u64) {
        self.primary.clock_us = self.clock_ahead_us.saturating_add_unsigned(now_us);
        self.former.take_if(|(_, until_us)| *until_us <= now_us);
    }

    /// Whether a connection still works that was opened when the primary had crashed `crashes` times.
    pub(super) fn is_connected(&self, crashes: u64) -> bool {
        self.condition.primary.is_none() && crashes == self.crashes
    }

    pub(super) fn confirm(&mut self, number: u64) {
        if self.condition.replicates() {
            self.primary.confirm(number);
        } else if let Some(warns) = self.condition.warns {
            let warning = Written::Warned("the wait for the replica was cancelled".to_owned());
            self.primary.end_wait(if warns { Ok(warning) } else { Err(connection_error()) });
        }
    }

    pub(super) fn replay(&mut self, number: u64, now_us: u64) {
        if !self.condition.replica_lags && self.condition.primary.is_none() && now_us >= self.rewinds_at_us {
            self.replica.follow(self.primary.server.entries_up_to(number));
        }
    }

    pub(super) fn replication(&self) -> Replication {
        let waits = !self.condition.is_asynchronous;
        let replica = |name: &str, is_synchronous| Replica { name: name.to_owned(), is_synchronous, lag_bytes: None };
        let successor = (!self.condition.replica_is_down).then(|| replica("successor", waits));
        let replicas = successor.into_iter().chain([replica("reads", false)]).collect();
        Replication { awaited: usize::from(waits), replicas, unsafe_setting: None }
    }

    /// A reason why no bus may be able to lead, if there is one.
    pub(super) fn hindrance(&self) -> Option<&'static str> {
        let is_halted = self.primary.server.visible().last().is_some_and(|entry| entry.row.lost.is_some());
        let reasons = [
            (!self.condition.replicates(), "the primary or its replica is down"),
            (self.condition.is_asynchronous, "the replica is asynchronous"),
            (self.former.is_some(), "a former primary still answers"),
            (is_halted, "a loss has halted the buses"),
        ];
        reasons.into_iter().find_map(|(holds, reason)| holds.then_some(reason))
    }
}

impl Cluster {
    /// Brings the servers into the state that the active faults want.
    pub(super) fn reconcile_servers(&mut self, run_state: &RunState) {
        let condition = Condition::from_faults(&run_state.faults(), run_state.now().0);
        let before = std::mem::replace(&mut self.servers.condition, condition);
        if before.primary.is_none() && self.servers.condition.primary.is_some() {
            self.crash(run_state);
        }
        for promotion in self.due_promotions(run_state) {
            self.promote(run_state, &promotion);
        }
        self.servers.former.take_if(|_| run_state.faults().is_healed());
        let Servers { condition, primary, .. } = &self.servers;
        let is_up_again = before.primary.is_some() && condition.primary.is_none();
        if is_up_again && primary.has_commit_after(primary.replicated) {
            run_state.mark(&database(), marks::UNREPLICATED_VISIBLE);
        }
        // Confirmations were dropped while nothing was replicated, so the replica may now have to catch up.
        if !before.replicates() {
            self.schedule(run_state, 0, Step::Confirm(primary.written));
        }
    }

    /// Records the failovers that have begun, and returns those that have ended.
    fn due_promotions(&mut self, run_state: &RunState) -> Vec<Promotion> {
        let behind = run_state.with_recorder(|recorder| (self.servers.primary.replicated, recorder.step()));
        // The failovers whose faults are still active are moved back, so those that remain here have ended.
        let mut ended = std::mem::take(&mut self.servers.promotions);
        for (fault, _) in run_state.faults().active() {
            let begun = match fault.what {
                Harm::Failover { lingers_us, clock_us, .. } => Promotion { behind: None, lingers_us, clock_us },
                Harm::LossyFailover { .. } => Promotion { behind, ..Promotion::default() },
                _ => continue,
            };
            self.servers.promotions.insert(fault.id, ended.remove(&fault.id).unwrap_or(begun));
        }
        ended.into_values().collect()
    }

    fn crash(&mut self, run_state: &RunState) {
        self.servers.crashes += 1;
        for call in self.servers.primary.crash() {
            self.fail_call(run_state, call);
        }
    }

    fn promote(&mut self, run_state: &RunState, promotion: &Promotion) {
        self.crash(run_state);
        self.hinder_all(run_state, "the database fails over");
        let (servers, now_us) = (&mut self.servers, run_state.now().0);
        let durable = servers.primary.replicated;
        let kept = promotion.behind.map_or(durable, |(kept, _)| kept.min(durable));
        let former = servers.primary.promote(kept);
        let lost = (former.entries_up_to(durable).len() - former.entries_up_to(kept).len()) as u64;
        servers.former = Some((former, now_us.saturating_add(promotion.lingers_us)));
        servers.rewinds_at_us = now_us + REWIND_US;
        servers.clock_ahead_us = servers.clock_ahead_us.saturating_add(promotion.clock_us);
        let position = servers.primary.server.row().end.position;
        run_state.record(&database(), What::Cluster(InCluster::FailedOver { kept, lost, position }));
        // Acknowledged writes are lost, so the run's records are rewound to the log of the new primary.
        if let Some((_, as_of)) = promotion.behind.filter(|_| lost > 0) {
            let mut progress = servers.empty_progress.clone();
            for commit in servers.primary.server.visible().iter().filter_map(|entry| entry.commit.as_ref()) {
                progress.observe(commit);
            }
            run_state.rewind_to(progress);
            run_state.record(&database(), What::LogReplaced { as_of, position });
        }
        self.drain(run_state);
    }
}

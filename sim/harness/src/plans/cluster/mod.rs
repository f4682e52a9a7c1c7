//! Plans for several buses on a replicated database.
//!
//! A plan is a cluster's plan if it has a fault [of such a kind](Family::is_of_cluster). Its faults can name the
//! [`buses`] and the [`database`]. The host `bus` then means the one that leads when the fault begins, so all faults
//! of a single bus hit the leader.

mod faults;

use dacapo_core::{NodeName, planted::Bug};
use serde_json::Value;

pub(crate) use self::faults::draw;
use crate::{
    basics::cast,
    plans::{
        fault::{Family, Fault, Harm},
        plan::{Plan, PlanError, StoreKind, planned::is_planned},
        profile::{Profile, Strength},
    },
};

/// The hosts of the buses.
pub fn buses() -> [NodeName; 3] {
    ["bus-0", "bus-1", "bus-2"].map(NodeName::of)
}

/// The host of the primary and its replicas.
pub fn database() -> NodeName {
    NodeName::of("database")
}

/// The host of the client that reads the log from every bus.
pub fn reader() -> NodeName {
    NodeName::of("reader")
}

/// The profile in which a planted bug of a cluster shows; none for other bugs.
pub fn profile_for(bug: Bug) -> Option<Profile> {
    match bug {
        Bug::TermAlone => Some(Profile::cluster_loss()),
        Bug::ReadBackAcknowledged
        | Bug::WarningIgnored
        | Bug::PrimaryBelieved
        | Bug::RecoveryInOneStatement
        | Bug::FencePipelined
        | Bug::AdvisoryLock
        | Bug::ReplicaBelieved
        | Bug::AsynchronousAccepted
        | Bug::LeaseByDatabaseClock
        | Bug::BeatApart => Some(Profile::cluster()),
        _ => None,
    }
}

impl Plan {
    /// Whether it runs [several buses](crate::plans::cluster).
    pub const fn is_of_cluster(&self) -> bool {
        let mut faults = self.faults.as_slice();
        while let [fault, rest @ ..] = faults {
            if fault.family.is_of_cluster() {
                return true;
            }
            faults = rest;
        }
        false
    }
}

impl Profile {
    /// Three buses on a database that keeps what it has acknowledged.
    pub fn cluster() -> Self {
        use Family as F;
        let own = F::ALL.iter().copied().filter(|family| family.is_of_cluster() && *family != F::LossyFailover);
        let others = [
            F::Partition,
            F::Reset,
            F::CrashInstance,
            F::CrashAtPoint,
            F::ServicePaused,
            F::CommitAnswerLost,
            F::StateDestroyed,
            F::FailingHandler,
            F::SlowStore,
            F::StoreFails,
            F::ClockDrift,
            F::ClockStep,
            F::DeadlinePasses,
            F::TimerFirst,
        ];
        let up_to = |count_max| move |family| (family, Strength::up_to(count_max, family));
        Self {
            name: "cluster".to_owned(),
            description: "three buses on a replicated database: takeovers, failovers, late commits".to_owned(),
            duration_us: 20_000_000,
            disk_permille: 0,
            families: own.map(up_to(2)).chain(others.map(up_to(1))).collect(),
            ..Self::swarm()
        }
    }

    /// Three buses on a database that may lose what it has acknowledged.
    pub fn cluster_loss() -> Self {
        let mut profile = Self {
            name: "cluster-loss".to_owned(),
            description: "the same with failovers that lose commits: the buses must notice".to_owned(),
            ..Self::cluster()
        };
        profile.families.insert(Family::LossyFailover, Strength { count_min: 1, count_max: 3 });
        profile
    }

    /// Whether its plans run [several buses](crate::plans::cluster).
    pub fn is_of_cluster(&self) -> bool {
        self.families.keys().any(|family| family.is_of_cluster())
    }
}

/// Removes from a cluster's plan the settings and faults that were drawn for a store in a file.
pub(crate) fn fit(plan: &mut Plan) {
    if plan.is_of_cluster() {
        (plan.settings.store, plan.settings.older) = (StoreKind::Memory, None);
        plan.mask.retain(|family, _| !needs_file(*family));
        plan.faults.retain(|fault| is_planned(fault) || !needs_file(fault.family));
    }
}

/// Refuses a plan that needs a store in a file. A power cut of a bus is allowed, and acts as a silent crash.
pub(crate) fn check(plan: &Plan) -> Result<(), PlanError> {
    let is_refused = |fault: &&Fault| needs_file(fault.family) && fault.family != Family::PowerCut;
    let range = "no disks, backups, restores or older stores in a cluster, whose log is in a database";
    if let Some(fault) = plan.faults.iter().find(is_refused) {
        return Err(PlanError::Setting { setting: "fault", value: fault.id.into(), range });
    }
    match plan.settings.older {
        Some(schema) => Err(PlanError::Setting { setting: "older", value: schema.unsigned_abs().into(), range }),
        None => Ok(()),
    }
}

fn needs_file(family: Family) -> bool {
    family.is_of_disk() || family == Family::Restore
}

/// Returns the harm with the host name `bus` replaced by this host. It goes through JSON, so that new kinds work too.
pub(crate) fn retargeted(harm: &Harm, bus: &NodeName) -> Harm {
    fn replace(value: &mut Value, bus: &NodeName) {
        match value {
            Value::String(host) if host == cast::bus().as_str() => bus.as_str().clone_into(host),
            Value::Array(values) => values.iter_mut().for_each(|value| replace(value, bus)),
            Value::Object(fields) => fields.values_mut().for_each(|value| replace(value, bus)),
            _ => {}
        }
    }
    let mut value = serde_json::json!(harm);
    replace(&mut value, bus);
    serde_json::from_value(value).expect("one host can stand for another")
}

//! The marks of runs with several buses.

use super::{Mark, Needs};
use crate::plans::fault::Family;

/// Recorded when a commit of a former leader found another row.
pub const COMMIT_FENCED: &str = "commit of a deposed bus refused";
/// Recorded when a commit took effect after its bus had stopped waiting for it.
pub const LATE_COMMIT: &str = "late commit entered";
/// Recorded when a takeover had to wait for a write that hangs.
pub const TAKEOVER_WAITED: &str = "takeover waited for a lock";
/// Recorded when the primary showed a commit that its replica lacks.
pub const UNREPLICATED_VISIBLE: &str = "unreplicated commit visible";
/// Recorded when a failover took a commit back.
pub const COMMIT_DROPPED: &str = "failover dropped a commit";
/// Recorded when a call reached a primary that was replaced.
pub const FORMER_PRIMARY: &str = "former primary asked";
/// Recorded when a standby answered a query.
pub const STANDBY_QUERIED: &str = "standby queried";
/// Recorded when a standby sent events to a live follower.
pub const STANDBY_FOLLOWED: &str = "standby followed";
/// Recorded when a standby played a rebuild to its end.
pub const STANDBY_REBUILT: &str = "rebuilt from a standby";
/// Recorded when the operator accepted a loss.
pub const LOSS_ACCEPTED: &str = "loss accepted";

pub(super) const ALL: &[Mark] = &[
    Mark {
        name: COMMIT_FENCED,
        risk: "two buses might write",
        needs: Needs::OneOf(&[Family::LeaderDown, Family::WritesLate]),
    },
    Mark {
        name: LATE_COMMIT,
        risk: "the next leader might miss a commit of the former one",
        needs: Needs::OneOf(&[Family::WritesLate]),
    },
    Mark {
        name: TAKEOVER_WAITED,
        risk: "a takeover might miss the commit that it has waited for",
        needs: Needs::OneOf(&[Family::ReplicaDown]),
    },
    Mark {
        name: UNREPLICATED_VISIBLE,
        risk: "a bus might show what a failover can take back",
        needs: Needs::OneOf(&[Family::WaitCancelled, Family::DatabaseRestart]),
    },
    Mark { name: COMMIT_DROPPED, risk: "no failover had anything to lose", needs: Needs::OneOf(&[Family::Failover]) },
    Mark {
        name: FORMER_PRIMARY,
        risk: "an old response might be taken for a loss",
        needs: Needs::OneOf(&[Family::Failover]),
    },
    Mark {
        name: STANDBY_QUERIED,
        risk: "a standby might respond to no query",
        needs: Needs::OneOf(&[Family::Cluster]),
    },
    Mark {
        name: STANDBY_FOLLOWED,
        risk: "a standby might leave its followers waiting",
        needs: Needs::OneOf(&[Family::Cluster]),
    },
    Mark { name: STANDBY_REBUILT, risk: "a standby might play no rebuild", needs: Needs::OneOf(&[Family::Cluster]) },
    Mark { name: LOSS_ACCEPTED, risk: "halted buses might never go on", needs: Needs::OneOf(&[Family::LossyFailover]) },
];

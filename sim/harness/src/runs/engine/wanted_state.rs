//! When a host has to be down, for all engines.

use dacapo_core::NodeName;

use crate::{
    plans::plan::Survivors,
    runs::engine::faults::{Down, FaultTable},
};

/// The role of a host, as far as it decides when the host runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The bus.
    Bus,
    /// An instance of a service.
    Instance {
        /// It runs only while a `ScaleOut` fault is active.
        extra: bool,
        /// It is the first of its service, and so the one that is left if only one survives.
        first: bool,
    },
    /// A customer.
    Customer,
    /// Runs after all faults have healed, or from the start if a service is to be paused or a person forgotten.
    Administrator,
    /// Runs while a backup is wanted, or the disk is full.
    Operator,
    /// The hostile client, which runs while its fault is active.
    Stranger,
}

/// How a host must be down; `None` if it must be up.
pub fn wanted(faults: &FaultTable, survivors: Survivors, kind: Kind, name: &NodeName, now_us: u64) -> Option<Down> {
    let survivors_one = faults.is_healed() && survivors == Survivors::One;
    match kind {
        Kind::Instance { extra: true, .. } if !faults.is_wanted(name) => Some(Down::Leaving),
        Kind::Instance { first: false, .. } if survivors_one => Some(Down::Killed),
        Kind::Administrator if !faults.is_healed() && !faults.wants_administrator() => Some(Down::Killed),
        Kind::Operator if !faults.wants_backup() && !faults.fills_disk() => Some(Down::Killed),
        Kind::Stranger if !faults.wants_stranger() => Some(Down::Killed),
        // A customer has no graceful shutdown, so it is killed instead.
        Kind::Customer => faults.down(name, now_us).map(|down| down.max(Down::Killed)),
        _ => faults.down(name, now_us),
    }
}

//! Durations: drawn for an identity, from the ranges of the plan.

use std::hash::Hash;

use dacapo_core::{NodeName, digest::digest_of};

use crate::{plans::plan::Settings, runs::engine::chance::Chance};

/// The one-way latency of a link, without any fault.
pub fn link_us(settings: &Settings, chance: &Chance, one: &NodeName, other: &NodeName) -> u64 {
    let pair = if one < other { (one.as_str(), other.as_str()) } else { (other.as_str(), one.as_str()) };
    chance.between("link latency", &pair, settings.latency_us)
}

/// The duration of a commit or a recovery.
pub fn commit_us<I: Hash>(settings: &Settings, chance: &Chance, identity: &I) -> u64 {
    chance.between("store commit", identity, settings.commit_us)
}

/// The duration of a look-up, a read, or a query from outside.
pub fn read_us<I: Hash>(settings: &Settings, chance: &Chance, kind: &str, identity: &I) -> u64 {
    chance.between("store read", &(kind, digest_of(0, identity)), settings.read_us)
}

/// How long a process that ended by itself stays down.
pub fn restart_us(settings: &Settings, chance: &Chance, host: &NodeName, incarnation: u64) -> u64 {
    chance.between("restart", &(host.as_str(), incarnation), settings.restart_us)
}

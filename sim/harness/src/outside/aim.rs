//! Which calls the drawn faults of a light seed aim at.
//!
//! * All faults spare the same calls, so that workflows get as far as their later ones.
//! * Fewer workflows reach a late call. So the chance of a call grows with the number of events before it on its key.
//! * The draw depends on that key alone, so shrinking can take all other workflows out.

use dacapo_core::{Key, Version};

use crate::{engine::chance::Chance, fault::Fault, plan::planned::is_planned};

/// Chances, in thousandths.
const LEAST: u64 = 100;
const PER_EVENT: u64 = 50;
const MOST: u64 = 500;

/// Whether a fault passes over the call that the event with this key and version asks for.
pub(crate) fn spares(fault: &Fault, chance: &Chance, key: &Key, version: Version) -> bool {
    let permille = LEAST.saturating_add(version.0.saturating_mul(PER_EVENT)).min(MOST);
    !is_planned(fault) && !chance.happens("aimed call", &(key, version), permille as u32)
}

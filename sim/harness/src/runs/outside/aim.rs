//! Chooses the calls that the drawn faults of a light seed affect. `campaign/README.md` says which seeds are light.
//!
//! * All faults spare the same calls, so that workflows get as far as their later ones.
//! * Fewer workflows reach a late call. So a call's chance of being affected grows with the number of earlier events on its key.
//! * The draw depends on that key alone, so shrinking can remove all other workflows.

use dacapo_core::{Key, Version};

use crate::{
    plans::{fault::Fault, plan::planned::is_planned},
    runs::engine::chance::Chance,
};

/// The probabilities that a call is affected, in thousandths.
const BASE_PERMILLE: u64 = 100;
const PER_EVENT: u64 = 50;
const MAX_PERMILLE: u64 = 500;

/// Whether a fault spares the call that the event with this key and version requests.
pub(crate) fn spares(fault: &Fault, chance: &Chance, key: &Key, version: Version) -> bool {
    let permille = BASE_PERMILLE.saturating_add(version.0.saturating_mul(PER_EVENT)).min(MAX_PERMILLE);
    !is_planned(fault) && !chance.happens("aimed call", &(key, version), permille as u32)
}

//! The scenario `renewals`: a backup is restored while timers fire and customers are charged, and the operator brings back
//! what was lost.

use dacapo_engines::lua::LuaScenario;
use dacapo_harness::{
    Family, Plan, Profile,
    basics::cast::Cast,
    plans::{plan::BringsBack, swarm},
};
use dacapo_properties::Scenario;
use dacapo_service::lua::Script;

/// Its name on the command line.
pub const NAME: &str = "renewals";

/// Seeds use these in turn. `Inputs` is listed twice, since only there do handlers derive the keys of their calls again.
const RECOVERY_MODES: [BringsBack; 6] = [
    BringsBack::Store,
    BringsBack::Inputs,
    BringsBack::Export,
    BringsBack::Repair,
    BringsBack::Inputs,
    BringsBack::Repair,
];

pub(crate) fn scenario() -> LuaScenario {
    let service = Script::of("billing.lua", include_str!("renewals/billing.lua"));
    let workload = Script::of("workload.lua", include_str!("renewals/workload.lua"));
    LuaScenario::of(NAME, vec![service], &workload).expect("the built-in scripts load")
}

/// If the profile allows restores, every plan gets one. Its store is then in memory, where the replaced store can be kept.
pub(crate) fn draw(scenario: &dyn Scenario, seed: u64, profile: &Profile) -> Result<Plan, String> {
    if !profile.families.contains_key(&Family::Restore) {
        return Plan::try_draw(scenario, seed, profile);
    }
    let mut plan = Plan::try_draw(scenario, seed, &Profile { disk_permille: 0, ..profile.clone() })?;
    if plan.restores() == 0 {
        let mask = [(Family::Restore, 1)].into();
        plan.faults.extend(swarm::faults(seed, &mask, &Cast::of(scenario, profile.customers), &plan.settings));
        plan.mask.extend(mask);
    }
    plan.details.brings_back = Some(RECOVERY_MODES[(seed % RECOVERY_MODES.len() as u64) as usize]);
    Ok(plan)
}

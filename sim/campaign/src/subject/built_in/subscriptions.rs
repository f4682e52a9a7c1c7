//! The scenario `subscriptions`: lasting overload on a few keys, beside timers that are set, replaced and cancelled. The
//! bank has no timers, and is seldom behind for long.

use dacapo_engines::lua::LuaScenario;
use dacapo_service::lua::Script;

/// Its name on the command line.
pub const NAME: &str = "subscriptions";

pub(crate) fn scenario() -> LuaScenario {
    let service = Script::of("billing.lua", include_str!("subscriptions/billing.lua"));
    let workload = Script::of("workload.lua", include_str!("subscriptions/workload.lua"));
    LuaScenario::of(NAME, vec![service], &workload).expect("the built-in scripts load")
}

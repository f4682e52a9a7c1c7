//! The scenario `totals`: a route and a listener add up many accounts, while money moves among them. The bank reads one at a time.

use dacapo_engines::lua::LuaScenario;
use dacapo_service::lua::Script;

/// Its name on the command line.
pub const NAME: &str = "totals";

pub(crate) fn scenario() -> LuaScenario {
    let service = Script::of("ledger.lua", include_str!("totals/ledger.lua"));
    let workload = Script::of("workload.lua", include_str!("totals/workload.lua"));
    LuaScenario::of(NAME, vec![service], &workload).expect("the built-in scripts load")
}

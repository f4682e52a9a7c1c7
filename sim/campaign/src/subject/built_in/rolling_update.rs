//! The scenario `rolling-update`: two releases of a service that take different event types. The bank has only one release.

use dacapo_engines::lua::LuaScenario;
use dacapo_service::lua::Script;

/// Its name on the command line.
pub const NAME: &str = "rolling-update";

pub(crate) fn scenario() -> LuaScenario {
    let new = Script::of("mails.lua", include_str!("rolling_update/mails.lua"));
    let old = Script::of("former/mails.lua", include_str!("rolling_update/former/mails.lua"));
    let workload = Script::of("workload.lua", include_str!("rolling_update/workload.lua"));
    LuaScenario::of(NAME, vec![new], &workload).and_then(|it| it.updated_from(old)).expect("the built-in scripts load")
}

//! The scenario `moving-consumer`: a mailer moves from one version of a public stream to the next.

use dacapo_engines::lua::LuaScenario;
use dacapo_service::lua::Script;

/// Its name on the command line.
pub const NAME: &str = "moving-consumer";

pub(crate) fn scenario() -> LuaScenario {
    let services = vec![
        Script::of("mailer.lua", include_str!("moving_consumer/mailer.lua")),
        Script::of("orders-v1.lua", include_str!("moving_consumer/orders-v1.lua")),
        Script::of("orders-v2.lua", include_str!("moving_consumer/orders-v2.lua")),
    ];
    let old = Script::of("former/mailer.lua", include_str!("moving_consumer/former/mailer.lua"));
    let slow = Script::of("former/orders-v2.lua", include_str!("moving_consumer/former/orders-v2.lua"));
    let workload = Script::of("workload.lua", include_str!("moving_consumer/workload.lua"));
    LuaScenario::of(NAME, services, &workload)
        .and_then(|it| it.updated_from(old)?.updated_from(slow))
        .expect("the built-in scripts load")
}

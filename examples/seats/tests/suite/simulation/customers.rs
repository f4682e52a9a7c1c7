//! What the customers do: everybody wants the same few seats.

use dacapo_sim::typed::prelude::*;
use serde_json::json;

pub(crate) fn fight() -> Actions {
    let by = json!({"by": "{customer}"});
    let actions = [
        Action::post("/seats/{seat}/hold").body(&by).name("hold"),
        Action::post("/seats/{seat}/book").body(&by).name("book").weight(2.0),
        Action::post("/seats/{seat}/cancel").body(&by).after("book"),
        Action::post("/seats/{seat}/release").body(&by).after("hold"),
        Action::post("/seats/{seat}/expire"),
    ];
    Actions::of("seats", actions).ids_among("seat", [0, 1, 2]).ids_among("customer", ["ann", "bob", "cleo"])
}

//! Programs on the simulated bus meet rolling updates.

#![cfg(target_os = "linux")]

use crate::support::{
    shop_on_bus::simulated,
    trial::{Trial, assert_prints},
};

/// Release 1 knows only `pounds`. Release 2 also reads `pence`. Release 3 writes that, has other states, and drops a type.
const PRICES: &str = r#"
import asyncio, sys, dacapo
release = int(sys.argv[1])
service = dacapo.Service("shop", lambda: 0)
service.fold("Ordered")(lambda state, event: release)
@service.on("Ordered")
async def price(event, step):
    await step.state("order-1")
    for part in "ab":
        step.emit("Priced", event.key + part, {"pence": 100} if release == 3 else {"pounds": 1})
@service.on("Priced")
def bill(event, step):
    step.emit("Billed", event.key, event.data["pounds"] if release == 1 else 1)
if release < 3:
    service.on("Billed")(lambda event, step: None)
asyncio.run(service.run())"#;

fn updated_from(release: u32) -> Option<(i32, String)> {
    let former = format!("shop=PYTHON shop.py {release}");
    let flags = ["--program", "shop:2=PYTHON shop.py 3", "--former", &former, "--faults", "rolling-update"];
    simulated(&Trial::of(&format!("bus-update-{release}")), PRICES, "", &flags)
}

#[test]
fn a_shape_that_the_former_release_cannot_read_parks_a_key() {
    let Some(found) = updated_from(1) else { return };
    assert_prints(&found, 1, &["VIOLATED update_parks_no_key", "KeyError"]);
}

#[test]
fn an_update_passes_with_other_states_and_a_dropped_type() {
    let Some(passed) = updated_from(2) else { return };
    assert_prints(&passed, 0, &["update_parks_no_key"]);
}

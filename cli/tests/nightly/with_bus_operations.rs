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

/// The first argument is the field that it writes. The second names the part that reads only `pounds`.
const READERS: &str = r#"
import asyncio, sys, dacapo
field, outdated = sys.argv[1:]
service, rows = dacapo.Service("shop", lambda: 0), []
service.on("Ordered")(lambda event, step: step.emit("Priced", event.key, {field: 1}))
def take(change):
    if outdated == "model":
        change.event.data["pounds"]
    rows.append(change.event.data)
service.read_model("prices", types=["Priced"], checkpoint=lambda: None, take=take)
async def answer(reader, writer):
    await reader.readuntil(b"\r\n\r\n")
    fails = outdated == "always" or outdated == "route" and any("pounds" not in row for row in rows)
    writer.write(b"HTTP/1.0 %d -\r\n\r\n" % (500 if fails else 200))
    writer.close()
async def main():
    async with service, await asyncio.start_server(answer, "0.0.0.0", 8080) as server:
        await server.serve_forever()
asyncio.run(main())"#;

#[test]
fn a_former_read_model_or_route_fails_the_update_unless_it_failed_before() {
    const WORKLOAD: &str = r#"
reads = "/prices"
bus:faults({ { at = 1.8, lasting = 2.2, harm = { kind = "rolling_update", hosts = { "shop-0", "shop-1" }, killed = true } } })"#;
    for (outdated, code, words) in [
        ("model", 1, &["VIOLATED read_models_keep_up", "the former release at shop-1", "shop.py:8"][..]),
        ("route", 1, &["VIOLATED former_routes_work", "GET /prices"]),
        ("always", 0, &["former_routes_work"]),
    ] {
        let former = format!("shop=PYTHON shop.py pounds {outdated}");
        let flags = ["--program", "shop:2=PYTHON shop.py pence none", "--former", &former, "--profile", "calm"];
        let Some(ran) = simulated(&Trial::of(&format!("bus-former-{outdated}")), READERS, WORKLOAD, &flags) else {
            return;
        };
        assert_prints(&ran, code, words);
    }
}

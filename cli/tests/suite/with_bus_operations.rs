//! Programs on the simulated bus meet the faults of calls, rolling updates and restores.

#![cfg(target_os = "linux")]

use crate::support::{
    programs::python_with,
    trial::{Trial, assert_prints, printed},
};

const ORDERS: &str = r#"
bus:workload(function(customers)
  local list = {}
  for n = 1, 10 do
    local event = { id = "e" .. n, source = "desk", type = "Ordered", key = "order-" .. n }
    list[n] = { customer = n % customers, at = n * 0.3, service = "bus", path = "/v1/events", body = event }
  end
  return list
end)
"#;

const MOCK: &str = r#"
local keys = {}
bus:outside("psp", function(call)
  assert(call.path == "/charges", "the address is part of the path")
  assert((keys[call.json] or call.idempotency_key) == call.idempotency_key, "charged twice")
  keys[call.json] = call.idempotency_key
  return 201, {}
end)
"#;

const CHARGES: &str = r#"
import asyncio, dacapo
service = dacapo.Service("shop", lambda: 0)
service.outside("psp", "http://psp:8090/v1")
@service.on("Ordered")
def charge(event, step):
    step.call("psp", event.key, "/charges", json=event.key, answer="Answered", deadline=0.3, timeout=0.3)
service.on("Answered")(lambda event, step: None if dacapo.Outcome.of(event).status else charge(event, step))
async def main():
    async with service:
        async for change in service.changes(types=["Ordered"]):
            if isinstance(change, dacapo.Replaced):
                print("replaced", flush=True)
asyncio.run(main())"#;

const PROVIDER: &str = r#"
from http.server import BaseHTTPRequestHandler, HTTPServer
class Provider(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.wfile.write(b"HTTP/1.0 201 Created\r\n\r\n" + body)
HTTPServer(("", 8090), Provider).serve_forever()"#;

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

/// Runs one seed. `PYTHON` in a flag stands for the interpreter.
fn simulated(trial: &Trial, service: &str, workload: &str, flags: &[&str]) -> Option<(i32, String)> {
    trial.write("w.lua", &[ORDERS, workload].concat());
    trial.write("shop.py", service);
    let python = format!("{} -B", python_with(&["websockets"])?);
    let flags: Vec<String> = flags.iter().map(|flag| flag.replace("PYTHON", &python)).collect();
    let client = concat!("shop:PYTHONPATH=", env!("CARGO_MANIFEST_DIR"), "/../service/python");
    let mut words = vec!["sim", "--with-bus", "--variable", client, "--workload", "w.lua", "--lasting", "4s"];
    words.extend(["--settling", "1s", "--seeds", "1", "-j1", "--no-shrink", "--stats"]);
    words.extend(flags.iter().map(String::as_str));
    Some(printed(trial, &words))
}

#[test]
fn a_mock_in_lua_sees_the_second_key_after_a_lost_response() {
    let flags = ["--program", "shop=PYTHON shop.py", "--faults", "outside-answer-lost"];
    let Some(found) = simulated(&Trial::of("bus-mock"), CHARGES, MOCK, &flags) else { return };
    assert_prints(&found, 1, &["VIOLATED calls_are_answered", "charged twice", "that answer is lost"]);
}

#[test]
fn a_follower_hears_of_a_restore_and_the_calls_to_a_program_are_judged() {
    const WORKLOAD: &str = r#"bus:outside("psp")
bus:sometimes("a replaced log", function(it) return it.type == "said" and it.text == "replaced" end)"#;
    let trial = Trial::of("bus-restore");
    trial.write("psp.py", PROVIDER);
    let programs = ["--program", "shop=PYTHON shop.py", "--program", "psp=PYTHON psp.py"];
    let flags = [&programs[..], &["--faults", "restore,outside-throttles", "--strict"]].concat();
    let Some(passed) = simulated(&trial, CHARGES, WORKLOAD, &flags) else { return };
    assert_prints(&passed, 0, &["one_key_per_intent", "refusal_is_certain"]);
}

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

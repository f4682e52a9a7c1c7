//! Programs on the simulated bus meet the faults of calls, and restores.

#![cfg(target_os = "linux")]

use crate::support::{
    shop_on_bus::simulated,
    trial::{Trial, assert_prints},
};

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
service.outside("psp", "http://psp:8090/v1", key_lifetime=1e10)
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
    assert_prints(&passed, 0, &["one_key_per_intent", "refusal_is_certain", "no_orphaned_call would fail"]);
}

#[test]
fn the_second_seed_has_a_restore_which_no_check_of_mocks_judges_unasked() {
    const WORKLOAD: &str = r#"bus:outside("psp", function() return 201, {} end)
bus:at_the_end("has_no_calls", function(_, _, mocks) assert(#mocks.psp == 0) end)"#;
    let named = ["--program", "shop=PYTHON shop.py", "--faults", "restore"];
    let Some(found) = simulated(&Trial::of("bus-named-restore"), CHARGES, WORKLOAD, &named) else { return };
    assert_prints(&found, 1, &["VIOLATED has_no_calls"]);
    let flags = ["--program", "shop=PYTHON shop.py", "--seed", "2"];
    let Some(passed) = simulated(&Trial::of("bus-default-restore"), CHARGES, WORKLOAD, &flags) else { return };
    assert_prints(&passed, 0, &["restore 1", "nothing to check for", "has_no_calls"]);
}

#[test]
fn a_call_with_its_key_in_another_header_meets_the_faults_and_keeps_the_named_headers() {
    const WORKLOAD: &str = r#"
bus:outside("psp", function(call)
  assert(call.idempotency_key ~= "" and call.headers["request-id"] == call.idempotency_key, "the key is in another header")
  return 201, {}, { ["Charge-Id"] = "c-7" }
end)
bus:sometimes("a kept header", function(it) return it.type == "said" and it.text == "{'charge-id': 'c-7'}" end)"#;
    let service = CHARGES
        .replace("1e10)", r#"1e10, key_header="Request-Id", response_headers=["Charge-Id"])"#)
        .replace("step: None if", "step: print(dacapo.Outcome.of(event).headers, flush=True) if");
    let flags = ["--program", "shop=PYTHON shop.py", "--faults", "restore,outside-busy", "--strict"];
    let Some(passed) = simulated(&Trial::of("bus-headers"), &service, WORKLOAD, &flags) else { return };
    assert_prints(&passed, 0, &["refusal_is_certain"]);
}

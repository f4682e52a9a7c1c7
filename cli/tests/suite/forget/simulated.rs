//! Personal values under simulated faults.

use std::fs;

use crate::support::{Scratch, ends, write};

#[test]
fn forgetting_holds_under_power_cuts_and_failing_syncs() {
    let scratch = Scratch::new("forget-crash");
    for disk in ["honest", "failing"] {
        ends(0, scratch.path(), &format!("crash --forget --runs 20 --disk {disk}"));
    }
}

#[test]
fn a_service_with_personal_fields_keeps_every_promise_and_meets_a_forgetting() {
    let scratch = Scratch::new("forget-sim");
    let here = scratch.path();
    ends(0, here, "new service stock");
    let script = here.join("stock/services/stock.lua");
    let text = fs::read_to_string(&script).expect("is there") + "bus:personal(\"Added\", { \"count\" })\n";
    fs::write(script, text).expect("can be written");
    ends(0, &here.join("stock"), "sim --seeds 12 --without person-forgotten");
    let said = ends(1, &here.join("stock"), "sim --seeds 10 --no-shrink");
    assert!(said.contains("`count` is missing"), "its form refuses the placeholder: {said}");
}

#[test]
fn a_check_at_the_end_judges_a_forgetting_only_if_that_is_named() {
    const USERS: &str = r#"bus:register("users")
bus:personal("Joined", { "name" })
bus:add_rebuild_handler("Joined", function(_, key, _, data) redis:set(key, data) end)
bus:add_route("/users/{id}", POST, function(_, _, args) bus:send("Joined", args.id, true, nil, { name = "Ann" }) return HTTP_OK end)
bus:add_route("/users/{id}", GET, function(_, _, args) return HTTP_OK, redis:get(args.id) or { name = "Ann" } end)"#;
    const WORKLOAD: &str = r#"bus:actions({ service = "users", ids = { u = { 1, 2, 3, 4, 5, 6 } }, "POST /users/{u}", "GET /users/{u}" })
bus:at_the_end("shows_names", function(_, responses)
  for _, it in ipairs(responses) do assert(it.method ~= "GET" or it.status ~= 200 or it.body.name == "Ann") end
end)"#;
    let scratch = Scratch::new("forget-at-the-end");
    write(&scratch, "services/users.lua", USERS);
    write(&scratch, "workload.lua", WORKLOAD);
    assert!(ends(0, &scratch, "sim --seeds 10 --stats").contains("person-forgotten"));
    assert!(ends(1, &scratch, "sim --seeds 10 --no-shrink --faults person-forgotten").contains("VIOLATED shows_names"));
}

#[test]
#[cfg(target_os = "linux")]
fn a_program_on_the_bus_meets_forgettings() {
    use crate::support::{counts, trial::assert_prints};

    let Some(subject) = counts::Subject::in_python("forgotten") else { return };
    let personal = "service.personal(\"Asked\", [\"name\"])\nasyncio.run";
    subject.trial.write("counts.py", &counts::PYTHON.replace("asyncio.run", personal));
    let workload = counts::WORKLOAD.replace("source = \"test\"", "source = \"test\", data = { name = \"Ada\" }");
    let workload = workload.replace("n // 2 / 2", "n // 2 * 1.4");
    subject.trial.write("w.lua", &workload);
    assert_prints(&subject.simulated(&["--faults", "person-forgotten", "--stats"]), 0, &["person-forgotten"]);

    // While a sync hangs, the request is sent again and again, to a bus that is idle.
    let faults = r#"
bus:faults({
  { at = 2, lasting = 20, harm = { kind = "slow_disk", write_us = 0, sync_us = 3000000, stalls_permille = 0, stall_us = 0 } },
  { at = 2.1, lasting = 20, harm = { kind = "person_forgotten" } },
})"#;
    subject.trial.write("w.lua", &(workload + faults));
    assert_prints(&subject.simulated(&["--seeds", "2"]), 0, &["every property held in 2 seeds"]);
}

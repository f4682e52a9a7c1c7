//! Personal values under simulated faults.

use std::fs;

use super::ends;
use crate::support::Scratch;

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
#[cfg(target_os = "linux")]
fn a_program_on_the_bus_meets_forgettings() {
    use crate::support::{counts, trial::assert_prints};

    let Some(subject) = counts::Subject::in_python("forgotten") else { return };
    let personal = "service.personal(\"Asked\", [\"name\"])\nasyncio.run";
    subject.trial.write("counts.py", &counts::PYTHON.replace("asyncio.run", personal));
    let workload = counts::WORKLOAD.replace("source = \"test\"", "source = \"test\", data = { name = \"Ada\" }");
    subject.trial.write("w.lua", &workload.replace("n // 2 / 2", "n // 2 * 1.4"));
    assert_prints(&subject.simulated(&["--faults", "person-forgotten", "--stats"]), 0, &["person-forgotten"]);
}

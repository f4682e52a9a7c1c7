//! What would send old calls again says so first, and a simulated restore judges the keys that services set.

use std::fs;

use serde_json::json;

use crate::support::{Scratch, ends, process, run, stdout};

const BILLING: &str = r#"
bus:register("billing")
bus:outside("bank", { key_lifetime = 1e10 })
bus:add_event_listener("Ordered", function(_, key)
  bus:send("Billed", key, true, nil, {})
  bus:call("bank", key, { path = "/charges", answer = "Charged" })
end)
"#;

#[test]
fn forks_restores_and_imports_count_the_calls_that_they_may_repeat() {
    let scratch = Scratch::new("old-calls");
    fs::write(scratch.join("billing.lua"), BILLING).expect("is written");
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("listens");
    let outside = format!("bank=http://{}", silent.local_addr().expect("has one"));
    let bus = process::bus(&scratch);
    let billing = process::service(&scratch, &bus, "billing.lua", &["--outside", &outside]);
    bus.until("$service/billing.bank", |events| !events.is_empty());
    for key in ["ann", "bob", "cy"] {
        bus.publish("Ordered", &[key], &json!({}));
        bus.until(key, |events| events.len() == 3);
    }
    drop((billing, bus));

    assert!(!ends(0, &scratch, "fork bus.db quiet.db --at bob@1").contains("warning"));
    for command in ["fork bus.db fork.db --at bob@1 --redeliver", "restore fork.db --db bus.db"] {
        let said = ends(0, &scratch, command);
        assert!(said.contains("no response to 1 call (up to") && said.contains("lacks 2 calls (up to"), "{said}");
    }
    let said = ends(0, &scratch, "restore fork.db --db new.db");
    assert!(said.contains("old, by its last event") && said.contains("may have outlived"), "{said}");
    let said = ends(0, &scratch, "restore --lost bus.db.before-restore --db bus.db --redeliver");
    assert!(
        said.contains("no response to 3 calls") && said.contains("2 of Billed") && !said.contains("lacks"),
        "{said}"
    );

    let other = Scratch::new("old-calls-imported");
    fs::write(other.join("log.jsonl"), stdout(&run(&scratch, &["events", "--db", "bus.db", "--json"])))
        .expect("is written");
    let bus = process::bus(&other);
    assert!(ends(0, &other, &format!("publish log.jsonl --bus {}", bus.url)).contains("the export has 3 calls (up to"));
}

#[test]
fn an_invoice_number_as_key_fails_a_restore_and_member_and_month_pass() {
    let (scratch, billing) = (Scratch::new("own-keys"), include_str!("../released/invoices/services/billing.lua"));
    let billing = billing.replace(r#"outside("bank")"#, r#"outside("bank", { key_lifetime = 1e10 })"#);
    let script = scratch.join("services/billing.lua");
    fs::create_dir(scratch.join("services")).expect("is made");
    fs::write(&script, &billing).expect("is written");
    fs::write(scratch.join("workload.lua"), include_str!("../released/invoices/workload.lua")).expect("is written");
    let campaign = "sim --profile restore -j1 --seed 1 --seeds 4 --no-shrink";
    assert!(ends(1, &scratch, campaign).contains("under the service's own key INV-"));
    fs::write(&script, billing.replace("key = invoice", "key = member .. '/2027-01'")).expect("is written");
    ends(0, &scratch, campaign);
}

//! New code on a recorded log.

use std::fs;

use dacapo_bank::accounts::Accounts;
use dacapo_sim::Rehearsal;
use serde_json::json;

use super::{bank_in, decisions, has, objects, open_account, pages};
use crate::support::{
    Scratch, prints,
    process::{bus, service},
};

#[test]
fn the_same_code_decides_the_same_and_a_changed_limit_shows_exactly_where_it_counts() {
    let scratch = Scratch::new("past-rehearsal");
    let (directory, bus, store) = (scratch.path(), bus(scratch.path()), scratch.path().join("bus.db"));
    bank_in(&directory.join("same"), ("", ""));
    bank_in(&directory.join("limit"), ("if balance < 0 or", "if balance <= 0 or"));
    bank_in(&directory.join("fee"), ("why = \"transfer\",", "why = \"transfer\", fee = 3,"));
    let rehearse = |folder: &str| format!("rehearse {folder}/accounts.lua --db bus.db");
    has(&prints(3, directory, &rehearse("same")), "has decided nothing");
    let accounts = service(directory, &bus, "same/accounts.lua", &[]);
    open_account(&bus, "1");
    open_account(&bus, "2");
    for pence in [-400, -999_900, -600, 50, -49, -1, -1, 300, -300, 80_i64] {
        let path = if pence < 0 { "/accounts/1/withdraw" } else { "/accounts/1/deposit" };
        accounts.ask("POST", path, &json!({"pence": pence.abs()}).to_string());
    }
    let transfers = ["trans-1", "trans-2", "trans-3"];
    bus.publish("PendingTransaction", &transfers, &json!({"from": "1", "to": "2", "pence": 30}));
    for key in transfers {
        bus.until(key, |events| events.len() == 2);
    }
    drop((accounts, bus));
    let bytes = || ["bus.db", "bus.db-wal"].map(|file| fs::read(directory.join(file)).ok());
    let before = bytes();

    has(
        &prints(0, directory, &rehearse("same")),
        &format!("0 differences in {} decisions", decisions(&store, "accounts")),
    );
    let mut records = objects(directory, "events --requests --db bus.db type:RequestAnswered", 0);
    records.retain(|record| record["data"]["body"].as_str().is_some_and(|body| body.contains(r#""balance":0"#)));
    let emptied: Vec<_> = records.iter().map(|record| &record["position"]).collect();
    let found = objects(directory, &rehearse("limit"), 5).remove(0);
    assert_eq!((emptied.len(), &found["different"]), (3, &json!(3)));
    assert_eq!(found["findings"][1]["what"], "POST /accounts/{id}/withdraw: status 200 → 409");
    assert_eq!(found["findings"][1]["positions"], json!(emptied));
    prints(0, directory, &format!("{} --since {}", rehearse("limit"), emptied[2]));

    let accepting = rehearse("fee") + " --accept wanted.txt";
    has(&prints(5, directory, &accepting), "2 ConfirmedDebit: fee none → 3, first at ");
    prints(0, directory, &accepting);
    let edited = "\u{feff}  1,204 ConfirmedDebit: fee none -> 3, first at 9\r\nConfirmedCredit: fee none -> 4\r\n";
    fs::write(directory.join("wanted.txt"), edited).expect("can be written");
    let findings = objects(directory, &accepting, 5).remove(0)["findings"].take();
    assert_eq!([&findings[0]["what"], &findings[1]["verdict"]], ["ConfirmedCredit: fee none → 3", "same"]);

    // The bank in Rust words a refusal otherwise.
    let rust = Rehearsal::of(Accounts).on(&store);
    assert!(std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| rust.check())).is_err());
    assert_eq!(rust.accept("the answer to POST /accounts/{id}/withdraw: error differs").check().accepted, 2);

    let [events, rehearsal] = pages(directory, "limit", ["/events", "/rehearsal/accounts"]);
    has(&events, "POST /accounts/1/withdraw 999900 → 409");
    has(&rehearsal, "status 200 → 409");
    assert!(bytes() == before, "the store is only read");
}

#[test]
fn of_answers_that_the_first_release_kept_nobody_can_judge() {
    let scratch = Scratch::new("past-released");
    for ending in ["", "-wal"] {
        let released = format!("{}/tests/suite/released/dd4c435/demo.store{ending}", env!("CARGO_MANIFEST_DIR"));
        fs::copy(released, scratch.path().join(format!("old.db{ending}"))).expect("can be copied");
    }
    has(&prints(3, scratch.path(), "rehearse bank:accounts --store old.db"), "the request is not on record");
}

#[test]
fn timers_counters_and_queries_are_rehearsed() {
    const TICKETS: &str = r#"
bus:register("tickets")
bus:add_route("/tickets", POST, function()
  bus:send("Drawn", "tickets", true, nil, { number = redis:incr("next"), before = #bus:query("tickets") })
  return HTTP_OK
end)
bus:every(3600, "hourly", function() bus:send("Struck", "clock", true, nil, { at = os.time() }) end)
"#;
    let scratch = Scratch::new("past-timers");
    let (directory, bus) = (scratch.path(), bus(scratch.path()));
    let changed = TICKETS.replace("os.time()", "os.time() + 1").replace("\"/tickets\"", "\"/numbers\"");
    fs::write(directory.join("changed.lua"), changed).expect("can be written");
    fs::write(directory.join("tickets.lua"), TICKETS).expect("can be written");
    let tickets = service(directory, &bus, "tickets.lua", &[]);
    for _ in 0..3 {
        assert_eq!(tickets.ask("POST", "/tickets", "").0, 200);
    }
    bus.until("clock", |events| !events.is_empty());
    prints(0, directory, "rehearse tickets.lua --db bus.db");
    let changed = prints(5, directory, "rehearse changed.lua --db bus.db");
    has(&changed, "3 POST /tickets: no longer exists");
    has(&changed, "Struck: at ");
}

#[test]
fn a_user_of_another_language_learns_what_state_and_rehearse_take() {
    let scratch = Scratch::new("past-python");
    for line in ["rehearse service.py", "state k --service service.py", "state k --service orders"] {
        has(&prints(2, scratch.path(), line), "Python");
    }
}

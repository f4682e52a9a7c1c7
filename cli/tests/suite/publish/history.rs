//! Imported history keeps its dates and its causes.

use std::fs;

use serde_json::{Value, json};

use super::{assert_is_quiet, assert_says, publish, publish_lines};
use crate::support::{Scratch, code, process::bus, run, stderr, stdout};

/// Until 2022 the amounts were in pounds.
const ACCOUNTS: &str = r#"
bus:register("accounts")
bus:add_form("Deposited", function(data, timestamp, happened)
  assert(timestamp > happened)
  return { pence = happened < 1640995200000 and data * 100 or data }
end)
bus:add_rebuild_handler("Deposited", function(_, key, _, data, timestamp, happened)
  assert(timestamp // 1000 == os.time())
  local account = redis:get(key) or { pence = 0, since = happened }
  account.pence = account.pence + data.pence
  redis:set(key, account)
end)"#;

#[test]
fn forms_handlers_states_and_filters_see_when_an_imported_event_happened() {
    let scratch = Scratch::new("publish-dates");
    let bus = bus(scratch.path());
    fs::write(scratch.join("accounts.lua"), ACCOUNTS).expect("can be written");
    // The history is ordered by key, not by time.
    let lines = [("a", 5, 2021), ("a", 250, 2023), ("b", 7, 2021), ("b", 1, 2024)].map(|(key, amount, year)| {
        json!({ "type": "Deposited", "key": key, "data": amount, "time": format!("{year}-03-01") }).to_string()
    });
    assert_is_quiet(&publish_lines(&scratch, &bus, &lines.join("\n")));
    let printed = |line: &str| {
        let output = run(scratch.path(), &line.split(' ').chain(["--db", "bus.db", "--json"]).collect::<Vec<_>>());
        assert!(output.status.success(), "{output:?}");
        stdout(&output).lines().map(|line| serde_json::from_str(line).expect("is JSON")).collect::<Vec<Value>>()
    };
    for (key, at, pence) in [("a", "now", 750), ("a", "2022-01-01", 500), ("b", "2022-01-01", 700)] {
        let state = &printed(&format!("state {key} --service accounts.lua --at {at}"))[0]["state"];
        assert_eq!(*state, json!({ "pence": pence, "since": 1_614_556_800_000_u64 }), "{key} at {at}");
    }
    let amounts: Value =
        printed("events after:2022-01-01 before:2024-01-01").iter().map(|it| it["data"].clone()).collect();
    assert_eq!(amounts, json!([250]));
}

#[test]
fn a_cause_that_is_no_earlier_event_is_kept_in_an_attribute() {
    let scratch = Scratch::new("publish-causes");
    let bus = bus(scratch.path());
    let lines = [("a", "command-1"), ("b", "a"), ("c", "d"), ("d", "command-2")]
        .map(|(id, cause)| json!({ "type": "T", "key": "k", "id": id, "causation": cause }).to_string())
        .join("\n");
    assert_says(&publish_lines(&scratch, &bus, &lines), 0, &["4 new events", "line 1: its cause command-1"]);
    assert_says(&publish_lines(&scratch, &bus, &lines), 0, &["0 new events, 4 in the log already"]);
    assert!(!publish_lines(&scratch, &bus, &lines).1.contains("its cause"), "only a new event gets the warning");
    assert_says(&publish(&scratch, &bus, &["--type", "Z", "--key", "z", "--id", "z1"]), 0, &["1 new event"]);
    let conflict = r#"{"type":"Z","key":"z","id":"z1","causation":"a"}"#;
    assert_says(&publish_lines(&scratch, &bus, conflict), 2, &["another causation"]);
    let links = |event: &Value| json!([event["correlation"], event["causation"], event["attributes"]["outsidecause"]]);
    assert_eq!(
        bus.events("k").iter().map(links).collect::<Value>(),
        json!([["a", null, "command-1"], ["a", "a", null], ["c", null, "d"], ["d", null, "command-2"]])
    );
}

const TOTAL: &str = r#"
bus:register("totals")
bus:add_rebuild_handler("Dep", function(_, key, _, data)
  redis:set(key, (redis:get(key) or 0) + data.amount)
  redis:set("total", (redis:get("total") or 0) + data.amount)
end)"#;

#[test]
fn a_state_at_a_time_passes_over_other_events_and_is_refused_if_no_position_has_it() {
    let scratch = Scratch::new("publish-gathered");
    let bus = bus(scratch.path());
    fs::write(scratch.join("total.lua"), TOTAL).expect("can be written");
    let import = |lines: &[(&str, u32, &str)]| {
        let line = |&(key, amount, time): &(&str, u32, &str)| {
            json!({ "type": "Dep", "key": key, "data": { "amount": amount }, "time": time }).to_string()
        };
        assert_says(&publish_lines(&scratch, &bus, &lines.iter().map(line).collect::<Vec<_>>().join("\n")), 0, &[]);
    };
    let state = |key: &str| {
        run(scratch.path(), &["state", key, "--service", "total.lua", "--db", "bus.db", "--at", "2022-01-01"])
    };
    assert_eq!(code(&run(scratch.path(), &["personal", "Dep", "name", "--bus", &bus.url])), 0);
    assert_says(&publish(&scratch, &bus, &["--type", "Live", "--key", "a"]), 0, &["1 new event"]);
    import(&[("a", 1, "2021-03-01"), ("b", 20, "2021-06-01"), ("a", 300, "2023-03-01")]);
    assert_eq!(stdout(&state("total")).lines().last().map(str::trim), Some("21"));

    import(&[("a", 4_000, "2021-09-01")]);
    for key in ["total", "a"] {
        let output = state(key);
        let said = stderr(&output).split_whitespace().collect::<Vec<_>>().join(" ");
        assert_says(&(code(&output), said), 2, &["happened by then", "name a position"]);
    }
    assert_eq!(stdout(&state("b")).lines().last().map(str::trim), Some("20"));
}

//! Old forms are read, or their key stops.

use std::fs;

use serde_json::json;

use super::{bank_in, has, objects, open_account, pages, sql};
use crate::support::{
    Scratch, prints,
    process::{impatient_bus, service},
};

const OLDER: &str = r#"check.forms({ ConfirmedDebit = function(data)
  if data.pounds then data.pence = data.pounds * 100 end
  data.why = data.why or "withdrawal"
  return data
end })"#;

#[test]
fn three_forms_of_a_debit_are_refused_without_their_function_and_summed_with_it() {
    let scratch = Scratch::new("past-forms");
    let (directory, bus) = (scratch.path(), impatient_bus(scratch.path()));
    bank_in(&directory.join("strict"), ("", ""));
    bank_in(&directory.join("older"), ("check.forms({})", OLDER));
    open_account(&bus, "1");
    for debit in
        [json!({"why": "withdrawal", "pence": 7}), json!({"pence": 400}), json!({"pounds": 2}), json!({"pence": 30})]
    {
        bus.publish("ConfirmedDebit", &["acc-1"], &debit);
    }
    open_account(&bus, "2");
    let forms = objects(directory, "events --db bus.db --forms type:ConfirmedDebit", 0);
    let forms: Vec<_> = forms.iter().map(|form| json!([form["fields"], form["count"], form["first"]])).collect();
    assert_eq!(
        json!(forms),
        json!([[["pence: number", "why: text"], 1, 3], [["pence: number"], 2, 4], [["pounds: number"], 1, 5]])
    );

    let refusal = "ConfirmedDebit at 4 cannot be read by accounts: `why` is missing; add its older form";
    for code in ["bank:accounts", "strict/accounts.lua"] {
        let mut accounts = service(directory, &bus, code, &[]);
        assert_eq!(accounts.ask("GET", "/accounts/1", ""), (500, json!({ "error": refusal })), "{code}");
        assert_eq!(accounts.ask_once("w", "POST", "/accounts/1/withdraw", r#"{"pence": 900}"#).0, 500);
        assert_eq!(accounts.ask("GET", "/accounts/2", "").1["balance"], 1000, "other keys go on");
        has(&bus.parked("accounts"), refusal);
        let state = format!("state acc-1 --db bus.db --service {code}");
        has(&prints(2, directory, &state), refusal);
        has(&prints(0, directory, &format!("{state} --at v3 --changes")), "balance 1000 → 993");
        accounts.running.end();
    }
    let [stopped, before, wrong, forms] = pages(
        directory,
        "strict",
        ["/key/acc-1", "/key/acc-1?at=v3", "/key/acc-1?at=%3Cb%3E", "/forms/ConfirmedDebit"],
    );
    has(&stopped, refusal);
    has(&before, "balance 1000 → 993");
    let (state, rows) = before.split_once("id=\"history\"").expect("has its events");
    assert!(!state.contains(refusal) && !rows.contains("stopped in") && rows.contains("parked in accounts"));
    has(&wrong, "&lt;b&gt;&quot; is not a moment");
    has(&forms, "pounds: number");

    let sum = "SELECT sum(iif(type = 'ConfirmedDebit', -1, 1) * coalesce(data ->> 'pence', 100 * (data ->> 'pounds'))) \
               FROM log WHERE key = 'acc-1'";
    let accounts = service(directory, &bus, "older/accounts.lua", &[]);
    assert_eq!(accounts.ask("GET", "/accounts/1", "").1["balance"], sql(&directory.join("bus.db"), sum)[0]);
}

#[test]
fn a_skip_on_record_lets_the_key_go_on_at_every_instance() {
    let scratch = Scratch::new("past-skip");
    let (directory, bus) = (scratch.path(), impatient_bus(scratch.path()));
    open_account(&bus, "1");
    bus.publish("ConfirmedDebit", &["acc-1"], &json!({"pence": 400}));
    bus.publish("ConfirmedDebit", &["acc-1"], &json!({"pence": 1, "why": "withdrawal"}));
    let first = service(directory, &bus, "bank:accounts", &[]);
    bus.parked("accounts");
    assert_eq!(first.ask("GET", "/accounts/1", "").0, 500);
    prints(0, directory, &format!("skip accounts acc-1 --bus {}", bus.url));
    for instance in [first, service(directory, &bus, "bank:accounts", &["--instance", "later"])] {
        assert_eq!(instance.ask("GET", "/accounts/1", "").1["balance"], 999);
    }
    has(&prints(0, directory, "state acc-1 --db bus.db --service bank:accounts"), "\"balance\": 999");
}

const SUMS: &str = r#"
bus:register("sums")
bus:add_rebuild_handler("Moved", function(_, key, _, data)
  for _, name in ipairs({ key, "total" }) do redis:set(name, (redis:get(name) or 0) + (data.n or 0)) end
end)
bus:add_event_listener("Moved", function(_, key, _, data) bus:send("Seen", "seen", true, nil, { n = data.n }) end)
bus:add_route("/value/{name}", GET, function(_, _, args) return HTTP_OK, { redis:get(args.name) } end)
bus:add_route("/first/{key}", GET, function(_, _, args) return HTTP_OK, bus:query(args.key)[1].data end)
"#;

const FORM: &str = r#"
local calls = 0
bus:add_form("Moved", function(data)
  calls = calls + 1
  if not data.n then return nil, "`n` is missing" end
  return { n = data.n * 10 }
end)
bus:add_route("/calls", GET, function() return HTTP_OK, { calls } end)
"#;

#[test]
fn a_form_runs_once_before_fold_handler_view_and_query() {
    let scratch = Scratch::new("past-once");
    let (directory, bus) = (scratch.path(), impatient_bus(scratch.path()));
    fs::write(directory.join("sums.lua"), [SUMS, FORM].concat()).expect("can be written");
    bus.publish("Moved", &["a", "b"], &json!({"n": 1}));
    let mut sums = service(directory, &bus, "sums.lua", &[]);
    assert_eq!(bus.until("seen", |seen| seen.len() == 2)[0]["data"], json!({"n": 10}));
    let values = ["/value/a", "/value/total", "/first/a", "/calls"].map(|path| sums.ask("GET", path, "").1);
    assert_eq!(json!(values), json!([[10], [20], {"n": 10}, [2]]));
    assert_eq!(objects(directory, "state total --db bus.db --service sums.lua --at a@1", 0)[0]["state"], 10);
    sums.running.end();
    let sums = service(directory, &bus, "sums.lua", &[]);
    let values = ["/value/total", "/calls"].map(|path| sums.ask("GET", path, "").1);
    assert_eq!(json!(values), json!([[20], [0]]), "the saved state is still that of this log");
}

#[test]
fn what_a_lenient_release_has_completed_is_skipped_by_its_position() {
    let scratch = Scratch::new("past-completed");
    let (directory, bus) = (scratch.path(), impatient_bus(scratch.path()));
    let start = |script: &str| {
        fs::write(directory.join("sums.lua"), script).expect("can be written");
        service(directory, &bus, "sums.lua", &[])
    };
    bus.publish("Moved", &["a"], &json!({"m": 1}));
    let mut lenient = start(SUMS);
    bus.until("seen", |seen| seen.len() == 1);
    lenient.running.end();
    let mut strict = start(&[SUMS, FORM].concat());
    bus.publish("Moved", &["a"], &json!({"n": 2}));
    has(&bus.parked("sums"), "--unreadable 1");
    strict.running.end();
    let strict = start(&[SUMS, FORM].concat());
    for path in ["/value/a", "/value/total", "/first/a"] {
        has(&strict.ask("GET", path, "").1.to_string(), "Moved at 1 cannot be read by sums");
    }
    let administer = |line: &str, exit| prints(exit, directory, &format!("{line} --bus {}", bus.url));
    has(&administer("skip sums b --unreadable 1", 2), "b has no event at position 1");
    administer("skip sums a --unreadable 1", 0);
    administer("retry sums --all", 0);
    bus.until("seen", |seen| seen.len() == 2);
    assert_eq!(strict.ask("GET", "/value/total", "").1, json!([20]));
}

#[test]
fn a_view_that_lacks_an_event_is_not_served() {
    let scratch = Scratch::new("past-view");
    let (directory, bus) = (scratch.path(), impatient_bus(scratch.path()));
    bus.publish("UserCreated", &["user-ann"], &json!({"name": "Ann"}));
    bus.publish("AccountCreated", &["acc-1"], &json!({"user": "ann", "account": "1"}));
    let users = service(directory, &bus, "bank:users", &[]);
    has(&users.ask("GET", "/users/ann/accounts", "").1.to_string(), "AccountCreated at 2 cannot be read by users");
    assert_eq!(users.ask("GET", "/users/ann", "").0, 200);
    prints(0, directory, &format!("skip users acc-1 --unreadable 2 --bus {}", bus.url));
    assert_eq!(users.ask("GET", "/users/ann/accounts", "").0, 200);
}

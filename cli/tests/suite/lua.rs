//! `dacapo service`, `new` and `sim --services`, as somebody with a script uses them.

mod calls;
mod language;
mod numbers;
mod old;
mod recipes;
mod redis;
mod releases;
mod routes;

use std::{fs, path::Path, thread, time::Duration};

use serde_json::json;

use crate::support::{
    Running, Scratch, code, dacapo, prints,
    process::{bus, service},
    run, stderr, stdout,
};

/// Written from the table of the manual alone, with amounts that are floats.
const PURSES: &str = r#"
bus:register("purses")

local function moved(event_type, key, correlation, data, timestamp)
  local purse = redis:get(key) or { balance = 0.0 }
  purse.balance = purse.balance + data.amount
  redis:set(key, purse)
  redis:incr("moves")
end

bus:add_event_listener("Moved", moved)
bus:add_rebuild_handler("Moved", moved)

bus:add_route("/purse/{id}", "POST", function(method, route, args, data)
  local purse = redis:get(args.id) or { balance = 0.0 }
  if purse.balance + data.amount < 0 then
    return HTTP_BAD_REQUEST, { error = "not enough", balance = purse.balance }
  end
  bus:send("Moved", args.id, false, nil, { amount = data.amount })
  return HTTP_CREATED, { moved = data.amount }
end)

bus:add_route("/purse/{id}", "GET", function(method, route, args, data)
  local purse = redis:get(args.id)
  if purse == nil then return HTTP_NOT_FOUND end
  return HTTP_OK, { balance = purse.balance, moves = redis:get("moves"), keys = redis:keys("*") }
end)
"#;

#[test]
fn an_old_script_with_floats_runs_on_the_bus_and_outlives_its_process_and_its_state() {
    let scratch = Scratch::new("lua-service");
    let directory = scratch.path();
    fs::write(directory.join("purses.lua"), PURSES).expect("can be written");
    let bus = bus(directory);
    let mut one = service(directory, &bus, "purses.lua", &[]);
    let two = service(directory, &bus, "purses.lua", &["--instance", "purses-2", "--state", "memory"]);
    assert_eq!(one.ask("POST", "/purse/ann", r#"{"amount": 10.5}"#), (201, json!({"moved": 10.5})));
    assert_eq!(two.ask("POST", "/purse/ann", r#"{"amount": -4.25}"#).0, 201);
    assert_eq!(
        two.ask("POST", "/purse/ann", r#"{"amount": -7}"#),
        (400, json!({"error": "not enough", "balance": 6.25}))
    );
    assert_eq!(one.ask("POST", "/purse/bob", r#"{"amount": 1}"#).0, 201);
    assert_eq!(one.ask("POST", "/purse/bob", "{").0, 400);
    assert_eq!(one.ask("GET", "/purse/eve", "").0, 404);
    let expected = json!({"balance": 6.25, "moves": 3, "keys": ["ann", "bob", "moves"]});
    for instance in [&one, &two] {
        instance.until("GET", "/purse/ann", |_, body| *body == expected);
    }
    one.running.kill();
    let mut one = service(directory, &bus, "purses.lua", &[]);
    one.until("GET", "/purse/ann", |_, body| *body == expected);
    one.running.kill();
    for file in fs::read_dir(directory).expect("is there").flatten() {
        if file.file_name().to_string_lossy().contains(".state.db") {
            fs::remove_file(file.path()).expect("can be removed");
        }
    }
    let one = service(directory, &bus, "purses.lua", &[]);
    one.until("GET", "/purse/ann", |_, body| *body == expected);
}

#[test]
fn a_script_that_is_saved_again_takes_its_own_place() {
    let scratch = Scratch::new("lua-reload");
    let directory = scratch.path();
    let file = directory.join("purses.lua");
    fs::write(&file, PURSES).expect("can be written");
    let bus = bus(directory);
    let one = service(directory, &bus, "purses.lua", &[]);
    assert_eq!(one.ask("POST", "/purse/ann", r#"{"amount": 10}"#).0, 201);
    fs::write(&file, PURSES.replace("+ data.amount\n", "+ 2 * data.amount\n")).expect("can be written");
    one.until("GET", "/purse/ann", |_, body| body["balance"] == json!(20.0));
    // One that does not load leaves the running one alone.
    fs::write(&file, "this is no Lua").expect("can be written");
    thread::park_timeout(Duration::from_millis(700));
    one.until("GET", "/purse/ann", |_, body| body["balance"] == json!(20.0));
}

#[test]
fn the_log_says_what_goes_wrong_with_a_running_script() {
    const GREETER: &str = "bus:register('greeter')
bus:add_event_listener('GuestCame', function(event_type, key, correlation, data)
  local text = 'Welcome, ' .. data.name
end)";
    let scratch = Scratch::new("lua-log");
    let directory = scratch.path();
    let (file, log) = (directory.join("greeter.lua"), directory.join("log"));
    fs::write(&file, GREETER).expect("can be written");
    let bus = bus(directory);
    let to_log = fs::File::create(&log).expect("can be created");
    let _service = Running::of(dacapo(directory).args(["service", "greeter.lua", "--bus", &bus.url]).stderr(to_log));
    let says = |words: &str| {
        for _ in 0..1_200 {
            if fs::read_to_string(&log).is_ok_and(|text| text.lines().any(|line| line.contains(words))) {
                return;
            }
            thread::park_timeout(Duration::from_millis(25));
        }
        panic!("{words}: {:?}", fs::read_to_string(&log));
    };
    says("connected to the bus");
    let event = json!([{"id": "e-1", "type": "GuestCame", "key": "ann", "source": "door", "data": {}}]).to_string();
    assert_eq!(bus.ask("POST", "/v1/events", &event).0, 200);
    says("greeter.lua:3: attempt to concatenate a nil value (field 'name')");
    says(r#"event_type="GuestCame" key="ann""#);
    // As an editor saves it that does not know UTF-8.
    fs::write(&file, [GREETER.as_bytes(), b" -- caf\xe9"].concat()).expect("can be written");
    says("the script cannot be read any more; the old version continues");
    fs::write(&file, GREETER.replace("greeter", "doorman")).expect("can be written");
    says("the script registers as doorman now, and no longer as greeter");
}

#[test]
fn nectar_joins_the_running_bank_and_counts_from_the_beginning_of_the_log() {
    let scratch = Scratch::new("lua-nectar");
    let directory = scratch.path();
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("../bank/lua");
    let script = |name: &str| scripts.join(name).display().to_string();
    let bus = bus(directory);
    let memory = ["--state", "memory"];
    let users = service(directory, &bus, &script("users.lua"), &memory);
    let accounts = service(directory, &bus, &script("accounts.lua"), &memory);
    let transactions = service(directory, &bus, &script("transactions.lua"), &memory);
    assert_eq!(users.ask("POST", "/users", r#"{"id": "ann", "name": "Ann"}"#).0, 201);
    assert_eq!(users.ask("POST", "/users", r#"{"id": "ben", "name": "Ben"}"#).0, 201);
    for (user, account) in [("ann", "ann-1"), ("ann", "ann-2"), ("ben", "ben-1")] {
        assert_eq!(
            users.ask("POST", &format!("/users/{user}/accounts"), &json!({"account": account}).to_string()).0,
            202
        );
        accounts.until("GET", &format!("/accounts/{account}"), |status, _| status == 200);
    }
    assert_eq!(accounts.ask("POST", "/accounts/ann-1/deposit", r#"{"pence": 70000}"#).0, 200);
    let pay = |id: &str, to: &str, pence: u64| {
        let order = json!({"id": id, "from": "ann-1", "to": to, "pence": pence});
        assert_eq!(transactions.ask("POST", "/transactions", &order.to_string()).0, 202);
        transactions.until("GET", &format!("/transactions/{id}"), |_, body| body["status"] == "accepted");
    };
    // Paying oneself earns nothing.
    pay("t0", "ann-2", 20_000);
    pay("t1", "ben-1", 10_000);
    // It comes when the bank is at work, and nobody is restarted for it.
    let nectar = service(directory, &bus, &script("nectar.lua"), &memory);
    nectar.until("GET", "/nectar/ann-1", |_, body| body["points"] == 1_000);
    pay("t2", "ben-1", 2_500);
    nectar.until("GET", "/nectar/ann-1", |_, body| body["points"] == 750);
    accounts.until("GET", "/accounts/ann-1", |_, body| body["balance"] == 50_000 - 10_000 - 2_500 + 250);
    pay("t3", "ben-1", 2_499);
    accounts.until("GET", "/accounts/ann-1", |_, body| body["balance"] == 35_251);
    assert_eq!(nectar.ask("GET", "/nectar/ann-1", "").1["points"], 750);
}

#[test]
fn a_newcomer_finds_the_first_bug() {
    let scratch = Scratch::new("lua-new");
    let directory = scratch.path();
    let made = run(directory, &["new", "service", "shop"]);
    assert_eq!(code(&made), 0, "{made:?}");
    let shop = directory.join("shop");
    let next = stdout(&made);
    let next = next.lines().last().expect("says what to do next").trim();
    assert_eq!(next, "dacapo sim");
    assert!(fs::read_to_string(shop.join("README.md")).expect("is written").contains(next));
    let simulated: Vec<&str> = next.split(' ').skip(1).chain(["-j1", "-n", "12", "--no-shrink"]).collect();
    let right = run(&shop, &simulated);
    assert_eq!(code(&right), 0, "{}{}", stdout(&right), stderr(&right));
    assert!(stdout(&right).contains("of 3 rules") && !stdout(&right).contains("unjudged"), "{}", stdout(&right));

    let script = shop.join("services/shop.lua");
    let text = fs::read_to_string(&script).expect("is there");
    let wrong = text.replace("redis:get(\"shelf-\" .. args.id) or", "redis:get_unguarded(\"shelf-\" .. args.id) or");
    assert_ne!(text, wrong, "the README says which place to change");
    fs::write(&script, wrong).expect("can be written");
    let found = run(&shop, &simulated);
    let said = stdout(&found);
    assert_eq!(code(&found), 1, "{said}{}", stderr(&found));
    for words in ["VIOLATED shelves", "invariants.lua:", "shop.lua:", "replay bug-"] {
        assert!(said.contains(words), "{words}: {said}");
    }
    let again = said.lines().find(|line| line.contains("replay ")).expect("says how to run it again");
    let arguments: Vec<&str> = again.split_whitespace().skip_while(|word| *word != "replay").collect();
    let replayed = run(&shop, &arguments);
    assert_eq!(code(&replayed), 1, "{again}: {replayed:?}");
    assert!(stdout(&replayed).contains("VIOLATED shelves"));

    assert_eq!(code(&run(directory, &["new", "service", "shop"])), 2, "it overwrites nothing");
}

#[test]
fn what_is_wrong_with_a_script_is_said_before_anything_runs() {
    let scratch = Scratch::new("lua-wrong");
    let directory = scratch.path();
    fs::write(directory.join("nameless.lua"), "bus:add_event_listener('T', print)").expect("can be written");
    let refused = run(directory, &["service", "nameless.lua"]);
    assert_eq!(code(&refused), 2);
    assert!(stderr(&refused).contains("nameless.lua never calls bus:register(name)"), "{refused:?}");
    fs::write(directory.join("workload.lua"), "bus:workload(function() return {} end)").expect("can be written");
    prints(2, directory, "sim --services . --workload workload.lua");
    let elsewhere = run(directory, &["replay", "1", "--scenario", "lua:services:workload.lua"]);
    assert_eq!(code(&elsewhere), 2, "{elsewhere:?}");
    assert!(stderr(&elsewhere).contains("go to where the saved plan was made"), "{elsewhere:?}");
}

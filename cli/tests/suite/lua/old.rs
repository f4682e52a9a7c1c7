//! Scripts of the old platform: a bank of four, its data generator, and which meaning a script gets.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use dacapo_core::digest::digest_of;
use dacapo_service::lua::{LuaService, LuaSettings, Script};
use serde_json::{Value, json};

use crate::support::{
    Running, Scratch, code,
    process::{Bus, Service, at_once, bus, connected, impatient_bus, service},
    run, stdout,
};

fn scripts() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/suite/lua/old_bank")
}

fn serviced(directory: &Path, bus: &Bus, name: &str) -> Service {
    let script = scripts().join(format!("{name}.lua")).display().to_string();
    connected(Running::start(directory, &["serviced", "-b", "127.0.0.1:0", "-s", &bus.url, &script]))
}

fn length(list: &Value) -> usize {
    list.as_array().map_or(0, Vec::len)
}

#[test]
fn a_data_generator_drives_the_old_bank_on_two_instances_of_each_service() {
    let scratch = Scratch::new("old-bank");
    let directory = scratch.path();
    let bus = bus(directory);
    let [users, mut accounts, transfers, points] =
        ["users", "accounts", "transfers", "points"].map(|name| [0, 1].map(|_| serviced(directory, &bus, name)));

    at_once(40, |n| {
        let (key, user) = (n.to_string(), format!("/users/u{n}"));
        assert_eq!(users[n % 2].ask_once(&key, "PUT", &user, "").0, 201);
        assert_eq!(users[1 - n % 2].ask("GET", &user, "").1, json!({"accounts": []}));
        assert_eq!(users[1 - n % 2].ask_once(&key, "POST", &format!("{user}/accounts"), "").0, 202);
    });
    let user = |n| users[0].until("GET", &format!("/users/u{n}"), |_, user| length(&user["accounts"]) == 1);
    let opened: BTreeSet<u64> = (0..40).filter_map(|n| user(n)["accounts"][0].as_u64()).collect();
    assert_eq!(opened, (1..=40).collect());

    let cash = |n: usize, account: u64, amount: f64| {
        let body = json!({"amount": amount}).to_string();
        accounts[n % 2].ask_once(&format!("{n}-{account}-{amount}"), "POST", &format!("/accounts/{account}"), &body).0
            == 202
    };
    let transfer = |n: usize, from: u64, to: u64, amount: f64| {
        let order = json!({"from": from, "to": to, "amount": amount}).to_string();
        let (_, ordered) = transfers[n % 2].ask_once(&format!("{n}-{from}"), "POST", "/transfers", &order);
        let path = format!("/transfers/{}", ordered["number"]);
        transfers[0].until("GET", &path, |_, steps| length(steps) == 3) == json!(["ordered", "success", "accepted"])
    };
    for account in 1..=6 {
        assert!(cash(0, account, 525.5));
        accounts[1].until("GET", &format!("/accounts/{account}"), |_, account| account["balance"] == 525.5);
    }
    let accepted = |answers: Vec<bool>| answers.into_iter().filter(|accepted| *accepted).count();
    assert_eq!(accepted(at_once(6, |n| transfer(n, 1, 3, 400.0))), 1);
    assert_eq!(accepted(at_once(6, |n| cash(n, 2, -400.0))), 1);
    points[1].until("GET", "/points/1", |_, points| *points == json!({"points": 40, "how": "live"}));

    let paid_in = at_once(24, |n| {
        let drawn = |what: u64, below: u64| digest_of(what, &n) % below;
        let (account, amount) = (3 + drawn(0, 4), drawn(1, 1_600) as f64 / 4.0);
        let signed = if n % 3 == 0 { amount } else { -amount };
        if n % 3 == 2 {
            transfer(n, account, 3 + drawn(2, 4), amount);
            return None;
        }
        cash(n, account, signed).then_some(signed)
    });
    accounts[0].running.kill();
    accounts[0] = serviced(directory, &bus, "accounts");
    let mut total = 0.0;
    for number in 1..=6 {
        let (path, booked) = (format!("/accounts/{number}"), bus.events(&format!("account-{number}")).len() - 1);
        let account = accounts[0].until("GET", &path, |_, account| length(&account["lines"]) == booked);
        assert_eq!(accounts[1].ask("GET", &path, "").1, account, "the log makes the same state again");
        let mut balance = 0.0;
        for line in account["lines"].as_array().expect("is a list") {
            balance += line["amount"].as_f64().expect("is a number");
            assert!(balance >= 0.0 && line["at"].to_string().len() == 10, "{account}");
        }
        assert_eq!(account["balance"], balance);
        total += balance;
    }
    assert_eq!(json!(total), json!(6.0 * 525.5 - 400.0 + paid_in.iter().flatten().sum::<f64>()));
    assert_eq!(bus.events("wish-7")[0]["correlation"], "7");
}

#[test]
fn rebuild_handlers_get_the_past_and_listeners_the_rest_once() {
    let scratch = Scratch::new("old-past");
    let directory = scratch.path();
    let bus = bus(directory);
    bus.publish("Decided", &["transfer-1"], &json!({"accepted": true, "from": 1, "amount": 50}));
    bus.publish("Earned", &["points-1", "points-2"], &json!({"points": 5}));
    let script = scripts().join("points.lua").display().to_string();
    let start = || service(directory, &bus, &script, &["--old", "--state", "sqlite:points.db"]);
    let mut points = start();
    assert_eq!(points.ask("GET", "/points/1", "").1, json!({"points": 5, "how": "past"}));
    points.running.end();
    bus.publish("Mistake", &["script/points"], &json!({}));
    bus.publish("Earned", &["points-1"], &json!({"points": 2}));
    let kept = start();

    let (link, log) = (directory.join("serviced"), directory.join("log"));
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_dacapo"), &link).expect("can be linked");
    let flags = ["-l", "info", "--bind", "localhost:0", "--server", &bus.url, &script];
    let new = connected(Running::of(Command::new(link).args(flags).stderr(fs::File::create(&log).expect("a file"))));
    for points in [kept, new] {
        points.until("GET", "/points/1", |_, points| *points == json!({"points": 7, "how": "live"}));
        assert_eq!(points.ask("GET", "/points/2", "").1, json!({"points": 5, "how": "past"}));
    }
    let log = fs::read_to_string(log).expect("is there");
    assert!(log.contains("points.lua: the old meaning holds, because it is run by serviced"), "{log}");
}

#[test]
fn debits_behind_their_requests_in_one_lane_do_not_overdraw_and_refusing_routes_write() {
    const PURSE: &str = "bus:register('purse')
redis:set('ann', { pence = 500, asked = 0 })
local function add(key, field, amount)
  local purse = redis:get(key)
  purse[field] = purse[field] + amount
  redis:set(key, purse)
  return purse
end
bus:add_event_listener('Asked', function(_, key, correlation)
  if add(key, 'asked', 1).pence >= 200 then bus:send('Paid', key, false, correlation + 0, {}) end
end)
bus:add_event_listener('Paid', function(_, key, _, data) add(key, 'pence', -200) assert(not data.poison) end)
bus:add_route('/{id}', 'GET', function(_, _, args) return 200, redis:get(args.id) end)
bus:add_route('/{id}', 'POST', function(_, uri) return 403, { uri, redis:incr('denied') } end)";
    let scratch = Scratch::new("old-lane");
    let directory = scratch.path();
    fs::write(directory.join("purse.lua"), PURSE).expect("can be written");
    let bus = impatient_bus(directory);
    let purse = service(directory, &bus, "purse.lua", &[]);
    bus.publish("Paid", &["ann"], &json!({"poison": true}));
    bus.publish("Asked", &["ann"; 6], &json!({}));
    bus.parked("purse");
    assert_eq!(purse.ask("GET", "/ann", "").1, json!({"pence": 500, "asked": 0}));
    assert_eq!(bus.ask("POST", "/v1/services/purse/lanes/ann/skip", "").0, 200);
    purse.until("GET", "/ann", |_, purse| *purse == json!({"pence": 100, "asked": 6}));
    assert_eq!(bus.events("ann").len(), 1 + 6 + 2);
    for number in [1, 2] {
        assert_eq!(purse.ask("POST", "/ann?a=1", "no JSON"), (403, json!(["/ann?a=1", number])));
    }
}

#[test]
fn a_script_is_old_only_if_it_says_so_or_would_fail() {
    let meaning = |top: &str, route: &str| {
        let text =
            format!("bus:register('s')\n{top}\nbus:add_route('/', 'POST', function(_, _, _, data)\n{route}\nend)");
        LuaService::load(&Script::of("s.lua", &text), &LuaSettings::default()).expect("loads").meaning().to_string()
    };
    let shared = "local function keep(does) if does then redis:set('k', {}) end end bus:add_rebuild_handler('T', keep)";
    for (top, route, why) in [
        ("-- dacapo: old", "", "the comment at s.lua:2"),
        ("", "if data.word == 'sesame' then redis:set('k', {}) end", "s.lua:4 writes state in a route"),
        ("function keep() redis:set('k', {}) end", "if data.n == 77 then keep() end", "s.lua:2 writes state"),
        (shared, "keep(data.n > 0)", "s.lua:2: a route or timer cannot write k"),
        ("", "bus:send('T', 'k' .. data.id, true, 7, {})", "s.lua:4: the correlation"),
        ("bus:add_event_listener('T', function(_, _, c) print(c % 2) end)", "", "calculates with a correlation"),
        ("bus:add_event_listener('T', print) bus:add_event_listener('T', print)", "", "has such a function already"),
        ("", "print(os.date())", "field 'date'"),
    ] {
        let said = meaning(top, route);
        assert!(said.starts_with("the old meaning") && said.contains(why), "{top} {route}: {said}");
    }
    for (top, route) in [
        ("local text = [[\n-- dacapo: old\n]]", "print('redis:set(k)') -- redis:set('k', {})"),
        (shared, "keep(false)"),
        ("", "pcall(function() redis:set('k', {}) end)"),
        ("", "bus:send('T', 'k', true, data.correlation, { redis:incr('n') })"),
        ("-- dacapo: today", "redis:set('k', {})"),
        ("", "bus:guard('k') redis:set('k', {})"),
        ("", "while true do end"),
    ] {
        assert!(meaning(top, route).starts_with("today's meaning"), "{top} {route}");
    }
}

#[test]
fn the_simulator_passes_the_old_bank_and_names_the_line_of_each_mistake() {
    let scratch = Scratch::new("old-sim");
    let directory = scratch.path();
    let simulated = |seeds: &str, right: &str, wrong: &str| {
        for file in fs::read_dir(scripts()).expect("is there").flatten() {
            let text = fs::read_to_string(file.path()).expect("can be read");
            fs::write(directory.join(file.file_name()), text.replace(right, wrong)).expect("can be written");
        }
        run(
            directory,
            &["sim", "--strict", "--services", ".", "--workload", "workload.lua", "-n", seeds, "--no-shrink"],
        )
    };
    let right = simulated("6", "", "");
    assert_eq!(code(&right), 0, "{right:?}");
    let mistakes = [
        ("from, false", "from, true", "no_overdraft", "sent at accounts.lua:31"),
        ("data.points, \"past\"", "-data.points, \"past\"", "rebuild_equals_live", "points.lua:9"),
        (
            "local number = redis:incr(\"transfers\")",
            "number = (number or 0) + 1",
            "handlers_are_transactions",
            "transfers.lua:7",
        ),
        (" or { points = 0 }", "", "handlers_do_not_fail", "points.lua:9"),
    ];
    for &(right, wrong, promise, line) in dacapo_testkit::repeats(&mistakes[..2], &mistakes) {
        let said = stdout(&simulated("30", right, wrong));
        assert!(said.contains(&format!("VIOLATED {promise}")) && said.contains(line), "{wrong}: {said}");
    }
}

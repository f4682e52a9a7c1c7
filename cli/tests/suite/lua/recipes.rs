//! The recipes of docs/guides/lua.md and docs/guides/timers.md, run as they stand there.

use std::{collections::BTreeSet, fs, path::Path};

use serde_json::json;

use crate::readme::pages::Page;
use crate::support::{
    Scratch, code, prints,
    process::{at_once, bus, impatient_bus, service},
    run, stdout,
};

/// The blocks of code below a heading.
fn recipe(heading: &str) -> Vec<String> {
    let page =
        fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/guides/lua.md")).expect("is there");
    let section = page.split("\n##").find(|section| section.starts_with(&format!("# {heading}\n"))).expect(heading);
    section.split("```").skip(1).step_by(2).filter_map(|block| Some(block.split_once('\n')?.1.to_owned())).collect()
}

fn save(directory: &Path, blocks: &[&str]) {
    fs::write(directory.join("s.lua"), blocks.concat()).expect("can be written");
}

#[test]
fn the_next_number_is_given_once_by_routes_and_listeners_of_all_instances() {
    let scratch = Scratch::new("recipe-number");
    let directory = scratch.path();
    save(directory, &[&recipe("Take the next number")[0]]);
    let bus = bus(directory);
    let start = |name| service(directory, &bus, "s.lua", &["--instance", name, "--state", "memory"]);
    let desks = ["one", "two"].map(start);
    let taken = at_once(10, |n| {
        bus.publish("Arrived", &[format!("guest-{n}")], &json!({}));
        desks[n % 2].ask_once(&n.to_string(), "POST", "/tickets", "").1
    });
    let given = bus.until("queue", |given| given.len() == 10);
    let all = taken.iter().chain(given.iter().map(|event| &event["data"]));
    assert_eq!(all.filter_map(|it| it["number"].as_u64()).collect::<BTreeSet<_>>(), (1..=20).collect());
    drop(desks);
    let desk = start("three");
    assert_eq!(desk.ask_once("4", "POST", "/tickets", "").1, taken[4]);
    assert_eq!(desk.ask("POST", "/tickets", "").1, json!({"number": 21}));
}

#[test]
fn an_empty_list_is_returned() {
    let scratch = Scratch::new("recipe-list");
    let directory = scratch.path();
    save(directory, &[&recipe("Return an empty list")[0]]);
    let bus = bus(directory);
    assert_eq!(service(directory, &bus, "s.lua", &[]).ask("GET", "/books", "").1, json!({"books": [], "next": null}));
}

#[test]
fn an_event_type_is_added_and_its_parked_key_retried_with_either_meaning() {
    for flags in [&[][..], &["--old"]] {
        let scratch = Scratch::new("recipe-type");
        let directory = scratch.path();
        let (first, added) = (&recipe("Take the next number")[0], &recipe("Add an event type")[0]);
        save(directory, &[first]);
        let bus = impatient_bus(directory);
        let desk = service(directory, &bus, "s.lua", flags);
        let release = |added: &str, path: &str| {
            save(directory, &[first, added, &format!("bus:add_route('{path}', GET, function() return 200 end)")]);
            desk.until("GET", path, |status, _| status == 200);
            desk.until("GET", "/health_check", |status, _| status == 200);
        };
        release(&added.replace("bus:send", "bus:sned"), "/wrong");
        bus.publish("Left", &["ann"], &json!({}));
        bus.parked("desk");
        release(added, "/right");
        let mut said = String::new();
        for command in recipe("Retry a parked key")[0].replace("http://127.0.0.1:7171", &bus.url).lines() {
            said += &stdout(&run(directory, &command.split(' ').skip(2).collect::<Vec<_>>()));
        }
        assert!(said.contains("sned"), "{said}");
        assert_eq!(bus.until("ann", |events| events.len() == 2)[1]["type"], "Thanked");
    }
}

#[test]
fn only_a_whole_amount_above_zero_is_taken() {
    let scratch = Scratch::new("recipe-amount");
    let directory = scratch.path();
    save(directory, &[&recipe("Guard a balance")[0]]);
    let bus = bus(directory);
    let till = service(directory, &bus, "s.lua", &[]);
    for body in [r#"{"pence":-500}"#, r#"{"pence":0}"#, r#"{"pence":0.5}"#, r#"{"pence":"1"}"#, "{}", ""] {
        assert_eq!(till.ask("POST", "/take/ann", body).0, 400, "{body}");
    }
    assert_eq!(till.ask("POST", "/take/ann", r#"{"pence":1}"#).0, 409);
}

#[test]
fn a_balance_is_guarded_unless_a_receipt_listener_sends_the_same_again() {
    const WORKLOAD: &str = "bus:publisher('bank')
bus:workload(function(customers)
  local list = { { event = { type = 'Moved', key = 'ann', data = { pence = 525 } } } }
  for place = 2, 7 do
    list[place] = { customer = place % customers, at = 1, service = 'till', path = '/take/ann', body = { pence = 400 } }
  end
  return list
end)
bus:invariant('one_debit', function(event) return event.type ~= 'Moved' or event.version <= 2 end)
bus:sometimes('a_debit', function(event) return event.type == 'Moved' and event.version == 2 end)";
    let scratch = Scratch::new("recipe-balance");
    let directory = scratch.path();
    fs::write(directory.join("w.lua"), WORKLOAD).expect("can be written");
    let receipts = recipe("Receipt listeners");
    let till = &recipe("Guard a balance")[0];
    let blind = receipts[0].replace("take(key, -data.pence)", "bus:send(event_type, key, false, correlation, data)");
    let heedless = blind.replace("then bus:send", "and redis:get(key) then bus:send");
    // The listener sends in its second line.
    let blamed = format!("sent at s.lua:{}", till.lines().count() + 2);
    for (receipt, exit, words) in
        [("", 0, "passed"), (&receipts[0], 0, "passed"), (&blind, 0, "passed"), (&heedless, 1, &blamed)]
    {
        save(directory, &[till, receipt]);
        let simulated =
            run(directory, &["sim", "--strict", "--services", ".", "--workload", "w.lua", "-n", "8", "--no-shrink"]);
        assert!(code(&simulated) == exit && stdout(&simulated).contains(words), "{receipt}: {simulated:?}");
    }
}

#[test]
fn a_member_is_renewed_each_month_until_they_leave() {
    const WORKLOAD: &str = r#"
bus:publisher("desk")
bus:workload(function()
  local function told(at, event_type, key) return { at = at, event = { type = event_type, key = key, data = {} } } end
  return { told(0, "Joined", "ann"), told(0, "Joined", "bob"), told(5, "Left", "bob") }
end)
for month = 1, 4 do bus:time_passes(2 * month, 30 * 86400) end
bus:at_the_end("renewed", function(events)
  local months = { ann = 0, bob = 0 }
  for _, event in ipairs(events) do
    if event.type == "Renewed" then months[event.key] = months[event.key] + 1 end
  end
  return months.ann == 4 and months.bob == 2, json.encode(months)
end)"#;
    let scratch = Scratch::new("recipe-renewals");
    let services = scratch.path().join("services");
    fs::create_dir(&services).expect("can be made");
    save(&services, &[&Page::of("docs/guides/timers.md").block("script").join("\n")]);
    fs::write(scratch.path().join("workload.lua"), WORKLOAD).expect("can be written");
    prints(0, scratch.path(), "sim --profile calm --seeds 1");
}

#[test]
fn a_simulation_warns_of_a_handler_that_keeps_losing_on_a_busy_key() {
    const SCRIPT: &str = r#"bus:register("billing")
bus:add_rebuild_handler("Cancelled", function(_, key) redis:set(key, { cancelled = true }) end)
bus:add_event_listener("RenewalDue", function(_, key)
  if redis:get(key) then return end
  bus:send("Renewed", "big", IMPLICIT, nil, {})
  bus:schedule("RenewalDue", key, {}, { after = 30 * 86400 })
end)"#;
    const WORKLOAD: &str = r#"bus:publisher("desk")
bus:workload(function()
  local function started(key) return { at = 1, event = { type = "Measured", key = key, data = { n = 1 } } } end
  return { started("meter-1"), started("meter-2") }
end)"#;
    const METER: &str = r#"bus:register("meter")
bus:add_event_listener("Measured", function(_, key, _, data)
  bus:send("Used", "big", true, nil, {})
  if data.n == 5 and key == "meter-1" then bus:send("RenewalDue", "DUE", true, nil, {}) end
  if data.n < 60 then bus:send("Measured", key, true, nil, { n = data.n + 1 }) end
end)"#;
    // The bus reserves the key of the handled event, so there the handler gets its turn.
    for (due, is_implicit, keeps_losing) in [("plan", true, false), ("plan", false, true), ("big", false, false)] {
        let scratch = Scratch::new("recipe-busy-key");
        let services = scratch.path().join("services");
        fs::create_dir(&services).expect("can be made");
        fs::write(services.join("meter.lua"), METER.replace("DUE", due)).expect("can be written");
        fs::write(services.join("billing.lua"), SCRIPT.replace("IMPLICIT", &is_implicit.to_string()))
            .expect("can be written");
        fs::write(scratch.path().join("workload.lua"), WORKLOAD).expect("can be written");
        let simulated = run(scratch.path(), &["sim", "--profile", "calm", "--seeds", "2"]);
        let warns = stdout(&simulated).contains("the handler of billing for RenewalDue met up to");
        assert_eq!((code(&simulated), warns), (0, keeps_losing), "{}", stdout(&simulated));
    }
}

//! Deadlines that pass by themselves, and runs that go on until their workflows rest.

#![cfg(target_os = "linux")]

use crate::support::trial::{Trial, assert_prints, printed};

const WORKLOAD: &str = r#"
local others = {}
bus:workload(function()
  local list = { table.unpack(others) }
  for n = 1, 8 do list[#list + 1] = { at = (n + 1) // 2 / 2, customer = n % 2, service = "shop", path = "/orders/" .. n } end
  return list
end)
bus:invariant("nothing_is_lost", function(event) return event.type ~= "Lost" end)
"#;

const SHOP: &str = r#"
bus:register("shop")
bus:add_route("/orders/{id}", POST, function(_, _, args)
  bus:send("Placed", "order-" .. args.id, false, nil, {})
  return HTTP_CREATED
end)
"#;

const EXPIRES: &str = r#"
bus:add_event_listener("Placed", function(_, key) bus:schedule("Due", key, {}, { after = 900 }) end)
bus:add_event_listener("Due", function(_, key) bus:send("Lost", key, false, nil, {}) end)"#;

const CALM: [&str; 2] = ["--profile", "calm"];

fn simulated(service: &str, workload: &str, flags: &[&str]) -> (i32, String) {
    let trial = Trial::of("deadlines");
    trial.write("services/shop.lua", &[SHOP, service].concat());
    trial.write("w.lua", &[WORKLOAD, workload].concat());
    let own = ["sim", "--services", "services", "--workload", "w.lua", "--lasting", "3s", "-n1", "-j1", "--no-shrink"];
    printed(&trial, &[&own[..], flags].concat())
}

fn waiting(what: &str) -> String {
    let harm =
        format!("kind = 'deadline_passes', waits = {what}, share_permille = 1000, lag_us = 300000, deadlines = 1");
    format!("bus:faults({{ {{ at = 0, lasting = 4, harm = {{ {harm} }} }} }})\n")
}

#[test]
fn a_timer_of_a_month_overtakes_its_reply_on_every_engine() {
    let service = r#"
bus:add_rebuild_handler("Expired", function(_, key) redis:set(key, "expired") end)
bus:add_event_listener("Placed", function(_, key)
  bus:schedule("Due", key, {}, { after = 30 * 86400 })
  bus:send("Charged", "card-of-" .. key, false, nil, { order = key })
end)
bus:add_event_listener("Due", function(_, key) bus:send("Expired", key, false, nil, {}) end)
bus:add_event_listener("Charged", function(_, _, _, data)
  bus:send(redis:get(data.order) and "Lost" or "Paid", data.order, false, nil, {})
end)"#;
    for engine in ["event", "stack", "turmoil"] {
        let found = simulated(service, &waiting("'key'"), &["--profile", "calm", "--engine", engine]);
        assert_prints(&found, 1, &["VIOLATED nothing_is_lost", "ahead by 30 days"]);
    }
}

#[test]
fn a_call_reaches_its_default_deadline() {
    let service = r#"
bus:outside("cards", { key_lifetime = 1e10 })
bus:add_event_listener("Placed", function(_, key) bus:call("cards", key, { path = "/charges", answer = "Charged" }) end)
bus:add_event_listener("Charged", function(_, key, _, it) bus:send(it.status and "Paid" or "Lost", key, false, nil, {}) end)"#;
    let workload = waiting("{ outside = 'cards' }") + "bus:outside('cards', function() return HTTP_OK, {} end)";
    assert_prints(&simulated(service, &workload, &CALM), 1, &["VIOLATED nothing_is_lost", "while cards waits"]);
}

#[test]
fn a_listener_that_reads_a_key_which_all_write_finishes() {
    let service = r#"
bus:add_rebuild_handler("Counted", function(_, key) redis:set(key, (redis:get(key) or 0) + 1) end)
bus:add_event_listener("Placed", function(_, key)
  bus:send("Numbered", key, true, nil, { after = redis:get("total") or 0 })
  bus:send("Counted", "total", true, nil, {})
end)"#;
    let workload = r#"bus:workflow("orders", { begins = "Placed", ends = "Numbered" })
bus:at_the_end("numbers_differ", function(events)
  local next = 0
  for _, it in ipairs(events) do
    if it.type == "Numbered" then assert(it.data.after == next) next = next + 1 end
  end
  return true
end)"#;
    assert_prints(&simulated(service, workload, &CALM), 0, &["8 ids judged, 0 undecided"]);
}

#[test]
fn a_campaign_needs_the_key_lifetimes() {
    let found = simulated(r#"bus:outside("cards")"#, "bus:outside('cards', function() return HTTP_OK, {} end)", &CALM);
    assert_prints(&found, 2, &["cards has no key lifetime", "key_lifetime = 86400"]);
}

#[test]
fn a_mock_that_never_lets_a_call_in_leaves_no_run_stuck() {
    let service = r#"
bus:outside("cards", { key_lifetime = 86400 })
bus:add_event_listener("Placed", function(_, key) bus:call("cards", key, { path = "/charges", answer = "Charged" }) end)
bus:add_event_listener("Charged", function(_, key, _, it) bus:send(it.status and "Lost" or "GivenUp", key, false, nil, {}) end)"#;
    for status in [401, 429] {
        let workload = format!(
            "bus:outside('cards', function() return {status}, {{}} end)
            bus:workflow('order', {{ begins = 'Placed', ends = 'GivenUp' }})"
        );
        assert_prints(&simulated(service, &workload, &CALM), 0, &["8 ids judged, 0 undecided"]);
    }
}

#[test]
fn a_provider_forgets_a_key_and_only_a_repeat_on_another_event_key_is_sent() {
    let service = |again_on: &str| {
        let script = r#"
bus:outside("cards", { key_lifetime = 86400 })
local function charge(on, order, answer) bus:call("cards", on, { path = "/" .. order, idempotency_key = order, answer = answer }) end
bus:add_event_listener("Placed", function(_, key) charge(key, key, "Charged") end)
bus:add_event_listener("Charged", function(_, key, _, it) if not it.status then charge(AGAIN_ON, key, "Settled") end end)"#;
        script.replace("AGAIN_ON", again_on)
    };
    let mock = r"local keys = {}
bus:outside('cards', function(request)
  keys[request.path] = keys[request.path] or request.idempotency_key
  assert(keys[request.path] == request.idempotency_key, 'charged twice')
  return HTTP_OK, {}
end)";
    let workload = waiting("{ outside = 'cards' }").replace("deadlines = 1", "deadlines = 2") + mock;
    // With a bus, some program has to use it.
    let desk = concat!(
        "desk=sh -c 'until ",
        env!("CARGO_BIN_EXE_dacapo"),
        " publish --type Opened --key desk; do sleep 1; done; sleep 1000'"
    );
    for flags in [&CALM[..], &["--profile", "calm", "--with-bus", "--program", desk]] {
        assert_prints(&simulated(&service("key"), &workload, flags), 0, &[]);
        assert_prints(&simulated(&service("'again-' .. key"), &workload, flags), 1, &["charged twice", "-forgotten-1"]);
    }
}

#[test]
fn a_violation_behind_a_late_timer_fails_a_campaign() {
    assert_prints(&simulated(EXPIRES, "", &CALM), 1, &["VIOLATED nothing_is_lost"]);
}

#[test]
fn a_story_has_only_the_jumps_that_fire_a_timer_of_its_id() {
    let service = r#"
bus:add_event_listener("Placed", function(_, key) bus:schedule("Due", key, {}, { after = key == "order-1" and 86400 or 600 }) end)
bus:add_event_listener("Due", function(_, key) bus:send("Expired", key, false, nil, {}) end)"#;
    let invariant =
        "bus:invariant('keeps_one', { on = { Expired = function(_, event) assert(event.key ~= 'order-1') end } })";
    let found = simulated(service, invariant, &CALM);
    assert_prints(&found, 1, &["VIOLATED keeps_one", "for the timer Due of order-1"]);
    assert_eq!(found.1.matches("moves all clocks").count() + found.1.matches("other jump").count(), 1, "{}", found.1);
}

#[test]
fn a_saga_gets_its_time_and_an_endless_one_is_reported_with_its_timers() {
    let service = r#"
bus:add_event_listener("Placed", function(_, key) bus:schedule("Due", key, { step = 1 }, { after = 3600 }) end)
bus:add_event_listener("Due", function(_, key, _, data)
  if data.step == LAST or key ~= "order-1" then return bus:send("Ended", key, false, nil, {}) end
  bus:schedule("Due", key, { step = data.step + 1 }, { after = 3600 })
end)"#;
    let ends = "bus:at_the_end('sagas_end', function(events)
      local open = 0
      for _, event in ipairs(events) do open = open + (({ Placed = 1, Ended = -1 })[event.type] or 0) end
      assert(open == 0, 'a saga is open')
    end)";
    assert_prints(&simulated(&service.replace("LAST", "5"), ends, &CALM), 0, &["passed"]);
    let endless = simulated(&service.replace("LAST", "0"), ends, &CALM);
    assert_prints(&endless, 1, &["VIOLATED sagas_end", "1 timer still waits: Due of order-1"]);
}

#[test]
fn a_lease_that_a_periodic_job_renews_does_not_expire() {
    let service = r#"
bus:every(60, "renew", function() bus:schedule("Lost", "lease", {}, { after = 180 }) end)
bus:add_event_listener("Placed", function(_, key) bus:schedule("Due", key, {}, { after = 86400 }) end)"#;
    assert_prints(&simulated(service, "", &["--profile", "calm", "--strict"]), 0, &["passed"]);
}

#[test]
fn a_session_that_a_jump_has_ended_accuses_nobody() {
    let service = r#"
bus:add_rebuild_handler("LoggedOut", function(_, key) redis:set(key, "over") end)
bus:add_route("/{user}/login", POST, function(_, _, args)
  bus:send("LoggedIn", args.user, false, nil, {})
  bus:schedule("LoggedOut", args.user, {}, { after = 3600 })
  return HTTP_OK
end)
bus:add_route("/{user}/buy", POST, function(_, _, args)
  if redis:get(args.user) then return STATUS end
  bus:send("Bought", args.user, false, nil, {})
  return HTTP_OK
end)"#;
    let workload = r#"
others = { { at = 0, service = "shop", path = "/ann/login" }, { at = 1, service = "shop", path = "/ann/buy" } }
bus:faults({ { at = 0, lasting = 4, harm = { kind = "timer_first", share_permille = 1000, lag_us = 300000, handled = true } } })
bus:workflow("all_buy", { begins = "LoggedIn", ends = "Bought" })"#;
    for (status, code, words) in
        [("401", 0, "expired session (first in seed 1): all_buy"), ("404", 1, "VIOLATED all_buy")]
    {
        assert_prints(&simulated(&service.replace("STATUS", status), workload, &CALM), code, &[words]);
    }
    // Without the jump, a saga still gets its time.
    let with_saga = service.replace("STATUS", "401") + &EXPIRES.replace("Lost", "Ended");
    let workload = [workload, "bus:workflow('sagas_end', { begins = 'Placed', ends = 'Ended' })"].join("\n");
    assert_prints(&simulated(&with_saga, &workload, &CALM), 0, &["expired session"]);
}

#[test]
fn a_403_for_a_late_request_does_not_hide_a_dropped_reply() {
    let service = r#"
bus:add_rebuild_handler("Due", function() redis:set("sale", "over") end)
bus:add_event_listener("Placed", function(_, key)
  if key == "order-1" then bus:schedule("Due", "sale", {}, { after = 900 }) end
  bus:send("Charged", "card-of-" .. key, false, nil, { order = key })
end)
bus:add_event_listener("Charged", function(_, _, _, data)
  if not redis:get("sale") then bus:send("Paid", data.order, false, nil, {}) end
end)
bus:add_route("/coupon", POST, function() return redis:get("sale") and 403 or HTTP_OK end)"#;
    let late = r#"others = { { at = 2.8, service = "shop", path = "/coupon" } }
bus:workflow("all_are_paid", { begins = "Placed", ends = "Paid" })"#;
    assert_prints(&simulated(service, &(waiting("'key'") + late), &CALM), 1, &["VIOLATED all_are_paid"]);
}

//! A story names the handling that decides a violation, and its line. Each mistake has a twin that passes.

use dacapo_core::finding::{Diagnosis, as_text};
use dacapo_engines::{Simulator, lua::LuaScenario, run};
use dacapo_harness::{
    Plan, Profile, RunOptions,
    campaigns::shrink::{ShrinkOptions, shrink},
    stories::recording::run_in_detail,
};
use dacapo_service::{invariants::Workflow, lua::Script};
use dacapo_sim::prelude::*;

/// A parcel is labelled at once, and weighed two handlings later.
const DEPOT: &str = r#"bus:register("depot")
bus:add_route("/parcels", POST, function()
  bus:send("Booked", "parcel-1", false, nil, {})
  bus:send("Labelled", "label-1", false, nil, {})
  return HTTP_OK
end)
bus:add_event_listener("Booked", function(_, key) bus:send("Collected", key, false, nil, {}) end)
bus:add_event_listener("Collected", function(_, key) bus:send("Weighed", key, false, nil, {}) end)"#;

const REQUEST: &str = r#"bus:workload(function() return { { at = 2, service = "depot", path = "/parcels" } } end)"#;

const EARLY: &str = r#"bus:register("post")
bus:add_rebuild_handler("Weighed", function(_, key) redis:set(key, true) end)
bus:add_event_listener("Labelled", function()
  if not redis:get("parcel-1") then return end
  bus:send("Franked", "label-1", false, nil, {})
end)"#;

const LATE: &str = r#"bus:register("post")
bus:add_event_listener("Booked", function(_, key)
  bus:send("Cancelled", key, false, nil, {})
end)"#;

/// An invariant that is one function: no key has two events of these types.
fn once(one: &str, other: &str) -> String {
    format!(
        r#"local firsts = {{}}
        bus:invariant("once", function(event)
          if event.type ~= "{one}" and event.type ~= "{other}" then return end
          if firsts[event.key] then return false, "follows " .. firsts[event.key] end
          firsts[event.key] = event.type
        end)
        "#
    )
}

fn load(post: &str, rules: &str) -> Result<LuaScenario, String> {
    let scripts = vec![Script::of("depot.lua", DEPOT), Script::of("post.lua", post)];
    let workload = Script::of("workload.lua", &format!("{REQUEST}\n{rules}"));
    LuaScenario::of("lua:test", scripts, &workload).map_err(|error| error.to_string())
}

/// The title, the first line to look at, and the story. It is empty if the run passes.
fn story_of(post: &str, rules: &str) -> String {
    story_with(&load(post, rules).expect("the scripts load"))
}

fn story_with(scenario: &LuaScenario) -> String {
    let plan = Plan::draw(scenario, 1, &Profile::calm());
    let (outcome, detail) = run_in_detail(&Simulator(scenario), &plan, Engine::Event).expect("runs");
    let plain = run(scenario, &plan, &RunOptions { engine: Engine::Event, ..RunOptions::default() }).expect("runs");
    assert_eq!(outcome.fingerprint, plain.fingerprint, "noting lines changes no run");
    let Some(violation) = outcome.violation else { return String::new() };
    let diagnosis = Diagnosis::of_story(&detail.story, None);
    let place = diagnosis.place().map_or_default(ToString::to_string);
    let story = as_text(&detail.story).join("\n");
    format!("{} at {place}\n{}\n{story}", diagnosis.title.unwrap_or_default(), violation.message)
}

#[track_caller]
fn assert_has(story: &str, all: &[&str]) {
    for words in all {
        assert!(story.contains(words), "{words}: {story}");
    }
}

#[test]
fn an_event_that_comes_before_its_state_is_reported_with_the_read() {
    let rule = r#"bus:workflow("franked", { begins = "Labelled", ends = { "Franked", "Refused" } })"#;
    let expected = [
        "label-1: stuck after Labelled at post.lua:3",
        "post.lua:4: if not redis:get",
        "Weighed on parcel-1 is still on its way.",
        "post.lua:3: bus:add_event_listener",
        "It emits nothing.",
    ];
    assert_has(&story_of(EARLY, rule), &expected);
    assert_eq!(story_of(&EARLY.replace("return end", "end"), rule), "");
}

#[test]
fn a_late_event_is_reported_with_what_has_overtaken_it() {
    let rules = r#"bus:invariant("in_time", { on = { Weighed = function(state) state.gone = true end,
          Cancelled = function(state) return not state.gone, "is gone" end } })
        bus:faults({ { at = 1.9, lasting = 1, pause = "post-0" }, { at = 1.9, lasting = 1, pause = "post-1" } })"#;
    let expected =
        ["Late Booked is handled after Weighed in post at post.lua:3", "Weighed on parcel-1 has overtaken it"];
    assert_has(&story_of(LATE, rules), &expected);
    assert_eq!(story_of(&LATE.replace(", key, false", ", 'parcel-2', false"), rules), "");
}

#[test]
fn a_fault_that_is_not_needed_gives_no_title() {
    let faults = r#"
        bus:faults({ { at = 1.9, lasting = 1, pause = "post-0" }, { at = 1.9, lasting = 1, pause = "post-1" } })"#;
    let story = story_of(LATE, &(once("Weighed", "Cancelled") + faults));
    let message = "Cancelled on parcel-1@4 {}: follows Weighed (workload.lua:3); sent at post.lua:3";
    assert!(story.starts_with(&format!("{message} at post.lua:3\n{message}\nNo fault is needed")), "{story}");
    assert_has(&story, &["The requests, in order:"]);
}

#[test]
fn a_title_blames_the_form_of_another_release_only_if_it_differs() {
    const NEW: &str = r#"bus:register("depot")
        bus:add_rebuild_handler("Booked", function(_, key, _, data) redis:set(key, data) end)
        bus:add_route("/parcels", POST, function()
          bus:send("Booked", "parcel-1", false, nil, { grams = 1000 })
          bus:schedule("Due", "parcel-1", {}, { after = 5 })
          return HTTP_OK
        end)
        bus:add_event_listener("Due", function(_, key)
          if redis:get(key).grams ~= 1000 then bus:send("Refused", key, false, nil, {}) end
        end)"#;
    const UPDATE: &str = r#"
        bus:faults({ { at = 3, lasting = 2,
          harm = { kind = "rolling_update", hosts = { "depot-0", "depot-1" }, killed = false } } })"#;
    let workload = Script::of("workload.lua", &[REQUEST, "\n", &once("Booked", "Refused"), UPDATE].concat());
    for (former, title) in [
        (NEW.replace("grams", "weight"), "Booked of another release is read"),
        (NEW.replace("1000", "1"), "Refused on parcel-1@4 {}: follows Booked"),
    ] {
        let scenario = LuaScenario::of("lua:test", vec![Script::of("depot.lua", NEW)], &workload).unwrap();
        let story = story_with(&scenario.updated_from(Script::of("former/depot.lua", &former)).unwrap());
        assert!(story.starts_with(title) && story.contains("Another release has written Booked"), "{story}");
    }
}

#[test]
fn a_fold_is_reported_with_its_states_its_causes_and_its_line() {
    let rules = r#"local function count(state) state.steps = state.steps + 1
          assert(state.steps < 2, "takes too long") end
        bus:invariant("short", { start = { steps = 0 }, on = { Booked = count, Weighed = count } })"#;
    let expected = [
        "parcel-1: takes too long at depot.lua:8",
        "emits Booked on parcel-1, for POST /parcels.",
        r#"→ parcel-1: {"steps":1}"#,
        "handles Collected on parcel-1.",
        r#"→ parcel-1: {"steps":2}"#,
        "short fails for parcel-1 at Weighed. [workload.lua:3]",
    ];
    assert_has(&story_of(EARLY, rules), &expected);
}

#[test]
fn a_stuck_workflow_is_reported_with_those_who_take_its_last_step() {
    let rule = r#"bus:workflow("label", { begins = "Labelled", ends = "Franked" })"#;
    assert_has(&story_of(EARLY, rule), &["post handles it: it emits nothing. [post.lua:3]"]);
    assert_has(&story_of(LATE, rule), &["No service takes Labelled."]);
}

#[test]
fn wrappers_are_reported_with_their_callers() {
    let post = r#"bus:register("post")
        local function send(kind, key) bus:send(kind, key, false, nil, {}) end
        local function on(kind, react) bus:add_event_listener(kind, function(_, key) react(key) end) end
        on("Weighed", function(key)
          send("Cancelled", key)
        end)"#;
    let story = story_of(post, &once("Weighed", "Cancelled"));
    assert_has(&story, &["sent at post.lua:2 at post.lua:5", "[through post.lua:2]", r#"post.lua:4: on("Weighed""#]);
}

/// The lines to look at, the likeliest first.
fn suspects_of(scenario: &LuaScenario) -> Vec<String> {
    let plan = Plan::draw(scenario, 1, &Profile::calm());
    let (_, detail) = run_in_detail(&Simulator(scenario), &plan, Engine::Event).expect("runs");
    Diagnosis::of_story(&detail.story, None).suspects.iter().map(ToString::to_string).collect()
}

#[test]
fn the_line_that_decides_is_named_behind_wrappers_in_a_shared_module() {
    const KIT: &str = r"local kit = {}
        local function send(kind, key) bus:send(kind, key, false, nil, {}) end
        function kit.emit(kind, key) send(kind, key) end
        function kit.event_words(...) return kit.emit(...) end
        function kit.on(kind, react) bus:add_event_listener(kind, function(_, key) react(key) end) end
        return kit";
    const HEAD: &str = r#"bus:register("post") local kit = require("kit")
        local function cancel(key) kit.event_words("Cancelled", key) end"#;
    let rule = once("Weighed", "Cancelled");
    for (handler, line) in [
        ("kit.on('Weighed', function(key)\n cancel(key)\n end)", 4),
        ("kit.on('Weighed', cancel)", 2),
        ("kit.on('Weighed', function(key)\n return kit.emit('Cancelled', key)\n end)", 3),
    ] {
        let post = Script::of("post.lua", &format!("{HEAD}\n{handler}")).with_module("kit", KIT);
        let workload = Script::of("workload.lua", &format!("{REQUEST}\n{rule}"));
        let scenario = LuaScenario::of("lua:test", vec![Script::of("depot.lua", DEPOT), post], &workload).unwrap();
        let suspects = suspects_of(&scenario);
        assert_eq!(suspects[0], format!("post.lua:{line}, which emits the event"), "{handler}");
        assert_eq!(suspects[1], "depot.lua:8, which emits the step before", "{handler}");
    }
}

/// A payment of 3 is abandoned. The view of any payment is wrong, and its webhook does nothing.
const PAYMENTS: &str = r#"bus:register("shop")
bus:add_route("/payments/{id}", POST, function(_, _, args, data)
  bus:send("Requested", "payment-" .. args.id, false, nil, { amount = data.amount, receipt = "r7" .. args.id })
  return HTTP_CREATED
end)
bus:add_event_listener("Requested", function(_, key, _, data)
  bus:send(data.amount == 3 and "Abandoned" or "Captured", key, true, nil, data)
end)
bus:add_route("/payments/{id}", GET, function() return HTTP_OK, { amount = 0 } end)
bus:add_route("/webhooks/{id}", POST, function(_, _, args) return redis:get("payment-" .. args.id) and 409 or 200 end)"#;

/// Twelve payments, whose ids are a prefix and their amount. A check at the end fails with the message.
fn payments(prefix: &str, further_request: &str, message: &str) -> LuaScenario {
    let workload = format!(
        r#"bus:workload(function()
          local requests = {{ {further_request} }}
          for n = 1, 12 do
            table.insert(requests, {{ at = n / 10, service = "shop", path = "/payments/{prefix}" .. n, body = {{ amount = n }} }})
          end
          return requests
        end)
        bus:at_the_end("agrees", function(events)
          for _, event in ipairs(events) do assert(event.type ~= "Abandoned", "{message}") end
        end)"#
    );
    let scripts = vec![Script::of("shop.lua", PAYMENTS)];
    LuaScenario::of("lua:test", scripts, &Script::of("workload.lua", &workload)).expect("loads")
}

#[test]
fn a_check_at_the_end_that_names_an_id_has_its_story_and_shrinks_to_it_at_once() {
    for (prefix, message) in [("pay_", "2 amounts of pay_3 differ"), ("", "2 lines of payment 3"), ("", "r73 is void")]
    {
        let scenario = payments(prefix, "", message);
        assert_has(&story_with(&scenario), &["at shop.lua:7", r#"emits Requested {"amount":3"#, "It emits Abandoned"]);
        let run = RunOptions { engine: Engine::Event, ..RunOptions::default() };
        let options = ShrinkOptions { run, ..ShrinkOptions::default() };
        let shrunk = shrink(&Simulator(&scenario), &Plan::draw(&scenario, 1, &Profile::calm()), &options).unwrap();
        let paths: Vec<&str> = shrunk.plan.operations.iter().map(|it| it.path.as_str()).collect();
        assert_eq!(paths, [format!("/payments/{prefix}3")]);
        assert!(shrunk.runs <= 10, "{message}: {} runs", shrunk.runs);
    }
}

#[test]
fn an_amount_in_a_message_is_no_id() {
    assert_eq!(suspects_of(&payments("", "", "the sum is off by 5")), [""; 0]);
}

#[test]
fn a_route_without_an_event_is_named_if_its_path_is_or_if_it_was_granted_in_vain() {
    for (request, message, suspect) in [
        (
            r#"method = "GET", path = "/payments/pay_3""#,
            "GET /payments/pay_3 has 0",
            "shop.lua:9, which begins the handler",
        ),
        (r#"path = "/webhooks/pay_3""#, "pay_3 is not heard", "shop.lua:10, which runs, and emits nothing"),
    ] {
        let suspects =
            suspects_of(&payments("pay_", &format!(r#"{{ at = 3, service = "shop", {request} }}"#), message));
        assert!(suspects.iter().any(|it| it == suspect), "{suspects:?}");
    }
}

#[test]
fn both_steps_that_are_out_of_order_are_lines_to_look_at() {
    let rule = r#"bus:workflow("parcel", { begins = "Booked", ends = { "Weighed", "Cancelled" } })"#;
    let suspects = suspects_of(&load(LATE, rule).expect("the scripts load"));
    assert_eq!(suspects, ["depot.lua:8, which emits the event", "post.lua:3, which emits the step before"]);
}

#[test]
fn a_violation_at_a_response_is_reported_with_the_line_of_its_call() {
    let post = r#"bus:register("post") bus:outside("bank", { key_lifetime = 1e10 })
        bus:add_event_listener("Weighed", function(_, key)
          bus:call("bank", key, { path = "/charges", answer = "Charged" })
        end)
        bus:add_event_listener("Charged", function() end)"#;
    let rules = r#"bus:outside("bank", function() return 201, {} end)
        bus:invariant("free", { on = { Charged = function() return false, "is charged" end } })"#;
    assert_has(&story_of(post, rules), &["is charged at post.lua:3", "bank gets POST /charges", "201, as Charged"]);
}

#[test]
fn a_timer_that_still_waits_or_a_needed_jump_is_reported_first() {
    let post = r#"bus:register("post")
        bus:add_event_listener("Booked", function(_, key) bus:schedule("Due", key, {}, { after = 86400 }) end)"#;
    let rule = r#"bus:at_the_end("due", function(events)
          for _, event in ipairs(events) do if event.type == "Due" then return end end
          return false, "parcel-1 has Booked, and no Due follows"
        end)"#;
    assert_eq!(story_of(post, rule), "");
    let without_jumps = format!("{rule} bus:time_passes(0, 0)");
    assert_has(&story_of(post, &without_jumps), &["follows (workload.lua:2)\nThe run was cut short."]);
    let rules = r#"local booked
        bus:invariant("punctual", function(event)
          booked = booked or event.timestamp
          return event.type ~= "Due" or event.timestamp - booked < 87000000
        end)
        bus:time_passes(3, 90000)"#;
    assert_has(&story_of(post, rules), &["No fault is needed.\nThis run needs a jump of the clocks"]);
}

#[test]
fn the_timer_of_another_id_does_not_excuse_a_stuck_workflow() {
    let depot = r#"bus:register("depot")
        local function tick() bus:schedule("Tick", "clock", {}, { after = 30 * 86400 }) end
        bus:add_event_listener("Tick", tick)
        bus:add_route("/clock", POST, function() tick() return HTTP_OK end)
        bus:add_route("/parcels", POST, function() bus:send("Booked", "parcel-1", false, nil, {}) return HTTP_OK end)"#;
    let workload = r#"bus:workflow("parcel", { begins = "Booked", ends = "Weighed" })
        bus:workload(function()
          return { { service = "depot", path = "/clock" }, { service = "depot", path = "/parcels" } }
        end)"#;
    let scripts = vec![Script::of("depot.lua", depot)];
    let story = story_with(&LuaScenario::of("lua:test", scripts, &Script::of("workload.lua", workload)).unwrap());
    assert!(story.contains("1 timer still waits") && !story.contains("cut short"), "{story}");
}

#[test]
fn a_shrunk_plan_keeps_the_requests_that_end_its_workflows() {
    const ORDERS: &str = r#"bus:register("orders")
        bus:add_rebuild_handler("Revised", function(_, key) redis:set(key, true) end)
        for _, step in ipairs({ "Placed", "Revised", "Finished", "Rated" }) do
          bus:add_route("/orders/{id}/" .. step, POST, function(_, _, args)
            bus:send(step, "order-" .. args.id, true, nil, {})
            return HTTP_OK
          end)
        end
        bus:add_event_listener("Finished", function(_, key)
          if not redis:get(key) then bus:send("Done", key, true, nil, {}) end
        end)"#;
    const REQUESTS: &str = r#"bus:workload(function()
          local requests = {}
          for id = 1, 6 do
            for at, step in ipairs({ "Placed", id == 3 and "Revised" or "Rated", "Finished", "Rated" }) do
              table.insert(requests, { at = at / 4, service = "orders", path = "/orders/" .. id .. "/" .. step })
            end
          end
          return requests
        end)"#;
    let rule = r#"bus:workflow("order", { begins = "Placed", ends = "Done" })"#;
    let workload = Script::of("workload.lua", &format!("{REQUESTS}\n{rule}"));
    let [wrong, fixed] = [ORDERS, &ORDERS.replace("not redis:get(key)", "true")]
        .map(|text| LuaScenario::of("lua:test", vec![Script::of("orders.lua", text)], &workload).expect("loads"));
    let on_events = RunOptions { engine: Engine::Event, ..RunOptions::default() };
    let options = ShrinkOptions { run: on_events.clone(), ..ShrinkOptions::default() };
    let shrunk = shrink(&Simulator(&wrong), &Plan::draw(&wrong, 1, &Profile::calm()), &options).expect("fails");
    let paths: Vec<&str> = shrunk.plan.operations.iter().map(|it| it.path.as_str()).collect();
    assert_eq!(paths, ["/orders/3/Placed", "/orders/3/Revised", "/orders/3/Finished"]);
    assert!(shrunk.runs <= 30, "{} runs", shrunk.runs);
    assert!(run(&fixed, &shrunk.plan, &on_events).expect("runs").passed());
}

#[test]
fn a_failure_is_reported_with_its_line_and_without_its_secret() {
    let story =
        story_of(&EARLY.replace("return end", r#"local password = "h7Kq2mZp91xT"; error("no weight") end"#), "");
    assert_has(&story, &["Labelled cannot be handled in post at post.lua:4", r#"password = "***""#]);
}

/// Ships an order if it is paid, which none ever is.
#[derive(Clone)]
struct Shipping;

impl Service for Shipping {
    type State = bool;

    fn name(&self) -> ServiceName {
        ServiceName::of("shipping")
    }

    fn types(&self) -> Vec<EventType> {
        vec![EventType::of("Ordered")]
    }

    fn apply(&self, _: &Key, _: &mut bool, _: &Event) {}

    fn handle(&self, event: &Event, context: &mut Context<'_, bool>) -> Result<(), Interrupt> {
        if *context.state(&event.key)? {
            context.emit(EventType::of("Shipped"), event.key.clone(), &());
        }
        Ok(())
    }

    fn routes(&self) -> Vec<Route> {
        vec![Route { method: Method::Post, path: "/orders" }]
    }

    fn request(&self, _: &Request, context: &mut Context<'_, bool>) -> Result<Response, Interrupt> {
        context.emit(EventType::of("Ordered"), Key::of("order-1"), &());
        Ok(Response::json(200, &()))
    }
}

#[test]
fn a_test_in_rust_reports_the_handler_that_emits_nothing() {
    let simulation = Simulation::of([service(Shipping, 1)])
        .workload(|_, _| vec![Operation::post("shipping", "/orders")])
        .declare(Workflow::new("orders_ship", ["Ordered"], ["Shipped"]))
        .faults(Faults::calm());
    let expected = [
        "VIOLATED orders_ship",
        "order-1: stuck after Ordered",
        "It reads order-1@1: false.",
        " in handle, which runs, and emits nothing",
        ", which reads the state that decides",
        " in apply, which folds the event into the state",
    ];
    assert_has(&simulation.try_check(seeds(1)).expect_err("nothing is shipped").to_string(), &expected);
}

#[test]
fn a_timer_that_fires_long_after_it_was_due_says_why() {
    let post = r#"bus:register("post")
        bus:add_event_listener("Booked", function(_, key) bus:schedule("Due", key, {}, { after = 3600 }) end)"#;
    let rules = r#"local booked
        bus:invariant("punctual", function(event)
          booked = booked or event.timestamp
          return event.type ~= "Due" or event.timestamp - booked < 87000000
        end)
        bus:time_passes(3, 90000)"#;
    assert_has(&story_of(post, rules), &["earlier, but the clocks have jumped past it."]);
}

#[test]
fn a_handler_that_reads_a_later_change_of_another_workflow_is_reported() {
    let post = r#"bus:register("post")
        bus:add_rebuild_handler("Closed", function(_, key) redis:set(key, true) end)
        bus:add_event_listener("Labelled", function(_, key)
          bus:guard("office")
          if redis:get("office") == "open" then bus:send("Franked", key, false, nil, {}) end
        end)"#;
    let workload = r#"bus:workflow("franked", { begins = "Labelled", ends = "Franked" })
        bus:publisher("town")
        bus:workload(function() return { { at = 2, service = "depot", path = "/parcels" },
          { at = 2.3, service = "town", path = "/events", body = { type = "Closed", key = "office", data = {} } } } end)
        bus:faults({ { at = 1.9, lasting = 1, pause = "post-0" }, { at = 1.9, lasting = 1, pause = "post-1" } })"#;
    let scripts = vec![Script::of("depot.lua", DEPOT), Script::of("post.lua", post)];
    let story = story_with(&LuaScenario::of("lua:test", scripts, &Script::of("workload.lua", workload)).unwrap());
    assert_has(&story, &["post handles it only after Closed on office"]);
}

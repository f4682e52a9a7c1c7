//! A story names the handling that decides a violation, and its line. Each mistake has a twin that passes.
#![cfg(feature = "lua")]

use dacapo_harness::recording::run_in_detail;
use dacapo_service::lua::Script;
use dacapo_sim::{
    Plan, Profile, RunOptions,
    dacapo_core::finding::{Diagnosis, as_text},
    lua::LuaScenario,
    prelude::*,
    run,
    run::Simulator,
};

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
  bus:send("Franked", "stamp-1", false, nil, {})
end)"#;

const LATE: &str = r#"bus:register("post")
bus:add_event_listener("Booked", function(_, key)
  bus:send("Cancelled", key, false, nil, {})
end)"#;

fn load(post: &str, rules: &str) -> Result<LuaScenario, String> {
    let scripts = vec![Script::of("depot.lua", DEPOT), Script::of("post.lua", post)];
    let workload = Script::of("workload.lua", &format!("{REQUEST}\n{rules}"));
    LuaScenario::of("lua:test", scripts, &workload).map_err(|error| error.to_string())
}

/// The title, the first line to look at, and the story. It is empty if the run passes.
fn told(post: &str, rules: &str) -> String {
    let scenario = load(post, rules).expect("the scripts load");
    let plan = Plan::draw(&scenario, 1, &Profile::calm());
    let (outcome, detail) = run_in_detail(&Simulator(&scenario), &plan, Engine::Event).expect("runs");
    let plain = run(&scenario, &plan, &RunOptions { engine: Engine::Event, ..RunOptions::default() }).expect("runs");
    assert_eq!(outcome.fingerprint, plain.fingerprint, "noting lines changes no run");
    let Some(violation) = outcome.violation else { return String::new() };
    let diagnosis = Diagnosis::of_story(&detail.story, None);
    let place = diagnosis.place().map(ToString::to_string).unwrap_or_default();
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
fn an_event_that_comes_before_its_state_is_told_with_the_read() {
    let rule = r#"bus:followed_by("franked", "Labelled", "Franked", "Refused")"#;
    let expected = [
        "Labelled is ignored before Weighed in post at post.lua:4",
        "label-1 has Labelled, and no Franked or Refused follows",
        "post.lua:3: bus:add_event_listener",
        "It emits nothing.",
    ];
    assert_has(&told(EARLY, rule), &expected);
    assert_eq!(told(&EARLY.replace("return end", "end"), rule), "", "a follower counts for its cause");
}

#[test]
fn a_follower_counts_only_on_its_key_or_for_its_cause() {
    assert_eq!(told(EARLY, r#"bus:followed_by("weighed", "Booked", "Weighed")"#), "");
    assert_has(&told(EARLY, r#"bus:followed_by("weighed", "Labelled", "Weighed")"#), &["no Weighed follows"]);
    assert_has(&told(EARLY, r#"bus:followed_by("booked", "Weighed", "Booked")"#), &["no Booked follows"]);
}

#[test]
fn a_late_event_is_told_with_what_has_overtaken_it() {
    let rules = r#"bus:at_most_one("one_end", "Weighed", "Cancelled")
        bus:faults({ { at = 1.9, lasting = 1, pause = "post-0" }, { at = 1.9, lasting = 1, pause = "post-1" } })"#;
    let expected = ["Late Booked is handled after Weighed in post at post.lua:3", "parcel-1@4 follows Weighed"];
    assert_has(&told(LATE, rules), &expected);
    assert_eq!(told(&LATE.replace(", key, false", ", 'parcel-2', false"), rules), "");
}

#[test]
fn a_failure_is_told_with_its_line_and_without_its_secret() {
    let story = told(&EARLY.replace("return end", r#"local password = "h7Kq2mZp91xT"; error("no weight") end"#), "");
    assert_has(&story, &["Labelled cannot be handled in post at post.lua:4", r#"password = "***""#]);
}

#[test]
fn a_rule_that_cannot_work_is_refused() {
    for (post, rules, words) in [
        (LATE, r#"bus:followed_by("Booked", "Weighed")"#, "argument 3"),
        (LATE, r#"bus:followed_by("a", "Booked", "Booked")"#, "name other types"),
        (LATE, r#"bus:at_most_one("a", "Booked") bus:at_most_one("a", "Weighed")"#, "choose another name"),
        (r#"bus:register("post") bus:at_most_one("a", "Booked")"#, "", "belongs into a workload"),
    ] {
        assert_has(&load(post, rules).expect_err("is refused"), &[words]);
    }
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
fn a_test_in_rust_is_told_the_handler_that_emits_nothing() {
    let simulation = Simulation::of([service(Shipping, 1)])
        .workload(|_, _| vec![Operation::post("shipping", "/orders")])
        .always(at_most_one("ordered_once", &["Ordered"]))
        .eventually(followed_by("orders_ship", "Ordered", &["Shipped"]))
        .faults(Faults::calm());
    let expected = [
        "Nothing is emitted for Ordered in shipping\nVIOLATED orders_ship: each Ordered is followed by Shipped",
        "It reads order-1@1: false.",
        ": if *context.state(&event.key)? {",
        " in handle, which begins the handler",
    ];
    assert_has(&simulation.try_check(seeds(1)).expect_err("nothing is shipped").to_string(), &expected);
}

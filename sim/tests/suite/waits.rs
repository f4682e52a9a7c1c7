//! Requests that wait for the log, and actions in Lua, on all engines.

use dacapo_core::{details::AwaitedTimers, trace::What};
use dacapo_engines::{
    lua::{LuaScenario, LuaScenarioError},
    run, shrink,
};
use dacapo_harness::{Engine, Outcome, Plan, Profile, RunOptions, ShrinkOptions, runs::recorder::Keep};
use dacapo_service::lua::Script;

const ENGINES: [Engine; 3] = [Engine::Event, Engine::Stack, Engine::Turmoil];

const WAITING: &str = include_str!("lua/waiting.lua");

const ACTIONS: &str = r#"
bus:actions({ service = "orders",
  { "POST /orders/{order}", { amount = bus:any(500, bus:int(1, 9), function() return 7 end) }, makes = "order" },
  { "POST /orders/{order}/pay", after_event = { type = "Approved", key = "order-{order}" } },
})"#;

fn load(workload: &str) -> Result<LuaScenario, LuaScenarioError> {
    let scripts = vec![Script::of("orders.lua", include_str!("lua/approvals.lua"))];
    LuaScenario::of("lua:test", scripts, &Script::of("workload.lua", workload))
}

fn small(profile: Profile) -> Profile {
    Profile { operations: 12, duration_us: 3_000_000, ..profile }
}

fn on(engine: Engine) -> RunOptions {
    RunOptions { engine, keep: Keep::All, ..RunOptions::default() }
}

fn passing(scenario: &LuaScenario, plan: &Plan, engine: Engine) -> Outcome {
    let outcome = run(scenario, plan, &on(engine)).expect("the plan is right");
    assert!(outcome.passed(), "seed {} on {engine}: {:?}", plan.seed, outcome.violation);
    outcome
}

/// When each event of a type became durable, in microseconds, with its key.
fn events(outcome: &Outcome, event_type: &str) -> Vec<(u64, String)> {
    let mut found = Vec::new();
    for record in &outcome.records {
        if let What::CommitDurable { commit } = &record.what {
            let of_type = commit.events.iter().filter(|event| event.event_type.as_str() == event_type);
            found.extend(of_type.map(|event| (record.at.0, event.key.to_string())));
        }
    }
    found
}

#[test]
fn a_request_is_sent_after_its_event_or_not_at_all() {
    let scenario = load(WAITING).unwrap();
    let plan = Plan::draw(&scenario, 1, &small(Profile::calm()));
    for engine in ENGINES {
        let outcome = passing(&scenario, &plan, engine);
        assert_eq!((outcome.operations_succeeded, outcome.operations_skipped), (3, 3), "{engine}");
        let waited_us = events(&outcome, "Paid")[0].0 - events(&outcome, "Approved")[0].0;
        assert!((2_000_000..2_500_000).contains(&waited_us), "{engine}: {waited_us}");
    }
}

#[test]
fn an_event_that_a_restore_has_lost_is_awaited_again() {
    let restore = r#"bus:faults({ { at = 1, lasting = 1.5, harm = { kind = "restore", asked_us = 0 } } })"#;
    let scenario = load(&[WAITING, restore].concat()).unwrap();
    for (seed, engine) in (1..).zip([Engine::Event, Engine::Event, Engine::Stack, Engine::Stack]) {
        let outcome = passing(&scenario, &Plan::draw(&scenario, seed, &small(Profile::calm())), engine);
        let placed = events(&outcome, "Placed");
        assert_eq!(placed.iter().map(|(_, key)| key).collect::<Vec<_>>(), ["order-1", "order-2", "order-1", "order-2"]);
        let again =
            outcome.records.iter().find(|it| matches!(it.what, What::OperationSent { operation: 3, attempt: 2, .. }));
        assert!(again.unwrap().at.0 >= placed[2].0, "{engine}");
    }
}

#[test]
fn each_planned_payment_of_an_approved_order_succeeds_under_faults_and_saved_plans_replay() {
    let scenario = load(ACTIONS).unwrap();
    let mut payments = 0;
    for seed in 1..=9 {
        let plan = Plan::draw(&scenario, seed, &small(Profile::swarm()));
        let engine = if seed % 3 == 0 { Engine::Stack } else { Engine::Event };
        let outcome = passing(&scenario, &plan, engine);
        let saved = Plan::from_json(&plan.to_json()).unwrap();
        assert_eq!(passing(&scenario, &saved, engine).fingerprint, outcome.fingerprint);
        let paid = events(&outcome, "Paid");
        for (_, key) in events(&outcome, "Approved") {
            let path = key.replace("order-", "/orders/") + "/pay";
            // A repeat with another amount may have placed the order, and then nothing follows the refused request.
            let is_refused = |id| {
                outcome.records.iter().any(
                    |it| matches!(it.what, What::OperationAnswered { operation, status: 409, .. } if operation == id),
                )
            };
            let is_due = plan.operations.iter().any(|it| it.path == path && !is_refused(it.after[0]));
            assert_eq!(paid.iter().any(|(_, of)| *of == key), is_due, "seed {seed}: {key}");
        }
        payments += paid.len();
    }
    assert!(payments > 0);
}

#[test]
fn a_plan_shrinks_to_the_request_that_waits_for_an_event_or_a_timer() {
    let unpaid = r#"bus:invariant("nothing_is_paid", function(event) return event.type ~= "Paid" end)"#;
    let by_chance = ACTIONS.replace(r#"after_event = { type = "Approved", key = "order-{order}" }"#, "");
    for (actions, awaits_event) in [(ACTIONS, true), (&by_chance, false)] {
        let scenario = load(&[actions, unpaid].concat()).unwrap();
        let mut plans = (1..40).map(|seed| Plan::draw(&scenario, seed, &small(Profile::calm())));
        let failing = plans.find(|plan| !run(&scenario, plan, &on(Engine::Event)).unwrap().passed()).unwrap();
        let options = ShrinkOptions { run: on(Engine::Event), ..ShrinkOptions::default() };
        let left = shrink(&scenario, &failing, &options).unwrap().plan.operations;
        assert_eq!(left.len(), 2, "{left:?}");
        let details = &left[1].details;
        assert_eq!((details.after_event.is_some(), details.after_timers.is_some()), (awaits_event, !awaits_event));
    }
}

#[test]
fn a_shrunk_plan_keeps_the_request_whose_event_comes_with_the_fix() {
    const WORKLOAD: &str = r#"
        bus:workload(function() return {
          { service = "orders", path = "/orders/1", body = { amount = 5 } },
          { service = "orders", path = "/orders/1/pay", after_event = { type = "Approved", key = "order-1" } },
          { service = "orders", path = "/orders/2", body = { amount = 500 } },
          { service = "orders", path = "/orders/2/pay", after_event = { type = "Approved", key = "order-2" } },
        } end)
        bus:workflow("order", { begins = "Placed", ends = "Paid" })"#;
    let wrong = load(WORKLOAD).unwrap();
    let options = ShrinkOptions { run: on(Engine::Event), ..ShrinkOptions::default() };
    let plan = shrink(&wrong, &Plan::draw(&wrong, 1, &small(Profile::calm())), &options).unwrap().plan;
    assert_eq!(plan.operations.len(), 2, "{:?}", plan.operations);

    let approves_all = Script::of("orders.lua", &include_str!("lua/approvals.lua").replace("< 100", "< 1000"));
    let fixed = LuaScenario::of("lua:test", vec![approves_all], &Script::of("workload.lua", WORKLOAD)).unwrap();
    passing(&fixed, &plan, Engine::Event);
}

#[test]
fn a_shrunk_plan_waits_for_no_timer_that_it_does_not_need() {
    let rule = r#"bus:invariant("none", { on = { Placed = function() return false, "is placed" end } })"#;
    let scenario = load(&[WAITING, rule].concat()).unwrap();
    let mut plan = Plan::draw(&scenario, 1, &small(Profile::calm()));
    plan.operations = plan.operations.into_iter().map(|it| it.after_timers(Some(AwaitedTimers::default()))).collect();
    let options = ShrinkOptions { run: on(Engine::Event), ..ShrinkOptions::default() };
    let left = shrink(&scenario, &plan, &options).unwrap().plan.operations;
    assert!(left.len() == 1 && !left[0].waits_for_log(), "{left:?}");
}

#[test]
fn a_mistake_in_actions_is_named_with_its_line() {
    for (right, wrong, words) in [
        ("makes =", "make =", "has no option `make`"),
        ("{ amount", "body = { amount", "the second item"),
        ("makes = \"order\"", "makes = true", "must be a string"),
        ("POST /orders/{order}/pay", "/pay", "a method and a path"),
        ("order-{order}", "order-{oder}", "{oder} is not in `ids`"),
        ("key =", "kye =", "unknown field `kye`"),
        ("\"orders\",", "\"order\",", "the services are: orders"),
        ("\"orders\",", "\"orders\", ids = { user = {} },", "list at least one"),
        ("int(1, 9)", "int(9, 1)", "the lower one first"),
    ] {
        let mistake = load(&ACTIONS.replace(right, wrong)).unwrap_err().to_string();
        assert!(mistake.contains(words) && mistake.contains("workload.lua:"), "{mistake}");
    }
}

#[test]
fn a_delay_has_a_limit() {
    let scenario = load(&WAITING.replace("delay = 2", "delay = 601")).unwrap();
    let refused = run(&scenario, &Plan::draw(&scenario, 1, &Profile::calm()), &on(Engine::Event)).unwrap_err();
    assert!(refused.to_string().contains("above 600 s"), "{refused}");
}

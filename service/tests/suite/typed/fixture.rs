//! The library and a service without enums, step by step.

use std::sync::{
    Arc,
    atomic::{AtomicU32, Ordering},
};

use dacapo_service::{fixture::Fact, prelude::*, typed::prelude::*};
use serde_json::json;

use super::library::*;

fn lent(loan: &str, days: u32) -> Fact {
    fact(loan, Lent { to: Id::of("1"), days })
}

#[test]
fn a_request_leads_to_a_timer_and_that_to_a_call() {
    let mut library = Fixture::of(library());
    let loan: String = library.given([fact(1, named("ann"))]).when_request("POST", "/members/1?days=3", &()).body();
    library.then_status(201).then([lent(&loan, 3)]).then_timers([]);
    library.when_settled().when_time_passes(DAY).then_calls([]).then_timers([(fact(&loan, Overdue), 2 * DAY)]);
    library.when_time_passes(2 * DAY).then_calls([&*format!("mail PUT /reminders/{loan}")]).then_timers([]);
    library.when_answered(200, &()).then([fact(&loan, Reminded("done".into()))]);
}

#[test]
fn timers_fire_in_their_order_unless_cancelled_and_calls_end_in_each_way() {
    let mut library = Fixture::of(library());
    library.when(lent("a", 2)).when(lent("b", 1)).when(lent("c", 1)).when(fact("c", Returned));
    library.when_time_passes(9 * DAY).then_calls(["mail PUT /reminders/b", "mail PUT /reminders/a"]);
    library.when_unanswered().then([fact("b", Reminded("unknown".into()))]);
    library.when_answered(400, &()).then([fact("a", Reminded("refused".into()))]);
}

#[test]
fn bad_input_gets_400_and_a_refusal_writes_nothing() {
    let mut library = Fixture::of(library());
    for (method, path, body, status, words) in [
        ("PATCH", "/members/a%0Ab", json!("ann"), 400, "`id` in the path"),
        ("PATCH", "/members/1", json!(7), 400, "expected a string"),
        ("PATCH", "/members/1", json!(null), 400, "the body is empty"),
        ("POST", "/members/1?days=-1", json!(null), 400, "the query"),
        ("GET", "/members/x", json!(null), 400, "invalid digit"),
        ("GET", "/members/me", json!(null), 401, "no caller"),
        ("POST", "/members/1?days=1", json!(null), 404, "no such member"),
    ] {
        let response = library.when_request(method, path, &body).then_status(status).then([]).response();
        assert!(response.body.contains(words), "{response:?}");
    }
    library.caller("ann").when_request("GET", "/members/me", &()).then_body("ann");
}

#[test]
fn a_repeated_request_gets_the_same_id_and_a_patch_is_no_repeat_of_a_post() {
    let mut library = Fixture::of(library());
    library.idempotency_key("k").when_request("PATCH", "/members/1", "ann").then([fact(1, named("ann"))]);
    let loan: String = library.idempotency_key("k").when_request("POST", "/members/1?days=1", &()).body();
    library.idempotency_key("k").when_request("POST", "/members/1?days=1", &()).then([]).then_body(&loan);
    assert_ne!(library.when_request("POST", "/members/1?days=1", &()).body::<String>(), loan);
}

#[test]
fn views_serve_routes_and_ticks() {
    let mut library = Fixture::of(library());
    library.given([lent("a", 4), lent("b", 5)]).when_request("GET", "/members/1", &()).then_body(&[4, 5]);
    library.when_tick("count").then([fact(1, Counted(2))]).when_tick("count").then([]);
    library.when_time_passes(DAY).when_tick("count").then([fact(1, Counted(2))]);
}

#[test]
fn old_forms_and_forgetting_reach_entities_and_read_models() {
    let mut library = Fixture::of(library());
    library.given([fact(1, named("ann")), Fact::new("Named", "member-2", "bob")]).given_forgotten("member-1");
    library.when_request("GET", "/names", &()).then_body(&json!({"member-2": ["bob"]}));
    assert_eq!(["1", "2"].map(|id| library.entity(&Id::<MemberEvent>::of(id)).0), ["(forgotten)", "bob"]);
    library.given_forgotten("$copy/all").when_request("GET", "/names", &()).then_body(&json!({"member-2": ["bob"]}));
    let error = library.try_when(Fact::new("Lent", "loan-a", &json!({"to": "1"}))).unwrap_err();
    assert!(error.contains("`days` is missing"), "{error}");
}

#[test]
fn a_read_model_gets_the_id_of_a_hint_whose_values_stay_in_the_log() {
    let mut library = Fixture::of(library());
    library.given([fact(1, named("ann")), fact(2, named("bob"))]).given_forgotten("$copy/$id/member-1");
    library.when_request("GET", "/names", &()).then_body(&json!({"member-2": ["bob"]}));
    assert_eq!(library.entity(&Id::<MemberEvent>::of("1")).0, "ann");
}

#[test]
#[should_panic(expected = "the step has emitted other events")]
fn other_events_than_those_expected_fail_the_test() {
    Fixture::of(library()).when_request("PATCH", "/members/1", "ann").then([fact(2, named("ann"))]);
}

#[test]
fn a_route_runs_twice_for_200_states_that_are_not_in_memory() {
    let runs = Arc::new(AtomicU32::new(0));
    let list = |step: &mut Step<Loan, Arc<AtomicU32>>| {
        step.settings().fetch_add(1, Ordering::Relaxed);
        let loans: Vec<Id<LoanEvent>> = (0..200).map(|number| Id::of(number.to_string())).collect();
        Ok(Response::json(200, &step.states(&loans)?.len()))
    };
    Fixture::of(Typed::with_settings("list", Arc::clone(&runs)).get("/", list))
        .when_request("GET", "/", &())
        .then_body(&200);
    assert_eq!(runs.load(Ordering::Relaxed), 2);
}

/// Does what the data of an event says.
#[derive(Clone)]
struct Careless;

impl Service for Careless {
    type State = u32;

    fn name(&self) -> ServiceName {
        ServiceName::of("careless")
    }

    fn types(&self) -> Vec<EventType> {
        vec![EventType::of("Told")]
    }

    fn apply(&self, _: &Key, told: &mut u32, _: &Event) {
        *told += 1;
    }

    fn handle(&self, event: &Event, context: &mut Context<'_, u32>) -> Result<(), Interrupt> {
        let (done, key, told) = (EventType::of("Done"), event.key.clone(), context.state(&event.key)?);
        match event.data.to()? {
            "reserved" => context.emit(done, Key::of("$mine"), &()),
            "version" => context.emit_first(done, key, &()),
            "bytes" => context.emit(done, key, &"x".repeat(dacapo_core::limits::DATA_BYTES_MAX)),
            "1970" => context.schedule(done, key, &(), Due::at(WallTime(1_800_000_000)))?,
            "outer: inner" => Err(anyhow::anyhow!("inner").context("outer"))?,
            _ => context.emit(done, key, told),
        }
        Ok(())
    }
}

#[test]
fn a_fixture_refuses_what_the_bus_would() {
    let mut careless = Fixture::of(Careless);
    for words in ["reserved", "version", "bytes", "1970", "outer: inner"] {
        let error = careless.try_when(Fact::new("Told", "k", words)).unwrap_err();
        assert!(error.contains(words), "{error}");
    }
    assert!(careless.try_when(Fact::new("Tlod", "k", &())).unwrap_err().contains("does not take Tlod"));
    careless.when(Fact::new("Told", "k", "count")).then([Fact::new("Done", "k", &6)]);
}

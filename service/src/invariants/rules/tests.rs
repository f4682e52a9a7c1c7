//! Rules in Rust on short logs.

use std::sync::Arc;

use dacapo_core::{Event, Position};
use serde_json::Value;

use super::{AnsweredRequest, RecordedRequest, RoutePattern, RuleOutcome, RuleVerdict, Window, difference::Difference};
use crate::invariants::{Declarations, Evaluator, InMemory, prelude::*, tests::event};

#[derive(Serialize, Deserialize)]
enum ShelfEvent {
    Added(i64),
    Taken(i64),
}

impl Events for ShelfEvent {
    const PREFIX: &str = "shelf-";
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
struct Shelf(i64);

impl Entity for Shelf {
    type Event = ShelfEvent;

    fn apply(&mut self, event: ShelfEvent) {
        match event {
            ShelfEvent::Added(count) => self.0 += count,
            ShelfEvent::Taken(count) => self.0 -= count,
        }
    }
}

type ShelfId = Id<ShelfEvent>;

fn shelves() -> Invariant<Folded<Shelf>> {
    Invariant::<Shelf>::of("shelves")
        .route("POST /shelves/{id}/take", |states, request, (id, Json(count)): (ShelfId, Json<i64>)| {
            request.needs_or(400, count < 100, "too many")?;
            let shelf = request.needs_or(404, states.entity(&id), "there is no such shelf")?;
            request.needs_or(409, shelf.0 >= count, "there are not so many")?;
            request.emits(&id, ShelfEvent::Taken(count))?;
            request.emits_nothing_else()
        })
        .route("GET /sum/{id}/{id}", |states, request, (one, other): (ShelfId, ShelfId)| {
            if request.query.contains_key("view") {
                states.may_lag();
            }
            request.shows(json!({ "sum": states.entity(&one)?.0 + states.entity(&other)?.0 }))
        })
}

/// Events such as `Added a 5`, in one commit.
fn log(events: &[&str]) -> Vec<Arc<Event>> {
    let made = (1..).zip(events).map(|(position, text)| {
        let [name, shelf, data] = text.splitn(3, ' ').collect::<Vec<_>>()[..] else { panic!("{text} is no event") };
        let data: Value = serde_json::from_str(data).unwrap();
        Arc::new(event(position, name, &json!({ "key": format!("shelf-{shelf}"), "data": data, "time": 1 })))
    });
    made.collect()
}

fn record(status: u16, shelf: &str, count: &Value, emitted: u64) -> String {
    let (route, parameters) = ("/shelves/{shelf}/take", json!({ "shelf": shelf }));
    let request =
        json!({ "method": "POST", "route": route, "parameters": parameters, "body": count, "emitted": emitted });
    format!("RequestAnswered r {}", json!({ "status": status, "body": "", "request": request }))
}

fn folded(evaluator: &mut Evaluator, log: &[Arc<Event>]) -> InMemory {
    let mut memory = InMemory::default();
    for record in RecordedRequest::all_in(log) {
        evaluator.announce(record);
    }
    for event in log {
        evaluator.observe(&mut memory, event);
    }
    memory
}

fn said(rulings: &[RuleOutcome]) -> String {
    let words = rulings.iter().map(|outcome| match &outcome.verdict {
        RuleVerdict::Kept => "kept".to_owned(),
        RuleVerdict::Skipped(why) => format!("{why:?}"),
        RuleVerdict::Broken(objection) => format!("{}: {objection}", outcome.id),
    });
    words.collect::<Vec<_>>().join(" | ")
}

fn of_log(declared: impl Into<Declarations>, events: &[&str]) -> String {
    let mut evaluator = Evaluator::new(declared.into());
    folded(&mut evaluator, &log(events));
    said(&evaluator.take_rulings())
}

#[test]
fn a_recorded_request_is_judged_by_the_states_before_its_events() {
    for (written, status, shelf, count, ending) in [
        (&["Taken a 5"][..], 200, "a", json!(5), "kept"),
        (&[], 409, "a", json!(6), "kept"),
        (&[], 404, "b", json!(1), "kept"),
        (&[], 400, "a", json!("many"), "kept"),
        // It lacks two things, so either status will do.
        (&[], 400, "a", json!(100), "kept"),
        (&[], 409, "a", json!(100), "kept"),
        (&[], 404, "a", json!(100), "it must get 400: too many"),
        (&[], 409, "b", json!(1), "shelf-b: POST /shelves/b/take gets 409; it must get 404: there is no such shelf"),
        (&[], 409, "a", json!(5), "shelf-a: POST /shelves/a/take gets 409; there is no reason to refuse it"),
        (&["Taken a 6"], 200, "a", json!(6), "gets 200; it must get 409: there are not so many"),
        (&[], 200, "a", json!(5), "it must emit Taken on shelf-a, and emits nothing"),
        (&["Taken b 5"], 200, "a", json!(5), "it must emit Taken on shelf-a, and emits Taken on shelf-b"),
        (&["Taken a 4"], 200, "a", json!(5), "its Taken has 4 in place of 5"),
        (&["Taken a 2", "Taken a 2"], 200, "a", json!(2), "it must emit nothing else, and emits Taken on shelf-a"),
    ] {
        let record = record(status, shelf, &count, written.len() as u64);
        let said = of_log(shelves(), &[&["Added a 5"], written, &[&record]].concat());
        assert!(said.ends_with(ending), "{written:?} {status} {count}: {said}");
    }
}

#[derive(Serialize, Deserialize)]
enum Delivery {
    #[serde(alias = "Came")]
    Stocked {
        count: u32,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        gift: Option<u32>,
        #[serde(default)]
        is_cold: bool,
    },
}

impl Events for Delivery {
    const PREFIX: &str = "shelf-";
}

fn of_deliveries(rule: fn(&RuleRequest<'_>, &Id<Delivery>) -> RuleResult, written: &[&str]) -> String {
    let api = Invariant::new("api", ()).route("POST /shelves/{id}/take", move |_, request, id| rule(request, &id));
    of_log(api, &[written, &[&record(200, "a", &json!(1), written.len() as u64)]].concat())
}

#[test]
fn a_variant_is_demanded_whole_and_in_todays_form() {
    let stocks = |request: &RuleRequest<'_>, id: &_| {
        request.emits(id, Delivery::Stocked { count: 2, gift: None, is_cold: false })
    };
    assert_eq!(of_deliveries(stocks, &[r#"Came a {"count":2}"#]), "kept");
    assert!(of_deliveries(stocks, &[r#"Stocked a {"count":2,"gift":1}"#]).ends_with("has gift = 1 in place of null"));
}

#[test]
fn each_demand_needs_an_event_of_its_own_in_any_order() {
    let any_and_two = |request: &RuleRequest<'_>, id: &Id<Delivery>| {
        request.emits_on(id, "Stocked", json!({}))?;
        request.emits_on(id, "Stocked", json!({ "count": 2 }))?;
        request.emits_nothing_else()
    };
    let (two, three) = (r#"Stocked a {"count":2}"#, r#"Stocked a {"count":3}"#);
    assert_eq!(of_deliveries(any_and_two, &[two, three]), "kept");
    assert!(of_deliveries(any_and_two, &[two]).contains("it must emit another Stocked on shelf-a"));
}

#[test]
fn a_rule_of_an_event_reads_other_ids_as_they_were_just_before() {
    let is_covered = |states: &RuleStates<'_, i64>, id: ShelfId, event| match event {
        ShelfEvent::Taken(count) => ensure(states.get(&id)? + states.get("spare")? >= count, "is not covered"),
        ShelfEvent::Added(_) => Ok(()),
    };
    let counts = Invariant::new("counts", 0).by_id::<ShelfEvent>().rule(is_covered).on_events(|free, event| {
        *free += if let ShelfEvent::Added(count) = event { count } else { -*free };
        Ok(())
    });
    let said = of_log(counts, &["Added a 2", "Taken a 2", "Added spare 1", "Taken a 1", "Taken a 2"]);
    assert_eq!(said, "kept | a: spare does not exist | kept | kept | a: is not covered");
}

#[test]
fn each_id_of_a_read_has_its_own_moment_within_the_window() {
    let log = log(&["Added a 1", "Added b 10", "Added a 2", "Added b 20", "Added a 4"]);
    let judged = |mut evaluator: Evaluator, query: &str, sum: i64| {
        let mut memory = folded(&mut evaluator, &log);
        let (method, target, response) = ("GET".to_owned(), format!("/sum/a/b{query}"), json!({ "sum": sum }));
        let window = Window::between(Position(3), Position(5));
        let request = AnsweredRequest { method, target, status: 200, response, window, ..AnsweredRequest::default() };
        said(&evaluator.judge_request(&mut memory, &[Arc::new(request)]))
    };
    let in_run = |query, sum| judged(Evaluator::of_run(shelves().into()), query, sum);
    assert_eq!([13, 17, 33, 37].map(|sum| in_run("", sum)), ["kept"; 4]);
    assert!(in_run("", 11).ends_with("it shows sum = 11 in place of 37"), "that is older than the sending");
    assert_eq!(in_run("?view", 11), "kept");
    assert!(in_run("?view", 12).ends_with("in place of 37"), "no states have that sum");
    assert_eq!(judged(Evaluator::new(shelves().into()), "?view", 11), "FormerState");
}

#[test]
fn what_is_unknown_skips_the_verdict_even_if_the_rule_ignores_that() {
    let timed = Invariant::new("timed", ())
        .route("POST /shelves/{id}/take", |_, request, ()| ensure(request.time().is_ok(), "has no time"));
    let record = record(200, "a", &json!(1), 0);
    let with_time = record.replace("\"emitted\"", "\"time\":7,\"emitted\"");
    let without_parameter = record.replace("\"shelf\":", "\"other\":");
    assert_eq!(of_log(timed, &[&record, &with_time, &without_parameter]), "UnknownTime | kept | LeftOut");
    assert_eq!(of_log(shelves(), &["Added a \"unreadable\"", &record]), "IdNotJudged");
}

#[test]
fn a_route_matches_whatever_its_placeholders_are_named() {
    let route = RoutePattern::parse("GET /files/{id}/{*rest}?full=1").unwrap();
    assert_eq!(route.ids_in("GET", "/files/a%20b/c/d?x=1"), Some(vec!["a b".to_owned(), "c/d".to_owned()]));
    assert_eq!((route.ids_in("PUT", "/files/a/b"), route.ids_in("GET", "/files/a")), (None, None));
    assert!(route.may_refer_to("/files/{name}/{*path}") && !route.may_refer_to("/files/search/{*path}"));
    for wrong in ["/files", "get /files", "GET files", "GET /files/:id", "GET /file-{id}"] {
        assert!(RoutePattern::parse(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn a_value_may_have_further_fields_but_no_further_items() {
    let actual = json!({ "n": 5.0, "lines": [{ "sku": "a", "count": 2 }], "tags": [] });
    for (demanded, difference) in [
        (json!({}), None),
        (json!({ "n": 5, "lines": [{ "sku": "a" }], "tags": {}, "due": null }), None),
        (json!({ "lines": [{ "count": 3 }] }), Some("lines.1.count = 2 in place of 3")),
        (json!({ "lines": {} }), Some(r#"lines = [{"count":2,"sku":"a"}] in place of {}"#)),
        (json!({ "tags": ["x"] }), Some(r#"tags = [] in place of ["x"]"#)),
    ] {
        assert_eq!(Difference::between(&actual, &demanded).map(|it| it.to_string()).as_deref(), difference);
    }
}

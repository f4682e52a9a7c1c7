//! The same rules on a real log.

use std::{fs, path::Path};

use dacapo_check::{Checker, Rules, Source};
use dacapo_core::digest::digest_of;
use dacapo_service::invariants::{Declarations, prelude::*};

use super::{DENIES_TOO_MUCH, INVARIANTS, OFF_BY_ONE, STOCK, replaced};
use crate::{
    check::{says, viewed},
    support::{
        Scratch,
        process::{Bus, bus, service},
        run, stdout,
    },
};

const CHECK: &str = "check invariants.lua --db bus.db";

/// Fills a shelf with 2 items, offers them to Ada, and then asks for 3 and for 2.
fn trade(here: &Path, script: &str) -> Bus {
    fs::write(here.join("stock.lua"), script).expect("is written");
    fs::write(here.join("invariants.lua"), INVARIANTS).expect("is written");
    let bus = bus(here);
    let stock = service(here, &bus, "stock.lua", &[]);
    stock.ask_once("1", "POST", "/shelves/a/add", r#"{"count": 2}"#);
    stock.ask_once("2", "POST", "/offers/1", r#"{"shelf": "a", "user": 1, "name": "Ada Lovelace"}"#);
    bus.until("offer-1", |events| events.len() == 2);
    stock.ask_once("3", "POST", "/shelves/a/take", r#"{"count": 3}"#);
    stock.ask_once("4", "POST", "/shelves/a/take", r#"{"count": 2}"#);
    bus
}

#[test]
fn a_check_says_which_rules_it_cannot_judge_and_accuses_nothing_after_a_forgetting() {
    let scratch = Scratch::new("rules-check");
    let (here, bus) = (scratch.path(), trade(scratch.path(), STOCK));
    let parts = [
        "4 verdicts of 6 rules, 1 skipped",
        "judges GET /shelves/{shelf} only in simulations",
        "no event or recorded request has reached: Denied",
        "has no verdict where the time of the decision is not known: Opened",
    ];
    says(here, CHECK, 0, &parts);
    says(here, &format!("forget user-1 --bus {}", bus.url), 0, &[]);
    says(
        here,
        CHECK,
        0,
        &["has no verdict where a value is forgotten, or the request has expired: POST /offers/{offer}"],
    );
}

#[test]
fn a_violation_is_shown_at_its_request_with_the_states_that_were_read() {
    let scratch = Scratch::new("rules-check-violated");
    let here = scratch.path();
    let bus = trade(here, &replaced(&replaced(STOCK, OFF_BY_ONE), DENIES_TOO_MUCH));
    let parts = [
        "VIOLATED stock: offer-1: is denied although",
        "VIOLATED stock: shelf-a: POST /shelves/a/take gets 409",
        "by invariants.lua:16",
        "POST /shelves/a/take 2 gets 409",
        r#"the rule reads shelf-a: {"count":2}"#,
    ];
    says(here, CHECK, 1, &parts);
    let page = viewed(here, "/workflow?key=shelf-a", "The rule has read");
    assert!(page.contains("responded to"), "{page}");
    let (_, log) = bus.ask("GET", "/v1/events?limit=100", "");
    let refusal = log["events"].as_array().unwrap().iter().rfind(|event| event["data"]["status"] == 409).unwrap();
    viewed(here, &format!("/event/{}", refusal["id"].as_str().unwrap()), "there is no reason to refuse it");
}

#[test]
fn a_violation_outlasts_the_forgetting_of_its_request() {
    let scratch = Scratch::new("rules-check-kept");
    let (here, bus) =
        (scratch.path(), trade(scratch.path(), &replaced(STOCK, ["name = data.name", "name = data.name .. '!'"])));
    says(here, CHECK, 1, &["offer-1", "its Offered has name = \"Ada Lovelace!\""]);
    says(here, &format!("forget user-1 --bus {}", bus.url), 0, &[]);
    assert!(!says(here, CHECK, 1, &["the message is dropped"]).contains("Lovelace"));
}

#[test]
fn a_rule_accuses_nothing_once_by_has_lost_an_event_to_a_forgetting() {
    let scratch = Scratch::new("rules-check-lost");
    let (here, bus) = (scratch.path(), trade(scratch.path(), STOCK));
    let names = "bus:invariant('names', {
          by = function(event) return event.data.name end,
          on = { Offered = function() end },
          rules = { Opened = function(states) assert(states:get('Ada Lovelace'), 'is not for Ada') end },
        })";
    fs::write(here.join("invariants.lua"), names).expect("is written");
    says(here, CHECK, 0, &["1 verdict of 1 rule"]);
    says(here, &format!("forget user-1 --bus {}", bus.url), 0, &[]);
    let text = stdout(&run(here, &CHECK.split(' ').collect::<Vec<_>>()));
    assert!(text.contains("1 skipped") && !text.contains("VIOLATED"), "{text}");
}

/// A request adds 1 to each of some shelves, and says how many the first had. One in four says another number.
fn drawn_commit(seed: u64, commit: u64, counts: &mut [u64; 3]) -> serde_json::Value {
    let (mut events, draw) =
        (Vec::new(), |what: &dyn std::fmt::Debug, end: u64| digest_of(seed, &format!("{commit} {what:?}")) % end);
    for request in 0..=draw(&"requests", 3) {
        let emitted = if draw(&("long", request), 8) == 0 { 40 } else { draw(&("events", request), 4) };
        let shelves: Vec<usize> = (0..=emitted).map(|event| draw(&(request, event), 3) as usize).collect();
        let said = counts[shelves[0]] + u64::from(draw(&("wrong", request), 4) == 0);
        for shelf in &shelves[..emitted as usize] {
            counts[*shelf] += 1;
            events.push(json!({ "type": "Added", "key": format!("shelf-{shelf}"), "data": {} }));
        }
        let (parameters, time) =
            (json!({ "id": format!("{commit}-{request}"), "shelf": shelves[0].to_string() }), commit);
        let asked = json!({ "method": "POST", "route": "/{id}/{shelf}", "parameters": parameters, "emitted": emitted, "time": time });
        let data = json!({ "status": 200, "body": said.to_string(), "request": asked });
        events.push(json!({ "type": "RequestAnswered", "key": format!("request-{commit}-{request}"), "data": data }));
    }
    for (number, event) in events.iter_mut().enumerate() {
        (event["id"], event["source"]) = (format!("{commit}-{number}").into(), "stock".into());
    }
    events.into()
}

fn counting() -> Declarations {
    let counts = Invariant::new("counts", 0_u64).on("Added", |count, _| {
        *count += 1;
        Ok(())
    });
    let counts = counts.rule_on("Added", |states, _| ensure(states.time()?.0 % 5 != 0, "comes at a fifth commit"));
    let counts = counts.route("POST /{id}/{shelf}", |states, request, (id, shelf): (String, String)| {
        // Each request is an id of its own, so that each of its violations is listed.
        request.needs(states.get(&id).is_err(), "it is new")?;
        request.shows(states.get(format!("shelf-{shelf}")).unwrap_or_default().into())
    });
    counts.into()
}

#[test]
fn the_verdicts_are_the_same_however_the_log_is_split_into_pages() {
    for seed in 1..=dacapo_testkit::repeats(3, 40) {
        let scratch = Scratch::new("rules-pages");
        let (bus, mut counts) = (bus(scratch.path()), [0; 3]);
        for commit in 1..=12 {
            assert_eq!(bus.ask("POST", "/v1/events", &drawn_commit(seed, commit, &mut counts).to_string()).0, 200);
        }
        let in_pages_of = |size: &dyn Fn(u64) -> usize| {
            let source = Source::store(scratch.join("bus.db"));
            let mut checker = Checker::open(Rules::new("counts", counting()), source, None).unwrap();
            assert!((0..10_000).any(|step| checker.step_by(size(step)).unwrap().is_current));
            let report = checker.report(None).unwrap();
            (report.rows, report.violated, report.problems)
        };
        let whole = in_pages_of(&|_| usize::MAX);
        let rules = &whole.0[0].rules;
        assert!(whole.1.len() > 2 && rules.iter().all(|rule| rule.judged > 0 && rule.skipped == 0), "{whole:?}");
        assert_eq!(in_pages_of(&|_| 1), whole, "seed {seed}");
        assert_eq!(in_pages_of(&|step| 1 + (digest_of(seed, &step) % 9) as usize), whole, "seed {seed}");
    }
}

//! The page of one id, and the pages that lead to it.

use std::{sync::Arc, time::Duration};

use dacapo_reporting::{site::Site, workflows::Campaigns};
use dacapo_service::invariants::{Declarations, Invariant, Workflow, ensure};
use serde_json::{Value, json};

use crate::support::{Book, Scratch, get, judged_site, links, page, site};

const STORE: &str = "shop.db";

fn order() -> Workflow {
    Workflow::new("paid_or_expired", ["Placed"], ["Paid", "Expired"]).within(Duration::from_mins(20))
}

/// The store without declarations, and with them.
fn both(scratch: &Scratch, declarations: impl Into<Declarations>) -> [Site; 2] {
    [site(&scratch.path(STORE)), judged_site(scratch, STORE, declarations)]
}

fn publish(book: &mut Book, event_type: &str, key: &str) -> u64 {
    book.event(book.position(), event_type, key, "orders", None, &Value::Null)
}

fn emit(book: &mut Book, cause: u64, event_type: &str, key: &str) -> u64 {
    book.event(book.position(), event_type, key, "orders", Some(cause), &Value::Null)
}

/// A request writes these events on a key, and is recorded. Returns the position of the last one.
fn request(book: &mut Book, route: &str, key: &str, events: &[(&str, Value)]) -> u64 {
    let first = book.position() + 1;
    for (event_type, data) in events {
        book.event(book.position(), event_type, key, "orders", None, data);
        book.correlate_with(first);
    }
    let record =
        json!({"status": 200, "body": "", "request": {"method": "POST", "route": route, "emitted": events.len()}});
    let answered = book.event(book.position(), "RequestAnswered", &format!("request-{first}"), "orders", None, &record);
    book.correlate_with(first);
    answered - 1
}

/// The timer fires just before the payment, and is handled just after it.
fn pay_late(book: &mut Book, key: &str) {
    let timer = json!({"name": "PaymentDue", "type": "PaymentDue", "after_ms": 1_000});
    let set = request(book, "/place", key, &[("Placed", Value::Null), ("$TimerSet", timer)]);
    let due = book.fire(set);
    request(book, "/pay", key, &[("Paid", Value::Null), ("$TimerCancelled", json!({"name": "PaymentDue"}))]);
    emit(book, due, "Expired", key);
}

/// The words of a page between two marks.
fn words(page: &str, from: &str, to: &str) -> String {
    let (_, rest) = page.split_once(from).unwrap_or_else(|| panic!("{from} is not in {page}"));
    let part = rest.split_once(to).map_or(rest, |(part, _)| part);
    let texts = part.split('<').map(|tagged| tagged.split_once('>').map_or(tagged, |(_, text)| text));
    texts.collect()
}

fn verdict(page: &str) -> String {
    words(page, "id=\"verdict\"", "</section>")
}

fn graph(page: &str) -> String {
    words(page, "<ol class=\"history\"", "</ol>")
}

/// The page that a search leads to.
fn search(site: &mut Site, text: &str) -> String {
    let link = get(site, &format!("/events?q={text}")).location.expect("leads on");
    page(site, &link)
}

#[track_caller]
fn assert_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("{part} is not in its place in {text}")).1;
    }
}

#[test]
fn one_graph_has_both_requests_and_the_timer_and_marks_the_event_that_broke_the_rule() {
    let scratch = Scratch::new("one-expiry");
    let mut book = Book::new(&scratch.path(STORE));
    pay_late(&mut book, "order-7");
    book.commit();
    let [plain, judged] = both(&scratch, order()).map(|mut site| search(&mut site, "order-7"));
    let rows = ["POST /place", "Placed", "Timer set", "Timer fired", "POST /pay", "Paid", "too late", "Expired"];
    assert_in_order(&graph(&plain), &rows);
    assert_in_order(&graph(&judged), &rows);
    assert!(verdict(&plain).contains("Last step Expired") && !plain.contains("data-problem-mark"));

    let told =
        ["Violated", "Expired follows the ending Paid", "paid_or_expired", "handled PaymentDue", "Paid came between"];
    assert_in_order(&verdict(&judged), &told);
    assert_eq!(judged.matches("data-problem-mark").count(), 1);
    assert_in_order(&words(&judged, "data-problem-mark", "</li>"), &["Expired", "Breaks the rule paid_or_expired"]);
    assert!(!judged.contains("good"), "nothing is green: {judged}");
}

#[test]
fn the_pages_of_its_key_its_correlations_and_its_events_name_the_violation() {
    let scratch = Scratch::new("one-named");
    let mut book = Book::new(&scratch.path(STORE));
    pay_late(&mut book, "order-7");
    let placed = publish(&mut book, "Placed", "order-8");
    emit(&mut book, placed, "Paid", "order-8");
    book.commit();
    let mut site = judged_site(&scratch, STORE, order());
    for target in ["/key/order-7", "/correlation/c-1", "/correlation/c-5", "/event/e-8", "/events?q=key:order-7"] {
        let body = page(&mut site, target);
        let banner = words(&body, "id=\"violations\"", "</div>");
        assert!(banner.contains("order-7 violates paid_or_expired: Expired follows the ending Paid"), "{target}");
        assert!(links(&body).contains(&"/workflow?key=order-7".to_owned()) && !body.contains("all completed"));
    }
    assert_eq!(page(&mut site, "/correlation/c-1?as=dot").matches("breaks a rule").count(), 1);
    for target in ["/key/order-8", "/correlation/c-9"] {
        assert!(!page(&mut site, target).contains("id=\"violations\""), "{target}");
    }
}

#[test]
fn only_a_whole_id_or_key_leaves_the_search() {
    let scratch = Scratch::new("one-search");
    let mut book = Book::new(&scratch.path(STORE));
    book.event(0, "Placed", "order-7", "orders", None, &json!({"order": "no:7"}));
    publish(&mut book, "Noted", "type:Placed");
    book.commit();
    let mut site = judged_site(&scratch, STORE, order().by(|event| event.field::<Option<String>>("order")));
    for target in ["/events?q=no:7", "/events?q=+no:7+", "/workflow?key=order-7", "/workflow/e-1"] {
        assert_eq!(get(&mut site, target).location.as_deref(), Some("/workflow?key=no%3A7"), "{target}");
    }
    for filter in ["order", "%22order-7%22", "key:order-7", "type:Placed", "order-7&at=oldest"] {
        assert!(page(&mut site, &format!("/events?q={filter}")).contains("id=\"rows\""), "{filter}");
    }
    assert_eq!(get(&mut site, "/workflow?key=nothing").location.as_deref(), Some("/events?q=nothing"));
    for link in links(&page(&mut site, "/workflow?key=no:7")) {
        assert!(!page(&mut site, &link).contains("role=\"alert\""), "{link}");
    }
}

#[test]
fn an_order_behind_a_parked_shelf_is_told_with_the_error_of_that_shelf() {
    let scratch = Scratch::new("one-parked");
    let mut book = Book::new(&scratch.path(STORE));
    book.register("stock", &["Taken"]);
    for key in ["order-1", "order-2"] {
        let placed = publish(&mut book, "Placed", key);
        emit(&mut book, placed, "Taken", "shelf-9");
    }
    book.park("stock", "shelf-9", 1, "no <b>count</b>");
    book.commit();
    for mut site in both(&scratch, order()) {
        let behind = search(&mut site, "order-2");
        let told =
            ["Parked", "shelf-9", "stock", "no &lt;b&gt;count", "an earlier event", "dacapo retry stock shelf-9"];
        assert_in_order(&verdict(&behind), &told);
        assert!(graph(&behind).contains("behind Taken, parked in stock: no") && !behind.contains("order-1"));
        assert!(graph(&search(&mut site, "order-1")).contains("parked in stock: no"));
    }
}

#[test]
fn with_personal_values_a_parked_key_shows_the_latest_error_of_its_own_service_and_event() {
    let scratch = Scratch::new("one-personal");
    let mut book = Book::new(&scratch.path(STORE));
    book.register("stock", &["Placed"]);
    let mut stand_in = String::new();
    dacapo_core::bus::hide_reason(&mut stand_in);
    let parking = |book: &mut Book, service: &str, cause: u64, reason: &str| {
        let key = format!("$service/{service}");
        book.event(book.position(), "$Parked", &key, "$bus", Some(cause), &json!({"reason": reason}));
    };
    let placed = publish(&mut book, "Placed", "order-1");
    parking(&mut book, "stock", placed, "mended since");
    parking(&mut book, "stock", placed, "no rate");
    parking(&mut book, "mails", placed, "no address");
    book.park("stock", "order-1", 1, &stand_in);
    // Only an earlier event of this key has a `$Parked`.
    let earlier = publish(&mut book, "Placed", "order-2");
    parking(&mut book, "stock", earlier, "mended since");
    book.done("stock", earlier, 1, 0, &[]);
    publish(&mut book, "Placed", "order-2");
    book.park("stock", "order-2", 2, &stand_in);
    // However many parkings follow.
    let other = publish(&mut book, "Noted", "order-3");
    for _ in 0..=dacapo_reporting::log::LOOKED_AT_MAX {
        parking(&mut book, "stock", other, "of another key");
    }
    book.commit();
    let mut site = site(&scratch.path(STORE));
    let parked = search(&mut site, "order-1");
    assert!(verdict(&parked).contains("no rate") && graph(&parked).contains("parked in stock: no rate"));
    assert!(!parked.contains("may be personal"));
    for target in ["/", "/waiting", "/service/stock", &format!("/event/e-{placed}")] {
        assert!(page(&mut site, target).contains("no rate"), "{target}");
    }
    assert!(verdict(&search(&mut site, "order-2")).contains("may be personal"));
}

#[test]
fn an_order_that_waits_for_a_provider_names_it_before_the_rule_that_is_overdue() {
    for has_courier in [true, false] {
        let scratch = Scratch::new("one-call");
        let mut book = Book::new(&scratch.path(STORE));
        if has_courier {
            book.register("orders.psp", &["CallRequested.orders.psp"]);
        }
        let placed = publish(&mut book, "Placed", "order-3");
        let call = json!({"answer": "Charged", "call": {"request": {"method": "POST", "path": "/charges"}}});
        book.event(1, "CallRequested.orders.psp", "order-3", "orders", Some(placed), &call);
        book.commit();
        let [plain, judged] = both(&scratch, order()).map(|mut site| search(&mut site, "order-3"));
        for body in [&plain, &judged] {
            assert_in_order(
                &verdict(body),
                &[if has_courier { "waits for the response of psp" } else { "to call psp" }, "POST /charges"],
            );
            assert_in_order(&graph(body), &["Call to psp", "Awaited Charged"]);
            assert_eq!(body.contains("no service has registered"), !has_courier);
        }
        assert_in_order(&verdict(&judged), &["psp", "stuck after Placed", "awaits Expired or Paid"]);
    }
}

#[test]
fn a_batch_or_an_import_brings_only_the_events_of_this_id() {
    for orders in [3, 2_500] {
        let scratch = Scratch::new("one-batch");
        let mut book = Book::new(&scratch.path(STORE));
        for number in 1..=orders {
            publish(&mut book, "Placed", &format!("order-{number}"));
            book.correlate_with(1);
        }
        for number in 1..=orders {
            let taken = emit(&mut book, number, "Taken", &format!("shelf-{number}"));
            book.done("accounts", number, 1, 0, &[taken]);
        }
        book.commit();
        for mut site in both(&scratch, order()) {
            let body = search(&mut site, "order-2");
            assert_eq!(body.matches("data-p=").count(), 2, "{}", graph(&body));
            assert!(graph(&body).contains("on shelf-2") && body.contains("Only this id's part"));
        }
    }
}

#[test]
fn the_violation_in_the_middle_of_ten_thousand_events_is_shown_on_a_small_page() {
    let scratch = Scratch::new("one-long");
    let mut book = Book::new(&scratch.path(STORE));
    for number in 1..=10_000_u64 {
        // No stretch of these repeats.
        let event_type = if number.count_ones().is_multiple_of(2) { "Added" } else { "Taken" };
        book.event(number, event_type, "shelf-1", "stock", None, &json!({"left": 5_000_u64.abs_diff(number)}));
    }
    book.commit();
    let is_stocked =
        Invariant::new("is_stocked", ()).on("Taken", |(), event| ensure(event.field::<u64>("left")? > 0, "is empty"));
    let [plain, judged] = both(&scratch, is_stocked).map(|mut site| search(&mut site, "shelf-1"));
    for body in [&plain, &judged] {
        assert!(body.len() < 150_000 && body.contains("10,000 events"), "{} bytes", body.len());
        assert_in_order(body, &["data-p=\"1\"", "more events", "data-p=\"10000\""]);
    }
    assert!(judged.contains("data-p=\"5000\" data-problem-mark") && verdict(&judged).contains("is empty"));
}

#[test]
fn a_parked_effect_of_an_old_event_is_found_among_many_correlations() {
    let scratch = Scratch::new("one-old");
    let mut book = Book::new(&scratch.path(STORE));
    book.register("mails", &["Noticed"]);
    for number in 0..1_000 {
        let paid = publish(&mut book, "Paid", "account-1");
        if number == 400 {
            emit(&mut book, paid, "Noticed", "mail-1");
        }
    }
    book.park("mails", "mail-1", 1, "no address");
    book.commit();
    let body = search(&mut site(&scratch.path(STORE)), "account-1");
    assert!(verdict(&body).contains("no address") && graph(&body).contains("no address"));
}

#[test]
fn lists_group_ids_by_what_broke_and_offer_the_replay() {
    let scratch = Scratch::new("one-groups");
    let mut book = Book::new(&scratch.path(STORE));
    for number in 0..5 {
        pay_late(&mut book, &format!("late-{number}"));
    }
    for event_type in ["Placed", "Paid", "Paid"] {
        publish(&mut book, event_type, "twice");
    }
    book.commit();
    let is_early = Invariant::new("is_early", ())
        .on_with_id("Expired", |(), event, id| ensure(false, format!("{id} expires at {}", event.position)));
    let run = json!({"workflow": "paid_or_expired", "path": {"steps": ["Placed", "Paid", "Expired"]},
        "broken": "paid_or_expired", "count": 1, "seed": 1, "replay": "dacapo replay bug-1"});
    let mut campaigns = Campaigns::default();
    campaigns.read("file", &json!({"version": 1, "seeds": 1, "variants": [], "declared": [run]}).to_string()).unwrap();
    let mut site =
        judged_site(&scratch, STORE, Declarations::from(order()).and(is_early)).with_campaigns(Arc::new(campaigns));
    let groups = [
        "paid_or_expired: 6 violated",
        "5 ids: Expired follows the ending Paid",
        "in the same way:dacapo replay bug-1",
        "1 id: Paid follows the ending Paid",
        "by other steps:dacapo replay bug-1",
        "is_early: 5 violated",
        "5 ids: … expires at …",
    ];
    for target in ["/", "/workflows", "/workflows?show=violated"] {
        assert_in_order(&words(&page(&mut site, target), "id=\"problems\"", "</main>"), &groups);
    }
    let link = links(&page(&mut site, "/")).into_iter().find(|link| link.contains("group=")).expect("is there");
    let ids = words(&page(&mut site, &link), "id=\"ids\"", "</table>");
    assert!(ids.matches("late-").count() == 5 && !ids.contains("twice"), "{ids}");
    assert!(verdict(&search(&mut site, "late-0")).contains("dacapo replay bug-1"));
}

#[test]
fn an_effect_whose_cause_found_no_track_names_it_in_words() {
    let scratch = Scratch::new("one-tracks");
    let mut book = Book::new(&scratch.path(STORE));
    for number in 1..=7 {
        publish(&mut book, &format!("Asked{number}"), "order-1");
    }
    for number in 1..=7 {
        emit(&mut book, number, &format!("Answered{number}"), "order-1");
    }
    book.commit();
    let body = search(&mut site(&scratch.path(STORE)), "order-1");
    assert_eq!(body.matches("<p class=\"by\">because of").count(), 2, "{body}");
    assert!(body.contains("<p class=\"by\">because of Asked7 at 7"));
}

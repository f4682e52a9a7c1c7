//! Workflows by their variants, their map, and their comparison with a campaign.

use std::sync::Arc;

use dacapo_core::workflow::{ReachedVariant, ReachedVariants};
use dacapo_reporting::{site::Site, workflows::Campaigns};
use serde_json::{Value, json};

use crate::support::{Book, Scratch, get, links, page, site};

const SECOND_US: u64 = 1_000_000;

/// Appends a chain of causes on one key, and returns its last position.
fn request(book: &mut Book, second: u64, key: &str, types: &[&str]) -> u64 {
    let mut cause = None;
    for (step, event_type) in (0..).zip(types) {
        cause = Some(book.event(second * SECOND_US + step, event_type, key, "shop", cause, &json!({})));
    }
    book.position()
}

fn set_timer(book: &mut Book, second: u64, key: &str, cause: u64) -> u64 {
    let timer = json!({"name": "grace", "type": "GraceOver", "after_ms": 86_400_000});
    book.event(second * SECOND_US + 9, "$TimerSet", key, "shop", Some(cause), &timer)
}

/// Twenty orders are shipped, and twenty are cancelled late. Each other key says what is special about it.
fn shop(scratch: &Scratch) -> Site {
    let mut book = Book::new(&scratch.path("shop.db"));
    request(&mut book, 0, "stranded", &["Placed", "Reserved"]);
    request(&mut book, 0, "never-shipped", &["Placed", "Reserved", "Paid"]);
    for key in ["waits", "cancelled-early"] {
        let placed = request(&mut book, 1, key, &["Placed"]);
        set_timer(&mut book, 1, key, placed);
    }
    let cancelled = request(&mut book, 2, "cancelled-early", &["Cancelled"]);
    book.event(3 * SECOND_US, "$TimerCancelled", "cancelled-early", "shop", Some(cancelled), &json!({"name": "grace"}));
    for (number, end) in (0..40).zip(["Shipped", "Cancelled"].into_iter().cycle()) {
        let key = format!("order-{number}");
        request(&mut book, 10 + 2 * number, &key, &["Placed", "Reserved", "Paid"]);
        request(&mut book, 11 + 2 * number, &key, &[end]);
    }
    request(&mut book, 99, "parked", &["Placed", "ConfirmedDebit"]);
    book.park("accounts", "parked", 2, "no such account");
    request(&mut book, 100, "just-paid", &["Placed", "Reserved", "Paid"]);
    book.commit();
    site(&scratch.path("shop.db"))
}

fn census(site: &mut Site, parameters: &str) -> Value {
    serde_json::from_str(&page(site, &format!("/workflows?as=json&{parameters}"))).expect("is JSON")
}

fn variants(census: &Value) -> &[Value] {
    census["variants"].as_array().expect("is a list")
}

/// The variant whose newest example has this key.
fn variant_of<'a>(census: &'a Value, key: &str) -> &'a Value {
    variants(census).iter().find(|variant| variant["examples"][0]["key"] == key).expect(key)
}

fn workflow_of(site: &mut Site, key: &str, parameters: &str) -> String {
    page(site, &format!("/workflow?key={key}&{parameters}"))
}

#[test]
fn without_a_declaration_only_facts_make_a_workflow_stuck() {
    let scratch = Scratch::new("workflows-stopped");
    let mut site = shop(&scratch);
    let all = census(&mut site, "");
    for (key, state, count) in [
        ("stranded", "completed", 1),
        ("just-paid", "completed", 2),
        ("cancelled-early", "completed", 1),
        ("waits", "timer", 1),
        ("parked", "parked", 1),
        ("order-38", "completed", 20),
    ] {
        let variant = variant_of(&all, key);
        assert_eq!((&variant["state"], &variant["count"]), (&json!(state), &json!(count)), "{key}");
    }
    assert_eq!(variant_of(&all, "stranded").get("stopped"), Some(&Value::Null));
    let list = page(&mut site, "/workflows");
    assert!(list.contains("This grouping is a guess") && list.contains("begins = &quot;Placed&quot;"), "{list}");
    assert_eq!(list.matches(" stuck: ").count(), 1, "only the parked one");
    assert_eq!(variant_of(&all, "order-38")["median_us"], SECOND_US);
    assert!(workflow_of(&mut site, "parked", "").contains("no such account"));
    let outside_the_span = workflow_of(&mut site, "stranded", "last=1m");
    assert!(outside_the_span.contains("Last step Reserved") && outside_the_span.contains("Beside the usual"));
}

#[test]
fn a_charge_and_its_refund_are_no_repeated_call() {
    for (second, is_repeated) in [("Refunded", false), ("Charged", true)] {
        let scratch = Scratch::new("workflows-calls");
        let (mut book, call) = (Book::new(&scratch.path("shop.db")), "CallRequested.shop.pay");
        request(&mut book, 0, "order-1", &["Placed", call, "Charged", call, second]);
        book.commit();
        let list = page(&mut site(&scratch.path("shop.db")), "/workflows");
        assert_eq!(list.contains("(repeated)"), is_repeated, "{list}");
    }
}

#[test]
fn the_ends_of_a_span_make_no_variants() {
    let scratch = Scratch::new("workflows-span");
    let mut site = shop(&scratch);
    // It begins between the requests of one order, and ends between those of another.
    let part = census(&mut site, "from=2026-01-01T00:00:11&until=2026-01-01T00:00:31");
    let counts: Vec<_> = variants(&part).iter().map(|variant| &variant["count"]).collect();
    assert_eq!(counts, [5, 5]);
    assert_eq!(part["begun_earlier"], 1);
    assert!(page(&mut site, "/workflows?before=20").contains("A part of the log: events 1 to 19 of"));
    for wrong in ["from=soon", "last=7", "show=other", "as=xml", "before=-1"] {
        assert_eq!(get(&mut site, &format!("/workflows?{wrong}")).status, 400, "{wrong}");
    }
    for empty in ["before=0", "from=2030-01-01", "from=2026-01-02&until=2025-01-01"] {
        assert!(variants(&census(&mut site, empty)).is_empty(), "{empty}");
    }
}

#[test]
fn older_parts_have_each_long_workflow_once_and_whole() {
    let scratch = Scratch::new("workflows-parts");
    let mut book = Book::new(&scratch.path("long.db"));
    for number in 0..300 {
        request(&mut book, number, &format!("order-{number}"), &["Placed"]);
    }
    for cause in 1..=300 {
        let effect =
            book.event(400 * SECOND_US, "Shipped", &format!("parcel-{cause}"), "shop", Some(cause), &json!({}));
        book.done("accounts", cause, 1, 400 * SECOND_US, &[effect]);
    }
    book.commit();
    let mut site = site(&scratch.path("long.db"));
    let (mut before, mut counts) = (json!(301), Vec::new());
    while before != 1 {
        let part = census(&mut site, &format!("before={before}"));
        let [only] = variants(&part) else { panic!("{part}") };
        assert_eq!(only["variant"]["steps"], json!(["Placed", "Shipped"]));
        counts.extend(only["count"].as_u64());
        before = part["read"]["first"].clone();
    }
    assert!(counts.len() > 1 && counts.iter().sum::<u64>() == 300, "{counts:?}");
}

#[test]
fn a_variant_is_reached_with_its_command_or_never_simulated() {
    let scratch = Scratch::new("workflows-campaign");
    let mut site = shop(&scratch);
    let shipped = variant_of(&census(&mut site, ""), "order-38").clone();
    assert_eq!(shipped["simulated"], "unknown");
    let variant = serde_json::from_value(shipped["variant"].clone()).expect("is as in a campaign's file");
    let mut campaigns = Campaigns::default();
    campaigns.add("file", ReachedVariants::new(9, vec![ReachedVariant::new(variant, 7, "dacapo replay 7".to_owned())]));
    let mut site = site.with_campaigns(Arc::new(campaigns));
    let all = census(&mut site, "");
    let marks = ["order-38", "order-39", "stranded", "waits"].map(|key| &variant_of(&all, key)["simulated"]);
    assert_eq!(marks, ["reached", "never", "never", "not_ended"]);
    assert!(workflow_of(&mut site, "order-0", "").contains("data-copy=\"dacapo replay 7\""));
    assert!(workflow_of(&mut site, "order-1", "").contains("It lacks Cancelled. It also has Shipped."));
}

#[test]
fn the_map_has_timers_endings_untaken_types_and_read_models() {
    let scratch = Scratch::new("workflows-map");
    let mut site = shop(&scratch);
    let map = page(&mut site, "/map?as=dot");
    for part in [
        r"Reserved\nshop → nobody\n43 events\n1 ended",
        r"GraceOver\nshop → nobody\n0 events\n1 waiting",
        r"ConfirmedDebit\nshop → accounts\n1 event\n1 parked",
        r"20 events\n20 ended",
        r"accounts\nread model of 1 type",
        "n0 -> n1 [label=\"43\"",
        "style=dashed",
    ] {
        assert!(map.contains(part), "{part} is not in {map}");
    }
    assert!(page(&mut site, "/map?as=svg&before=9").contains("1 parked"), "a parked event is shown in every span");
}

#[test]
fn a_correlation_waits_for_its_timer_unless_another_has_cancelled_it() {
    let scratch = Scratch::new("workflows-timers");
    let mut site = shop(&scratch);
    let mut row = |list: &str, correlation: &str| {
        let page = page(&mut site, &format!("/correlations?before=12&show={list}"));
        Some(page.split_once(&format!("data-correlation=\"{correlation}\""))?.1.split_once("</tr>")?.0.to_owned())
    };
    let waits = row("all", "c-6").expect("is listed");
    assert!(["/key/waits", "waits for a timer", "GraceOver"].iter().all(|part| waits.contains(part)), "{waits}");
    assert_eq!(row("unfinished", "c-6"), Some(waits));
    assert!(row("all", "c-8").expect("is listed").contains(">completed<"));
    assert_eq!(row("unfinished", "c-8"), None);
}

#[test]
fn a_long_chain_with_branches_is_folded_on_every_page() {
    let scratch = Scratch::new("workflows-chain");
    let mut book = Book::new(&scratch.path("chain.db"));
    let mut cause = None;
    for round in 0..2_000 {
        cause = Some(book.event(round, "Polled", "feed", "shop", cause, &json!({})));
        book.event(round, if round == 900 { "Odd" } else { "Noted" }, "feed", "shop", cause, &json!({}));
    }
    book.commit();
    let mut site = site(&scratch.path("chain.db"));
    // Any recursion along the chain would overflow this stack.
    let pages = std::thread::Builder::new().stack_size(256 << 10).spawn(move || {
        for target in ["/correlation/c-1", "/workflow/e-1"] {
            let body = page(&mut site, target);
            assert!(body.len() < 50_000 && body.contains("the same repeats"), "{target} has {} bytes", body.len());
            assert!(links(&body).contains(&"/event/e-1802".to_owned()), "{target} shows the odd event");
        }
    });
    pages.expect("starts").join().expect("ends well");
}

#[test]
fn maps_and_lists_stay_small_when_every_event_has_its_own_type() {
    let scratch = Scratch::new("workflows-types");
    let mut book = Book::new(&scratch.path("types.db"));
    for number in 0..500 {
        let name = format!("n{number}");
        let first = request(&mut book, number, &name, &[&name]);
        book.event(number * SECOND_US, "ConfirmedDebit", &name, &name, Some(first), &json!({}));
    }
    book.commit();
    let mut site = site(&scratch.path("types.db"));
    for (target, note) in [("/map", "are left out"), ("/map/services", "too many"), ("/workflows", "1 to 100 of 500")] {
        let body = page(&mut site, target);
        assert!(body.contains(note) && body.len() < 1 << 20, "{target} has {} bytes", body.len());
    }
}

//! The pages of declared workflows.

use std::{
    sync::{Arc, Mutex, mpsc},
    time::Duration,
};

use dacapo_check::{Checker, Monitor, Rules, Source};
use dacapo_reporting::{site::Site, workflows::Campaigns};
use dacapo_service::invariants::{Declarations, Invariant, Workflow};
use serde_json::{Value, json};

use crate::support::{Book, Scratch, get, links, monitored_site, page};

fn order() -> Workflow {
    let order = Workflow::new("order", ["Placed"], ["Shipped"]).waits_after(["Paid", "Packed"]);
    order.by(|event| event.field::<Option<String>>("order")).within(Duration::from_secs(9))
}

/// Each event has a key of its own, and comes a microsecond after the last.
fn start(scratch: &Scratch, declarations: Declarations, orders: &[(&str, &str)]) -> (Site, Arc<Monitor>) {
    let mut book = Book::new(&scratch.path("shop.db"));
    for (id, steps) in orders {
        for step in steps.split(' ') {
            let number = book.position() + 1;
            book.event(number, step, &format!("key-{number}"), "shop", None, &json!({ "order": id }));
        }
    }
    book.commit();
    monitored_site(scratch, "shop.db", declarations)
}

fn judged(scratch: &Scratch, declarations: impl Into<Declarations>, orders: &[(&str, &str)]) -> Site {
    let (site, monitor) = start(scratch, declarations.into(), orders);
    monitor.refresh(Duration::from_secs(99));
    site
}

/// These members of each variant.
fn variants(site: &mut Site, members: &[&str]) -> Value {
    let all: Value = serde_json::from_str(&page(site, "/workflows?as=json")).expect("is JSON");
    let of_one = |variant: &Value| members.iter().map(|member| variant[*member].clone()).collect::<Value>();
    all["variants"].as_array().expect("is a list").iter().map(of_one).collect()
}

#[test]
fn variants_keep_their_order_and_problems_come_first() {
    let scratch = Scratch::new("declared-order");
    let orders = [
        ("a", "Placed Paid Packed Shipped"),
        ("b", "Placed Paid Noted Noted Packed Shipped"),
        ("c", "Placed Packed Paid Shipped"),
        ("<i>", "Placed"),
        ("twice", "Placed Shipped Shipped"),
    ];
    let mut site = judged(&scratch, order(), &orders);
    let expected = json!([["violated", 1, 2], ["stopped", 1, 0], ["completed", 2, 4], ["completed", 1, 3]]);
    assert_eq!(variants(&mut site, &["state", "count", "median_us"]), expected);
    assert!(links(&page(&mut site, "/")).contains(&"/workflow?key=%3Ci%3E".to_owned()));
    for link in links(&page(&mut site, "/workflows")).iter().filter(|it| it.starts_with('/') && !it.contains("json")) {
        assert!(!page(&mut site, link).contains("<i>"), "{link}");
    }
    let twice = page(&mut site, "/workflow?key=twice");
    assert!(twice.contains("Shipped follows the ending Shipped") && twice.contains("/correlation/c-18"), "{twice}");
    assert_eq!(get(&mut site, "/workflow/e-2").location.as_deref(), Some("/workflow?key=a"));
    let map = page(&mut site, "/map?as=dot");
    assert!(["then 2", "1 stuck", "1 violated", "3 ended"].iter().all(|part| map.contains(part)), "{map}");
}

#[test]
fn a_repeated_id_has_a_case_for_each_beginning_and_a_long_path_is_cut() {
    let scratch = Scratch::new("declared-repeats");
    let long = format!("Placed {}Shipped", "Paid ".repeat(120));
    let mut site = judged(&scratch, order().repeats(), &[("a", "Placed Shipped Placed Placed Shipped"), ("b", &long)]);
    assert_eq!(variants(&mut site, &["state", "count"]), json!([["stopped", 1], ["completed", 2], ["completed", 1]]));
    let long = page(&mut site, "/workflow?key=b");
    assert!(long.contains("×62") && long.contains("more events than are shown"), "{long}");
}

#[test]
fn a_path_that_has_both_failed_and_passed_is_red_only_where_it_is_violated() {
    let scratch = Scratch::new("declared-campaign");
    let is_right = Invariant::new("is_right", ())
        .by(|event| event.field::<Option<String>>("order"))
        .on_with_id("Shipped", |(), _, id| if id == "wrong" { Err("is wrong".into()) } else { Ok(()) });
    let site = judged(
        &scratch,
        Declarations::from(order()).and(is_right),
        &[("right", "Placed Shipped"), ("wrong", "Placed Shipped"), ("new", "Placed")],
    );
    let run = |broken: Option<&str>, replay: &str| json!({ "workflow": "order", "path": { "steps": ["Placed", "Shipped"] }, "broken": broken, "count": 1, "seed": 1, "replay": replay });
    let file = json!({ "version": 1, "seeds": 2, "variants": [], "declared": [run(None, "one"), run(Some("is_right"), "two")] });
    let mut campaigns = Campaigns::default();
    campaigns.read("file", &file.to_string()).unwrap();
    let mut site = site.with_campaigns(Arc::new(campaigns));
    assert_eq!(
        variants(&mut site, &["simulated", "replay"]),
        json!([["failed", "two"], ["never", null], ["reached", "one"]])
    );
}

#[test]
fn an_id_that_two_declarations_find_stuck_does_not_look_like_two() {
    let scratch = Scratch::new("declared-addends");
    let payment = Workflow::new("payment", ["Placed"], ["Paid"]).by(|event| event.field::<Option<String>>("order"));
    let both = Declarations::from(order()).and(payment.within(Duration::from_secs(9)));
    let list = page(&mut judged(&scratch, both, &[("a", "Placed")]), "/workflows");
    assert!(list.contains(r#"Stuck <span class="chip">1 + 1<"#), "{list}");
    assert!(list.contains(r#"Violated <span class="chip">0<"#), "{list}");
}

#[test]
fn a_cold_cache_shows_its_progress_and_no_count() {
    let scratch = Scratch::new("declared-cold");
    let (hold, held) = mpsc::channel::<()>();
    let held = Mutex::new(held);
    let slow = Invariant::new("slow", ()).on("Placed", move |(), _| held.lock().unwrap().recv().or(Ok(())));
    let (mut site, monitor) = start(&scratch, Declarations::from(order()).and(slow), &[("a", "Placed")]);
    assert!(page(&mut site, "/").contains("0 of 1 events"));
    assert_eq!(get(&mut site, "/workflows?as=json").status, 503);
    let of_key = page(&mut site, "/workflow?key=key-1");
    assert!(of_key.contains("0 of 1 events") && of_key.contains("/event/e-1"), "{of_key}");
    assert!(!monitor.metrics().unwrap().contains("dacapo_check_stuck{"));
    drop(hold);
    monitor.refresh(Duration::from_secs(99));
    assert!(page(&mut site, "/").contains("order: 1 stuck"));
}

#[test]
fn the_metrics_keep_their_counts_while_the_log_is_read_again() {
    const STUCK: &str = "dacapo_check_stuck{invariant=\"order\"} 1";
    let scratch = Scratch::new("declared-again");
    drop(judged(&scratch, order(), &[("a", "Placed")]));
    let source = Source::store(scratch.path("shop.db"));
    let checker = Checker::open(Rules::new("rules", order().into()), source, Some(&scratch.path("own.db"))).unwrap();
    let (edit, edits) = mpsc::channel::<Rules>();
    let monitor = Monitor::start(checker, move || Ok(edits.try_recv().ok())).unwrap();
    monitor.refresh(Duration::from_secs(99));
    assert!(monitor.metrics().unwrap().contains(STUCK));

    // The test takes only the first of these messages, so the new fold begins and cannot end.
    let (tell, told) = mpsc::sync_channel::<()>(0);
    let slow =
        Invariant::new("slow", ()).on("Placed", move |(), _| tell.send(()).and_then(|()| tell.send(())).or(Ok(())));
    let mut edited = Rules::new("rules", Declarations::from(order()).and(slow));
    edited.digest = 1;
    assert!(edit.send(edited).is_ok());
    told.recv().unwrap();
    let metrics = monitor.metrics().unwrap();
    assert!(metrics.contains(STUCK) && metrics.contains("dacapo_check_position 0"), "{metrics}");
}

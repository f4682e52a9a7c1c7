//! A shop's workflows in the viewer, beside those of its campaign.

use std::fs;

use dacapo_core::{EventId, EventType, store::Query};
use dacapo_service::Client;
use serde_json::{Value, json};

use super::{questions::event, with_people};
use crate::support::{Running, browser::Browser, code, prints, run, write};

const SHOP: &str = r#"
bus:register("shop")
bus:add_event_listener("Placed", function(_, key) bus:send("Paid", key, false, nil, {}) end)
"#;
const WORKLOAD: &str = r#"
bus:publisher("till")
require("invariants")
bus:workload(function() return { { at = 0, event = { type = "Placed", key = "order-1", data = {} } } } end)
"#;
const INVARIANTS: &str = r#"bus:workflow("order", { begins = "Placed", ends = "Paid", within = 0.001 })"#;
/// A key with all that means something in a path or in a page.
const STRANDED: &str = "zoë/a b?c#<i>e</i>";
const ADDRESS: &str = "ann@example.com";

/// Eleven orders are paid, one of them by a forgotten person, and one is not. Forty other types cause each other.
async fn publish(bus: &Client) {
    let mut events = vec![event("stranded", "Placed", STRANDED, &json!({"note": "<i>x</i>"}))];
    events.push(event("ann", "Placed", "ann", &json!({"email": ADDRESS})));
    events.push(event("paid-ann", "Paid", "ann", &json!({})).with_causation(EventId::of("ann")));
    for number in 0..10 {
        let key = format!("order-{number}");
        events.push(event(&key, "Placed", &key, &json!({})));
        events.push(event(&format!("paid-{number}"), "Paid", &key, &json!({})).with_causation(EventId::of(&*key)));
    }
    for number in 0..40 {
        let mut step = event(&format!("s{number}"), &format!("<i>Step{number}"), "import", &json!({}));
        step.causation = (number > 0).then(|| EventId::of(format!("s{}", (number - 1) / 3)));
        events.push(step);
    }
    // The roots of one batch would share a correlation.
    for batch in events.chunk_by(|_, next| next.causation.is_some()) {
        bus.publish_all(batch.to_vec()).await.expect("is taken");
    }
    bus.query(&Query { types: vec![EventType::of("Paid")], ..Query::default() }).await.expect("is answered");
}

/// Follows a link, and sees that its page fits, keeps text as text, and has no forgotten value.
async fn open(browser: &mut Browser, link: &str) {
    browser.click(link).await;
    browser.loaded().await;
    browser.fits("main").await;
    let is_wrong = format!("!!document.querySelector('i') || document.body.innerHTML.includes({ADDRESS:?})");
    assert_eq!(browser.eval(&is_wrong).await, json!(false), "{link}");
}

#[test]
fn a_stranded_order_is_found_and_was_never_simulated() {
    with_people("page-workflows", async |scratch, [mut browser]| {
        let here = scratch.path();
        write(here, "services/shop.lua", SHOP);
        write(here, "workload.lua", WORKLOAD);
        write(here, "invariants.lua", INVARIANTS);
        prints(0, here, "sim --services services --workload workload.lua --seeds 1");
        let mut serve = Running::start(here, &["serve", "--db", "bus.db", "--listen", "127.0.0.1:0"]);
        let url = serve.line()["bus"].as_str().expect("an address").to_owned();
        prints(0, here, &format!("personal Placed email --bus {url}"));
        publish(&Client::builder(&url).connect().await.expect("is there")).await;
        prints(0, here, &format!("forget ann --bus {url}"));
        let mut view = Running::start(here, &["view", "bus.db", "--bus", &url, "--listen", "127.0.0.1:0"]);
        let viewer = view.line()["viewer"].as_str().expect("an address").to_owned();

        let looks = [(390, true), (1_440, false)];
        for &(width, is_dark) in dacapo_testkit::repeats(&looks[..1], &looks) {
            browser.look(width, 900, is_dark).await;
            browser.go(&viewer).await;
            browser.shows("#problems", "order: 1 stuck").await;
            open(&mut browser, "#problems li a").await;
            browser.shows("h1", STRANDED).await;
            browser.shows("#verdict", "stuck after Placed").await;
            browser.shows(".simulation", "Never simulated").await;
            open(&mut browser, ".crumbs a").await;
            open(&mut browser, ".variants .chip.good").await;
            browser.shows(".simulation.good code", "dacapo replay").await;
            open(&mut browser, ".crumbs a").await;
            browser.keep(&format!("workflows-{width}")).await;
            open(&mut browser, ".top a[href$='/map']").await;
            browser.shows(".flow .reader", "read model of 1 type").await;
            browser.until("document.querySelector('.flow').viewBox.baseVal.width < 1440").await;
            browser.click(".flow .node.wrong").await;
            browser.shows("#beside", "1 stuck").await;
        }
        assert_eq!(browser.errors(), Vec::<String>::new());

        prints(0, here, "export bus.db -o variants.json");
        prints(0, here, "export bus.db --map -o map.svg");
        let read = |name: &str| fs::read_to_string(here.join(name)).expect("is written");
        let exported: Value = serde_json::from_str(&read("variants.json")).expect("is JSON");
        assert_eq!([0, 1].map(|row| &exported["variants"][row]["simulated"]), ["never", "reached"]);
        assert!(read("map.svg").contains("1 stuck"));
        assert_eq!(code(&run(here, &["export", "bus.db", "-o", "other.json", "--variants", "map.svg"])), 2);
    });
}

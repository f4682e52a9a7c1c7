//! The README's bug on a real bus, and the page of its order.

use std::{fs, path::Path};

use serde_json::json;

use super::with_people;
use crate::support::{
    Running,
    browser::Browser,
    code, dacapo,
    process::{bus, service},
    run,
};

#[test]
fn a_search_for_a_paid_and_expired_order_shows_its_race() {
    with_people("page-order", async |scratch, [mut browser]| {
        let (here, example) = (scratch.path(), Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/expiry"));
        fs::create_dir(here.join("services")).expect("is made");
        for file in ["services/orders.lua", "workload.lua", "invariants.lua"] {
            fs::copy(example.join(file), here.join(file)).expect("is copied");
        }
        let mut campaign = dacapo(here);
        // The command in the picture begins as this one does.
        #[cfg(unix)]
        std::os::unix::process::CommandExt::arg0(&mut campaign, "dacapo");
        assert_eq!(code(&campaign.args(["sim", "--jobs", "1"]).output().expect("starts")), 1);

        let bus = bus(here);
        let orders = service(here, &bus, "services/orders.lua", &[]);
        let has = |event_type: &str| bus.until("order-7", |events| events.iter().any(|it| it["type"] == event_type));
        // The pause holds the timer's event back until the order is paid.
        assert_eq!(code(&run(here, &["pause", "orders", "--bus", &bus.url])), 0);
        assert_eq!(orders.ask_once("place", "POST", "/orders/7", r#"{"pay_within":1}"#).0, 201);
        has("PaymentDue");
        assert_eq!(orders.ask_once("pay", "POST", "/orders/7/pay", "").0, 200);
        assert_eq!(code(&run(here, &["pause", "--resume", "orders", "--bus", &bus.url])), 0);
        has("Expired");

        let mut view = Running::start(here, &["view", "bus.db", "--listen", "127.0.0.1:0"]);
        browser.go(view.line()["viewer"].as_str().expect("an address")).await;
        browser.shows("#problems", "paid_or_expired: 1 violated").await;
        browser.fill("#q", "order-7").await;
        browser.press("Enter").await;
        browser.loaded().await;
        browser.shows("#verdict h2", "Expired follows the ending Paid").await;
        browser.shows("#verdict .remedy code", "replay bug-").await;
        browser.shows(".history", "too late: it had fired").await;
        // `DACAPO_UPDATE_README=1 tools/test --all dacapo page::order` makes them anew.
        for (name, is_dark) in [("order-light", false), ("order-dark", true)] {
            browser.look(1_280, 800, is_dark).await;
            browser.picture(name).await;
        }
        browser.look(360, 800, true).await;
        browser.fits(".history").await;
        browser.until("document.querySelector('.history .wrong').getBoundingClientRect().top < innerHeight").await;
        browser.eval("document.querySelector('label.lead').click()").await;
        browser.until("document.querySelector('.history li').checkVisibility()").await;
        browser.press("n").await;
        browser.shows("#notice", "Problem 1 of 1").await;
        let marked = "document.querySelector('.history .wrong .event').textContent";
        assert_eq!(browser.eval(marked).await, json!("Expired"));
        assert_eq!(browser.errors(), Vec::<String>::new());

        // The page follows the log, but holds still while a row is chosen. A refused request is a row.
        assert_eq!(orders.ask_once("again", "POST", "/orders/7/pay", "").0, 409);
        browser.press("j").await;
        browser.shows("#live", "paused since").await;
        browser.press("Escape").await;
        browser.eval("document.activeElement.blur()").await;
        browser.shows(".history", "Refused POST /orders/7/pay").await;
        // So it works below any path of a proxy.
        browser.until("!document.querySelector('[href^=\"/\"], [src^=\"/\"], [action^=\"/\"]')").await;

        the_failed_run_is_judged_like_the_log(&mut browser).await;
        browser.eval("document.querySelector('.brand').click()").await;
        browser.shows("#live", "live").await;
        drop(view);
        browser.shows("#live", "Not updated since").await;
    });
}

#[test]
fn an_open_table_drops_the_events_that_a_restore_has_lost() {
    with_people("page-restore", async |scratch, [mut browser]| {
        let here = scratch.path();
        bus(here).publish("Placed", &["saved-1"], &json!({}));
        assert_eq!(code(&run(here, &["backup", "--db", "bus.db", "-o", "backup.db"])), 0);
        bus(here).publish("Placed", &["lost-1"], &json!({}));
        let mut view = Running::start(here, &["view", "bus.db", "--listen", "127.0.0.1:0"]);
        browser.go(&format!("{}events", view.line()["viewer"].as_str().expect("an address"))).await;
        browser.shows("#rows", "lost-1").await;
        browser.shows("#live", "live").await;
        assert_eq!(code(&run(here, &["restore", "backup.db", "--db", "bus.db"])), 0);
        browser.until("/^(?!.*lost-1).*saved-1/s.test(document.querySelector('#rows')?.textContent)").await;
    });
}

async fn the_failed_run_is_judged_like_the_log(browser: &mut Browser) {
    browser.look(1_280, 900, false).await;
    let pages = [
        (".top a[href$='/runs']", "main table", "paid_or_expired"),
        ("main tbody a.event", ".verdict", "Look at services/orders.lua"),
        ("#history h2 a", "#verdict", "Expired follows the ending Paid"),
        (".top a[href$='/workflows']", "#problems", "paid_or_expired: 1 violated"),
        (".top a[href$='/events']", "#failure", "violates paid_or_expired"),
        ("#failure a", "#history", "Fault a timer fires"),
    ];
    for (link, part, words) in pages {
        browser.click(link).await;
        browser.loaded().await;
        browser.shows(part, words).await;
    }
}

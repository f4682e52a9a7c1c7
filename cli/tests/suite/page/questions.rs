//! Questions that people bring to the viewer of a running bank, at a desk and on a phone.

use std::fs;

use dacapo_core::{EventId, EventType, Key, NewEvent, Source};
use dacapo_reporting::log::LOOKED_AT_MAX;
use dacapo_service::Client;
use serde_json::{Value, json};

use super::{TYPED, demo::Demo, person::Person, with_people};
use crate::support::{
    Running,
    browser::{Browser, WIDTHS},
    dacapo,
};

/// An event of a program that is not one of the services.
pub(crate) fn event(id: &str, event_type: &str, key: &str, data: &Value) -> NewEvent {
    NewEvent::new(EventId::of(id), EventType::of(event_type), Key::of(key), data).with_source(Source::of("till"))
}

async fn search(browser: &mut Browser, text: &str) {
    browser.fill("#q", text).await;
    browser.press("Enter").await;
    browser.loaded().await;
}

async fn text(browser: &mut Browser, expression: &str) -> String {
    browser.eval(expression).await.as_str().expect("a text").to_owned()
}

#[test]
fn the_viewer_answers_in_the_words_of_the_bank() {
    with_people("page-questions", async |scratch, [first, second]| {
        let demo = Demo::start(scratch.path(), &["--customers", "0"]);
        let mut ada = Person::with_account(first, &demo, "ada", "500").await;
        let mut lou = Person::with_account(second, &demo, "lou", "40").await;
        lou.submit("open", &[("name", "Gold")]).await;
        lou.balance("c102-gold", "£0.00").await;
        lou.submit(
            "pay",
            &[("account", "c102-everyday"), ("to", "c101-everyday"), ("amount", "30.50"), ("reference", "lunch")],
        )
        .await;
        ada.balance("c101-everyday", "£530.50").await;
        ada.submit("pay", &[("to", "c102-gold"), ("amount", "1160.12")]).await;
        ada.browser.shows("#deed-pay .wrong", "not enough money").await;
        assert_eq!(ada.browser.eval(TYPED).await, json!(["c102-gold", "1160.12", ""]));

        // Ada's account is emptied by orders that are not hers, and some of the money is taken out.
        let bus = Client::connect(&format!("http://{}", demo.bus)).await.expect("is there");
        for (id, to, pence) in [("x1", "c102-everyday", 50), ("x2", "c102-gold", 53_000)] {
            let order = json!({"from": "c101-everyday", "to": to, "pence": pence});
            bus.publish(event(id, "PendingTransaction", &format!("trans-{id}"), &order)).await.expect("is taken");
        }
        lou.balance("c102-everyday", "£10.00").await;
        lou.submit("pay", &[("account", "c102-everyday"), ("to", "c102-gold"), ("amount", "1")]).await;
        lou.balance("c102-gold", "£531.00").await;
        lou.submit("withdraw", &[("account", "c102-gold"), ("amount", "400")]).await;
        lou.balance("c102-gold", "£131.00").await;

        let browser = &mut ada.browser;
        let viewer = demo.viewer.trim_end_matches('/');
        for width in WIDTHS {
            browser.look(width, 900, false).await;
            browser.go(&format!("{viewer}/events")).await;
            browser.fits(if width > 1_000 { "table.events" } else { "td.what" }).await;
            browser.keep(&format!("events-{width}")).await;
            why_was_it_rejected(browser).await;
            what_came_of_the_lunch(browser, width).await;
            what_happened_at_that_time(browser).await;

            browser.go(&format!("{viewer}/key/acc-c101-everyday")).await;
            browser.shows(".history", "+£30.50").await;
            browser.keep(&format!("key-{width}")).await;
            browser.click(".actions a[href*=trace-money]").await;
            browser.loaded().await;
            browser.shows("h1 + .answer", "£130.50 is with c102-gold, £400.00 left the bank.").await;
            let warning = text(browser, "document.querySelector('.alert').textContent").await;
            assert_eq!(warning, "£530.50 left c101-everyday without a request of its owner, in 2 payments.");
            browser.sees_every_edge().await;
            browser.fits(".node").await;
            browser.keep(&format!("money-{width}")).await;
            assert_eq!(browser.errors(), Vec::<String>::new());
        }
    });
}

async fn why_was_it_rejected(browser: &mut Browser) {
    let example = text(browser, "document.querySelector('#q').placeholder").await;
    search(browser, example.strip_prefix("an id, or ").expect("names a filter")).await;
    browser.until("document.querySelector('#rows tr')").await;
    browser.fill("#q", "ada rej").await;
    let suggested = browser.eval("[...document.querySelector('#q').list.options].map((one) => one.value)").await;
    assert_eq!(suggested, json!(["ada type:RejectedTransaction"]));
    search(browser, "C101-EVERYDAY rejected").await;
    browser.shows("#rows td", "holds £530.50, £1,160.12 are needed").await;
}

async fn what_came_of_the_lunch(browser: &mut Browser, width: u32) {
    search(browser, "Lunch").await;
    browser.click("#rows a[href*='/correlation/']").await;
    browser.loaded().await;
    browser.shows("h1", "£30.50 from c102-everyday to c101-everyday, lunch").await;
    browser.fits(".history").await;
    browser.press("2").await;
    browser.loaded().await;
    browser.shows(".node .name", "PendingTransaction £30.50").await;
    browser.fits(".node").await;
    browser.click(".node").await;
    browser.shows("#beside pre", "\"reference\": \"lunch\"").await;
    browser.fits("#beside").await;
    let is_clear = "(() => { const [card, payload] = ['.node', '#beside'].map((one) => document.querySelector(one).getBoundingClientRect());
        return card.right <= payload.left || card.bottom <= payload.top; })()";
    browser.until(is_clear).await;
    browser.keep(&format!("graph-{width}")).await;
    browser.click("#beside button").await;
    browser.until("!document.querySelector('#beside')").await;
}

async fn what_happened_at_that_time(browser: &mut Browser) {
    // A zone in which no day ends during this test.
    let is_morning = browser.eval("new Date().getUTCHours() < 12").await == json!(true);
    let zone = if is_morning { "Asia/Kolkata" } else { "America/Bogota" };
    browser.call("Emulation.setTimezoneOverride", json!({"timezoneId": zone})).await;
    search(browser, "lunch").await;
    browser.shows("thead", "Time (UTC)").await;
    browser.click("button.zone").await;
    let minute = text(browser, "new Date(document.querySelector('time').dateTime).toTimeString().slice(0, 5)").await;
    search(browser, &format!("{minute} lunch")).await;
    browser.shows("thead", "Time (local)").await;
    browser.shows("#rows time", &format!(" {minute}:")).await;
    browser.click("button.zone").await;
    search(browser, &format!("{minute} lunch")).await;
    browser.shows(".empty", "No event matches").await;
}

#[test]
fn a_search_goes_on_until_its_page_is_full_and_the_viewer_is_quiet_in_the_terminal() {
    with_people("page-search", async |scratch, [mut browser]| {
        let log = scratch.path().join("stderr");
        let arguments =
            "demo --customers 0 --service-port 0 --listen 127.0.0.1:0 --viewer 127.0.0.1:0 --page 127.0.0.1:0";
        let mut demo = Running::of(
            dacapo(scratch.path()).args(arguments.split(' ')).stderr(fs::File::create(&log).expect("can be made")),
        );
        let links = demo.line();
        let [bus, viewer] = ["bus", "viewer"].map(|name| links[name].as_str().expect("an address"));
        let bus = Client::connect(bus).await.expect("is there");
        // A hundred needles, of which one request finds forty.
        let noted = |number: usize| {
            let word = if number.is_multiple_of(LOOKED_AT_MAX / 40) { "needle" } else { "hay" };
            event(&format!("n{number}"), "Noted", "notes", &json!({"text": format!("{word}-{number}.")}))
        };
        for batch in (0..LOOKED_AT_MAX * 5 / 2).map(noted).collect::<Vec<_>>().chunks(500) {
            bus.publish_all(batch.to_vec()).await.expect("is taken");
        }
        let ways = [("", "next"), ("&at=oldest", "prev")];
        for (width, (start, onwards)) in WIDTHS.into_iter().zip(ways) {
            browser.look(width, 900, false).await;
            browser.go(&format!("{viewer}events?q=needle{start}")).await;
            browser.shows("#searched", "60 events on this page").await;
            browser.click(&format!("a[rel={onwards}]")).await;
            browser.loaded().await;
            browser.until("!document.querySelector('#searched .more')").await;
            browser.shows("#searched", "40 events on this page").await;
            search(&mut browser, "needle-0.").await;
            browser.until(r"/^1 event on this page; ([\d,]+) of \1 were searched.$/.test(document.querySelector('#searched').textContent)").await;
        }

        let file = "fetch(document.querySelector('a[download]').href).then((file) => file.text())";
        search(&mut browser, "needle").await;
        assert_eq!(text(&mut browser, file).await.lines().count(), 100, "the download has all matches");

        let order = json!({"from": "nobody-a", "to": "nobody-b", "pence": 1});
        bus.publish(event("x", "PendingTransaction", "trans-x", &order)).await.expect("is taken");
        let before = fs::read_to_string(&log).expect("is there");
        for map in ["map", "map/services"] {
            browser.go(&format!("{viewer}{map}")).await;
            browser.sees_every_edge().await;
        }
        assert_eq!(fs::read_to_string(&log).expect("is there"), before, "drawing logs nothing");
    });
}

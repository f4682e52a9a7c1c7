//! The bus's page for parked lanes, as an administrator uses it.

use std::fs;

use dacapo_core::{Data, EventType, NewEvent, store::Query};
use dacapo_service::Client;
use serde_json::{Value, json};

use super::{questions::event, with_people};
use crate::support::{
    Running,
    browser::{Browser, WIDTHS},
    dacapo, run, stdout,
};

const SERVICE: &str = r#"
bus:register("ledger")
bus:add_event_listener("Moved", function() error("<i>no such entry</i>") end)
"#;
/// A key with all that means something in a path or in a page.
const KEY: &str = "zoë/a b?c#d%2F+<i>e</i>";
const DIGITS: &str = "12345678901234567890123";

const LOOK: &str = ".lane button:nth-child(1)";
const RETRY: &str = ".lane button:nth-child(2)";
const SKIP: &str = ".lane button:nth-child(3)";

/// Enters a token, and presses "Show" once a lane is parked.
async fn show(browser: &mut Browser, token: &str) {
    wait_until_parked(browser, token).await;
    browser.eval("document.querySelector('#lanes').replaceChildren()").await;
    browser.fill("#token", token).await;
    browser.click("#who button").await;
    browser.shows(".lane h2", KEY).await;
}

async fn wait_until_parked(browser: &mut Browser, token: &str) {
    wait_for(browser, token, "/v1/services/ledger/lanes?parked=true", "no such entry").await;
}

/// Waits until the bus answers with this text.
async fn wait_for(browser: &mut Browser, token: &str, path: &str, text: &str) {
    let script = format!(
        "(async () => {{ const ask = () => fetch({path:?}, {{ headers: {{ authorization: 'Bearer {token}' }} }});
           for (let left = 1000; left > 0; left--) {{
             if ((await (await ask()).text()).includes({text:?})) return true;
             await new Promise((done) => setTimeout(done, 50)); }} }})()"
    );
    assert_eq!(browser.eval(&script).await, json!(true), "{path} never says {text}");
}

/// What was done to lanes, and with which token.
async fn audit_trail(bus: &Client) -> Vec<String> {
    let query = Query { types: ["$Retried", "$Skipped"].map(EventType::of).to_vec(), ..Query::default() };
    let events = bus.query(&query).await.expect("is answered").events;
    events
        .iter()
        .map(|event| format!("{} by {}", event.event_type, event.data.to::<Value>().expect("is JSON")["by"]))
        .collect()
}

#[test]
fn a_parked_lane_is_looked_at_retried_and_skipped_by_an_administrator_alone() {
    with_people("page-parked", async |scratch, [mut browser]| {
        let here = scratch.path();
        let [ops, reader, worker] =
            ["ops --administer", "reader --read", "worker --service ledger --publish *@*"].map(|rights| {
                let arguments: Vec<&str> = "token new --db bus.db".split(' ').chain(rights.split(' ')).collect();
                stdout(&run(here, &arguments)).trim().to_owned()
            });
        let mut serve = Running::start(
            here,
            &["serve", "--db", "bus.db", "--listen", "127.0.0.1:0", "--auth", "--set", "failures_max=1"],
        );
        let url = serve.line()["bus"].as_str().expect("an address").to_owned();
        fs::write(here.join("ledger.lua"), SERVICE).expect("can be written");
        let _service = Running::of(
            dacapo(here)
                .args(["service", "ledger.lua", "--bus", &url])
                .env("DACAPO_TOKEN", &worker)
                .env("RUST_LOG", "off"),
        );
        let bus = Client::builder(&url).token(&worker).connect().await.expect("is there");
        let moved = |id: &str| NewEvent {
            data: Data::from_text(format!(r#"{{"n":{DIGITS},"note":"<i>x</i>"}}"#)).expect("is JSON"),
            ..event(id, "Moved", KEY, &json!({}))
        };
        for width in WIDTHS {
            browser.look(width, 900, false).await;
            browser.go(&format!("{url}/parked")).await;
            browser.shows("#said.bad", "token").await;
            wait_for(&mut browser, &ops, "/v1/services", "ledger").await;
            // The service does not take the first of them.
            let noted = event(&format!("n-{width}"), "Noted", KEY, &json!({}));
            bus.publish_all(vec![noted, moved(&format!("m-{width}"))]).await.expect("is taken");

            show(&mut browser, &reader).await;
            browser.shows(".lane p", "<i>no such entry</i>").await;
            browser.click(LOOK).await;
            browser.shows(".lane pre", DIGITS).await;
            assert_eq!(browser.eval("document.querySelectorAll('i').length").await, json!(0), "text stays text");
            browser.click(RETRY).await;
            browser.shows(".lane .bad", "administer").await;
            browser.fits(".lane").await;
            browser.keep(&format!("parked-{width}")).await;

            show(&mut browser, &ops).await;
            browser.click(RETRY).await;
            browser.shows("#said", "delivered again").await;
            show(&mut browser, &ops).await;
            for is_sure in [false, true] {
                browser.eval(&format!("void (window.confirm = () => {is_sure})")).await;
                browser.click(SKIP).await;
            }
            browser.shows("#said", "was skipped").await;
            browser.until("!document.querySelector('.lane')").await;
        }
        let mut done = ["$Retried by \"ops\"", "$Skipped by \"ops\""].repeat(2);
        assert_eq!(audit_trail(&bus).await, done);

        // Another administrator was faster, and the lane is parked at its next event.
        bus.publish_all(vec![moved("first"), moved("second")]).await.expect("is taken");
        show(&mut browser, &ops).await;
        let path = format!("/v1/services/ledger/lanes/{}/skip", dacapo_core::uri::encoded(KEY));
        assert!(post(&url, &path, &url, &ops).starts_with("HTTP/1.1 200"));
        done.push("$Skipped by \"ops\"");
        wait_until_parked(&mut browser, &ops).await;
        browser.click(SKIP).await;
        browser.shows("#said", "nothing was done").await;

        let refused = post(&url, &path, "http://other.example", &ops);
        assert!(refused.starts_with("HTTP/1.1 403") && refused.contains("pages of this origin"), "{refused}");
        assert_eq!(audit_trail(&bus).await, done);
    });
}

/// The answer to a request of a page of this origin.
fn post(url: &str, path: &str, origin: &str, token: &str) -> String {
    let headers = [&*format!("origin: {origin}"), &*format!("authorization: Bearer {token}")];
    let answer =
        crate::support::http::request(url.trim_start_matches("http://"), &format!("POST {path}"), &headers, "");
    answer.head + &answer.body
}

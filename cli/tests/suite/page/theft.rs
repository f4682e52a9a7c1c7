//! From the overview to the theft of `demo --fraud`, with the mouse alone.

use std::time::Duration;

use super::{demo::Demo, with_people};
use crate::support::browser::WIDTHS;

#[test]
fn two_clicks_lead_to_the_forger_and_to_who_has_the_money() {
    with_people("page-theft", async |scratch, [mut browser]| {
        let mut demo = Demo::start(scratch.path(), &["--fraud", "--customers", "2"]);
        let is_over = async {
            while !demo.ask("/v1/events?key=acc-pike-everyday").to_string().contains("withdrawal") {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), is_over).await.expect("the last accomplice withdraws");
        let looks = WIDTHS.into_iter().flat_map(|width| [(width, false), (width, true)]);
        for (width, dark) in looks.step_by(dacapo_testkit::repeats(3, 1)) {
            let look = format!("{width}-{}", if dark { "dark" } else { "light" });
            browser.look(width, 900, dark).await;
            browser.go(&demo.viewer).await;
            browser.shows("#forged", "3 payments without a request, £1,500.00").await;
            browser.fits("#forged").await;
            browser.keep(&format!("theft-overview-{look}")).await;

            browser.click("#forged li a").await;
            browser.loaded().await;
            browser.shows("#forgery h2", "£480.00 from wren-savings to magpie-everyday").await;
            browser.shows("#forgery", "statement-export, which is no service").await;
            browser.fits("#forgery").await;
            browser.keep(&format!("theft-event-{look}")).await;

            browser.click("#forgery .button").await;
            browser.loaded().await;
            browser.shows(".answer", "£480.00 is with gull-savings.").await;
            browser.shows("svg.map", "no request").await;
            browser.fits(".answer").await;
            browser.keep(&format!("theft-money-{look}")).await;
        }
        browser.look(1_280, 900, false).await;
        browser.go(&demo.viewer).await;
        browser.click("#forged .button").await;
        browser.loaded().await;
        browser.shows(".answer", "£821.39 is with gull-savings").await;
        browser.shows(".answer", "£600.00 left the bank").await;
        browser.sees_every_edge().await;
        browser.picture("theft").await;
        assert_eq!(browser.errors(), Vec::<String>::new());
        demo.end_quietly();
    });
}

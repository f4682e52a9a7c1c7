//! The list of correlations, and parked keys on the overview.

use dacapo_reporting::site::Site;
use serde_json::json;

use crate::support::{Book, Scratch, get, page, site, small_bank};

fn on_page(page: &str) -> Vec<String> {
    page.split("data-correlation=\"").skip(1).filter_map(|rest| Some(rest.split_once('"')?.0.to_owned())).collect()
}

/// Follows “Older” to the end.
fn listed(site: &mut Site, which: &str) -> Vec<String> {
    let (mut all, mut target) = (Vec::new(), format!("/correlations?show={which}"));
    loop {
        let page = page(site, &target);
        all.extend(on_page(&page));
        let Some((before_link, _)) = page.split_once("\" rel=\"next\"") else { return all };
        target = before_link.rsplit('"').next().expect("is a link").replace("&amp;", "&");
    }
}

#[test]
fn correlations_are_listed_newest_first_with_the_failed_and_unfinished_apart() {
    let scratch = Scratch::new("correlations");
    let mut book = small_bank(&scratch.path("bank.db"));
    book.event(50_000, "$Skipped", "$service/accounts", "$bus", Some(6), &json!({}));
    book.event(60_000, "$OwnerLeft", "$service/accounts", "$bus", None, &json!({}));
    book.commit();
    let mut site = site(&scratch.path("bank.db"));
    assert!(page(&mut site, "/").contains("<a href=\"/correlations\">Correlations</a>"));
    assert_eq!(listed(&mut site, "all"), ["c-6", "c-12", "c-8", "c-2", "c-1"]);
    assert_eq!(listed(&mut site, "failed"), ["c-6", "c-12"]);
    assert_eq!(listed(&mut site, "unfinished"), ["c-12", "c-8"]);
    let all = page(&mut site, "/correlations");
    let states = ["skipped", "parked", "pending", "completed"].map(|state| all.matches(&format!(">{state}<")).count());
    assert_eq!(states, [1, 1, 1, 2]);
    assert_eq!(all.matches("no money has moved").count(), 1, "one payment was rejected");
    assert_eq!(get(&mut site, "/correlations?show=other").status, 400);
}

#[test]
fn each_correlation_is_on_one_page_and_an_old_failure_is_on_the_first() {
    let scratch = Scratch::new("correlations-pages");
    let mut book = Book::new(&scratch.path("long.db"));
    book.event(0, "ConfirmedDebit", "stuck", "till", None, &json!({}));
    book.park("accounts", "stuck", 1, "it fails");
    // 120 correlations take turns, so each has events on every page. Every second one is left unfinished.
    for number in 0..1_200 {
        let cause = (number >= 120).then(|| 2 + number % 120);
        let position = book.event(number, "ConfirmedCredit", &format!("k-{number}"), "till", cause, &json!({}));
        if number % 2 == 0 {
            book.done("accounts", position, 1, number, &[]);
        }
    }
    book.commit();
    let mut site = site(&scratch.path("long.db"));
    let newest_first = || (1..=121).rev().map(|root| format!("c-{root}"));
    assert_eq!(listed(&mut site, "all"), newest_first().collect::<Vec<_>>());
    assert_eq!(listed(&mut site, "unfinished"), newest_first().step_by(2).collect::<Vec<_>>());
    assert_eq!(on_page(&page(&mut site, "/correlations?show=failed")), ["c-1"]);
}

#[test]
fn a_parked_key_is_red_and_has_its_reason_and_its_command() {
    let scratch = Scratch::new("parked");
    let _book = small_bank(&scratch.path("bank.db"));
    let waiting = page(&mut site(&scratch.path("bank.db")), "/waiting");
    let (_, card) = waiting.split_once("<div class=\"card bad\">").expect("there is a red card");
    assert!(
        card.contains("the handler panicked") && card.contains("data-copy=\"dacapo retry accounts acc-carol\""),
        "{card}"
    );
}

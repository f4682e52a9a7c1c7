//! Pages, pictures and downloads agree with the log and with each other, whatever their limits.

use std::collections::BTreeSet;

use dacapo_service::invariants::Workflow;
use proptest::{collection::vec, prelude::*};
use serde_json::json;

use crate::support::{Book, Scratch, get, judged_site, links, page, site, small_bank};

/// The positions of the rows or boxes of a page.
fn positions(page: &str) -> Vec<u64> {
    page.split("data-p=\"").skip(1).filter_map(|rest| rest.split('"').next()?.parse().ok()).collect()
}

/// The address of the link that ends just before `mark`.
fn link_before(page: &str, mark: &str) -> Option<String> {
    Some(page.split_once(mark)?.0.rsplit('"').next()?.replace("&amp;", "&"))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn a_trace_puts_no_more_into_an_account_than_it_holds(
        transfers in vec((0..4_usize, 1..4_usize, 1..100_u64), 0..200),
        limits in vec(1..400_usize, 4),
    ) {
        let scratch = Scratch::new("trace-limits");
        let mut book = Book::new(&scratch.path("bank.db"));
        let mut balances = [200; 4];
        for account in 0..4 {
            book.event(0, "ConfirmedCredit", &format!("acc-{account}"), "t", None, &json!({"why": "deposit", "pence": 200}));
        }
        for (from, ahead, pence) in transfers {
            let (to, pence) = ((from + ahead) % 4, pence.min(balances[from]));
            (balances[from], balances[to]) = (balances[from] - pence, balances[to] + pence);
            let order = json!({"from": from.to_string(), "to": to.to_string(), "pence": pence});
            let cause = Some(book.event(0, "AcceptedTransaction", "trans", "t", None, &order));
            for (event_type, account) in [("ConfirmedDebit", from), ("ConfirmedCredit", to)] {
                book.event(0, event_type, &format!("acc-{account}"), "t", cause, &json!({"why": "transfer", "pence": pence}));
            }
        }
        book.commit();
        let mut site = site(&scratch.path("bank.db"));
        for limit in limits.into_iter().chain([3_000]) {
            let body = page(&mut site, &format!("/trace-money?event=e-1&read={limit}"));
            let answer = body.split("class=\"answer\">").nth(1).and_then(|rest| rest.split(".<").next()).expect("answers");
            let mut total = 0;
            for (amount, place) in answer.split(", ").filter_map(|part| part.split_once(" pence is ")) {
                let amount: u64 = amount.parse().expect("a number");
                total += amount;
                match place.strip_prefix("with ") {
                    Some(account) => prop_assert!(amount <= balances[account.parse::<usize>().expect("a name")], "{answer}"),
                    None => prop_assert!(limit < 3_000 && body.contains(">Go on<"), "{answer}"),
                }
            }
            prop_assert_eq!(total, 200, "{}", answer);
        }
    }

    #[test]
    fn paging_while_events_arrive_gives_each_match_once(first in 0..300_u64, arrivals in vec(0..50_u64, 1..5), forwards: bool) {
        let scratch = Scratch::new("growing");
        let mut book = Book::new(&scratch.path("log.db"));
        let mut publish = |number| {
            for _ in 0..number {
                book.event(0, if book.position().is_multiple_of(2) { "Odd" } else { "Even" }, "k", "t", None, &json!({}));
            }
            book.commit();
            book.position()
        };
        let mut end = publish(first);
        let mut site = site(&scratch.path("log.db"));
        let (start, onwards) = if forwards { ("&at=oldest", "\" rel=\"prev\"") } else { ("", "\" rel=\"next\"") };
        let (mut target, mut seen) = (Some(format!("/events?q=type:Odd{start}")), Vec::new());
        let mut arrivals = arrivals.into_iter();
        while let Some(address) = target {
            let body = page(&mut site, &address);
            seen.extend(positions(&body));
            target = link_before(&body, onwards);
            // What arrives is newer than the first page, so only a reader who goes forwards meets it.
            let grown = publish(arrivals.next().unwrap_or(0));
            end = if forwards && target.is_some() { grown } else { end };
        }
        seen.sort_unstable();
        prop_assert_eq!(seen, (1..=end).step_by(2).collect::<Vec<_>>());
    }

    #[test]
    fn a_graph_and_its_download_have_the_same_events_and_the_parked_one(causes in vec(0..200_u64, 1..120), parked in 0..120_u64) {
        let scratch = Scratch::new("graph-download");
        let mut book = Book::new(&scratch.path("log.db"));
        book.event(0, "Imported", "import", "t", None, &json!({}));
        for cause in causes {
            let (key, cause) = (format!("k-{}", book.position() + 1), 1 + cause % book.position());
            book.event(0, "ConfirmedDebit", &key, "t", Some(cause), &json!({}));
        }
        let parked = 2 + parked % (book.position() - 1);
        book.park("accounts", &format!("k-{parked}"), 1, "it fails");
        book.commit();
        let mut site = site(&scratch.path("log.db"));
        let (mut target, mut drawn) = (Some("/correlation/c-1?view=graph".to_owned()), BTreeSet::new());
        while let Some(address) = target {
            let body = page(&mut site, &address);
            let file = page(&mut site, &links(&body).into_iter().find(|link| link.ends_with("as=svg")).expect("is offered"));
            prop_assert_eq!(positions(&body), positions(&file));
            prop_assert!(file.contains(">parked<"));
            drawn.extend(links(&body).into_iter().filter(|link| link.starts_with("/event/")));
            target = body.split("rel=\"next\" href=\"").nth(1).and_then(|rest| Some(rest.split('"').next()?.replace("&amp;", "&")));
        }
        prop_assert_eq!(drawn.len() as u64, book.position());
    }
}

#[test]
fn a_stopped_trace_says_its_extent_and_its_links_lead_to_each_later_payment_once() {
    let scratch = Scratch::new("trace-goes-on");
    let mut book = Book::new(&scratch.path("bank.db"));
    for _ in 0..120 {
        let order = json!({"from": "a", "to": "b", "pence": 1});
        let cause = Some(book.event(0, "AcceptedTransaction", "trans", "t", None, &order));
        for (event_type, key) in [("ConfirmedDebit", "acc-a"), ("ConfirmedCredit", "acc-b")] {
            book.event(0, event_type, key, "t", cause, &json!({"why": "transfer", "pence": 1}));
        }
    }
    book.commit();
    let mut site = site(&scratch.path("bank.db"));
    let rows = |body: &str| body.split("<tr id=\"e").skip(1).map(|row| positions(row)[0]).collect::<Vec<_>>();
    let whole = page(&mut site, "/trace-money?account=a");
    assert!(whole.contains("All that left this account") && rows(&whole).len() == 120, "{whole}");
    for limit in [100, 101] {
        let first = page(&mut site, &format!("/trace-money?account=a&read={limit}"));
        assert!(first.contains("What left this account from position 1 to just before position "), "{first}");
        assert!(first.contains(&format!(">b</a>: {} pence not traced", rows(&first).len())), "{first}");
        let onwards = links(&first).into_iter().find(|link| link.contains("account=a&way=")).expect("is offered");
        let second = page(&mut site, &onwards);
        assert!(second.contains(" to the end of the log") && !second.contains("All that left"), "{second}");
        assert_eq!([rows(&first), rows(&second)].concat(), rows(&whole));
    }
    // The last debit is at this position.
    assert_eq!(rows(&page(&mut site, "/trace-money?account=a&at=359")), [358]);
}

#[test]
fn a_download_fails_if_the_log_is_replaced_or_ends_before_its_filter() {
    let scratch = Scratch::new("replaced-download");
    let [mut whole, mut restored] = [("whole.db", 1_200), ("restored.db", 10)].map(|(name, events)| {
        let mut book = Book::new(&scratch.path(name));
        for _ in 0..events {
            book.event(0, "Noted", "k", "t", None, &json!({}));
        }
        book.commit();
        site(&scratch.path(name))
    });
    let first = get(&mut whole, "/events?as=jsonl");
    let rest = first.rest.expect("has a second piece");
    assert_eq!(first.body.lines().count() + whole.answer(&rest).body.lines().count(), 1_200);
    assert_eq!(restored.answer(&rest).status, 404);
    assert_eq!(get(&mut restored, "/events?as=jsonl&after=5&after-id=e-5").status, 200);
    assert_eq!(get(&mut restored, "/events?as=jsonl&after=5&after-id=lost").status, 404);
    let beyond = get(&mut restored, "/events?q=after:99999&as=jsonl");
    assert!(beyond.status == 400 && beyond.body.contains("never had position 99999"), "{beyond:?}");
}

#[test]
fn an_unknown_account_is_not_traced() {
    let scratch = Scratch::new("unknown-account");
    let _book = small_bank(&scratch.path("bank.db"));
    assert_eq!(get(&mut site(&scratch.path("bank.db")), "/trace-money?account=alise").status, 404);
}

#[test]
fn any_key_works_in_a_link() {
    let scratch = Scratch::new("odd-keys");
    let mut book = Book::new(&scratch.path("log.db"));
    for key in ["say \"hi\"", "back\\slash", "star*", "starling", "..", ".", "a/../b", "~2F", "a,b"] {
        book.event(0, "Noted", key, "t", None, &json!({}));
    }
    book.commit();
    let mut site = site(&scratch.path("log.db"));
    let keys = links(&page(&mut site, "/events")).into_iter().filter(|link| link.starts_with("/key/"));
    let mut found = Vec::new();
    for link in keys.rev() {
        assert!(!link.ends_with('.') && !link.contains("%2F"), "a browser or a proxy would change {link}");
        let table = link_before(&page(&mut site, &link), "\">Show in the table").expect("is offered");
        found.extend(positions(&page(&mut site, &table)));
    }
    assert_eq!(found, (1..=9).collect::<Vec<_>>());
}

#[test]
fn the_lists_of_correlations_say_which_is_violated() {
    let scratch = Scratch::new("violated-correlation");
    let mut book = Book::new(&scratch.path("log.db"));
    for (key, steps) in [("order-1", &["Paid"][..]), ("order-2", &["Paid", "Expired"])] {
        let placed = book.event(0, "Placed", key, "t", None, &json!({}));
        for step in steps {
            book.event(0, step, key, "t", Some(placed), &json!({}));
        }
    }
    book.commit();
    let mut site = judged_site(&scratch, "log.db", Workflow::new("order", ["Placed"], ["Paid", "Expired"]));
    for (list, expected) in [("all", [1, 1]), ("failed", [1, 0])] {
        let body = page(&mut site, &format!("/correlations?show={list}"));
        assert_eq!([">violated<", ">completed<"].map(|chip| body.matches(chip).count()), expected, "{list}");
    }
}

#[test]
fn a_service_lists_the_keys_that_wait_for_it() {
    let scratch = Scratch::new("waiting-keys");
    let mut book = Book::new(&scratch.path("log.db"));
    for number in 0..71 {
        book.event(0, "ConfirmedDebit", &format!("order-{number}"), "t", None, &json!({}));
    }
    book.done("accounts", 1, 1, 0, &[]);
    book.commit();
    let body = page(&mut site(&scratch.path("log.db")), "/service/accounts");
    assert!(body.contains("70 keys wait") && body.contains("/key/order-70") && !body.contains("None."), "{body}");
}

#[test]
fn calls_of_unknown_effect_in_ended_workflows_are_one_line_for_each_ending() {
    let scratch = Scratch::new("ended-calls");
    let mut book = Book::new(&scratch.path("log.db"));
    let call = format!("{}shop.pay", dacapo_core::bookkeeping::CALL_REQUESTED);
    book.register("shop.pay", &[&call]);
    // Only recent calls are listed, and the time of this one lies ahead.
    let after_us = 1 << 52;
    for (number, ending) in ["Voided", "Voided", "Paid", "Charging"].into_iter().enumerate() {
        let key = format!("order-{number}");
        let position = book.event(after_us, "Placed", &key, "shop", None, &json!({}));
        let note = json!({"key": key, "position": position, "why": "status 500"});
        book.event(after_us, "$CallUnknown", "$service/shop.pay", "$bus", None, &note);
        book.event(after_us, ending, &key, "shop", None, &json!({}));
    }
    book.commit();
    let body = page(&mut judged_site(&scratch, "log.db", Workflow::new("order", ["Placed"], ["Paid", "Voided"])), "/");
    for text in [
        "1 key</span> the call to pay has",
        "2 workflows ended with <strong>Voided",
        "1 workflow ended with <strong>Paid",
    ] {
        assert!(body.contains(text), "{text}: {body}");
    }
}

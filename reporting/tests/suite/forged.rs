//! Payments without a request: where they show, and what is said of the money.

use serde_json::json;

use crate::support::{Book, Scratch, links, page, site, small_bank};

/// An order and its acceptance, whose position is returned.
fn pay(book: &mut Book, from: &str, to: &str, pence: u64, request: Option<&str>) -> u64 {
    let (key, moved) = (format!("trans-{}", book.position()), json!({ "from": from, "to": to, "pence": pence }));
    let source = if request.is_some() { "transactions" } else { "night-job" };
    let order = book.event(0, "PendingTransaction", &key, source, None, &json!({ "request": request }));
    let accepted = book.event(0, "AcceptedTransaction", &key, "accounts", Some(order), &moved);
    for (event_type, account) in [("ConfirmedDebit", from), ("ConfirmedCredit", to)] {
        let change = json!({ "why": "transfer", "pence": pence });
        book.event(0, event_type, &format!("acc-{account}"), "accounts", Some(accepted), &change);
    }
    book.commit();
    accepted
}

#[test]
fn a_forged_payment_shows_as_soon_as_it_is_in_the_log_and_wherever_its_events_do() {
    let scratch = Scratch::new("forged");
    let mut book = Book::new(&scratch.path("log.db"));
    let proper = pay(&mut book, "ada", "ben", 100, Some("r-1"));
    let mut site = site(&scratch.path("log.db"));
    assert!(page(&mut site, "/").contains("Every payment has a request"));

    let forged = pay(&mut book, "ada", "eve", 2_139, None);
    pay(&mut book, "eve", "fay", 2_000, Some("r-2"));
    for target in ["/", "/trace-money", "/forged"] {
        let text = page(&mut site, target);
        assert!(text.contains("1 payment without a request, 2,139 pence"), "{target}");
        assert!(links(&text).contains(&format!("/event/e-{forged}")), "{target}");
    }
    for position in forged - 1..=forged + 2 {
        let text = page(&mut site, &format!("/event/e-{position}"));
        assert!(
            text.contains("id=\"forgery\"") && text.contains("night-job</bdi></b>, which is no service"),
            "{position}"
        );
    }
    assert!(!page(&mut site, &format!("/event/e-{proper}")).contains("id=\"forgery\""));
    assert_eq!(page(&mut site, "/key/acc-ada").matches("no request").count(), 1, "one of its two debits");
    assert!(page(&mut site, "/map/services").contains("1 with no request"));
    for view in ["", "?view=lanes", "?view=timeline", "?as=dot"] {
        for (payment, is_marked) in [(forged, true), (proper, false)] {
            let text = page(&mut site, &format!("/correlation/c-{}{view}", payment - 1));
            assert_eq!(text.contains("no request"), is_marked, "{view}");
        }
    }
    // The last is its debit, of which the transfer is the cause.
    for start in ["forged=all".to_owned(), format!("event=e-{forged}"), format!("event=e-{}", forged + 1)] {
        let text = page(&mut site, &format!("/trace-money?{start}"));
        assert!(text.contains("2,000 pence is with fay, 139 pence is with eve."), "{start}: {text}");
    }
    let file = page(&mut site, "/trace-money?forged=all&as=html");
    assert!(file.contains("night-job") && file.contains("2,000 pence is with fay"));
    assert_eq!(links(&file), [""; 0], "it needs no server");
}

#[test]
fn in_a_log_that_knows_no_requests_nobody_is_suspected() {
    let scratch = Scratch::new("unsuspected");
    let _book = small_bank(&scratch.path("log.db"));
    let mut site = site(&scratch.path("log.db"));
    for target in ["/", "/event/e-3", "/trace-money?account=alice"] {
        assert!(!page(&mut site, target).contains("a request"), "{target}");
    }
}

#[test]
fn answers_of_timers_and_decisions_make_no_payment_suspect_but_that_of_a_request_does() {
    let scratch = Scratch::new("only-timers");
    let mut book = Book::new(&scratch.path("log.db"));
    pay(&mut book, "ada", "ben", 100, None);
    let mut site = site(&scratch.path("log.db"));
    for (route, is_suspect) in [("timer expire", false), ("decision", false), ("/pay", true)] {
        let answer =
            json!({ "status": 409, "body": "", "request": { "method": "POST", "route": route, "emitted": 0 } });
        book.event(0, "RequestAnswered", "answers", "accounts", None, &answer);
        book.commit();
        assert_eq!(page(&mut site, "/").contains("without a request"), is_suspect, "{route}");
    }
}

#[test]
fn the_money_tab_comes_with_the_first_money() {
    let scratch = Scratch::new("moneyless");
    let mut book = Book::new(&scratch.path("log.db"));
    book.event(0, "Noted", "note-1", "notes", None, &json!({}));
    book.commit();
    let mut site = site(&scratch.path("log.db"));
    let mut has_tab = || links(&page(&mut site, "/")).contains(&"/trace-money".to_owned());
    assert!(!has_tab());
    pay(&mut book, "ada", "ben", 100, Some("r-1"));
    assert!(has_tab());
}

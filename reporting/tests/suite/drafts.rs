//! The declaration that the page of guessed workflows suggests.

use serde_json::{Value, json};

use crate::support::{Book, Scratch, page, site};

/// Appends a chain of causes. Each step is a type and a key.
fn chain(book: &mut Book, steps: &[(&str, &str)], data: &Value) {
    let mut cause = None;
    for (event_type, key) in steps {
        cause = Some(book.event(book.position(), event_type, key, "shop", cause, data));
    }
}

/// The suggestion for twelve workflows, in one line.
fn draft(test: &str, write: impl Fn(&mut Book, u64)) -> Option<String> {
    let scratch = Scratch::new(test);
    let mut book = Book::new(&scratch.path("shop.db"));
    (0..12).for_each(|number| write(&mut book, number));
    book.commit();
    let list = page(&mut site(&scratch.path("shop.db")), "/workflows");
    assert_eq!(list.contains("<pre>"), !list.contains("docs/guides/invariants.md"), "{list}");
    let lua = list.split_once("<pre>")?.1.split_once("</pre>")?.0.replace("&quot;", "'");
    Some(lua.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[test]
fn a_transfer_ends_on_its_own_key_and_not_on_an_account() {
    let lua = draft("draft-bank", |book, number| {
        let key: &str = &format!("trans-{number}");
        let accepted = [("Pending", key), ("Accepted", key), ("Debited", "acc-1"), ("Credited", "acc-2")];
        let rejected = [("Pending", key), ("Rejected", key)];
        chain(book, if number % 4 > 0 { &accepted } else { &rejected }, &json!({}));
    });
    let expected =
        "bus:workflow('trans', { begins = 'Pending', ends = { 'Accepted', 'Rejected' }, within = 3600, -- seconds })";
    assert_eq!(lua.as_deref(), Some(expected));
}

#[test]
fn steps_on_different_keys_are_joined_by_a_field_or_by_their_correlation() {
    for (has_field, by) in [(true, "return event.data['order'] end"), (false, "return event.correlation end")] {
        let lua = draft("draft-by", |book, number| {
            let data = if has_field { json!({"currency": "EUR", "order": number}) } else { json!({"currency": "EUR"}) };
            chain(book, &[("Placed", &format!("order-{number}")), ("Shipped", &format!("parcel-{number}"))], &data);
        });
        assert!(lua.as_ref().is_some_and(|lua| lua.contains(by) && lua.contains("ends = { 'Shipped' }")), "{lua:?}");
    }
}

#[test]
fn keys_that_are_used_again_repeat() {
    let lua = draft("draft-repeats", |book, number| {
        let key: &str = &format!("bike-{}", number % 3);
        chain(book, &[("Rented", key), ("Returned", key)], &json!({}));
    });
    assert!(lua.as_ref().is_some_and(|lua| lua.contains("repeats = true")), "{lua:?}");
}

#[test]
fn a_step_at_which_some_have_stopped_is_no_ending() {
    let lua = draft("draft-waits", |book, number| {
        let key: &str = &format!("order-{number}");
        let steps = [("Placed", key), ("Paid", key), ("Shipped", key)];
        chain(book, &steps[..if number == 0 { 2 } else { 3 }], &json!({}));
    });
    assert!(lua.as_ref().is_some_and(|lua| lua.contains("ends = { 'Shipped' }, waits_after = { 'Paid' }")), "{lua:?}");
}

#[test]
fn nothing_is_suggested_that_would_accuse_a_workflow() {
    let lua = draft("draft-none", |book, number| {
        let key: &str = &format!("order-{number}");
        let steps = [("Placed", key), ("Shipped", key)];
        chain(book, &steps[usize::from(number == 0)..], &json!({}));
    });
    assert_eq!(lua, None, "one is shipped without a beginning");
}

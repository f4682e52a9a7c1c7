//! Workflows and variants of made-up logs.

use super::*;
use crate::{Event, EventId, EventType, Key, NewEvent, Position, Source, Version, WallTime};

/// Events such as `Paid order-1 0`: a type, a key, and perhaps the index of the cause. With `+` in its place, the event
/// is of the same request as the one before.
fn log(text: &str) -> Vec<Event> {
    let (mut events, mut versions) = (Vec::<Event>::new(), std::collections::BTreeMap::new());
    for (position, line) in (1..).zip(text.split(", ")) {
        let words: Vec<&str> = line.split(' ').collect();
        let data = serde_json::json!({ "name": "due", "type": "Due", "after_ms": 1 });
        let id = EventId::of(format!("e{position}"));
        let mut event =
            NewEvent::new(id, EventType::of(words[0]), Key::of(words[1]), &data).with_source(Source::of("shop"));
        if words.get(2) == Some(&"+") {
            event = event.with_correlation(events.last().unwrap().correlation.clone());
        } else if let Some(cause) = words.get(2) {
            let cause = &events[cause.parse::<usize>().unwrap()];
            event = event.with_causation(cause.id.clone()).with_correlation(cause.correlation.clone());
        }
        let version = versions.entry(words[1]).or_insert(0);
        *version += 1;
        events.push(event.accepted(Position(position), Version(*version), WallTime(0)));
    }
    events
}

fn workflows(events: &[Event]) -> Vec<(Workflow, Variant)> {
    let mut steps = Steps::default();
    for event in events {
        steps.push(event);
    }
    steps.workflows().iter().map(|it| (it.clone(), steps.variant(it))).collect()
}

fn groups(text: &str) -> Vec<Vec<usize>> {
    workflows(&log(text)).into_iter().map(|(workflow, _)| workflow.steps).collect()
}

fn endings(text: &str) -> Vec<String> {
    workflows(&log(text)).into_iter().map(|(_, variant)| variant.ends).collect()
}

#[test]
fn later_requests_join_their_order() {
    assert_eq!(groups("Placed a, Placed b, Cancelled a, Asked payment, Paid b 3"), [vec![0, 2], vec![1, 3, 4]]);
}

#[test]
fn orders_that_share_products_stay_apart_and_are_alike() {
    let all = workflows(&log("Added cap, Placed a, Placed b, Held mug 1, Held mug 2, Held cap 2"));
    assert_eq!((all.len(), &all[2].0.steps[..]), (3, &[2, 4, 5][..]));
    assert_eq!(all[1].1, all[2].1);
}

#[test]
fn two_bookings_of_one_room_stay_apart_whichever_key_they_write_first() {
    for text in [
        "Held a, Taken room +, Confirmed a, Declined a 2, Freed room 2, Held b, Taken room +",
        "Taken room, Held a +, Confirmed a, Declined a 2, Freed room 2, Taken room, Held b +",
    ] {
        assert_eq!(groups(text), [vec![0, 1, 2, 3, 4], vec![5, 6]], "{text}");
        assert_eq!(workflows(&log(text))[0].1.ends, "Declined", "{text}");
    }
}

#[test]
fn so_do_bookings_that_a_request_has_cancelled() {
    let bare = "Taken room, Held a +, Freed room, Cancelled a +, Taken room, Held b +";
    assert_eq!(groups(bare), [vec![0, 1, 2, 3], vec![4, 5]]);
    let timed = "Added room, Taken room, Held a +, $TimerSet a +, Freed room, Cancelled a +, Taken room, Held b +, $TimerSet b +";
    assert_eq!(endings(timed), ["Added", "Cancelled", "Held"]);
}

#[test]
fn an_order_with_two_payments_is_one_workflow() {
    let text = "Placed a, Tried a, Asked p +, Notified p, Tried a, Asked q +, Notified q, Paid a 6";
    assert_eq!(endings(text), ["Paid"]);
}

#[test]
fn so_is_an_order_whose_payments_have_timers() {
    let attempt = |order: &str, payment: &str| {
        format!("Tried {order}, Asked {payment} +, $TimerSet {payment} +, Notified {payment}")
    };
    let [p, q, r, s] = [("a", "p"), ("a", "q"), ("b", "r"), ("b", "s")].map(|(order, payment)| attempt(order, payment));
    assert_eq!(endings(&format!("Placed a, $TimerSet a +, {p}, {q}, Paid a 9")), ["Paid"]);
    assert_eq!(
        endings(&format!("Placed a, {p}, {q}, Paid a 8, Shipped a 9, Placed b, {r}, {s}")),
        ["Shipped", "Tried"]
    );
}

#[test]
fn a_checkout_ends_on_its_order() {
    assert_eq!(endings("Placed a, Asked p +, $TimerSet p +, Accepted p, Paid a 3, Shipped a 4"), ["Shipped"]);
}

#[test]
fn a_job_gives_each_order_its_own_step() {
    assert_eq!(groups("Placed a, Placed b, Swept job, Expired a 2, Expired b 2"), [vec![0, 3], vec![1, 4], vec![2]]);
}

#[test]
fn a_workflow_waits_for_its_timer_and_its_call() {
    let all = workflows(&log("Placed a, $TimerSet a 0, CallRequested.x b, CallRequested.x c, Answered c 3"));
    assert_eq!(all.iter().map(|(_, it)| it.waits).collect::<Vec<_>>(), [true, true, false]);
    assert_eq!(all[2].1.ends, "Answered (failed)");
}

#[test]
fn what_began_before_the_stretch_is_partial() {
    let all = workflows(&log("Placed a, Mailed m 0, Cancelled a, Placed b")[1..]);
    assert_eq!(all.iter().map(|(it, _)| it.is_partial).collect::<Vec<_>>(), [true, true, false]);
}

#[test]
fn a_long_chain_has_the_variant_of_a_short_one() {
    let chain = |length: usize| {
        let renewals: Vec<String> = (0..length).map(|cause| format!("Renewed a {cause}")).collect();
        workflows(&log(&format!("Begun a, {}", renewals.join(", ")))).remove(0).1
    };
    assert_eq!(chain(20_000), chain(2));
    assert_ne!(chain(2), chain(1));
}

//! Runs that demand the version of one key: who waits, who does not, and that no waiter is left behind.

use dacapo_core::wire::{Conflict, Fenced};

use super::*;

/// An instance that has the keys `a` and `b` in memory, with 1,000 each.
fn stocked() -> Rig {
    let mut rig = Rig::ready();
    for key in ["a", "b"] {
        let event = rig.put(key, 1_000);
        rig.deliver(&event);
        let complete = rig.take_complete();
        rig.commit(complete);
    }
    rig
}

/// Delivers a move on a key of its own. All moves write the key `sold`, without reading it.
fn order(rig: &mut Rig, from: &str, n: i64) -> Position {
    let event = rig.log(&format!("order-{}", rig.end()), "Move", &transfer(from, "sold", n));
    rig.deliver(&event);
    event.position
}

#[test]
fn runs_on_different_keys_and_runs_that_only_guard_do_not_wait() {
    let mut rig = stocked();
    for (from, n) in [("a", 5_000), ("a", 5_000), ("a", 1), ("b", 1)] {
        order(&mut rig, from, n);
    }
    assert_eq!(rig.take_kinds(), ["complete"; 4]);
    rig.ask(1, get("a"));
    rig.answer_reads();
    assert_eq!(rig.answers[&1].body, "1000");
}

#[test]
fn guards_wait_for_one_write_and_go_together_ahead_of_the_next() {
    let mut rig = stocked();
    let [_, writer, _, one, other] = [1, 1, 1, 5_000, 5_000].map(|n| order(&mut rig, "a", n));
    let first = rig.take_complete();
    rig.commit(first);
    let sent = rig.take_sent().into_iter().map(|frame| match frame {
        ToBus::Complete(complete) => complete.position,
        other => panic!("{other:?}"),
    });
    assert_eq!(sent.collect::<Vec<_>>(), [one, other, writer]);
}

#[test]
fn a_run_that_loses_to_another_instance_keeps_its_turn() {
    let mut rig = stocked();
    let [first, _] = [1, 1].map(|n| order(&mut rig, "a", n));
    let token = rig.take_complete().token;
    let heads = vec![Head { key: Key::of("a"), version: rig.put("a", 1).version }];
    rig.frame(Conflict { position: first, token, heads });
    rig.answer_reads();
    assert_eq!(rig.take_complete().position, first);
}

#[test]
fn the_turn_passes_on_when_a_delivery_is_fenced_or_a_caller_leaves() {
    let mut rig = stocked();
    let position = order(&mut rig, "a", 1);
    for id in [1, 2] {
        rig.ask(id, post("a", -1, &id.to_string()));
    }
    rig.answer_reads();
    let last = order(&mut rig, "a", 1);
    let token = rig.take_complete().token;
    rig.input(Input::RequestGone { id: 1 });
    rig.frame(Fenced { position, token, reason: String::new() });
    rig.take_publish();
    rig.input(Input::RequestGone { id: 2 });
    assert_eq!(rig.take_complete().position, last);
}

#[test]
fn a_busy_instance_pauses_so_that_others_can_write() {
    let mut rig = stocked();
    order(&mut rig, "a", 1);
    for _ in 0..24 {
        order(&mut rig, "a", 1);
        let complete = rig.take_complete();
        rig.pass(Duration::from_millis(1));
        rig.commit(complete);
    }
    rig.pass(Duration::from_millis(3));
    assert!(rig.sent.is_empty(), "{:?}", rig.sent);
    rig.pass(Duration::from_millis(1));
    rig.take_complete();
}

#[test]
fn a_copy_that_waited_behind_its_request_gets_the_same_answer() {
    // On the new state the route refuses the one, and fails at the other.
    for n in [-1_000, i64::MAX - 1_000] {
        let mut rig = stocked();
        for id in [1, 2] {
            rig.ask(id, post("a", n, "same"));
        }
        rig.answer_reads();
        let first = rig.take_publish();
        let receipts = rig.accept(first);
        rig.frame(receipts);
        if n < 0 {
            let refusal = rig.take_publish();
            let receipt = Receipt::Inconsistent { key: refusal.events[0].key.clone(), head: Version(1), id: None };
            rig.frame(Receipts { request: refusal.request, receipts: vec![receipt] });
        }
        while rig.answer_reads() > 0 {}
        assert_eq!((rig.answers[&2].status, &rig.answers[&2].body), (201, &rig.answers[&1].body));
    }
}

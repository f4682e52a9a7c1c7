//! Whether the log is still the same one: what an instance does when a backup was restored, or a store replaced.

use dacapo_core::{
    planted::{BUILT_IN, Bug, Planted},
    wire::Conflict,
};

use super::*;

/// Handles an event as the bus would have it handled.
fn handle(rig: &mut Rig, event: &Arc<Event>) {
    rig.deliver(event);
    while rig.answer_reads() > 0 {}
    let complete = rig.take_complete();
    rig.commit(complete);
}

/// An instance that has handled `1, 2, 4, …` on the key `a`, so that the sum tells which of them it has.
fn with_history(events: u32) -> Rig {
    let mut rig = Rig::ready();
    for n in 0..events {
        let event = rig.put("a", 1 << n);
        handle(&mut rig, &event);
    }
    rig
}

fn forgotten(rig: &Rig) -> usize {
    rig.records.iter().filter(|what| matches!(what, What::Forgotten { key: None, .. })).count()
}

/// What the instance answers when it is asked for the sum of a key.
fn asked(rig: &mut Rig, id: u64, key: &str) -> String {
    rig.ask(id, get(key));
    while rig.answer_reads() > 0 {}
    rig.answers[&id].body.clone()
}

#[test]
fn the_latest_event_is_read_again_before_anything_else_is_said() {
    let mut rig = with_history(3);
    rig.lose_connection();
    rig.ask(1, get("a"));
    rig.greet();
    let sent = rig.take_sent();
    let [ToBus::Hello(_), ToBus::Read(read)] = sent.as_slice() else { panic!("{sent:?}") };
    assert_eq!(read.what, ReadWhat::Key { key: Key::of("a"), after: Version(2), types: Vec::new() });
    rig.ask(2, get("a"));
    rig.pass(Duration::from_millis(900));
    assert!(rig.take_sent().is_empty() && rig.answers.is_empty(), "nothing counts before that is answered");
    rig.answer_read(read);
    assert_eq!(rig.take_kinds(), ["read", "ready"]);
    assert_eq!(rig.sum("a"), Some((7, vec![1, 2, 3], Version(3))), "it is the same log");
    assert_eq!((forgotten(&rig), rig.instance.logs_replaced()), (0, 0));
}

#[test]
fn a_shorter_log_is_another_log() {
    let mut rig = with_history(6);
    rig.restore(2);
    rig.welcome();
    assert_eq!(rig.take_kinds(), ["hello", "ready"]);
    assert_eq!(rig.sum("a"), None);
    assert_eq!((forgotten(&rig), rig.instance.logs_replaced()), (1, 1));
    assert_eq!(asked(&mut rig, 1, "a"), "3");
    rig.reconnect();
    assert_eq!(rig.instance.logs_replaced(), 1, "that is the log which it knows then");
}

#[test]
fn a_log_with_as_many_events_is_another_log() {
    let mut rig = with_history(6);
    rig.restore(2);
    for _ in 0..4 {
        rig.put("a", 100);
    }
    rig.welcome();
    assert_eq!(rig.instance.logs_replaced(), 1);
    assert_eq!(asked(&mut rig, 1, "a"), "403");
}

#[test]
fn a_log_that_has_passed_the_position_with_other_events_is_another_log() {
    let mut rig = with_history(6);
    rig.restore(2);
    for n in 0..9 {
        rig.put(if n == 3 { "b" } else { "a" }, 100);
    }
    rig.welcome();
    assert_eq!(rig.instance.logs_replaced(), 1);
    assert_eq!(asked(&mut rig, 1, "a"), "803");
    rig.take_sent();
    let next = rig.put("a", 1000);
    handle(&mut rig, &next);
    assert_eq!(rig.sum("a").map(|(sum, _, version)| (sum, version)), Some((1803, Version(11))));
}

#[test]
fn an_event_of_its_own_proves_the_log_too() {
    for restored in [false, true] {
        let mut rig = Rig::ready();
        rig.put("a", 10);
        let move_event = rig.log("m", "Move", &transfer("a", "b", 8));
        handle(&mut rig, &move_event);
        assert_eq!(rig.sum("a").map(|(sum, ..)| sum), Some(2), "applied from the receipt, and delivered by nobody yet");
        if restored {
            rig.restore(2);
            rig.put("a", 5);
            rig.put("a", 5);
            rig.welcome();
        } else {
            rig.reconnect();
        }
        assert_eq!(rig.instance.logs_replaced(), u64::from(restored));
        assert_eq!(asked(&mut rig, 1, "a"), if restored { "20" } else { "2" });
    }
}

#[test]
fn a_head_beyond_the_latest_event_is_learnt_anew() {
    let mut rig = with_history(1);
    // Nobody brings these, since their type is not taken; a read tells the head.
    rig.log("a", "Refused", &json!({}));
    rig.log("a", "Refused", &json!({}));
    assert_eq!(asked(&mut rig, 1, "a"), "1");
    assert_eq!(rig.sum("a"), Some((1, vec![1], Version(3))));
    rig.restore(1);
    let second = rig.put("a", 2);
    rig.welcome();
    assert_eq!(rig.instance.logs_replaced(), 0, "it is the same log as far as anybody has seen it");
    assert_eq!(rig.sum("a"), Some((1, vec![1], Version(1))));
    rig.take_sent();
    handle(&mut rig, &second);
    assert_eq!(rig.sum("a"), Some((3, vec![1, 2], Version(2))), "version 2 is news");
}

#[test]
fn a_completion_that_rests_on_such_a_head_is_not_asked_for_again() {
    let mut rig = with_history(1);
    rig.log("a", "Refused", &json!({}));
    assert_eq!(asked(&mut rig, 1, "a"), "1");
    let move_event = rig.log("m", "Move", &transfer("a", "b", 1));
    rig.deliver(&move_event);
    let complete = rig.take_complete();
    assert_eq!(complete.events[0].expectation, Expectation::Version(Version(2)));
    rig.reconnect();
    assert_eq!(rig.take_kinds(), ["hello", "complete", "ready"], "what was delivered later proves the head");

    let mut rig = with_history(1);
    let move_event = rig.log("m", "Move", &transfer("a", "b", 1));
    rig.deliver(&move_event);
    let complete = rig.take_complete();
    rig.log("a", "Refused", &json!({}));
    let heads = vec![Head { key: Key::of("a"), version: Version(2) }];
    rig.frame(Conflict { position: move_event.position, token: complete.token, heads });
    rig.answer_reads();
    assert_eq!(rig.take_complete().events[0].expectation, Expectation::Version(Version(2)));
    rig.restore(2);
    rig.welcome();
    assert_eq!(rig.take_kinds(), ["hello", "ready"]);
    assert_eq!(rig.instance.deliveries.iter().count(), 0, "the bus delivers it again");
}

#[test]
fn a_request_that_was_open_is_decided_anew_on_the_present_log() {
    let mut rig = with_history(6);
    rig.ask(1, post("a", -40, "op-1"));
    while rig.answer_reads() > 0 {}
    let batch = rig.take_publish();
    assert_eq!(batch.events.len(), 2, "there were 63");
    rig.restore(2);
    rig.welcome();
    while rig.answer_reads() > 0 {}
    let batch = rig.take_sent().into_iter().find_map(|frame| match frame {
        ToBus::Publish(publish) => Some(publish),
        _ => None,
    });
    let batch = batch.expect("it is decided");
    assert_eq!(batch.events.len(), 1, "there are 3: only the refusal is kept");
    let receipts = rig.accept(batch);
    rig.frame(receipts);
    assert_eq!((rig.answers[&1].status, rig.answers[&1].body.as_str()), (409, "-37"));
}

#[test]
fn a_head_that_a_request_was_told_to_wait_for_may_be_gone() {
    let mut rig = with_history(1);
    rig.ask(1, post("a", 5, "op-1"));
    while rig.answer_reads() > 0 {}
    let first = rig.take_publish();
    rig.put("a", 100);
    let receipt = Receipt::Inconsistent { key: Key::of("a"), head: Version(2), id: None };
    rig.frame(Receipts { request: first.request, receipts: vec![receipt.clone(), receipt] });
    rig.restore(1);
    rig.welcome();
    let mut asked = 0;
    while rig.answer_reads() > 0 {
        asked += 1;
        assert!(asked < 5, "it asks without end for what is not there");
    }
    let batch = rig.take_sent().pop();
    assert!(
        matches!(&batch, Some(ToBus::Publish(publish)) if publish.events[0].expectation == first.events[0].expectation)
    );
}

#[test]
fn a_view_follows_another_log_from_its_beginning() {
    let mut rig = Rig::idle(Ledger::WithView, |_| {});
    rig.input(Input::Started);
    rig.welcome();
    let stream = rig.stream();
    let events = [rig.put("x-1", 1), rig.put("x-2", 1), rig.put("x-2", 1)];
    rig.page(stream.request, &events);
    rig.rebuilt(stream.request);
    rig.reconnect();
    assert_eq!(rig.stream().after, Position(3));
    rig.restore(1);
    rig.greet();
    rig.ask(1, Request { route: "/gathered/{key}", ..get("x") });
    rig.identify();
    let stream = rig.stream();
    assert_eq!(stream.after, Position(0));
    assert!(rig.answers.is_empty(), "half a past is no answer");
    rig.page(stream.request, &events[..1]);
    rig.rebuilt(stream.request);
    assert_eq!(rig.answers[&1].body, r#"[["x-1","1"]]"#);
}

#[test]
fn a_view_goes_back_to_the_latest_event_where_a_stream_has_told_of_more() {
    let mut rig = Rig::idle(Ledger::WithView, |_| {});
    rig.input(Input::Started);
    rig.welcome();
    let stream = rig.stream();
    let first = rig.put("x-1", 1);
    rig.log("x-1", "Refused", &json!({}));
    rig.log("x-1", "Refused", &json!({}));
    rig.page(stream.request, &[first]);
    rig.rebuilt(stream.request);
    assert_eq!(rig.instance.view.position, Position(3));
    rig.restore(1);
    rig.put("x-2", 1);
    rig.welcome();
    assert_eq!(rig.stream().after, Position(1), "what stands at 2 and 3 may be other events");
}

#[test]
fn a_view_that_passes_over_much_reads_an_event_there() {
    let mut rig = Rig::idle(Ledger::WithView, |_| {});
    rig.input(Input::Started);
    rig.welcome();
    let stream = rig.stream();
    for _ in 0..1_001 {
        rig.log("x-1", "Refused", &json!({}));
    }
    rig.frame(Rebuilt { request: stream.request, position: Position(1_000) });
    assert!(rig.take_sent().is_empty(), "little is followed again");
    rig.frame(Events { request: stream.request, events: vec![], heads: vec![], position: rig.end(), more: false });
    let read = rig.stream();
    assert_eq!((read.after, read.follow, read.credit), (Position(1_000), false, 1));
    let last = rig.log.last().cloned().expect("is one");
    rig.page(read.request, &[last]);
    rig.rebuilt(read.request);
    rig.reconnect();
    assert_eq!(rig.stream().after, Position(1_001));
    rig.restore(900);
    rig.welcome();
    assert_eq!((rig.stream().after, rig.instance.logs_replaced()), (Position(0), 1));
}

#[test]
fn a_rebuild_at_the_start_begins_again_on_another_log() {
    let mut rig = Rig::idle(Ledger::Plain, |config| config.rebuild_at_start = true);
    let events = [rig.put("a", 1), rig.put("a", 2), rig.put("b", 4)];
    rig.input(Input::Started);
    rig.welcome();
    let stream = rig.stream();
    rig.page(stream.request, &events);
    rig.rebuilt(stream.request);
    rig.restore(1);
    rig.welcome();
    let stream = rig.stream();
    assert_eq!(stream.after, Position(0), "before it is ready, as in a new life");
    rig.page(stream.request, &events[..1]);
    rig.rebuilt(stream.request);
    assert_eq!(rig.take_kinds(), ["credit", "ready"]);
    assert_eq!((rig.sum("a"), rig.sum("b")), (Some((1, vec![1], Version(1))), None));
}

#[test]
fn the_planted_bug_believes_every_log() {
    let mut rig = Rig::ready_with(|config| config.planted = Planted::bug(Bug::ForeignLogBelieved));
    for n in 0..6 {
        let event = rig.put("a", 1 << n);
        handle(&mut rig, &event);
    }
    rig.restore(2);
    rig.welcome();
    assert_eq!(rig.sum("a").is_some(), BUILT_IN);
}

#[test]
fn a_delivery_is_handled_although_a_restored_log_gives_it_an_older_token() {
    let mut rig = Rig::ready();
    let event = rig.put("a", 1);
    rig.deliver_as(&event, Token { term: Term(9), ..rig.token(1) });
    rig.reconnect();
    assert_eq!(rig.take_kinds(), ["hello", "complete", "ready"], "no delivery is open that the old token could name");
    rig.deliver(&event);
    assert_eq!(rig.take_complete().token, rig.token(1));
}

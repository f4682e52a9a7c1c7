//! What was decided or read before a forgetting is not sent after its notice.

use dacapo_core::{
    personal::Change,
    wire::{Notice, Pong, Resume},
};

use super::*;

/// Tells of a forgetting that concerns no type of the service, so that its states stay.
fn notice(rig: &mut Rig) {
    let said = Change::Forgotten(vec![Key::of("a")]).event(None);
    let event = rig.append(NewEvent::new(EventId::of("forgotten"), said.event_type, said.key, said.data));
    rig.page(Notice::Personal as u64, &[event]);
}

/// Forgets the number that the first event holds.
fn forget(rig: &mut Rig) {
    let rule = dacapo_core::personal::Rule::new(EventType::of("Put"), ["n"]);
    let events = [Change::Declared(rule), Change::Forgotten(vec![Key::of("a")])].map(|change| {
        let said = change.event(None);
        rig.append(NewEvent::new(EventId::of(rig.end().to_string()), said.event_type, said.key, said.data))
    });
    Arc::make_mut(&mut rig.log[0]).data = dacapo_core::Data::of(&Put { n: 0 });
    rig.page(Notice::Personal as u64, &events);
}

/// An instance whose completion is not answered.
fn with_a_completion() -> Rig {
    let mut rig = Rig::ready();
    rig.put("a", 10);
    let event = rig.log("m", "Move", &transfer("a", "b", 1));
    rig.deliver(&event);
    rig.answer_reads();
    rig.take_complete();
    rig
}

#[test]
fn a_throttled_request_is_decided_anew() {
    let mut rig = Rig::ready();
    rig.put("a", 4_710);
    rig.ask(1, post("a", 1, "k"));
    while rig.answer_reads() > 0 {}
    let request = rig.take_publish().request;
    forget(&mut rig);
    rig.frame(Receipts { request, receipts: vec![Receipt::Throttled; 2] });
    rig.frame(Resume {});
    while rig.answer_reads() > 0 {}
    let publish = rig.take_publish();
    let receipts = rig.accept(publish);
    rig.frame(receipts);
    assert_eq!(rig.answers[&1].body, "1");
}

#[test]
fn nothing_that_was_decided_is_sent_again_after_a_reconnect() {
    let mut rig = with_a_completion();
    rig.ask(1, post("c", 1, "k"));
    while rig.answer_reads() > 0 {}
    rig.take_publish();
    rig.lose_connection();
    rig.greet();
    notice(&mut rig);
    rig.identify();
    assert_eq!(rig.take_kinds(), ["hello", "read", "ready"], "the log is asked whether the request took effect");
}

#[test]
fn an_overdue_completion_is_not_sent_again() {
    let mut rig = with_a_completion();
    forget(&mut rig);
    for nonce in 0..20 {
        rig.frame(Pong { nonce });
        rig.pass(Duration::from_secs(1));
    }
    assert!(!rig.take_kinds().contains(&"complete"));
    assert_eq!(rig.acts, ["close"]);
}

#[test]
fn events_that_were_listed_for_a_handler_are_dropped() {
    let mut rig = Rig::ready();
    let key = rig.put("a", 4_710).key.clone();
    rig.instance.want_events(&key, crate::instance::Waiter::Request(1));
    rig.input(Input::Timeout);
    rig.answer_reads();
    assert!(rig.instance.queries.read(&key).is_some());
    forget(&mut rig);
    assert!(rig.instance.queries.read(&key).is_none());
}

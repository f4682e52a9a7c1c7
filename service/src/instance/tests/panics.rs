//! A panic of the service costs one request or one key.

use super::*;

/// `apply` panics after it has added this number.
pub(super) const IN_FOLD: i64 = 666_013;
/// `handle` panics on this key.
pub(super) const IN_HANDLER: &str = "unlucky";

fn catching() -> Rig {
    let mut rig = Rig::ready();
    rig.instance.catch_panics();
    rig
}

fn response(rig: &mut Rig, request: Request) -> (u16, String) {
    let id = rig.answers.len() as u64 + 1;
    rig.ask(id, request);
    while rig.answer_reads() > 0 {}
    (rig.answers[&id].status, rig.answers[&id].body.clone())
}

fn failure(rig: &mut Rig, event: &Arc<Event>) -> String {
    rig.deliver(event);
    while rig.answer_reads() > 0 {}
    match rig.take_sent().as_slice() {
        [ToBus::Nack(nack)] => nack.reason.clone(),
        other => panic!("not one nack: {other:?}"),
    }
}

#[test]
fn a_route_answers_500_and_a_handler_fails_with_the_message() {
    let mut rig = catching();
    assert_eq!(response(&mut rig, get("a\nb")).0, 500);
    let event = rig.put(IN_HANDLER, 1);
    assert_eq!(failure(&mut rig, &event), "the service panicked: out of luck");
    assert_eq!(response(&mut rig, get(IN_HANDLER)), (200, "1".to_owned()));
}

#[test]
fn a_half_changed_state_is_not_used_even_after_a_skip() {
    for is_delivered in [true, false] {
        let mut rig = catching();
        rig.put("a", 1);
        assert_eq!(response(&mut rig, get("a")).1, "1");
        let event = rig.put("a", IN_FOLD);
        rig.put("a", 2);
        if is_delivered {
            assert!(failure(&mut rig, &event).contains("panicked: half way"));
        }
        assert_eq!(response(&mut rig, get("a")).0, 500);
        assert_eq!(response(&mut rig, get("b")).0, 200);
        let own = dacapo_core::store::service_key(&ServiceName::of("ledger"));
        rig.log(own.as_str(), "$Skipped", &json!({ "position": event.position }));
        assert_eq!(response(&mut rig, get("a")), (200, "3".to_owned()));
    }
}

#[test]
fn a_key_is_not_folded_again_for_more_panics_than_can_be_skipped() {
    let mut rig = catching();
    for _ in 0..200 {
        rig.put("a", IN_FOLD);
    }
    rig.ask(1, get("a"));
    assert!((0..110).any(|_| rig.answer_reads() == 0));
    assert_eq!(rig.answers[&1].status, 500);
}

#[test]
fn a_view_that_lacks_a_contribution_is_not_served() {
    let mut rig = Rig::idle(Ledger::WithView, |_| {});
    rig.instance.catch_panics();
    rig.input(Input::Started);
    rig.welcome();
    // It would be gathered under an empty key.
    let (stream, event) = (rig.stream().request, rig.put("-1", 1));
    rig.page(stream, &[event]);
    rig.rebuilt(stream);
    assert_eq!(response(&mut rig, Request { route: "/gathered/{key}", ..get("x") }).0, 500);
    assert_eq!(response(&mut rig, get("x")).0, 200);
}

#[test]
#[should_panic(expected = "control character")]
fn a_panic_unwinds_unless_the_driver_says_otherwise() {
    Rig::ready().ask(1, get("a\nb"));
}

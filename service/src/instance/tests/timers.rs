//! Ticks whose ids are taken. The scenarios have the rules that all languages share.

use dacapo_core::{Refusal, tick};

use super::*;

fn ticked() -> (Rig, Publish) {
    let mut rig = Rig::idle(Ledger::Ticking, |_| {});
    rig.input(Input::Started);
    rig.welcome();
    rig.sent.retain(|frame| matches!(frame, ToBus::Read(_)));
    while rig.answer_reads() > 0 {}
    let publish = rig.take_publish();
    (rig, publish)
}

fn refuse(rig: &mut Rig, request: u64) {
    let refused = Receipt::Refused { reason: Refusal::IdHasOtherContent, message: "it is taken".to_owned() };
    rig.frame(Receipts { request, receipts: vec![refused] });
    while rig.answer_reads() > 0 {}
}

#[test]
fn a_tick_that_another_instance_has_decided_otherwise_has_not_failed() {
    let (mut rig, publish) = ticked();
    let request = rig.accept(publish).request;
    refuse(&mut rig, request);
    assert_eq!((rig.take_sent(), rig.instance.failing_timers()), (vec![], vec![]));
}

#[test]
fn a_tick_whose_ids_a_foreign_event_has_fails_and_is_reported() {
    let (mut rig, first) = ticked();
    refuse(&mut rig, first.request);
    let second = rig.take_publish();
    refuse(&mut rig, second.request);
    assert_eq!(rig.take_publish().events[0].event_type.as_str(), tick::FAILED);
    assert_eq!(rig.instance.failing_timers(), [("copy", "its tick was refused by the bus".to_owned())]);
}

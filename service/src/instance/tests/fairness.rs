//! What is bounded goes to those that have waited longest.

use super::*;

/// Answers reads one by one, and lets another request come for each. Returns whether one of these keys was read.
fn is_read_under_load(rig: &mut Rig, request: impl Fn(u64) -> Request, is_wanted: impl Fn(&Key) -> bool) -> bool {
    for id in 1_000..1_400 {
        rig.ask(id, request(id));
        rig.sent.retain(|frame| matches!(frame, ToBus::Read(_)));
        let ToBus::Read(read) = rig.sent.remove(0) else { unreachable!("only reads are left") };
        if matches!(&read.what, ReadWhat::Key { key, .. } if is_wanted(key)) {
            return true;
        }
        rig.answer_read(&read);
    }
    false
}

#[test]
fn the_events_of_a_key_are_read_although_others_come_before_it_in_the_alphabet() {
    let list = |key: &str| Request { route: "/events/{key}", ..get(key) };
    let busy = |id| list(&format!("ann-{id}"));
    let mut rig = Rig::ready();
    (0..20).for_each(|id| rig.ask(id, busy(id)));
    rig.ask(20, list("zoe"));
    assert!(is_read_under_load(&mut rig, busy, |key| key.as_str() == "zoe"));
}

#[test]
fn a_tick_has_its_turn_among_requests_that_never_pause() {
    let busy = |id| post("busy", 1, &format!("op-{id}"));
    let mut rig = Rig::idle(Ledger::Ticking, |_| {});
    rig.input(Input::Started);
    (0..100).for_each(|id| rig.ask(id, busy(id)));
    rig.welcome();
    assert!(is_read_under_load(&mut rig, busy, |key| key.as_str() == "a"));
}

#[test]
fn a_tick_needs_no_place_among_the_requests() {
    let mut rig = Rig::idle(Ledger::Ticking, |config| config.requests_max = 1);
    rig.ask(1, get("busy"));
    rig.input(Input::Started);
    rig.welcome();
    while rig.answer_reads() > 0 {}
    assert!(rig.take_kinds().contains(&"publish"));
}

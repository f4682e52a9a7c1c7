//! What enters the log can be read by everyone, and what stands there already is never refused for it.

use std::sync::Arc;

use dacapo_core::{
    Data, EventId, EventType, Key, NewEvent, Position, Receipt, Refusal, Source, Term, Version, WallTime,
    store::Commit, wire::FromBus,
};

use super::world::{World, event, produced};

const HALF: &str = r#"{"name":"Ann \ud83d"}"#;

fn with_data(id: &str, text: &str) -> NewEvent {
    NewEvent { data: Data::from_text(text).expect("its grammar is right"), ..event(id, "k") }
}

#[test]
fn what_no_reader_takes_is_refused_with_its_place() {
    let nested = format!("{}{}", "[".repeat(101), "]".repeat(101));
    let mut world = World::new();
    for (text, place) in [(HALF, "line 1 column 14"), ("[1e400]", "line 1 column 2"), (&nested, "line 1 column 101")] {
        let receipt = world.publish(vec![event("fine", "k"), with_data("cut", text)]).remove(0);
        let Receipt::Refused { reason: Refusal::DataTooDeep, message } = receipt else { panic!("{receipt:?}") };
        assert!(message.contains("the data of cut") && message.contains(place), "{message}");
    }
    assert!(world.log.events().is_empty());
    assert!(matches!(world.publish(vec![with_data("whole", r#""\ud83d\ude00""#)])[0], Receipt::Accepted { .. }));
}

#[test]
fn a_completion_cannot_bring_it_either() {
    let mut world = World::new();
    let conn = world.instance("accounts", "one", 8);
    world.note("a", "k");
    let delivery = world.delivered(conn).remove(0);
    let cut = NewEvent { data: Data::from_text(HALF).expect("its grammar is right"), ..produced("cut", "k") };
    world.complete(conn, &delivery, vec![cut]);
    let answer = world.heard(conn).remove(0);
    assert!(matches!(&answer, FromBus::Rejected(no) if no.message.contains("half of a character")), "{answer:?}");
}

#[test]
fn what_an_old_log_holds_is_a_duplicate_when_it_is_sent_again() {
    let mut world = World::new();
    let sent = with_data("old", HALF);
    let old = NewEvent::new(EventId::of("old"), EventType::of("Noted"), Key::of("k"), sent.data.clone())
        .with_source(Source::of("tester"))
        .accepted(Position(1), Version(1), WallTime(1));
    let commit = Commit { sequence: 1, term: Term(1), events: vec![Arc::new(old)], ..Commit::default() };
    world.log.commit(&commit).expect("is a commit");
    world.restart();
    let receipt = world.publish(vec![sent]).remove(0);
    assert!(matches!(receipt, Receipt::Duplicate { position: Position(1), .. }), "{receipt:?}");
}

#[test]
fn two_events_that_differ_in_their_last_digit_are_two() {
    let mut world = World::new();
    world.publish(vec![with_data("n", "[12345678901234567890123,1.0E10]")]);
    let again = world.publish(vec![with_data("n", "[12345678901234567890123, 10000000000]")]).remove(0);
    assert!(matches!(again, Receipt::Duplicate { .. }), "{again:?}");
    let other = world.publish(vec![with_data("n", "[12345678901234567890124,1.0E10]")]).remove(0);
    assert!(matches!(other, Receipt::Refused { reason: Refusal::IdHasOtherContent, .. }), "{other:?}");
}

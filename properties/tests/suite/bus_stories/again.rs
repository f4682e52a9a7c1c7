//! Events that are sent again in other batches than at first, as an outbox does whose answers were lost.

use dacapo_core::{CorrelationId, Data, EventId, NewEvent, Receipt, Refusal};

use super::world::{World, event};

fn positions(receipts: &[Receipt]) -> Vec<u64> {
    let position = |receipt: &Receipt| match receipt {
        Receipt::Duplicate { position, .. } => position.0,
        other => panic!("{other:?} is no duplicate"),
    };
    receipts.iter().map(position).collect()
}

fn refused(world: &mut World, batch: Vec<NewEvent>) -> (Refusal, String) {
    match world.publish(batch).remove(0) {
        Receipt::Refused { reason, message } => (reason, message),
        other => panic!("{other:?} is not refused"),
    }
}

#[test]
fn known_events_are_duplicates_in_whatever_batch_they_come_again() {
    let mut world = World::new();
    world.publish(vec![event("a", "k"), event("b", "k")]);
    world.publish(vec![event("c", "k")]);
    assert_eq!(positions(&world.publish(vec![event("b", "k")])), [2]);
    assert_eq!(positions(&world.publish(vec![event("b", "k"), event("c", "k")])), [2, 3]);
    assert_eq!(positions(&world.publish(vec![event("c", "k"), event("b", "k"), event("a", "k")])), [3, 2, 1]);
    let caused =
        NewEvent { causation: Some(EventId::of("b")), correlation: Some(CorrelationId::of("a")), ..event("d", "k") };
    world.publish(vec![caused.clone()]);
    assert_eq!(positions(&world.publish(vec![event("b", "k"), caused])), [2, 4]);
}

#[test]
fn nobody_is_told_to_give_an_event_of_the_log_another_id() {
    let mut world = World::new();
    world.publish(vec![event("a", "k"), event("b", "k")]);
    let (reason, message) = refused(&mut world, vec![event("a", "k"), event("c", "k"), event("b", "k")]);
    assert_eq!(reason, Refusal::BatchPartlyKnown);
    assert!(message.contains("2 of the 3 events are in the log") && message.contains("c is not"), "{message}");
    assert!(message.contains("with the ids that they have"), "{message}");

    let (reason, message) = refused(&mut world, vec![NewEvent { data: Data::of("other"), ..event("a", "k") }]);
    assert_eq!(reason, Refusal::IdHasOtherContent);
    assert!(message.contains("at position 1 with other data") && !message.contains("new id"), "{message}");
    let claimed = NewEvent { correlation: Some(CorrelationId::of("mine")), ..event("b", "k") };
    let (_, message) = refused(&mut world, vec![claimed]);
    assert!(message.contains("another correlation"), "{message}");
}

//! Small graphs of every kind: sound ones, and damaged ones.

use dacapo_core::{CorrelationId, Data, EventType, NewEvent, Source, Version, WallTime};
use proptest::prelude::*;

use super::*;
use crate::outcomes::Outcomes;

/// `(position, cause)`: events `e-<position>` on keys of their own, a millisecond apart.
fn events(causes: &[(u64, Option<u64>)]) -> Vec<Arc<Event>> {
    let event = |(position, cause): &(u64, Option<u64>)| {
        Arc::new(Event {
            causation: cause.map(|cause| EventId::of(format!("e-{cause}"))),
            ..NewEvent::new(
                EventId::of(format!("e-{position}")),
                EventType::of("Happened"),
                Key::of(format!("k-{}", position % 7)),
                Data::null(),
            )
            .with_correlation(CorrelationId::of("c"))
            .with_source(Source::of("someone"))
            .accepted(Position(*position), Version(position / 7 + 1), WallTime(position * 1_000))
        })
    };
    causes.iter().map(event).collect()
}

fn graph(causes: &[(u64, Option<u64>)]) -> Graph {
    Graph::of(&events(causes), &BTreeSet::new())
}

fn names(graph: &Graph) -> Vec<(u64, &'static str)> {
    graph.problems().map(|(position, problem)| (position.0, problem.name())).collect()
}

#[test]
fn a_correlation_with_several_roots_is_a_forest() {
    let graph = graph(&[(1, None), (2, None), (3, Some(1)), (4, Some(3)), (5, Some(1))]);
    assert_eq!(graph.roots(), [0, 1]);
    assert_eq!(graph.effects(0), [2, 4]);
    assert_eq!(graph.critical_path(), [0, 4]);
    assert_eq!((graph.depth(), graph.duration_us()), (2, 4_000));
    assert_eq!(graph.nodes()[3].since_cause_us, Some(1_000));
    assert!(names(&graph).is_empty());
}

#[test]
fn orphans_circles_and_effects_before_causes_are_told() {
    let damaged = graph(&[(1, Some(99)), (2, Some(4)), (3, None), (4, Some(2)), (5, Some(5)), (6, Some(7)), (7, None)]);
    assert_eq!(
        names(&damaged),
        [(1, "orphan"), (2, "before its cause"), (2, "circle"), (4, "circle"), (5, "circle"), (6, "before its cause")]
    );
    assert_eq!(damaged.roots(), [0, 1, 2, 4, 6], "a circle begins somewhere");
    let elsewhere = [EventId::of("e-99")].into();
    assert!(Graph::of(&events(&[(1, Some(99))]), &elsewhere).problems().next().is_none(), "its cause is in the log");
}

fn part(graph: &Graph, part: usize) -> Folded {
    graph.fold(&Outcomes::default(), Focus { part: Some(part), selected: None })
}

#[test]
fn only_what_does_not_fit_is_folded() {
    let chain = |length| graph(&(1..=length).map(|at| (at, (at > 1).then(|| at - 1))).collect::<Vec<_>>());
    let fan = |effects| graph(&(0..=effects).map(|at| (at + 1, (at > 0).then_some(1))).collect::<Vec<_>>());
    let sizes = [chain(7), chain(50), chain(400), fan(8), fan(100)].map(|graph| part(&graph, 0));
    assert_eq!(sizes.map(|it| (it.drawn.len(), it.parts)), [(7, 1), (50, 1), (52, 8), (9, 1), (11, 13)]);
}

proptest! {
    #[test]
    fn each_part_accounts_for_every_event_and_shows_the_wrong_ones(
        causes in proptest::collection::vec(proptest::option::weighted(0.9, 1..160_u64), 1..150),
        is_sound: bool,
    ) {
        let earlier = |at: u64, cause: Option<u64>| cause.map(|cause| cause % at).filter(|cause| *cause > 0);
        let causes = (1..).zip(causes).map(|(at, cause)| (at, if is_sound { earlier(at, cause) } else { cause }));
        let graph = graph(&causes.collect::<Vec<_>>());
        for number in 0..part(&graph, 0).parts {
            let folded = part(&graph, number);
            let mut all: Vec<usize> = folded.shown().into_keys().collect();
            for drawn in &folded.drawn {
                let Drawn::Fold { members, part: opens } = drawn else { continue };
                let opened = part(&graph, *opens).shown();
                prop_assert!(members.iter().any(|index| opened.contains_key(index)));
                prop_assert!(members.iter().all(|index| !graph.is_wrong(&graph.nodes()[*index])));
                all.extend(members);
            }
            all.sort_unstable();
            prop_assert_eq!(all, (0..graph.nodes().len()).collect::<Vec<_>>());
            prop_assert!(folded.edges.iter().all(|(from, to)| from.max(to) < &folded.drawn.len()));
        }
    }
}

//! The problems of a causation graph.

use std::{collections::BTreeSet, fmt};

use dacapo_core::{EventId, Position};
use petgraph::algo::kosaraju_scc;

use super::Graph;

/// A problem names at most this many events of a cycle, since each of those events has a copy of the list.
const CIRCLE_NAMED_MAX: usize = 64;

/// What is wrong with an event's place in the graph.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Problem {
    /// It names a cause that the log does not have.
    Orphan {
        /// The id of that cause.
        cause: EventId,
    },
    /// It is its own cause, directly or through other events.
    Circle {
        /// The events of the cycle, or the first ones of a long cycle.
        events: Vec<Position>,
    },
    /// It is in the log before its cause.
    BeforeItsCause {
        /// The position of the cause.
        cause: Position,
    },
}

impl Problem {
    /// A short name for it.
    pub(crate) const fn name(&self) -> &'static str {
        match self {
            Self::Orphan { .. } => "orphan",
            Self::Circle { .. } => "circle",
            Self::BeforeItsCause { .. } => "before its cause",
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Orphan { cause } => write!(f, "its cause {cause} is not in the log"),
            Self::Circle { events } => {
                let positions: Vec<String> = events.iter().map(Position::to_string).collect();
                write!(f, "it is part of a circle of causes: {}", positions.join(", "))
            }
            Self::BeforeItsCause { cause } => write!(f, "it stands before its cause, which is at position {cause}"),
        }
    }
}

/// Adds all problems to the graph's nodes. An event whose cause is `elsewhere` in the log is not an orphan.
pub(super) fn find(graph: &mut Graph, elsewhere: &BTreeSet<EventId>) {
    for index in 0..graph.nodes.len() {
        let event = &graph.nodes[index].event;
        let found = match (&event.causation, graph.cause(index)) {
            (Some(cause), None) if !elsewhere.contains(cause) => Some(Problem::Orphan { cause: cause.clone() }),
            (Some(_), Some(cause)) if cause > index => {
                Some(Problem::BeforeItsCause { cause: graph.nodes[cause].event.position })
            }
            _ => None,
        };
        graph.nodes[index].problems.extend(found);
    }
    // Unlike `tarjan_scc`, this search does not recurse.
    for circle in kosaraju_scc(&graph.causes) {
        let mut members: Vec<usize> = circle.into_iter().map(petgraph::graph::NodeIndex::index).collect();
        members.sort_unstable();
        let is_circle = members.len() > 1 || members.iter().any(|index| graph.cause(*index) == Some(*index));
        if is_circle {
            let events: Vec<Position> =
                members.iter().take(CIRCLE_NAMED_MAX).map(|index| graph.nodes[*index].event.position).collect();
            for index in members {
                graph.nodes[index].problems.push(Problem::Circle { events: events.clone() });
            }
        }
    }
}

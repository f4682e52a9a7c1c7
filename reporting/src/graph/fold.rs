//! Chooses what a picture of a graph shows. Pages, downloads and exports all use this.
//!
//! The events are split, in the order of their tree, into *parts* that each fit a window. A picture shows one part with its
//! direct causes, and also the wrong events, the selected one and the last one. A *fold* is a box for the other events below
//! one that is shown. It leads to the nearest part that has some of them.

use std::collections::BTreeMap;

use dacapo_core::Position;

use super::{Graph, Node};
use crate::{
    outcomes::{Outcomes, State},
    tree,
};

/// A part has at most this many events.
const PART_EVENTS_MAX: usize = 50;
/// At most this many events of one tree stand side by side in a part. They fit a laptop's window.
const LEVEL_EVENTS_MAX: usize = 8;
/// At most this many wrong events of other parts are drawn. Folds count the rest.
const WRONG_MAX: usize = 200;

/// What a reader has asked to see.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Focus {
    /// The part, counted from 0. The default is that of the selected event, or else the first.
    pub part: Option<usize>,
    /// The selected event.
    pub selected: Option<Position>,
}

/// A node of the picture.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Drawn {
    /// An event, by its index in the graph.
    Event(usize),
    /// Several events.
    Fold {
        /// Their indices, in the order of the tree.
        members: Vec<usize>,
        /// The part that the fold opens.
        part: usize,
    },
}

/// A graph as it is drawn.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Folded {
    /// The nodes.
    pub drawn: Vec<Drawn>,
    /// From a cause to its effect, by index into `drawn`.
    pub edges: Vec<(usize, usize)>,
    /// The part that is shown, counted from 0.
    pub part: usize,
    /// The number of parts.
    pub parts: usize,
}

impl Folded {
    /// How many events are in folds.
    pub fn hidden(&self) -> usize {
        let count = |drawn: &Drawn| match drawn {
            Drawn::Event(_) => 0,
            Drawn::Fold { members, .. } => members.len(),
        };
        self.drawn.iter().map(count).sum()
    }

    /// Maps each drawn event's index in the graph to its index in `drawn`.
    pub(crate) fn shown(&self) -> BTreeMap<usize, usize> {
        let event = |(place, drawn): (usize, &Drawn)| match drawn {
            Drawn::Event(index) => Some((*index, place)),
            Drawn::Fold { .. } => None,
        };
        self.drawn.iter().enumerate().filter_map(event).collect()
    }
}

impl Graph {
    /// The graph as it is drawn.
    pub fn fold(&self, outcomes: &Outcomes, focus: Focus) -> Folded {
        let order = tree::order(self);
        let part_of = split(&order);
        let parts = part_of.iter().max().map_or(1, |last| last + 1);
        let selected = self.nodes.iter().position(|node| Some(node.event.position) == focus.selected);
        let part = focus.part.or(selected.map(|index| part_of[index])).unwrap_or(0).min(parts - 1);

        let mut is_shown = vec![false; self.nodes.len()];
        for index in (0..self.nodes.len()).filter(|index| part_of[*index] == part) {
            is_shown[index] = true;
            is_shown[self.cause(index).unwrap_or(index)] = true;
        }
        let wrong = self.nodes.iter().filter(|node| self.needs_attention(node, outcomes)).take(WRONG_MAX);
        for index in wrong.map(|node| node.index).chain(selected).chain(self.critical_path().pop()) {
            is_shown[index] = true;
        }

        let mut folded = Folded { part, parts, ..Folded::default() };
        // For each event: its node, and the nearest event above it that is shown.
        let (mut place_of, mut anchor_of) = (vec![0; order.len()], vec![None; order.len()]);
        let mut folds = BTreeMap::new();
        for (index, depth) in order {
            if let Some(cause) = self.cause(index).filter(|_| depth > 0) {
                anchor_of[index] = if is_shown[cause] { Some(cause) } else { anchor_of[cause] };
            }
            let (next, is_earlier) = (folded.drawn.len(), part_of[index] < part);
            place_of[index] =
                if is_shown[index] { next } else { *folds.entry((anchor_of[index], is_earlier)).or_insert(next) };
            match folded.drawn.get_mut(place_of[index]) {
                Some(Drawn::Fold { members, part: opens }) => {
                    members.push(index);
                    if is_earlier {
                        *opens = part_of[index];
                    }
                }
                _ if is_shown[index] => folded.drawn.push(Drawn::Event(index)),
                _ => {
                    folded.drawn.push(Drawn::Fold { members: vec![index], part: part_of[index] });
                    folded.edges.extend(anchor_of[index].map(|anchor| (place_of[anchor], next)));
                }
            }
        }
        for (index, place) in folded.shown() {
            folded.edges.extend(self.cause(index).map(|cause| (place_of[cause], place)));
        }
        folded.edges.sort_by_key(|(_, to)| *to);
        folded
    }

    /// Whether an event is wrong, or a service is parked at it.
    pub(crate) fn needs_attention(&self, node: &Node, outcomes: &Outcomes) -> bool {
        let handlings = outcomes.of(node.event.position);
        self.is_wrong(node) || handlings.iter().any(|handling| matches!(handling.state, State::Parked { .. }))
    }
}

/// Returns the part of each event, by its index. `order` has the indices with their depths.
fn split(order: &[(usize, usize)]) -> Vec<usize> {
    let mut part_of = vec![0; order.len()];
    let (mut part, mut events, mut by_depth) = (0, 0, BTreeMap::new());
    for &(index, depth) in order {
        if events == PART_EVENTS_MAX || by_depth.get(&depth) == Some(&LEVEL_EVENTS_MAX) {
            (part, events) = (part + 1, 0);
        }
        // The layout wraps separate trees into rows, so each has the whole width.
        if events == 0 || depth == 0 {
            by_depth.clear();
        }
        *by_depth.entry(depth).or_default() += 1;
        events += 1;
        part_of[index] = part;
    }
    part_of
}

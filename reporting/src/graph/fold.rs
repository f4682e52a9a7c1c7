//! Simplifies a graph for drawing: large fan-outs, long chains and repeating stretches are replaced by one node, and
//! more if the graph is still too large.
//!
//! Such a node shows how many events it stands for, and which of them have problems.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::Position;

use super::{Graph, stretches::Stretch};
use crate::layout;

/// The size of a usual box, and the width of a graph, in pixels.
const BOX: (u32, u32) = (180, 48);
const WIDTH_MAX: i32 = 1_900;
const LEAVES_MAX: usize = 40;
/// The limits on fan-out and depth that are tried in turn, until a graph is narrow enough.
const NARROWINGS: [(usize, usize); 6] = [(8, usize::MAX), (4, usize::MAX), (8, 2), (8, 1), (4, 1), (2, 1)];

/// How a graph is folded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Folding {
    /// More effects of one event than this are folded.
    pub fan_out_max: usize,
    /// Longer chains, one cause with one effect after the other, are folded.
    pub chain_max: usize,
    /// More drawn nodes than this are folded further.
    pub drawn_max: usize,
    /// At these positions nothing is folded.
    pub open: BTreeSet<Position>,
}

impl Default for Folding {
    fn default() -> Self {
        Self { fan_out_max: 8, chain_max: 5, drawn_max: 2_000, open: BTreeSet::new() }
    }
}

/// Why events were folded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FoldKind {
    /// One event has many effects.
    FanOut,
    /// A chain of causes is long.
    Chain,
    /// There are many roots.
    Roots,
    /// The picture would be too large.
    Size,
}

/// A node of the picture.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Drawn {
    /// An event, by its index in the graph.
    Event(usize),
    /// Several events.
    Fold {
        /// Why they were folded.
        kind: FoldKind,
        /// All events in the fold, including the descendants of the folded ones.
        members: Vec<usize>,
        /// The position by which the fold is opened.
        at: Position,
    },
}

/// A graph as it is drawn.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Folded {
    /// The nodes.
    pub drawn: Vec<Drawn>,
    /// From a cause to its effect, by index into `drawn`.
    pub edges: Vec<(usize, usize)>,
}

impl Folded {
    /// How many events are in folds.
    pub(crate) fn hidden(&self) -> usize {
        let count = |drawn: &Drawn| match drawn {
            Drawn::Event(_) => 0,
            Drawn::Fold { members, .. } => members.len(),
        };
        self.drawn.iter().map(count).sum()
    }

    /// Returns whether the graph fits a laptop's window. Leaves are counted first, which avoids most layouts.
    fn is_narrow(&self) -> bool {
        let leaves = self.drawn.len() - self.edges.iter().map(|(from, _)| from).collect::<BTreeSet<_>>().len();
        leaves <= LEAVES_MAX && layout::layers(&vec![BOX; self.drawn.len()], &self.edges).width <= WIDTH_MAX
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
    pub fn fold(&self, folding: &Folding) -> Folded {
        let mut folding = folding.clone();
        let mut depth_max = usize::MAX;
        let stretches = self.stretches();
        loop {
            let folded = Walk::over(self, &stretches, &folding, depth_max, &BTreeSet::new());
            if folded.drawn.len() <= folding.drawn_max {
                return folded;
            }
            // Narrow the fan-out first, then the depth: from no limit to 32, and on by halves. Folds that the user has opened are
            // closed last, and then all at once, since some picture must be possible.
            if folding.fan_out_max > 2 {
                folding.fan_out_max /= 2;
            } else if depth_max > 1 {
                depth_max = depth_max.min(64) / 2;
            } else if !folding.open.is_empty() {
                folding.open.clear();
            } else {
                return folded;
            }
        }
    }

    /// Folds the graph until it fits a window. The paths to the events in `shown`, and the folds in `open`, stay visible.
    pub(crate) fn fold_to_width(&self, open: &BTreeSet<Position>, shown: &[usize]) -> Folded {
        let pinned = shown.iter().flat_map(|index| self.ancestors(*index)).chain(shown.iter().copied()).collect();
        let (stretches, mut folding) = (self.stretches(), Folding::default());
        for (fan_out_max, depth_max) in NARROWINGS {
            // Measure without the opened folds, or opening one fold would close others.
            folding.fan_out_max = fan_out_max;
            let mut folded = Walk::over(self, &stretches, &folding, depth_max, &pinned);
            if folded.drawn.len() > folding.drawn_max || !folded.is_narrow() {
                continue;
            }
            if !open.is_empty() {
                folded = Walk::over(
                    self,
                    &stretches,
                    &Folding { open: open.clone(), ..folding.clone() },
                    depth_max,
                    &pinned,
                );
            }
            if folded.drawn.len() <= folding.drawn_max {
                return folded;
            }
        }
        self.fold(&Folding { open: open.clone(), ..folding })
    }
}

struct Walk<'a> {
    graph: &'a Graph,
    stretches: &'a BTreeMap<usize, Stretch>,
    folding: &'a Folding,
    depth_max: usize,
    /// These events are preferred to their siblings, and are drawn at any depth.
    pinned: &'a BTreeSet<usize>,
    seen: BTreeSet<usize>,
    folded: Folded,
}

impl<'a> Walk<'a> {
    fn over(
        graph: &'a Graph,
        stretches: &'a BTreeMap<usize, Stretch>,
        folding: &'a Folding,
        depth_max: usize,
        pinned: &'a BTreeSet<usize>,
    ) -> Folded {
        let mut walk =
            Self { graph, stretches, folding, depth_max, pinned, seen: BTreeSet::new(), folded: Folded::default() };
        // Use an explicit stack, since a long chain could overflow the thread's. Entries are (event, drawn parent, depth).
        let mut stack: Vec<(usize, Option<usize>, usize)> = Vec::new();
        let roots = graph.roots();
        let first = graph.nodes().first().map_or(Position::ZERO, |node| node.event.position);
        walk.add_siblings(&roots, None, FoldKind::Roots, first, 0, &mut stack);
        while let Some((index, parent, depth)) = stack.pop() {
            walk.visit(index, parent, depth, &mut stack);
            // The caller folds further, so the rest of this walk would be wasted.
            if depth_max > 1 && walk.folded.drawn.len() > folding.drawn_max {
                break;
            }
        }
        walk.folded
    }

    fn add_node(&mut self, drawn: Drawn, parent: Option<usize>) -> usize {
        let place = self.folded.drawn.len();
        self.folded.drawn.push(drawn);
        self.folded.edges.extend(parent.map(|parent| (parent, place)));
        place
    }

    fn visit(
        &mut self,
        index: usize,
        parent: Option<usize>,
        depth: usize,
        stack: &mut Vec<(usize, Option<usize>, usize)>,
    ) {
        if !self.seen.insert(index) {
            // This is the end of a cycle. Add the edge that closes it.
            if let Some(parent) = parent
                && let Some(place) = self.folded.shown().get(&index)
            {
                self.folded.edges.push((parent, *place));
            }
            return;
        }
        // A *stretch* is a part in which a pattern of events repeats. One without branches is left to `chain`.
        if let Some(&stretch) = self.stretches.get(&index) {
            let at = self.graph.nodes()[stretch.first].event.position;
            if stretch.has_branches && !self.folding.open.contains(&at) {
                let members = self.graph.rest_of(stretch, index);
                self.seen.extend(&members);
                let fold = self.add_node(Drawn::Fold { kind: FoldKind::Chain, members, at }, parent);
                stack.push((stretch.next, Some(fold), depth + 1));
                return;
            }
        }
        let place = self.add_node(Drawn::Event(index), parent);
        let at = self.graph.nodes()[index].event.position;
        let effects = self.graph.effects(index);
        let is_pinned = self.folding.open.contains(&at) || effects.iter().any(|effect| self.pinned.contains(effect));
        if depth >= self.depth_max && !effects.is_empty() && !is_pinned {
            self.fold_all(&effects, Some(place), FoldKind::Size, at);
            return;
        }
        if let Some((members, next)) = self.chain(index) {
            let fold = self.add_node(Drawn::Fold { kind: FoldKind::Chain, members, at }, Some(place));
            stack.push((next, Some(fold), depth + 2));
            return;
        }
        self.add_siblings(&effects, Some(place), FoldKind::FanOut, at, depth + 1, stack);
    }

    /// Queues all siblings or, if they are too many, the most important ones, and folds the others.
    fn add_siblings(
        &mut self,
        all: &[usize],
        parent: Option<usize>,
        kind: FoldKind,
        at: Position,
        depth: usize,
        stack: &mut Vec<(usize, Option<usize>, usize)>,
    ) {
        let max = self.folding.fan_out_max;
        let is_open = self.folding.open.contains(&at);
        let mut shown: Vec<usize> = all.to_vec();
        if all.len() > max && !is_open {
            // Prefer the events that are pinned, then those that are critical or wrong, then the first ones.
            let priority = |index: &usize| {
                let node = &self.graph.nodes()[*index];
                (!self.pinned.contains(index), !node.critical && !self.graph.is_wrong(node), *index)
            };
            shown.sort_by_key(priority);
            shown.truncate(max - 1);
            shown.sort_unstable();
            let rest: Vec<usize> = all.iter().copied().filter(|index| shown.binary_search(index).is_err()).collect();
            self.fold_all(&rest, parent, kind, at);
        }
        stack.extend(shown.into_iter().rev().map(|index| (index, parent, depth)));
    }

    /// Puts these and everything below them into one fold.
    fn fold_all(&mut self, heads: &[usize], parent: Option<usize>, kind: FoldKind, at: Position) {
        let (mut members, mut stack) = (Vec::new(), heads.to_vec());
        while let Some(index) = stack.pop() {
            if self.seen.insert(index) {
                members.push(index);
                stack.extend(self.graph.effects(index));
            }
        }
        members.sort_unstable();
        if !members.is_empty() {
            self.add_node(Drawn::Fold { kind, members, at }, parent);
        }
    }

    /// Returns the middle of a long chain that begins below this event, and the event after it. It contains no wrong event.
    fn chain(&mut self, index: usize) -> Option<(Vec<usize>, usize)> {
        if self.folding.open.contains(&self.graph.nodes()[index].event.position) {
            return None;
        }
        let mut members = Vec::new();
        let mut at = index;
        let next = loop {
            let [next] = self.graph.effects(at)[..] else { break at };
            // The chain stops before the last pinned event of a path, which must be drawn.
            let is_goal =
                self.pinned.contains(&next) && !self.graph.effects(next).iter().any(|it| self.pinned.contains(it));
            let plain = !is_goal && !self.graph.is_wrong(&self.graph.nodes()[next]);
            if !plain || self.seen.contains(&next) {
                break at;
            }
            members.push(next);
            at = next;
        };
        // The last one of the chain stays outside the fold.
        members.pop();
        // The chain is the fold's members with the event at each end.
        if members.len() + 2 <= self.folding.chain_max || next == index {
            return None;
        }
        self.seen.extend(members.iter().copied());
        Some((members, next))
    }
}

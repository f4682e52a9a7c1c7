//! The causation graph of a selection of events, and its problems.
//!
//! An event has at most one cause, so the graph of an undamaged log is a forest. The record of a request is the parent of the
//! events that it wrote. A damaged log may contain orphans, cycles, and effects before their causes; these are reported.

mod branches;
mod fold;
mod problems;
mod stretches;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{Event, EventId, Key, Position, recorded::Answered, store::StoreError};
use dacapo_picture::{
    declared::Declared,
    words::{clipped, shortened},
};
use petgraph::{
    Direction,
    graph::{DiGraph, NodeIndex},
    visit::Dfs,
};

use crate::{forgery, log::Log};
pub(crate) use branches::{Branches, Line, Mark};
pub use fold::{Drawn, Focus, Folded};
pub use problems::Problem;

/// An event in the graph.
#[derive(Debug, Clone, PartialEq)]
pub struct Node {
    /// The event.
    pub event: Arc<Event>,
    /// Its index among the graph's events, which are in order of position.
    pub index: usize,
    /// Wall time since its cause in microseconds, negative where the clock was set back; none for a root.
    pub since_cause_us: Option<i64>,
    /// What is wrong with it.
    pub problems: Vec<Problem>,
    /// Wall time since the graph's earliest event, in microseconds.
    pub since_start_us: u64,
    /// It is on the critical path.
    pub critical: bool,
}

impl Node {
    /// Returns the event's type or, for a recorded request, its method, path and response status.
    pub(crate) fn name(&self, chars_max: usize) -> String {
        match Answered::of(&self.event) {
            Some(Answered { request: Some(asked), .. }) if asked.is_timer() => clipped(&asked.route, chars_max),
            Some(Answered { status, request: Some(asked), .. }) => {
                format!("{} {} → {status}", clipped(&asked.method, chars_max), shortened(&asked.path(), chars_max))
            }
            _ => clipped(self.event.event_type.as_str(), chars_max),
        }
    }
}

/// What caused what among some events.
#[derive(Debug, Clone)]
pub struct Graph {
    nodes: Vec<Node>,
    causes: DiGraph<(), ()>,
    /// Payments without a request, and their causes.
    forged: BTreeSet<Position>,
    /// The events that have broken a declared rule.
    breaking: BTreeSet<Position>,
}

impl Graph {
    /// Builds the graph of these events. `elsewhere` holds the causes that are in the log but not in the selection.
    pub fn of(events: &[Arc<Event>], elsewhere: &BTreeSet<EventId>) -> Self {
        let mut events: Vec<Arc<Event>> = events.to_vec();
        events.sort_by_key(|event| event.position);
        events.dedup_by_key(|event| event.position);
        let mut causes = DiGraph::with_capacity(events.len(), events.len());
        for _ in &events {
            causes.add_node(());
        }
        let start = events.iter().map(|event| event.time.0).min().unwrap_or_default();
        let mut nodes: Vec<Node> = Vec::with_capacity(events.len());
        for (index, (event, cause)) in events.iter().zip(dacapo_picture::causes::among(&events)).enumerate() {
            if let Some(cause) = cause {
                causes.add_edge(NodeIndex::new(cause), NodeIndex::new(index), ());
            }
            // The record of a request is a parent, but no cause, so there is no time since it.
            let cause = cause.filter(|_| event.causation.is_some());
            let since = cause.map(|cause| event.time.0 as i64 - events[cause].time.0 as i64);
            nodes.push(Node {
                event: Arc::clone(event),
                index,
                since_cause_us: since,
                since_start_us: event.time.0 - start,
                problems: Vec::new(),
                critical: false,
            });
        }
        let mut graph = Self { nodes, causes, forged: BTreeSet::new(), breaking: BTreeSet::new() };
        problems::find(&mut graph, elsewhere);
        for index in graph.critical_path() {
            graph.nodes[index].critical = true;
        }
        graph
    }

    /// The graph of these events of a log, with its forged payments marked.
    pub fn in_log(log: &mut Log, declared: Option<&Declared>, events: &[Arc<Event>]) -> Result<Self, StoreError> {
        let own: BTreeSet<&EventId> = events.iter().map(|event| &event.id).collect();
        let outside = events.iter().filter_map(|event| event.causation.clone()).filter(|cause| !own.contains(cause));
        let mut graph = Self::of(events, &log.known(outside)?);
        if let Some(declared) = declared {
            let scan = log.scan();
            graph.forged.extend(events.iter().map(|event| event.position).filter(|at| scan.at(*at).is_some()));
            graph.forged.extend(forgery::among(log, declared, events)?.into_iter().flat_map(|forged| forged.chain));
        }
        Ok(graph)
    }

    /// Marks the events that have broken a declared rule.
    pub(crate) fn with_breaking(self, positions: impl Iterator<Item = Position>) -> Self {
        Self { breaking: positions.collect(), ..self }
    }

    /// Whether an event is a payment without a request, or a cause of one.
    pub(crate) fn is_forged(&self, node: &Node) -> bool {
        self.forged.contains(&node.event.position)
    }

    /// Returns the label for an event that is forged or has broken a rule.
    pub(crate) fn mark(&self, node: &Node) -> Option<&'static str> {
        if self.is_forged(node) {
            Some(forgery::MARK)
        } else {
            self.breaking.contains(&node.event.position).then_some("breaks a rule")
        }
    }

    /// Whether an event has a mark or a problem.
    pub(crate) fn is_wrong(&self, node: &Node) -> bool {
        !node.problems.is_empty() || self.mark(node).is_some()
    }

    /// The events, in order of position.
    pub(crate) fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// The event that caused this one, if it is in the selection.
    pub(crate) fn cause(&self, index: usize) -> Option<usize> {
        self.neighbours(index, Direction::Incoming).pop()
    }

    /// What this one caused, in order of position.
    pub(crate) fn effects(&self, index: usize) -> Vec<usize> {
        self.neighbours(index, Direction::Outgoing)
    }

    fn neighbours(&self, index: usize, direction: Direction) -> Vec<usize> {
        let mut found: Vec<usize> =
            self.causes.neighbors_directed(NodeIndex::new(index), direction).map(NodeIndex::index).collect();
        found.sort_unstable();
        found
    }

    /// The roots of the trees: events without a cause in the selection, and one event of every cycle.
    pub(crate) fn roots(&self) -> Vec<usize> {
        let all = 0..self.nodes.len();
        let uncaused = all.clone().filter(|index| self.cause(*index).is_none());
        let mut search = Dfs::empty(&self.causes);
        let mut roots = Vec::new();
        // Each search visits a whole tree. An event that is still unvisited after those without a cause hangs on a cycle.
        for index in uncaused.chain(all) {
            search.move_to(NodeIndex::new(index));
            if search.next(&self.causes).is_some() {
                roots.push(index);
                while search.next(&self.causes).is_some() {}
            }
        }
        roots.sort_unstable();
        roots
    }

    /// The chain of causes that ends with the latest event, and so explains the total duration.
    pub(crate) fn critical_path(&self) -> Vec<usize> {
        let last = self.nodes.iter().max_by_key(|node| (node.event.time, node.event.position));
        let mut path: Vec<usize> = Vec::new();
        let mut at = last.map(|node| node.index);
        let mut is_on_path = vec![false; self.nodes.len()];
        while let Some(index) = at.filter(|index| !is_on_path[*index]) {
            is_on_path[index] = true;
            path.push(index);
            at = self.cause(index);
        }
        path.reverse();
        path
    }

    /// Pairs of consecutive events on the same key, where the earlier one is not the later one's cause.
    pub(crate) fn next_on_key(&self) -> Vec<(usize, usize)> {
        let mut last: BTreeMap<&Key, usize> = BTreeMap::new();
        let mut pairs = Vec::new();
        for node in &self.nodes {
            if let Some(before) = last.insert(&node.event.key, node.index)
                && self.cause(node.index) != Some(before)
            {
                pairs.push((before, node.index));
            }
        }
        pairs
    }

    /// The number of edges on the longest path from a root to a leaf.
    pub(crate) fn depth(&self) -> usize {
        let mut depths: Vec<usize> = vec![0; self.nodes.len()];
        let mut stack: Vec<usize> = self.roots();
        let mut seen: BTreeSet<usize> = stack.iter().copied().collect();
        while let Some(index) = stack.pop() {
            for effect in self.effects(index) {
                if seen.insert(effect) {
                    depths[effect] = depths[index] + 1;
                    stack.push(effect);
                }
            }
        }
        depths.into_iter().max().unwrap_or_default()
    }

    /// From the first event to the last one by the wall clock, in microseconds.
    pub(crate) fn duration_us(&self) -> u64 {
        self.nodes.iter().map(|node| node.since_start_us).max().unwrap_or_default()
    }

    /// Everything that is wrong, in order of position.
    pub(crate) fn problems(&self) -> impl Iterator<Item = (Position, &Problem)> {
        self.nodes.iter().flat_map(|node| node.problems.iter().map(|problem| (node.event.position, problem)))
    }
}

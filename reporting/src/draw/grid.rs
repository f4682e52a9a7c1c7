//! Places the nodes of a flow on a grid of few columns, so that a large map grows downwards and needs no zoom.
//!
//! * A node is placed below its causes, in the free cell nearest to the commonest one. An arrow that closes a loop leads up.
//! * Among the effects of a node, the one with the most events downstream is placed first. So the main path is straight.
//! * Unconnected parts do not mix. Each takes the first free rectangle, the largest first.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use petgraph::{
    graph::{DiGraph, NodeIndex},
    visit::DfsPostOrder,
};

use crate::{
    flow::{Arrow, ArrowKind, Flow},
    layout,
};

/// This many boxes fit side by side on a laptop's screen.
const COLUMNS: usize = 5;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Cell {
    pub(super) row: usize,
    pub(super) column: usize,
}

/// The cell of each node.
pub(super) fn cells(flow: &Flow) -> Vec<Cell> {
    let ranking = Ranking::of(flow);
    let edges: Vec<_> = flow.arrows.iter().map(|arrow| (arrow.from, arrow.to)).collect();
    let mut parts = layout::components(flow.nodes.len(), &edges);
    parts.sort_by_key(|part| Reverse(part.len()));
    let mut cells = vec![Cell::default(); flow.nodes.len()];
    // The first free row of each column.
    let mut free = [0; COLUMNS];
    for part in parts {
        let part_cells = ranking.place(part);
        let left = part_cells.values().map(|cell| cell.column).min().unwrap_or_default();
        let width = part_cells.values().map(|cell| cell.column - left + 1).max().unwrap_or(1);
        let height = part_cells.values().map(|cell| cell.row + 1).max().unwrap_or(1);
        // In each run of `width` columns, the part could begin below the fullest one. The highest such corner wins.
        let corners = free.windows(width).enumerate();
        let corners = corners.map(|(column, rows)| Cell { row: rows.iter().copied().fold(0, usize::max), column });
        let corner = corners.min().unwrap_or_default();
        free[corner.column..corner.column + width].fill(corner.row + height);
        for (node, cell) in part_cells {
            cells[node] = Cell { row: corner.row + cell.row, column: corner.column + cell.column - left };
        }
    }
    cells
}

/// The data that decides where each node is placed. Each vector is indexed by node.
struct Ranking<'a> {
    /// The arrows that lead down to the node, the commonest first.
    incoming: Vec<Vec<&'a Arrow>>,
    depths: Vec<usize>,
    /// The number of events on the heaviest path that begins at the node.
    weights: Vec<u64>,
}

impl<'a> Ranking<'a> {
    fn of(flow: &'a Flow) -> Self {
        let order = causes_first(flow);
        let mut incoming = vec![Vec::new(); order.len()];
        let mut depths = vec![0; order.len()];
        let mut is_ranked = vec![false; order.len()];
        for &node in &order {
            for arrow in flow.arrows.iter().filter(|arrow| arrow.to == node && is_ranked[arrow.from]) {
                incoming[node].push(arrow);
                depths[node] = usize::max(depths[node], depths[arrow.from] + 1);
            }
            is_ranked[node] = true;
        }
        let mut weights = vec![0_u64; order.len()];
        for &node in order.iter().rev() {
            weights[node] += flow.nodes[node].count;
            for arrow in incoming[node].iter().filter(|arrow| arrow.kind != ArrowKind::Read) {
                weights[arrow.from] = weights[arrow.from].max(weights[node]);
            }
        }
        Self { incoming, depths, weights }
    }

    /// Places the nodes of one connected part, from row 0 on.
    fn place(&self, mut part: Vec<usize>) -> BTreeMap<usize, Cell> {
        part.sort_by_key(|node| (self.depths[*node], Reverse(self.weights[*node])));
        let (mut cells, mut taken) = (BTreeMap::<usize, Cell>::new(), BTreeSet::new());
        for node in part {
            let causes: Vec<Cell> = self.incoming[node].iter().map(|arrow| cells[&arrow.from]).collect();
            let wanted = causes.first().map_or(COLUMNS / 2, |cause| cause.column);
            let mut row = causes.iter().map(|cause| cause.row + 1).max().unwrap_or_default();
            let cell = loop {
                let free = (0..COLUMNS).map(|column| Cell { row, column }).filter(|cell| !taken.contains(cell));
                // Of two cells that are equally near, the one further from the middle is taken.
                let distance = |cell: &Cell| (cell.column.abs_diff(wanted), Reverse(cell.column.abs_diff(COLUMNS / 2)));
                match free.min_by_key(distance) {
                    Some(cell) => break cell,
                    None => row += 1,
                }
            };
            taken.insert(cell);
            cells.insert(node, cell);
        }
        cells
    }
}

/// Orders the nodes so that only arrows which close loops lead back. The search begins where most events have no cause.
fn causes_first(flow: &Flow) -> Vec<usize> {
    let mut graph = DiGraph::<(), ()>::new();
    let mut starts: Vec<NodeIndex> = flow.nodes.iter().map(|_| graph.add_node(())).collect();
    let mut uncaused: Vec<u64> = flow.nodes.iter().map(|node| node.count).collect();
    for arrow in &flow.arrows {
        graph.add_edge(starts[arrow.from], starts[arrow.to], ());
        uncaused[arrow.to] = uncaused[arrow.to].saturating_sub(arrow.count);
    }
    starts.sort_by_key(|start| Reverse(uncaused[start.index()]));
    let (mut search, mut order) = (DfsPostOrder::empty(&graph), Vec::new());
    for start in starts {
        search.move_to(start);
        while let Some(node) = search.next(&graph) {
            order.push(node.index());
        }
    }
    order.reverse();
    order
}

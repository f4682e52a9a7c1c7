//! Draws the flow: a box for each type and read model, and an arrow from cause to effect.

use dacapo_picture::{
    diagram::text_width,
    words::{clipped, count, grouped, shortened},
};
use maud::{Html, html};

use super::{
    graph::arrow_defs,
    grid,
    routes::{self, Rectangle},
};
use crate::{
    flow::{Arrow, ArrowKind, Flow, Node},
    progress::step_name,
    symbols::{Symbols, glyph},
};

const WIDTH: i32 = 228;
const HEIGHT: i32 = 62;
const COLUMN: i32 = WIDTH + 38;
const ROW: i32 = HEIGHT + 56;
const MARGIN: i32 = 16;
/// Four lines fit between two columns. Lines that find no gap go around the map, and widen it.
const LINES_APART: i32 = 6;
const NAME_CHARS_MAX: usize = 24;
const SERVICES_CHARS_MAX: usize = 30;

/// Draws the map. An exported file has a caption. `link` gives the address of a node's page.
pub(crate) fn draw(flow: &Flow, caption: Option<&str>, link: &dyn Fn(&Node) -> Option<String>) -> Html {
    let cells = grid::cells(flow);
    let boxes: Vec<Rectangle> = cells
        .iter()
        .map(|cell| Rectangle {
            x: cell.column as i32 * COLUMN,
            y: cell.row as i32 * ROW,
            width: WIDTH,
            height: HEIGHT,
        })
        .collect();
    let mut reading_order: Vec<usize> = (0..cells.len()).collect();
    reading_order.sort_by_key(|node| cells[*node]);
    let edges: Vec<_> = flow.arrows.iter().map(|arrow| (arrow.from, arrow.to)).collect();
    let labels: Vec<String> = flow.arrows.iter().map(label).collect();
    let (routes, mut bounds) = routes::between(&boxes, &edges, &labels, LINES_APART);
    if let Some(caption) = caption {
        bounds.height += 2 * MARGIN;
        bounds.width = bounds.width.max(text_width(caption) as i32);
    }
    let (width, height) = (bounds.width + 2 * MARGIN, bounds.height + 2 * MARGIN);
    // The commonest arrow comes first. An arrow with more than a third of its count gets the class `main`.
    let max_count = flow.arrows.first().map_or(0, |arrow| arrow.count);
    html! {
        svg.map.flow xmlns="http://www.w3.org/2000/svg" width=(width) height=(height)
            viewBox={ (bounds.x - MARGIN) " " (bounds.y - MARGIN) " " (width) " " (height) } role="group"
            aria-label="Types of events, from causes to effects" {
            (arrow_defs())
            @if let Some(caption) = caption {
                rect.paper x=(bounds.x - MARGIN) y=(bounds.y - MARGIN) width=(width) height=(height) {}
                text.services x=(bounds.x) y=(bounds.y + bounds.height) { (caption) }
            }
            @for (arrow, route) in flow.arrows.iter().zip(&routes) {
                path.edge.timer[arrow.kind == ArrowKind::Timer].order[arrow.kind == ArrowKind::Order].read[arrow.kind == ArrowKind::Read].main[arrow.count * 3 > max_count]
                    d=(route.path) data-from=(arrow.from) data-to=(arrow.to) marker-end="url(#arrow)" {
                    title { (flow.nodes[arrow.from].name) " → " (flow.nodes[arrow.to].name) " " (label(arrow)) }
                }
            }
            @for (label, route) in labels.iter().zip(&routes).filter(|(label, _)| !label.is_empty()) {
                @if let Some(Rectangle { x, y, width, height }) = route.label { g.sum {
                    rect x=(x) y=(y) width=(width) height=(height) rx="6" {}
                    text.count x=(x + width / 2) y=(y + 13) { (label) }
                } }
            }
            @for index in reading_order {
                @let node = &flow.nodes[index];
                a.node.wrong[node.has_problem()].untaken[node.is_untaken()].reader[node.is_read_model] href=[link(node)] data-p=(index) {
                    title data-payload=(index) { (node.lines().join("\n")) }
                    (card(node, boxes[index]))
                }
            }
        }
    }
}

pub(crate) fn label(arrow: &Arrow) -> String {
    match arrow.kind {
        ArrowKind::Cause => grouped(arrow.count),
        ArrowKind::Timer => format!("timer {}", grouped(arrow.count)),
        ArrowKind::Order => format!("then {}", grouped(arrow.count)),
        ArrowKind::Read => String::new(),
    }
}

fn card(node: &Node, Rectangle { x, y, .. }: Rectangle) -> Html {
    let service = node.sources.first().unwrap_or(&node.name).as_str();
    let mut marks = node.badges();
    let total = if marks.is_empty() { count(node.count, "event", "events") } else { grouped(node.count) };
    // Badges that do not fit are left out. The tooltip has them all.
    let mut used = text_width(&total) + 20;
    marks.retain(|(_, words)| {
        used += text_width(words) + 10;
        used as i32 <= WIDTH
    });
    html! {
        rect.box x=(x) y=(y) width=(WIDTH) height=(HEIGHT) rx=(if node.is_read_model { HEIGHT / 2 } else { 10 }) {}
        (glyph(&Symbols::of([service]).symbol(service), x + 19, y + HEIGHT / 2))
        @let top = if node.is_read_model { y + 8 } else { y };
        text.name x=(x + 37) y=(top + 19) { (shortened(&step_name(&node.name), NAME_CHARS_MAX)) }
        text.services x=(x + 37) y=(top + 36) { (clipped(&node.services(), SERVICES_CHARS_MAX)) }
        @if !node.is_read_model {
            text.marks x=(x + 37) y=(y + 53) { (total) @for (class, words) in &marks { " · " tspan class=(class) { (words) } } }
        }
    }
}

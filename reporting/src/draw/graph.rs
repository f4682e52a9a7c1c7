//! Draws the causation graph: a node for each event, a solid line from cause to effect, a dashed one to the next event
//! on the same key.
//!
//! A *slot* is an index into `folded.drawn`. An *index* is one into the graph's nodes. Sizes are in pixels.

use std::collections::BTreeMap;

use dacapo_core::{Position, recorded::Answered};
use dacapo_picture::{
    declared::Declared,
    diagram::text_width,
    words::{count, lasting, shortened, signed},
};
use maud::{Html, html};

use super::curve;
use crate::{
    graph::{Drawn, Folded, Graph, Node},
    layout::{self, Layout, Place},
    outcomes::{Outcomes, State},
    symbols::{Symbols, glyph},
};

const NODE_HEIGHT: u32 = 48;
const NODE_WIDTH_MIN: u32 = 140;
/// Longer names are clipped; the whole one is in the node's title.
const NAME_CHARS_MAX: usize = 26;
/// The margin around the picture.
const MARGIN: i32 = 16;

/// What a graph is drawn with.
pub struct Picture<'a> {
    /// The graph.
    pub graph: &'a Graph,
    /// Which events are drawn, and which are collapsed into a *fold*, a single node.
    pub folded: &'a Folded,
    /// The symbols of services.
    pub symbols: &'a Symbols,
    /// How services processed the events.
    pub outcomes: &'a Outcomes,
    /// The address of an event's page.
    pub event: &'a dyn Fn(&Node) -> Option<String>,
    /// The address of the page that shows a part.
    pub open: &'a dyn Fn(usize) -> Option<String>,
    /// The event that the picture is about.
    pub selected: Option<Position>,
}

impl<'a> Picture<'a> {
    /// Creates a picture without links, as for a file.
    pub(crate) fn without_links(
        graph: &'a Graph,
        folded: &'a Folded,
        symbols: &'a Symbols,
        outcomes: &'a Outcomes,
    ) -> Self {
        Self { graph, folded, symbols, outcomes, event: &|_| None, open: &|_| None, selected: None }
    }
}

/// A label on a node that points out something unusual.
struct Badge {
    class: &'static str,
    text: String,
}

/// Draws the graph. If `declared` says what payloads mean, nodes also show amounts of money.
pub fn draw(picture: &Picture<'_>, declared: Option<&Declared>) -> Html {
    let Picture { graph, folded, .. } = picture;
    let sizes: Vec<(u32, u32)> =
        folded.drawn.iter().map(|drawn| (node_width(picture, declared, drawn), NODE_HEIGHT)).collect();
    let layout = layout::layers(&sizes, &folded.edges);
    let (width, height) = (layout.width + 2 * MARGIN, layout.height + 2 * MARGIN);
    let events = graph.nodes().len() as u64;
    // As in the log, requests come after their events, so that the keyboard begins at an event.
    let mut order: Vec<_> = folded.drawn.iter().enumerate().collect();
    order.sort_by_cached_key(
        |(_, drawn)| matches!(drawn, Drawn::Event(index) if Answered::of(&graph.nodes()[*index].event).is_some()),
    );
    html! {
        svg .causation xmlns="http://www.w3.org/2000/svg" width=(width) height=(height)
            viewBox={ (-MARGIN) " " (-MARGIN) " " (width) " " (height) }
            role="group" aria-label={ "Causation graph of " (count(events, "event", "events")) "; the same as text stands below it" } {
            (arrow_defs())
            g.edges {
                (key_edges(picture, &layout, &sizes))
                @for (from, to) in &folded.edges {
                    @let critical = is_critical(picture, *from) && is_critical(picture, *to);
                    path .edge .critical[critical] d=(edge_path(&layout, &sizes, *from, *to))
                        data-from=(node_id(picture, *from)) data-to=(node_id(picture, *to)) marker-end="url(#arrow)" {}
                }
            }
            @for (place, drawn) in order {
                @match drawn {
                    Drawn::Event(index) => (draw_event(picture, declared, &graph.nodes()[*index], layout.places[place], sizes[place].0)),
                    Drawn::Fold { members, part } => (fold(picture, members, *part, layout.places[place], sizes[place].0)),
                }
            }
        }
    }
}

pub(super) fn arrow_defs() -> Html {
    html! {
        defs {
            marker #arrow viewBox="0 0 8 8" refX="7" refY="4" markerUnits="userSpaceOnUse" markerWidth="9" markerHeight="9" orient="auto-start-reverse" {
                path .arrow d="M0 0.5L8 4L0 7.5Z" {}
            }
        }
    }
}

/// Whether the event, or one in the fold, lies on the critical path.
fn is_critical(picture: &Picture<'_>, place: usize) -> bool {
    match &picture.folded.drawn[place] {
        Drawn::Event(index) => picture.graph.nodes()[*index].critical,
        Drawn::Fold { members, .. } => members.iter().any(|index| picture.graph.nodes()[*index].critical),
    }
}

/// Returns the id by which a line names its ends: an event's position, or that of a fold's first event.
fn node_id(picture: &Picture<'_>, place: usize) -> u64 {
    let index = match &picture.folded.drawn[place] {
        Drawn::Event(index) => *index,
        Drawn::Fold { members, .. } => members.first().copied().unwrap_or_default(),
    };
    picture.graph.nodes()[index].event.position.0
}

fn edge_path(layout: &Layout, sizes: &[(u32, u32)], from: usize, to: usize) -> String {
    let (a, b) = (layout.places[from], layout.places[to]);
    let middle = |place: Place, node: usize| place.x + sizes[node].0 as i32 / 2;
    if b.y <= a.y {
        // The edge leads back up, around the right side. It closes a cycle, or its effect precedes its cause.
        let (x1, x2) = (a.x + sizes[from].0 as i32, b.x + sizes[to].0 as i32);
        let (y1, y2) = (a.y + NODE_HEIGHT as i32 / 2, b.y + NODE_HEIGHT as i32 / 2);
        let out = x1.max(x2) + 36;
        return format!("M{x1} {y1}C{out} {y1} {out} {y2} {x2} {y2}");
    }
    curve((middle(a, from), a.y + NODE_HEIGHT as i32), (middle(b, to), b.y - 1))
}

/// Dashed lines between neighbours on a key that are both drawn. A line goes from side to side if the later event lies to
/// the right, and otherwise from bottom to top, bulging to the left.
fn key_edges(picture: &Picture<'_>, layout: &Layout, sizes: &[(u32, u32)]) -> Html {
    let shown: BTreeMap<usize, usize> = picture.folded.shown();
    html! {
        @for (before, after) in picture.graph.next_on_key() {
            @if let (Some(from), Some(to)) = (shown.get(&before), shown.get(&after)) {
                @let (a, b) = (layout.places[*from], layout.places[*to]);
                @let (x1, y1) = (a.x + sizes[*from].0 as i32, a.y + NODE_HEIGHT as i32 / 2);
                @let (x2, y2) = (b.x, b.y + NODE_HEIGHT as i32 / 2);
                @let d = if x2 > x1 {
                    format!("M{x1} {y1}C{} {y1} {} {y2} {x2} {y2}", x1 + 14, x2 - 14)
                } else {
                    let (x1, x2) = (a.x + 10, b.x + 10);
                    format!("M{x1} {}C{} {} {} {} {x2} {}", a.y + 48, x1 - 30, a.y + 70, x2 - 30, b.y - 22, b.y)
                };
                path.same-key d=(d) data-from=(node_id(picture, *from)) data-to=(node_id(picture, *to)) {}
            }
        }
    }
}

/// The type, and the amount of money that the event is about.
fn node_title(declared: Option<&Declared>, node: &Node) -> String {
    let name = node.name(NAME_CHARS_MAX);
    match declared.and_then(|declared| declared.amount(&node.event)) {
        Some(amount) => format!("{name} {amount}"),
        None => name,
    }
}

fn subtitle(node: &Node) -> String {
    match Answered::of(&node.event).and_then(|answered| answered.request?.caller) {
        Some(caller) => format!("asked by {caller}"),
        None => format!("{}@{}", node.event.key, node.event.version),
    }
}

/// The time since the first event, as the rails show it.
fn since_start(node: &Node) -> Option<String> {
    (node.since_start_us > 0).then(|| format!("+{}", lasting(node.since_start_us)))
}

fn badges(picture: &Picture<'_>, node: &Node) -> Vec<Badge> {
    let mut badges: Vec<Badge> =
        node.problems.iter().map(|problem| Badge { class: "bad", text: problem.name().to_owned() }).collect();
    badges.extend(picture.graph.mark(node).map(|mark| Badge { class: "bad", text: mark.to_owned() }));
    let conflicts = picture.outcomes.conflicts(node.event.position);
    if conflicts > 0 {
        badges.push(Badge { class: "warn", text: format!("conflict ×{conflicts}") });
    }
    for handling in picture.outcomes.of(node.event.position) {
        let (class, text) = match &handling.state {
            State::Completed { attempt, .. } if *attempt > 1 => ("warn", format!("redelivered ×{}", attempt - 1)),
            State::Skipped { .. } => ("warn", "skipped".to_owned()),
            State::Parked { .. } => ("bad", "parked".to_owned()),
            State::Behind { .. } => ("warn", "behind".to_owned()),
            State::Completed { .. } | State::Pending { .. } => continue,
        };
        badges.push(Badge { class, text });
    }
    badges
}

fn badge_width(badges: &[Badge]) -> u32 {
    badges.iter().map(|badge| text_width(&badge.text) + 16).sum()
}

/// Returns the width that the symbol and the longer line of text need, or the badges if they need more.
fn node_width(picture: &Picture<'_>, declared: Option<&Declared>, drawn: &Drawn) -> u32 {
    match drawn {
        Drawn::Event(index) => {
            let node = &picture.graph.nodes()[*index];
            // Bold letters are wider.
            let name = text_width(&node_title(declared, node)) * 11 / 10 + 8;
            let since = since_start(node).map_or(0, |since| text_width(&since) + 12);
            let below = text_width(&shortened(&subtitle(node), NAME_CHARS_MAX)) + since;
            (44 + name.max(below)).max(badge_width(&badges(picture, node)) + 16).max(NODE_WIDTH_MIN)
        }
        Drawn::Fold { .. } => NODE_WIDTH_MIN + 20,
    }
}

fn draw_event(picture: &Picture<'_>, declared: Option<&Declared>, node: &Node, place: Place, width: u32) -> Html {
    let event = &node.event;
    let symbol = picture.symbols.symbol(event.source.as_str());
    let Place { x, y } = place;
    let right = x + width as i32;
    let badges = badges(picture, node);
    let since = node.since_cause_us.map(signed);
    let label = format!(
        "{} {} of {}, position {}{}",
        event.event_type,
        subtitle(node),
        event.source,
        event.position,
        since.as_ref().map_or_default(|since| format!(", {since} after its cause"))
    );
    // The badges are lined up from right to left. Each gets its left edge and its width.
    let mut badge_right = right - 4;
    let badges: Vec<(i32, u32, Badge)> = badges
        .into_iter()
        .map(|badge| {
            let width = text_width(&badge.text) + 12;
            badge_right -= width as i32 + 4;
            (badge_right + 4, width, badge)
        })
        .collect();
    html! {
        a .node .critical[node.critical] .wrong[picture.graph.needs_attention(node, picture.outcomes)]
            .selected[picture.selected == Some(event.position)]
            href=[(picture.event)(node)] data-p=(event.position) {
            title { (label) @if let Some(mark) = picture.graph.mark(node) { ", " (mark) } }
            rect.box x=(x) y=(y) width=(width) height=(NODE_HEIGHT) rx="8" {}
            (glyph(&symbol, x + 20, y + 24))
            text.name x=(x + 40) y=(y + 20) { (node_title(declared, node)) }
            text.sub x=(x + 40) y=(y + 37) { (shortened(&subtitle(node), NAME_CHARS_MAX)) }
            @if let Some(since) = since_start(node) { text.since x=(right - 8) y=(y + 37) { (since) } }
            @for (left, width, badge) in &badges {
                g class={ "badge " (badge.class) } {
                    rect x=(left) y=(y - 9) width=(width) height="17" rx="8" {}
                    text x=(left + *width as i32 / 2) y=(y + 3) { (badge.text) }
                }
            }
        }
    }
}

/// Draws the node that stands for the events of a fold.
fn fold(picture: &Picture<'_>, members: &[usize], part: usize, place: Place, width: u32) -> Html {
    let Place { x, y } = place;
    let nodes = || members.iter().map(|index| &picture.graph.nodes()[*index]);
    let wrong = nodes().filter(|node| picture.graph.needs_attention(node, picture.outcomes)).count();
    let mut types: BTreeMap<&str, u64> = BTreeMap::new();
    for node in nodes() {
        *types.entry(node.event.event_type.as_str()).or_default() += 1;
    }
    let tallies: Vec<String> = types.iter().map(|(name, number)| format!("{number} × {name}")).collect();
    let what = if part < picture.folded.part { "in earlier parts" } else { "in later parts" };
    let first = members.first().map_or(Position::ZERO, |index| picture.graph.nodes()[*index].event.position);
    let head = count(members.len() as u64, "event", "events");
    html! {
        a .node.fold .wrong[wrong > 0] href=[(picture.open)(part)] data-p=(first) {
            title { (head) " " (what) ": " (tallies.join(", ")) }
            rect.box.behind x=(x + 6) y=(y - 5) width=(width - 12) height=(NODE_HEIGHT) rx="8" {}
            rect.box x=(x) y=(y) width=(width) height=(NODE_HEIGHT) rx="8" {}
            text.name x=(x + 14) y=(y + 20) { "▸ " (head) }
            text.sub x=(x + 14) y=(y + 37) { (what) }
            @if wrong > 0 {
                g.badge.bad {
                    rect x=(x + width as i32 - 74) y=(y - 9) width="70" height="17" rx="8" {}
                    text x=(x + width as i32 - 39) y=(y + 3) { (wrong) " wrong" }
                }
            }
        }
    }
}

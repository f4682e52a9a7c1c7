//! Draws the map: services and other sources as nodes, the events between them as edges.

use std::collections::BTreeMap;

use dacapo_picture::{
    diagram::text_width,
    words::{count, grouped},
};
use maud::{Html, html};

use super::routes::{self, Rectangle};
use crate::{
    layout,
    symbols::{Symbols, glyph},
};

/// The height of a box.
const HEIGHT: i32 = 52;
const MARGIN: i32 = 20;
const LINES_APART: i32 = 12;
/// A map has at most this many edges. More cannot be told apart, and each is routed around all others.
const EDGES_MAX: usize = 400;

/// For each source and receiver, the number of events of each type.
pub(crate) type Flows = BTreeMap<(String, String), BTreeMap<String, u64>>;

/// What an edge shows besides its total.
#[derive(Default)]
pub(crate) struct Edge {
    /// The address of its events.
    pub(crate) link: Option<String>,
    /// A label that says how much of it is forged.
    pub(crate) mark: Option<String>,
}

/// Draws the map of services, with marks and links on its edges. `link` gives the address of a service's page.
pub(crate) fn draw(
    flows: &Flows,
    symbols: &Symbols,
    link: &dyn Fn(&str) -> Option<String>,
    edge: &dyn Fn(&(String, String)) -> Edge,
) -> Html {
    if flows.len() > EDGES_MAX {
        return too_many(flows);
    }
    let mut names: Vec<&str> = flows.keys().flat_map(|(from, to)| [from.as_str(), to.as_str()]).collect();
    names.sort_unstable();
    names.dedup();
    // Two services that send to each other would form a cycle. The one whose name sorts first is placed above.
    let all = edges(flows, &names);
    let downwards: Vec<_> =
        all.iter().copied().filter(|(from, to)| from < to || !all.contains(&(*to, *from))).collect();
    draw_map(flows, &names, &downwards, symbols, link, &grouped, edge)
}

/// Draws the map of accounts, from top to bottom in the order of `names`. `shown` formats an amount.
pub(crate) fn draw_accounts(
    flows: &Flows,
    names: &[&str],
    symbols: &Symbols,
    link: &dyn Fn(&str) -> Option<String>,
    shown: &dyn Fn(u64) -> String,
    edge: &dyn Fn(&(String, String)) -> Edge,
) -> Html {
    if flows.len() > EDGES_MAX {
        return too_many(flows);
    }
    let mut downwards: Vec<_> =
        edges(flows, names).into_iter().map(|(from, to)| (from.min(to), from.max(to))).collect();
    downwards.sort_unstable();
    downwards.dedup();
    // Where everyone pays everyone, each account would get a row of its own. So only its topmost neighbour places it.
    if downwards.len() > 2 * names.len() {
        downwards.sort_unstable_by_key(|(from, to)| (*to, *from));
        downwards.dedup_by_key(|(_, to)| *to);
    }
    draw_map(flows, names, &downwards, symbols, link, shown, edge)
}

fn too_many(flows: &Flows) -> Html {
    html! { p.empty { (grouped(flows.len() as u64)) " connections are too many to draw. See the table." } }
}

fn edges(flows: &Flows, names: &[&str]) -> Vec<(usize, usize)> {
    let place = |name: &str| names.iter().position(|own| *own == name).unwrap_or_default();
    flows.keys().map(|(from, to)| (place(from), place(to))).collect()
}

/// Draws a box for each name and a line for each flow. Only the edges in `downwards` decide the rows of the boxes.
fn draw_map(
    flows: &Flows,
    names: &[&str],
    downwards: &[(usize, usize)],
    symbols: &Symbols,
    link: &dyn Fn(&str) -> Option<String>,
    shown: &dyn Fn(u64) -> String,
    edge: &dyn Fn(&(String, String)) -> Edge,
) -> Html {
    let widths: Vec<u32> = names.iter().map(|name| (text_width(name) * 11 / 10 + 72).max(140)).collect();
    let padded: Vec<(u32, u32)> = widths.iter().map(|width| (width + 30, HEIGHT as u32 + 24)).collect();
    let places = layout::layers(&padded, downwards).places;
    let boxes: Vec<Rectangle> = places
        .iter()
        .zip(widths)
        .map(|(place, width)| Rectangle { x: place.x, y: place.y, width: width as i32, height: HEIGHT })
        .collect();
    let extras: Vec<Edge> = flows.keys().map(edge).collect();
    let total = |(types, look): (&BTreeMap<String, u64>, &Edge)| {
        shown(types.values().sum()) + &look.mark.as_ref().map_or_default(|mark| format!(" · {mark}"))
    };
    let totals: Vec<String> = flows.values().zip(&extras).map(total).collect();
    let (routes, bounds) = routes::between(&boxes, &edges(flows, names), &totals, LINES_APART);
    let (width, height) = (bounds.width + 2 * MARGIN, bounds.height + 2 * MARGIN);
    html! {
        svg.map xmlns="http://www.w3.org/2000/svg" width=(width) height=(height)
            viewBox={ (bounds.x - MARGIN) " " (bounds.y - MARGIN) " " (width) " " (height) } role="group"
            aria-label={ "Map of " (count(names.len() as u64, "participant", "participants")) "; the same as a table stands below it" } {
            (super::graph::arrow_defs())
            @for ((route, types), look) in routes.iter().zip(flows.values()).zip(&extras) {
                a href=[&look.link] {
                    path.edge.forged[look.mark.is_some()] d=(route.path) marker-end="url(#arrow)" {
                        title { @for (name, number) in types { (shown(*number)) " " (name) "\n" } }
                    }
                }
            }
            // Each total has its own background above all lines, so that no line looks like a digit or hides a decimal point.
            @for ((route, total), look) in routes.iter().zip(&totals).zip(&extras) {
                @if let Some(Rectangle { x, y, width, height }) = route.label {
                    a.sum.forged[look.mark.is_some()] href=[&look.link] tabindex="-1" {
                        rect x=(x) y=(y) width=(width) height=(height) rx="6" {}
                        text.count x=(x + width / 2) y=(y + 13) { (total) }
                    }
                }
            }
            @for (name, Rectangle { x, y, width, .. }) in names.iter().zip(boxes) {
                a.node href=[link(name)] {
                    title { (name) }
                    rect.box x=(x) y=(y) width=(width) height=(HEIGHT) rx="10" {}
                    (glyph(&symbols.symbol(name), x + 26, y + 26))
                    text.name x=(x + 48) y=(y + 31) { (name) }
                }
            }
        }
    }
}

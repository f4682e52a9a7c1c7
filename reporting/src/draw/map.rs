//! Draws the map: services and other sources as nodes, the events between them as edges.

use std::collections::BTreeMap;

use maud::{Markup, html};

use super::{
    routes::{self, HEIGHT, Rectangle},
    text_width,
};
use crate::{
    layout,
    symbols::{Symbols, glyph},
    words::{count, grouped},
};

const MARGIN: i32 = 20;

/// From whom, to whom, and how many events of each type.
pub type Flows = BTreeMap<(String, String), BTreeMap<String, u64>>;

/// Draws it. `link` is the address of a service's page.
pub fn draw(flows: &Flows, symbols: &Symbols, link: &dyn Fn(&str) -> Option<String>) -> Markup {
    let mut names: Vec<&str> = flows.keys().flat_map(|(from, to)| [from.as_str(), to.as_str()]).collect();
    names.sort_unstable();
    names.dedup();
    // Two services that talk to each other would be a circle: the first in the order of names leads.
    let all = edges(flows, &names);
    let downwards: Vec<_> =
        all.iter().copied().filter(|(from, to)| from < to || !all.contains(&(*to, *from))).collect();
    drawn(flows, &names, &downwards, symbols, link, &grouped)
}

/// The same for accounts, which stand from top to bottom in the order of `names`. `shown` writes an amount.
pub(crate) fn of_money(
    flows: &Flows,
    names: &[&str],
    symbols: &Symbols,
    link: &dyn Fn(&str) -> Option<String>,
    shown: &dyn Fn(u64) -> String,
) -> Markup {
    let mut downwards: Vec<_> =
        edges(flows, names).into_iter().map(|(from, to)| (from.min(to), from.max(to))).collect();
    downwards.sort_unstable();
    downwards.dedup();
    // Where everyone pays everyone, each account would get a row of its own.
    if downwards.len() > 2 * names.len() {
        downwards.sort_unstable_by_key(|(from, to)| (*to, *from));
        downwards.dedup_by_key(|(_, to)| *to);
    }
    drawn(flows, names, &downwards, symbols, link, shown)
}

fn edges(flows: &Flows, names: &[&str]) -> Vec<(usize, usize)> {
    let place = |name: &str| names.iter().position(|own| *own == name).unwrap_or_default();
    flows.keys().map(|(from, to)| (place(from), place(to))).collect()
}

fn drawn(
    flows: &Flows,
    names: &[&str],
    downwards: &[(usize, usize)],
    symbols: &Symbols,
    link: &dyn Fn(&str) -> Option<String>,
    shown: &dyn Fn(u64) -> String,
) -> Markup {
    let widths: Vec<u32> = names.iter().map(|name| (text_width(name) + 72).max(140)).collect();
    let spread: Vec<(u32, u32)> = widths.iter().map(|width| (width + 60, HEIGHT as u32 + 60)).collect();
    let places = layout::layers(&spread, downwards).places;
    let boxes: Vec<Rectangle> = places
        .iter()
        .zip(widths)
        .map(|(place, width)| Rectangle { x: place.x, y: place.y, width: width as i32, height: HEIGHT })
        .collect();
    let totals: Vec<String> = flows.values().map(|types| shown(types.values().sum())).collect();
    let (routes, all) = routes::between(&boxes, &edges(flows, names), &totals);
    let (width, height) = (all.width + 2 * MARGIN, all.height + 2 * MARGIN);
    html! {
        svg.map xmlns="http://www.w3.org/2000/svg" width=(width) height=(height)
            viewBox={ (all.x - MARGIN) " " (all.y - MARGIN) " " (width) " " (height) } role="group"
            aria-label={ "Map of " (count(names.len() as u64, "participant", "participants")) "; the same as a table stands below it" } {
            defs {
                marker #arrow viewBox="0 0 8 8" refX="7" refY="4" markerUnits="userSpaceOnUse" markerWidth="9" markerHeight="9" orient="auto-start-reverse" {
                    path.arrow d="M0 0.5L8 4L0 7.5Z" {}
                }
            }
            @for (route, types) in routes.iter().zip(flows.values()) {
                path.edge d=(route.path) marker-end="url(#arrow)" {
                    title { @for (name, number) in types { (shown(*number)) " " (name) "\n" } }
                }
            }
            @for (route, total) in routes.iter().zip(&totals) {
                @if let Some((x, y)) = route.label { text.count x=(x) y=(y + 4) { (total) } }
            }
            @for (name, Rectangle { x, y, width, .. }) in names.iter().zip(boxes) {
                a.node href=[link(name)] aria-label=(name) {
                    rect.box x=(x) y=(y) width=(width) height=(HEIGHT) rx="10" {}
                    (glyph(&symbols.symbol(name), x + 26, y + 26))
                    text.name x=(x + 48) y=(y + 31) { (name) }
                }
            }
        }
    }
}

//! Draws the causation graph of some requests: a tree for each, side by side, with time running down through all.

use dacapo_core::readable::readable;
use maud::{Html, html};

use super::Node;
use crate::{detail::Request, words::clipped};

const BOX_HEIGHT: usize = 42;
const ROW: usize = 52;
const MARGIN: usize = 12;
const DEPTH_MAX: usize = 5;

/// The sizes for a kind of screen.
struct Layout {
    class: &'static str,
    /// The width of a tree.
    width: usize,
    /// The distance from one tree to the next.
    pitch: usize,
    indent: usize,
}

/// Draws the graph twice, for wide and for narrow screens. The stylesheet shows one. In the narrow one the trees overlap.
pub(super) fn draw(nodes: &[Node<'_>], columns: usize) -> Html {
    let width = (1_280 / columns).clamp(400, 760);
    html! {
        (Layout { class: "wide", width, pitch: width + 16, indent: 22 }.draw(nodes, columns))
        (Layout { class: "narrow", width: 344 - 18 * columns.min(6), pitch: 18, indent: 12 }.draw(nodes, columns))
    }
}

impl Layout {
    fn draw(&self, nodes: &[Node<'_>], columns: usize) -> Html {
        let (width, height) = (2 * MARGIN + (columns - 1) * self.pitch + self.width, 2 * MARGIN + nodes.len() * ROW);
        html! {
            svg .(self.class) width=(width) height=(height) viewBox={ "0 0 " (width) " " (height) } role="group" aria-label="Requests and their effects" {
                @for (row, node) in nodes.iter().enumerate() {
                    @if let Some(above) = nodes.iter().position(|it| Some(&it.id) == node.cause.as_ref()) {
                        @let ((from_x, from_y), (x, y)) = (self.origin(&nodes[above], above), self.origin(node, row));
                        path .edge .guess[node.is_guess()] data-from=(nodes[above].id) data-to=(node.id)
                            d={ "M" (from_x + self.indent / 3) " " (from_y + BOX_HEIGHT) "V" (y + BOX_HEIGHT / 2) "H" (x) "m-5 -4l5 4l-5 4" } {}
                    }
                }
                @for (row, node) in nodes.iter().enumerate() { (self.node(node, row, columns > 1)) }
            }
        }
    }

    fn origin(&self, node: &Node<'_>, row: usize) -> (usize, usize) {
        (MARGIN + node.column * self.pitch + node.depth.min(DEPTH_MAX) * self.indent, MARGIN + row * ROW)
    }

    fn node(&self, node: &Node<'_>, row: usize, has_letter: bool) -> Html {
        let ((x, y), width) = (self.origin(node, row), self.width - node.depth.min(DEPTH_MAX) * self.indent);
        let left = if has_letter { 32 } else { 10 };
        // A character is 7.3 pixels wide.
        let chars = (width - left - 6) * 10 / 73;
        let time = if self.class == "wide" { node.times().0.to_string() + " " } else { String::new() };
        let below = format!("{time}{}: {}", node.actor(), readable(node.result()));
        html! {
            a .node .critical[node.action.is_some_and(|it| it.is_deciding)] .wrong[node.is_wrong()] data-p=(node.id) data-title=(node.actor()) tabindex="0" {
                rect.box x=(x) y=(y) width=(width) height=(BOX_HEIGHT) rx="8" {}
                @if has_letter { g class={ "glyph c" (node.column % 8) } {
                    circle cx=(x + 16) cy=(y + BOX_HEIGHT / 2) r="10" {}
                    text x=(x + 16) y=(y + BOX_HEIGHT / 2 + 3) { (Request::letter(node.column)) }
                } }
                text.name x=(x + left) y=(y + 18) { (node.name(chars)) }
                text.sub x=(x + left) y=(y + 34) { (clipped(below.trim_end_matches([':', ' ']), chars)) }
                @if node.is_guess() { g.badge {
                    rect x=(x + width - 54) y=(y - 8) width="48" height="15" rx="7" {}
                    text x=(x + width - 30) y=(y + 3) { "guess" }
                } }
            }
        }
    }
}

pub(super) fn legend() -> Html {
    let sign = |inner: Html| html! { svg width="26" height="14" aria-hidden="true" { (inner) } };
    html! {
        p.legend {
            span.line { (sign(html! { path.edge d="M1 7H25" {} })) "cause" }
            span.line { (sign(html! { path.edge.guess d="M1 7H25" {} })) "guessed cause" }
            span.line { (sign(html! { g.node.critical { rect.box x="2" y="2" width="22" height="10" rx="3" {} } })) "decides the outcome" }
            span { "Time runs down. Choose a box for its whole text." }
        }
    }
}

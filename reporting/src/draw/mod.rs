//! Drawings in SVG: the causation graph and the maps.
//!
//! They are made on the server, and are always the same for the same data, so that they can be compared. They contain
//! classes, not styles; the stylesheet defines the look.

pub(crate) mod flow;
pub mod graph;
mod grid;
pub mod map;
mod routes;

/// A curve that leaves downwards and arrives downwards.
pub(crate) fn curve(from: (i32, i32), to: (i32, i32)) -> String {
    let (x1, y1) = from;
    let (x2, y2) = to;
    let bend = ((y2 - y1) / 2).max(18);
    format!("M{x1} {y1}C{x1} {} {x2} {} {x2} {y2}", y1 + bend, y2 - bend)
}

//! Exports to single files: HTML, SVG, DOT, JSON Lines.
//!
//! They contain no creation time, path or hash order, so that the same run always gives the same bytes.

pub(crate) mod declared;
pub mod dot;
pub mod html;
pub mod lines;
pub mod svg;
pub mod workflows;

//! A drawing as an SVG file, with the stylesheet in it.

use std::sync::Arc;

use dacapo_core::Event;
use dacapo_picture::{
    declared::Declared,
    diagram::Diagram,
    frame::STYLE,
    run::{Rows, Run},
};

use crate::{
    draw::{self, graph::Picture},
    graph::{Focus, Graph},
    outcomes::Outcomes,
    symbols::Symbols,
};

/// A picture has at most this many rows, which a browser can still show. A longer run is cut around its point of interest.
pub(crate) const ROWS_MAX: usize = 2_000;

/// By default, a picture goes on for this many rows after the point of interest.
const ROWS_AFTER_POINT: usize = 20;

/// The colour scheme of a picture.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Theme {
    /// Follows the viewer's preference.
    #[default]
    Either,
    /// Dark on light.
    Light,
    /// Light on dark.
    Dark,
}

/// Draws a picture for one theme.
pub fn themed(svg: &str, theme: Theme) -> String {
    match theme {
        Theme::Either => svg.to_owned(),
        Theme::Light => svg.replacen("<svg ", "<svg data-theme=\"light\" ", 1),
        Theme::Dark => svg.replacen("<svg ", "<svg data-theme=\"dark\" ", 1),
    }
}

/// Puts the stylesheet into a picture.
pub(super) fn with_style(svg: &str) -> String {
    let at = svg.find('>').map_or(0, |at| at + 1);
    let (head, rest) = svg.split_at(at);
    format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n{head}<style>{}</style>{rest}\n", STYLE.replace('<', "&lt;"))
}

/// The causation graph of some events. If `declared` says what payloads mean, it shows amounts of money.
pub fn graph(
    graph: &Graph,
    symbols: &Symbols,
    outcomes: &Outcomes,
    declared: Option<&Declared>,
    focus: Focus,
) -> String {
    let folded = graph.fold(outcomes, focus);
    let picture = Picture { selected: focus.selected, ..Picture::without_links(graph, &folded, symbols, outcomes) };
    with_style(&draw::graph::draw(&picture, declared).into_string())
}

/// Draws the space-time diagram of a run: up to `rows_max` rows that end at its point of interest. Without `rows_max`, it
/// has up to `ROWS_MAX` rows, which end a little after that point.
pub fn run(run: &Run, rows_max: Option<usize>) -> String {
    let rows = Rows::of(run, false);
    let diagram = Diagram::of(run, &rows);
    let at = rows.rows.partition_point(|row| row.through < run.point());
    let rows_after = if rows_max.is_some() { 0 } else { ROWS_AFTER_POINT };
    let to = (at + 1 + rows_after).min(rows.rows.len());
    let from = to.saturating_sub(rows_max.unwrap_or(ROWS_MAX).clamp(1, ROWS_MAX));
    let (head, picture) = (diagram.head().into_string(), diagram.window(from, to, Some(run.point())).into_string());
    // The names of the lanes are a picture of their own, above the diagram.
    let (width, height) = diagram.size(from, to);
    let below = picture.replacen("<svg ", &format!("<svg y=\"{}\" ", Diagram::HEAD), 1);
    with_style(&format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" class=\"whole\" width=\"{width}\" height=\"{0}\" viewBox=\"0 0 {width} {0}\">\
         <rect class=\"paper\" width=\"{width}\" height=\"{0}\"></rect>{head}{below}</svg>",
        height + Diagram::HEAD
    ))
}

/// Returns symbols for the sources of these events, for callers that have no list of services.
pub fn symbols_of(events: &[Arc<Event>]) -> Symbols {
    Symbols::of(events.iter().map(|event| event.source.as_str()))
}

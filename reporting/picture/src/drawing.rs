//! The picture of a run: the messages and events of a bus, or, without a bus, the hosts and their output.

use maud::Html;

use crate::{
    by_host::{self, ByHost},
    detail::Detail,
    diagram::Diagram,
    run::{Rows, Run},
    sections,
};

/// The approximate height of a row of [`ByHost`], used for rows that are not drawn yet.
const ROW_HEIGHT: usize = 27;

/// A run, ready to be drawn in windows of rows.
pub enum Drawing<'a> {
    /// The records of a bus.
    Spacetime(Diagram<'a>),
    /// The story of a run, or all records of a run without a bus.
    ByHost(ByHost<'a>),
}

impl<'a> Drawing<'a> {
    /// Prepares a run.
    pub fn of(run: &'a Run, rows: &'a Rows) -> Self {
        if run.has_bus() { Self::Spacetime(Diagram::of(run, rows)) } else { Self::ByHost(ByHost::of(run, rows)) }
    }

    /// Prepares the rows of [`Rows::story`].
    pub fn of_story(run: &'a Run, rows: &'a Rows) -> Self {
        Self::ByHost(ByHost::of(run, rows))
    }

    /// Adds rows for the actions that the story tells.
    #[must_use]
    pub fn with_detail(mut self, detail: &'a Detail) -> Self {
        if let Self::ByHost(hosts) = &mut self {
            hosts.add_detail(detail);
        }
        self
    }

    /// Whether rows are HTML, which wraps, instead of SVG, which zooms.
    pub fn is_by_host(&self) -> bool {
        matches!(self, Self::ByHost(_))
    }

    /// What it shows.
    pub fn title(&self) -> &'static str {
        if self.is_by_host() { "What happened" } else { "Messages and events" }
    }

    /// The names over the lanes.
    pub fn head(&self) -> Html {
        match self {
            Self::Spacetime(diagram) => diagram.head(),
            Self::ByHost(hosts) => hosts.head(),
        }
    }

    /// Renders the rows `from..to`. `anchor` is the step that the reader has selected.
    pub fn window(&self, from: usize, to: usize, anchor: Option<u64>) -> Html {
        match self {
            Self::Spacetime(diagram) => diagram.window(from, to, anchor),
            Self::ByHost(hosts) => hosts.window(from, to, anchor),
        }
    }

    /// How high a window is, in pixels.
    pub(crate) fn height(&self, from: usize, to: usize) -> usize {
        match self {
            Self::Spacetime(diagram) => diagram.height(from, to) as usize,
            Self::ByHost(_) => (to - from) * ROW_HEIGHT,
        }
    }

    /// What its signs mean.
    pub fn legend(&self) -> Html {
        if self.is_by_host() { by_host::legend() } else { sections::legend() }
    }
}

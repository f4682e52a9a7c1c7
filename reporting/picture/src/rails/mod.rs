//! Rails: a row for each event, with lines that lead down from causes to effects. Every id, key and correlation is drawn so.
//!
//! * Rows are HTML, so they wrap, and a browser can search them.
//! * A bar shows the time from a row's cause to the row.
//! * Unless rows are ordered by cause, those long before the first wrong row are collapsed, so that it is on the first screen.

mod events;
mod outline;
mod tracks;

use dacapo_core::{Position, Timestamp, WallTime};
use maud::{Html, html};

pub use self::{
    events::{EventRows, Notes},
    outline::{Line, outline},
    tracks::Shape,
};
use crate::{
    frame,
    words::{count, day_and_clock, lasting},
};

/// This many rows fit above the first wrong row. If there are more, only the last `LEAD_ROWS_OPEN` stay expanded.
const LEAD_ROWS_MAX: usize = 9;
const LEAD_ROWS_OPEN: usize = 7;

const LEGEND: [(Shape, &str); 5] = [
    (Shape::Request, "request"),
    (Shape::Event, "event"),
    (Shape::Timer, "timer"),
    (Shape::Call, "call"),
    (Shape::Awaited, "awaited"),
];

/// How rows are ordered, and which kind of time they show.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// As in the log, with wall times.
    Log,
    /// Each effect below its cause, with wall times.
    Causes,
    /// As in a run, with the time since its start.
    Run,
}

/// How a row stands out.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Tone {
    /// The row is not highlighted.
    #[default]
    Plain,
    /// The row is shown only as the cause of another.
    Dimmed,
    /// The page is about this row's event.
    Selected,
    /// The event breaks a rule, or has failed.
    Wrong,
    /// The row is a fault or a clock jump that the simulator has caused.
    Fault,
    /// The row replaces events that are not shown.
    Fold,
}

/// One row.
#[derive(Default)]
#[non_exhaustive]
pub struct Row {
    /// The earlier row that has caused it.
    pub cause: Option<usize>,
    /// Rows of one correlation have the same number.
    pub colour: usize,
    /// The time of the row's cause and the row's own time, in microseconds.
    pub times: Option<(u64, u64)>,
    /// How it stands out.
    pub tone: Tone,
    /// The row's symbol. It is `None` for a row that the rails only pass by.
    shape: Option<Shape>,
    content: Html,
    position: Option<Position>,
    /// Its cause in words, for when no rail shows it.
    because: Option<String>,
}

impl Row {
    /// Creates a row that is not an event.
    pub fn new(shape: Option<Shape>, tone: Tone, content: Html) -> Self {
        Self { tone, shape, content, ..Self::default() }
    }
}

/// The id of an event's row.
pub fn anchor(position: Position) -> String {
    format!("at-{position}")
}

/// Draws the rows, and their legend.
pub fn list(rows: &[Row], order: Order) -> Html {
    let times = rows.iter().filter_map(|row| row.times);
    let began = times.clone().map(|(_, own)| own).min().unwrap_or_default();
    let ended = times.map(|(_, own)| own).max().unwrap_or_default();
    let first_wrong = rows.iter().position(|row| row.tone == Tone::Wrong).unwrap_or(0);
    let collapses = order != Order::Causes && first_wrong > LEAD_ROWS_MAX;
    let closed = if collapses { first_wrong - LEAD_ROWS_OPEN } else { 0 };
    let (mut items, mut previous_time) = (Vec::new(), None);
    for (number, (row, rail)) in rows.iter().zip(tracks::draw(rows, order)).enumerate() {
        // The first row after the `closed` ones shows its time in full, since the row before it is hidden.
        previous_time = previous_time.filter(|_| number != closed);
        let when = row.times.map(|times| time_cell(times, previous_time.replace(times.1), (began, ended), order));
        items.push(item(row, &rail, when));
    }
    html! {
        // Only a narrow screen shows this switch, which reveals the rows before the first wrong one.
        @if order != Order::Causes && first_wrong > 1 { label.lead { input type="checkbox"; " Show what came before" } }
        ol.history aria-label=(if order == Order::Causes { "Events below their causes" } else { "Events in the order of the log" }) {
            @if closed > 0 { li.earlier { details {
                summary { (count(closed as u64, "earlier row", "earlier rows")) }
                ol { @for item in &items[..closed] { (item) } }
            } } }
            @for item in &items[closed..] { (item) }
        }
        p.legend {
            @for (shape, name) in LEGEND { @if rows.iter().any(|row| row.shape == Some(shape)) { span.line { (tracks::sample(shape, false)) (name) } } }
            @if rows.iter().any(|row| row.tone == Tone::Wrong) { span.line { (tracks::sample(Shape::Event, true)) "wrong" } }
            span {
                "A line leads down from a cause to its effects, and a bar shows the time between them."
                @if order != Order::Run { " Times are " span.zone { "UTC" } "." }
            }
        }
    }
}

fn item(row: &Row, rail: &tracks::Rail, when: Option<Html>) -> Html {
    let class = match row.tone {
        Tone::Plain => (row.shape == Some(Shape::Awaited)).then_some("awaited"),
        Tone::Dimmed => Some("dimmed"),
        Tone::Selected => Some("selected"),
        Tone::Wrong => Some("wrong"),
        Tone::Fault => Some("fault"),
        Tone::Fold => Some("folded"),
    };
    html! { li class=[class] data-p=[row.position] data-problem-mark[row.tone == Tone::Wrong] id=[row.position.map(anchor)] {
        (rail.picture)
        div.box {
            div.says {
                (row.content)
                @if let Some(because) = &row.because { p class=(if rail.has_cause { "hidden" } else { "by" }) { "because of " (because) } }
            }
            @if let Some(when) = when { (when) }
        }
    } }
}

/// Renders a row's time, and the bar from its cause's time. The time is left out if the row before has it, as in one commit.
fn time_cell((from, own): (u64, u64), former: Option<u64>, (began, ended): (u64, u64), order: Order) -> Html {
    // The time from `began` to `ended` takes 96 % of the width. The other 4 % are the least width of a bar.
    let share = |time: u64| time.clamp(began, own).saturating_sub(began) as f64 * 96.0 / (ended - began).max(1) as f64;
    let day = |time: u64| day_and_clock(WallTime(time)).0;
    html! { div.when.dated[former.is_none_or(|former| day(former) != day(own))] {
        @if former != Some(own) {
            @if order == Order::Run { span.mono { (Timestamp(own)) } }
            @else { (frame::time(WallTime(own))) " " span.after { @if own > began { "+" (lasting(own - began)) } } }
        }
        @if ended > began { svg.took aria-hidden="true" {
            rect x=(format!("{:.1}%", share(from))) width=(format!("{:.1}%", share(own) - share(from) + 4.0)) height="100%" rx="3" {}
        } }
    } }
}

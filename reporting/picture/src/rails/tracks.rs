//! Draws causes as rails beside a list, like a graph of Git commits. Each row has its own small picture, so rows may
//! have any height. A *track* is one vertical column of the rails.
//!
//! * A row holds its track until its last effect, which continues in that track. Other effects branch off.
//! * The number of tracks is limited. A row that finds no free track is drawn beside them, and its effects get no rail.

use maud::{Html, html};

use super::{Order, Row, Tone};

/// The number of tracks and the width of each, for log order and for a tree of causes, which is deeper and indents its rows.
const LOG_TRACKS: (usize, i32) = (5, 26);
const TREE_TRACKS: (usize, i32) = (9, 18);
/// The height of a node's middle in its row.
const NODE_Y: i32 = 22;
const BEND: i32 = 12;
/// The colours of the stylesheet: `.r0` to `.r3`.
const COLOURS: usize = 4;

/// The symbol of a row.
#[derive(Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "each is what its name says")]
pub enum Shape {
    Event,
    Request,
    Timer,
    Call,
    Bookkeeping,
    Awaited,
}

/// The picture of a row.
pub(super) struct Rail {
    pub(super) picture: Html,
    /// Whether a rail leads to the row.
    pub(super) has_cause: bool,
}

/// For each track, the row whose effects it leads to.
type Tracks = [Option<usize>; TREE_TRACKS.0];

/// Where a row's rails run. `above` and `below` are the tracks that are held at its upper and at its lower edge.
struct RowLayout {
    above: Tracks,
    below: Tracks,
    /// The track of its node.
    track: usize,
    /// The track of its cause.
    from: Option<usize>,
}

/// Draws the rail of each row.
pub(super) fn draw(rows: &[Row], order: Order) -> Vec<Rail> {
    let (tracks_max, track_width) = if order == Order::Causes { TREE_TRACKS } else { LOG_TRACKS };
    let placed = assign_tracks(rows, tracks_max);
    let widest = placed.iter().map(|layout| layout.track).max().unwrap_or(0);
    let rail = |(row, layout): (&Row, &RowLayout)| {
        let last_used = layout.above.iter().rposition(Option::is_some).unwrap_or(0).max(layout.track);
        let tracks = 1 + if order == Order::Causes { last_used } else { widest };
        Rail { picture: picture(rows, row, layout, track_width, tracks), has_cause: layout.from.is_some() }
    };
    rows.iter().zip(&placed).map(rail).collect()
}

/// A node by itself, for a legend.
pub(super) fn sample(shape: Shape, is_wrong: bool) -> Html {
    html! { svg.rail width="22" height="22" viewBox="-11 -11 22 22" aria-hidden="true" { g.r0 { (node(shape, is_wrong)) } } }
}

fn assign_tracks(rows: &[Row], tracks_max: usize) -> Vec<RowLayout> {
    let mut last_effects: Vec<Option<usize>> = vec![None; rows.len()];
    for (index, row) in rows.iter().enumerate() {
        if let Some(cause) = row.cause {
            last_effects[cause] = Some(index);
        }
    }
    let (mut tracks, mut placed) = (Tracks::default(), Vec::new());
    for (index, row) in rows.iter().enumerate() {
        let above = tracks;
        if row.shape.is_none() {
            placed.push(RowLayout { above, below: above, track: 0, from: None });
            continue;
        }
        let from = row.cause.and_then(|cause| tracks.iter().position(|holder| *holder == Some(cause)));
        let is_last_effect = row.cause.is_some_and(|cause| last_effects[cause] == Some(index));
        let track = match from {
            Some(from) if is_last_effect => from,
            _ => (from.unwrap_or(0)..tracks_max).find(|track| tracks[*track].is_none()).unwrap_or(tracks_max),
        };
        // The row holds the track only if it has effects. `tracks_max` stands for the place beside the tracks.
        if track < tracks_max {
            tracks[track] = last_effects[index].map(|_| index);
        }
        placed.push(RowLayout { above, below: tracks, track, from });
    }
    placed
}

/// Draws the tracks that pass the row, the rail from its cause, the rail to its effects, and its node.
fn picture(rows: &[Row], row: &Row, layout: &RowLayout, track_width: i32, tracks: usize) -> Html {
    let x = |track: usize| track_width * track as i32 + track_width / 2;
    let class = |row: &Row| format!("r{}", row.colour % COLOURS);
    html! { svg.rail width=(track_width * tracks as i32) aria-hidden="true" {
        @for (track, holder) in layout.above.iter().enumerate() {
            @if let Some(holder) = holder.filter(|_| layout.below[track] == *holder) {
                line .(class(&rows[holder])) .folded[row.tone == Tone::Fold] x1=(x(track)) x2=(x(track)) y2="100%" {}
            }
        }
        @if let Some(shape) = row.shape { g class=(class(row)) {
            @let own = x(layout.track);
            @if let Some(from) = layout.from.map(x) {
                @let bend = if from == own { String::new() } else { format!("V{}q0 {BEND} {BEND} {BEND}H{own}", NODE_Y - BEND) };
                path.track.awaited[shape == Shape::Awaited] d={ "M" (from) " 0" (bend) "V" (NODE_Y) } {}
            }
            @if layout.below.get(layout.track).is_some_and(Option::is_some) { line x1=(own) x2=(own) y1=(NODE_Y) y2="100%" {} }
            g transform={ "translate(" (own) " " (NODE_Y) ")" } { (node(shape, row.tone == Tone::Wrong)) }
        } }
    } }
}

/// Draws a shape, centred on the origin.
fn node(shape: Shape, is_wrong: bool) -> Html {
    html! { @match shape {
        _ if is_wrong => { circle.wrong r="10" {} path.sign d="M0-5V1M0 4.6V5" {} }
        Shape::Event => circle.full r="6.5" {},
        Shape::Request => { rect.hollow x="-8" y="-8" width="16" height="16" rx="4" {} path.hand d="M-2-3.5L2 0L-2 3.5" {} }
        Shape::Timer => { circle.hollow r="8" {} path.hand d="M0-4V0L3 2" {} }
        Shape::Call => path.hollow d="M0-9L9 0L0 9L-9 0Z" {},
        Shape::Bookkeeping => circle.hollow r="4" {},
        Shape::Awaited => circle.hollow.awaited r="8" {},
    } }
}

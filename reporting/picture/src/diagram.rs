//! Draws the space-time diagram: a lane for each node, time downwards, messages as lines between lanes.
//!
//! The diagram is drawn in *windows*, which are ranges of rows, so that a run may have any length. Each window is an SVG with
//! its own coordinates, and whatever extends beyond it is cut off at its edge. All sizes are in pixels.

use std::collections::BTreeMap;

use dacapo_core::NodeName;
use maud::{Html, html};

use crate::{
    run::{Fate, Message, Row, RowKind, Rows, Run, Way},
    words::{clipped, shortened, span},
};

/// The height of a row of one line.
const ROW: i32 = 20;
/// A row that stands for collapsed records is lower, because its font is smaller.
const FOLD: i32 = 15;
const PAUSE: i32 = 24;
/// The space below the last row, for the line that marks a violation.
const BOTTOM: i32 = 32;
/// Names alternate between two lines, so that a lane may be half as wide as its name.
const LANE_MIN: i32 = 44;
const SLOT_WIDTH: i32 = 13;
const TOP_MARGIN: i32 = 10;
/// The widths of the columns that show the step and the time.
const STEP: i32 = 58;
const AT: i32 = 72;
/// The width that is visible in a browser window of 1440 pixels. Text that does not fit wraps to the next line.
const WIDTH: i32 = 1_340;
/// The minimum width of the text column, however many lanes there are.
const TEXT_WIDTH_MIN: i32 = 320;
/// The height of each further line of a row.
const LINE: i32 = 15;
/// At most this many bands of faults are drawn side by side, each in a *slot*. Any others share the last slot.
const SLOTS_MAX: usize = 14;
/// The width of a character of a row's text, in tenths of a pixel.
const CHAR_TENTHS: i32 = 76;

/// A run, ready to be drawn.
pub struct Diagram<'a> {
    run: &'a Run,
    rows: &'a Rows,
    lanes: Vec<NodeName>,
    lane_x: BTreeMap<NodeName, i32>,
    /// The slot of each of `rows.faults`.
    slots: Vec<usize>,
    /// Indices into `rows.messages` by the step of either end.
    by_step: BTreeMap<u64, usize>,
    /// The vertical centre of each row, if the whole run were one picture.
    middles: Vec<i32>,
    /// The width of a lane.
    lane: i32,
    /// The number of characters that fit in a line.
    chars_max: usize,
}

/// A bar's top, its bottom, its label, and how many overlapping items it stands for.
type Bar = (i32, i32, String, usize);

/// The positions of the rows of one window.
struct Window<'a> {
    rows: &'a [Row],
    /// The vertical centre of every row of the run. `first` is the index of the window's first row.
    middles: &'a [i32],
    first: usize,
    chars_max: usize,
    height: i32,
}

impl Window<'_> {
    fn row_middles(&self) -> impl Iterator<Item = i32> {
        let offset = self.offset();
        self.middles[self.first..self.first + self.rows.len()].iter().map(move |y| y - offset)
    }

    /// Returns the window's upper edge, if the whole run were one picture.
    fn offset(&self) -> i32 {
        top_of(self.rows.first(), self.middles.get(self.first).copied().unwrap_or_default(), self.chars_max)
    }

    fn first_step(&self) -> u64 {
        self.rows.first().map_or(0, |row| row.step)
    }

    fn last_step(&self) -> u64 {
        self.rows.last().map_or(0, |row| row.through)
    }

    /// Whether a step is within the window.
    fn contains(&self, step: u64) -> bool {
        self.first_step() <= step && step <= self.last_step()
    }
}

/// The upper edge of a row whose middle is known.
fn top_of(row: Option<&Row>, middle: i32, chars_max: usize) -> i32 {
    let pause = row.and_then(|row| row.pause_us).map_or(0, |_| PAUSE);
    middle - height_of(row, chars_max) / 2 - pause - TOP_MARGIN
}

fn height_of(row: Option<&Row>, chars_max: usize) -> i32 {
    row.map_or(ROW, |row| {
        (if row.kind == RowKind::Fold { FOLD } else { ROW }) + LINE * (wrap_text(row, chars_max).len() as i32 - 1)
    })
}

/// Returns a row's node and text as lines, which are broken after spaces where possible.
fn wrap_text(row: &Row, chars_max: usize) -> Vec<String> {
    let has_actor = !matches!(row.kind, RowKind::Fold | RowKind::Fault);
    let text = if has_actor { format!("{} {}", row.node, row.text) } else { row.text.clone() };
    let (mut lines, mut rest) = (Vec::new(), text.as_str());
    while let Some((end, _)) = rest.char_indices().nth(chars_max) {
        let (line, after) = rest.split_at(rest[..end].rfind(' ').map_or(end, |space| space + 1));
        lines.push(line.to_owned());
        rest = after;
    }
    lines.push(rest.to_owned());
    lines
}

impl<'a> Diagram<'a> {
    /// Prepares a run.
    pub fn of(run: &'a Run, rows: &'a Rows) -> Self {
        let lanes = crate::run::lanes(&run.records);
        let slots = assign_slots(&rows.faults);
        // From left to right: the slots of faults, the lanes, the step, the time and the text. Small numbers are gaps.
        let slots_used = slots.iter().max().map_or(0, |slot| slot + 1) as i32;
        let left = 10 + slots_used * SLOT_WIDTH + 8;
        let wanted_width = lanes.iter().map(|node| text_width(&lane_label(node)) as i32 / 2 + 10).max().unwrap_or(0);
        let for_lanes_and_text = WIDTH - (left + 12 + STEP + AT + 10);
        let lane_width =
            wanted_width.min((for_lanes_and_text - TEXT_WIDTH_MIN) / lanes.len().max(1) as i32).max(LANE_MIN);
        let for_text = for_lanes_and_text - lane_width * lanes.len() as i32;
        let chars_max = (for_text.max(TEXT_WIDTH_MIN) * 10 / CHAR_TENTHS) as usize;
        let mut y = TOP_MARGIN;
        let middles = rows
            .rows
            .iter()
            .map(|row| {
                let height = height_of(Some(row), chars_max);
                y += height + row.pause_us.map_or(0, |_| PAUSE);
                let middle = y - height / 2;
                // The label of the violation stands below its row.
                if run.manifest.violation.is_some() && (row.step..=row.through).contains(&run.point()) {
                    y += BOTTOM;
                }
                middle
            })
            .collect();
        let lane_x = (0..)
            .zip(&lanes)
            .map(|(index, node): (i32, &NodeName)| (node.clone(), left + lane_width / 2 + index * lane_width))
            .collect();
        let by_step = rows
            .messages
            .iter()
            .enumerate()
            .flat_map(|(index, message)| {
                let received = match message.fate {
                    Fate::Received { step } => Some((step, index)),
                    Fate::Lost | Fate::OnItsWay => None,
                };
                [Some((message.sent, index)), received].into_iter().flatten()
            })
            .collect();
        Self { run, rows, lanes, lane_x, slots, by_step, middles, lane: lane_width, chars_max }
    }

    fn text_x(&self) -> i32 {
        self.lane_x.values().max().copied().unwrap_or(20) + self.lane / 2 + 12
    }

    fn width(&self) -> i32 {
        self.text_x() + STEP + AT + 10 + (self.chars_max as i32 * CHAR_TENTHS) / 10
    }

    /// The names over the lanes.
    pub fn head(&self) -> Html {
        let width = self.width();
        html! {
            svg.spacehead xmlns="http://www.w3.org/2000/svg" width=(width) height=(Self::HEAD) viewBox={ "0 0 " (width) " " (Self::HEAD) } {
                @for (index, node) in self.lanes.iter().enumerate() { text.lanename x=(self.lane_x[node]) y=(if index % 2 == 0 { 15 } else { 33 }) { (shortened(node.as_str(), (self.lane as usize * 2 / 7).min(16))) } }
                text.lanename.faint x=(self.text_x() + STEP - 8) y="33" { "step" }
                text.lanename.faint x=(self.text_x() + STEP + AT - 10) y="33" { "time" }
            }
        }
    }

    fn layout(&self, from: usize, to: usize) -> Window<'_> {
        let rows = &self.rows.rows[from..to];
        let mut window = Window { rows, middles: &self.middles, first: from, chars_max: self.chars_max, height: 0 };
        let end = window.row_middles().last().unwrap_or_default() + height_of(rows.last(), self.chars_max) / 2;
        window.height = end + if window.contains(self.run.point()) { BOTTOM } else { 0 };
        window
    }

    /// The height of what stands above the windows.
    pub const HEAD: i32 = 40;

    /// How wide and how high a window is.
    pub fn size(&self, from: usize, to: usize) -> (i32, i32) {
        (self.width(), self.height(from, to))
    }

    /// How high a window is.
    pub(crate) fn height(&self, from: usize, to: usize) -> i32 {
        self.layout(from, to).height
    }

    /// Like `y`, but clamped to just beyond the window's edges. It is for shapes that stretch over several rows.
    fn edge(&self, window: &Window<'_>, step: u64) -> i32 {
        self.y(window, step).clamp(-8, window.height + 8)
    }

    /// Returns a step's vertical position in the window, even if the step lies outside it.
    fn y(&self, window: &Window<'_>, step: u64) -> i32 {
        let index = self.rows.rows.partition_point(|row| row.through < step).min(self.middles.len().saturating_sub(1));
        self.middles.get(index).copied().unwrap_or_default() - window.offset()
    }

    /// The lower edge of a step's row.
    fn below(&self, window: &Window<'_>, step: u64) -> i32 {
        self.y(window, step) + height_of(window.rows.iter().find(|row| step <= row.through), self.chars_max) / 2
    }

    /// Renders the rows `from..to`. `anchor` is the step that the reader has selected.
    pub fn window(&self, from: usize, to: usize, anchor: Option<u64>) -> Html {
        let window = self.layout(from, to);
        let width = self.width();
        html! {
            svg.spacetime xmlns="http://www.w3.org/2000/svg" width=(width) height=(window.height)
                viewBox={ "0 0 " (width) " " (window.height) } role="img"
                aria-label={ "Steps " (window.first_step()) " to " (window.last_step()) } {
                (self.draw_faults(&window))
                (self.draw_uptimes(&window))
                (self.draw_owners(&window))
                (self.draw_open(&window))
                (self.draw_messages(&window))
                @for (row, y) in window.rows.iter().zip(window.row_middles()) { (self.draw_row(row, y, anchor)) }
                (self.draw_blamed(&window))
                (self.draw_violation(&window))
            }
        }
    }

    /// Draws each fault as a band in its slot and over the hosts that it hits. Cuts and wrong clocks are drawn where it begins.
    fn draw_faults(&self, window: &Window<'_>) -> Html {
        let texts: BTreeMap<u32, &crate::run::Fault> =
            self.run.manifest.faults.iter().map(|fault| (fault.id, fault)).collect();
        html! {
            @for ((fault, from, to), slot) in self.rows.faults.iter().zip(&self.slots) {
                @if *from <= window.last_step() && window.first_step() <= *to {
                    @let (y1, y2) = (self.edge(window, *from), self.edge(window, *to));
                    @let x = 10 + *slot as i32 * SLOT_WIDTH;
                    @let known = texts.get(fault);
                    g .fault .needed[known.is_some_and(|fault| fault.needed == Some(true))] {
                        @if let Some(known) = known { title { "#" (fault) " " (known.text) } }
                        rect x=(x) y=(y1) width=(SLOT_WIDTH - 3) height=((y2 - y1).max(6)) rx="3" {}
                        @for host in known.map_or_default(|fault| fault.hosts.as_slice()) {
                            @if let Some(column) = self.host_x(host) {
                                rect.struck x=(column - 16) y=(y1) width="32" height=((y2 - y1).max(6)) {}
                            }
                        }
                        @if window.contains(*from) {
                            text transform={ "translate(" (x + 8) " " (y1 + 4) ") rotate(90)" } { "#" (fault) }
                            @for (index, way) in (0..).zip(known.map_or_default(|fault| fault.cut.as_slice())) {
                                (self.draw_cut(way, y1 + 6 + index * 9))
                            }
                            @if let Some((known, clock)) = known.and_then(|fault| Some((fault, fault.clock.as_ref()?))) {
                                @for x in known.hosts.iter().filter_map(|host| self.host_x(host)) { (wrong_clock(x, y1 + 10, clock)) }
                            }
                        }
                    }
                }
            }
        }
    }

    fn host_x(&self, host: &str) -> Option<i32> {
        NodeName::new(host.to_owned()).ok().and_then(|node| self.lane_x.get(&node)).copied()
    }

    /// Draws a direction in which the network is cut: an arrow crossed by a bar, between the two closest hosts.
    fn draw_cut(&self, way: &Way, y: i32) -> Html {
        let columns = |hosts: &[String]| -> Vec<i32> { hosts.iter().filter_map(|host| self.host_x(host)).collect() };
        let (from, to) = (columns(&way.from), columns(&way.to));
        let pairs = from.iter().flat_map(|x1| to.iter().map(move |x2| (*x1, *x2)));
        let closest = pairs.filter(|(x1, x2)| x1 != x2).min_by_key(|(x1, x2)| (x1 - x2).abs());
        html! {
            @if let Some((x1, x2)) = closest {
                @let (side, middle) = ((x2 - x1).signum(), i32::midpoint(x1, x2));
                path.cut d=(format!("M{x1} {y}H{}m{} -4l{} 4l{} 4M{} {}v10", x2 - side * 4, -side * 6, side * 6, -side * 6, middle, y - 5)) {
                    title { (way.from.join(", ")) " to " (way.to.join(", ")) ": connection cut" }
                }
            }
        }
    }

    /// Draws who owned the selected keys, as a bar to the right of the owner's lane.
    fn draw_owners(&self, window: &Window<'_>) -> Html {
        html! {
            @for owner in &self.rows.owners {
                @if owner.from <= window.last_step() && window.first_step() <= owner.to {
                    @let (y1, y2) = (self.edge(window, owner.from), self.edge(window, owner.to));
                    @if let Some(x) = self.lane_x.get(&owner.node).filter(|_| y1 < y2) {
                        rect.owner x=(x + 12) y=(y1) width="3" height=(y2 - y1) rx="1" {
                            title { (owner.node) " owns " (owner.key) ", epoch " (owner.epoch) }
                        }
                    }
                }
            }
        }
    }

    fn draw_uptimes(&self, window: &Window<'_>) -> Html {
        html! {
            @for node in &self.lanes {
                @let x = self.lane_x[node];
                line.dead x1=(x) y1="0" x2=(x) y2=(window.height) {}
            }
            @for uptime in &self.rows.lives {
                @if uptime.from <= window.last_step() && window.first_step() <= uptime.to {
                    @let x = self.lane_x.get(&uptime.node).copied().unwrap_or_default();
                    line.alive x1=(x) y1=(self.edge(window, uptime.from)) x2=(x) y2=(self.edge(window, uptime.to)) {}
                }
            }
        }
    }

    /// Draws what is in progress at each node. Items of the same class that overlap in time are merged into one bar.
    /// Each class has its own offset from the lane and its own width, so that the classes can be told apart.
    fn draw_open(&self, window: &Window<'_>) -> Html {
        let mut bars: BTreeMap<(&NodeName, &str), Vec<Bar>> = BTreeMap::new();
        for open in &self.rows.open {
            let (y1, y2) = (self.edge(window, open.from), self.edge(window, open.to));
            if y2 <= y1 || open.to < window.first_step() || window.last_step() < open.from {
                continue;
            }
            let bars = bars.entry((&open.node, open.class)).or_default();
            match bars.last_mut().filter(|(_, end, ..)| y1 <= *end) {
                Some((_, end, _, number)) => {
                    *end = (*end).max(y2);
                    *number += 1;
                }
                None => bars.push((y1, y2, open.text.clone(), 1)),
            }
        }
        html! {
            @for ((node, class), bars) in &bars {
                @let x = self.lane_x.get(*node).copied().unwrap_or_default();
                @let (dx, w) = match *class { "delivery" => (-6, 5), "rebuild" => (-11, 4), "commit" => (3, 7), _ => (2, 4) };
                @for (y1, y2, text, number) in bars {
                    rect class={ "open " (class) } x=(x + dx) y=(y1) width=(w) height=(y2 - y1) rx="2" {
                        title { (text) @if *number > 1 { ", and " (number - 1) " more" } }
                    }
                }
            }
        }
    }

    fn draw_messages(&self, window: &Window<'_>) -> Html {
        let mut seen: Vec<usize> = Vec::new();
        for row in window.rows.iter().filter(|row| row.kind != RowKind::Fold) {
            seen.extend(self.by_step.get(&row.step));
        }
        seen.sort_unstable();
        seen.dedup();
        html! {
            g.messages { @for index in seen { (self.draw_message(window, &self.rows.messages[index])) } }
        }
    }

    fn draw_message(&self, window: &Window<'_>, message: &Message) -> Html {
        let x1 = self.lane_x.get(&message.from).copied().unwrap_or_default();
        let towards = message.to.as_ref().and_then(|to| self.lane_x.get(to)).copied();
        let y1 = self.y(window, message.sent);
        let again = self.rows.again.get(&message.sent);
        let (x2, y2) = match (message.fate, towards) {
            (Fate::Received { step }, Some(x2)) => (x2, self.y(window, step)),
            // A message that has not arrived ends halfway to its target, or, without a target, a short way towards the middle.
            (_, Some(x2)) => (i32::midpoint(x1, x2), y1 + ROW / 2),
            (_, None) => (x1 + if x1 > self.lane * 3 { -self.lane / 2 } else { self.lane / 2 }, y1 + ROW / 2),
        };
        let d = format!("M{x1} {y1}L{x2} {y2}");
        html! {
            @if let Some(first) = again { path.again d=(d) { title { "redelivery; first delivered at step " (first) } } }
            path .message .lost[message.fate == Fate::Lost] .again-core[again.is_some()] d=(d) {}
            @match message.fate {
                Fate::Lost => path.cross d=(format!("M{} {}l10 10m0 -10l-10 10", x2 - 5, y2 - 5)) data-problem-mark="" {},
                Fate::OnItsWay => circle.way cx=(x2) cy=(y2) r="2.5" {},
                Fate::Received { .. } => {
                    @let side = if x2 > x1 { -1 } else { 1 };
                    path.head d=(format!("M{x2} {y2}l{} -4v8z", side * 7)) {}
                }
            }
        }
    }

    /// Draws a row. Its own coordinates begin at its centre, so that the markup of rows differs as little as possible.
    fn draw_row(&self, row: &Row, y: i32, anchor: Option<u64>) -> Html {
        let x = self.lane_x.get(&row.node).copied();
        let text_x = self.text_x();
        let lines = wrap_text(row, self.chars_max);
        let height = height_of(Some(row), self.chars_max);
        let here = anchor.is_some_and(|anchor| row.step <= anchor && anchor <= row.through);
        html! {
            g .row .story[row.story] .here[here] .(class_of(row.kind)) data-step=(row.step) transform={ "translate(0 " (y) ")" } {
                @if let Some(pause) = row.pause_us {
                    text.pause x=(text_x + STEP + AT) y=(-height / 2 - 7) { "· · · " (span(pause)) " · · ·" }
                }
                rect.back x="0" y=(-height / 2) width=(self.width()) height=(height) {}
                @if let Some(x) = x.filter(|_| row.kind != RowKind::Fold) {
                    g transform={ "translate(" (x) ")" } { (mark(row)) }
                }
                text.step x=(text_x + STEP - 8) y="4" { (row.step) }
                @if row.kind != RowKind::Fold { text.at x=(text_x + STEP + AT - 10) y="4" { (row.at) } }
                text.words x=(text_x + STEP + AT) y=(4 - LINE * (lines.len() as i32 - 1) / 2) {
                    (lines[0]) @for line in &lines[1..] { tspan x=(text_x + STEP + AT) dy=(LINE) { (line) } }
                }
            }
        }
    }

    /// Marks the step from which the run was bound to fail.
    fn draw_blamed(&self, window: &Window<'_>) -> Html {
        let Some(blamed) = self.run.manifest.blamed.as_ref().filter(|blamed| window.contains(blamed.step)) else {
            return html! {};
        };
        let y = self.below(window, blamed.step);
        html! {
            g.blamed data-problem-mark="" {
                title { (blamed.text) }
                line x1="0" y1=(y) x2=(self.width()) y2=(y) {}
                text x=(self.text_x() - 8) y=(y - 3) { "decided here" }
            }
        }
    }

    fn draw_violation(&self, window: &Window<'_>) -> Html {
        let Some(violation) = &self.run.manifest.violation else { return html! {} };
        if !window.contains(self.run.point()) {
            return html! {};
        }
        let words = if violation.has_sentence() { &violation.sentence } else { violation.seen() };
        let label = clipped(&format!("{}: {words}", violation.property), (WIDTH / 8) as usize);
        let y = self.below(window, self.run.point()) + 12;
        // Bold text is a tenth wider.
        let width = text_width(&label) as i32 * 11 / 10 + 30;
        html! {
            g.violation data-problem-mark="" {
                line x1="0" y1=(y) x2=(self.width()) y2=(y) {}
                rect x="12" y=(y - 12) width=(width) height="24" rx="12" {}
                text x="26" y=(y + 5) { (label) }
            }
        }
    }
}

fn class_of(kind: RowKind) -> &'static str {
    match kind {
        RowKind::Sent => "sent",
        RowKind::Received => "received",
        RowKind::Life => "life",
        RowKind::Commit => "commit",
        RowKind::Operation => "operation",
        RowKind::Handler => "handler",
        RowKind::State => "state",
        RowKind::Rebuild => "rebuild",
        RowKind::Fault => "faulty",
        RowKind::Other => "other",
        RowKind::Fold => "folded",
    }
}

/// Draws the mark that a row has on its node's lane.
pub(crate) fn mark(row: &Row) -> Html {
    html! {
        @match row.kind {
            RowKind::Commit => path.mark d="M-11 0h22" {},
            RowKind::Life if row.text.starts_with("stops") => path.mark d="M-5 -5l10 10m0 -10l-10 10" {},
            RowKind::Life => path.mark d="M-5 -6l11 6l-11 6z" {},
            RowKind::Operation => rect.mark x="-5" y="-5" width="10" height="10" rx="2" {},
            RowKind::State => path.mark d="M0 -5l5 5l-5 5l-5 -5z" {},
            RowKind::Rebuild => circle.mark r="5" {},
            _ => circle.mark r="3" {},
        }
    }
}

/// Draws a clock symbol, with a label that says by how much the clock is wrong.
fn wrong_clock(x: i32, y: i32, clock: &str) -> Html {
    html! {
        g.wrong-clock transform={ "translate(" (x) " " (y) ")" } {
            circle r="6" {}
            path d="M0 0V-4M0 0L3 2" {}
            text x="10" y="4" { (clock) }
        }
    }
}

/// A node's name over its lane.
fn lane_label(node: &NodeName) -> String {
    shortened(node.as_str(), 16)
}

/// Assigns a slot to each fault, so that faults that overlap in time stand side by side.
fn assign_slots(faults: &[(u32, u64, u64)]) -> Vec<usize> {
    let mut busy_until: Vec<u64> = Vec::new();
    let place = |(_, from, to): &(u32, u64, u64)| {
        let slot = busy_until.iter().position(|until| until < from).unwrap_or(busy_until.len()).min(SLOTS_MAX - 1);
        match busy_until.get_mut(slot) {
            Some(until) => *until = (*until).max(*to),
            None => busy_until.push(*to),
        }
        slot
    };
    faults.iter().map(place).collect()
}

/// Estimates the width of a text in pixels, in the font of the pictures.
pub fn text_width(text: &str) -> u32 {
    (text.chars().count() as u32 * 69).div_ceil(10)
}

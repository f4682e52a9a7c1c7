//! Draws the story of a run: a vertical line (*lane*) for each host, and beside the lanes what happened there,
//! who sent what to whom, and what programs printed.
//!
//! Each row is HTML, so that long lines wrap and expand on demand. Lanes are positioned in percent of their column's width,
//! which differs from screen to screen.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    NodeName,
    finding::reworded,
    narrate,
    trace::{InProgram, Record, What},
};
use maud::{Html, html};

use crate::{
    detail::{Action, Detail, Kind},
    diagram::mark,
    lanes::Lanes,
    run::{Fault, Message, Row, RowKind, Rows, Run, Violation, service_of},
    said::{self, full_text},
    words::span,
};

/// With more hosts than this, their names are written vertically.
const FLAT_NAMES_MAX: usize = 6;
/// The distance of marks and arrows from a row's upper edge, in pixels.
const MARK_Y: i32 = 13;

/// A run, ready to be drawn.
pub struct ByHost<'a> {
    run: &'a Run,
    rows: &'a Rows,
    lanes: Lanes,
    has_bus: bool,
    faults: BTreeMap<u32, &'a Fault>,
    /// The hosts that start and stop. Customers are not among them, since they are always there.
    with_uptime: BTreeSet<&'a NodeName>,
    /// The actions that are drawn below each row, by the row's index.
    actions: BTreeMap<usize, Vec<&'a Action>>,
    /// Program output before this step counts as start-up logs, and is collapsed.
    first_step: u64,
}

impl<'a> ByHost<'a> {
    /// Prepares a run.
    pub(crate) fn of(run: &'a Run, rows: &'a Rows) -> Self {
        Self {
            run,
            rows,
            lanes: Lanes::of(run, rows),
            has_bus: run.has_bus(),
            faults: run.manifest.faults.iter().map(|fault| (fault.id, fault)).collect(),
            with_uptime: rows.lives.iter().map(|uptime| &uptime.node).collect(),
            actions: BTreeMap::new(),
            first_step: 0,
        }
    }

    /// Adds the file operations and calls that belong to the story, and their replies. HTTP messages already have records.
    pub(crate) fn add_detail(&mut self, detail: &'a Detail) {
        let begun = self.run.records.iter().find(|it| matches!(it.what, What::Program(InProgram::Begun { .. })));
        let collapses_start_up = !self.has_bus && !detail.actions.is_empty();
        self.first_step = begun.filter(|_| collapses_start_up).map_or(0, |it| it.step);
        let is_drawn = |it: &Action| it.is_told && (it.is_on_file() || (it.kind == Kind::Call && !it.is_http()));
        for action in &detail.actions {
            // A reply is drawn if its call is.
            let call = action.cause.filter(|_| action.kind == Kind::Reply).and_then(|id| detail.action(id));
            if let Some(index) = self.row_of(action.step).filter(|_| is_drawn(call.unwrap_or(action))) {
                self.actions.entry(index).or_default().push(action);
            }
        }
    }

    /// The names over the lanes.
    pub(crate) fn head(&self) -> Html {
        html! {
            div.hosthead {
                div .names .upright[self.lanes.len() > FLAT_NAMES_MAX] .some[self.lanes.len() > FLAT_NAMES_MAX / 2] {
                    @for name in self.lanes.names() { span { (name) } }
                }
                span.at { "time" }
                span.host { "host" }
                span { "what happened" }
            }
        }
    }

    /// Renders the rows `from..to`. `anchor` is the step that the reader has selected.
    /// A violation's banner follows the row of its step, or comes first if there is no such row.
    pub(crate) fn window(&self, from: usize, to: usize, anchor: Option<u64>) -> Html {
        let (point, anchor) = (self.row_of(self.run.point()), anchor.and_then(|anchor| self.row_of(anchor)));
        html! {
            @if let Some(violation) = self.run.manifest.violation.as_ref().filter(|_| point.is_none() && from == 0) { (violation_banner(violation)) }
            @for (index, row) in (from..to).zip(&self.rows.rows[from..to]) {
                (self.row(row, anchor == Some(index)))
                @for action in self.actions.get(&index).into_iter().flatten() { (self.action(row, action)) }
                @if let Some(violation) = self.run.manifest.violation.as_ref().filter(|_| point == Some(index)) {
                    (violation_banner(violation))
                }
            }
        }
    }

    /// Returns the index of the step's row, or of the row before it, since not every record has a row.
    fn row_of(&self, step: u64) -> Option<usize> {
        self.rows.rows.partition_point(|row| row.step <= step).checked_sub(1)
    }

    fn row(&self, row: &Row, is_selected: bool) -> Html {
        // A fold stands for the steps `step..=through`, and so has no single record.
        let record = self.run.at(row.step).filter(|_| row.kind != RowKind::Fold);
        let is_start_up = row.step < self.first_step
            && !row.story
            && !is_selected
            && record.is_some_and(|it| matches!(it.what, What::Said { .. }));
        html! {
            @if let Some(pause) = row.pause_us { div.later { span { (span(pause)) " later" } } }
            div .row .story[row.story] .here[is_selected] .start-up[is_start_up] .faulty[record.is_some_and(|record| matches!(record.what, What::FaultBegun { .. }))] data-step=(row.step) {
                div.lines { (self.draw_lanes(row, self.arrow_ends(row))) }
                span.at title={ "step " (row.step) } { (row.at) }
                @match record {
                    Some(record) => {
                        span.host { @if self.column(&row.node).is_some() { (row.node) } }
                        div.what { (self.describe(row, record)) @if row.step == self.first_step { " " label.faint.nowrap { input type="checkbox"; " show start-up logs" } } }
                    }
                    None => { span.host {} div.what.faint { (row.text) } }
                }
            }
        }
    }

    fn action(&self, above: &Row, action: &Action) -> Html {
        let named = |name: &str| self.lanes.hosts.iter().flatten().find(|host| host.as_str() == name);
        let Some(node) = named(&action.host).cloned() else { return html! {} };
        // The action lies between two steps, so its row covers no step, and no uptime, wait or fault begins or ends in it.
        let row = Row {
            step: action.step.saturating_add(1),
            through: action.step,
            node,
            kind: RowKind::Other,
            ..above.clone()
        };
        let ends = self.column(&row.node).zip(named(&action.peer).and_then(|peer| self.column(peer)));
        html! {
            div .row .story[action.is_deciding] .action {
                div.lines { (self.draw_lanes(&row, ends)) }
                span.at { (action.at) }
                span.host { (action.host) }
                div.what { @if action.is_message() { "→ " b { (action.peer) } " " } code { (full_text(&action.text)) } }
            }
        }
    }

    /// Returns the columns of the lanes at which the row's arrow starts and ends.
    fn arrow_ends(&self, row: &Row) -> Option<(usize, usize)> {
        let ends = |message: &Message| Some((self.column(&message.from)?, self.column(message.to.as_ref()?)?));
        // Without a message, the arrow goes from the row's node to the node that made the record: from an event's writer to the bus.
        let written = || Some((self.column(&row.node)?, self.column(&self.run.at(row.step)?.node)?));
        self.message(row).and_then(ends).or_else(written)
    }

    /// Returns the message that was sent at `row`.
    fn message(&self, row: &Row) -> Option<&Message> {
        let index = self.rows.messages.binary_search_by_key(&row.step, |message| message.sent).ok()?;
        self.rows.messages.get(index).filter(|_| row.kind != RowKind::Fold)
    }

    fn column(&self, node: &NodeName) -> Option<usize> {
        self.lanes.column(node)
    }

    /// Returns the horizontal position of a lane's centre, as a percentage.
    fn lane_x(&self, column: usize) -> String {
        percentage(2 * column + 1, 2 * self.lanes.len())
    }

    /// Draws the lanes for one row: which hosts run, wait or are hit by a fault, and the row's arrow and mark.
    fn draw_lanes(&self, row: &Row, ends: Option<(usize, usize)>) -> Html {
        // Returns the top and the height of the part of the row that the steps `from..=to` cover, if any. They begin or end at its mark.
        let extent = |from: u64, to: u64| {
            let begins = row.step <= from && from <= row.through;
            let ends = row.step <= to && to <= row.through && to < self.last_step();
            (from <= row.through && row.step <= to).then_some(match (begins, ends) {
                (true, true) => (MARK_Y - 6, "12".to_owned()),
                (true, false) => (MARK_Y, "100%".to_owned()),
                (false, true) => (0, MARK_Y.to_string()),
                (false, false) => (0, "100%".to_owned()),
            })
        };
        // A bar is centred on its lane and `tenths` of it wide. The unit is a twentieth of a lane, so `tenths` is half the width.
        let bar = |class: &str, column: usize, tenths: usize, (y, height): &(i32, String)| {
            let (centre, whole) = (20 * column + 10, 20 * self.lanes.len());
            html! { rect .(class) x=(percentage(centre - tenths, whole)) width=(percentage(2 * tenths, whole)) y=(y) height=(height) {} }
        };
        html! {
            svg width="100%" height="100%" aria-hidden="true" {
                @for (fault, from, to) in &self.rows.faults {
                    @if let Some(extent) = extent(*from, *to) {
                        @for column in self.columns_hit_by(*fault) { (bar("struck", column, 8, &extent)) }
                    }
                }
                @for (column, hosts) in self.lanes.hosts.iter().enumerate() {
                    @let x = self.lane_x(column);
                    line .(if self.with_uptime.contains(&hosts[0]) { "dead" } else { "alive" }) x1=(x) x2=(x) y1="0" y2="100%" {}
                }
                @for uptime in &self.rows.lives {
                    @if let (Some(column), Some((y, height))) = (self.column(&uptime.node), extent(uptime.from, uptime.to)) {
                        @let x = self.lane_x(column);
                        line.alive x1=(x) x2=(x) y1=(y) y2=(height) {}
                    }
                }
                @for open in &self.rows.open {
                    @if let (Some(column), Some(extent)) = (self.column(&open.node), extent(open.from, open.to)) {
                        (bar("open operation", column, 1, &extent))
                    }
                }
                @if let Some((from, to)) = ends.filter(|(from, to)| from != to) {
                    @let side = if from < to { -1 } else { 1 };
                    line.message x1=(self.lane_x(from)) x2=(self.lane_x(to)) y1=(MARK_Y) y2=(MARK_Y) {}
                    svg.spot x=(self.lane_x(to)) y=(MARK_Y) { path.head d=(format!("M0 0l{} -5v10z", side * 8)) {} }
                }
                @if let Some(column) = self.column(&row.node).filter(|_| row.kind != RowKind::Fold) {
                    svg.spot x=(self.lane_x(column)) y=(MARK_Y) { g .(class_of(row)) { (mark(row)) } }
                }
            }
        }
    }

    fn last_step(&self) -> u64 {
        self.run.records.last().map_or(0, |record| record.step)
    }

    /// Returns the columns that a fault hits. A fault that names no host hits all of them.
    fn columns_hit_by(&self, fault: u32) -> Vec<usize> {
        let hosts = self.faults.get(&fault).map_or_default(|fault| fault.hosts.as_slice());
        let named = |lane: &NodeName| hosts.is_empty() || hosts.iter().any(|host| host == lane.as_str());
        (0..).zip(&self.lanes.hosts).filter(|(_, lane)| lane.iter().any(named)).map(|(column, _)| column).collect()
    }

    /// Describes a record in words, with the message that carried it.
    fn describe(&self, row: &Row, record: &Record) -> Html {
        let message = self.message(row);
        let fault = |id: &u32| self.faults.get(id).map_or_else(|| format!("fault {id}"), |fault| fault.text.clone());
        match &record.what {
            What::Said { .. } if record.node.as_str() == "simulator" => full_text(&narrate::line(record).text),
            What::Said { .. } if self.has_bus => html! { code { (said::log_line(&row.text, record.at)) } },
            What::Said { text } => html! { code { (said::log_line(text, record.at)) } },
            What::Message { to, text } => html! { "→ " b { (to) } " " code { (full_text(text)) } },
            What::Started { incarnation: 0 | 1 } if !self.has_bus => html! { "starts" },
            What::Started { .. } if !self.has_bus => html! { "starts again" },
            What::OperationSent { attempt, service, method, path, body, .. } => html! {
                "asks " b { @match message.and_then(|message| message.to.as_ref()) { Some(host) => (host), None => (service) } } @if *attempt > 1 { ", attempt " (attempt) } ": "
                code { (full_text(format!("{method} {path} {body}").trim_end())) }
            },
            What::OperationAnswered { attempt, status, body, .. } => html! {
                "gets a response" @if self.has_bus && *attempt > 1 { " at attempt " (attempt) } @if let Some(message) = message { " from " b { (message.from) } } ": " b { (status) } " " code { (full_text(body)) }
            },
            What::OperationUnknown { error, .. } => html! { "gets no response: " (full_text(error)) },
            What::FaultBegun { fault: id } => html! { b { "Fault begins: " } (fault(id)) },
            What::FaultEnded { fault: id } => html! { b { "Fault ends: " } (fault(id)) },
            What::Healed { .. } => html! { b { "All faults have ended." } " From here on, everything must recover." },
            _ if self.has_bus => html! { @for line in row.text.lines() { div { (full_text(line)) } } },
            _ => html! { (full_text(&narrate::line(record).text)) },
        }
    }
}

fn violation_banner(violation: &Violation) -> Html {
    html! {
        div.violated data-problem-mark="" {
            b { (violation.property) " is violated" @if violation.has_sentence() { ": " (reworded(&violation.sentence)) } }
            p { (reworded(violation.seen())) }
        }
    }
}

/// Renders the form that filters rows. It is submitted to the viewer at `action`. A file has `None`, and filters by script.
pub fn filter(run: &Run, action: Option<&str>, host: Option<&str>, text: Option<&str>) -> Html {
    let mut services: BTreeMap<NodeName, Vec<NodeName>> = BTreeMap::new();
    for node in crate::run::lanes(&run.records) {
        services.entry(service_of(&node)).or_default().push(node);
    }
    html! {
        form.within method="get" action=[action] role="search" data-filters[action.is_none()] {
            select name="host" aria-label="Host" {
                option value="" { "all hosts" }
                @for (service, hosts) in &services {
                    @if hosts.len() > 1 { option value=(service) selected[host == Some(service.as_str())] { (service) " ×" (hosts.len()) } }
                    @for one in hosts { option value=(one) selected[host == Some(one.as_str())] { (one) } }
                }
            }
            input type="search" name="text" value=[text] aria-label="Text in the rows" placeholder="text" spellcheck="false";
            button { "Filter" }
        }
    }
}

/// What signs and lines mean.
pub(crate) fn legend() -> Html {
    let sign = |inner: Html| html! { svg width="26" height="14" aria-hidden="true" { (inner) } };
    html! {
        p.legend {
            span.line { (sign(html! { line.alive x1="13" x2="13" y1="0" y2="14" {} })) "running" }
            span.line { (sign(html! { line.dead x1="13" x2="13" y1="0" y2="14" {} })) "not running" }
            span.line { (sign(html! { path.message d="M1 7H20" {} path.head d="M25 7l-7 -4v8z" {} })) "message" }
            span.line { (sign(html! { rect.open.operation x="10" y="0" width="6" height="14" {} })) "waits for a response" }
            span.line { (sign(html! { rect.struck x="3" y="0" width="20" height="14" {} })) "hit by a fault" }
            span.line { (sign(html! { rect.of-story x="0" y="0" width="26" height="14" {} })) "leads to the violation" }
        }
    }
}

/// Returns the CSS class of the row's mark on its lane.
fn class_of(row: &Row) -> &'static str {
    match row.kind {
        RowKind::Life if row.text.starts_with("stops") => "stop",
        RowKind::Life => "start",
        RowKind::Operation => "operation",
        RowKind::Commit => "written",
        _ => "other",
    }
}

/// Formats `part / whole` as a CSS percentage.
fn percentage(part: usize, whole: usize) -> String {
    let thousandths = part * 100_000 / whole.max(1);
    format!("{}.{:03}%", thousandths / 1_000, thousandths % 1_000)
}

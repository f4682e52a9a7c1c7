//! The story of a run: a lane for each host, and beside it what happened there, who sent what to whom, and
//! what programs wrote.
//!
//! Each row is HTML, so that long lines wrap and open on demand. Lanes are drawn in shares of their column's width, which
//! is another one on each screen.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    NodeName,
    finding::reworded,
    narrate,
    trace::{InProgram, Record, What},
};
use maud::{Markup, html};

use crate::{
    detail::{Action, Detail, Kind},
    diagram::mark,
    lanes::Lanes,
    run::{Fault, Message, Row, RowKind, Rows, Run, Violation, service_of},
    said::{self, whole},
    words::span,
};

/// With more hosts, their names stand upright.
const LEVEL_NAMES_MAX: usize = 6;
/// Where marks and arrows stand, below a row's upper edge.
const MIDDLE: i32 = 13;

/// A run, ready to be drawn.
pub struct ByHost<'a> {
    run: &'a Run,
    rows: &'a Rows,
    lanes: Lanes,
    has_bus: bool,
    faults: BTreeMap<u32, &'a Fault>,
    /// Those that begin and end; customers are there all the time.
    mortal: BTreeSet<&'a NodeName>,
    /// What is drawn below each row.
    actions: BTreeMap<usize, Vec<&'a Action>>,
    /// What programs wrote before this step is folded.
    begun: u64,
}

impl<'a> ByHost<'a> {
    /// Prepares a run.
    pub fn of(run: &'a Run, rows: &'a Rows) -> Self {
        Self {
            run,
            rows,
            lanes: Lanes::of(run, rows),
            has_bus: run.has_bus(),
            faults: run.manifest.faults.iter().map(|fault| (fault.id, fault)).collect(),
            mortal: rows.lives.iter().map(|uptime| &uptime.node).collect(),
            actions: BTreeMap::new(),
            begun: 0,
        }
    }

    /// Adds the actions that the story tells, and their replies. Messages of HTTP have records.
    pub(crate) fn add(&mut self, detail: &'a Detail) {
        let begun = self.run.records.iter().find(|it| matches!(it.what, What::Program(InProgram::Begun { .. })));
        self.begun = begun.filter(|_| !self.has_bus && !detail.actions.is_empty()).map_or(0, |it| it.step);
        let is_drawn = |it: &Action| it.is_told && (it.is_on_file() || (it.kind == Kind::Call && !it.is_http()));
        for action in &detail.actions {
            let call = action.cause.filter(|_| action.kind == Kind::Reply).and_then(|id| detail.action(id));
            if let Some(index) = self.index(action.step).filter(|_| is_drawn(call.unwrap_or(action))) {
                self.actions.entry(index).or_default().push(action);
            }
        }
    }

    /// The names over the lanes.
    pub fn head(&self) -> Markup {
        html! {
            div.hosthead {
                div .names .upright[self.lanes.len() > LEVEL_NAMES_MAX] .some[self.lanes.len() > LEVEL_NAMES_MAX / 2] {
                    @for name in self.lanes.names() { span { (name) } }
                }
                span.at { "time" }
                span.host { "host" }
                span { "what happened" }
            }
        }
    }

    /// The rows with these indices. `anchor` is the step that the reader stands at.
    pub fn window(&self, from: usize, to: usize, anchor: Option<u64>) -> Markup {
        let (point, anchor) = (self.index(self.run.point()), anchor.and_then(|anchor| self.index(anchor)));
        html! {
            @if let Some(violation) = self.run.manifest.violation.as_ref().filter(|_| point.is_none() && from == 0) { (violated(violation)) }
            @for (index, row) in (from..to).zip(&self.rows.rows[from..to]) {
                (self.row(row, anchor == Some(index)))
                @for action in self.actions.get(&index).into_iter().flatten() { (self.action(row, action)) }
                @if let Some(violation) = self.run.manifest.violation.as_ref().filter(|_| point == Some(index)) {
                    (violated(violation))
                }
            }
        }
    }

    /// The row of a step, or the one before it: not every record has one.
    fn index(&self, step: u64) -> Option<usize> {
        self.rows.rows.partition_point(|row| row.step <= step).checked_sub(1)
    }

    fn row(&self, row: &Row, here: bool) -> Markup {
        let record = self.run.at(row.step).filter(|_| row.kind != RowKind::Fold);
        let is_start_up = row.step < self.begun
            && !row.story
            && !here
            && record.is_some_and(|it| matches!(it.what, What::Said { .. }));
        html! {
            @if let Some(pause) = row.pause_us { div.later { span { (span(pause)) " later" } } }
            div .row .story[row.story] .here[here] .start-up[is_start_up] .faulty[record.is_some_and(|record| matches!(record.what, What::FaultBegun { .. }))] data-step=(row.step) {
                div.lines { (self.lines(row, self.ends(row))) }
                span.at title={ "step " (row.step) } { (row.at) }
                @match record {
                    Some(record) => {
                        span.host { @if self.column(&row.node).is_some() { (row.node) } }
                        div.what { (self.what(row, record)) @if row.step == self.begun { " " label.faint.nowrap { input type="checkbox"; " show start-up logs" } } }
                    }
                    None => { span.host {} div.what.faint { (row.text) } }
                }
            }
        }
    }

    fn action(&self, above: &Row, action: &Action) -> Markup {
        let named = |name: &str| self.lanes.hosts.iter().flatten().find(|host| host.as_str() == name);
        let Some(node) = named(&action.host).cloned() else { return html! {} };
        // It lies between two steps, so nothing begins or ends in it.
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
                div.lines { (self.lines(&row, ends)) }
                span.at { (action.at) }
                span.host { (action.host) }
                div.what { @if action.is_message() { "→ " b { (action.peer) } " " } code { (whole(&action.text)) } }
            }
        }
    }

    /// The lanes between which the arrow of a row goes.
    fn ends(&self, row: &Row) -> Option<(usize, usize)> {
        let ends = |message: &Message| Some((self.column(&message.from)?, self.column(message.to.as_ref()?)?));
        // Events go from their writer to the bus, whose record it is.
        let written = || Some((self.column(&row.node)?, self.column(&self.run.at(row.step)?.node)?));
        self.message(row).and_then(ends).or_else(written)
    }

    /// What was sent at a row.
    fn message(&self, row: &Row) -> Option<&Message> {
        let index = self.rows.messages.binary_search_by_key(&row.step, |message| message.sent).ok()?;
        self.rows.messages.get(index).filter(|_| row.kind != RowKind::Fold)
    }

    fn column(&self, node: &NodeName) -> Option<usize> {
        self.lanes.column(node)
    }

    /// The middle of a lane.
    fn x(&self, column: usize) -> String {
        share(2 * column + 1, 2 * self.lanes.len())
    }

    /// What lanes look like at a row: who lives, who waits, what is broken, and what happens there.
    fn lines(&self, row: &Row, ends: Option<(usize, usize)>) -> Markup {
        // Something that is on from one step up to another.
        let part = |from: u64, to: u64| {
            let begins = row.step <= from && from <= row.through;
            let ends = row.step <= to && to <= row.through && to < self.last();
            (from <= row.through && row.step <= to).then_some(match (begins, ends) {
                (true, true) => (MIDDLE - 6, "12".to_owned()),
                (true, false) => (MIDDLE, "100%".to_owned()),
                (false, true) => (0, MIDDLE.to_string()),
                (false, false) => (0, "100%".to_owned()),
            })
        };
        let bar = |class: &str, column: usize, tenths: usize, (y, height): &(i32, String)| {
            let (width, lanes) = (tenths, 20 * self.lanes.len());
            html! { rect .(class) x=(share(20 * column + 10 - width, lanes)) width=(share(2 * width, lanes)) y=(y) height=(height) {} }
        };
        html! {
            svg width="100%" height="100%" aria-hidden="true" {
                @for (fault, from, to) in &self.rows.faults {
                    @if let Some(part) = part(*from, *to) {
                        @for column in self.columns_hit_by(*fault) { (bar("struck", column, 8, &part)) }
                    }
                }
                @for (column, hosts) in self.lanes.hosts.iter().enumerate() {
                    @let x = self.x(column);
                    line .(if self.mortal.contains(&hosts[0]) { "dead" } else { "alive" }) x1=(x) x2=(x) y1="0" y2="100%" {}
                }
                @for uptime in &self.rows.lives {
                    @if let (Some(column), Some((y, height))) = (self.column(&uptime.node), part(uptime.from, uptime.to)) {
                        @let x = self.x(column);
                        line.alive x1=(x) x2=(x) y1=(y) y2=(height) {}
                    }
                }
                @for open in &self.rows.open {
                    @if let (Some(column), Some(part)) = (self.column(&open.node), part(open.from, open.to)) {
                        (bar("open operation", column, 1, &part))
                    }
                }
                @if let Some((from, to)) = ends.filter(|(from, to)| from != to) {
                    @let side = if from < to { -1 } else { 1 };
                    line.message x1=(self.x(from)) x2=(self.x(to)) y1=(MIDDLE) y2=(MIDDLE) {}
                    svg.spot x=(self.x(to)) y=(MIDDLE) { path.head d=(format!("M0 0l{} -5v10z", side * 8)) {} }
                }
                @if let Some(column) = self.column(&row.node).filter(|_| row.kind != RowKind::Fold) {
                    svg.spot x=(self.x(column)) y=(MIDDLE) { g .(class_of(row)) { (mark(row)) } }
                }
            }
        }
    }

    fn last(&self) -> u64 {
        self.run.records.last().map_or(0, |record| record.step)
    }

    /// The columns that a fault hits: all, if it is about none in particular.
    fn columns_hit_by(&self, fault: u32) -> Vec<usize> {
        let hosts = self.faults.get(&fault).map(|fault| fault.hosts.as_slice()).unwrap_or_default();
        let named = |lane: &NodeName| hosts.is_empty() || hosts.iter().any(|host| host == lane.as_str());
        (0..).zip(&self.lanes.hosts).filter(|(_, lane)| lane.iter().any(named)).map(|(column, _)| column).collect()
    }

    /// A record in words, with the message that carried it.
    fn what(&self, row: &Row, record: &Record) -> Markup {
        let message = self.message(row);
        let fault = |id: &u32| self.faults.get(id).map_or_else(|| format!("fault {id}"), |fault| fault.text.clone());
        match &record.what {
            What::Said { .. } if record.node.as_str() == "simulator" => whole(&narrate::line(record).text),
            What::Said { .. } if self.has_bus => html! { code { (said::line(&row.text, record.at)) } },
            What::Said { text } => html! { code { (said::line(text, record.at)) } },
            What::Message { to, text } => html! { "→ " b { (to) } " " code { (whole(text)) } },
            What::Started { incarnation: 0 | 1 } if !self.has_bus => html! { "starts" },
            What::Started { .. } if !self.has_bus => html! { "starts again" },
            What::OperationSent { attempt, service, method, path, body, .. } => html! {
                "asks " b { @match message.and_then(|message| message.to.as_ref()) { Some(host) => (host), None => (service) } } @if *attempt > 1 { ", attempt " (attempt) } ": "
                code { (whole(format!("{method} {path} {body}").trim_end())) }
            },
            What::OperationAnswered { attempt, status, body, .. } => html! {
                "gets a response" @if self.has_bus && *attempt > 1 { " at attempt " (attempt) } @if let Some(message) = message { " from " b { (message.from) } } ": " b { (status) } " " code { (whole(body)) }
            },
            What::OperationUnknown { error, .. } => html! { "gets no response: " (whole(error)) },
            What::FaultBegun { fault: id } => html! { b { "Fault begins: " } (fault(id)) },
            What::FaultEnded { fault: id } => html! { b { "Fault ends: " } (fault(id)) },
            What::Healed { .. } => html! { b { "All faults have ended." } " From here on, everything must recover." },
            _ if self.has_bus => html! { @for line in row.text.lines() { div { (whole(line)) } } },
            _ => html! { (whole(&narrate::line(record).text)) },
        }
    }
}

fn violated(violation: &Violation) -> Markup {
    html! {
        div.violated data-problem-mark="" {
            b { (violation.property) " is violated" @if violation.has_sentence() { ": " (reworded(&violation.sentence)) } }
            p { (reworded(violation.seen())) }
        }
    }
}

/// The form that filters rows. It asks the viewer at `action`; in a file there is none, and the script filters.
pub fn filter(run: &Run, action: Option<&str>, host: Option<&str>, text: Option<&str>) -> Markup {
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
pub fn legend() -> Markup {
    let sign = |inner: Markup| html! { svg width="26" height="14" aria-hidden="true" { (inner) } };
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

/// The look of what stands on the lane.
fn class_of(row: &Row) -> &'static str {
    match row.kind {
        RowKind::Life if row.text.starts_with("stops") => "stop",
        RowKind::Life => "start",
        RowKind::Operation => "operation",
        RowKind::Commit => "written",
        _ => "other",
    }
}

/// A part of the whole width.
fn share(part: usize, of: usize) -> String {
    let thousandths = part * 100_000 / of.max(1);
    format!("{}.{:03}%", thousandths / 1_000, thousandths % 1_000)
}

//! Lists the events of the id that has failed in a run. The list is drawn from the run's records, so a test needs no store.
//!
//! Faults, clock jumps and requests that wrote no event are shown between the events. One row is red: the event
//! or the response that breaks the rule, or else a last row that says what is wrong.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{
    Event, Position, WallTime,
    bookkeeping::REQUEST_ANSWERED,
    readable::readable,
    trace::{Record, What},
    uri::encoded,
};
use maud::{Html, html};

use crate::{
    causes,
    declared::Declared,
    detail::{Breach, Ending},
    rails::{self, EventRows, Line, Notes, Order, Row, Shape, Tone},
    run::Run,
    segment,
    words::{clipped, count},
};

/// At most this many faults, clock jumps and requests are shown: the newest of each kind.
const OTHERS_MAX: usize = 6;
const BODY_CHARS_MAX: usize = 200;

struct Failure<'a> {
    run: &'a Run,
    breach: &'a Breach,
    property: &'a str,
    /// The records up to the violation.
    records: &'a [Record],
}

/// Renders the section. `base` is the URL prefix of the pages of the run's log, if it has any.
pub(crate) fn section(run: &Run, breach: &Breach, declared: Option<&Declared>, base: Option<&str>) -> Html {
    let Some(violation) = &run.manifest.violation else { return html! {} };
    let records = &run.records[..run.records.partition_point(|record| record.step <= run.point())];
    let failure = Failure { run, breach, property: &violation.property, records };
    html! { section #history {
        h2 { "What happened to " a href=[base.map(|base| format!("{base}/workflow?key={}", encoded(&breach.id)))] { (breach.id) } }
        (rails::list(&failure.rows(declared, base), Order::Run))
    } }
}

impl Failure<'_> {
    fn rows(&self, declared: Option<&Declared>, base: Option<&str>) -> Vec<Row> {
        let commits = self.commits();
        let events: Vec<Arc<Event>> = commits.values().map(|(event, _)| Arc::clone(event)).collect();
        let causes = causes::among(&events);
        let time_of = |event: &Event| WallTime(commits[&event.position].1.at.0);
        let event_rows = EventRows::new(&events, &causes, declared, &time_of);
        let first_step = commits.values().next().map_or(0, |(_, record)| record.step);
        let mut others = self.non_event_rows(first_step);
        let (mut rows, mut row_of_line) = (Vec::new(), Vec::new());
        for line in rails::outline(&events, &causes, &self.breach.positions.last().copied().into_iter().collect()) {
            let (Line::Event { index, .. } | Line::Fold { first: index, .. }) = line;
            // The other rows that precede this event's commit come first. That shifts the rows, hence `row_of_line`.
            let later = others.split_off(&commits[&events[index].position].1.step);
            rows.extend(std::mem::replace(&mut others, later).into_values());
            row_of_line.push(rows.len());
            rows.push(match line {
                Line::Event { cause, .. } => {
                    event_rows.row(index, cause.map(|line| row_of_line[line]), &self.notes(&events[index], base))
                }
                Line::Fold { events, .. } => {
                    Row::new(None, Tone::Fold, html! { p { "… " (count(events as u64, "more event", "more events")) } })
                }
            });
        }
        rows.extend(others.into_values());
        if rows.iter().all(|row| row.tone != Tone::Wrong) {
            rows.push(Row::new(Some(Shape::Awaited), Tone::Wrong, self.error_note()));
        }
        rows
    }

    /// Returns the events to show, each with its commit's record. If a restore has reused a position, the later event wins.
    fn commits(&self) -> BTreeMap<Position, (&Arc<Event>, &Record)> {
        let mut commits = BTreeMap::new();
        for record in self.records {
            if let What::CommitDurable { commit } | What::Found { commit } = &record.what {
                let shown = commit.events.iter().filter(|event| self.breach.writers.contains_key(&event.position));
                commits.extend(shown.map(|event| (event.position, (event, record))));
            }
        }
        commits
    }

    fn notes(&self, event: &Event, base: Option<&str>) -> Notes {
        let (instance, line) = &self.breach.writers[&event.position];
        let is_stuck_here =
            self.breach.ending == Ending::Stuck && self.breach.positions.last() == Some(&event.position);
        let by = html! {
            span { (instance.as_deref().unwrap_or(event.source.as_str())) }
            @if event.key.as_str() != self.breach.id && event.event_type.as_str() != REQUEST_ANSWERED { span { "on " bdi.mono { (event.key) } } }
            @if let Some(line) = line { code { (line) } }
            @if is_stuck_here { span.chip.warn { "its last step" } }
        };
        let errors = if self.breach.violating() == Some(event.position) {
            self.error_note()
        } else {
            html! {}
        };
        Notes {
            link: base.map(|base| format!("{base}/event/{}", segment::encoded(event.id.as_str()))),
            by,
            errors,
            ..Notes::default()
        }
    }

    fn error_note(&self) -> Html {
        let Breach { message, line, read, ending, .. } = self.breach;
        html! {
            p.error {
                strong { @if *ending == Ending::Stuck { "Stuck by the rule " } @else { "Breaks the rule " } (self.property) ": " }
                bdi { (message) } " " code { (line) }
            }
            @for (id, state) in read { p.error { "The rule has read " bdi { (id) } ": " code { (state) } } }
        }
    }

    /// Returns the rows that are not events, by step. A fault that ended before `first_step` is left out, unless the
    /// violation needs it.
    fn non_event_rows(&self, first_step: u64) -> BTreeMap<u64, Row> {
        let (mut faults, mut jumps, mut requests, mut sent) = (Vec::new(), Vec::new(), Vec::new(), BTreeMap::new());
        let fault_row =
            |kind: &str, text: &str| Row::new(None, Tone::Fault, html! { p { span.kind { (kind) } " " (text) } });
        for record in self.records {
            match &record.what {
                What::FaultBegun { fault } => {
                    faults.extend(self.run.manifest.faults.iter().find(|it| it.id == *fault).map(|it| (record, it)));
                }
                What::FaultEnded { fault } if record.step < first_step => {
                    faults.retain(|(_, it)| it.id != *fault || it.needed == Some(true));
                }
                What::Said { text } if record.step > first_step && self.breach.jumps.contains(&record.step) => {
                    jumps.push((record, fault_row("Clock", &format!("The simulator {text}"))));
                }
                What::OperationSent { operation, method, path, body, .. } => {
                    sent.insert(operation, [method, path, body]);
                }
                What::OperationAnswered { operation, status, body, .. } => {
                    // If no event breaks the rule, the response at the violation's step does.
                    let is_wrong = record.step == self.run.point() && self.breach.violating().is_none();
                    if let Some(asked) =
                        sent.get(operation).filter(|_| is_wrong || self.breach.requests.contains(operation))
                    {
                        requests.push((record, self.request_row(*asked, *status, body, is_wrong)));
                    }
                }
                _ => {}
            }
        }
        let faults = faults.into_iter().map(|(record, fault)| (record, fault_row("Fault", &fault.text))).collect();
        let mut others = BTreeMap::new();
        for (record, row) in
            [faults, jumps, requests].into_iter().flat_map(|rows| rows.into_iter().rev().take(OTHERS_MAX))
        {
            others.entry(record.step).or_insert(row).times = Some((record.at.0, record.at.0));
        }
        others
    }

    fn request_row(&self, [method, path, asked]: [&String; 3], status: u16, response: &str, is_wrong: bool) -> Row {
        let brief = |text: &str| clipped(&readable(text), BODY_CHARS_MAX);
        let content = html! {
            p {
                span.kind { @if status >= 400 { "Refused" } @else { "Request" } } " " strong { (method) " " (brief(path)) } " "
                span.data { bdi { (brief(asked)) } " → " (status) " " bdi { (brief(response)) } }
            }
            @if is_wrong { (self.error_note()) }
        };
        Row::new(Some(Shape::Request), if is_wrong { Tone::Wrong } else { Tone::Plain }, content)
    }
}

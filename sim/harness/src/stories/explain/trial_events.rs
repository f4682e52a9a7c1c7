//! Lists the events of a trial on the bus, from its request under test on.
//!
//! The list ends with the last event of a type that differs from the baselines. If there are too many, events of those
//! types and their causes are preferred.

use std::collections::BTreeSet;

use dacapo_core::{
    Event,
    bookkeeping::is_bookkeeping,
    finding::{Line, LineKind, Location, Role},
    trace::What,
};
use dacapo_picture::words::{clipped, count};

use super::{Past, handlings};
use crate::plans::{
    plan::{Plan, Trial},
    secrets::masked,
};

const EVENTS_MAX: usize = 12;
const DATA_CHARS_MAX: usize = 60;

/// Returns no lines if the run has no bus, or no such events.
pub(super) fn lines(past: &Past<'_>, plan: &Plan) -> Vec<Line> {
    let mut events = since_tried_request(past);
    if events.is_empty() {
        return Vec::new();
    }
    let differing = differing_types(past);
    let differs = |event: &Event| differing.contains(event.event_type.as_str());
    if let Some(last) = events.iter().rposition(|event| differs(event)) {
        events.truncate(last + 1);
    }
    let shown = choose_events(&events, &differs);
    let secrets = plan.trial().map_or_default(|trial| trial.secrets.clone());
    let mut lines = vec![LineKind::Heading.line("The log from that request on:")];
    for (event, source) in shown.iter().zip(handlings::lines_of(past, &shown)) {
        let mut line = LineKind::Detail.line(describe_event(past, event, &secrets));
        line.is_deciding = differs(event);
        line.role = (line.is_deciding && source.is_some()).then_some(Role::Emit);
        line.source = source.map(Box::new);
        lines.push(line);
    }
    if shown.len() < events.len() {
        let others = count((events.len() - shown.len()) as u64, "other event", "other events");
        lines.push(LineKind::Detail.line(format!("and {others}")));
    }
    lines
}

fn since_tried_request<'a>(past: &Past<'a>) -> Vec<&'a Event> {
    let first_step = past.violation.steps.first().copied().unwrap_or_default();
    let mut events: Vec<&Event> = Vec::new();
    for record in past.records.iter().filter(|record| record.step >= first_step) {
        if let What::CommitDurable { commit } = &record.what {
            for event in commit.events.iter().filter(|event| !is_bookkeeping(&event.event_type)) {
                events.push(event);
            }
        }
    }
    events
}

fn differing_types<'a>(past: &Past<'a>) -> BTreeSet<&'a str> {
    let mut types = BTreeSet::new();
    for location in past.finding.into_iter().flat_map(|finding| &finding.differs).flatten() {
        if let Location::Table { table, .. } = location {
            types.extend(Trial::event_type_in(table.as_str()));
        }
    }
    types
}

/// Chooses at most `EVENTS_MAX` events. Those that differ are preferred, and so are their causes.
fn choose_events<'a>(events: &[&'a Event], differs: &dyn Fn(&Event) -> bool) -> Vec<&'a Event> {
    let mut wanted = BTreeSet::new();
    for event in events.iter().rev() {
        if differs(event) || wanted.contains(&event.id) {
            wanted.insert(&event.id);
            wanted.extend(&event.causation);
        }
    }
    let mut shown = events.to_vec();
    shown.sort_by_key(|event| !wanted.contains(&event.id));
    shown.truncate(EVENTS_MAX);
    shown.sort_by_key(|event| event.position);
    shown
}

/// Describes an event, such as `#7 Taken {"count":1} on pen, by shop-0 for #5`.
fn describe_event(past: &Past<'_>, event: &Event, secrets: &BTreeSet<String>) -> String {
    let data = match event.data.as_str() {
        "null" => String::new(),
        data => format!(" {}", clipped(&masked(data, secrets), DATA_CHARS_MAX)),
    };
    let writer = past.writes.sending(event).map_or_else(|| event.source.to_string(), |it| it.node.to_string());
    let cause = past.writes.log.values().find(|other| Some(&other.id) == event.causation.as_ref());
    let cause = cause.map_or_default(|cause| format!(" for #{}", cause.position.0));
    let key = masked(event.key.as_str(), secrets);
    format!("#{} {}{data} on {key}, by {writer}{cause}", event.position.0, event.event_type)
}

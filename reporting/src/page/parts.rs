//! Elements of several pages: times, services, keys, rows of events, states of deliveries.

use dacapo_core::{CorrelationId, Event, Key, Position, WallTime};
pub use dacapo_picture::frame::figure;
use maud::{Markup, html};
use serde_json::Value;

use super::PageContext;
use crate::{
    cast,
    declared::Declared,
    fared::{Fares, Handling, State},
    words::{clipped, day_and_clock, shortened, span},
};

/// Payloads in tables are cut after so many characters; the event's page has all of it.
const DATA_CHARS_MAX: usize = 90;

/// A time, with its day apart.
pub fn time(time: WallTime) -> Markup {
    let (day, clock) = day_and_clock(time);
    html! { time datetime={ (day) "T" (clock) "Z" } { span.day { (day) " " } (clock) } }
}

/// A source or service: its sign and its name, a link if there is a page about it.
pub fn service(context: &PageContext<'_>, name: &str) -> Markup {
    let sign = cast::mark(&context.cast.look(name));
    html! {
        @if context.has_service(name) { a.who href=(context.link(&["service", name])) { (sign) (name) } }
        @else { span.who { (sign) (name) } }
    }
}

/// A key.
pub fn key(context: &PageContext<'_>, key: &Key) -> Markup {
    html! { a.mono href=(context.link(&["key", key.as_str()])) title=(key) { (shortened(key.as_str(), 30)) } }
}

/// A correlation, shortened.
pub fn correlation(context: &PageContext<'_>, id: &CorrelationId) -> Markup {
    html! {
        a.mono href=(context.link(&["correlation", id.as_str()])) title=(id) { (shortened(id.as_str(), 14)) }
    }
}

/// An event by its position.
pub fn position(context: &PageContext<'_>, position: Position) -> Markup {
    html! { a.mono href=(context.link(&["at", &position.to_string()])) { (position) } }
}

/// How services fared, in a few words each.
pub fn fared(handlings: &[Handling]) -> Markup {
    html! {
        @for handling in handlings {
            @let (class, text) = chip(&handling.state);
            span .chip .(class) title={ (handling.service) ": " (text) } { (handling.service) " " (text) } " "
        }
    }
}

/// How often an event met a conflict, if it did.
pub fn conflicts(times: u64) -> Markup {
    html! {
        @if times > 0 { " " span.chip.warn title="the state that it depended on had changed" { "conflict ×" (times) } " " }
    }
}

/// A state's class and words.
pub fn chip(state: &State) -> (&'static str, String) {
    match state {
        State::Completed { attempt, .. } if *attempt > 1 => ("warn", format!("completed, attempt {attempt}")),
        State::Completed { .. } => ("good", "completed".to_owned()),
        State::Skipped { .. } => ("warn", "skipped".to_owned()),
        State::Parked { failures, .. } => ("bad", format!("parked, failed {failures}×")),
        State::Behind { .. } => ("warn", "behind a parked event".to_owned()),
        State::Pending { failures: 0 } => ("quiet", "pending".to_owned()),
        State::Pending { failures } => ("warn", format!("pending, failed {failures}×")),
    }
}

/// A table of events.
pub fn rows(
    context: &PageContext<'_>,
    events: &[std::sync::Arc<Event>],
    fares: &Fares,
    since: Option<WallTime>,
) -> Markup {
    html! {
        div.scroll {
            table.events {
                thead {
                    tr {
                        th scope="col" .number { "Position" } th scope="col" { "Time" }
                        @if since.is_some() { th scope="col" .number { "After" } }
                        th scope="col" { "What happened" } th scope="col" { "Key" } th scope="col" { "Source" }
                        th scope="col" { "Services" } th scope="col" { "Correlation" }
                    }
                }
                tbody #rows { @for event in events { (row(context, event, fares, since)) } }
            }
        }
    }
}

/// A row of the table.
pub fn row(context: &PageContext<'_>, event: &Event, fares: &Fares, since: Option<WallTime>) -> Markup {
    html! {
        tr data-p=(event.position) {
            td.number.mono { (event.position) }
            td.mono.nowrap { (time(event.time)) }
            @if let Some(since) = since {
                td.number.mono.nowrap { (span(event.time.0.saturating_sub(since.0))) }
            }
            td.what { a.event href=(context.event(event)) { (event.event_type) } " " span.data { (summary(context.declared, event)) } }
            td.nowrap { (key(context, &event.key)) span.faint.mono { "@" (event.version) } }
            td.nowrap { (service(context, event.source.as_str())) }
            td.chips { (conflicts(fares.conflicts(event.position))) (fared(fares.of(event.position))) }
            td { (correlation(context, &event.correlation)) }
        }
    }
}

/// Fields in which programs write for people what happened.
const SENTENCES: [&str; 4] = ["message", "reason", "error", "text"];

/// What an event says, in a line: its money, a sentence of its payload, or the payload's fields.
pub fn summary(declared: Option<&Declared>, event: &Event) -> String {
    if let Some(title) = declared.and_then(|declared| declared.title(event)) {
        return clipped(&title, DATA_CHARS_MAX);
    }
    let payload: Value = event.data.to().unwrap_or_default();
    let sentence = SENTENCES.iter().find_map(|field| payload.get(field)?.as_str().filter(|text| text.contains(' ')));
    let shown = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let text = match (sentence, &payload) {
        (Some(sentence), _) => sentence.to_owned(),
        (None, Value::Object(fields)) => {
            fields.iter().map(|(name, value)| format!("{name} {}", shown(value))).collect::<Vec<_>>().join(" · ")
        }
        (None, Value::Null) => String::new(),
        (None, other) => shown(other),
    };
    clipped(&text, DATA_CHARS_MAX)
}

/// A bar whose length is a share of the largest.
pub fn bar(value: u64, most: u64) -> Markup {
    let width = u128::from(value) * 120 / u128::from(most.max(1));
    html! {
        svg.bar width="120" height="8" aria-hidden="true" {
            rect.back width="120" height="8" rx="4" {}
            rect.front width=(width.max(2)) height="8" rx="4" {}
        }
    }
}

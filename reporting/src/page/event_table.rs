//! The table of events that several pages show.

use std::sync::Arc;

use dacapo_core::{Event, WallTime};
use dacapo_picture::words::span;
use maud::{Html, html};

use super::{
    PageContext,
    parts::{conflicts, correlation, happened, key, outcome_chips, service, time, time_heading},
};
use crate::outcomes::Outcomes;

/// A table of events.
pub fn table(context: &PageContext<'_>, events: &[Arc<Event>], outcomes: &Outcomes, since: Option<WallTime>) -> Html {
    html! {
        div.scroll {
            table.events {
                thead {
                    tr {
                        th scope="col" { "What happened" } th scope="col" .number { "Position" } th scope="col" { (time_heading()) }
                        @if since.is_some() { th scope="col" .number { "After" } }
                        th scope="col" { "Key" } th scope="col" { "Source" }
                        th scope="col" { "Services" } th scope="col" { "Correlation" }
                    }
                }
                tbody #rows { @for event in events { (row(context, event, outcomes, since)) } }
            }
        }
    }
}

/// A row of the table.
fn row(context: &PageContext<'_>, event: &Event, outcomes: &Outcomes, since: Option<WallTime>) -> Html {
    html! {
        tr data-p=(event.position) {
            td.what { (happened(context, event)) }
            td.number.mono { (event.position) }
            td.mono.nowrap {
                (time(event.time))
                @if let Some(own) = event.attributes.get("time") { br; span.faint { "happened " (own) } }
            }
            @if let Some(since) = since {
                td.number.mono.nowrap { (span(event.time.0.saturating_sub(since.0))) }
            }
            td.nowrap { (key(context, &event.key)) span.faint.mono { "@" (event.version) } }
            td.nowrap { (service(context, event.source.as_str())) }
            td.chips { (conflicts(outcomes.conflicts(event.position))) (outcome_chips(outcomes.of(event.position))) }
            td.nowrap { (correlation(context, &event.correlation)) }
        }
    }
}

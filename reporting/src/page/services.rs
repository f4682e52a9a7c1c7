//! The tables of the overview: the services with their backlogs, the open calls, and the next timers.

use dacapo_backends::overview::Overview;
use dacapo_core::{WallTime, duration};
use dacapo_picture::{
    sections::closed,
    words::{grouped, lasting},
};
use maud::{Html, html};

use super::{PageContext, parts};

const ROWS_MAX: usize = 100;

pub(super) fn show(context: &PageContext<'_>, overview: &Overview) -> Html {
    // The rows of the three tables are rendered first, so that `table` can leave out a table that has none.
    let age_cell = |since: Option<WallTime>| html! { td.mono.nowrap { @if let Some(since) = since { (duration::show(overview.age(since))) } @else { "–" } } };
    let services = html! { @for service in &overview.services { tr {
        th scope="row" {
            (parts::service(context, service.name.as_str()))
            @if service.paused.is_some() { " " span.chip.warn { "paused" } }
            @if service.keys_parked > 0 { " " span.chip.bad { (grouped(service.keys_parked as u64)) " parked" } }
        }
        td { @match service.instances.as_deref() {
            None => { "–" }
            Some([]) => { span.chip.warn { "none" } }
            Some(instances) => { @for instance in instances { div.nowrap { (instance) } } }
        } }
        td.mono.nowrap { a href=[(service.backlog > 0).then(|| context.link(&["service", service.name.as_str()]) + "#lanes")] {
            @if service.capped { "at least " } (grouped(service.backlog as u64))
        } }
        (age_cell(service.oldest.as_ref().map(|oldest| oldest.since)))
        td.what {
            @if let Some(pause) = &service.paused { div { "Paused " (pause) ", " (duration::show(overview.age(pause.since))) " ago." } }
            @if let Some(oldest) = &service.oldest { (oldest.event_type) " of " (parts::key(context, &oldest.key)) " at " (parts::position(context, oldest.position)) }
            @if let Some(advice) = service.advice_on_parked() { div.faint { (advice) } }
        }
    } } };
    let calls = html! { @for service in &overview.services { @for call in service.calls.iter().take(ROWS_MAX) { tr {
        th scope="row" { (service.name) } td { (parts::key(context, &call.key)) } (age_cell(call.since))
        td.breaks { (call.last_status.as_deref().unwrap_or("–")) }
        td.nowrap { @match call.pause_ms { Some(left_ms) => { "in " (lasting(left_ms.saturating_mul(1_000))) } None => { "–" } } }
    } } } };
    let timers = html! { @for timer in overview.next_timers.iter().take(ROWS_MAX) { tr {
        th scope="row" { (timer.name) } td { (parts::service(context, timer.source.as_str())) } td { (parts::key(context, &timer.key)) }
        td.dated { (timer.event_type) " at " (parts::time(timer.due)) ", in " (duration::show(overview.time_until(timer.due))) }
    } } };
    html! {
        @if overview.services.is_empty() { p.empty { "No service is registered." } }
        (table(&["Service", "Instances", "Backlog", "Age", "Oldest event"], &services))
        (closed(true, "The oldest open calls and held keys", &table(&["Service", "Key", "Age", "Last status", "Next attempt"], &calls)))
        (closed(true, "The next timers", &table(&["Timer", "Set by", "Key", "Fires"], &timers)))
        @if overview.timers_held { p { "No timer fires on this fork." } }
    }
}

/// Renders a table, or nothing if there are no rows.
fn table(columns: &[&str], rows: &Html) -> Html {
    html! { @if !dacapo_picture::frame::is_blank(rows) { div.scroll { table {
        thead { tr { @for name in columns { th scope="col" { (name) } } } }
        tbody { (rows) }
    } } } }
}

//! `/waiting`: what waits, since when and why.

use dacapo_backends::{
    clock::SystemClock,
    overview::{Overview, ServiceOverview},
};
use dacapo_core::{WallTime, duration, hooks::Clock as _, why::Cause};
use maud::{Markup, html};

use super::{
    PageContext, PageError,
    frame::{Head, page},
    parked, parts,
};
use crate::{calendar, site::RunningBus, words::grouped};

/// The page, from the bus if one is given and answers, or else from the store.
pub(crate) fn show(context: &mut PageContext<'_>, bus: Option<&dyn RunningBus>) -> Result<Markup, PageError> {
    let (mut overview, note) = match bus.map(RunningBus::overview) {
        Some(Ok(overview)) => (overview, html! {}),
        Some(Err(error)) => (
            of_store(context)?,
            html! { p.alert role="alert" { "This is from the store, since the bus cannot tell: " (error) } },
        ),
        None if context.live => {
            let note = html! { p.faint { "For instances and the last status of calls, start the viewer with " code { "--bus URL" } "." } };
            (of_store(context)?, note)
        }
        None => (of_store(context)?, html! {}),
    };
    parked::recall_reasons(context, &mut overview)?;
    let body = html! {
        h1 { "What waits" }
        p.faint { "At " (parts::time(overview.time)) }
        (note)
        (services(context, &overview))
        @for service in &overview.services { (parked::section(context, &overview, service, bus.and_then(RunningBus::address))) }
        (timers(context, &overview))
        (super::timer_warnings::show(context, &overview))
        @for service in &overview.services { (calls(context, &overview, service)) }
    };
    Ok(page(context, &Head::below("What waits"), &body))
}

/// A recorded run is shown as of its last event.
fn of_store(context: &mut PageContext<'_>) -> Result<Overview, PageError> {
    let now = if context.live {
        SystemClock::new().now().wall
    } else {
        context.log.at(context.standing.end)?.map(|last| last.time).unwrap_or_default()
    };
    Ok(Overview::of_store(context.log.reader(), &context.standing, now)?)
}

fn services(context: &PageContext<'_>, overview: &Overview) -> Markup {
    if overview.services.is_empty() {
        return html! { p.empty { "No service is registered." } };
    }
    let rows = html! { @for service in &overview.services { tr {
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
        td.mono.nowrap { @if service.capped { "at least " } (grouped(service.backlog as u64)) }
        (age(overview, service.oldest.as_ref().map(|oldest| oldest.since)))
        td.what {
            @if let Some(pause) = &service.paused { div { "Paused " (pause) ", " (duration::show(overview.age(pause.since))) " ago." } }
            @if let Some(oldest) = &service.oldest {
                (oldest.event_type) " of " (parts::key(context, &oldest.key)) " at " (parts::position(context, oldest.position))
            }
            @if let Some(why) = service.why.as_ref().filter(|why| why.cause != Cause::Parked) { div.faint { (why.why) " " (why.help) } }
        }
    } } };
    table("Services", &["Service", "Instances", "Backlog", "Age", "Oldest event"], &rows)
}

fn timers(context: &PageContext<'_>, overview: &Overview) -> Markup {
    let rows = html! {
        @for tick in &overview.failed_ticks { tr {
            th scope="row" { (tick.timer) } td { (parts::service(context, tick.service.as_str())) } td { "–" }
            (age(overview, Some(tick.time))) td { span.chip.bad { "failed" } " The tick " (tick.cause.words()) "." }
        } }
        @for timer in &overview.failed_timers { tr {
            th scope="row" { (timer.name) } td { (parts::service(context, timer.source.as_str())) } td { (parts::key(context, &timer.key)) }
            (age(overview, Some(timer.time))) td.breaks { span.chip.bad { "failed" } " " (timer.reason) }
        } }
        @for timer in &overview.overdue_timers { tr {
            th scope="row" { (timer.name) } td { (parts::service(context, timer.source.as_str())) } td { (parts::key(context, &timer.key)) }
            (age(overview, Some(timer.due))) td { span.chip.warn { "overdue" } " " (timer.event_type) }
        } }
        @for timer in &overview.next_timers { tr {
            th scope="row" { (timer.name) } td { (parts::service(context, timer.source.as_str())) } td { (parts::key(context, &timer.key)) }
            (age(overview, None)) td { (timer.event_type) " at " (calendar::show(timer.due)) ", in " (duration::show(overview.time_until(timer.due))) }
        } }
    };
    html! {
        @if !rows.0.is_empty() { (table("Timers", &["Timer", "Set by", "Key", "Age", "State"], &rows)) }
        @else if overview.timers_held { p { "No timer fires on this fork." } }
        @else { p { "No timer is set, or has failed in the last two days." } }
        @if overview.next_timers_capped { p.faint { "Only the earliest timers are shown." } }
    }
}

fn calls(context: &PageContext<'_>, overview: &Overview, service: &ServiceOverview) -> Markup {
    let rows = html! { @for call in &service.calls { tr {
        td { (parts::key(context, &call.key)) }
        (age(overview, call.since))
        td.breaks { (call.last_status.as_deref().unwrap_or("–")) }
        td.nowrap { @match call.pause_ms {
            Some(left_ms) => { "in " (duration::show(std::time::Duration::from_millis(left_ms))) }
            None => { "–" }
        } }
    } } };
    let title = match service.calls_paused {
        0 => format!("Calls of {}", service.name),
        paused => format!("Calls of {}: {} paused", service.name, grouped(paused as u64)),
    };
    table(&title, &["Key", "Age", "Last status", "Next attempt"], &rows)
}

/// A section with a table; nothing if there is no row.
fn table(title: &str, columns: &[&str], rows: &Markup) -> Markup {
    html! { @if !rows.0.is_empty() { section {
        h2 { (title) }
        div.scroll { table {
            thead { tr { @for name in columns { th scope="col" { (name) } } } }
            tbody { (rows) }
        } }
    } } }
}

fn age(overview: &Overview, since: Option<WallTime>) -> Markup {
    html! { td.mono.nowrap { @if let Some(since) = since { (duration::show(overview.age(since))) } @else { "–" } } }
}

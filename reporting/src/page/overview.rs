//! `/`: problems, the newest events, totals.

use std::collections::BTreeMap;

use dacapo_backends::{backup_lag::LatestBackup, clock::SystemClock};
use dacapo_core::{duration, hooks::Clock as _};
use maud::{Markup, html};

use super::{
    PageContext, PageError, event_table,
    frame::{Head, Here, page},
    parts,
};
use crate::{
    parked_reasons,
    survey::Survey,
    words::{count, grouped, span},
};

/// Lanes that are listed; all of them are on the services' pages.
const LANES_SHOWN: usize = 8;

/// The page.
pub fn show(context: &mut PageContext<'_>) -> Result<Markup, PageError> {
    with_invariants(context, &html! {})
}

/// The page, with the cards of violated and stuck ids before all others.
pub(crate) fn with_invariants(context: &mut PageContext<'_>, cards: &Markup) -> Result<Markup, PageError> {
    let listed = context.standing.lanes.iter_mut().filter(|lane| lane.parked.is_some()).take(LANES_SHOWN);
    parked_reasons::recall(context.log, listed)?;
    let standing = context.standing.clone();
    let survey = Survey::of(context.log, &standing)?;
    let body = html! {
        h1 { (context.name) }
        (super::origin::card(context)?)
        dl.figures {
            (parts::figure("Events", &grouped(standing.end.0)))
            (parts::figure("Keys", &grouped(standing.keys)))
            (parts::figure("Correlations", &grouped(standing.correlations)))
            (parts::figure("Types", &grouped(standing.types.len() as u64)))
            (parts::figure("Services", &grouped(standing.services.len() as u64)))
            (parts::figure("Term", &standing.term.to_string()))
        }
        section aria-labelledby="attention" { h2 #attention { "What needs attention" } (cards) (attention(context, &survey)) }
        p.actions {
            a.button href=(context.link(&["waiting"])) { "What waits, since when and why" }
            a.button href=(context.link(&["workflows"])) { "How workflows end, and which are stuck" }
        }
        section aria-labelledby="recent" {
            h2 #recent { "Newest events" @if context.live { " " span.live data-live data-after=(standing.end) hidden { "live" } } }
            @if survey.newest.is_empty() { p.empty { "The log is empty. New events will appear here." } }
            @else {
                (event_table::table(context, &survey.newest, &survey.fares, None))
                p { a href=(context.link(&["events"])) { "All events" } }
            }
        }
        (super::streams::section(context)?)
        section.columns {
            div { h2 { "By type" } (totals(&survey, &survey.types, &|name| html! { a href=(context.table(&format!("type:{name}"))) { (name) } })) }
            div { h2 { "By source" } (totals(&survey, &survey.sources, &|name| parts::service(context, name))) }
        }
    };
    Ok(page(context, &Head { title: "Overview", here: Here::Overview, filter: "" }, &body))
}

fn attention(context: &PageContext<'_>, survey: &Survey) -> Markup {
    let standing = &context.standing;
    let parked: Vec<_> = standing.lanes.iter().filter(|lane| lane.parked.is_some()).collect();
    let failing: Vec<_> = standing.lanes.iter().filter(|lane| lane.parked.is_none() && lane.failures > 0).collect();
    let waiting: Vec<(&str, u64)> = standing
        .services
        .iter()
        .map(|service| (service.name.as_str(), survey.of_service(service.name.as_str()).pending))
        .filter(|(_, waiting)| *waiting > 0)
        .collect();
    let redelivered: u64 = survey.handled.values().map(|handled| handled.redelivered).sum();
    let quiet = parked.is_empty() && failing.is_empty();
    html! {
        (super::forged::card(context))
        div.cards {
            @if quiet { div.card.good { h3 { "No lane is parked or failing" } p { "No service is stuck on an event that it fails to handle." } } }
            (backup_card(context))
            @if !parked.is_empty() {
                div.card.bad {
                    h3 { (count(parked.len() as u64, "lane is parked", "lanes are parked")) }
                    ul { @for lane in parked.iter().take(LANES_SHOWN) {
                        li { (parts::key(context, &lane.key)) " of " (parts::service(context, lane.service.as_str()))
                            " at version " (lane.next_version) ", after " (count(u64::from(lane.failures), "failure", "failures")) ": " (lane.parked.as_deref().unwrap_or_default()) }
                    } }
                    @if parked.len() > LANES_SHOWN { p { "and " (count((parked.len() - LANES_SHOWN) as u64, "other", "others")) " on the services' pages" } }
                }
            }
            @if !failing.is_empty() {
                div.card.warn {
                    h3 { (count(failing.len() as u64, "lane is failing", "lanes are failing")) }
                    ul { @for lane in failing.iter().take(LANES_SHOWN) {
                        li { (parts::key(context, &lane.key)) " of " (parts::service(context, lane.service.as_str())) ": " (lane.failures) " failures" }
                    } }
                    @if failing.len() > LANES_SHOWN { p { "and " (count((failing.len() - LANES_SHOWN) as u64, "other", "others")) " on the services' pages" } }
                }
            }
            @if !waiting.is_empty() {
                div.card.warn {
                    h3 { "Pending events" }
                    ul { @for (name, number) in &waiting {
                        li { (parts::service(context, name)) " " a href=(context.table(&format!("service:{name} status:pending"))) { (count(*number, "event", "events")) } }
                    } }
                    p.faint { (of_window(survey)) }
                }
            }
            @if redelivered > 0 {
                div.card.warn {
                    h3 { (count(redelivered, "event", "events")) " needed more than one attempt" }
                    p { a href=(context.table("status:redelivered")) { "Show them" } (of_window(survey)) }
                }
            }
            @if let Some(conflicts) = context.log.conflicts().filter(|conflicts| !conflicts.is_empty()) {
                div.card.warn {
                    h3 { (count(conflicts.len() as u64, "event", "events")) " met a conflict" }
                    p { a href=(context.table("status:conflict")) { "Show them" } ": the state that they depended on had changed, so the handler ran again" }
                }
            }
            @if !survey.slow.is_empty() {
                div.card {
                    h3 { "Slowest correlations" }
                    ul { @for slow in &survey.slow {
                        li { (parts::correlation(context, &slow.correlation)) " " (span(slow.took_us)) ", "
                            (count(slow.events, "event", "events")) ", starts with " (slow.first) }
                    } }
                    p.faint { (of_window(survey)) }
                }
            }
        }
    }
}

/// Nothing for a store that no backup has followed: it may be a copy, or a recorded run's.
fn backup_card(context: &PageContext<'_>) -> Markup {
    let Some(backup) = LatestBackup::of_store(context.log.path()) else { return html! {} };
    let now = SystemClock::new().now().wall;
    let is_behind = backup.is_behind(now);
    html! {
        div.card.bad[is_behind].good[!is_behind] {
            h3 { @if is_behind { "The backup is behind" } @else { "The backup is current" } }
            p {
                code { (backup.name) } " last held everything " (duration::show(backup.lag(now))) " ago, up to position "
                (grouped(backup.position.0)) "."
            }
            @if is_behind { p { "If the bus runs, see the log of " code { "dacapo backup --follow" } "." } }
        }
    }
}

fn of_window(survey: &Survey) -> String {
    if survey.is_whole() { String::new() } else { format!(" among the newest {} events", grouped(survey.looked_at)) }
}

fn totals(survey: &Survey, counts: &BTreeMap<String, u64>, name: &dyn Fn(&str) -> Markup) -> Markup {
    let mut sorted: Vec<(&String, u64)> = counts.iter().map(|(name, number)| (name, *number)).collect();
    sorted.sort_by(|a, b| b.1.cmp(&a.1).then_with(|| a.0.cmp(b.0)));
    let most = sorted.first().map_or(1, |(_, number)| *number);
    html! {
        table.totals { tbody {
            @for (text, number) in sorted {
                tr { th scope="row" { (name(text)) } td { (parts::bar(number, most)) } td.number.mono { (grouped(number)) } }
            }
        } }
        @if !survey.is_whole() { p.faint { "For the newest " (grouped(survey.looked_at)) " events." } }
    }
}

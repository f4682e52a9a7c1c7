//! `/service/{name}`: the event types that a service handles, durations, the events that it produces, its failing keys.

use dacapo_check::history::{WaitingKeys, parked_reasons};
use dacapo_picture::{
    frame::figure,
    words::{count, grouped, span},
};
use maud::{Html, html};

use super::{
    PageContext, PageError,
    frame::{Head, page},
    parts,
};
use crate::{
    code::Services,
    filter::Field,
    site::RunningBus,
    survey::{HandlingCounts, LogStatistics},
};

/// At most this many lanes are listed.
const LANES_SHOWN: usize = 200;

/// Renders the page of the service `name`. If `code` contains that service, the page links to its rehearsal.
pub(crate) fn show(
    context: &mut PageContext<'_>,
    code: &Services,
    bus: Option<&dyn RunningBus>,
    name: &str,
) -> Result<Html, PageError> {
    let mut standing = context.standing.clone();
    let listed = standing.lanes.iter_mut().filter(|lane| lane.service.as_str() == name).take(LANES_SHOWN);
    parked_reasons::recall(context.log.store(), listed)?;
    let Some(service) = standing.services.iter().find(|service| service.name.as_str() == name) else {
        return Err(PageError::Missing(format!("there is no service {name:?} in this log")));
    };
    let survey = LogStatistics::of(context.log, &standing)?;
    let totals = survey.of_service(name);
    let lanes: Vec<_> = standing.lanes.iter().filter(|lane| lane.service == service.name).collect();
    // A lane may be parked at an event that is older than any that the survey has read.
    let mut parked_events = Vec::new();
    for lane in lanes.iter().filter(|lane| lane.parked.is_some()).take(LANES_SHOWN) {
        parked_events.extend(context.log.first_open(lane)?);
    }
    let mut waiting = WaitingKeys::of(context.log.store(), &standing, &service.name)?;
    for lane in &lanes {
        waiting.keys.remove(&lane.key);
    }
    let unhandled = HandlingCounts::default();
    let quantile =
        |handled: &HandlingCounts, permille: usize| handled.quantile_us(permille).map_or_else(|| "–".to_owned(), span);
    let body = html! {
        p.crumbs { "Service" }
        h1 { span.who { (crate::symbols::mark(&context.symbols.symbol(name))) (name) } }
        dl.figures {
            (figure("Completed", &grouped(totals.count)))
            (figure("Median", &quantile(&totals, 500)))
            (figure("95 %", &quantile(&totals, 950)))
            (figure("Redelivered", &grouped(totals.redelivered)))
            (figure("Pending", &grouped(totals.pending)))
            (figure("Parked", &grouped(lanes.iter().filter(|lane| lane.parked.is_some()).count() as u64)))
            (figure("Has reached event", &format!("{} of {}", grouped(service.frontier.0), grouped(standing.end.0))))
        }
        @if code.iter().any(|code| code.name() == name) { p.actions { a.button href=(context.link(&["rehearsal", name])) { "Rehearse today's code" } } }
        @if !survey.is_whole() { p.faint { "For the newest " (grouped(survey.looked_at)) " events." } }
        section aria-labelledby="takes" {
            h2 #takes { "Event types" }
            div.scroll { table {
                thead { tr {
                    th scope="col" { "Type" } th scope="col" .number { "Since" } th scope="col" .number { "Completed" } th scope="col" .number { "Median" }
                    th scope="col" .number { "95 %" } th scope="col" .number { "Redelivered" } th scope="col" .number { "Most attempts" } th scope="col" .number { "Pending" }
                    th scope="col" .number { "Parked" } th scope="col" { "Produces" }
                } }
                tbody { @for taken in &service.types {
                    @let handled = survey.handled.get(&(name.to_owned(), taken.event_type.to_string())).unwrap_or(&unhandled);
                    tr {
                        th scope="row" { a href=(context.table_of(Field::Type, taken.event_type.as_str())) { (taken.event_type) } }
                        td.number.mono { (taken.since) }
                        td.number.mono { (grouped(handled.count)) }
                        td.number.mono { (quantile(handled, 500)) }
                        td.number.mono { (quantile(handled, 950)) }
                        td.number.mono { (grouped(handled.redelivered)) }
                        td.number.mono { @if handled.attempts_max > 0 { (handled.attempts_max) } @else { "–" } }
                        td.number.mono { (grouped(handled.pending)) }
                        td.number.mono { (grouped(handled.parked.max(parked_events.iter().filter(|event| event.event_type == taken.event_type).count() as u64))) }
                        td { @for (emitted, number) in &handled.emitted { span.chip.quiet { (grouped(*number)) " × " (emitted) } " " } }
                    }
                } }
            } }
        }
        section aria-labelledby="lanes" {
            h2 #lanes { "Keys that are parked, failing or waiting" }
            @if lanes.is_empty() && waiting.keys.is_empty() && !waiting.is_partial { p.empty { "None." } }
            @if !lanes.is_empty() {
                p.faint { (count(lanes.len() as u64, "key", "keys")) @if lanes.len() > LANES_SHOWN { "; " (LANES_SHOWN) " are shown" } ". Instead of a retry, " code { "dacapo skip" } " passes over the failing event for ever." }
                div.scroll { table {
                    thead { tr { th scope="col" { "Key" } th scope="col" .number { "Next version" } th scope="col" .number { "Failures" } th scope="col" { "Parked" } } }
                    tbody { @for lane in lanes.iter().take(LANES_SHOWN) { tr {
                        td { (parts::key(context, &lane.key)) }
                        td.number.mono { (lane.next_version) }
                        td.number.mono { (lane.failures) }
                        td.what { @match &lane.parked { Some(reason) => { p.error { bdi { (reason) } } (parts::retry(context, &service.name, &lane.key, bus)) }, None => span.faint { "no" } } }
                    } } }
                } }
            }
            @if !waiting.keys.is_empty() || waiting.is_partial {
                p {
                    @if waiting.is_partial { "At least " } (count(waiting.keys.len() as u64, "key waits", "keys wait")) " for this service. "
                    a href=(context.table(&format!("service:{name} status:pending"))) { "Show their events" }
                }
                ul.ids { @for key in waiting.keys.iter().take(LANES_SHOWN) { li { (parts::key(context, key)) } } }
            }
        }
    };
    Ok(page(context, &Head::below(name), &body))
}

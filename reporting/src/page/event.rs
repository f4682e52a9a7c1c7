//! `/event/{id}`: the event, its cause, its effects, and how services processed it.

use std::sync::Arc;

use dacapo_check::history::parked_reasons;
use dacapo_core::{Event, EventId, Key, Version, recorded::Answered, uri::encoded};
use dacapo_picture::{
    run,
    words::{count, signed, span},
};
use maud::{Html, html};

use super::{
    PageContext, PageError,
    frame::{Head, page},
    parts,
    violations::Violations,
};
use crate::{
    filter::Field,
    outcomes::{Handling, State},
};

/// At most this many effects are shown beside the event. The graph has all.
const EFFECTS_SHOWN: usize = 12;

/// The page of an event by its id.
pub fn show(context: &mut PageContext<'_>, id: &str) -> Result<Html, PageError> {
    let event = find(context, id)?;
    render(context, &event)
}

/// The event of this id.
pub fn find(context: &mut PageContext<'_>, id: &str) -> Result<Arc<Event>, PageError> {
    let missing = || PageError::Missing(format!("there is no event {id:?} in {}", context.name));
    let id = EventId::new(id.to_owned()).map_err(|_| missing())?;
    context
        .log
        .event(&id)?
        .ok_or_else(|| PageError::Missing(format!("there is no event {:?} in {}", id.as_str(), context.name)))
}

fn render(context: &mut PageContext<'_>, event: &Arc<Event>) -> Result<Html, PageError> {
    let cause = context.log.parent(event)?;
    let (effects, more) = context.log.children(event, EFFECTS_SHOWN)?;
    let [previous, next] = neighbours(context, event)?;
    // A lane that is parked at this event may hold only a placeholder for its error. `recall` puts the real one there.
    let mut standing = context.standing.clone();
    let at_this_event =
        standing.lanes.iter_mut().filter(|lane| lane.key == event.key && lane.next_version == event.version);
    parked_reasons::recall(context.log.store(), at_this_event)?;
    let outcomes = context.log.outcomes(std::slice::from_ref(event), &standing)?;
    let correlation = context.link(&["correlation", event.correlation.as_str()]);
    let mentions = mentioned_keys(context, event)?;
    let banner = super::forged::banner(context, event)?;
    let violations = Violations::find(context, std::slice::from_ref(event), None)?;
    let money = banner.is_none() && context.declared.and_then(|declared| declared.flow(event)).is_some();
    let body = html! {
        p.crumbs { (parts::correlation(context, &event.correlation)) " › " (event.event_type) }
        h1 { (event.event_type) " " span.faint.mono { (event.key) "@" (event.version) } }
        @if let Some(banner) = banner { (banner) }
        (violations.banner(context))
        dl.facts {
            dt { "Position" } dd.mono { (event.position) }
            dt { (parts::time_heading()) } dd.mono { (parts::time(event.time)) }
            @if let Some(own) = event.attributes.get("time") { dt { "Happened" } dd.mono { (own) } }
            dt { "Key" } dd { (parts::key(context, &event.key)) " version " span.mono { (event.version) } }
            dt { "Source" } dd { (parts::service(context, event.source.as_str())) }
            dt { "Correlation" } dd { a.mono href=(correlation) { (event.correlation) } }
            dt { "Id" } dd.mono { (event.id) }
        }
        p.actions {
            a.button href=(format!("{correlation}?on={}", event.position)) { "Show in its correlation" }
            (parts::workflow_button(context, event))
            a.button href=(context.link(&["closure", event.id.as_str()])) { "All causes and effects" }
            a.button href=(context.link(&["forms", event.event_type.as_str()])) { "Forms of this type" }
            @if money { a.button href=(context.trace_link("event", event.id.as_str())) { "Trace the money" } }
        }
        (super::past::request(context, event))
        section aria-labelledby="payload" {
            h2 #payload { "Payload" }
            pre.payload { (pretty(event)) }
            @if !mentions.is_empty() { p { "Accounts in the payload: " @for key in &mentions { (parts::key(context, key)) " " } } }
        }
        (super::personal::section(context, event))
        section aria-labelledby="chain" {
            h2 #chain { "Cause → event → effects" }
            div.chain {
                div.causes {
                    @match (&cause, &event.causation) {
                        (Some(cause), _) => (card(context, cause, cause.time.0 as i64 - event.time.0 as i64)),
                        (None, Some(id)) => div.card.bad { h3 { "Orphan" } p { "Its cause " span.mono { (id) } " is not in the log." } },
                        (None, None) => div.card.quiet { h3 { "No cause" } p { "It started this correlation, or was published together with its first event." } },
                    }
                }
                div.this { (card(context, event, 0)) }
                div.effects {
                    @if effects.is_empty() { div.card.quiet { h3 { "No effects" } p { "No other event was caused by it." } } }
                    @for effect in &effects { (card(context, effect, effect.time.0 as i64 - event.time.0 as i64)) }
                    @if more { p { "There are more: " a href=(if Answered::of(event).is_some() { correlation.clone() } else { context.table_of(Field::Causation, event.id.as_str()) }) { "all effects" } } }
                }
            }
        }
        nav.neighbours aria-label="Neighbours on the key" {
            @if let Some(previous) = &previous { a rel="prev" href=(context.event(previous)) { "← " (previous.event_type) " @" (previous.version) } }
            span.grow {}
            @if let Some(next) = &next { a rel="next" href=(context.event(next)) { (next.event_type) " @" (next.version) " →" } }
        }
        @if !outcomes.of(event.position).is_empty() {
            section aria-labelledby="services" { h2 #services { "Services" (parts::conflicts(outcomes.conflicts(event.position))) } (handling_table(context, event, outcomes.of(event.position))) }
        }
    };
    let body = html! { (body) (super::origin::skip_reasons(context, event)?) (deliveries(context, event)) };
    let title = format!("{} {}@{}", event.event_type, event.key, event.version);
    Ok(page(context, &Head::below(&title), &body))
}

/// Renders the deliveries of the event, which only a trace records.
fn deliveries(context: &PageContext<'_>, event: &Event) -> Html {
    let Some(run) = &context.run else { return html! {} };
    let found = run::deliveries(&run.records, event.position);
    let step = |step: u64| html! { a.mono href={ "/run/" (encoded(&run.id)) "?step=" (step) "#diagram" } { (step) } };
    html! {
        @if !found.is_empty() {
            section aria-labelledby="deliveries" {
                h2 #deliveries { "Deliveries" }
                div.scroll { table {
                    thead { tr {
                        th scope="col" .number { "Step" } th scope="col" .number { "Time" } th scope="col" { "To" }
                        th scope="col" .number { "Attempt" } th scope="col" { "Arrived" } th scope="col" { "Response" }
                    } }
                    tbody { @for delivery in &found { tr {
                        td.number { (step(delivery.step)) }
                        td.number.mono { (delivery.at) }
                        td.mono { @if let Some(to) = &delivery.to { (to) } @else { "–" } }
                        td.number.mono { (delivery.token.attempt) }
                        td { @if delivery.arrived { "yes" } @else { span.chip.bad { "lost" } } }
                        td {
                            @if delivery.answers.is_empty() { span.faint { "no response" } }
                            @for (at, what) in &delivery.answers { (what) " at " (step(*at)) " " }
                        }
                    } } }
                } }
            }
        }
    }
}

/// Returns the keys of the accounts that the payload names and that have events.
fn mentioned_keys(context: &mut PageContext<'_>, event: &Event) -> Result<Vec<Key>, PageError> {
    let Some(declared) = context.money() else { return Ok(Vec::new()) };
    let payload: serde_json::Value = event.data.to().unwrap_or_default();
    let names = payload.as_object().into_iter().flat_map(|fields| fields.values()).filter_map(|value| value.as_str());
    let mut keys: Vec<Key> = names.filter_map(|name| declared.key(name)).filter(|key| *key != event.key).collect();
    keys.sort_unstable();
    keys.dedup();
    let mut known = Vec::new();
    for key in keys {
        if context.log.key(&key, Version::ZERO, 1)?.1 > Version::ZERO {
            known.push(key);
        }
    }
    Ok(known)
}

/// The events before and after it on its key.
fn neighbours(context: &mut PageContext<'_>, event: &Event) -> Result<[Option<Arc<Event>>; 2], PageError> {
    // Read three events, from the previous version on.
    let after = Version(event.version.0.saturating_sub(2));
    let (around, _) = context.log.key(&event.key, after, 3)?;
    let at = |version: u64| around.iter().find(|other| other.version.0 == version).cloned();
    Ok([at(event.version.0.wrapping_sub(1)), at(event.version.0 + 1)])
}

fn card(context: &PageContext<'_>, event: &Event, since_us: i64) -> Html {
    html! {
        a.card.link href=(context.event(event)) {
            span.who { (crate::symbols::mark(&context.symbols.symbol(event.source.as_str()))) (event.event_type) }
            @if Answered::of(event).is_some() { bdi { (super::summary::summary(None, event)) } }
            span.mono.faint { (event.key) "@" (event.version) @if since_us != 0 { " · " (signed(since_us)) } }
        }
    }
}

/// The payload with line breaks, and every number to its last digit.
pub(crate) fn pretty(event: &Event) -> String {
    dacapo_core::json::pretty(event.data.as_str())
}

fn handling_table(context: &PageContext<'_>, event: &Event, handlings: &[Handling]) -> Html {
    html! {
        div.scroll { table {
            thead { tr {
                th scope="col" { "Service" } th scope="col" { "State" } th scope="col" { "Instance" }
                th scope="col" .number { "Attempt" } th scope="col" .number { "After" } th scope="col" { "Produced" }
            } }
            tbody { @for handling in handlings {
                @let (class, words) = parts::chip(&handling.state);
                tr {
                    td { (parts::service(context, handling.service.as_str())) }
                    td { span .chip .(class) { (words) } }
                    @match &handling.state {
                        State::Completed { instance, attempt, at, produced, .. } => {
                            td.mono { @if let Some(instance) = instance { (instance) } }
                            td.number.mono { (attempt) }
                            td.number.mono { (span(at.0.saturating_sub(event.time.0))) }
                            td {
                                @if produced.is_empty() { span.faint { "nothing" } }
                                @for position in produced { (parts::position(context, *position)) " " }
                            }
                        }
                        State::Skipped { at } => {
                            td {} td {} td.number.mono { (span(at.0.saturating_sub(event.time.0))) } td {}
                        }
                        State::Parked { reason, failures } => td colspan="4" { (count(u64::from(*failures), "failure", "failures")) p.error { bdi { (reason) } } },
                        State::Behind { .. } | State::Pending { .. } => td colspan="4" {},
                    }
                }
            } }
        } }
    }
}

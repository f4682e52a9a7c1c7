//! Renders forged payments: the card on the overview, the banner on an event's page, and the details of the publisher.

use std::sync::Arc;

use dacapo_core::{
    Event, Position,
    access::{AccessToken, TokenBook},
    store::Query,
};
use dacapo_picture::{
    declared::{Declared, Flow},
    words::{count, grouped},
};
use maud::{Html, html};

use super::{PageContext, PageError, parts};
use crate::{
    filter::{Field, Filter},
    forgery::{self, Findings, Forgery, MARK},
};

/// The card lists this many of the oldest payments, and as many of the newest.
const AT_EACH_END: usize = 5;
/// At most this many tokens are named.
const TOKENS_MAX: usize = 12;

/// Renders what the search has found so far. Until the search is done, the card refreshes itself, even on a run's page.
pub(crate) fn card(context: &PageContext<'_>) -> Html {
    let found = context.money().zip(context.log.scan().findings());
    let is_searching = found.as_ref().is_some_and(|(_, findings)| findings.reached < context.standing.end);
    html! {
        div #forged data-refresh[is_searching] {
            @if let Some((declared, findings)) = &found {
                div .card .bad[findings.count > 0] .good[findings.count == 0 && !is_searching] {
                    @if findings.count > 0 { (payment_list(context, declared, findings)) }
                    @else if is_searching { h3 { "Looking for payments without a request" } }
                    @else { h3 { "Every payment has a request" } }
                    (progress(context, findings))
                }
            }
        }
    }
}

/// Renders the progress of the search, unless it is done.
pub(super) fn progress(context: &PageContext<'_>, findings: &Findings) -> Html {
    let (reached, end) = (findings.reached.0, context.standing.end.0);
    html! {
        @if reached < end { p.faint { (parts::bar(reached, end)) " " (grouped(reached)) " of " (grouped(end)) " events are searched so far." } }
        @if let Some(error) = &findings.error { p.alert { "The search cannot go on: " (error) } }
    }
}

fn payment_list(context: &PageContext<'_>, declared: &Declared, findings: &Findings) -> Html {
    let (oldest, rest) = findings.payments.split_at(findings.payments.len().min(AT_EACH_END));
    let newest = &rest[rest.len().saturating_sub(AT_EACH_END)..];
    let others = findings.count - (oldest.len() + newest.len()) as u64;
    html! {
        h3 { (count(findings.count, "payment", "payments")) " without a request, " (declared.shown(findings.amount)) }
        ul { @for forged in oldest.iter().chain(newest) { li { (payment_item(context, declared, forged)) } } }
        @if others > 0 { p { "and " (count(others, "other", "others")) } }
        p.actions { a.button href=(context.trace_link("forged", "all")) { "Who has the money now?" } }
    }
}

fn payment_item(context: &PageContext<'_>, declared: &Declared, forged: &Forgery) -> Html {
    html! {
        a href=(context.link(&["event", forged.id.as_str()])) { (payment(declared, &forged.flow)) }
        span.faint { ", published by " bdi { (forged.source) } " at " (parts::time(forged.time)) }
    }
}

/// `£5.00 from ada to ben`
pub(super) fn payment(declared: &Declared, flow: &Flow) -> Html {
    html! {
        (declared.shown(flow.amount.into()))
        @if let Some(from) = &flow.from { @if flow.to.is_some() { " from " } @else { " out of " } bdi { (from) } }
        @if let Some(to) = &flow.to { " to " bdi { (to) } }
    }
}

/// The mark of a forged event in a table.
pub(super) fn chip(context: &PageContext<'_>, event: &Event) -> Html {
    html! { @if context.declared.is_some_and(|declared| context.log.scan().marks(declared, event)) { " " span.chip.bad { (MARK) } } }
}

/// Renders the banner at the top of an event's page, if the event is part of a forged payment.
pub(super) fn banner(context: &mut PageContext<'_>, event: &Arc<Event>) -> Result<Option<Html>, PageError> {
    let Some(declared) = context.money() else { return Ok(None) };
    let Some(forged) = forgery::around(context.log, declared, event)? else { return Ok(None) };
    let Some(origin) = context.log.at(forged.origin())? else { return Ok(None) };
    Ok(Some(html! {
        section.alert #forgery {
            h2 { "A payment without a request: " (payment(declared, &forged.flow)) }
            p { "The log has no request of the account's owner for it, so it may be forged." }
            p.actions {
                a.button href=(context.trace_link("event", forged.id.as_str())) { "Trace the money" }
                a.button href=(context.table(&Filter::of(Field::Source, origin.source.as_str()).to_string())) { "All events of this source" }
            }
            (publisher(context, &origin, true)?)
        }
    }))
}

/// Renders all that the log shows about the publisher of an event.
pub(super) fn publisher(context: &mut PageContext<'_>, event: &Event, has_links: bool) -> Result<Html, PageError> {
    let tokens = tokens_at(context, event)?;
    let able: Vec<_> = tokens.iter().filter(|token| token.rights.may_publish(&event.event_type, &event.key)).collect();
    let is_service = context.has_service(event.source.as_str());
    Ok(html! {
        dl.facts {
            dt { "Began with" }
            dd { a href=[has_links.then(|| context.event(event))] { (event.event_type) } " at position " (event.position) ", " (parts::time(event.time)) }
            dt { "Published by" }
            dd { b { bdi { (event.source) } } @if is_service { ", the name of a service." } @else { ", which is no service of this log." } " A publisher names its source itself." }
            @for (name, value) in event.attributes.iter() { dt { "Its " bdi { (name) } } dd.mono { bdi { (value) } } }
            dt { "Access" }
            dd {
                @if tokens.is_empty() { "The log had no valid token then. A bus without tokens takes events from whoever can reach it." }
                @else if able.is_empty() { "No token of that time allowed it, so the bus demanded none." }
                @else {
                    "The log does not say which token was used. These allowed it then: "
                    @for token in able.iter().take(TOKENS_MAX) { span.chip { (token.name) } " " }
                    @if able.len() > TOKENS_MAX { "and " (able.len() - TOKENS_MAX) " more" }
                }
            }
        }
    })
}

/// The tokens that were valid when an event was published.
fn tokens_at(context: &mut PageContext<'_>, event: &Event) -> Result<Vec<Arc<AccessToken>>, PageError> {
    let mut book = TokenBook::default();
    let mut query = Query { types: TokenBook::types(), cursor: Some(Position::ZERO), ..Query::default() };
    while query.cursor.is_some_and(|cursor| cursor < event.position) {
        let page = context.log.ask(&query)?;
        for change in page.events.iter().filter(|change| change.position < event.position) {
            book.apply(change);
        }
        query.cursor = page.next;
    }
    let is_valid = |token: &&Arc<AccessToken>| !token.revoked && token.expires.is_none_or(|end| event.time < end);
    Ok(book.tokens().filter(is_valid).cloned().collect())
}

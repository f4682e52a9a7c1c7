//! `/trace-money`: lists suspicious and large payments, and traces an account, one payment, or all forged ones.

use std::{cmp::Reverse, collections::BTreeSet, sync::Arc};

use dacapo_core::{Event, EventType, Position, Version, store::Query, uri::encoded};
use dacapo_picture::{
    declared::Declared,
    file,
    words::{count, grouped},
};
use maud::{Html, html};

use super::{
    PageContext, PageError, event,
    events::position,
    forged,
    frame::{Head, Here, page, static_page},
    parts,
    trail::Trace,
};
use crate::{
    ask::Ask,
    export, forgery,
    money::{self, Start, Trail, Way},
};

/// At most this many of the newest payments are listed, the largest.
const LARGEST_MAX: usize = 10;
/// At most this many forged payments are traced together.
const TRACED_MAX: usize = 100;
/// A trace reads this many events, unless `?read=` asks for more.
const READ_FIRST: usize = 3_000;
/// A trace of more events would take a thread for too long.
const READ_MAX: usize = 48_000;

/// The page.
pub fn show(context: &mut PageContext<'_>, ask: &Ask) -> Result<Html, PageError> {
    let declared = declared(context)?;
    let Some(trace) = trace(context, declared, ask)? else {
        let body = start_page(context, declared)?;
        return Ok(page(context, &Head::at(Here::Money, "Trace money"), &body));
    };
    let limit = read_limit(ask);
    let further = (limit < READ_MAX).then(|| link_with(context, ask, "read", &(limit * 4).to_string()));
    let body = html! {
        (trace.render(Some(context), further.as_deref()))
        p.actions { a.button href=(link_with(context, ask, "as", "html")) download="money-trace.html" { "Download this trace" } }
        (form(trace.start.as_ref().map(|start| start.account.as_str()), None, ask.get("at"), trace.way))
    };
    if limit > READ_FIRST {
        return Ok(static_page(context, "Trace money", &body));
    }
    Ok(page(context, &Head::at(Here::Money, "Trace money"), &body))
}

fn read_limit(ask: &Ask) -> usize {
    ask.get("read").and_then(|text| text.parse().ok()).unwrap_or(READ_FIRST).clamp(1, READ_MAX)
}

/// Returns the address of this trace with one parameter set anew.
fn link_with(context: &PageContext<'_>, ask: &Ask, name: &str, value: &str) -> String {
    let mut link = context.trace_link(name, value);
    for (kept, value) in ask.parameters.iter().filter(|(own, _)| own != name) {
        link.extend(["&", &encoded(kept), "=", &encoded(value)]);
    }
    link
}

/// Exports a trace as one HTML file, with the events that it is based on.
pub(crate) fn file(context: &mut PageContext<'_>, ask: &Ask) -> Result<String, PageError> {
    let trace = trace(context, declared(context)?, ask)?;
    let trace = trace.ok_or_else(|| PageError::Asked("name the account or the event to trace".to_owned()))?;
    let positions: BTreeSet<Position> = trace.forged.iter().map(forgery::Forgery::origin).take(TRACED_MAX).collect();
    let origins = events_at(context, positions)?;
    let moves = trace.trail.moves.iter().map(|one| Arc::clone(&one.event));
    let mut events: Vec<_> = moves.chain(origins.iter().cloned()).collect();
    events.sort_by_key(|event| event.position);
    events.dedup_by_key(|event| event.position);
    let body = html! {
        p.crumbs { (context.name) ", up to position " (context.standing.end) }
        (trace.render(None, None))
        @if !origins.is_empty() { h2 { "Who published the payments without a request" } }
        div.cards { @for origin in &origins { div.card { (forged::publisher(context, origin, false)?) } } }
        h2 { "The events" }
        pre.payload { (export::lines::events(&events)) }
    };
    Ok(file::alone("Trace of money", &[], &body))
}

fn declared<'a>(context: &PageContext<'a>) -> Result<&'a Declared, PageError> {
    let missing = "it is not declared which events move money; use `dacapo view --money FILE`";
    context.declared.ok_or_else(|| PageError::Missing(missing.to_owned()))
}

fn events_at(
    context: &mut PageContext<'_>,
    positions: impl IntoIterator<Item = Position>,
) -> Result<Vec<Arc<Event>>, PageError> {
    Ok(positions.into_iter().filter_map(|position| context.log.at(position).transpose()).collect::<Result<_, _>>()?)
}

/// Computes the trace that the URL asks for.
fn trace<'a>(context: &mut PageContext<'_>, declared: &'a Declared, ask: &Ask) -> Result<Option<Trace<'a>>, PageError> {
    let direction = if ask.get("way") == Some("backwards") { Way::Backwards } else { Way::Forwards };
    let mut trace =
        Trace { declared, way: direction, start: None, about: html! {}, trail: Trail::default(), forged: Vec::new() };
    // The trace begins either with these payments or, if `trace.start` is set, with an account.
    let mut payments = Vec::new();
    if let Some(id) = ask.get("event") {
        let event = event::find(context, id)?;
        let movement = money::find_transfer(context.log, declared, &event)?;
        let (event, flow) = movement.ok_or_else(|| PageError::Asked("this event does not move money".to_owned()))?;
        trace.about = html! { (forged::payment(declared, &flow)) ", at position " (event.position) ". " };
        // A payment out of an account is followed by itself. Otherwise the trace begins at its payer, or else at its payee.
        if direction == Way::Forwards && flow.from.is_some() {
            payments.push(event);
        } else {
            let (at, amount) = (event.position, Some(flow.amount));
            trace.start = flow.from.or(flow.to).map(|account| Start { account, at, amount });
        }
    } else if let Some(account) = ask.get("account").map(str::trim) {
        let at = position(ask, "at")?;
        // By default, the whole log is traced. The event at the given position is included.
        let at = Position(match direction {
            Way::Forwards => at.map_or(0, |at| at.0.saturating_sub(1)),
            Way::Backwards => at.map_or(u64::MAX, |at| at.0.saturating_add(1)).min(u64::MAX >> 1),
        });
        let account = account.strip_prefix(declared.account_key.as_str()).unwrap_or(account).to_owned();
        let head = declared.key(&account).map(|key| context.log.key(&key, Version::ZERO, 1)).transpose()?;
        if head.is_none_or(|(_, head)| head == Version::ZERO) {
            return Err(PageError::Missing(format!("there is no account {account:?} in this log; check its name")));
        }
        trace.start = Some(Start { account, at, amount: None });
    } else if let Some(findings) = ask.get("forged").and_then(|_| context.log.scan().findings()) {
        payments = events_at(context, findings.payments.iter().take(TRACED_MAX).map(|forged| forged.position))?;
        trace.way = Way::Forwards;
        trace.about = html! {
            (forged::progress(context, &findings))
            @if findings.count > TRACED_MAX as u64 { b { "Only the first " (TRACED_MAX) " of " } }
            (count(findings.count, "payment", "payments")) " without a request, and what came of the money. "
        };
    } else {
        return Ok(None);
    }
    trace.trail = match &trace.start {
        Some(start) => money::follow(context.log, declared, start, direction, read_limit(ask))?,
        None => money::follow_payments(context.log, declared, &payments, read_limit(ask))?,
    };
    if let Some(start) = trace.start.as_ref().filter(|start| direction == Way::Forwards && start.amount.is_none()) {
        trace.about = extent(start, &trace.trail);
    }
    let moved: Vec<_> = trace.trail.moves.iter().map(|one| Arc::clone(&one.event)).collect();
    trace.forged = forgery::among(context.log, declared, &moved)?;
    Ok(Some(trace))
}

/// Says which part of an account's payments a trail covers.
fn extent(start: &Start, trail: &Trail) -> Html {
    html! {
        @if start.at == Position::ZERO && trail.stopped_at.is_none() { "All that left this account. " }
        @else {
            "What left this account from position " (start.at.0 + 1) " to "
            @match trail.stopped_at { Some(stop) => { "just before position " (stop) }, None => "the end of the log", }
            ". "
        }
    }
}

/// Renders the start page: the forged payments, and the largest of the newest ones.
fn start_page(context: &mut PageContext<'_>, declared: &Declared) -> Result<Html, PageError> {
    let types = declared.paying_types().filter_map(|name| EventType::new(name.to_owned()).ok()).collect();
    let newest = context.log.ask(&Query { types, newest_first: true, ..Query::default() })?;
    let mut payments: Vec<_> = newest.events.iter().filter_map(|event| Some((event, declared.flow(event)?))).collect();
    payments.sort_by_key(|(_, flow)| Reverse(flow.amount));
    Ok(html! {
        h1 { "Money" }
        (forged::card(context))
        h2 { "The largest payments" @if newest.next.is_some() { " " span.faint { "of the newest " (grouped(payments.len() as u64)) } } }
        @if payments.is_empty() { p.empty { "No money has left an account." } }
        @else { div.scroll { table {
            thead { tr { th scope="col" { "Payment" } th scope="col" { (parts::time_heading()) } th scope="col" { "Event" } } }
            tbody { @for (event, flow) in payments.iter().take(LARGEST_MAX) { tr data-p=(event.position) {
                td.what { a.event href=(context.trace_link("event", event.id.as_str())) { (forged::payment(declared, flow)) } (forged::chip(context, event)) }
                td.mono.nowrap { (parts::time(event.time)) }
                td { a href=(context.event(event)) { (event.event_type) } }
            } } }
        } } }
        h2 { "Trace an account" }
        (form(None, payments.first().and_then(|(_, flow)| flow.from.as_deref()), None, Way::Forwards))
    })
}

fn form(account: Option<&str>, example: Option<&str>, at: Option<&str>, way: Way) -> Html {
    html! {
        form.within method="get" role="search" aria-label="Accounts" {
            label for="account" { "Account" }
            input #account type="search" name="account" value=[account] spellcheck="false" placeholder=[example];
            select name="way" aria-label="Direction" {
                option value="forwards" selected[way == Way::Forwards] { "where it went" }
                option value="backwards" selected[way == Way::Backwards] { "where it came from" }
            }
            input type="search" name="at" value=[at] inputmode="numeric" pattern="[0-9]*" placeholder="from position" aria-label="Begin at this position";
            button { "Trace" }
        }
    }
}

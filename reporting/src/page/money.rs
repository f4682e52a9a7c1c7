//! `/trace-money`: where the money of an account, or of one event, went or came from.

use std::collections::BTreeMap;

use dacapo_core::Position;
use maud::{Markup, html};

use super::{
    PageContext, PageError, event,
    frame::{Head, Here, page},
    parts,
};
use crate::{
    ask::Ask,
    cast::Cast,
    declared::Declared,
    draw,
    money::{self, Start, Trail, Way},
    words::{count, encoded, grouped},
};

/// What stands for the world outside.
const OUTSIDE: &str = "outside";

/// The page.
pub fn show(context: &mut PageContext<'_>, ask: &Ask) -> Result<Markup, PageError> {
    let Some(declared) = context.declared else {
        return Err(PageError::Missing(
            "it is not declared which events move money; use `dacapo view --money FILE`".to_owned(),
        ));
    };
    let way = if ask.get("way") == Some("backwards") { Way::Backwards } else { Way::Forwards };
    let start = start(context, declared, ask, way)?;
    let body = match &start {
        None => {
            html! { h1 { "Trace money" } (form(None, way)) p.faint { "Enter an account, or open an event that moves money and start there." } }
        }
        Some(start) => {
            let trail = money::follow(context.log, declared, start, way)?;
            found(context, declared, start, way, &trail)
        }
    };
    Ok(page(context, &Head { title: "Trace money", here: Here::Money, filter: "" }, &body))
}

fn start(context: &mut PageContext<'_>, declared: &Declared, ask: &Ask, way: Way) -> Result<Option<Start>, PageError> {
    if let Some(id) = ask.get("event") {
        let event = event::find(context, id)?;
        let flow =
            declared.flow(&event).ok_or_else(|| PageError::Asked("this event does not move money".to_owned()))?;
        let account = match way {
            Way::Forwards => flow.to.or(flow.from),
            Way::Backwards => flow.from.or(flow.to),
        };
        // The event itself is where it begins; what it did to the account is done.
        return Ok(account.map(|account| Start { account, at: event.position, amount: Some(flow.amount) }));
    }
    let Some(account) = ask.get("account").map(str::trim) else { return Ok(None) };
    let at = ask.get("at").and_then(|text| text.parse().ok()).map(Position);
    let at = at.unwrap_or(if way == Way::Forwards { Position::ZERO } else { Position(u64::MAX >> 1) });
    let account = account.strip_prefix(declared.account_key.as_str()).unwrap_or(account);
    Ok(Some(Start { account: account.to_owned(), at, amount: None }))
}

fn form(account: Option<&str>, way: Way) -> Markup {
    html! {
        form.within method="get" role="search" {
            label for="account" { "Account" }
            input #account type="search" name="account" value=[account] spellcheck="false" placeholder="alice-1";
            select name="way" aria-label="Direction" {
                option value="forwards" selected[way == Way::Forwards] { "where it went" }
                option value="backwards" selected[way == Way::Backwards] { "where it came from" }
            }
            button { "Trace" }
        }
    }
}

/// Accounts that are named in the answer; the table has all.
const RESTS_MAX: usize = 4;

/// The answer: where the money is now.
fn rests(declared: &Declared, trail: &Trail) -> Markup {
    let amount = |amount: u64| declared.shown(amount.into());
    let mut parts: Vec<String> = trail
        .rests
        .iter()
        .take(RESTS_MAX)
        .map(|(account, rest)| format!("{} is with {account}", amount(*rest)))
        .collect();
    let others: u64 = trail.rests.iter().skip(RESTS_MAX).map(|(_, rest)| rest).sum();
    if others > 0 {
        parts.push(format!("{} is with {} other accounts", amount(others), trail.rests.len() - RESTS_MAX));
    }
    if trail.left > 0 {
        parts.push(format!("{} left the bank", amount(trail.left)));
    }
    html! { @if !parts.is_empty() { p.answer { strong { (parts.join(", ")) "." } } } }
}

fn found(context: &PageContext<'_>, declared: &Declared, start: &Start, way: Way, trail: &Trail) -> Markup {
    let unit = declared.unit.as_str();
    let mut flows: draw::map::Flows = BTreeMap::new();
    for one in &trail.moves {
        let end = |account: &Option<String>| account.clone().unwrap_or_else(|| OUTSIDE.to_owned());
        *flows.entry((end(&one.flow.from), end(&one.flow.to))).or_default().entry(unit.to_owned()).or_default() +=
            one.flow.amount;
    }
    let amount = |amount: u64| declared.shown(amount.into());
    let cast = Cast::of(flows.keys().flat_map(|(from, to)| [from.as_str(), to.as_str()]));
    let key = |account: &str| declared.key(account).map(|key| context.link(&["key", key.as_str()]));
    let link = |account: &str| if account == OUTSIDE { None } else { key(account) };
    let has_traced = trail.moves.iter().any(|one| one.traced.is_some());
    let account = |account: &Option<String>| {
        html! {
            @match account { Some(name) => { @match key(name) { Some(link) => a.mono href=(link) { (name) }, None => (name) } } None => em { (OUTSIDE) } }
        }
    };
    html! {
        h1 { @if way == Way::Forwards { "Where the money went" } @else { "Where the money came from" } " " span.faint.mono { (start.account) } }
        (form(Some(&start.account), way))
        (rests(declared, trail))
        p {
            @if let Some(traced) = start.amount { (amount(traced)) ", from position " (start.at) ". " }
            (count(trail.moves.len() as u64, "transfer", "transfers")) " between " (count(flows.len() as u64, "pair of accounts", "pairs of accounts")) ". "
            @if has_traced { span.faint { "For each transfer, the table shows how much of it is the traced money at most, assuming that this money leaves each account first." } }
        }
        @let unordered = trail.moves.iter().filter(|one| one.is_ordered == Some(false)).count() as u64;
        @if unordered > 0 { p.alert { (count(unordered, "transfer was", "transfers were")) " ordered by nobody: no request of a customer stands behind " @if unordered == 1 { "it." } @else { "them." } } }
        @if trail.gave_up { p.alert { "There may be more: the search stopped after " (grouped(money::EVENTS_MAX as u64)) " events. Start again at a later account or position." } }
        @if trail.moves.is_empty() { p.empty { "No money " @if way == Way::Forwards { "left this account after that." } @else { "reached this account before that." } } }
        @else {
            div.picture data-zoom tabindex="0" aria-label="Accounts and the money moved between them" { (draw::map::draw(&flows, &cast, &link, &amount)) }
            div.scroll { table {
                thead { tr {
                    th scope="col" .number { "Position" } th scope="col" { "Time" } th scope="col" { "From" } th scope="col" { "To" } th scope="col" .number { "Amount" }
                    @if has_traced { th scope="col" .number { "traced, at most" } } th scope="col" { "Event" }
                } }
                tbody { @for one in &trail.moves { tr data-p=(one.event.position) {
                    td.number.mono { (one.event.position) }
                    td.mono.nowrap { (parts::time(one.event.time)) }
                    td { (account(&one.flow.from)) }
                    td { (account(&one.flow.to)) }
                    td.number.mono { (amount(one.flow.amount)) }
                    @if has_traced { td.number.mono { @if let Some(traced) = one.traced { (amount(traced)) } } }
                    td { @if one.is_ordered == Some(false) { span.chip.bad title="No request of a customer led to this" { "nobody's request" } " " }
                        a.event href=(context.event(&one.event)) { (one.event.event_type) } " "
                        a.small href=(format!("{}?event={}", context.link(&["trace-money"]), encoded(one.event.id.as_str()))) { "trace from here" } }
                } } }
            } }
        }
    }
}

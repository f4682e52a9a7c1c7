//! `/trace-money`: where the money of an account, or of one event, went or came from.

use std::collections::BTreeSet;

use dacapo_core::Position;
use maud::{Markup, html};

use super::{
    PageContext, PageError, event,
    frame::{Head, Here, page},
    parts,
};
use crate::{
    ask::Ask,
    declared::Declared,
    draw,
    money::{self, Move, Start, Trail, Way, Whereabouts},
    symbols::Symbols,
    words::{count, encoded, grouped},
};

/// What stands for the world outside.
const OUTSIDE: &str = "outside";
/// What stands for a recipient that the log does not name.
const UNKNOWN: &str = "unknown";
/// Accounts that are named in the answer; the table has all.
const NAMED_MAX: usize = 4;
/// Newest events among which an account is looked for, as an example.
const EXAMPLES_MAX: usize = 100;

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
            let newest = context.log.newest(EXAMPLES_MAX)?;
            let example = newest.iter().rev().find_map(|event| declared.account(&event.key));
            html! { h1 { "Trace money" } (form(None, example, way)) p.faint { "Enter an account, or open an event that moves money and start there." } }
        }
        Some(start) => {
            let trail = match withdrawal(context, declared, ask)?.filter(|_| way == Way::Forwards) {
                Some(withdrawal) => Trail { moves: vec![withdrawal], gave_up: false },
                None => money::follow(context.log, declared, start, way)?,
            };
            let unordered = money::unordered(context.log, &trail)?;
            found(context, declared, start, way, &trail, &unordered)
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

/// The event to start from, if it takes its money out of the bank: then there is nothing to follow.
fn withdrawal(context: &mut PageContext<'_>, declared: &Declared, ask: &Ask) -> Result<Option<Move>, PageError> {
    let Some(id) = ask.get("event") else { return Ok(None) };
    let event = event::find(context, id)?;
    Ok(declared.flow(&event).filter(|flow| flow.to.is_none()).map(|flow| Move {
        event,
        traced: Some(flow.amount),
        flow,
    }))
}

fn form(account: Option<&str>, example: Option<&str>, way: Way) -> Markup {
    html! {
        form.within method="get" role="search" {
            label for="account" { "Account" }
            input #account type="search" name="account" value=[account] spellcheck="false" placeholder=[example];
            select name="way" aria-label="Direction" {
                option value="forwards" selected[way == Way::Forwards] { "where it went" }
                option value="backwards" selected[way == Way::Backwards] { "where it came from" }
            }
            button { "Trace" }
        }
    }
}

/// Where the money is now, in a sentence.
fn answer(declared: &Declared, start: &Start, whereabouts: &Whereabouts) -> Markup {
    let Whereabouts { accounts, outside, unknown } = whereabouts;
    let (named, others) = accounts.split_at(accounts.len().min(NAMED_MAX));
    let back = |account: &str| if start.amount.is_none() && account == start.account { "back " } else { "" };
    let places = named.iter().map(|(account, rest)| (*rest, format!("is {}with {account}", back(account)))).chain([
        (
            others.iter().map(|(_, rest)| rest).sum(),
            format!("is with {}", count(others.len() as u64, "other account", "other accounts")),
        ),
        (*outside, "left the bank".to_owned()),
        (*unknown, "went to an unknown recipient".to_owned()),
    ]);
    let parts: Vec<String> = places
        .filter(|(amount, _)| *amount > 0)
        .map(|(amount, place)| format!("{} {place}", declared.shown(amount)))
        .collect();
    html! { @if !parts.is_empty() { p.answer { (parts.join(", ")) "." } } }
}

/// Says how much left which account without a request.
fn warning(declared: &Declared, trail: &Trail, unordered: &BTreeSet<Position>) -> Markup {
    let moves = || trail.moves.iter().filter(|one| unordered.contains(&one.event.position));
    let payers: BTreeSet<&String> = moves().filter_map(|one| one.flow.from.as_ref()).collect();
    html! {
        @if !payers.is_empty() { div.alert { @for payer in payers {
            @let amounts = || moves().filter(|one| one.flow.from.as_ref() == Some(payer)).map(|one| i128::from(one.flow.amount));
            div { (declared.shown(amounts().sum())) " left " (payer) " without a request of its owner, in " (count(amounts().count() as u64, "payment", "payments")) "." }
        } } }
    }
}

/// The names of payer and recipient.
fn ends<'a>(declared: &Declared, one: &'a Move) -> [&'a str; 2] {
    let nobody = if declared.flow(&one.event).is_some() { OUTSIDE } else { UNKNOWN };
    [&one.flow.from, &one.flow.to].map(|end| end.as_deref().unwrap_or(nobody))
}

fn found(
    context: &PageContext<'_>,
    declared: &Declared,
    start: &Start,
    way: Way,
    trail: &Trail,
    unordered: &BTreeSet<Position>,
) -> Markup {
    let (mut flows, mut names) = (draw::map::Flows::new(), Vec::new());
    for one in &trail.moves {
        let [from, to] = ends(declared, one);
        let sum = flows
            .entry((from.to_owned(), to.to_owned()))
            .or_default()
            .entry(format!("from {from} to {to}"))
            .or_default();
        *sum = sum.saturating_add(one.traced.unwrap_or(one.flow.amount));
        for name in [from, to] {
            if !names.contains(&name) {
                names.push(name);
            }
        }
    }
    // Money flows downwards, to where the search ends or began.
    names.sort_by_key(|name| if way == Way::Forwards { *name == OUTSIDE } else { *name == start.account });
    let amount = |amount: u64| declared.shown(amount.into());
    let symbols = Symbols::of(names.iter().copied());
    let link = |account: &str| {
        let key = declared.key(account).filter(|_| ![OUTSIDE, UNKNOWN].contains(&account))?;
        Some(context.link(&["key", key.as_str()]))
    };
    let is_traced = way == Way::Forwards;
    html! {
        h1 { @if is_traced { "Where the money went" } @else { "Where the money came from" } " " span.faint.mono { (start.account) } }
        @if is_traced { (answer(declared, start, &Whereabouts::of(declared, start, trail))) }
        @if trail.gave_up { p.alert { "There may be more: the search stopped after " (grouped(money::EVENTS_MAX as u64)) " events at most. Start again at a later account or position." } }
        (warning(declared, trail, unordered))
        (form(Some(&start.account), None, way))
        p {
            @if let Some(traced) = start.amount { (amount(traced)) ", from position " (start.at) ". " }
            @else if is_traced { "All that left this account. " }
            (count(trail.moves.len() as u64, "transfer", "transfers")) " between " (count(flows.len() as u64, "pair of accounts", "pairs of accounts")) ". "
            @if is_traced { span.faint { "Where an account also holds other money, the traced money is taken to leave first." } }
        }
        @if trail.moves.is_empty() { p.empty { "No money " @if is_traced { "left this account after that." } @else { "reached this account before that." } } }
        @else {
            div.picture data-zoom tabindex="0" aria-label="Accounts and the money moved between them" { (draw::map::of_money(&flows, &names, &symbols, &link, &amount)) }
            div.scroll { table {
                thead { tr {
                    th scope="col" { "What happened" } @if is_traced { th scope="col" .number { "traced, at most" } }
                    th scope="col" .number { "Position" } th scope="col" { (parts::time_heading()) } th scope="col" { "Event" }
                } }
                tbody { @for one in &trail.moves { tr data-p=(one.event.position) {
                    td.what {
                        (amount(one.flow.amount))
                        @for (word, name) in [" from ", " to "].into_iter().zip(ends(declared, one)) {
                            (word) @match link(name) { Some(link) => a.mono href=(link) { (name) }, None => em { (name) } }
                        }
                        @if unordered.contains(&one.event.position) { " " span.chip.bad { "no request" } }
                    }
                    @if let Some(traced) = one.traced { td.number.mono { (amount(traced)) } }
                    td.number.mono { (one.event.position) }
                    td.mono.nowrap { (parts::time(one.event.time)) }
                    td.nowrap { a.event href=(context.event(&one.event)) { (one.event.event_type) } " "
                        @if one.flow.to.is_some() { a.small href=(format!("{}?event={}", context.link(&["trace-money"]), encoded(one.event.id.as_str()))) { "trace from here" } } }
                } } }
            } }
        }
    }
}

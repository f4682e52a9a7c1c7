//! `/key/{key}`: the events of a key, the instances that handled them, and its balance if it is an account.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_check::history::waits_among;
use dacapo_core::{Event, Key, Position, Version};
use dacapo_picture::{
    causes,
    frame::figure,
    rails::{self, EventRows, Order, Row},
    words::grouped,
};
use maud::{Html, html};

use super::{
    PageContext, PageError,
    frame::{Head, page},
    held::States,
    rails::{Annotator, Handlers, with_refusals},
    violations::Violations,
    workflows::one::id_link,
};
use crate::{ask::Ask, code::Services, filter::Field, progress::Obstacles};

/// The number of rows on a page.
const ROWS: usize = 200;
/// A balance is computed from at most this many events. For a longer key it is not shown, and the page says so.
const FOLDED_MAX: u64 = 20_000;

/// The page of a key, with its states in these services.
pub(crate) fn show(context: &mut PageContext<'_>, code: &Services, name: &str, ask: &Ask) -> Result<Html, PageError> {
    let missing = || PageError::Missing(format!("there is no key {name:?} in this log"));
    let key = Key::new(name.to_owned()).map_err(|_| missing())?;
    let after = Version(ask.get("after").and_then(|text| text.parse().ok()).unwrap_or(0));
    let (events, head) = context.log.key(&key, after, ROWS)?;
    if head == Version::ZERO {
        return Err(missing());
    }
    let violations = Violations::find(context, &events, Some(&key))?;
    let balances = balances(context, &key, head, after, events.len())?;
    let positions: Vec<_> = events.iter().map(|event| event.position).collect();
    let states = States::of(context, code, &key, &positions, ask)?;
    let last = events.last().map_or(after, |event| event.version);
    let money = context.money();
    let shown = |amount: i128| money.map_or_default(|declared| declared.shown(amount));
    let beside = |event: &Event| {
        html! {
            span.mono title="version" { "@" (event.version) }
            @if let Some(balance) = balances.as_ref().and_then(|balances| balances.get(&event.version)) {
                @if let Some(change) = money.and_then(|declared| declared.change(event)) { span.mono { @if change > 0 { "+" } (shown(change)) } }
                span.chip.bad[*balance < 0] { "balance " (shown(*balance)) }
            }
            (states.changes(event.position))
        }
    };
    let rows = rows(context, &key, &events, head, &violations, &beside)?;
    let body = html! {
        p.crumbs { "Key" }
        h1.mono { (key) }
        (violations.banner(context))
        dl.figures {
            (figure("Versions", &grouped(head.0)))
            @if let Some(balance) = balances.as_ref().and_then(|balances| balances.get(&head)) {
                (figure("Balance", &shown(*balance)))
            }
        }
        p.actions {
            a.button href=(id_link(context, name)) { "What became of it" }
            a.button href=(context.table_of(Field::Key, name)) { "Show in the table" }
            @if let Some(account) = context.money().and_then(|declared| declared.account(&key)) {
                a.button href=(context.trace_link("account", account)) { "Trace the money" }
            }
        }
        @if balances.is_none() && context.money().is_some_and(|declared| declared.account(&key).is_some()) {
            p.faint { "The balance is not shown, since the key has more than " (grouped(FOLDED_MAX)) " events." }
        }
        (states.section(context, ask))
        section #history aria-label="Its events" { (rails::list(&rows, Order::Log)) }
        nav.pages aria-label="Pages of the history" {
            @if after > Version::ZERO { a rel="first" href=(context.link(&["key", name])) { "First" } } @else { span { "First" } }
            @if last < head { a rel="next" href=(format!("{}?after={last}", context.link(&["key", name]))) { "Later" } } @else { span { "Later" } }
            @if head.0 > ROWS as u64 { a rel="last" href=(format!("{}?after={}", context.link(&["key", name]), head.0 - ROWS as u64)) { "Latest" } }
        }
    };
    Ok(page(context, &Head::below(name), &body))
}

/// The balance after each version that is shown, and at the head. `None` if the key is no account, or is too long.
fn balances(
    context: &mut PageContext<'_>,
    key: &Key,
    head: Version,
    after: Version,
    shown: usize,
) -> Result<Option<BTreeMap<Version, i128>>, PageError> {
    let Some(declared) = context.money().filter(|declared| declared.account(key).is_some()) else { return Ok(None) };
    let wanted = after.0 + shown as u64;
    if head.0 > FOLDED_MAX {
        return Ok(None);
    }
    let (mut balance, mut at, mut balances) = (0_i128, Version::ZERO, BTreeMap::new());
    loop {
        let (events, _) = context.log.key(key, at, 1_000)?;
        for event in &events {
            balance += declared.change(event).unwrap_or_default();
            balances.insert(event.version, balance);
        }
        match events.last() {
            Some(last) => at = last.version,
            None => break,
        }
    }
    balances.retain(|version, _| (after.0 < version.0 && version.0 <= wanted) || *version == head);
    Ok(Some(balances))
}

/// Returns a row for each event and each refused request between them. `beside` renders the key's state after an event.
fn rows(
    context: &mut PageContext<'_>,
    key: &Key,
    events: &[Arc<Event>],
    head: Version,
    violations: &Violations,
    beside: &dyn Fn(&Event) -> Html,
) -> Result<Vec<Row>, PageError> {
    let (Some(first), Some(last)) = (events.first(), events.last()) else { return Ok(Vec::new()) };
    let outcomes = &context.log.outcomes(events, &context.standing)?;
    let obstacles = Obstacles::among(context.log.store(), &context.standing, events)?;
    let waits = &waits_among(context.log.store(), &context.standing, events, &obstacles)?;
    let mut all = with_refusals(context, key.as_str(), events)?;
    // Refusals outside this page's events are kept only at the ends of the key: on its first page and on its last.
    let from = if first.version.0 == 1 { Position::ZERO } else { first.position };
    let is_last_page = last.version == head;
    all.retain(|event| from <= event.position && (is_last_page || event.position <= last.position));
    let annotator =
        Annotator { context, subject: key.as_str(), outcomes, problems: &violations.0, waits, handlers: Handlers::All };
    let (causes, time_of) = (causes::among(&all), |event: &Event| event.time);
    let event_rows = EventRows::new(&all, &causes, context.declared, &time_of);
    let (mut rows, mut awaited) = (Vec::new(), Vec::new());
    for (index, event) in all.iter().enumerate() {
        let cause = causes[index].filter(|cause| *cause < index);
        let mut notes = annotator.notes(event, cause.is_none());
        notes.by = html! { @if event.key == *key { (beside(event)) } (notes.by) };
        rows.push(event_rows.row(index, cause, &notes));
        awaited.extend(annotator.awaited_rows(event, index, rows[index].colour));
    }
    rows.append(&mut awaited);
    Ok(rows)
}

//! `/key/{key}`: the events of a key, the instances that handled them, and its balance if it is an account.

use std::collections::BTreeMap;

use dacapo_core::{Key, Version};
use maud::{Markup, html};

use super::{
    PageContext, PageError,
    frame::{Head, page},
    held::States,
    parts,
    violations::Violations,
    workflows::one::id_link,
};
use crate::{ask::Ask, code::Services, outcomes::State, words::grouped};

/// Rows of a page.
const ROWS: usize = 200;
/// Events that are folded for a balance; beyond it no balance is shown, and the page says so.
const FOLDED_MAX: u64 = 20_000;

/// The page.
pub fn show(context: &mut PageContext<'_>, name: &str, ask: &Ask) -> Result<Markup, PageError> {
    with_states(context, &Services::new(), name, ask)
}

/// The same with what the key held in these services.
pub(crate) fn with_states(
    context: &mut PageContext<'_>,
    code: &Services,
    name: &str,
    ask: &Ask,
) -> Result<Markup, PageError> {
    let missing = || PageError::Missing(format!("there is no key {name:?} in this log"));
    let key = Key::new(name.to_owned()).map_err(|_| missing())?;
    let after = Version(ask.get("after").and_then(|text| text.parse().ok()).unwrap_or(0));
    let (events, head) = context.log.key(&key, after, ROWS)?;
    if head == Version::ZERO {
        return Err(missing());
    }
    let standing = context.standing.clone();
    let outcomes = context.log.outcomes(&events, &standing)?;
    let violations = Violations::of(context, &events, Some(&key))?;
    let balances = balances(context, &key, head, after, events.len())?;
    let positions: Vec<_> = events.iter().map(|event| event.position).collect();
    let states = States::of(context, code, &key, &positions, ask)?;
    let services: Vec<String> = standing
        .services
        .iter()
        .filter(|service| {
            let handled = |handling: &crate::outcomes::Handling| handling.service == service.name;
            events.iter().any(|event| outcomes.of(event.position).iter().any(handled))
        })
        .map(|service| service.name.to_string())
        .collect();
    let last = events.last().map_or(after, |event| event.version);
    let shown = |amount: i128| context.money().map(|declared| declared.shown(amount)).unwrap_or_default();
    let body = html! {
        p.crumbs { "Key" }
        h1.mono { (key) }
        (violations.banner(context))
        dl.figures {
            (parts::figure("Versions", &grouped(head.0)))
            @if let Some(balance) = balances.as_ref().and_then(|balances| balances.get(&head)) {
                (parts::figure("Balance", &shown(*balance)))
            }
            @for service in &services {
                @if let Some(owner) = owner(&events, &outcomes, service) { (parts::figure(&format!("Owner in {service}"), &owner)) }
            }
        }
        p.actions {
            a.button href=(id_link(context, name)) { "What became of it" }
            a.button href=(context.table(&format!("key:\"{key}\""))) { "Show in the table" }
            @if let Some(account) = context.money().and_then(|declared| declared.account(&key)) {
                a.button href=(context.trace("account", account)) { "Trace the money" }
            }
        }
        @if balances.is_none() && context.money().is_some_and(|declared| declared.account(&key).is_some()) {
            p.faint { "The balance is not shown, since the key has more than " (grouped(FOLDED_MAX)) " events." }
        }
        (states.section(context, ask))
        div.scroll { table {
            thead { tr {
                th scope="col" { "What happened" } (states.headings()) th scope="col" .number { "Version" } th scope="col" .number { "Position" } th scope="col" { (parts::time_heading()) }
                @if balances.is_some() { th scope="col" .number { "Change" } th scope="col" .number { "Balance" } }
                th scope="col" { "Correlation" }
                @for service in &services { th scope="col" { (parts::service(context, service)) } }
            } }
            tbody { @for event in &events { tr data-p=(event.position) {
                td.what { (parts::happened(context, event)) (violations.chips(event)) (parts::conflicts(outcomes.conflicts(event.position))) }
                (states.cells(event.position))
                td.number.mono { (event.version) }
                td.number.mono { (event.position) }
                td.mono.nowrap { (parts::time(event.time)) }
                @if let Some(balances) = &balances {
                    td.number.mono { @if let Some(change) = context.money().and_then(|declared| declared.change(event)) { @if change > 0 { "+" } (shown(change)) } }
                    @let balance = balances.get(&event.version).copied().unwrap_or_default();
                    td .number .mono .bad[balance < 0] { (shown(balance)) }
                }
                td.nowrap { (parts::correlation(context, &event.correlation)) }
                @for service in &services { td.nowrap { (by_whom(outcomes.of(event.position), service)) } }
            } } }
        } }
        nav.pages aria-label="Pages of the history" {
            @if after > Version::ZERO { a rel="first" href=(context.link(&["key", name])) { "First" } } @else { span { "First" } }
            @if last < head { a rel="next" href=(format!("{}?after={last}", context.link(&["key", name]))) { "Later" } } @else { span { "Later" } }
            @if head.0 > ROWS as u64 { a rel="last" href=(format!("{}?after={}", context.link(&["key", name]), head.0 - ROWS as u64)) { "Latest" } }
        }
    };
    Ok(page(context, &Head::below(name), &body))
}

/// The balance after each version that is shown, folded from the beginning.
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

/// Who completed the last event of those shown.
fn owner(
    events: &[std::sync::Arc<dacapo_core::Event>],
    outcomes: &crate::outcomes::Outcomes,
    service: &str,
) -> Option<String> {
    let completed = |event: &std::sync::Arc<dacapo_core::Event>| {
        outcomes.of(event.position).iter().find(|handling| handling.service.as_str() == service).and_then(|handling| {
            match &handling.state {
                State::Completed { instance: Some(instance), epoch, .. } => Some(format!("{instance}, epoch {epoch}")),
                _ => None,
            }
        })
    };
    events.iter().rev().find_map(completed)
}

fn by_whom(handlings: &[crate::outcomes::Handling], service: &str) -> Markup {
    let found = handlings.iter().find(|handling| handling.service.as_str() == service);
    html! {
        @if let Some(handling) = found {
            @match &handling.state {
                State::Completed { instance, epoch, attempt, at, .. } => {
                    span.mono title={ "completed at " (crate::calendar::show(*at)) ", epoch " (epoch) ", attempt " (attempt) } {
                        @if let Some(instance) = instance { (instance) } span.faint { " e" (epoch) }
                    }
                    @if *attempt > 1 { " " span.chip.warn { "×" (attempt) } }
                }
                other => { @let (class, words) = parts::chip(other); span .chip .(class) { (words) } }
            }
        }
    }
}

//! `/correlations`: the correlations of the log, newest first.

use std::collections::BTreeSet;

use dacapo_picture::words::{grouped, span};
use maud::{Html, html};

use super::{
    PageContext, PageError,
    correlation::has_moved_money,
    events::position,
    frame::{self, Head, Here},
    parts, state,
    summary::summary,
    violations::{self, Violations},
};
use crate::{
    ask::Ask,
    correlations::{ListKind, Summary, list},
    progress::{Progress, beginning},
};

struct Tab {
    which: ListKind,
    /// Its value of `?show=`.
    parameter: &'static str,
    name: &'static str,
    explanation: &'static str,
    if_empty: &'static str,
}

const TABS: [Tab; 3] = [
    Tab {
        which: ListKind::All,
        parameter: "all",
        name: "All",
        explanation: "A correlation is a request or an event with all that it has caused. Open one to see what caused what.",
        if_empty: "Nothing has been published yet.",
    },
    Tab {
        which: ListKind::Failed,
        parameter: "failed",
        name: "Failed",
        explanation: "One of their events breaks a rule, a handler fails, an event was skipped, or a timer could not fire.",
        if_empty: "No correlation has failed.",
    },
    Tab {
        which: ListKind::Unfinished,
        parameter: "unfinished",
        name: "Unfinished",
        explanation: "They wait for a service, a call or a timer.",
        if_empty: "Nothing waits.",
    },
];

/// The page.
pub(crate) fn show(context: &mut PageContext<'_>, ask: &Ask) -> Result<Html, PageError> {
    let asked = ask.get("show").unwrap_or("all");
    let unknown = || PageError::Asked(format!("there is no list {asked:?}; use all, failed or unfinished"));
    let tab = TABS.iter().find(|tab| tab.parameter == asked).ok_or_else(unknown)?;
    let before = position(ask, "before")?;
    violations::refresh(context.log);
    let breaking =
        if tab.which == ListKind::Failed { violations::all_positions(context.log)? } else { BTreeSet::new() };
    let listing = list(context.log, &context.standing, tab.which, before, breaking)?;
    let link = |tab: &Tab| format!("{}?show={}", context.link(&["correlations"]), tab.parameter);
    let body = html! {
        h1 { "Correlations" }
        nav.tabs aria-label="Lists" {
            @for (number, one) in (1..).zip(&TABS) {
                a href=(link(one)) aria-current=[(one.which == tab.which).then_some("page")] data-key=(number) { (one.name) }
            }
        }
        p.faint { (tab.explanation) }
        @if listing.is_partial {
            p.alert { "More events wait than this list reads. " a href=(context.link(&["overview"])) { "The overview" } " counts them." }
        }
        @if !listing.rows.is_empty() { (table(context, &listing.rows)?) }
        @else if listing.older.is_some() { p.empty { "None is in this part of the log. Continue with “Older”." } }
        @else if before.is_some() { p.empty { "There are no older ones." } }
        @else { p.empty { (tab.if_empty) } }
        nav.pages aria-label="Pages of the list" {
            @if before.is_some() { a href=(link(tab)) rel="first" { "Newest" } } @else { span { "Newest" } }
            @match listing.older {
                Some(older) => a href={ (link(tab)) "&before=" (older) } rel="next" { "Older" },
                None => span { "Older" },
            }
        }
    };
    Ok(frame::page(context, &Head::at(Here::Correlations, "Correlations"), &body))
}

fn table(context: &PageContext<'_>, rows: &[Summary]) -> Result<Html, PageError> {
    Ok(html! { div.scroll { table.correlations.stacked {
        thead { tr {
            th scope="col" { "Key" } th scope="col" { "Began with" } th scope="col" { "Ended with, or waits for" }
            th scope="col" { "Since (" span.zone { "UTC" } ")" }
            th scope="col" .number { "Events" } th scope="col" .number { "Duration" }
            th scope="col" { "Begun by" } th scope="col" { "Correlation" }
        } }
        tbody { @for one in rows { (row(context, one, Violations::in_log(context.log, &one.events, None)?.worst_label())) } }
    } } })
}

/// `verdict` is "violated" or "stuck".
fn row(context: &PageContext<'_>, correlation: &Summary, verdict: Option<&str>) -> Html {
    let Summary { events, has_more, obstacle, progress } = correlation;
    let (first, last) = (beginning(events), &events[events.len() - 1]);
    let title = context.declared.and_then(|declared| events.iter().find_map(|event| declared.title(event)));
    let graph = context.link(&["correlation", first.correlation.as_str()]);
    let at_least = if *has_more { "≥ " } else { "" };
    let since = obstacle.as_ref().map_or(last.time, |obstacle| obstacle.event.time);
    html! { tr data-correlation=(first.correlation) {
        td.nowrap { (parts::key(context, &first.key)) }
        td.what {
            @match title {
                Some(title) => {
                    a.event href=(graph) { bdi { (title) } }
                    @if !has_more && !has_moved_money(context, events) { " " span.chip.warn { "no money has moved" } }
                }
                None => { a.event href=(graph) { (first.event_type) } " " bdi.data { (summary(context.declared, first)) } }
            }
            (super::forged::chip(context, first))
        }
        td.state {
            @if let Some(verdict) = verdict { span.chip.bad { (verdict) } " " }
            @if verdict.is_none() || *progress != Progress::Completed { (state::chip(*progress)) " " }
            @match obstacle { Some(obstacle) => (state::obstacle(obstacle)), None => (state::ending(events)) }
        }
        td.mono.nowrap data-label="since" { (parts::time(since)) }
        td.number.mono data-label="events" { (at_least) (grouped(events.len() as u64)) }
        td.number.mono data-label="took" { (span(last.time.0.saturating_sub(events[0].time.0))) }
        td.nowrap { (parts::service(context, first.source.as_str())) }
        td.nowrap { (parts::correlation(context, &first.correlation)) }
    } }
}

//! `/events`: the events of the log, with a filter.

use dacapo_core::Position;
use maud::{Markup, html};

use super::{
    PageContext, PageError,
    frame::{Head, Here, page},
    parts,
};
use crate::{
    ask::Ask,
    filter::Filter,
    log::{Anchor, Found, LogError},
    words::{count, encoded, grouped},
};

/// Rows of a page.
const ROWS: usize = 60;

/// The page.
pub fn show(context: &mut PageContext<'_>, ask: &Ask) -> Result<Markup, PageError> {
    let text = ask.get("q").unwrap_or_default();
    let anchor = anchor(ask)?;
    let found = match Filter::parse(&[text])
        .map_err(LogError::Filter)
        .and_then(|filter| context.log.page(&filter, anchor, ROWS))
    {
        Ok(found) => found,
        Err(LogError::Filter(error)) => return Ok(refused(context, text, &error.to_string())),
        Err(error) => return Err(error.into()),
    };
    let link = |anchor: &str| format!("{}?q={}{anchor}", context.link(&["events"]), encoded(text));
    let pages = html! {
        nav.pages aria-label="Pages of the table" {
            @if anchor != Anchor::Newest { a href=(link("")) rel="first" { "Newest" } } @else { span { "Newest" } }
            @match found.newer { Some(position) => a href=(link(&format!("&after={position}"))) rel="prev" { "Newer" }, None => span { "Newer" } }
            @match found.older { Some(position) => a href=(link(&format!("&before={position}"))) rel="next" { "Older" }, None => span { "Older" } }
            @if anchor != Anchor::Oldest { a href=(link("&at=oldest")) rel="last" { "Oldest" } } @else { span { "Oldest" } }
        }
    };
    let is_live = context.live && anchor == Anchor::Newest;
    let body = html! {
        h1 { "Events" @if is_live { " " span.live data-live data-after=(found.end) data-q=(text) hidden { "live" } } }
        (said(&found, text, &link))
        @if found.events.is_empty() && !found.gave_up {
            p.empty { @if text.is_empty() { "The log is empty." } @else { "No event matches the filter." } }
        } @else { (parts::rows(context, &found.events, &found.fares, None)) }
        (pages)
    };
    Ok(page(context, &Head { title: "Events", here: Here::Events, filter: text }, &body))
}

/// Where the address says that the page begins.
fn anchor(ask: &Ask) -> Result<Anchor, PageError> {
    let position = |name: &str| {
        let number = |text: &str| {
            text.parse()
                .map(Position)
                .map_err(|_| PageError::Asked(format!("{text:?} is not a position; use a number")))
        };
        ask.get(name).map(number).transpose()
    };
    Ok(match (position("before")?, position("after")?, ask.get("at")) {
        (Some(before), ..) => Anchor::Before(before),
        (_, Some(after), _) => Anchor::After(after),
        (_, _, Some("oldest")) => Anchor::Oldest,
        _ => Anchor::Newest,
    })
}

fn said(found: &Found, text: &str, link: &dyn Fn(&str) -> String) -> Markup {
    // The script goes on from here until the page is full.
    let next = found.older.filter(|_| found.gave_up).map(|older| link(&format!("&before={older}")));
    html! {
        p.faint #searched data-looked=(found.looked_at) data-end=(found.end) data-rows=(ROWS) data-next=[next] {
            @if text.is_empty() { (count(found.end.0, "event", "events")) " in the log." }
            @else {
                (count(found.events.len() as u64, "event", "events")) " on this page; "
                (grouped(found.looked_at as u64)) " of " (grouped(found.end.0)) " were searched."
            }
            @if found.gave_up { " " strong { "There may be more: " } "continue with “" @if found.older.is_some() { "Older" } @else { "Newer" } "”." }
        }
    }
}

fn refused(context: &PageContext<'_>, text: &str, why: &str) -> Markup {
    let body = html! {
        h1 { "Events" }
        p.alert role="alert" { (why) }
        p { a href=(context.link(&["events"])) { "All events" } " · " a href="/help" { "Help on filters" } }
    };
    page(context, &Head { title: "Events", here: Here::Events, filter: text }, &body)
}

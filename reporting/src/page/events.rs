//! `/events`: the events of the log, with a filter.

use dacapo_core::{Position, WallTime, limits::PAGE_EVENTS_MAX, uri::encoded};
use dacapo_picture::words::{count, grouped};
use maud::{Html, html};

use super::{
    PageContext, PageError, event_table,
    frame::{Head, Here, page},
    violations::Violations,
};
use crate::{
    ask::Ask,
    export::lines,
    filter::Filter,
    log::{Anchor, Found, LogError},
    site::{Kind, Reply},
};

/// The number of rows on a page.
const ROWS: usize = 60;

/// The page.
pub fn show(context: &mut PageContext<'_>, ask: &Ask) -> Result<Html, PageError> {
    let text = ask.get("q").unwrap_or_default();
    let anchor = anchor(ask)?;
    // The script asks for as many rows as its page still lacks.
    let rows = ask.get("rows").and_then(|text| text.parse().ok()).unwrap_or(ROWS).clamp(1, ROWS);
    let (found, filter) =
        match context.filter(text).and_then(|filter| Ok((context.log.page(&filter, anchor, rows)?, filter))) {
            Ok(found) => found,
            Err(LogError::Filter(error)) => return Ok(error_page(context, text, &error.to_string())),
            Err(error) => return Err(error.into()),
        };
    if let Some(beyond) = context.log.beyond_end(&filter)? {
        return Ok(error_page(context, text, &beyond.to_string()));
    }
    let link = |anchor: &str| format!("{}?q={}{anchor}", context.link(&["events"]), encoded(text));
    let pages = html! {
        nav.pages aria-label="Pages of the table" {
            @if anchor != Anchor::Newest { a href=(link("")) rel="first" { "Newest" } } @else { span { "Newest" } }
            @match found.newer { Some(position) => a href=(link(&format!("&after={position}"))) rel="prev" { "Newer" }, None => span { "Newer" } }
            @match found.older { Some(position) => a href=(link(&format!("&before={position}"))) rel="next" { "Older" }, None => span { "Older" } }
            @if anchor != Anchor::Oldest { a href=(link("&at=oldest")) rel="last" { "Oldest" } } @else { span { "Oldest" } }
        }
    };
    let violations =
        if text.is_empty() { Violations::default() } else { Violations::find(context, &found.events, None)? };
    let body = html! {
        div.heading {
            h1 { "Events" }
            a.button href=(link("&as=jsonl")) download="events.jsonl" { @if text.is_empty() { "Download all" } @else { "Download all matches" } }
        }
        (violations.banner(context))
        (search_status(&found, text, anchor))
        // A time such as `18:04` depends on the day, so show how the filter was understood.
        @if Filter::parse_at(&[text], WallTime(0)).is_ok_and(|other| other != filter) { p.faint { "Read as " code { (filter) } } }
        @if found.events.is_empty() && !found.gave_up {
            p.empty { @if text.is_empty() { "The log is empty." } @else { "No event matches the filter." } }
        } @else { (event_table::table(context, &found.events, &found.outcomes, None)) }
        (pages)
    };
    Ok(page(context, &Head { title: "Events", here: Here::Events, filter: text }, &body))
}

/// Returns a piece of the file of all matches, the oldest first. The reply names the request for the next piece.
/// That request has the id of the event at which this piece ends, so that it fails if the log is replaced meanwhile.
pub(crate) fn download(context: &mut PageContext<'_>, ask: &Ask) -> Result<Reply, PageError> {
    let filter = context.filter(ask.get("q").unwrap_or_default())?;
    if let Some(beyond) = context.log.beyond_end(&filter)? {
        return Err(PageError::Asked(beyond.to_string()));
    }
    let after = position(ask, "after")?;
    let mut found = context.log.page(&filter, after.map_or(Anchor::Oldest, Anchor::After), PAGE_EVENTS_MAX - 1)?;
    found.events.reverse();
    let rest = found.newer.map(|end| next_piece(context, ask, end)).transpose()?;
    // This comes last, so that it also notices a restore during the reading of this piece.
    if let Some((after, id)) = after.zip(ask.get("after-id"))
        && context.log.at(after)?.is_none_or(|event| event.id.as_str() != id)
    {
        return Err(replaced());
    }
    Ok(Reply { rest, ..Reply::of(Kind::JsonLines, lines::events(&found.events)) })
}

/// Returns the request for the piece of a download that follows position `end`.
fn next_piece(context: &mut PageContext<'_>, ask: &Ask, end: Position) -> Result<Ask, PageError> {
    let last = context.log.at(end)?.ok_or_else(replaced)?;
    let mut rest = ask.clone();
    rest.parameters.retain(|(name, _)| name != "after" && name != "after-id");
    rest.parameters.push(("after".to_owned(), end.to_string()));
    rest.parameters.push(("after-id".to_owned(), last.id.as_str().to_owned()));
    Ok(rest)
}

fn replaced() -> PageError {
    PageError::Missing("the log was replaced during the download, as by a restore; download it again".to_owned())
}

/// Reads from the URL where the page begins.
fn anchor(ask: &Ask) -> Result<Anchor, PageError> {
    Ok(match (position(ask, "before")?, position(ask, "after")?, ask.get("at")) {
        (Some(before), ..) => Anchor::Before(before),
        (_, Some(after), _) => Anchor::After(after),
        (_, _, Some("oldest")) => Anchor::Oldest,
        _ => Anchor::Newest,
    })
}

/// The position that a parameter of the address names.
pub(super) fn position(ask: &Ask, name: &str) -> Result<Option<Position>, PageError> {
    let Some(text) = ask.get(name) else { return Ok(None) };
    let number = text.parse().map_err(|_| PageError::Asked(format!("{text:?} is not a position; use a number")))?;
    Ok(Some(Position(number)))
}

/// Renders how far the search has come. If it stopped early, the script follows the link that `data-goes-on` names.
fn search_status(found: &Found, text: &str, anchor: Anchor) -> Html {
    let end = found.end.0;
    // How many events were searched, and the `rel` and the name of the link that continues the search.
    let (searched, link, name) = match anchor {
        Anchor::Oldest | Anchor::After(_) => (found.newer.map_or(end, |newer| newer.0), "prev", "Newer"),
        Anchor::Newest | Anchor::Before(_) => {
            (found.older.map_or(end, |older| end.saturating_sub(older.0) + 1), "next", "Older")
        }
    };
    html! {
        p.faint #searched role="status" data-rows=(ROWS) data-goes-on=[found.gave_up.then_some(link)] {
            @if text.is_empty() { (count(end, "event", "events")) " in the log." }
            @else {
                span.found { (count(found.events.len() as u64, "event", "events")) } " on this page; "
                (grouped(searched)) " of " (grouped(end)) " were searched."
            }
            @if found.gave_up { " " span.more { strong { "There may be more: " } "continue with “" (name) "”." } }
        }
    }
}

fn error_page(context: &PageContext<'_>, text: &str, reason: &str) -> Html {
    let body = html! {
        h1 { "Events" }
        p.alert role="alert" { (reason) }
        p { a href=(context.link(&["events"])) { "All events" } " · " a href="/help" { "Help on filters" } }
    };
    page(context, &Head { title: "Events", here: Here::Events, filter: text }, &body)
}

//! Limits a page to a span of time: parses the query parameters, renders their form, and says which events were read.

use dacapo_core::{WallTime, duration, store::StoreError, uri::encoded};
use dacapo_picture::{calendar, words::count};
use maud::{Html, html};

use super::{PageContext, PageError, events::position, parts};
use crate::{
    ask::Ask,
    workflows::{Span, WorkflowCounts},
};

/// Values of `?last=`, with their names. They count back from the log's last event, so they also suit a copy.
const PRESETS: [(&str, &str); 3] = [("1h", "Last hour"), ("24h", "Last day"), ("168h", "Last week")];
const TIME_PARAMETERS: [&str; 3] = ["last", "from", "until"];

pub(super) fn parse(context: &mut PageContext<'_>, ask: &Ask) -> Result<Span, PageError> {
    parse_ending_at(ask, last_event_time(context)?)
}

/// Parses the requested span. `last` is the time of the log's last event, from which `?last=` counts back.
pub(super) fn parse_ending_at(ask: &Ask, last: WallTime) -> Result<Span, PageError> {
    let mut from = parse_time(ask, "from")?;
    if let Some(text) = ask.get("last") {
        let invalid = || PageError::Asked(format!("{text:?} is not a duration; write it as 15m or 24h"));
        let length_us = duration::parse(text).ok_or_else(invalid)?.as_micros() as u64;
        from = Some(WallTime(last.0.saturating_sub(length_us)));
    }
    Ok(Span { from, until: parse_time(ask, "until")?, before: position(ask, "before")?, ..Span::default() })
}

/// Returns the URL of `path` for the current span. The parameters in `more` are added, or replace those of the span.
/// An empty value removes its parameter.
pub(super) fn link(context: &PageContext<'_>, ask: &Ask, path: &[&str], more: &[(&str, &str)]) -> String {
    let is_replaced = |name: &str| more.iter().any(|(given, _)| *given == name);
    let kept = TIME_PARAMETERS.into_iter().chain(["before"]).filter(|name| !is_replaced(name));
    let kept = kept.map(|name| (name, ask.get(name).unwrap_or_default()));
    let (mut link, mut separator) = (context.link(path), "?");
    for (name, value) in kept.chain(more.iter().copied()).filter(|(_, value)| !value.is_empty()) {
        link.extend([separator, name, "=", &encoded(value)]);
        separator = "&";
    }
    link
}

/// Renders the form that chooses a span. It is expanded while a span is chosen.
pub(super) fn form(context: &PageContext<'_>, ask: &Ask, page: &str) -> Html {
    let (link, show) = (context.link(&[page]), ask.get("show"));
    let preset_url = |last: &str| {
        let parameters =
            [("last", last), ("from", ""), ("until", ""), ("before", ""), ("show", show.unwrap_or_default())];
        self::link(context, ask, &[page], &parameters)
    };
    html! { details.span open[TIME_PARAMETERS.iter().any(|name| ask.get(name).is_some())] {
        summary { "Choose a span of time" }
        form method="get" action=(link) {
            a.button href=(preset_url("")) { "Any time" }
            @for (last, name) in PRESETS { a.button href=(preset_url(last)) aria-current=[(ask.get("last") == Some(last)).then_some("true")] { (name) } }
            @if let Some(show) = show { input type="hidden" name="show" value=(show); }
            label { "From (UTC) " input type="datetime-local" name="from" value=[ask.get("from")]; }
            label { "Until (UTC) " input type="datetime-local" name="until" value=[ask.get("until")]; }
            button { "Show" }
        }
    } }
}

/// Says which part of the log was read, and links to the older part and the newest part.
pub(super) fn coverage_note(context: &PageContext<'_>, ask: &Ask, path: &[&str], counts: &WorkflowCounts) -> Html {
    let url_before =
        |before: &str| link(context, ask, path, &[("before", before), ("show", ask.get("show").unwrap_or_default())]);
    html! { p.part.dated.cut[counts.part.has_older] {
        (counts.part)
        @if let (Some(first), Some(last)) = (counts.events.first(), counts.events.last()) {
            ", from " (parts::time(first.time)) " to " (parts::time(last.time))
        }
        ". "
        @if counts.begun_earlier > 0 { (count(counts.begun_earlier as u64, "workflow that began earlier is", "workflows that began earlier are")) " not counted. " }
        @if ask.get("before").is_some() { a href=(url_before("")) { "Newest part" } " " }
        @if counts.part.has_older { a href=(url_before(&counts.part.first.to_string())) { "Older part" } }
    } }
}

fn last_event_time(context: &mut PageContext<'_>) -> Result<WallTime, StoreError> {
    Ok(context.log.at(context.standing.end)?.map_or_default(|last| last.time))
}

/// Parses the query parameter `name` as a time. A browser's date field sends no time zone, so the default is UTC.
fn parse_time(ask: &Ask, name: &str) -> Result<Option<WallTime>, PageError> {
    let Some(text) = ask.get(name) else { return Ok(None) };
    let time = calendar::parse(text).or_else(|| calendar::parse(&format!("{text}Z")));
    time.map(Some).ok_or_else(|| PageError::Asked(format!("{text:?} is not a time; write it as 2027-03-01T12:00")))
}

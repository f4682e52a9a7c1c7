//! The span of time of a page: its parameters, its form, and which part of it was read.

use dacapo_core::{WallTime, duration, store::StoreError};
use maud::{Markup, html};

use super::{PageContext, PageError, events::position, parts};
use crate::{
    ask::Ask,
    calendar,
    words::{count, encoded},
    workflows::{Span, WorkflowCounts},
};

/// Values of `?last=`, with their names. They count back from the log's last event, so they also suit a copy.
const PRESETS: [(&str, &str); 3] = [("1h", "Last hour"), ("24h", "Last day"), ("168h", "Last week")];
const TIME_PARAMETERS: [&str; 3] = ["last", "from", "until"];

pub(super) fn asked(context: &mut PageContext<'_>, ask: &Ask) -> Result<Span, PageError> {
    ending_at(ask, last_time(context)?)
}

/// The span that is asked for, in a log whose last event has this time.
pub(super) fn ending_at(ask: &Ask, last: WallTime) -> Result<Span, PageError> {
    let mut from = time(ask, "from")?;
    if let Some(text) = ask.get("last") {
        let wrong = || PageError::Asked(format!("{text:?} is not a duration; write it as 15m or 24h"));
        let length_us = duration::parse(text).ok_or_else(wrong)?.as_micros() as u64;
        from = Some(WallTime(last.0.saturating_sub(length_us)));
    }
    Ok(Span { from, until: time(ask, "until")?, before: position(ask, "before")?, ..Span::default() })
}

/// The address of a page for the same part of the log, with further parameters.
pub(super) fn link(context: &PageContext<'_>, ask: &Ask, path: &[&str], more: &[(&str, &str)]) -> String {
    let kept = TIME_PARAMETERS.into_iter().chain(["before"]).filter(|name| more.iter().all(|(own, _)| own != name));
    let kept = kept.map(|name| (name, ask.get(name).unwrap_or_default()));
    let (mut link, mut separator) = (context.link(path), "?");
    for (name, value) in kept.chain(more.iter().copied()).filter(|(_, value)| !value.is_empty()) {
        link.extend([separator, name, "=", &encoded(value)]);
        separator = "&";
    }
    link
}

/// The form that chooses a span. It is open while one is chosen.
pub(super) fn form(context: &PageContext<'_>, ask: &Ask, page: &str) -> Markup {
    let (link, show) = (context.link(&[page]), ask.get("show"));
    let preset = |last: &str| {
        let parameters =
            [("last", last), ("from", ""), ("until", ""), ("before", ""), ("show", show.unwrap_or_default())];
        self::link(context, ask, &[page], &parameters)
    };
    html! { details.span open[TIME_PARAMETERS.iter().any(|name| ask.get(name).is_some())] {
        summary { "Choose a span of time" }
        form method="get" action=(link) {
            a.button href=(preset("")) { "Any time" }
            @for (last, name) in PRESETS { a.button href=(preset(last)) aria-current=[(ask.get("last") == Some(last)).then_some("true")] { (name) } }
            @if let Some(show) = show { input type="hidden" name="show" value=(show); }
            label { "From (UTC) " input type="datetime-local" name="from" value=[ask.get("from")]; }
            label { "Until (UTC) " input type="datetime-local" name="until" value=[ask.get("until")]; }
            button { "Show" }
        }
    } }
}

/// Says what was read, and leads to the rest.
pub(super) fn read(context: &PageContext<'_>, ask: &Ask, path: &[&str], counts: &WorkflowCounts) -> Markup {
    let to =
        |before: &str| link(context, ask, path, &[("before", before), ("show", ask.get("show").unwrap_or_default())]);
    html! { p.part.dated.cut[counts.part.has_older] {
        (counts.part)
        @if let (Some(first), Some(last)) = (counts.events.first(), counts.events.last()) {
            ", from " (parts::time(first.time)) " to " (parts::time(last.time))
        }
        ". "
        @if counts.begun_earlier > 0 { (count(counts.begun_earlier as u64, "workflow that began earlier is", "workflows that began earlier are")) " not counted. " }
        @if ask.get("before").is_some() { a href=(to("")) { "Newest part" } " " }
        @if counts.part.has_older { a href=(to(&counts.part.first.to_string())) { "Older part" } }
    } }
}

fn last_time(context: &mut PageContext<'_>) -> Result<WallTime, StoreError> {
    Ok(context.log.at(context.standing.end)?.map(|last| last.time).unwrap_or_default())
}

/// A browser's field sends no zone.
fn time(ask: &Ask, name: &str) -> Result<Option<WallTime>, PageError> {
    let Some(text) = ask.get(name) else { return Ok(None) };
    let time = calendar::parse(text).or_else(|| calendar::parse(&format!("{text}Z")));
    time.map(Some).ok_or_else(|| PageError::Asked(format!("{text:?} is not a time; write it as 2027-03-01T12:00")))
}

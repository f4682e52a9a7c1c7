//! Describes what a fork, a join or a move has done to the log.

use std::sync::Arc;

use dacapo_core::{
    Event,
    origin::{FORKED_BY, JOINED_BY, Origin},
    store::{Completion, StoreError},
    streams::MOVED_BY,
};
use dacapo_picture::words::count;
use maud::{Html, html};

use super::{PageContext, parts};

/// Renders where the log came from, or nothing if it began empty.
pub(super) fn card(context: &mut PageContext<'_>) -> Result<Html, StoreError> {
    let event = context.log.ask(&Origin::query())?.events.pop();
    Ok(html! { @if let Some((origin, event)) = event.as_deref().and_then(|event| Some((Origin::of(event)?, event))) {
        div.card.warn { p {
            a href=(context.event(event)) { @if origin.from.len() > 1 { "Joined" } @else { "Forked" } }
            @for (place, parent) in origin.from.iter().enumerate() {
                @if place > 0 { " and " } @else { " from " }
                code title=(parent.head) { (parent.store) } " at position " (parent.head.split(':').next().unwrap_or_default())
            }
            ", " (parts::time(event.time)) "."
            @if origin.passed_over > 0 { " " (count(origin.passed_over, "open delivery was", "open deliveries were")) " passed over." }
            @if origin.holds_timers { " Timers do not fire." }
            @if origin.new_chain { " It has a hash chain of its own." }
        } }
    } })
}

/// Explains why a fork, a join or a move has skipped an event for some services.
pub(super) fn skip_reasons(context: &mut PageContext<'_>, event: &Arc<Event>) -> Result<Html, StoreError> {
    let completions = context.log.completions(std::slice::from_ref(event))?;
    let why = |completion: &Completion| match completion.instance.as_ref()?.as_str() {
        MOVED_BY => Some("the service was done with its former version when it moved"),
        FORKED_BY => Some("it was open when this log was forked"),
        JOINED_BY => Some("it was before the service's beginning in the store that it came from"),
        _ => None,
    };
    Ok(html! { @for completion in &completions { @if let Some(why) = why(completion) {
        p.faint { "Skipped for " (completion.service) ": " (why) "." }
    } } })
}

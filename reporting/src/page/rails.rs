//! Annotates the *rails*, the pictures that list the events of an id, a key or a correlation with one row for each.
//! A row says who wrote and handled its event, what is wrong with the event, and what is still awaited after it.

use std::sync::Arc;

use dacapo_check::{
    Problem,
    history::{Reason, Wait},
};
use dacapo_core::{Event, Position, bookkeeping::REQUEST_ANSWERED};
use dacapo_picture::{
    causes::{Call, step_name},
    rails::{Notes, Row, Shape, Tone},
    words::count,
};
use maud::{Html, html};

use super::{PageContext, PageError, forged, parts, personal, violations::breaking_position};
use crate::outcomes::{Handling, Outcomes, State};

/// Which handlers a row names. Handlers often emit nothing, and those are mostly not worth the space.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Handlers {
    /// Handlers that emitted something or were retried. For the event at this position, all handlers.
    Active(Option<Position>),
    /// All handlers, with their instances.
    All,
}

pub(super) struct Annotator<'a> {
    pub(super) context: &'a PageContext<'a>,
    /// The id or key that the page is about, which rows do not repeat.
    pub(super) subject: &'a str,
    pub(super) outcomes: &'a Outcomes,
    pub(super) problems: &'a [Problem],
    pub(super) waits: &'a [Wait],
    pub(super) handlers: Handlers,
}

impl Annotator<'_> {
    pub(super) fn notes(&self, event: &Event, shows_correlation: bool) -> Notes {
        let (context, mut notes) = (self.context, Notes::default());
        notes.link = Some(context.event(event));
        notes.errors = self.errors(event);
        notes.chips = html! { (personal::chip(event)) (forged::chip(context, event)) (parts::conflicts(self.outcomes.conflicts(event.position))) };
        notes.by = html! {
            (parts::service(context, event.source.as_str()))
            @if event.event_type.as_str() != REQUEST_ANSWERED && event.key.as_str() != self.subject { span { "on " (parts::key(context, &event.key)) } }
            @for handling in self.outcomes.of(event.position) { (self.describe_handling(event, handling)) }
            @if shows_correlation { span { "correlation " (parts::correlation(context, &event.correlation)) } }
        };
        notes
    }

    /// Returns a row for each timer, response or handler that is awaited after `event`. `cause` is the index of the event's row.
    pub(super) fn awaited_rows(&self, event: &Event, cause: usize, colour: usize) -> Vec<Row> {
        let labels = self.waits_at(event).filter_map(|wait| match (&wait.reason, Call::of(event)) {
            // `errors` shows the waits that have failed, and those after which nothing will follow.
            (reason, _) if reason.has_failed() || reason.is_final() => None,
            (Reason::Timer { step }, _) => {
                Some(html! { strong { (step) } " " span.data.dated { "from the timer, at " (parts::time(wait.due?)) } })
            }
            (_, Some(Call { outside, answer, .. })) => {
                Some(html! { strong { (answer.unwrap_or_default()) } " " span.data { "the response of " (outside) } })
            }
            (reason, None) => {
                Some(html! { strong { (reason.service()?) } " " span.data { "has not handled " (event.event_type) } })
            }
        });
        let to_row = |labels| {
            let mut row = awaited_row(&labels);
            row.cause = Some(cause);
            row.colour = colour;
            row
        };
        labels.map(to_row).collect()
    }

    /// What is wrong with an event: the rules that it has broken, and the errors that stop it.
    /// If a handler fails at an earlier event of the same key, this event is said to be "behind" that one.
    pub(super) fn errors(&self, event: &Event) -> Html {
        html! {
            @for problem in self.problems.iter().filter(|it| breaking_position(it) == Some(event.position)) { p.error {
                strong { "Breaks the rule " (problem.invariant) @if problem.id != self.subject { " for " bdi { (problem.id) } } ": " } bdi { (problem.message) }
            } }
            @for Wait { reason, failure, .. } in self.waits_at(event).filter(|it| it.reason.has_failed() || it.reason.is_final()) { p.error {
                strong {
                    @if let Some((failing, _)) = failure.as_ref().filter(|(failing, _)| failing.position != event.position) {
                        "behind " (step_name(failing.event_type.as_str())) ", "
                    }
                    (reason)
                }
                @if let Reason::Parked { error, .. } = reason { ": " bdi { (error) } }
            } }
        }
    }

    fn waits_at(&self, event: &Event) -> impl Iterator<Item = &Wait> {
        self.waits.iter().filter(move |wait| wait.event.position == event.position)
    }

    /// Describes how a service handled `event`. A completion is plain text, since green would suggest that it was correct.
    fn describe_handling(&self, event: &Event, handling: &Handling) -> Html {
        let State::Completed { produced, attempt, instance, .. } = &handling.state else {
            // If the service is awaited, `awaited_rows` or `errors` names it already.
            let has_wait = self.waits_at(event).any(|wait| wait.reason.service() == Some(&handling.service));
            return html! { @if !has_wait { (parts::outcome_chips(std::slice::from_ref(handling))) } };
        };
        let is_selected = self.handlers == Handlers::Active(Some(event.position));
        let names_all = self.handlers == Handlers::All;
        let is_active = !produced.is_empty() || *attempt > 1;
        html! { @if is_active || is_selected || names_all { span {
            "handled by " (handling.service)
            @if let Some(instance) = instance.as_ref().filter(|_| names_all) { " (" (instance) ")" }
            @if *attempt > 1 { " at attempt " (attempt) }
            @if produced.is_empty() && is_selected { ", which emitted nothing" }
        } } }
    }
}

pub(super) fn folded_label(events: usize, is_repeat: bool) -> String {
    let (prefix, one, many) =
        if is_repeat { ("the same repeats for ", "event", "events") } else { ("", "more event", "more events") };
    format!("… {prefix}{}", count(events as u64, one, many))
}

pub(super) fn awaited_row(words: &Html) -> Row {
    Row::new(Some(Shape::Awaited), Tone::Plain, html! { p { span.kind { "Awaited" } " " (words) } })
}

/// Merges the events of an id or a key with the refused requests that name it, ordered by position.
pub(super) fn with_refusals(
    context: &mut PageContext<'_>,
    id: &str,
    events: &[Arc<Event>],
) -> Result<Vec<Arc<Event>>, PageError> {
    let mut all = context.log.refusals(id, events.first().map_or(Position::ZERO, |first| first.position))?;
    all.extend_from_slice(events);
    all.sort_by_key(|event| event.position);
    all.dedup_by_key(|event| event.position);
    Ok(all)
}

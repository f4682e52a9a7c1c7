//! Says what an id waits for, or where it has stopped. The headline uses the same wording as the overview.

use dacapo_check::history::{Reason, Wait};
use dacapo_picture::{causes::Call, words::count};
use maud::{Html, html};

use super::verdict::{Finding, Rank, data, link};
use crate::{
    page::{PageContext, parts},
    site::RunningBus,
};

pub(super) fn finding(context: &PageContext<'_>, id: &str, bus: Option<&dyn RunningBus>, wait: &Wait) -> Finding {
    let (rank, label) = match &wait.reason {
        Reason::Parked { .. } => (Rank::Failed, "Parked"),
        reason if reason.has_failed() => (Rank::Failed, "Failed"),
        // A final reason means that no work is open, so nothing will follow.
        reason if reason.is_final() => (Rank::Failed, "Stopped"),
        Reason::Timer { .. } => (Rank::Timer, "Waiting"),
        _ => (Rank::Pending, "Waiting"),
    };
    let details = html! {
        @if let Reason::Parked { error, .. } = &wait.reason { p.error { bdi { (error) } } }
        p { (describe_wait(context, wait)) }
        @if let Reason::Parked { service, .. } = &wait.reason { (parts::retry(context, service, &wait.event.key, bus)) }
        @if wait.is_of_service() && bus.is_none() && context.live {
            p.faint { "The log does not say whether an instance is connected, or how a call's last attempt ended. For that, start the viewer with " code { "--bus" } " and the address of the bus." }
        }
    };
    Finding { rank, label, headline: html! { (wait.words(id)) }, details }
}

fn describe_wait(context: &PageContext<'_>, wait: &Wait) -> Html {
    let (event, key) = (&*wait.event, parts::key(context, &wait.event.key));
    let due = wait.due.map(|due| html! { span.dated { (parts::time(due)) } });
    html! { @match (&wait.reason, &wait.failure) {
        // A handler fails at the event `failing`, which is the awaited event or an earlier one of its key.
        (reason, Some((failing, failures))) => {
            @if let Some(service) = reason.service() { (parts::service(context, service.as_str())) }
            " has failed " (count(u64::from(*failures), "time", "times")) " at " (link(context, failing)) " on " (key)
            @if matches!(reason, Reason::Failing { .. }) { ", and gets it again" } ". "
            @if failing.position != event.position {
                "That is an earlier event" @if failing.data.as_str() != "null" { " (" (data(context, failing)) ")" }
                ", and " (link(context, event)) " of this id is queued behind it. "
            }
            "It has waited since " (parts::since(context, event.time)) "."
        }
        (Reason::Timer { .. }, _) => {
            strong { (event.source) } " has set it on " (key) ". It is due at " (due.unwrap_or_default()) "."
            @if context.live { " A timer fires only while a bus runs on this log." }
        }
        (reason, _) if reason.has_failed() || reason.is_final() => {
            (link(context, event)) " came at " (parts::since(context, event.time)) ". " (data(context, event))
        }
        // A call or a handler is only slow.
        _ => {
            @if let Some(Call { outside, request, .. }) = Call::of(event) {
                strong { (event.source) } " has asked for " a href=(context.event(event)) { "a call" } " to the external service "
                strong { (outside) } @if !request.is_empty() { ", " code { (request) } } ". It has had no final response since "
            } @else { (link(context, event)) " on " (key) " has waited since " }
            (parts::since(context, event.time)) "."
            @if let Some(due) = due { " The next attempt is due at " (due) "." }
        }
    } }
}

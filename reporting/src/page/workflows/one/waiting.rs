//! What an id waits for, in words: a parked key, a service, a call or a timer.

use dacapo_backends::{
    clock::SystemClock,
    overview::{Overview, ServiceOverview},
};
use dacapo_core::{Event, ServiceName, WallTime, hooks::Clock as _, timer};
use maud::{Markup, html};

use super::{
    Known,
    graph::data,
    verdict::{Finding, Rank, link},
};
use crate::{
    history::{Awaited, Call, History, Wait},
    page::{
        PageContext, parked, parts,
        workflows::elements::{copyable, lasting},
    },
    progress::step_name,
    site::RunningBus,
    words::count,
};

/// What only a running bus knows.
pub(super) struct Live<'a> {
    address: Option<&'a str>,
    overview: Option<Overview>,
}

impl<'a> Live<'a> {
    /// It asks the bus only if a service is awaited. If the bus cannot tell, the page has what the store knows.
    pub(super) fn of(bus: Option<&'a dyn RunningBus>, history: &History) -> Self {
        let is_needed = history.waits.iter().any(|wait| matches!(wait.awaited, Awaited::Service { .. }));
        let overview = bus.filter(|_| is_needed).and_then(|bus| bus.overview().ok());
        Self { address: bus.and_then(RunningBus::address), overview }
    }

    fn service(&self, name: &ServiceName) -> Option<&ServiceOverview> {
        self.overview.as_ref()?.services.iter().find(|service| service.name == *name)
    }
}

pub(super) fn finding(context: &PageContext<'_>, known: &Known<'_>, live: &Live<'_>, wait: &Wait) -> Finding {
    let event = &*wait.event;
    match &wait.awaited {
        Awaited::Repair { service, failing, failures, reason } => {
            let is_own_key = event.key.as_str() == known.id;
            let label = if reason.is_some() { "Parked" } else { "Failing" };
            let headline = html! {
                @if is_own_key { "Its key is " } @else { "Waits behind the key " bdi { (event.key) } ", which is " }
                (label.to_lowercase()) " in " (service)
            };
            let retry = parked::retry(service, &event.key, live.address).filter(|_| reason.is_some() && context.live);
            let details = html! {
                @if let Some(reason) = reason { p.error { bdi { (reason) } } }
                p {
                    (parts::service(context, service.as_str())) " has failed " (count(u64::from(*failures), "time", "times")) " at "
                    (link(context, failing)) " on " (parts::key(context, &event.key))
                    @if reason.is_none() { ", and gets it again" } ". "
                    @if failing.position != event.position {
                        "That is an earlier event" @if failing.data.as_str() != "null" { " (" (data(context, failing)) ")" }
                        ", and " (link(context, event)) " of this id is queued behind it. "
                    }
                    "It has waited since " (since(context, event.time)) "."
                }
                @if let Some(command) = retry { div.remedy { span { "Once the cause is fixed:" } (copyable(&command, "Command")) } }
            };
            Finding { rank: Rank::Failed, label, headline, details }
        }
        Awaited::Nothing => {
            let is_timer = event.event_type.as_str() == timer::FAILED;
            let (label, headline) = if is_timer {
                ("Failed", "A timer has failed")
            } else {
                ("Skipped", "An event was skipped, and is never handled")
            };
            let details = html! { p { (link(context, event)) " " (data(context, event)) } };
            Finding { rank: Rank::Failed, label, headline: html! { (headline) }, details }
        }
        Awaited::Service { service, is_paused } => pending(
            context,
            event,
            Some(service),
            &of_service(context, event, live.service(service), service, *is_paused),
        ),
        Awaited::Courier => {
            pending(context, event, None, &html! { p { "No service has registered to make this call." } })
        }
        Awaited::Timer { event_type, due } => {
            let now = SystemClock::new().now().wall;
            let details = html! { p.dated {
                strong { (event.source) } " has set it" @if event.key.as_str() != known.id { " on " (parts::key(context, &event.key)) }
                ". It is due at " (parts::time(*due))
                @if context.live && *due > now { ", in " (lasting(due.0 - now.0)) "." }
                @else if context.live { ". That has passed; a timer fires only while a bus runs on this log." }
                @else { "." }
            } };
            Finding {
                rank: Rank::Timer,
                label: "Waiting",
                headline: html! { "Waits for the timer of " (event_type) },
                details,
            }
        }
    }
}

/// An event that a service has not ended, or a call without a response.
fn pending(context: &PageContext<'_>, event: &Event, service: Option<&ServiceName>, why: &Markup) -> Finding {
    let call = Call::of(event);
    let headline = html! {
        @if let Some(call) = &call { "Waits for the response of " (call.outside) }
        @else if let Some(service) = service { "Waits for " (service) " to handle " (step_name(event.event_type.as_str())) }
    };
    let details = html! {
        p {
            @if let Some(call) = &call {
                strong { (event.source) } " has asked for " a href=(context.event(event)) { "a call" } " to the external service "
                strong { (call.outside) } @if !call.request.is_empty() { ", " code { (call.request) } } ". It has had no final response since "
            } @else { (link(context, event)) " on " (parts::key(context, &event.key)) " has waited since " }
            (since(context, event.time)) "."
        }
        (why)
    };
    Finding { rank: Rank::Pending, label: "Waiting", headline, details }
}

/// Why a service may not have come to an event.
fn of_service(
    context: &PageContext<'_>,
    event: &Event,
    live: Option<&ServiceOverview>,
    service: &ServiceName,
    is_paused: bool,
) -> Markup {
    let call = live.and_then(|live| live.calls.iter().find(|call| call.key == event.key));
    let has_no_instance = live.is_some_and(|live| live.instances.as_ref().is_some_and(Vec::is_empty));
    html! {
        @if is_paused { p { "An operator has " strong { "paused " (service) } "." } }
        @else if has_no_instance { p { strong { "No instance of " (service) } " is connected." } }
        @if let Some(status) = call.and_then(|call| call.last_status.as_ref()) { p {
            "Its last attempt ended with " strong { bdi { (status) } } "."
            @if let Some(ms) = call.and_then(|call| call.pause_ms).filter(|_| !is_paused) { " The next one is due in " (lasting(ms.saturating_mul(1_000))) "." }
        } }
        @if live.is_none() && !is_paused && context.live {
            p.faint { "The log does not say whether an instance is connected, or how a call's last attempt ended. For that, start the viewer with " code { "--bus" } " and the address of the bus." }
        }
    }
}

/// A time, with its age unless the log is a recorded run's.
fn since(context: &PageContext<'_>, time: WallTime) -> Markup {
    let age_us = SystemClock::new().now().wall.0.saturating_sub(time.0);
    html! { span.dated.nowrap { (parts::time(time)) } @if context.live { " " span.nowrap { "(" (lasting(age_us)) " ago)" } } }
}

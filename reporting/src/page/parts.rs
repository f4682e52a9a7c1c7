//! Elements of several pages: times, services, keys, states of deliveries.

use dacapo_backends::clock::SystemClock;
use dacapo_core::{
    CorrelationId, Event, Key, Position, ServiceName, WallTime, bookkeeping::is_bookkeeping, hooks::Clock as _,
};
use dacapo_picture::words::{lasting, shortened};
use maud::{Html, html};

use super::{PageContext, summary::summary, workflows::elements::copyable};
use crate::{
    outcomes::{Handling, State},
    site::RunningBus,
    symbols,
};

/// The heading of a column of times. The script changes its zone together with that of the times.
pub(crate) fn time_heading() -> Html {
    html! { "Time (" span.zone { "UTC" } ")" }
}

/// An event's type as a link, and a summary of its payload.
pub(super) fn happened(context: &PageContext<'_>, event: &Event) -> Html {
    html! { a.event href=(context.event(event)) { (event.event_type) } (super::personal::chip(event)) (super::forged::chip(context, event)) " " bdi.data { (summary(context.declared, event)) } }
}

/// A time, with its date as a separate element.
pub fn time(time: WallTime) -> Html {
    dacapo_picture::frame::time(time)
}

/// A time, with its age unless the log is a recorded run's.
pub(super) fn since(context: &PageContext<'_>, then: WallTime) -> Html {
    let age_us = SystemClock::new().now().wall.0.saturating_sub(then.0);
    html! { span.dated.nowrap { (time(then)) } @if context.live { " " span.nowrap { "(" (lasting(age_us)) " ago)" } } }
}

/// Renders the command that retries a parked key. A recorded run has no bus, so it gets none.
pub(super) fn retry(context: &PageContext<'_>, service: &ServiceName, key: &Key, bus: Option<&dyn RunningBus>) -> Html {
    let command = retry_command(service, key, bus.and_then(RunningBus::address)).filter(|_| context.live);
    html! { @if let Some(command) = command { div.remedy { span { "Once the cause is fixed:" } (copyable(&command, "Command")) } } }
}

/// Returns `None` if the names cannot be quoted for a shell.
fn retry_command(service: &ServiceName, key: &Key, bus: Option<&str>) -> Option<String> {
    let (mut words, names) = (vec!["dacapo", "retry"], [service.as_str(), key.as_str()]);
    words.extend(bus.into_iter().flat_map(|address| ["--bus", address]));
    // `--` keeps such a name from being read as an option.
    words.extend(names.iter().any(|name| name.starts_with('-')).then_some("--"));
    shlex::try_join(words.into_iter().chain(names)).ok()
}

/// A source or service: its symbol and its name, as a link if it has a page.
pub fn service(context: &PageContext<'_>, name: &str) -> Html {
    let sign = symbols::mark(&context.symbols.symbol(name));
    html! {
        @if context.has_service(name) { a.who href=(context.link(&["service", name])) { (sign) (name) } }
        @else { span.who { (sign) (name) } }
    }
}

/// A key.
pub fn key(context: &PageContext<'_>, key: &Key) -> Html {
    html! { a.mono href=(context.link(&["key", key.as_str()])) title=(key) { (shortened(key.as_str(), 30)) } }
}

/// A correlation, shortened.
pub fn correlation(context: &PageContext<'_>, id: &CorrelationId) -> Html {
    html! {
        a.mono href=(context.link(&["correlation", id.as_str()])) title=(id) { (shortened(id.as_str(), 14)) }
    }
}

/// A button that leads to the workflow of an event. Bookkeeping has none.
pub(super) fn workflow_button(context: &PageContext<'_>, event: &Event) -> Html {
    html! { @if !is_bookkeeping(&event.event_type) {
        a.button href=(context.link(&["workflow", event.id.as_str()])) { "What became of its workflow" }
    } }
}

/// An event by its position.
pub fn position(context: &PageContext<'_>, position: Position) -> Html {
    html! { a.mono href=(context.link(&["at", &position.to_string()])) { (position) } }
}

/// A short label for how each service has handled an event.
pub(crate) fn outcome_chips(handlings: &[Handling]) -> Html {
    html! {
        @for handling in handlings {
            @let (class, text) = chip(&handling.state);
            span .chip .(class) title={ (handling.service) ": " (text) } { (handling.service) " " (text) } " "
        }
    }
}

/// How often an event met a conflict, if it did.
pub(crate) fn conflicts(times: u64) -> Html {
    html! {
        @if times > 0 { " " span.chip.warn title="the state that it depended on had changed" { "conflict ×" (times) } " " }
    }
}

/// The CSS class and the label of a state.
pub(crate) fn chip(state: &State) -> (&'static str, String) {
    match state {
        State::Completed { attempt, .. } if *attempt > 1 => ("warn", format!("completed, attempt {attempt}")),
        State::Completed { .. } => ("good", "completed".to_owned()),
        State::Skipped { .. } => ("warn", "skipped".to_owned()),
        State::Parked { failures, .. } => ("bad", format!("parked, failed {failures}×")),
        State::Behind { .. } => ("warn", "behind a parked event".to_owned()),
        State::Pending { failures: 0 } => ("quiet", "pending".to_owned()),
        State::Pending { failures } => ("warn", format!("pending, failed {failures}×")),
    }
}

/// The item of a legend for a dashed box.
pub(super) fn dashed_box(meaning: &str) -> Html {
    html! { span.line { svg width="26" height="14" aria-hidden="true" { rect.dashed x="1" y="1" width="24" height="12" rx="4" {} } (meaning) } }
}

/// A bar whose length is a share of the largest.
pub fn bar(value: u64, most: u64) -> Html {
    let width = u128::from(value) * 120 / u128::from(most.max(1));
    html! {
        svg.bar width="120" height="8" aria-hidden="true" {
            rect.back width="120" height="8" rx="4" {}
            rect.front width=(width.max(2)) height="8" rx="4" {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_stays_one_argument_and_never_becomes_a_flag() {
        let command = |key, bus| retry_command(&ServiceName::of("mails"), &Key::of(key), bus).unwrap();
        assert_eq!(command("ann", Some("http://bus:1")), "dacapo retry --bus http://bus:1 mails ann");
        assert_eq!(command("--all", None), "dacapo retry -- mails --all");
        assert_eq!(command("a $(b); c", None), "dacapo retry mails 'a $(b); c'");
    }
}

//! Renders the progress of a correlation or a workflow: a coloured chip, what it waits for, and how it ended.

use std::sync::Arc;

use dacapo_core::Event;
use maud::{Html, html};

use super::parts;
use crate::progress::{self, Obstacle, Progress, called, step_name};

pub(super) fn chip(progress: Progress) -> Html {
    let class = match progress {
        Progress::Completed => "good",
        Progress::Unknown => "quiet",
        Progress::Timer | Progress::Call | Progress::Pending => "warn",
        _ => "bad",
    };
    html! { span .chip .(class) { (progress.name()) } }
}

/// Describes what is being waited for. The text is shown after the chip.
pub(super) fn obstacle(obstacle: &Obstacle) -> Html {
    let event_type = obstacle.event.event_type.as_str();
    html! {
        @if let Some((event_type, due)) = obstacle.timer() { strong { (event_type) } ", due " span.dated { (parts::time(due)) } }
        @else if let Some(outside) = called(event_type) { "the response of " strong { (outside) } }
        @else if let Some(service) = &obstacle.service { strong { (event_type) } " in " (service) }
    }
}

/// Names the types of the events with which `events` end.
pub(super) fn ending(events: &[Arc<Event>]) -> Html {
    let ending = progress::ending(events);
    html! {
        @if ending.is_empty() { span.faint { "nothing followed" } }
        @for (index, event) in ending.iter().enumerate() {
            @if index > 0 { ", then " }
            strong { (step_name(event.event_type.as_str())) }
        }
    }
}

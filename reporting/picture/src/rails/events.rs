//! The row of an event. It names requests, timers and calls as users know them, and a click opens its payload.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{
    CorrelationId, Event, Position, WallTime,
    bookkeeping::is_bookkeeping,
    json,
    recorded::Answered,
    timer::{self, Change, SetTimer, TimerId},
};
use maud::{Html, html};

use super::{Row, Shape, Tone};
use crate::{
    causes::{Call, called, is_of_timer, step_name},
    declared::Declared,
    summary::summary,
    words::{clipped, lasting},
};

const NAME_CHARS_MAX: usize = 80;
/// Payloads are cut to this length. The event's own page shows all of it.
const PAYLOAD_CHARS_MAX: usize = 2_000;

/// Builds the rows of some events.
pub struct EventRows<'a> {
    events: &'a [Arc<Event>],
    causes: &'a [Option<usize>],
    declared: Option<&'a Declared>,
    time_of: &'a dyn Fn(&Event) -> WallTime,
    colours: BTreeMap<&'a CorrelationId, usize>,
    /// The cancellations that came after their timers had fired.
    too_late: BTreeSet<Position>,
}

/// What a page adds to the row of an event.
#[derive(Default)]
#[non_exhaustive]
pub struct Notes {
    /// The address of the event's page.
    pub link: Option<String>,
    /// The chips that follow the event's name.
    pub chips: Html,
    /// Who wrote and who handled it.
    pub by: Html,
    /// What is wrong with it.
    pub errors: Html,
}

/// The label of an event's row.
struct Caption {
    shape: Shape,
    /// The words before the name, such as `Timer set`.
    kind: &'static str,
    name: String,
    details: Html,
}

impl<'a> EventRows<'a> {
    /// `events` are in log order, and `causes` is the result of [`crate::causes::among`] for them.
    pub fn new(
        events: &'a [Arc<Event>],
        causes: &'a [Option<usize>],
        declared: Option<&'a Declared>,
        time_of: &'a dyn Fn(&Event) -> WallTime,
    ) -> Self {
        let mut colours = BTreeMap::new();
        for event in events {
            let next = colours.len();
            colours.entry(&event.correlation).or_insert(next);
        }
        Self { events, causes, declared, time_of, colours, too_late: late_cancellations(events) }
    }

    /// The row of the event with this index. `cause` is the row of its nearest cause that is shown.
    pub fn row(&self, index: usize, cause: Option<usize>, notes: &Notes) -> Row {
        let event = &self.events[index];
        let Caption { shape, kind, name, details: rest } = self.caption(index);
        let has_payload = !matches!(event.data.as_str(), "null" | "{}");
        let content = html! {
            div.what {
                @if !kind.is_empty() { span.kind { (kind) } " " }
                a.event href=[&notes.link] { (name) } (notes.chips) " "
                @if has_payload { details.data {
                    summary { @if crate::frame::is_blank(&rest) { "payload" } @else { (rest) } }
                    pre { (clipped(&json::pretty(event.data.as_str()), PAYLOAD_CHARS_MAX)) }
                } }
            }
            div.by { (notes.by) }
            (notes.errors)
        };
        let tone = if crate::frame::is_blank(&notes.errors) { Tone::Plain } else { Tone::Wrong };
        let direct = self.causes[index].map(|cause| &*self.events[cause]);
        Row {
            cause,
            colour: self.colours[&event.correlation],
            times: Some(((self.time_of)(direct.unwrap_or(event)).0, (self.time_of)(event).0)),
            position: Some(event.position),
            because: direct.map(|cause| format!("{} at {}", step_name(cause.event_type.as_str()), cause.position)),
            ..Row::new(Some(shape), tone, content)
        }
    }

    fn caption(&self, index: usize) -> Caption {
        let event = &self.events[index];
        let caption =
            |shape, kind, name: &str, details| Caption { shape, kind, name: clipped(name, NAME_CHARS_MAX), details };
        if let Some(Answered { status, body, request: Some(asked), .. }) = Answered::of(event) {
            if asked.is_timer() {
                return caption(Shape::Timer, "Tick", &asked.route, html! {});
            }
            let is_refused = status >= 400;
            let details = html! {
                "→ " (status) @if is_refused { " " bdi { (clipped(&body, NAME_CHARS_MAX)) } }
                @if let Some(caller) = &asked.caller { ", asked by " bdi { (caller) } }
            };
            let kind = if is_refused { "Refused" } else { "Request" };
            return caption(Shape::Request, kind, &format!("{} {}", asked.method, asked.path()), details);
        }
        if let Some(set) = SetTimer::read(&event.event_type, &event.data) {
            let details = html! { "due in " (lasting(set.due(event.time).0.saturating_sub(event.time.0))) };
            return caption(Shape::Timer, "Timer set", set.event_type.as_str(), details);
        }
        let name = event.event_type.as_str();
        if let Some(change) = Change::of(event).filter(|_| name == timer::CANCELLED) {
            let is_late = self.too_late.contains(&event.position);
            let details = html! { @if is_late { span.chip.warn { "too late: it had fired" } } };
            return caption(Shape::Timer, "Timer cancelled", &change.timer.name, details);
        }
        if let Some(Call { outside, request, .. }) = Call::of(event) {
            return caption(Shape::Call, "Call to", &outside, html! { bdi { (clipped(&request, NAME_CHARS_MAX)) } });
        }
        let data = html! { bdi { (summary(self.declared, event)) } };
        // An event whose cause is a call is the response to it.
        match self.causes[index].and_then(|cause| called(self.events[cause].event_type.as_str())) {
            _ if is_of_timer(event) => caption(Shape::Timer, "Timer fired", name, data),
            _ if is_bookkeeping(&event.event_type) => caption(Shape::Bookkeeping, "", name, data),
            Some(_) => caption(Shape::Call, "Response", name, data),
            None => caption(Shape::Event, "", name, data),
        }
    }
}

fn late_cancellations(events: &[Arc<Event>]) -> BTreeSet<Position> {
    let mut fired: BTreeSet<TimerId> = BTreeSet::new();
    let mut late = BTreeSet::new();
    for event in events {
        let Some(change) = Change::of(event) else { continue };
        if is_of_timer(event) {
            fired.insert(change.timer);
        } else if fired.remove(&change.timer) && event.event_type.as_str() == timer::CANCELLED {
            late.insert(event.position);
        }
    }
    late
}

//! The graph of an id: a row for each event in the order of the log, with rails from causes to effects. What is still
//! awaited stands below them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{
    CorrelationId, Event, Position, WallTime,
    bookkeeping::is_bookkeeping,
    recorded::Answered,
    timer::{self, Change, SetTimer, TimerId},
};
use dacapo_service::invariants::happened;
use maud::{Markup, html};

use super::{Known, verdict::is_of_timer};
use crate::{
    draw::rails::{self, Rail, Shape, Stop},
    history::{Awaited, Call, Line, Wait, outline},
    outcomes::{Handling, Outcomes, State},
    page::{
        PageContext, PageError, forged, parts, personal, summary::summary, violations::breaking_position,
        workflows::elements::lasting,
    },
    progress::{called, step_name},
    words::{clipped, count, day_and_clock, grouped},
};

/// Shared correlations that the note below the graph names.
const SHARED_NAMED_MAX: usize = 3;
const NAME_CHARS_MAX: usize = 80;

const LEGEND: [(Shape, &str); 5] = [
    (Shape::Request, "request"),
    (Shape::Event, "event"),
    (Shape::Timer, "timer"),
    (Shape::Call, "call"),
    (Shape::Awaited, "awaited"),
];

struct Row {
    stop: Stop,
    /// The index of its event.
    index: Option<usize>,
    content: Markup,
}

/// What a row calls its event.
struct Caption {
    shape: Shape,
    /// Stands before the name, such as `Timer set`.
    kind: String,
    name: String,
    rest: Markup,
}

struct Drawing<'a> {
    context: &'a PageContext<'a>,
    known: &'a Known<'a>,
    outcomes: Outcomes,
    /// The cancellations that came after their timers had fired.
    too_late: BTreeSet<Position>,
}

pub(super) fn show(context: &mut PageContext<'_>, known: &Known<'_>) -> Result<Markup, PageError> {
    let history = known.history;
    let problems = known.judgement.iter().flat_map(|judgement| &judgement.problems);
    let waiting = history.waits.iter().map(|wait| wait.event.position);
    let lines = outline(history, &problems.filter_map(breaking_position).chain(waiting).collect());
    let mut shown = Vec::new();
    for line in &lines {
        if let Line::Event { index, .. } = line {
            shown.push(Arc::clone(&history.events[*index]));
        }
    }
    let outcomes = context.log.outcomes(&shown, &context.standing)?;
    let drawing = Drawing { context, known, outcomes, too_late: late_cancellations(&history.events) };
    let mut rows = drawing.rows(&lines);
    drawing.add_awaited(&mut rows);
    let correlations: BTreeSet<&CorrelationId> = history.events.iter().map(|event| &event.correlation).collect();
    Ok(html! { section #history {
        h2 {
            "What happened "
            span.faint.small { (count(history.events.len() as u64, "event", "events")) " of " (count(correlations.len() as u64, "correlation", "correlations")) }
        }
        @if history.is_partial { p.part.cut { "This id may have more events than are shown. The pages of its keys and correlations have all." } }
        (drawing.list(&rows))
        p.legend {
            @for (shape, name) in LEGEND { @if rows.iter().any(|row| row.stop.shape == Some(shape)) { span.line { (rails::sample(shape, false)) (name) } } }
            @if rows.iter().any(|row| row.stop.is_wrong) { span.line { (rails::sample(Shape::Event, true)) "wrong" } }
            span { "A line leads down from a cause to its effects. Times are " span.zone { "UTC" } "." }
        }
        @if !history.shared.is_empty() { p.part {
            "Only this id's part is shown of "
            @for id in history.shared.iter().take(SHARED_NAMED_MAX) { (parts::correlation(context, id)) " " }
            @if history.shared.len() > SHARED_NAMED_MAX { "and of " (grouped((history.shared.len() - SHARED_NAMED_MAX) as u64)) " more " }
            "– a batch, an import or a long correlation."
        } }
    } })
}

/// The id of the row of a wrong event.
pub(super) fn anchor(position: Position) -> String {
    format!("at-{position}")
}

/// What an event says, if it has data.
pub(super) fn data(context: &PageContext<'_>, event: &Event) -> Markup {
    html! { @if event.data.as_str() != "null" { bdi.data { (summary(context.declared, event)) } } }
}

impl Drawing<'_> {
    fn rows(&self, lines: &[Line]) -> Vec<Row> {
        let events = &self.known.history.events;
        let mut colours: BTreeMap<&CorrelationId, usize> = BTreeMap::new();
        let mut rows = Vec::new();
        for line in lines {
            rows.push(match *line {
                Line::Event { index, cause } => {
                    let (event, next_colour) = (&events[index], colours.len());
                    let colour = *colours.entry(&event.correlation).or_insert(next_colour);
                    let (caption, errors) = (self.caption(index), self.errors(event));
                    let stop = Stop { cause, colour, shape: Some(caption.shape), is_wrong: !errors.0.is_empty() };
                    Row { stop, index: Some(index), content: self.content(event, &caption, &errors, cause.is_none()) }
                }
                Line::Fold { first, events: number, is_repeat } => {
                    let stop = Stop { cause: None, colour: 0, shape: None, is_wrong: false };
                    Row { stop, index: None, content: self.fold(first, number, is_repeat) }
                }
            });
        }
        rows
    }

    /// Adds a row for each response, timer and declared step that has not come.
    fn add_awaited(&self, rows: &mut Vec<Row>) {
        let history = self.known.history;
        let row = |cause: Option<usize>, colour: usize, words: Markup| Row {
            stop: Stop { cause, colour, shape: Some(Shape::Awaited), is_wrong: false },
            index: None,
            content: html! { p { span.kind { "Awaited" } " " (words) } },
        };
        for wait in &history.waits {
            let index = history.index_of(wait.event.position);
            if let (Some(words), Some(cause)) = (awaited(wait), rows.iter().position(|row| row.index == index)) {
                rows.push(row(Some(cause), rows[cause].stop.colour, words));
            }
        }
        for ruling in self.known.judgement.iter().flat_map(|judgement| judgement.rulings()) {
            let Some(steps) = ruling.awaited_steps() else { continue };
            rows.push(row(
                None,
                0,
                html! {
                    strong { (steps) } " " span.data { "by the rule " (ruling.declaration.name) }
                    @if ruling.state.is_problem() { " " span.chip.bad { "overdue" } }
                },
            ));
        }
    }

    fn list(&self, rows: &[Row]) -> Markup {
        let history = self.known.history;
        let stops: Vec<Stop> = rows.iter().map(|row| row.stop).collect();
        let began = history.events.iter().map(|event| happened(event)).min().unwrap_or_default();
        let mut former: Option<WallTime> = None;
        html! { ol.history aria-label="Events in the order of the log" {
            @for (row, Rail { picture, is_detached }) in rows.iter().zip(rails::draw(&stops)) {
                @let event = row.index.map(|index| &history.events[index]);
                @let cause = row.index.and_then(|index| history.causes[index]).map(|cause| &history.events[cause]);
                li .wrong[row.stop.is_wrong] .awaited[row.stop.shape == Some(Shape::Awaited)] .folded[row.stop.shape.is_none()]
                    data-p=[event.map(|event| event.position)] data-problem-mark[row.stop.is_wrong]
                    id=[event.filter(|_| row.stop.is_wrong).map(|event| anchor(event.position))] {
                    (picture)
                    div.box {
                        div.says {
                            (row.content)
                            @if let Some(cause) = cause { p class=(if is_detached { "by" } else { "hidden" }) { "because of " (step_name(cause.event_type.as_str())) " at " (cause.position) } }
                        }
                        // The events of one commit have one time, which is told once.
                        @if let Some(time) = event.map(|event| happened(event)).filter(|time| former != Some(*time)) {
                            @let is_new_day = former.replace(time).is_none_or(|former| day_and_clock(former).0 != day_and_clock(time).0);
                            div.when.dated[is_new_day] { (parts::time(time)) " " span { @if time > began { "+" (lasting(time.0 - began.0)) } } }
                        }
                    }
                }
            }
        } }
    }

    fn content(&self, event: &Event, caption: &Caption, errors: &Markup, is_root: bool) -> Markup {
        let context = self.context;
        let is_last_step = self.known.history.steps().next_back().is_some_and(|last| last.position == event.position);
        html! {
            p {
                @if !caption.kind.is_empty() { span.kind { (caption.kind) } " " }
                a.event href=(context.event(event)) { bdi { (caption.name) } } (personal::chip(event)) (forged::chip(context, event)) " " (caption.rest)
            }
            p.by {
                (parts::service(context, event.source.as_str()))
                @if caption.shape != Shape::Request && event.key.as_str() != self.known.id { span { "on " (parts::key(context, &event.key)) } }
                @if errors.0.is_empty() { @for handling in self.outcomes.of(event.position) { (handled(handling, is_last_step)) } }
                @if is_root { span { "correlation " (parts::correlation(context, &event.correlation)) } }
            }
            (errors)
        }
    }

    fn caption(&self, index: usize) -> Caption {
        let history = self.known.history;
        let event = &history.events[index];
        let caption = |shape: Shape, kind: &str, name: &str, rest: Markup| Caption {
            shape,
            kind: kind.to_owned(),
            name: clipped(name, NAME_CHARS_MAX),
            rest,
        };
        let (name, said) = (event.event_type.as_str(), data(self.context, event));
        if let Some(Answered { status, request: Some(asked), .. }) = Answered::of(event) {
            if asked.is_timer() {
                return caption(Shape::Timer, "Tick", &asked.route, html! {});
            }
            let rest = html! { span.data { "→ " (status) @if let Some(caller) = &asked.caller { ", asked by " bdi { (caller) } } } };
            return caption(Shape::Request, "Request", &format!("{} {}", asked.method, asked.path()), rest);
        }
        if let Some(set) = SetTimer::read(&event.event_type, &event.data) {
            let rest = html! { span.data { "due in " (lasting(set.due(event.time).0.saturating_sub(event.time.0))) } };
            return caption(Shape::Timer, "Timer set", set.event_type.as_str(), rest);
        }
        if let Some(change) = Change::of(event).filter(|_| name == timer::CANCELLED) {
            let rest =
                html! { @if self.too_late.contains(&event.position) { span.chip.warn { "too late: it had fired" } } };
            return caption(Shape::Timer, "Timer cancelled", &change.timer.name, rest);
        }
        if let Some(call) = Call::of(event) {
            return caption(
                Shape::Call,
                "Call to",
                &call.outside,
                html! { bdi.data { (clipped(&call.request, NAME_CHARS_MAX)) } },
            );
        }
        match history.causes[index].and_then(|cause| called(history.events[cause].event_type.as_str())) {
            _ if is_of_timer(event) => caption(Shape::Timer, "Timer fired", name, said),
            _ if is_bookkeeping(&event.event_type) => caption(Shape::Bookkeeping, "", name, said),
            Some(_) => caption(Shape::Call, "Response", name, said),
            None => caption(Shape::Event, "", name, said),
        }
    }

    /// What is wrong with an event: the rules that it has broken, and the errors that stop it.
    fn errors(&self, event: &Event) -> Markup {
        let broken = self.known.judgement.iter().flat_map(|judgement| judgement.broken_at(event.position));
        let waits = self.known.history.waits.iter().filter(|wait| wait.event.position == event.position);
        html! {
            @for problem in broken { p.error {
                strong { "Breaks the rule " (problem.invariant) @if problem.id != self.known.id { " for " bdi { (problem.id) } } ": " } bdi { (problem.message) }
            } }
            @for wait in waits { @match &wait.awaited {
                Awaited::Repair { service, failing, reason, .. } => p.error {
                    strong {
                        @if failing.position == event.position { @if reason.is_some() { "Parked" } @else { "Failing" } }
                        @else { "Behind a " @if reason.is_some() { "parked" } @else { "failing" } " " (step_name(failing.event_type.as_str())) }
                        " in " (service)
                    }
                    @if let Some(reason) = reason { ": " bdi { (reason) } }
                },
                Awaited::Nothing => p.error { strong { "Work was given up here" } },
                Awaited::Service { .. } | Awaited::Courier | Awaited::Timer { .. } => {}
            } }
        }
    }

    /// It leads to the page of the key on which the folded events begin.
    fn fold(&self, first: usize, number: usize, is_repeat: bool) -> Markup {
        let events = &self.known.history.events;
        let step = events[first..].iter().find(|event| !is_bookkeeping(&event.event_type)).unwrap_or(&events[first]);
        let link =
            format!("{}?after={}", self.context.link(&["key", step.key.as_str()]), step.version.0.saturating_sub(1));
        let words = if is_repeat {
            format!("the same repeats for {}", count(number as u64, "event", "events"))
        } else {
            count(number as u64, "more event", "more events")
        };
        html! { p { a href=(link) { "… " (words) } } }
    }
}

/// What will follow an event. Nothing follows a failure by itself.
fn awaited(wait: &Wait) -> Option<Markup> {
    let call = Call::of(&wait.event);
    Some(match (&wait.awaited, call) {
        (Awaited::Repair { .. } | Awaited::Nothing, _) | (Awaited::Courier, None) => return None,
        (Awaited::Timer { event_type, due }, _) => {
            html! { strong { (event_type) } " " span.data.dated { "from the timer, at " (parts::time(*due)) } }
        }
        (_, Some(Call { outside, answer, .. })) => {
            html! { @if let Some(answer) = answer { strong { (answer) } " " } span.data { "the response of " (outside) } }
        }
        (Awaited::Service { service, .. }, None) => {
            html! { strong { (service) } " " span.data { "has not handled " (wait.event.event_type) } }
        }
    })
}

/// A completion is plain text. Green would say that the handler did right.
fn handled(handling: &Handling, is_last_step: bool) -> Markup {
    html! { @match &handling.state {
        // That a handler emits nothing is usual, and matters only where a history stops.
        State::Completed { produced, attempt, .. } => { @if !produced.is_empty() || *attempt > 1 || is_last_step { span {
            "handled by " (handling.service)
            @if *attempt > 1 { " at attempt " (attempt) }
            @if produced.is_empty() { ", which emitted nothing" }
        } } }
        _ => (parts::outcome_chips(std::slice::from_ref(handling))),
    } }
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

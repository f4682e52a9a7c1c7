//! `/workflow/{event}` and `/workflow?key=`: what became of one workflow, and why.

use std::{ops::Range, sync::Arc};

use dacapo_core::{Event, Key, bookkeeping::is_bookkeeping, store::Query};
use maud::{Markup, html};

use super::{
    beside,
    elements::{Pages, lasting, share, state_chip, title},
};
use crate::{
    ask::Ask,
    outcomes::{Handling, Outcomes, State},
    page::{PageContext, PageError, event, frame, parts, personal, span, state, summary::summary},
    progress::{self, Progress, step_name},
    repeats,
    words::{count, grouped},
    workflows::{Campaigns, Census, Workflow},
};

/// Lines that are shown at each end of a long workflow.
const END_LINES_MAX: usize = 150;

/// A line of the table, by indices of steps.
enum Line {
    Step(usize),
    Repeats(Range<usize>),
    Gap,
}

/// The address of the newest workflow of a key. Any other text leads to a search for it.
pub(crate) fn find(context: &mut PageContext<'_>, ask: &Ask) -> Result<String, PageError> {
    let text = ask.get("key").unwrap_or_default().trim();
    let Ok(key) = Key::new(text.to_owned()) else { return Ok(context.table(text)) };
    let newest = context.log.ask(&Query { key: Some(key), newest_first: true, ..Query::default() })?.events;
    Ok(match newest.iter().find(|event| !is_bookkeeping(&event.event_type)) {
        Some(event) => context.link(&["workflow", event.id.as_str()]),
        None => context.table(text),
    })
}

/// The page of the workflow that has an event.
pub(crate) fn show(
    context: &mut PageContext<'_>,
    campaigns: &Campaigns,
    id: &str,
    ask: &Ask,
) -> Result<Markup, PageError> {
    let event = event::find(context, id)?;
    let span = span::asked(context, ask)?;
    let census = Census::of(context.log, &context.standing, span, Some(&event))?;
    let missing = || PageError::Missing(format!("{} is bookkeeping, and no step of a workflow", event.event_type));
    let workflow = census.focus.as_ref().ok_or_else(missing)?;
    let lines = lines(workflow);
    let mut shown: Vec<_> = workflow.obstacle.iter().map(|obstacle| Arc::clone(&obstacle.event)).collect();
    for line in &lines {
        if let Line::Step(index) = line {
            shown.push(Arc::clone(&workflow.events[*index]));
        }
    }
    shown.sort_by_key(|event| event.position);
    shown.dedup_by_key(|event| event.position);
    let outcomes = context.log.outcomes(&shown, &context.standing)?;
    let (pages, first) = (Pages { context, ask, campaigns }, workflow.first());
    let body = html! {
        (pages.crumbs("One workflow"))
        h1 { (workflow.key) }
        p.faint { "No declared workflow has these events, so their grouping is a guess." }
        @if workflow.is_partial || workflow.has_more { p.alert { "Only a part of this workflow was read. The pages of its key and its correlations have the rest." } }
        div.cards {
            (verdict(&pages, &census, workflow, &outcomes))
            @if !workflow.is_partial { (pages.simulation_card(workflow)) }
        }
        h2 { "What happened" }
        (table(context, workflow, &lines, &outcomes))
        p.actions {
            a.button href=(context.link(&["correlation", first.correlation.as_str()])) { "Graph of its first request" }
            a.button href=(context.link(&["key", workflow.key.as_str()])) { "All events of its key" }
        }
        @if let Some(beginning) = census.beginning_of(workflow) { (beside::section(&pages, workflow, beginning)) }
        p.part { "It is compared with these events. " (census.part) "." }
    };
    Ok(frame::of_list(context, frame::WORKFLOWS, workflow.key.as_str(), &body))
}

fn verdict(pages: &Pages<'_>, census: &Census, workflow: &Workflow, outcomes: &Outcomes) -> Markup {
    let progress = workflow.progress();
    let is_stuck = progress.has_failed();
    let alike = census.rows().find(|(_, row)| row.is_like(workflow));
    html! { div.card.bad[is_stuck].warn[!is_stuck && progress != Progress::Completed] #verdict {
        p.answer { (title(workflow)) " " (state_chip(progress)) }
        @if let Some(obstacle) = &workflow.obstacle {
            p { (state::obstacle(obstacle)) }
            @for handling in outcomes.of(obstacle.event.position) {
                @if let State::Parked { reason, .. } = &handling.state { p { bdi { (reason) } } }
            }
        } @else { (why_ended(pages.context, workflow)) }
        p.faint.dated {
            "Since " (parts::time(workflow.since())) ". "
            @if let Some((beginning, row)) = alike {
                a href=(pages.variant_link(row)) { (count(row.workflows.len() as u64, "workflow", "workflows")) } " went this way (" (share(beginning, row)) ")."
            }
        }
    } }
}

/// What the last event says, and what caused it.
fn why_ended(context: &PageContext<'_>, workflow: &Workflow) -> Markup {
    let Some(&last) = progress::ending(&workflow.events).first() else { return html! {} };
    let index = workflow.events.partition_point(|event| event.position < last.position);
    html! { p {
        (last.source) " wrote it"
        @match workflow.steps[index].cause {
            Some(cause) => { " because of " strong { (step_name(&workflow.steps[cause].name)) } ". " }
            None => ". ",
        }
        (data(context, last))
    } }
}

fn lines(workflow: &Workflow) -> Vec<Line> {
    let names: Vec<&str> = workflow.steps.iter().map(|step| step.name.as_str()).collect();
    let (mut lines, mut next) = (Vec::new(), 0);
    for middle in repeats::middles(&names) {
        lines.extend((next..middle.start).map(Line::Step));
        next = middle.end;
        lines.push(Line::Repeats(middle));
    }
    lines.extend((next..names.len()).map(Line::Step));
    if lines.len() > 2 * END_LINES_MAX {
        lines.splice(END_LINES_MAX..lines.len() - END_LINES_MAX, [Line::Gap]);
    }
    lines
}

fn table(context: &PageContext<'_>, workflow: &Workflow, lines: &[Line], outcomes: &Outcomes) -> Markup {
    html! { div.scroll { table.stacked #steps {
        thead { tr {
            th scope="col" { "Step" } th scope="col" .number { "After" }
            @for name in ["Key", "Written by", "Handled by"] { th scope="col" { (name) } }
        } }
        tbody { @for line in lines { @match line {
            Line::Step(index) => (step(context, workflow, *index, outcomes)),
            Line::Repeats(steps) => tr { td.faint colspan="5" { "… the same repeats for " (grouped(steps.len() as u64)) " events" } },
            Line::Gap => tr { td.faint colspan="5" { "… only the first and the last of " (grouped(workflow.events.len() as u64)) " events are shown" } },
        } } }
    } } }
}

fn step(context: &PageContext<'_>, workflow: &Workflow, index: usize, outcomes: &Outcomes) -> Markup {
    let event = &workflow.events[index];
    html! { tr data-p=(event.position) {
        td.what { a.event href=(context.event(event)) { (step_name(&workflow.steps[index].name)) } (personal::chip(event)) " " (data(context, event)) }
        td.number.mono data-label="after" { (lasting(workflow.offset_us(event))) }
        td.nowrap { (parts::key(context, &event.key)) }
        td.nowrap { (parts::service(context, event.source.as_str())) }
        td { (handlings(outcomes.of(event.position))) }
    } }
}

pub(super) fn handlings(all: &[Handling]) -> Markup {
    html! { @for handling in all { @match emitted(handling) {
        Some(0) => { span.chip { (handling.service) " emitted nothing" } " " }
        Some(number) => { span.chip.good { (handling.service) " emitted " (number) } " " }
        None => (parts::outcome_chips(std::slice::from_ref(handling))),
    } } }
}

pub(super) fn data(context: &PageContext<'_>, event: &Event) -> Markup {
    html! { @if event.data.as_str() != "null" { bdi.data { (summary(context.declared, event)) } } }
}

/// None unless the service has completed the event.
fn emitted(handling: &Handling) -> Option<usize> {
    if let State::Completed { produced, .. } = &handling.state { Some(produced.len()) } else { None }
}

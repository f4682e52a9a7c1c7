//! The graph of an id: one row for each event, in log order, with lines ("rails") from causes to effects.
//! Whatever is still awaited is listed below the events.

use std::{collections::BTreeSet, sync::Arc};

use dacapo_core::{CorrelationId, Event, bookkeeping::is_bookkeeping};
use dacapo_picture::{
    causes,
    rails::{self, EventRows, Line, Order, Row, Tone},
    words::{count, grouped},
};
use maud::{Html, html};

use super::IdFacts;
use crate::page::{
    PageContext, PageError, parts,
    rails::{Annotator, Handlers, awaited_row, folded_label, with_refusals},
    violations::breaking_position,
};

/// The note below the graph names at most this many correlations that are shared with other ids.
const SHARED_NAMED_MAX: usize = 3;

pub(super) fn show(context: &mut PageContext<'_>, facts: &IdFacts<'_>) -> Result<Html, PageError> {
    let (history, rows) = (facts.history, build_rows(context, facts)?);
    let correlations: BTreeSet<&CorrelationId> = history.events.iter().map(|event| &event.correlation).collect();
    Ok(html! { section #history {
        h2 {
            "What happened "
            span.faint.small { (count(history.events.len() as u64, "event", "events")) " of " (count(correlations.len() as u64, "correlation", "correlations")) }
        }
        @if history.is_partial { p.part.cut { "This id may have more events than are shown. The pages of its keys and correlations have all." } }
        (rails::list(&rows, Order::Log))
        @if !history.shared.is_empty() { p.part {
            "Only this id's part is shown of "
            @for id in history.shared.iter().take(SHARED_NAMED_MAX) { (parts::correlation(context, id)) " " }
            @if history.shared.len() > SHARED_NAMED_MAX { "and of " (grouped((history.shared.len() - SHARED_NAMED_MAX) as u64)) " more " }
            "– a batch, an import or a long correlation."
        } }
    } })
}

/// Builds the rows of the events and of the folds between them, then those of all that is awaited.
fn build_rows(context: &mut PageContext<'_>, facts: &IdFacts<'_>) -> Result<Vec<Row>, PageError> {
    let IdFacts { id, history, problems, .. } = *facts;
    let events = with_refusals(context, id, &history.events)?;
    let (causes, waits) = (causes::among(&events), &history.waits);
    // The outline folds long stretches of events, but no event that has broken a rule or at which something waits.
    let marked = problems.iter().filter_map(breaking_position).chain(waits.iter().map(|wait| wait.event.position));
    let lines = rails::outline(&events, &causes, &marked.collect());
    let shown = lines
        .iter()
        .filter_map(|line| if let Line::Event { index, .. } = line { Some(Arc::clone(&events[*index])) } else { None });
    let outcomes = &context.log.outcomes(&shown.collect::<Vec<_>>(), &context.standing)?;
    // If nothing waits at the last step, its row names all handlers, even those that emitted nothing.
    let last_step =
        history.steps().next_back().filter(|last| waits.iter().all(|it| it.event.position != last.position));
    let handlers = Handlers::Active(last_step.map(|last| last.position));
    let annotator = Annotator { context, subject: id, outcomes, problems, waits, handlers };
    let event_rows = EventRows::new(&events, &causes, context.declared, &dacapo_core::Event::happened);
    let (mut rows, mut awaited) = (Vec::new(), Vec::new());
    for line in lines {
        match line {
            Line::Event { index, cause } => {
                let row = event_rows.row(index, cause, &annotator.notes(&events[index], cause.is_none()));
                awaited.extend(annotator.awaited_rows(&events[index], rows.len(), row.colour));
                rows.push(row);
            }
            Line::Fold { first, events: number, is_repeat } => {
                rows.push(collapsed_row(context, &events[first..], number, is_repeat));
            }
        }
    }
    rows.append(&mut awaited);
    for status in facts.judgement.iter().flat_map(|judgement| judgement.statuses()) {
        let Some(steps) = status.awaited_steps() else { continue };
        rows.push(awaited_row(&html! {
            strong { (steps) } " " span.data { "by the rule " (status.declaration.name) }
            @if status.state.is_problem() { " " span.chip.bad { "overdue" } }
        }));
    }
    Ok(rows)
}

/// Builds the row that replaces `number` collapsed events. It links to the page of the key on which they begin.
fn collapsed_row(context: &PageContext<'_>, events: &[Arc<Event>], number: usize, is_repeat: bool) -> Row {
    let step = events.iter().find(|event| !is_bookkeeping(&event.event_type)).unwrap_or(&events[0]);
    let link = format!("{}?after={}", context.link(&["key", step.key.as_str()]), step.version.0.saturating_sub(1));
    Row::new(None, Tone::Fold, html! { p { a href=(link) { (folded_label(number, is_repeat)) } } })
}

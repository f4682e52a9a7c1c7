//! The guessed workflow of an id that no declared one has, beside the others of the log.

use std::sync::Arc;

use dacapo_core::{Event, Key, Version, bookkeeping::is_bookkeeping, store::Query};
use maud::{Markup, html};

use crate::{
    ask::Ask,
    page::{
        PageContext, PageError, span,
        workflows::{
            beside,
            elements::{Pages, share},
        },
    },
    words::count,
    workflows::{Workflow, WorkflowCounts},
};

/// A key with more events is like no other, so a comparison is not worth its reads.
const KEY_EVENTS_MAX: usize = 100;

pub(super) struct Guess {
    pub(super) workflow: Workflow,
    counts: WorkflowCounts,
}

impl Guess {
    /// None unless the key has one workflow, and that is about this key.
    pub(super) fn of_key(context: &mut PageContext<'_>, ask: &Ask, key: &Key) -> Result<Option<Self>, PageError> {
        let (events, head) = context.log.key(key, Version::ZERO, KEY_EVENTS_MAX)?;
        let step = events.iter().find(|event| !is_bookkeeping(&event.event_type));
        let Some(step) = step.filter(|_| head.0 <= KEY_EVENTS_MAX as u64) else { return Ok(None) };
        let Some(guess) = Self::of_event(context, ask, step)? else { return Ok(None) };
        Ok((guess.workflow.key == *key && guess.has_all_of(context, key)?).then_some(guess))
    }

    /// None for bookkeeping, and for a batch, which the guess takes for one workflow.
    pub(super) fn of_event(
        context: &mut PageContext<'_>,
        ask: &Ask,
        event: &Arc<Event>,
    ) -> Result<Option<Self>, PageError> {
        let span = span::asked(context, ask)?;
        let mut counts = WorkflowCounts::of(context.log, &context.standing, span, Some(event))?;
        let workflow = counts.focus.take().filter(|workflow| !is_batch(workflow));
        Ok(workflow.map(|workflow| Self { workflow, counts }))
    }

    /// Whether the workflow has the first steps of a key and the newest, and so shares it with no other.
    pub(super) fn has_all_of(&self, context: &mut PageContext<'_>, key: &Key) -> Result<bool, PageError> {
        for newest_first in [false, true] {
            let query = Query { key: Some(key.clone()), newest_first, limit: KEY_EVENTS_MAX, ..Query::default() };
            let is_its = |event: &Arc<Event>| {
                let found = self.workflow.events.binary_search_by_key(&event.position, |own| own.position);
                found.is_ok() || is_bookkeeping(&event.event_type)
            };
            if !context.log.ask(&query)?.events.iter().all(is_its) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn section(&self, pages: &Pages<'_>) -> Markup {
        let Self { workflow, counts } = self;
        let alike = counts.rows().find(|(_, row)| row.is_like(workflow));
        html! {
            h2 { "Among the other workflows" }
            p {
                "No declared workflow has these events, so their grouping is a guess. "
                @if let Some((beginning, row)) = alike {
                    a href=(pages.variant_link(row)) { (count(row.workflows.len() as u64, "workflow", "workflows")) } " went this way (" (share(beginning, row)) ")."
                }
            }
            @if !workflow.is_partial { div.cards { (pages.simulation_card(workflow)) } }
            @if let Some(beginning) = counts.beginning_of(workflow) { (beside::section(pages, workflow, beginning)) }
            p.part { "It is compared with these events. " (counts.part) "." }
        }
    }
}

/// Whether the type of its beginning was published on another key too.
fn is_batch(workflow: &Workflow) -> bool {
    let first = workflow.first();
    let mut published = workflow.events.iter().filter(|event| event.causation.is_none());
    published.any(|event| event.event_type == first.event_type && event.key != first.key)
}

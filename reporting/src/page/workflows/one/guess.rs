//! Guesses the workflow of an id that belongs to no declared workflow, and compares it with the others in the log.

use std::sync::Arc;

use dacapo_core::{Event, Key, Version, bookkeeping::is_bookkeeping, store::Query};
use dacapo_picture::words::count;
use maud::{Html, html};

use crate::{
    ask::Ask,
    page::{
        PageContext, PageError, span,
        workflows::{
            beside,
            elements::{Pages, share},
        },
    },
    workflows::{Workflow, WorkflowCounts},
};

/// A key with more events than this resembles no other, so a comparison is not worth the reads.
const KEY_EVENTS_MAX: usize = 100;

pub(super) struct Guess {
    pub(super) workflow: Workflow,
    counts: WorkflowCounts,
}

impl Guess {
    /// Returns `None` unless the key has exactly one workflow, and that workflow is about this key.
    pub(super) fn of_key(context: &mut PageContext<'_>, ask: &Ask, key: &Key) -> Result<Option<Self>, PageError> {
        let (events, head) = context.log.key(key, Version::ZERO, KEY_EVENTS_MAX)?;
        let step = events.iter().find(|event| !is_bookkeeping(&event.event_type));
        let Some(step) = step.filter(|_| head.0 <= KEY_EVENTS_MAX as u64) else { return Ok(None) };
        let Some(guess) = Self::of_event(context, ask, step)? else { return Ok(None) };
        Ok((guess.workflow.key == *key && guess.owns_key(context, key)?).then_some(guess))
    }

    /// Returns `None` for a bookkeeping event, and for a batch, which the guess would mistake for a single workflow.
    pub(super) fn of_event(
        context: &mut PageContext<'_>,
        ask: &Ask,
        event: &Arc<Event>,
    ) -> Result<Option<Self>, PageError> {
        let span = span::parse(context, ask)?;
        let mut counts = WorkflowCounts::of(context.log, &context.standing, span, Some(event))?;
        let workflow = counts.focus.take().filter(|workflow| !is_batch(workflow));
        Ok(workflow.map(|workflow| Self { workflow, counts }))
    }

    /// Whether the workflow contains the first and the newest steps of `key`, and so shares the key with no other workflow.
    pub(super) fn owns_key(&self, context: &mut PageContext<'_>, key: &Key) -> Result<bool, PageError> {
        for newest_first in [false, true] {
            let query = Query { key: Some(key.clone()), newest_first, limit: KEY_EVENTS_MAX, ..Query::default() };
            let belongs = |event: &Arc<Event>| {
                let found = self.workflow.events.binary_search_by_key(&event.position, |own| own.position);
                found.is_ok() || is_bookkeeping(&event.event_type)
            };
            if !context.log.ask(&query)?.events.iter().all(belongs) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn section(&self, pages: &Pages<'_>) -> Html {
        let Self { workflow, counts } = self;
        let same_variant = counts.rows().find(|(_, row)| row.matches(workflow));
        html! {
            h2 { "Among the other workflows" }
            p {
                "No declared workflow has these events, so their grouping is a guess. "
                @if let Some((beginning, row)) = same_variant {
                    a href=(pages.variant_link(row)) { (count(row.workflows.len() as u64, "workflow", "workflows")) } " went this way (" (share(beginning, row)) ")."
                }
            }
            @if !workflow.is_partial { div.cards { (pages.simulation_card(workflow)) } }
            @if let Some(beginning) = counts.beginning_of(workflow) { (beside::section(pages, workflow, beginning)) }
            p.part { "It is compared with these events. " (counts.part) "." }
        }
    }
}

/// Whether the type of the workflow's first event was also published on another key.
fn is_batch(workflow: &Workflow) -> bool {
    let first = workflow.first();
    let mut published = workflow.events.iter().filter(|event| event.causation.is_none());
    published.any(|event| event.event_type == first.event_type && event.key != first.key)
}

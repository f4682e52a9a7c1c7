//! Which id a search, a key or an event leads to.

use std::sync::Arc;

use dacapo_check::Snapshot;
use dacapo_core::{Event, Key, Version, store::Query};

use crate::{
    ask::Ask,
    filter::What,
    page::{PageContext, PageError},
    words::encoded,
};

/// Causes of an event that are asked for their ids, and events at each end of a key.
const ASKED_MAX: usize = 50;

/// The address of an id's page.
pub(crate) fn id_link(context: &PageContext<'_>, id: &str) -> String {
    format!("{}?key={}", context.link(&["workflow"]), encoded(id))
}

/// The address of the id or key that a search names, if that is all it does. A filter stays a filter.
pub(crate) fn searched(context: &mut PageContext<'_>, ask: &Ask) -> Result<Option<String>, PageError> {
    let (Some(typed), 1) = (ask.get("q"), ask.parameters.len()) else { return Ok(None) };
    let terms = context.filter(typed).map(|filter| filter.terms).unwrap_or_default();
    if terms.iter().any(|term| term.negated || !matches!(term.what, What::Text(_))) {
        return Ok(None);
    }
    let id = match context.log.monitor() {
        Some(monitor) => monitor.look(|snapshot, _| known_id(context, Some(snapshot), typed))?,
        None => known_id(context, None, typed)?,
    };
    Ok(id.map(|id| id_link(context, id)))
}

/// The text, or else the same without spaces around it, if that is an id or a key.
pub(super) fn known_id<'t>(
    context: &mut PageContext<'_>,
    snapshot: Option<&Snapshot<'_>>,
    typed: &'t str,
) -> Result<Option<&'t str>, PageError> {
    for text in [typed, typed.trim()] {
        if let Some(snapshot) = snapshot
            && snapshot.dossier(text)?.is_some()
        {
            return Ok(Some(text));
        }
        if let Ok(key) = Key::new(text.to_owned())
            && context.log.key(&key, Version::ZERO, 1)?.1 > Version::ZERO
        {
            return Ok(Some(text));
        }
    }
    Ok(None)
}

/// The id of a key that is no id itself: the one that its first event and all its newest steps have.
pub(super) fn id_of_key(
    context: &mut PageContext<'_>,
    snapshot: &Snapshot<'_>,
    name: &str,
) -> Result<Option<String>, PageError> {
    let (Ok(key), None) = (Key::new(name.to_owned()), snapshot.dossier(name)?) else { return Ok(None) };
    let (first, _) = context.log.key(&key, Version::ZERO, 1)?;
    let Some(id) = first.first().and_then(|event| workflow_ids(snapshot, event).pop()) else { return Ok(None) };
    let newest =
        context.log.ask(&Query { key: Some(key), newest_first: true, limit: ASKED_MAX, ..Query::default() })?;
    let is_only_id = newest.events.iter().flat_map(|event| workflow_ids(snapshot, event)).all(|other| other == id);
    Ok((is_only_id && snapshot.dossier(&id)?.is_some()).then_some(id))
}

/// The id that a declared workflow gives an event or its nearest cause, or else the event's key if that is such an id.
pub(super) fn id_of_event(
    context: &mut PageContext<'_>,
    snapshot: &Snapshot<'_>,
    asked: &Arc<Event>,
) -> Result<Option<String>, PageError> {
    if !snapshot.rules.has_workflows() {
        return Ok(None);
    }
    let (mut ids, mut event) = (Vec::new(), Arc::clone(asked));
    for _ in 0..ASKED_MAX {
        ids = workflow_ids(snapshot, &event);
        let Some(cause) = event.causation.as_ref().filter(|_| ids.is_empty()) else { break };
        let Some(cause) = context.log.event(cause)? else { break };
        event = cause;
    }
    for id in ids.into_iter().chain([asked.key.to_string()]) {
        if snapshot.dossier(&id)?.is_some() {
            return Ok(Some(id));
        }
    }
    Ok(None)
}

fn workflow_ids(snapshot: &Snapshot<'_>, event: &Event) -> Vec<String> {
    let workflows = snapshot.rules.list().iter().filter(|declaration| declaration.steps().is_some());
    workflows.flat_map(|workflow| workflow.ids_of(event)).collect()
}

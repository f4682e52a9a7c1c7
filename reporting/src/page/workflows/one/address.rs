//! Resolves a search, a key or an event to an id, and builds the URL of that id's page.

use std::sync::Arc;

use dacapo_check::Snapshot;
use dacapo_core::{Event, Key, Version, store::Query, uri::encoded};

use crate::{
    ask::Ask,
    filter::What,
    page::{PageContext, PageError},
};

/// To find an id, at most this many causes of an event, or newest events of a key, are inspected.
const INSPECTED_MAX: usize = 50;

/// Returns the URL of an id's page.
pub(crate) fn id_link(context: &PageContext<'_>, id: &str) -> String {
    format!("{}?key={}", context.link(&["workflow"]), encoded(id))
}

/// Returns the URL of an id's page if the search is nothing but that id or key. Any other filter gives `None`.
pub(crate) fn search_redirect(context: &mut PageContext<'_>, ask: &Ask) -> Result<Option<String>, PageError> {
    let is_only_parameter = ask.parameters.len() == 1;
    let Some(typed) = ask.get("q").filter(|_| is_only_parameter) else { return Ok(None) };
    let terms = context.filter(typed).map_or_default(|filter| filter.terms);
    if terms.iter().any(|term| term.negated || !matches!(term.what, What::Text(_) | What::Payload { .. })) {
        return Ok(None);
    }
    let id = match context.log.monitor() {
        Some(monitor) => monitor.look(|snapshot, _| known_id(context, Some(snapshot), typed))?,
        None => known_id(context, None, typed)?,
    };
    Ok(id.map(|id| id_link(context, id)))
}

/// Returns `typed`, or else `typed` without surrounding spaces, if that is a known id or key.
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
        if let Ok(key) = Key::new(text.to_owned()) {
            let (_, head) = context.log.key(&key, Version::ZERO, 1)?;
            if head > Version::ZERO {
                return Ok(Some(text));
            }
        }
    }
    Ok(None)
}

/// For a key that is not itself an id, returns the id that its first event and all its newest steps share.
pub(super) fn id_of_key(
    context: &mut PageContext<'_>,
    snapshot: &Snapshot<'_>,
    name: &str,
) -> Result<Option<String>, PageError> {
    // Only ids have a dossier, which is what the declarations have recorded of them.
    let (Ok(key), None) = (Key::new(name.to_owned()), snapshot.dossier(name)?) else { return Ok(None) };
    let (first, _) = context.log.key(&key, Version::ZERO, 1)?;
    let Some(id) = first.first().and_then(|event| workflow_ids(snapshot, event).pop()) else { return Ok(None) };
    let newest =
        context.log.ask(&Query { key: Some(key), newest_first: true, limit: INSPECTED_MAX, ..Query::default() })?;
    let is_only_id = newest.events.iter().flat_map(|event| workflow_ids(snapshot, event)).all(|other| other == id);
    Ok((is_only_id && snapshot.dossier(&id)?.is_some()).then_some(id))
}

/// Returns the id that a declared workflow gives to the event or its nearest cause, or else the event's key if that is an id.
pub(super) fn id_of_event(
    context: &mut PageContext<'_>,
    snapshot: &Snapshot<'_>,
    asked: &Arc<Event>,
) -> Result<Option<String>, PageError> {
    if !snapshot.rules.has_workflows() {
        return Ok(None);
    }
    let (mut ids, mut event) = (Vec::new(), Arc::clone(asked));
    for _ in 0..INSPECTED_MAX {
        ids = workflow_ids(snapshot, &event);
        if !ids.is_empty() {
            break;
        }
        let Some(cause_id) = &event.causation else { break };
        let Some(cause) = context.log.event(cause_id)? else { break };
        event = cause;
    }
    for id in ids.into_iter().chain([asked.key.to_string()]) {
        if snapshot.dossier(&id)?.is_some() {
            return Ok(Some(id));
        }
    }
    Ok(None)
}

/// Returns the ids that the declared workflows give to `event`. A declaration without steps is no workflow.
fn workflow_ids(snapshot: &Snapshot<'_>, event: &Event) -> Vec<String> {
    let workflows = snapshot.rules.list().iter().filter(|declaration| declaration.steps().is_some());
    workflows.flat_map(|workflow| workflow.ids_of(event)).collect()
}

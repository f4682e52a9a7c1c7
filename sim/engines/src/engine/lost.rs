//! After a restore, the operator brings back what was lost, with the code of `dacapo restore --lost`.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_backends::lost::{self, Former, Scope};
use dacapo_core::{
    Event,
    bookkeeping::CALL_REQUESTED,
    personal::Salts,
    store::{Commit, Query, Reader, Store, StoreError},
};
use dacapo_harness::plans::plan::BringsBack;

use super::store::StoreViolation;

/// Brings lost events back from the `former` store, checks them, and returns the commits. A second run must write nothing.
pub(super) fn bring_back(
    store: &mut dyn Store,
    former: &mut dyn Store,
    how: BringsBack,
) -> Result<Vec<Commit>, StoreViolation> {
    let failed = |error: StoreError| violation(error.to_string());
    let commits = run_once(store, former, how).map_err(failed)?;
    if !run_once(store, former, how).map_err(failed)?.is_empty() {
        return Err(violation("a second run has written to the store".to_owned()));
    }
    let (present, before) = (export(store).map_err(failed)?, export(former).map_err(failed)?);
    let present: BTreeMap<_, _> = present.iter().map(|event| (&event.id, event)).collect();
    let is_back = |event: &Arc<Event>| match how {
        // A repair must also bring back the requests of calls, so that they are not asked for again.
        BringsBack::Repair if event.event_type.as_str().starts_with(CALL_REQUESTED) => present.contains_key(&event.id),
        // These two modes need bring back only what came from outside, and nothing of handlers or of the bus itself.
        BringsBack::Inputs | BringsBack::Repair if event.causation.is_some() || event.key.is_reserved() => true,
        BringsBack::Inputs | BringsBack::Repair => {
            present.get(&event.id).is_some_and(|it| (&it.data, &it.attributes) == (&event.data, &event.attributes))
        }
        // With the whole store or its export, every event must be exactly as it was.
        _ => present.get(&event.id) == Some(&event),
    };
    match before.iter().find(|event| !is_back(event)) {
        Some(lost) => Err(violation(format!("{} ({} on {}) is not as it was", lost.id, lost.event_type, lost.key))),
        None => Ok(commits),
    }
}

fn run_once(store: &mut dyn Store, former: &mut dyn Store, how: BringsBack) -> Result<Vec<Commit>, StoreError> {
    let recovered = store.recover()?;
    let mut former = if how == BringsBack::Export {
        Former::of_export(export(former)?.into_iter().map(Ok), None, store)?
    } else {
        let services = former.recover()?.services;
        Former::of_store(former, services, store)?
    };
    let scope = match how {
        BringsBack::Inputs => Scope::Inputs,
        BringsBack::Repair => Scope::Repair,
        _ => Scope::Everything,
    };
    let mut commits = Vec::new();
    lost::bring_back(store, &recovered, &mut former, (scope, Salts::default()), &mut |commit| {
        commits.push(commit.clone());
        true
    })?;
    Ok(commits)
}

fn export(log: &mut dyn Reader) -> Result<Vec<Arc<Event>>, StoreError> {
    let (mut events, mut query) = (Vec::new(), Query::default());
    loop {
        let page = log.query(&query)?;
        events.extend(page.events);
        query.cursor = page.next;
        if query.cursor.is_none() {
            return Ok(events);
        }
    }
}

fn violation(message: String) -> StoreViolation {
    let (property, sentence) = dacapo_harness::runs::judging::properties::LOST_EVENTS_COME_BACK;
    StoreViolation { property, sentence, message }
}

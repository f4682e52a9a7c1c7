//! Writes to a store that no bus is using. This uses up a term, so records that are valid for one term must be renewed.

use std::sync::Arc;

use dacapo_core::{
    Data, EventId, EventType, NewEvent, Position, Source,
    hooks::Clock as _,
    store::{Commit, Reader, Recovered, StoreError},
    untried::{CALLS_UNTRIED, UntriedCalls},
};

use crate::clock::SystemClock;

/// Starts the first commit of a term in which nothing is delivered. It carries the records of untried calls over to the next term.
pub fn first_commit(store: &mut dyn Reader, recovered: &Recovered) -> Result<Commit, StoreError> {
    let mut commit = Commit { sequence: 1, term: recovered.term, ..Commit::default() };
    for (key, head) in &recovered.service_heads {
        let Some(read) = UntriedCalls::read(key, head) else { continue };
        let Some(mut record) = UntriedCalls::valid_in(&store.read(&read)?, recovered.term) else { continue };
        record.term = recovered.term;
        let number = commit.events.len() as u64 + 1;
        let id = EventId::of(format!("$bus/{}/{number}", recovered.term));
        let event = NewEvent::new(id, EventType::of(CALLS_UNTRIED), key.clone(), Data::of(&record));
        let (position, time) = (Position(recovered.position.0 + number), SystemClock::new().now().wall);
        commit.events.push(Arc::new(event.with_source(Source::of("$bus")).accepted(
            position,
            head.version.next(),
            time,
        )));
    }
    Ok(commit)
}

//! Writes to a store that no bus is using. This uses up a term, so records that are valid for one term must be renewed.

use std::sync::Arc;

use dacapo_core::{
    Data, Event, EventId, EventType, NewEvent, Position, Source,
    access::TokenBook,
    hooks::Clock as _,
    store::{Commit, Query, QueryPage, Reader, Recovered, StoreError},
    untried::UntriedCalls,
};

use crate::clock::SystemClock;

/// Starts the first commit of a term in which nothing is delivered. It carries the records of untried calls over to the next term.
///
/// Such a record says which of a courier's calls no attempt can have carried out. It is an event on the courier's key, and
/// holds only in the term after its own. So each record that holds now is appended again, with this term.
pub fn first_commit(store: &mut dyn Reader, recovered: &Recovered) -> Result<Commit, StoreError> {
    let mut commit = Commit { sequence: 1, term: recovered.term, ..Commit::default() };
    for (key, head) in &recovered.service_heads {
        let Some(last_record) = UntriedCalls::read(key, head) else { continue };
        let page = store.read(&last_record)?;
        let Some(mut record) = UntriedCalls::valid_in(&page, recovered.term) else { continue };
        record.term = recovered.term;
        let number = commit.events.len() as u64 + 1;
        let id = EventId::of(format!("$bus/{}/{number}", recovered.term));
        let event = NewEvent::new(id, EventType::of(record.event_type()), key.clone(), Data::of(&record));
        let position = Position(recovered.position.0 + number);
        let time = SystemClock::new().now().wall;
        let event = event.with_source(Source::of("$bus")).accepted(position, head.version.next(), time);
        commit.events.push(Arc::new(event));
    }
    Ok(commit)
}

/// Reads all events that make or revoke a token.
pub fn token_events(
    mut read: impl FnMut(&Query) -> Result<QueryPage, StoreError>,
) -> Result<Vec<Arc<Event>>, StoreError> {
    let (mut events, mut query) = (Vec::new(), Query { types: TokenBook::types(), ..Query::default() });
    loop {
        let page = read(&query)?;
        events.extend(page.events);
        query.cursor = page.next;
        if query.cursor.is_none() {
            return Ok(events);
        }
    }
}

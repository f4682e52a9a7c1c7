//! Protects the personal values of restored events.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{
    Event, Key, WallTime,
    personal::{self, Book, Change, Salts},
    store::{Reader, StoreError},
};

use super::is_same_step;
use crate::personal::list;

/// Moves the values out of events that have them in clear text, as those of an export do, and drops the forgotten ones.
///
/// The restore may have repeated a forgetting and its lifting before these events. So times decide which values it covers.
pub(super) fn protect(
    store: &mut dyn Reader,
    events: &mut [Arc<Event>],
    is_export: bool,
    mut salts: Salts,
) -> Result<(), StoreError> {
    let (listed, _) = list::of_log(|query| store.query(query))?;
    let lost = events.iter().filter_map(|event| Some((event.time, Change::of(event)?)));
    let mut forgotten_at = BTreeMap::<Key, WallTime>::new();
    for (time, change) in listed.into_iter().map(|entry| (entry.time, entry.change)).chain(lost) {
        if let Change::Forgotten(persons) = change {
            forgotten_at.extend(persons.into_iter().map(|person| (person, time)));
        }
    }
    let mut book = Book::read(store)?;
    for step in events.chunk_by_mut(is_same_step) {
        if (is_export || !book.is_empty()) && step.iter().all(|event| personal::parts(event).is_empty()) {
            book.separate_all(step, &mut salts);
        }
        for event in step {
            if let Some(hidden) = book.hidden(event) {
                *event = Arc::new(hidden);
            }
            let was_forgotten = |person: &Key| forgotten_at.get(person).is_some_and(|time| event.time <= *time);
            if let Some(hidden) = personal::without(event, was_forgotten) {
                *event = Arc::new(hidden);
            }
            book.apply(event);
        }
    }
    Ok(())
}

//! Protects the personal values of restored events.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{
    Event, EventType, Key, WallTime,
    bookkeeping::REQUEST_ANSWERED,
    personal::{
        self, Book, Change, Salts,
        annex::{self, Lifetime},
    },
    recorded::Answered,
    store::{Query, Reader, StoreError},
};

use super::is_same_step;
use crate::personal::list;

/// Moves the values out of events that have them in clear text, as those of an export do, and drops the forgotten ones.
///
/// The restore may have repeated a forgetting and its lifting before these events. So times decide which values it covers.
pub(super) struct Protection {
    forgotten_at: BTreeMap<Key, WallTime>,
    book: Book,
    gets_annexes: bool,
    salts: Salts,
}

impl Protection {
    /// Reads what the store and these events, which are all that come back, say about personal values.
    pub(super) fn prepare(
        store: &mut dyn Reader,
        events: &[Arc<Event>],
        is_export: bool,
        salts: Salts,
    ) -> Result<Self, StoreError> {
        let (listed, _) = list::of_log(|query| store.query(query))?;
        let lost = events.iter().filter_map(|event| Some((event.time, Change::of(event)?)));
        let mut forgotten_at = BTreeMap::<Key, WallTime>::new();
        for (time, change) in listed.into_iter().map(|entry| (entry.time, entry.change)).chain(lost) {
            if let Change::Forgotten(persons) = change {
                forgotten_at.extend(persons.into_iter().map(|person| (person, time)));
            }
        }
        let book = Book::read(store)?;
        let gets_annexes = is_export && !has_old_records(store)?;
        Ok(Self { forgotten_at, book, gets_annexes, salts })
    }

    /// Protects the next events, which are whole steps.
    pub(super) fn apply(&mut self, events: &mut [Arc<Event>]) {
        let Self { forgotten_at, book, gets_annexes, salts } = self;
        for step in events.chunk_by_mut(is_same_step) {
            if (*gets_annexes || !book.is_empty()) && step.iter().all(|event| personal::parts(event).is_empty()) {
                book.separate_all(step, salts);
            }
            for event in step {
                if let Some(expired) = annex::expired_if_withheld(event) {
                    *event = Arc::new(expired);
                }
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
    }
}

/// Whether the store's last request has its contents in the log. The later ones then stay so too, and the chain is the former one.
fn has_old_records(store: &mut dyn Reader) -> Result<bool, StoreError> {
    let query = Query { types: vec![EventType::of(REQUEST_ANSWERED)], newest_first: true, ..Query::default() };
    let is_tick = |event: &Event| Answered::of(event).and_then(|it| it.request).is_some_and(|it| it.is_timer());
    let last = store.query(&query)?.events.into_iter().find(|event| !is_tick(event));
    Ok(last.is_some_and(|record| Lifetime::of(&record).is_none() && record.attributes.get(annex::ABSENCE).is_none()))
}

//! Personal values in the bus: they are moved out of new events, and none is sent after its person is forgotten.
//! The *book* is the fold of the events that declare fields as personal and that forget persons.
//!
//! Caches and reads in flight may hold events from before a forgetting. So each frame is checked on its way out.

use std::sync::Arc;

use super::{Bus, ConnId, batch::Facts, deliver::WithdrawalReason, moves::UNMATCHED, reads::Purpose};
use crate::{
    event::{Event, NewEvent, Refusal},
    names::{Key, Version},
    personal::{self, AffectedKeys, Book, Change, Rule, Salts},
    planted::Bug,
    store::{LaneChange, LaneRecord, Page, Read},
    wire::{Events, Fenced, FromBus, Notice},
};

/// Replaces the reason of a parked lane in places that a forgetting could not erase.
const HIDDEN_REASON: &str = "the reason may be personal, so only its event has it: dacapo events 'type:$Parked'";

#[derive(Debug, Clone, Default)]
pub(super) struct Personal {
    pub(super) book: Book,
    salts: Salts,
    /// `Some` while the book is read after a start. Nothing is judged then, and the results of other reads wait here with
    /// their ids: an instance must learn of a forgetting before it gets a later event.
    pub(super) deferred_reads: Option<Vec<(u64, Page)>>,
}

impl Bus {
    /// Sets the salts for personal values. Without them, forgotten values could be guessed.
    #[must_use]
    pub fn with_salts(mut self, salts: Salts) -> Self {
        self.personal.salts = salts;
        self
    }

    pub(super) fn read_book(&mut self, after: Version) {
        self.personal.deferred_reads.get_or_insert_default();
        self.begin_read(Read::Key { key: personal::key(), after, types: Vec::new(), limit: 0 }, Purpose::Book);
    }

    pub(super) fn on_book_read(&mut self, page: Page) {
        let Page::Key { events, more, .. } = page else { panic!("a key read was answered with {page:?}") };
        self.personal.book.extend(&events);
        if let Some(last) = events.last().filter(|_| more) {
            return self.read_book(last.version);
        }
        let deferred = self.personal.deferred_reads.take();
        self.broadcast_book_notice();
        for (id, page) in deferred.into_iter().flatten() {
            self.on_read_done(id, page);
        }
    }

    /// Whether a batch is a change of the book that its sender may make. A service may only declare; the bus may do anything.
    pub(super) fn changes_book(
        &self,
        batch: &[NewEvent],
        is_bus: bool,
        is_service: bool,
    ) -> Result<bool, (Refusal, String)> {
        let change = match batch {
            [event] if is_bus => Change::read(&event.key, &event.event_type, &event.data),
            [event] if is_service && !event.id.is_reserved() => Rule::published(event).map(Change::Declared),
            _ => None,
        };
        let Some(change) = change else { return Ok(false) };
        if batch[0].data.as_str().len() > crate::limits::PERSONAL_RULE_BYTES_MAX && !is_bus {
            return Err((Refusal::DataTooLarge, "the declaration is too large; name fewer fields at once".to_owned()));
        }
        self.personal.book.check(&change).map(|()| true).map_err(|why| (Refusal::Reserved, why))
    }

    /// Adds the affected keys to a forgetting: those that the store has found, and those of the events decided since. Adds
    /// none if some of these events are no longer in memory.
    pub(super) fn add_affected_keys(&self, forgetting: &mut NewEvent, mut affected: AffectedKeys) {
        let change = Change::read(&forgetting.key, &forgetting.event_type, &forgetting.data);
        let (Some(Change::Forgotten(persons)), Some(later)) = (change, self.knowledge.events_after(affected.read_at))
        else {
            return;
        };
        later.for_each(|event| affected.add(event, &persons));
        if self.config.planted.is(Bug::ForgettingOmitsKey) {
            affected.keys.pop_first();
        }
        forgetting.attributes = affected.attributes(&persons);
    }

    /// Puts a lane on the durable list.
    pub(super) fn put_lane(&mut self, mut record: LaneRecord) {
        if !self.personal.book.is_empty() {
            record.parked.iter_mut().for_each(hide_reason);
        }
        self.group_commit.commit.lanes.push(LaneChange::Put(record));
    }

    /// Moves the personal fields and a record's contents out of an accepted batch.
    /// `handled` is the event whose handling produced it, if any.
    pub(super) fn separate_personal<'a>(
        &mut self,
        batch: impl Iterator<Item = &'a mut Arc<Event>>,
        handled: Option<&Arc<Event>>,
        facts: &Facts,
    ) {
        let book = &self.personal.book;
        // The persons are among the keys that the batch writes or has read.
        let has_values = |key: &Key| self.head_of(key, facts).by_type.iter().any(|(it, _)| book.declares(it));
        let is_of_person = |key: &&Key| !book.is_empty() && (book.is_person(key) || has_values(key));
        let persons = facts.heads.keys().filter(is_of_person).cloned().collect();
        book.separate(batch, persons, handled, &mut self.personal.salts);
    }

    /// Applies the event that was appended last to the book, if it changes the book.
    pub(super) fn update_book(&mut self) {
        match self.group_commit.commit.events.last().and_then(|event| self.personal.book.apply(event)) {
            Some(Change::Declared(_)) => self.broadcast_book_notice(),
            Some(Change::Forgotten(_) | Change::NewLog) => {
                self.fence_forgotten();
                self.broadcast_book_notice();
                self.end_pauses();
            }
            Some(Change::Lifted(_)) | None => {}
        }
    }

    /// Sends an instance the declarations of personal fields, and the latest forgetting.
    pub(super) fn send_book_notice(&mut self, conn: ConnId) {
        if !self.personal.book.is_empty() && self.personal.deferred_reads.is_none() {
            let (events, position) = (self.personal.book.notice(), self.knowledge.position);
            self.send(conn, Events { events, ..Notice::Personal.frame(position) });
        }
    }

    /// Whether `sent` has the same data as the logged event `known`, apart from forgotten values.
    pub(super) fn has_same_data(&self, sent: &NewEvent, known: &Event) -> bool {
        personal::is_repeated(self.personal.book.hidden(known).as_ref().unwrap_or(known), &sent.data)
    }

    /// Removes forgotten values and expired requests from a frame.
    pub(super) fn without_forgotten(&self, mut frame: FromBus) -> FromBus {
        let (book, expiry) = (&self.personal.book, self.latest_expiry());
        if book.last_forgetting().is_none() && expiry.is_none() {
            return frame;
        }
        for event in frame.events_mut() {
            hide_forgotten(book, event);
            if let Some(expired) = expiry.and_then(|expiry| expiry.applied_to(event)) {
                *event = Arc::new(expired);
            }
        }
        frame
    }

    fn broadcast_book_notice(&mut self) {
        let instances = self.conns.iter().filter(|(_, state)| state.instance.is_some());
        for conn in instances.map(|(conn, _)| *conn).collect::<Vec<_>>() {
            self.send_book_notice(conn);
        }
    }

    /// Withdraws the deliveries that contain forgotten values. They are delivered again at once, and count as no failure.
    fn fence_forgotten(&mut self) {
        let (book, durable) = (&self.personal.book, Some(self.knowledge.durable_sequence));
        self.knowledge.ids.change_each(|_, event| _ = hide_forgotten(book, event));
        let (mut lanes, mut fenced) = (Vec::new(), Vec::new());
        for (name, service) in &mut self.services {
            for (key, lane) in service.lanes.sorted_mut() {
                lane.parked.iter_mut().for_each(hide_reason);
                // Only the first events of a lane have open deliveries, but all of them lose their forgotten values.
                let mut was_exposed = false;
                for (index, pending) in lane.pending.iter_mut().enumerate() {
                    let had_forgotten_values = hide_forgotten(book, &mut pending.event);
                    was_exposed |= had_forgotten_values && index < lane.open.len();
                }
                if !was_exposed {
                    continue;
                }
                lanes.push((name.clone(), key.clone()));
                let Some(conn) = lane.owner.as_ref().and_then(|owner| service.instances.get(owner)?.conn) else {
                    continue;
                };
                // A delivery that is still held behind a commit was never sent. `None`, for never held, is less than any `Some`.
                let sent = lane.pending.iter().zip(&lane.open).filter(|(_, open)| open.held_by <= durable);
                fenced.extend(sent.map(|(pending, open)| (conn, pending.event.position, open.token)));
            }
        }
        for (name, key) in lanes {
            self.withdraw(&name, &key, WithdrawalReason::Failed);
            self.enqueue(&name, &key);
        }
        for (conn, position, token) in fenced {
            let reason = "a person was forgotten; the event is delivered again without their values".to_owned();
            self.send(conn, Fenced { position, token, reason });
        }
    }
}

/// Replaces the reason of a parked lane, which may quote a personal value. Keeps the prefix by which a move finds its lanes.
#[doc(hidden)]
pub fn hide_reason(reason: &mut String) {
    *reason = [if reason.starts_with(UNMATCHED) { UNMATCHED } else { "" }, HIDDEN_REASON].concat();
}

/// Removes forgotten values from an event, and returns whether there were any.
fn hide_forgotten(book: &Book, event: &mut Arc<Event>) -> bool {
    let Some(hidden) = book.hidden(event) else { return false };
    *event = Arc::new(hidden);
    true
}

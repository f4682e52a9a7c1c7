//! Personal values in the bus: they are moved out of new events, and none leaves after its person is forgotten.
//!
//! Caches and reads that are under way may hold events from before a forgetting. So each frame is checked on its way out.

use std::sync::Arc;

use super::{Bus, ConnId, batch::Facts, deliver::WithdrawalReason, moves::UNMATCHED, reads::Purpose};
use crate::{
    event::{Event, NewEvent, Refusal},
    names::{Key, Version},
    personal::{self, AffectedKeys, Book, Change, NOTICE, Rule, Salts},
    planted::Bug,
    store::{LaneChange, LaneRecord, Page, Read},
    wire::{Events, Fenced, FromBus},
};

/// Stands for the reason of a parked lane where forgetting could not reach it.
const REASON_ELSEWHERE: &str = "the reason may be personal, so only its event has it: dacapo events 'type:$Parked'";

#[derive(Debug, Clone, Default)]
pub(super) struct Personal {
    pub(super) book: Book,
    salts: Salts,
    /// There while the book is read after a start. Nothing is judged then, and the answers to other reads wait here: an
    /// instance must hear of a forgetting before it gets a later event.
    pub(super) waiting: Option<Vec<(u64, Page)>>,
}

impl Bus {
    /// Sets the salts for personal values. Without them, forgotten values could be guessed.
    #[must_use]
    pub fn with_salts(mut self, salts: Salts) -> Self {
        self.personal.salts = salts;
        self
    }

    pub(super) fn read_book(&mut self, after: Version) {
        self.personal.waiting.get_or_insert_default();
        self.begin_read(Read::Key { key: personal::key(), after, types: Vec::new(), limit: 0 }, Purpose::Book);
    }

    pub(super) fn book_read(&mut self, page: Page) {
        let Page::Key { events, more, .. } = page else { panic!("a key read was answered with {page:?}") };
        self.personal.book.extend(&events);
        if let Some(last) = events.last().filter(|_| more) {
            return self.read_book(last.version);
        }
        let waiting = self.personal.waiting.take();
        self.notify_all();
        for (id, page) in waiting.into_iter().flatten() {
            self.read_done(id, page);
        }
    }

    /// Whether a batch is a change of the book that its sender may make: a service may declare, the bus anything.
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

    /// Lets a forgetting name its keys: those that the store has found, and those of the events that were decided since. It names
    /// none if some of these events are not in memory any more.
    pub(super) fn name_keys(&self, forgetting: &mut NewEvent, mut affected: AffectedKeys) {
        let change = Change::read(&forgetting.key, &forgetting.event_type, &forgetting.data);
        let (Some(Change::Forgotten(persons)), Some(later)) = (change, self.knowledge.events_after(affected.read_at))
        else {
            return;
        };
        later.for_each(|event| affected.add(event, &persons));
        if self.config.planted.is(Bug::ForgettingOmitsKey) {
            affected.keys.pop_first();
        }
        if self.knows_routines {
            forgetting.attributes = affected.attributes(&persons);
        }
    }

    /// Puts a lane on the durable list.
    pub(super) fn put_lane(&mut self, mut record: LaneRecord) {
        if !self.personal.book.is_empty() {
            record.parked.iter_mut().for_each(hide_reason);
        }
        self.gather.commit.lanes.push(LaneChange::Put(record));
    }

    /// Moves the personal fields out of a batch that is accepted, and that may come of handling an event.
    pub(super) fn separate<'a>(
        &mut self,
        batch: impl Iterator<Item = &'a mut Arc<Event>>,
        handled: Option<&Arc<Event>>,
        facts: &Facts,
    ) {
        let book = &self.personal.book;
        if book.is_empty() {
            return;
        }
        // The keys that it writes or has read.
        let has_values = |key: &Key| self.head_of(key, facts).by_type.iter().any(|(of, _)| book.declares(of));
        let persons = facts.heads.keys().filter(|key| book.is_person(key) || has_values(key)).cloned().collect();
        book.separate(batch, persons, handled, &mut self.personal.salts);
    }

    /// Takes in the event that was appended last, if it changes the book.
    pub(super) fn follow_book(&mut self) {
        match self.gather.commit.events.last().and_then(|event| self.personal.book.apply(event)) {
            Some(Change::Declared(_)) => self.notify_all(),
            Some(Change::Forgotten(_)) => {
                self.fence_forgotten();
                self.notify_all();
                self.end_pauses();
            }
            Some(Change::Lifted(_)) | None => {}
        }
    }

    /// Tells an instance what is personal, and of the latest forgetting.
    pub(super) fn notify(&mut self, conn: ConnId) {
        if !self.personal.book.is_empty() && self.personal.waiting.is_none() {
            let (events, position) = (self.personal.book.notice(), self.knowledge.position);
            self.send(conn, Events { request: NOTICE, events, heads: Vec::new(), position, more: false });
        }
    }

    /// Whether this is the data of an event of the log, as far as that is not forgotten.
    pub(super) fn repeats(&self, sent: &NewEvent, known: &Event) -> bool {
        personal::is_repeated(self.personal.book.hidden(known).as_ref().unwrap_or(known), &sent.data)
    }

    /// The frame without forgotten values.
    pub(super) fn presentable(&self, mut frame: FromBus) -> FromBus {
        let book = &self.personal.book;
        match &mut frame {
            _ if book.last_forgetting().is_none() => {}
            FromBus::Deliver(deliver) => _ = hide(book, &mut deliver.event),
            FromBus::Events(page) => page.events.iter_mut().for_each(|event| _ = hide(book, event)),
            _ => {}
        }
        frame
    }

    fn notify_all(&mut self) {
        let instances = self.conns.iter().filter(|(_, state)| state.instance.is_some());
        for conn in instances.map(|(conn, _)| *conn).collect::<Vec<_>>() {
            self.notify(conn);
        }
    }

    /// Takes back the deliveries that show forgotten values. They come again at once, and count as no failure.
    fn fence_forgotten(&mut self) {
        let (book, durable) = (&self.personal.book, Some(self.knowledge.durable_sequence));
        self.knowledge.ids.change_each(|_, event| _ = hide(book, event));
        let (mut lanes, mut fenced) = (Vec::new(), Vec::new());
        for (name, service) in &mut self.services {
            for (key, lane) in service.lanes.sorted_mut() {
                lane.parked.iter_mut().for_each(hide_reason);
                let mut showed = false;
                for (index, pending) in lane.pending.iter_mut().enumerate() {
                    showed |= hide(book, &mut pending.event) && index < lane.open.len();
                }
                if !showed {
                    continue;
                }
                lanes.push((name.clone(), key.clone()));
                let Some(conn) = lane.owner.as_ref().and_then(|owner| service.instances.get(owner)?.conn) else {
                    continue;
                };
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

/// Replaces the reason of a parked lane, which may quote a personal value. A move knows its own lanes by how their reasons begin.
#[doc(hidden)]
pub fn hide_reason(reason: &mut String) {
    *reason = [if reason.starts_with(UNMATCHED) { UNMATCHED } else { "" }, REASON_ELSEWHERE].concat();
}

/// Says whether there was something to hide.
fn hide(book: &Book, event: &mut Arc<Event>) -> bool {
    book.hidden(event).map(|hidden| *event = Arc::new(hidden)).is_some()
}

//! Keeps large payloads out of memory. Deciding what comes back needs only the other fields of most events, so their
//! payloads are dropped, and read again for the commit that writes them.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use dacapo_core::{
    Data, Event, EventId, Position,
    bookkeeping::is_bookkeeping,
    store::{Reader, StoreError},
};

use super::{courier_of, former::query_from};

/// A payload up to this size takes less memory than what is noted about its event, and stays.
const KEPT_BYTES_MAX: usize = 1 << 10;

/// The events of an export, in its order.
pub(super) type Exported<'a> = Box<dyn Iterator<Item = Result<Arc<Event>, StoreError>> + 'a>;

/// Drops an event's payload, if it is large and no decision reads it.
pub(super) fn without_payload(event: Arc<Event>) -> Arc<Event> {
    let is_read = is_bookkeeping(&event.event_type) || event.key.is_reserved() || courier_of(&event).is_some();
    if is_read || event.data.as_str().len() <= KEPT_BYTES_MAX {
        return event;
    }
    Arc::new(Event { data: Data::null(), ..Event::clone(&event) })
}

/// The payloads that were dropped from the events of a former log.
#[derive(Default)]
pub(super) struct DroppedPayloads<'a> {
    /// The former position and the whole size of each such event.
    events: BTreeMap<EventId, (Position, usize)>,
    /// A second reading of the export, if the former log is one.
    pub(super) export: Option<Exported<'a>>,
    /// The events that were read again, and are not passed yet.
    page: VecDeque<Arc<Event>>,
}

impl DroppedPayloads<'_> {
    /// Returns the event as it is held in memory.
    pub(super) fn drop_from(&mut self, event: Arc<Event>) -> Arc<Event> {
        let bytes = event.bytes();
        let held = without_payload(event);
        if held.bytes() < bytes {
            self.events.insert(held.id.clone(), (held.position, bytes));
        }
        held
    }

    /// The size of an event with its payload.
    pub(super) fn whole_bytes(&self, event: &Event) -> usize {
        self.events.get(&event.id).map_or(event.bytes(), |(_, bytes)| *bytes)
    }

    /// Gives an event its payload back, from the export or the `former` store. Events must come in their former order.
    pub(super) fn put_back(
        &mut self,
        event: &mut Arc<Event>,
        former: &mut Option<&mut dyn Reader>,
    ) -> Result<(), StoreError> {
        let Some((position, _)) = self.events.remove(&event.id) else { return Ok(()) };
        self.page.drain(..self.page.partition_point(|read| read.position < position));
        if self.page.is_empty() {
            if let Some(store) = former {
                self.page = store.query(&query_from(position, 0))?.events.into();
            } else if let Some(export) = &mut self.export {
                let next = export.find(|read| !read.as_ref().is_ok_and(|read| read.position < position));
                self.page.extend(next.transpose()?);
            }
        }
        let Some(whole) = self.page.pop_front().filter(|whole| whole.id == event.id) else {
            let why = format!("the former log has changed at position {position} while it was read; run this again");
            return Err(StoreError::NotAStore(why));
        };
        Arc::make_mut(event).data = whole.data.clone();
        Ok(())
    }
}

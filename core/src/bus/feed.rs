//! Feeds events into lanes, in three ways: live from commits, by reading the log when a service is behind, and key by key
//! for lanes that have *spilled*, which means that some of their events are only in the log and not in memory.
//!
//! A service has looked at the log up to its `loaded`. Its *frontier*, up to which a restart need not read again, is held
//! back by its `outstanding` events: those that are loaded, not done, and in no lane that the store *lists* as behind.
//!
//! Each read covers the log *up to a position*, and events that are committed meanwhile are buffered. So reading meets
//! the live events without gap or overlap.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
};

use super::{
    Bus,
    existing::Existing,
    group_commit::ByType,
    memory::is_lane_full,
    reads::Purpose,
    service::{LaneReading, Pending},
};
use crate::{
    event::Event,
    limits::PAGE_BYTES_MAX,
    marks::bus as marks,
    names::{EventType, Key, Position, ServiceName, Version},
    planted::Bug,
    store::{Commit, KeyHead, LaneChange, Page, Read, UnhandledEvent},
};

/// Buffers the events that are committed while a read is open, since the read may not see them.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct LiveBuffer {
    pub(super) events: VecDeque<UnhandledEvent>,
    bytes: usize,
    /// More events came than the buffer may hold, so it was emptied. The next read fetches them.
    pub(super) overflowed: bool,
}

impl LiveBuffer {
    pub(super) fn push(&mut self, unhandled: UnhandledEvent, events_max: usize) {
        if self.overflowed || self.events.len() >= events_max || self.bytes >= PAGE_BYTES_MAX {
            self.overflowed = true;
            self.events.clear();
        } else {
            self.bytes += unhandled.event.bytes();
            self.events.push_back(unhandled);
        }
    }
}

impl Bus {
    /// Hands the events of a durable commit to the services that take them. For each event, `before` has the last version
    /// of each type on its key before it. `durable_before` is where the log ended before the commit.
    pub(super) fn feed_commit(&mut self, commit: &Commit, before: &[ByType], durable_before: Position) {
        let types: BTreeSet<&EventType> = commit.events.iter().map(|event| &event.event_type).collect();
        let mut affected = Vec::new();
        // With many services, most are not affected by a commit.
        for (name, service) in &mut self.services {
            let is_up_to_date = service.loaded == durable_before && service.reading.is_none();
            let takes_none = || types.iter().all(|it| service.since(it).is_none());
            if is_up_to_date && service.lanes.is_empty() && takes_none() {
                service.loaded = self.knowledge.durable;
            } else if is_up_to_date || service.reading.is_some() || !service.instances.is_empty() {
                affected.push(name.clone());
            }
        }
        for name in affected {
            self.feed_commit_to(&name, commit, before, durable_before);
            self.dirty_services.insert(name);
        }
    }

    fn feed_commit_to(&mut self, name: &ServiceName, commit: &Commit, before: &[ByType], durable_before: Position) {
        let Some(service) = self.services.existing_mut(name) else { return };
        if let Some((_, arriving)) = &mut service.reading {
            let events_max = self.config.limits.read_page_events;
            for (event, before) in commit.events.iter().zip(before) {
                let unhandled = to_unhandled(event, before, &service.types);
                arriving.push(unhandled, events_max);
            }
            return;
        }
        if service.loaded != durable_before {
            return; // It is behind, and reads when there is room.
        }
        for (event, before) in commit.events.iter().zip(before) {
            let Some(service) = self.services.existing_mut(name) else { return };
            if service.room(&self.config.limits, self.is_memory_tight) == 0 {
                self.mark(marks::SERVICE_WINDOW_FULL);
                return; // The window is full: from here on it is behind.
            }
            service.loaded = event.position;
            if service.takes(event) {
                let unhandled = to_unhandled(event, before, &service.types);
                self.feed_event(name, unhandled);
            }
        }
    }

    /// Puts one event, at the service's `loaded`, into its lane.
    fn feed_event(&mut self, name: &ServiceName, unhandled: UnhandledEvent) {
        let limits = &self.config.limits;
        let Some(service) = self.services.existing_mut(name) else { return };
        let pending = Pending::from(unhandled);
        let event = &pending.event;
        let key = event.key.clone();
        if self.knowledge.done(name, event.position).is_some() {
            return; // The page was read before the completion was durable.
        }
        let lane = service.lanes.get_or_insert_with(&key, || {
            let mut lane = super::service::Lane { next_version: event.version, ..Default::default() };
            if let Some((owner, epoch)) = service.idle.take(&key)
                && service.instances.contains_key(&owner)
            {
                lane.owner = Some(owner);
                lane.epoch = epoch;
            }
            Box::new(lane)
        });
        if !lane.spilled && event.version <= lane.loaded_version() {
            return; // The lane was read from the log beyond what the service had looked at.
        }
        // The event stays in the log. If the lane is being read, the read may miss it, so it is buffered.
        if lane.spilled {
            if let Some(reading) = &mut lane.reading {
                // Any number of reads may wait for their turn, so only the open ones have buffers.
                let is_full = is_lane_full(reading.arriving.len(), reading.arriving_bytes, limits);
                if reading.overflowed || is_full || !self.reads.contains_key(&reading.id) {
                    reading.overflowed = true;
                    reading.arriving.clear();
                } else {
                    reading.arriving_bytes += pending.bytes;
                    reading.arriving.push_back(pending);
                }
            }
            return;
        }
        if lane.is_blocked() || is_lane_full(lane.pending.len(), lane.bytes, limits) {
            self.mark(marks::LANE_SPILLED);
            self.list_lane(name, &key);
            if let Some(lane) = self.lane_mut(name, &key) {
                lane.spilled = true;
            }
            return;
        }
        if !lane.listed {
            service.outstanding.insert(pending.event.position, key.clone());
        }
        lane.push(pending, &mut service.pending);
        self.match_arrived(name, &key, 1);
        self.enqueue(name, &key);
    }

    /// Begins to read the next page of the log, if the service is behind and has room.
    pub(super) fn read_next_page(&mut self, name: &ServiceName) {
        let limits = &self.config.limits;
        let durable = self.knowledge.durable;
        let Some(service) = self.services.existing_mut(name) else { return };
        if service.reading.is_some() || service.loaded >= durable {
            return;
        }
        let window = service.window(limits);
        let room = service.room(limits, self.is_memory_tight);
        // Half of the window must be free, so that a full one is not refilled event by event.
        if room == 0 || room < window / 2 {
            return;
        }
        let read = Read::Undone {
            service: name.clone(),
            after: service.loaded,
            types: service.types.clone(),
            limit: limits.read_page_events.min(room),
        };
        let id = self.begin_read(read, Purpose::Service(name.clone()));
        if let Some(service) = self.services.existing_mut(name) {
            service.reading = Some((id, LiveBuffer::default()));
        }
    }

    /// Takes a page of the log past the service's `loaded` position.
    pub(super) fn on_service_read(&mut self, name: &ServiceName, id: u64, page: Page) {
        let Page::Undone { events, through, more } = page else { panic!("an undone read was answered with {page:?}") };
        self.weigh_services();
        let Some(service) = self.services.existing_mut(name) else { return };
        let Some((_, arriving)) = service.reading.take_if(|(open, _)| *open == id) else {
            return; // The service began anew meanwhile.
        };
        self.mark(marks::SERVICE_CATCHES_UP);
        // The read may include a commit that the store has not confirmed yet. Those events will arrive live.
        let durable = self.knowledge.durable;
        let through = through.min(durable);
        for unhandled in events.into_iter().filter(|unhandled| unhandled.event.position <= durable) {
            let Some(service) = self.services.existing_mut(name) else { return };
            service.loaded = unhandled.event.position;
            self.feed_event(name, unhandled);
        }
        let Some(service) = self.services.existing_mut(name) else { return };
        service.loaded = service.loaded.max(through);
        // If the read has reached the end of the log, the events that were committed meanwhile follow on from it.
        if !more && !arriving.overflowed {
            for unhandled in arriving.events {
                let Some(service) = self.services.existing_mut(name) else { return };
                if unhandled.event.position <= service.loaded {
                    continue;
                }
                if service.room(&self.config.limits, self.is_memory_tight) == 0 {
                    break;
                }
                service.loaded = unhandled.event.position;
                if service.takes(&unhandled.event) {
                    self.feed_event(name, unhandled);
                }
            }
        }
        self.dirty_services.insert(name.clone());
    }

    /// Begins to read the next events of a spilled lane, if none of its events is in memory and it could be delivered.
    pub(super) fn read_lane(&mut self, name: &ServiceName, key: &Key) {
        let limits = &self.config.limits;
        let durable = self.knowledge.durable;
        let Some(service) = self.services.existing_mut(name) else { return };
        let Some(lane) = service.lanes.existing(key) else { return };
        if !lane.spilled || lane.reading.is_some() || !lane.pending.is_empty() || lane.is_blocked() {
            return;
        }
        // A lane may exceed the service's window: what it loads is bounded by its own limit, and it must not starve behind
        // the others. But it reads no further than the service has loaded, or busy lanes would keep the window full for ever.
        // Only events that were delivered before may lie further ahead, as after a restart.
        let page_size = limits.lane_pending_max.min(limits.read_page_events);
        let (through, limit) = if lane.paused.is_some() || lane.probe.is_in_flight() {
            // Only the event that was paused, or is being probed, is tried again.
            (durable, 1)
        } else if service.loaded == durable || self.config.planted.is(Bug::LanesReadAhead) {
            (durable, page_size)
        } else if lane.failures > 0 || !lane.attempts.is_empty() {
            // Only the events that were delivered before are read.
            (durable, lane.attempts.len().clamp(1, page_size))
        } else {
            (service.loaded, page_size)
        };
        let (after, types) = (lane.loaded_version(), service.types.clone());
        let read = Read::Lane { service: name.clone(), key: key.clone(), after, through, types, limit };
        let read = self.new_read(read, Purpose::Lane(name.clone(), key.clone()));
        let Some(service) = self.services.existing_mut(name) else { return };
        let Some(lane) = service.lanes.existing_mut(key) else { return };
        lane.reading =
            Some(LaneReading { id: read.id, arriving: VecDeque::new(), arriving_bytes: 0, overflowed: false });
        service.lane_reads.waiting.push_back(read);
        self.begin_lane_reads(name);
    }

    /// Takes a page of a spilled lane.
    pub(super) fn on_lane_read(&mut self, name: &ServiceName, key: &Key, id: u64, page: Page) {
        let Page::Undone { events, more, .. } = page else { panic!("a lane read was answered with {page:?}") };
        let lane_pending_max = self.config.limits.lane_pending_max;
        self.weigh_services();
        self.dirty_services.insert(name.clone());
        let Some(service) = self.services.existing_mut(name) else { return };
        service.lane_reads.open -= 1;
        // The lane may have failed, been parked or been drained meanwhile.
        let Some(lane) = service.lanes.get_mut(key) else { return };
        let Some(reading) = lane.reading.take_if(|reading| reading.id == id) else { return };
        let (mut attempts, failures) = (std::mem::take(&mut lane.attempts), lane.failures);
        self.mark(marks::SPILLED_LANE_READ);
        let read = events.into_iter().map(|unhandled| {
            let attempts = attempts.remove(&unhandled.event.version).unwrap_or_default();
            Pending { attempts, ..unhandled.into() }
        });
        let mut loaded: Vec<Pending> = read.collect();
        // Of attempts before the bus restarted, only the number of failures is known.
        if let Some(first) = loaded.first_mut() {
            first.attempts = first.attempts.max(failures);
        }
        let mut caught_up = !more && !reading.overflowed;
        if caught_up {
            let last = loaded.last().map_or(Version::ZERO, |last| last.event.version);
            let mut arriving = reading.arriving.into_iter().filter(|pending| pending.event.version > last);
            let room = lane_pending_max.saturating_sub(loaded.len());
            loaded.extend(arriving.by_ref().take(room));
            caught_up = arriving.next().is_none(); // What finds no room is read again.
        }
        let knowledge = &self.knowledge;
        loaded.retain(|pending| knowledge.done(name, pending.event.position).is_none());
        // If a probe caused this read, it has succeeded: nothing is left that could fail.
        if loaded.is_empty() && caught_up {
            self.probe_succeeded(name, key, None);
        }
        let Some(service) = self.services.existing_mut(name) else { return };
        let Some(lane) = service.lanes.existing_mut(key) else { return };
        lane.spilled = !caught_up || lane.parked.is_some();
        lane.attempts = attempts;
        if lane.paused.is_some() && !loaded.is_empty() {
            service.resumed.insert(key.clone());
        }
        for pending in loaded {
            lane.push(Pending { is_read_back: true, ..pending }, &mut service.pending);
        }
        if lane.is_drained() {
            self.remove_drained(name, key);
        } else {
            let count = lane.pending.len();
            self.match_arrived(name, key, count);
            self.enqueue(name, key);
        }
    }

    /// Records a lane in the store's list of lanes that are behind, so that the frontier can pass it.
    pub(super) fn list_lane(&mut self, name: &ServiceName, key: &Key) {
        let Some(service) = self.services.existing_mut(name) else { return };
        let Some(lane) = service.lanes.existing_mut(key) else { return };
        if !lane.listed {
            lane.listed = true;
            for pending in &lane.pending {
                service.outstanding.remove(&pending.event.position);
            }
        }
        let record = lane.to_record(name, key);
        self.put_lane(record);
    }

    /// Removes a lane that has nothing left to do. Only its owner and epoch are remembered.
    pub(super) fn remove_drained(&mut self, name: &ServiceName, key: &Key) {
        let lanes_max = self.config.limits.idle_lanes_max;
        let Some(service) = self.services.existing_mut(name) else { return };
        let Some(lane) = service.lanes.remove_existing(key) else { return };
        debug_assert!(lane.open.is_empty() && lane.is_drained(), "only a drained lane is forgotten");
        if let Some(owner) = lane.owner {
            service.idle.insert(key.clone(), owner, lane.epoch, lanes_max);
        }
        if lane.listed {
            self.group_commit.commit.lanes.push(LaneChange::Remove { service: name.clone(), key: key.clone() });
            self.mark(marks::LISTED_LANE_DRAINED);
        }
    }

    /// Lists lanes that hold the frontier too far back.
    pub(super) fn list_slow_lanes(&mut self, name: &ServiceName) {
        let lag_max = self.config.limits.frontier_lag_max;
        loop {
            let Some(service) = self.services.existing(name) else { return };
            let Some((first, key)) = service.outstanding.first_key_value() else { return };
            if service.loaded.0 - first.0 < lag_max {
                return;
            }
            let key = key.clone();
            self.mark(marks::SLOW_LANE_LISTED);
            self.list_lane(name, &key);
        }
    }
}

fn to_unhandled(event: &Arc<Event>, before: &ByType, types: &[crate::store::Taken]) -> UnhandledEvent {
    let head = KeyHead { by_type: Arc::clone(before), ..KeyHead::default() };
    UnhandledEvent { event: Arc::clone(event), previous: head.last_of(types) }
}

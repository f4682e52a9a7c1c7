//! Lets instances of several releases run side by side. Each gets only the types that it has declared: it is their *taker*.
//!
//! A lane whose next event is not for its owner keeps its order. It waits until its open deliveries have ended, and then
//! moves to an instance that takes the type. While there is none, its events wait in the log, like those of a parked
//! lane: in memory they would fill the service's window, and hold the other lanes up.
//!
//! An instance *returns* a lane, by a pause, if its release lacks a type that the key's state needs. Any instance may get it next.

use std::collections::VecDeque;

use super::{Bus, calls::makes_calls, existing::Existing, service::Service};
use crate::names::{EventType, InstanceName, Key, ServiceName};

/// The lanes that wait for an instance that takes one type, the longest waiting first.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct WaitingLanes {
    in_log: VecDeque<Key>,
    pub(super) in_memory: VecDeque<Key>,
    /// Whether a `$TypeNotTaken` event has reported this since the last instance joined.
    pub(super) is_reported: bool,
}

impl WaitingLanes {
    pub(super) fn len(&self) -> usize {
        self.in_log.len() + self.in_memory.len()
    }

    pub(super) fn remove(&mut self, key: &Key) {
        self.in_log.retain(|other| other != key);
        self.in_memory.retain(|other| other != key);
    }
}

impl Bus {
    /// Gives the lanes that wait for a type to instances that take it.
    pub(super) fn find_takers(&mut self, name: &ServiceName) {
        let Some(service) = self.services.existing(name) else { return };
        let types: Vec<EventType> = service.awaiting_type.keys().cloned().collect();
        for event_type in types {
            self.assign_to_takers(name, &event_type);
            self.spill_waiting_lanes(name, &event_type);
        }
    }

    /// Ends the pauses of the lanes that were returned, since the service's instances have changed.
    pub(super) fn offer_returned_lanes(&mut self, name: &ServiceName) {
        let Some(service) = self.services.existing(name).filter(|service| !makes_calls(service)) else { return };
        let returned = service
            .lanes
            .sorted_where(|_, lane| lane.paused.is_some() && lane.backoff.is_some() && lane.owner.is_none());
        for key in returned.into_iter().map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.cancel_backoff(name, &key);
            self.enqueue(name, &key);
        }
    }

    fn assign_to_takers(&mut self, name: &ServiceName, event_type: &EventType) {
        while let Some(service) = self.services.existing_mut(name) {
            let Some(instance) = service.next_instance(|instance| instance.takes(event_type)) else { return };
            let Some(wanted) = service.awaiting_type.existing_mut(event_type) else { return };
            let Some(key) = wanted.in_log.pop_front().or_else(|| wanted.in_memory.pop_front()) else { return };
            let Some(lane) = service.lanes.existing_mut(&key) else { return };
            service.epoch += 1;
            lane.awaited_type = None;
            lane.owner = Some(instance.clone());
            lane.epoch = service.epoch;
            service.last_owner = Some(instance.clone());
            self.enqueue(name, &key);
            self.deliver_to(name, &instance);
        }
    }

    /// Spills the lanes that wait for a type, since they may wait for long. Does nothing if a taker is merely busy.
    fn spill_waiting_lanes(&mut self, name: &ServiceName, event_type: &EventType) {
        let Some(service) = self.services.existing_mut(name) else { return };
        let Some(wanted) = service.awaiting_type.existing_mut(event_type) else { return };
        if wanted.len() == 0 {
            service.awaiting_type.remove(event_type);
            return;
        }
        let takers = || service.instances.values().filter(|instance| instance.takes(event_type));
        if takers().any(|instance| instance.is_available() && instance.credit > 0) {
            return;
        }
        let keys = std::mem::take(&mut wanted.in_memory);
        wanted.in_log.extend(keys.iter().cloned());
        if takers().next().is_none() && !wanted.is_reported {
            wanted.is_reported = true;
            let data = serde_json::json!({ "service": name, "type": event_type, "key": wanted.in_log.front() });
            self.append_system_event(name, "$TypeNotTaken", None, &data);
        }
        for key in &keys {
            self.spill(name, key);
        }
    }
}

impl Service {
    /// The connected instances that take a type.
    pub(super) fn connected_takers<'a>(&'a self, event_type: &'a EventType) -> impl Iterator<Item = &'a InstanceName> {
        let takers = self.instances.iter().filter(|(_, it)| it.conn.is_some() && it.takes(event_type));
        takers.map(|(name, _)| name)
    }
}

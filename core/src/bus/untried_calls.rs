//! Lets the next bus know which calls were never tried, by a [record](crate::untried) in the log.
//!
//! * A call is in doubt from its delivery or its [noted attempt](super::attempts) on, until its courier gives it back as untried.
//! * A bus that shuts down asks its couriers to give back the calls that they have not begun.
//! * The record is written when deliveries stop, and again with the next commit after a call was given back.
//! * A bus that starts delivers no call before it has read its courier's record.

use std::collections::BTreeSet;

use super::{
    Bus,
    attempts::NotesRecord,
    calls::{is_call_of, makes_calls},
    existing::Existing,
    reads::Purpose,
    service::Service,
};
use crate::{
    event::Event,
    names::{Position, ServiceName},
    planted::Bug,
    store::{Page, service_key},
    untried::{CALLS_UNTRIED, UntriedCalls},
};

/// The open calls of a courier that an attempt may have carried out.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct CallsInDoubt {
    /// All calls up to here are in doubt. `None` stands for the end of the log when this bus started.
    pub(super) through: Option<Position>,
    /// The later calls that are in doubt.
    pub(super) later: BTreeSet<Position>,
    /// Whether the record of the previous bus is still being read.
    pub(super) awaits_record: bool,
    pub(super) notes: NotesRecord,
}

impl CallsInDoubt {
    /// The call has ended, or is untried after all.
    pub(super) fn remove(&mut self, call: Position) {
        self.later.remove(&call);
    }
}

impl Bus {
    pub(super) fn read_untried_calls(&mut self) {
        let mut reads = Vec::new();
        for (name, service) in &mut self.services {
            if let Some(read) = UntriedCalls::read(&service_key(name), &service.head) {
                service.in_doubt.awaits_record = true;
                reads.push((name.clone(), read));
            }
            if service.is_paused {
                self.pending_untried_records.insert(name.clone());
            }
        }
        for (name, read) in reads {
            self.begin_read(read, Purpose::UntriedCalls(name));
        }
    }

    /// Takes the result of that read. `page` is `None` if the event is damaged.
    pub(super) fn on_untried_calls_read(&mut self, name: &ServiceName, page: Option<&Page>) {
        let record = if self.config.planted.is(Bug::UntriedRecordOutlivesTerm) {
            page.and_then(UntriedCalls::in_page)
        } else {
            page.and_then(|page| UntriedCalls::valid_in(page, self.term))
        };
        let Some(service) = self.services.existing_mut(name) else { return };
        service.in_doubt = match record {
            Some(record) => {
                let notes = if record.rests_on_notes { NotesRecord::Inherited } else { NotesRecord::None };
                CallsInDoubt { through: Some(record.after), later: record.except, awaits_record: false, notes }
            }
            None => CallsInDoubt::default(),
        };
        self.update_notes_record(name);
        self.schedule_untried_record(name);
        self.dirty_services.insert(name.clone());
    }

    /// Stops all deliveries, because the process is shutting down.
    pub(super) fn drain(&mut self) {
        self.draining = true;
        for name in self.services.keys().cloned().collect::<Vec<_>>() {
            self.recall_calls(&name);
            self.schedule_untried_record(&name);
        }
    }

    /// Records that a call was given back, and that no attempt can have carried it out.
    pub(super) fn mark_untried(&mut self, name: &ServiceName, call: Position) {
        let Some(service) = self.services.existing_mut(name) else { return };
        service.in_doubt.remove(call);
        self.schedule_untried_record(name);
    }

    /// Marks a call as in doubt when it is delivered, unless its receiver notes attempts. Returns whether it was untried before;
    /// false for other events.
    pub(super) fn mark_in_doubt(&mut self, name: &ServiceName, event: &Event, receiver_notes_attempts: bool) -> bool {
        if !is_call_of(&event.event_type, name) {
            return false;
        }
        let Some(Service { in_doubt, lanes, .. }) = self.services.existing_mut(name) else { return false };
        let is_in_doubt_from_start = event.position <= in_doubt.through.unwrap_or(self.position_at_start);
        if is_in_doubt_from_start || in_doubt.later.contains(&event.position) {
            return false;
        }
        let has_noted_attempt = lanes.existing(&event.key).is_some_and(|lane| lane.failures > 0);
        if has_noted_attempt || !receiver_notes_attempts {
            in_doubt.later.insert(event.position);
        }
        !has_noted_attempt
    }

    /// Schedules a courier's record of untried calls, if deliveries to it have stopped.
    pub(super) fn schedule_untried_record(&mut self, name: &ServiceName) {
        if self.draining || self.services.existing(name).is_some_and(|service| service.is_paused) {
            self.pending_untried_records.insert(name.clone());
        }
    }

    /// Writes the scheduled records. Waits while a commit is in flight, so that each commit has at most one for a courier.
    pub(super) fn write_untried_records(&mut self) {
        if self.pending_untried_records.is_empty() || self.group_commit.is_in_flight() {
            return;
        }
        for name in std::mem::take(&mut self.pending_untried_records) {
            if let Some(record) = self.build_untried_record(&name) {
                self.append_system_event(&name, CALLS_UNTRIED, None, &serde_json::json!(record));
            }
        }
    }

    fn build_untried_record(&mut self, name: &ServiceName) -> Option<UntriedCalls> {
        let service = self.services.existing_mut(name)?;
        let is_stopped = self.draining || service.is_paused;
        if !is_stopped || !makes_calls(service) || service.in_doubt.awaits_record {
            return None;
        }
        if service.lanes.is_empty() && service.loaded == self.knowledge.durable {
            // No call is left, so these have ended since the previous bus wrote its record.
            service.in_doubt.later.clear();
        }
        let CallsInDoubt { through, later, .. } = &service.in_doubt;
        Some(UntriedCalls::new(name.clone(), self.term, through.unwrap_or(self.position_at_start), later))
    }
}

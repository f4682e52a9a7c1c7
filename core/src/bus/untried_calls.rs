//! Calls that were never tried stay so for the next bus, by a [record](crate::untried) in the log.
//!
//! * A call is in doubt from its delivery on, until its courier gives it back as untried.
//! * A bus that ends asks its couriers to give back what they have not begun.
//! * The record is written when deliveries stop, and again with the next commit after a call was given back.
//! * A bus that starts delivers no call before it has read its courier's record.

use std::collections::BTreeSet;

use super::{
    Bus,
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
    /// All up to here; none for all that this bus has inherited.
    through: Option<Position>,
    /// These later ones.
    later: BTreeSet<Position>,
    /// The record of the former bus is being read.
    pub(super) awaits_record: bool,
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
                self.records_due.insert(name.clone());
            }
        }
        for (name, read) in reads {
            self.begin_read(read, Purpose::UntriedCalls(name));
        }
    }

    /// There is no page if the event is damaged.
    pub(super) fn untried_calls_read(&mut self, name: &ServiceName, page: Option<&Page>) {
        let record = if self.config.planted.is(Bug::UntriedRecordOutlivesTerm) {
            page.and_then(UntriedCalls::in_page)
        } else {
            page.and_then(|page| UntriedCalls::valid_in(page, self.term))
        };
        let Some(service) = self.services.existing_mut(name) else { return };
        service.in_doubt = match record {
            Some(record) => CallsInDoubt { through: Some(record.after), later: record.except, awaits_record: false },
            None => CallsInDoubt::default(),
        };
        self.plan_record(name);
        self.dirty.insert(name.clone());
    }

    /// The process is about to end.
    pub(super) fn drain(&mut self) {
        self.draining = true;
        if !self.knows_routines {
            return;
        }
        for name in self.services.keys().cloned().collect::<Vec<_>>() {
            self.recall_calls(&name);
            self.plan_record(&name);
        }
    }

    /// A call has come back, and no attempt can have carried it out.
    pub(super) fn note_untried(&mut self, name: &ServiceName, call: Position) {
        let Some(service) = self.services.existing_mut(name) else { return };
        service.in_doubt.remove(call);
        self.plan_record(name);
    }

    /// Notes the delivery of an event, if it is a call. Returns whether that was untried until now.
    pub(super) fn hand_out(&mut self, name: &ServiceName, event: &Event) -> bool {
        if !is_call_of(&event.event_type, name) {
            return false;
        }
        let Some(Service { in_doubt, .. }) = self.services.existing_mut(name) else { return false };
        event.position > in_doubt.through.unwrap_or(self.inherited) && in_doubt.later.insert(event.position)
    }

    /// Has the record of a courier written, if nothing is delivered to it.
    pub(super) fn plan_record(&mut self, name: &ServiceName) {
        if self.draining || self.services.existing(name).is_some_and(|service| service.is_paused) {
            self.records_due.insert(name.clone());
        }
    }

    /// Waits while a commit is under way, so that each commit has at most one record of a courier.
    pub(super) fn write_due_records(&mut self) {
        if self.records_due.is_empty() || self.gather.is_under_way() {
            return;
        }
        for name in std::mem::take(&mut self.records_due) {
            if let Some(record) = self.record_of(&name) {
                self.system_event(&name, CALLS_UNTRIED, None, &serde_json::json!(record));
            }
        }
    }

    fn record_of(&mut self, name: &ServiceName) -> Option<UntriedCalls> {
        let service = self.services.existing_mut(name)?;
        let gets_nothing = self.draining || service.is_paused;
        if !self.knows_routines || !gets_nothing || !makes_calls(service) || service.in_doubt.awaits_record {
            return None;
        }
        if service.lanes.is_empty() && service.loaded == self.knowledge.durable {
            // These have ended after the former bus wrote its record.
            service.in_doubt.later.clear();
        }
        let CallsInDoubt { through, later, .. } = &service.in_doubt;
        Some(UntriedCalls::new(name.clone(), self.term, through.unwrap_or(self.inherited), later))
    }
}

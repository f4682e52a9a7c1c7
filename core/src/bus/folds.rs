//! Keeps the [record of folded types](crate::folds), and tells it to the instances that have states.
//!
//! * A `hello` with folds waits until its service's record has been read.
//! * A `welcome` has the record if that says more than the `hello`.
//! * A lane that an instance refuses goes to one that folds all of the record.
//! * When the record grows, the other instances with states are disconnected. So none of them commits again before it knows.

use super::{
    Bus, ConnId, deliver::WithdrawalReason, existing::Existing, reads::Purpose, service::Service, types::TRY_AGAIN,
};
use crate::{
    event::Data,
    folds::{FOLDS_ADDED, FoldRecord, Folds},
    names::{InstanceName, Key, ServiceName},
    store::{Page, service_key},
    wire::{ErrorCode, Hello, RECOVERING},
};

/// The record must fit into an event, and into a `welcome`. This is room for thousands of types.
const RECORD_BYTES_MAX: usize = 256 << 10;

/// Code, message and help.
type Refusal = (ErrorCode, String, String);

impl Bus {
    /// Whether a `hello` has to wait for the record. If so, it is handled again when that has been read.
    pub(super) fn awaits_fold_record(&mut self, conn: ConnId, hello: &Hello) -> bool {
        let unread = self.services.get(&hello.service).filter(|service| service.folded.is_none());
        let Some(service) = unread.filter(|_| !hello.folds.is_empty()) else { return false };
        let read = FoldRecord::read(service_key(&service.name), &service.head);
        self.begin_read(read, Purpose::FoldRecord { conn, hello: Box::new(hello.clone()) });
        true
    }

    /// Takes the result of that read. `page` is `None` if the event is damaged, and then the record begins anew.
    pub(super) fn on_fold_record_read(&mut self, conn: ConnId, hello: Hello, page: Option<&Page>) {
        if let Some(service) = self.services.existing_mut(&hello.service) {
            service.folded.get_or_insert_with(|| page.map_or_default(FoldRecord::in_page));
        }
        if self.conns.contains_key(&conn) {
            self.handle_hello(conn, hello);
        }
    }

    /// The record with the folds of a `hello`, if it lacks some of them.
    pub(super) fn extended_fold_record(&self, hello: &Hello) -> Result<Option<FoldRecord>, Refusal> {
        let service = self.services.get(&hello.service);
        let mut record = service.and_then(|service| service.folded.clone()).unwrap_or_default();
        if hello.folds.without(&record.folds).next().is_none() {
            return Ok(None);
        }
        if let Some(service) = service.filter(|_| record.folds.is_empty()) {
            let Some(last) = &service.last_change else {
                return Err((ErrorCode::Unavailable, RECOVERING.to_owned(), TRY_AGAIN.to_owned()));
            };
            let taken = service.type_names().into_iter().chain(&last.given_up);
            record.unknown = taken.filter(|it| !hello.types.contains(it)).cloned().collect();
        }
        record.folds = record.folds.iter().chain(hello.folds.iter()).collect();
        if Data::of(&record).as_str().len() > RECORD_BYTES_MAX {
            let message = format!("the folded types of {} take more than {RECORD_BYTES_MAX} bytes", hello.service);
            return Err((ErrorCode::TypesDiffer, message, "split the service".to_owned()));
        }
        Ok(Some(record))
    }

    /// Called when a lane's owner has paused it. Returns whether that owner lacks folds, and another instance has got the lane.
    pub(super) fn move_to_release_with_all_folds(&mut self, name: &ServiceName, key: &Key) -> bool {
        let Some(service) = self.services.existing(name) else { return false };
        let Some(lane) = service.lanes.existing(key) else { return false };
        let owner = lane.owner.as_ref().and_then(|owner| service.instances.get(owner));
        let Some(next) = lane.pending.front().filter(|_| owner.is_some_and(|it| it.lacks_folds)) else { return false };
        // The least busy one, also if it has no credit now.
        let fitting = service.instances.iter().filter(|(_, it)| it.ready && it.conn.is_some() && !it.lacks_folds);
        let fitting = fitting.filter(|(_, it)| it.takes(&next.event.event_type));
        let Some(taker) = fitting.min_by_key(|(_, it)| it.open).map(|(name, _)| name.clone()) else { return false };
        self.disown_for(name, key, Some(taker));
        true
    }

    /// Writes an extended record, unless the service's registration has just done so.
    pub(super) fn write_fold_record(&mut self, name: &ServiceName, record: FoldRecord) {
        let Some(service) = self.services.existing_mut(name) else { return };
        if service.folded.as_ref() == Some(&record) {
            return;
        }
        let mut data = serde_json::json!(record);
        data["service"] = name.as_str().into();
        service.folded = Some(record);
        let with_states = service.instances.iter().filter(|(_, instance)| instance.has_states);
        let outdated: Vec<(InstanceName, ConnId)> =
            with_states.filter_map(|(name, instance)| Some((name.clone(), instance.conn?))).collect();
        self.append_system_event(name, FOLDS_ADDED, None, &data);
        for (instance, conn) in outdated {
            for key in self.lanes_of(name, &instance) {
                self.withdraw(name, &key, WithdrawalReason::Returned);
                self.enqueue(name, &key);
            }
            self.close(conn, "another release of the service folds further types; reconnect");
        }
    }
}

impl Service {
    /// The record for the `welcome` of an instance with these folds.
    pub(super) fn folded_beyond(&self, folds: &Folds) -> Option<Box<FoldRecord>> {
        let record = self.folded.as_ref().filter(|_| !folds.is_empty())?;
        (record.folds != *folds || !record.unknown.is_empty()).then(|| Box::new(record.clone()))
    }
}

//! Which types a service takes, and how that changes from release to release.
//!
//! A `hello` with a new type adds it, from the end of the log on, and interrupts no other instance. Only an
//! administrator can give a type up, or have its past events delivered. A type that was given up is refused in a `hello`:
//! otherwise a late instance of an old release would bring it back.
//!
//! Each change is a `$TypesChanged` event. The last one lists all that was given up, and a bus reads it when it starts.

use serde::Deserialize;

use super::{
    AdminAnswer, Bus, ConnId, TypeStatus, TypesEdit, TypesStatus,
    admin::{error, no_such_service},
    audit::add_actor,
    deliver::WithdrawalReason,
    existing::Existing,
    reads::Purpose,
    service::{Lane, Service, sort_and_dedup},
    takers::WaitingLanes,
};
use crate::{
    limits::TYPES_PER_SERVICE_MAX,
    marks::bus as marks,
    names::{EventType, Key, Position, ServiceName, TokenName, Version},
    store::{Page, Read, Taken, service_key},
    wire::{ErrorCode, Hello, RECOVERING, Start},
};

const TYPES_CHANGED: &str = "$TypesChanged";

pub(super) const TRY_AGAIN: &str = "try again in a moment";

/// The data of a service's last `$TypesChanged` event.
#[derive(Debug, Clone, Default, Hash, Deserialize)]
#[serde(default)]
pub(super) struct LastChange {
    /// Oldest first. Beyond [`TYPES_PER_SERVICE_MAX`] the oldest are forgotten.
    pub(super) given_up: Vec<EventType>,
    /// If a `hello` made the change: what it added.
    added: Vec<EventType>,
}

impl Bus {
    /// Asks the store for the last change of each service that had one.
    pub(super) fn read_last_changes(&mut self) {
        let mut changed = Vec::new();
        for (name, service) in &mut self.services {
            if let Some((_, version)) = service.head.by_type.iter().find(|(it, _)| it.as_str() == TYPES_CHANGED) {
                service.last_change = None;
                changed.push((name.clone(), Version(version.0 - 1)));
            }
        }
        for (name, after) in changed {
            let read = Read::Key { key: service_key(&name), after, types: Vec::new(), limit: 1 };
            self.begin_read(read, Purpose::LastChange(name));
        }
    }

    /// Takes the result of that read. `page` is `None` if the event is damaged, and then no type counts as given up.
    pub(super) fn on_last_change_read(&mut self, name: &ServiceName, page: Option<Page>) {
        let change = page.and_then(|page| {
            let Page::Key { events, .. } = page else { panic!("a key read was answered with {page:?}") };
            events.first()?.data.to().ok()
        });
        if let Some(service) = self.services.existing_mut(name) {
            service.last_change = Some(change.unwrap_or_default());
        }
    }

    /// Adds the types of a `hello` that its service does not take yet. The error is a code, a message and a help text.
    pub(super) fn add_new_types(&mut self, hello: &Hello) -> Result<(), (ErrorCode, String, String)> {
        let (name, since) = (&hello.service, self.knowledge.position);
        let Some(service) = self.services.existing_mut(name) else { return Ok(()) };
        let added = sort_and_dedup(hello.types.iter().filter(|it| service.since(it).is_none()).cloned().collect());
        if added.is_empty() {
            return Ok(());
        }
        // There is no `last_change` while it is still read from the store, after a start.
        let Some(last) = &mut service.last_change else {
            return Err((ErrorCode::Unavailable, RECOVERING.to_owned(), TRY_AGAIN.to_owned()));
        };
        let refused: Vec<&str> = added.iter().filter(|it| last.given_up.contains(it)).map(EventType::as_str).collect();
        if !refused.is_empty() {
            let message = format!("{name} has given up types that {} takes: {}", hello.instance, refused.join(", "));
            let add = refused.join(" --add ");
            let help = format!("run a release without them, or take them again: dacapo types {name} --add {add}");
            return Err((ErrorCode::TypesDiffer, message, help));
        }
        let count = service.types.len() + added.len();
        if count > TYPES_PER_SERVICE_MAX {
            let message = format!("the releases of {name} take {count} types, the limit is {TYPES_PER_SERVICE_MAX}");
            let help = format!("give up those that are not needed any more: dacapo types {name} --give-up TYPE");
            return Err((ErrorCode::TypesDiffer, message, help));
        }
        last.added.clone_from(&added);
        let given_up = last.given_up.clone();
        service.types.extend(added.iter().map(|event_type| Taken { event_type: event_type.clone(), since }));
        service.types.sort();
        service.widened_at = since;
        // An open read may reach beyond this position, and would leave the added types out.
        service.reading = None;
        self.group_commit.commit.services.push(service.to_record());
        let data = serde_json::json!({
            "service": name, "types": service.type_names(), "start": Start::Now, "given_up": given_up,
            "added": added, "instance": hello.instance,
        });
        self.append_system_event(name, TYPES_CHANGED, None, &data);
        self.mark(marks::TYPES_CHANGED);
        self.dirty_services.insert(name.clone());
        Ok(())
    }

    pub(super) fn types_status(&self, name: &ServiceName) -> AdminAnswer {
        let Some(service) = self.services.get(name) else { return no_such_service(name) };
        let Some(last) = &service.last_change else { return recovering_error() };
        let types = service.types.iter().map(|Taken { event_type, since }| TypeStatus {
            event_type: event_type.clone(),
            since: *since,
            instances: service.connected_takers(event_type).cloned().collect(),
            lanes_waiting: service.awaiting_type.get(event_type).map_or(0, WaitingLanes::len),
        });
        let given_up = sort_and_dedup(last.given_up.clone());
        AdminAnswer::Types(TypesStatus { service: name.clone(), types: types.collect(), given_up })
    }

    /// The service takes exactly these types from now on.
    pub(super) fn change_types(
        &mut self,
        name: &ServiceName,
        types: Vec<EventType>,
        start: Start,
        by: Option<&TokenName>,
    ) -> AdminAnswer {
        let Some(service) = self.services.get(name) else { return no_such_service(name) };
        let mut added: Vec<EventType> = types.iter().filter(|it| service.since(it).is_none()).cloned().collect();
        if added.is_empty()
            && let Some(last) = &service.last_change
        {
            // The new release may already have added the types by its `hello`.
            added.extend(last.added.iter().filter(|it| types.contains(it)).cloned());
        }
        let from_beginning = if start == Start::Beginning { added } else { Vec::new() };
        self.set_types(name, types, &from_beginning, start, by)
    }

    /// Changes single types, and leaves the others as they are.
    pub(super) fn edit_types(&mut self, name: &ServiceName, edit: &TypesEdit, by: Option<&TokenName>) -> AdminAnswer {
        let Some(service) = self.services.get(name) else { return no_such_service(name) };
        let Some(last) = &service.last_change else { return recovering_error() };
        if let Some(refusal) = validate_edit(service, last, edit) {
            return refusal;
        }
        let remaining = service.type_names().into_iter().filter(|it| !edit.give_up.contains(it));
        let types = remaining.chain(&edit.add).cloned().collect();
        let start = if edit.from_beginning.is_empty() { Start::Now } else { Start::Beginning };
        self.set_types(name, types, &edit.from_beginning, start, by)
    }

    pub(super) fn set_types(
        &mut self,
        name: &ServiceName,
        types: Vec<EventType>,
        from_beginning: &[EventType],
        start: Start,
        by: Option<&TokenName>,
    ) -> AdminAnswer {
        let (types, end) = (sort_and_dedup(types), self.knowledge.position);
        if types.len() > TYPES_PER_SERVICE_MAX {
            let message = format!("{} types are more than {TYPES_PER_SERVICE_MAX}", types.len());
            return error(ErrorCode::LimitReached, message, "split the service");
        }
        let Some(service) = self.services.existing_mut(name) else { return no_such_service(name) };
        let Some(LastChange { mut given_up, .. }) = service.last_change.take() else { return recovering_error() };
        // What it took so far and does not take any more joins what was given up. Only the latest of those are remembered.
        given_up.extend(service.type_names().into_iter().cloned());
        given_up.retain(|it| !types.contains(it));
        given_up.drain(..given_up.len().saturating_sub(TYPES_PER_SERVICE_MAX));
        // A type that it takes already keeps its start, and a new one starts at the end of the log, unless its past is wanted.
        let since = |it| if from_beginning.contains(it) { Position::ZERO } else { service.since(it).unwrap_or(end) };
        let taken = types.iter().map(|it| Taken { event_type: it.clone(), since: since(it) }).collect();
        // The service must go through the log again if it now wants past events that it did not take before.
        let rewinds = from_beginning.iter().any(|it| service.since(it) != Some(Position::ZERO));
        let mut data = serde_json::json!({
            "service": name, "types": types, "start": start, "given_up": given_up, "from_beginning": from_beginning,
        });
        add_actor(&mut data, by);
        service.last_change = Some(LastChange { given_up, added: Vec::new() });
        self.reset_service(name, taken, rewinds);
        self.mark(marks::TYPES_CHANGED);
        AdminAnswer::Done(self.append_system_event(name, TYPES_CHANGED, None, &data))
    }

    /// Drops what a service has in memory, and restarts it at its frontier, or with `rewinds` at the beginning of the log.
    /// Completed events are not delivered again, since the store knows each completion.
    fn reset_service(&mut self, name: &ServiceName, types: Vec<Taken>, rewinds: bool) {
        let Some(service) = self.services.existing(name) else { return };
        let conns: Vec<ConnId> = service.instances.values().filter_map(|instance| instance.conn).collect();
        for conn in conns {
            self.close(conn, "the types of the service have changed; reconnect");
        }
        // The keys are collected after closing, because a disconnect may remove a lane.
        let Some(service) = self.services.existing(name) else { return };
        let keys: Vec<Key> = service.lanes.sorted().map(|(key, _)| key.clone()).collect();
        for key in &keys {
            self.withdraw(name, key, WithdrawalReason::Failed);
            self.cancel_backoff(name, key);
        }
        let Some(service) = self.services.existing_mut(name) else { return };
        let is_courier = super::calls::makes_calls(service);
        service.types = types;
        // Lanes that the store lists as behind stay, without their events. The others come again when the log is read.
        service.lanes.retain(|lane| lane.listed);
        let mut records = Vec::new();
        for (key, lane) in service.lanes.sorted_mut() {
            let parked = lane.parked.take();
            let next_version = match (rewinds, lane.pending.front()) {
                (true, _) => Version::ZERO,
                (false, Some(first)) => first.event.version,
                (false, None) => lane.next_version,
            };
            // Another event may be the first now, and it has not failed. A courier keeps the note of its attempt.
            let failures = if parked.is_some() || is_courier { lane.failures } else { 0 };
            **lane = Lane { next_version, failures, parked, listed: true, spilled: true, ..Lane::default() };
            records.push(lane.to_record(name, key));
        }
        for record in records {
            self.put_lane(record);
        }
        let Some(service) = self.services.existing_mut(name) else { return };
        service.idle.clear();
        service.unowned.clear();
        service.suspects.clear();
        service.awaiting_type.clear();
        service.widened_at = Position::ZERO;
        for instance in service.instances.values_mut() {
            instance.queue.clear();
        }
        service.pending = super::memory::PendingSize::default();
        service.resumed.clear();
        service.outstanding.clear();
        service.reading = None;
        if rewinds {
            service.frontier = Position::ZERO;
        }
        service.loaded = service.frontier;
        self.group_commit.commit.services.push(service.to_record());
        let lanes: Vec<Key> = service.lanes.sorted().map(|(key, _)| key.clone()).collect();
        for key in lanes {
            self.enqueue(name, &key);
        }
        self.dirty_services.insert(name.clone());
    }
}

fn recovering_error() -> AdminAnswer {
    error(ErrorCode::Unavailable, RECOVERING.to_owned(), TRY_AGAIN)
}

/// Returns the error with which an edit is refused, if there is one.
fn validate_edit(service: &Service, last: &LastChange, edit: &TypesEdit) -> Option<AdminAnswer> {
    let (name, TypesEdit { add, give_up, from_beginning }) = (&service.name, edit);
    if *edit == TypesEdit::default() {
        return Some(error(ErrorCode::Malformed, "no change is named".to_owned(), "name at least one type"));
    }
    if let Some(both) = give_up.iter().find(|it| add.contains(it) || from_beginning.contains(it)) {
        let message = format!("{both} cannot be both taken and given up");
        return Some(error(ErrorCode::Malformed, message, "choose one of the two"));
    }
    // Giving a type up twice is harmless: the first answer may have been lost.
    let mut named = give_up.iter().filter(|it| !last.given_up.contains(it)).chain(from_beginning);
    if let Some(unknown) = named.find(|it| service.since(it).is_none() && !add.contains(it)) {
        let help = format!("check its spelling: `dacapo types {name}` lists the types");
        return Some(error(ErrorCode::NotFound, format!("{name} does not take {unknown}"), &help));
    }
    let (taken, instance) = give_up.iter().find_map(|it| Some((it, service.connected_takers(it).next()?)))?;
    let message = format!("{taken} is not given up, because {instance} is connected and takes it");
    Some(error(ErrorCode::TypesDiffer, message, "stop the instances that take it first"))
}

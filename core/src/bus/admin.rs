//! Requests of administrators: list, retry, skip, pause, change a service's types. Each change is an event in the log.

use std::collections::BTreeMap;

use super::{
    Admin, AdminAnswer, Bus, ConnId, InstanceStatus, LaneStatus, Output, ServiceStatus,
    audit::add_actor,
    calls::{is_call_of, makes_calls},
    deliver::Ending,
    existing::Existing,
    reads::Purpose,
    replays::ReplayDecision,
    service::{Lane, Service},
};
use crate::{
    bookkeeping::UNREADABLE_SKIPPED,
    call::Hold,
    limits::PAGE_EVENTS_MAX,
    marks::bus as marks,
    names::{InstanceName, Key, ServiceName, TokenName, Version},
    pause::PausedBy,
    personal::Change,
    store::{LaneChange, Page, Read, UnhandledEvent},
    wire::{Error, ErrorCode, Produced},
};

/// How a parked lane is unparked.
#[derive(Clone, Copy)]
pub(super) enum Unpark<'a> {
    Retry,
    /// The event is skipped. This holds the events that the bus has written on the service's behalf.
    Skip(&'a [Produced]),
    /// A call is skipped, and cannot get its response for this reason.
    SkipWithoutResponse(&'a str),
}

impl Bus {
    pub(super) fn handle_admin(&mut self, conn: ConnId, admin: Admin, by: Option<TokenName>) {
        let answer = match admin {
            Admin::Services => AdminAnswer::Services(self.services.values().map(service_status).collect()),
            Admin::Waiting => AdminAnswer::Waiting(self.services.values().map(|it| self.service_facts(it)).collect()),
            Admin::Call { service, key } => AdminAnswer::Call(self.call_facts(&service, &key)),
            Admin::Lanes { service, parked, after, limit } => match self.services.get(&service) {
                Some(service) => AdminAnswer::Lanes(lane_statuses(service, parked, after.as_ref(), limit)),
                None => no_such_service(&service),
            },
            Admin::Lane { service, key } => match self.lane_facts(&service, key) {
                Some(facts) => AdminAnswer::Lane(Box::new(facts)),
                None => no_such_service(&service),
            },
            Admin::Outlook { service, key } => AdminAnswer::Outlook(self.outlook(&service, &key)),
            Admin::Pause { service } => {
                let by = by.map_or(PausedBy::Anonymous, |token| PausedBy::Token(token.to_string()));
                self.pause_service(&service, &by)
            }
            Admin::Resume { service } => self.resume_service(&service, by.as_ref()),
            Admin::Retry { service, key } => return self.read_parked(conn, service, key, false, by),
            // With no courier to serve it, the call may not be in memory, so it is read from the log.
            Admin::Skip { service, key } if self.lacks_courier(&service, &key) => {
                return self.read_first_call(conn, service, key, None, by);
            }
            Admin::Skip { service, key } => {
                self.park_for_skip(&service, &key);
                return self.read_parked(conn, service, key, true, by);
            }
            // The two arms after this one need a service that exists.
            Admin::SkipCall { service, .. } | Admin::SkipUnreadable { service, .. }
                if !self.services.contains_key(&service) =>
            {
                no_such_service(&service)
            }
            Admin::SkipCall { service, key, position } => {
                return self.read_first_call(conn, service, key, Some(position), by);
            }
            Admin::SkipUnreadable { service, key, position } => {
                let mut data = serde_json::json!({ "service": service, "key": key, "position": position });
                add_actor(&mut data, by.as_ref());
                AdminAnswer::Done(self.append_system_event(&service, UNREADABLE_SKIPPED, None, &data))
            }
            Admin::ChangeTypes { service, types, start } => self.change_types(&service, types, start, by.as_ref()),
            Admin::Types { service } => self.types_status(&service),
            Admin::EditTypes { service, edit } => self.edit_types(&service, &edit, by.as_ref()),
            Admin::Audit(event) => return self.queue_audit_event(conn, event, None),
            Admin::Forget { persons, affected } => {
                let event = Change::Forgotten(persons).event(by.as_ref().map(TokenName::as_str));
                return self.queue_audit_event(conn, event, affected);
            }
        };
        self.respond(conn, answer);
    }

    pub(super) fn respond(&mut self, conn: ConnId, answer: AdminAnswer) {
        self.outbox.push(self.group_commit.barrier(), Output::Answer { conn, answer });
    }

    /// Begins a retry or a skip. Its audit event names the parked event as its cause, so that event is read first.
    pub(super) fn read_parked(&mut self, conn: ConnId, name: ServiceName, key: Key, skip: bool, by: Option<TokenName>) {
        let Some(service) = self.services.get(&name) else { return self.respond(conn, no_such_service(&name)) };
        let Some(lane) = service.lanes.get(&key).filter(|lane| lane.parked.is_some()) else {
            return self.respond(conn, not_parked(&name, &key));
        };
        let after = Version(lane.next_version.0.saturating_sub(1));
        let (through, types) = (self.knowledge.durable, service.types.clone());
        let read =
            Read::Lane { service: name.clone(), key: key.clone(), after, through, types: types.clone(), limit: 1 };
        self.begin_read(read, Purpose::Parked { conn, service: name, key, types, skip, by });
    }

    /// Continues a retry or a skip once the parked event has been read.
    pub(super) fn on_parked_read(
        &mut self,
        conn: ConnId,
        (name, key): (&ServiceName, &Key),
        skip: bool,
        by: Option<&TokenName>,
        page: Page,
    ) {
        let Page::Undone { events, .. } = page else { panic!("a lane read was answered with {page:?}") };
        let first = events.into_iter().next();
        let action = match &first {
            // A call is given up, which writes its response first and unparks the lane afterwards.
            Some(call) if skip && self.begin_give_up(conn, name, call, by) => return,
            Some(call) if skip && is_call_of(&call.event.event_type, name) => {
                Unpark::SkipWithoutResponse("its data is not that of a call")
            }
            Some(_) if skip => Unpark::Skip(&[]),
            // Since its types changed, nothing may be left to skip.
            _ => Unpark::Retry,
        };
        self.unpark(conn, (name, key), first, action, by);
    }

    /// Unparks a lane by retrying or skipping its `first` event, and answers the administrator.
    pub(super) fn unpark(
        &mut self,
        conn: ConnId,
        (name, key): (&ServiceName, &Key),
        first: Option<UnhandledEvent>,
        action: Unpark<'_>,
        by: Option<&TokenName>,
    ) {
        self.cancel_probe(name, key);
        let Some(service) = self.services.existing_mut(name) else { return };
        let is_courier = makes_calls(service);
        // Another administrator may have been faster.
        let Some(lane) = service.lanes.get_mut(key).filter(|lane| lane.parked.is_some()) else {
            return self.respond(conn, not_parked(name, key));
        };
        let skip = !matches!(action, Unpark::Retry);
        let failures = lane.failures;
        let reason = lane.parked.take();
        // A courier keeps the note of its attempt.
        lane.failures = if is_courier { failures.min(1) } else { 0 };
        lane.disconnects = 0;
        if let Some(hold) = reason.as_deref().and_then(Hold::of) {
            lane.replay_decisions[hold as usize] =
                Some(ReplayDecision { skips: skip, through: self.knowledge.position });
        }
        let cause = first.as_ref().map(|first| (first.event.id.clone(), first.event.correlation.clone()));
        let position = first.as_ref().map(|first| first.event.position);
        let mut data = serde_json::json!({
            "service": name, "key": key, "position": position, "failures": failures, "parked_because": reason,
        });
        add_actor(&mut data, by);
        if let Unpark::SkipWithoutResponse(reason) = action {
            data["no_response_because"] = reason.into();
        }
        if !skip && let Some(first) = &first {
            self.match_retried(name, &first.event, reason.as_deref());
        }
        if skip && let Some(first) = first {
            let produced = if let Unpark::Skip(produced) = action { produced } else { &[] };
            let Some(service) = self.services.existing_mut(name) else { return };
            let Some(lane) = service.lanes.existing_mut(key) else { return };
            debug_assert!(lane.pending.is_empty(), "a parked lane holds nothing");
            let position = first.event.position;
            // A parked lane holds no events. The skipped one is put back, so that it ends as a delivered one would.
            lane.push(first.into(), &mut service.pending);
            self.finish_event(name, key, position, Ending { produced, ..Ending::skipped() });
            self.mark(marks::SKIPPED);
        } else {
            let Some(lane) = self.lane_mut(name, key) else { return };
            let record = lane.to_record(name, key);
            self.group_commit.commit.lanes.push(LaneChange::Put(record));
            self.enqueue(name, key);
            self.mark(marks::RETRIED);
        }
        let event_type = if skip { "$Skipped" } else { "$Retried" };
        let audit_position = self.append_system_event(name, event_type, cause, &data);
        let answer = match action {
            Unpark::SkipWithoutResponse(reason) => {
                AdminAnswer::SkippedWithoutResponse { position: audit_position, reason: reason.to_owned() }
            }
            Unpark::Retry | Unpark::Skip(_) => AdminAnswer::Done(audit_position),
        };
        self.respond(conn, answer);
    }
}

pub(super) fn error(code: ErrorCode, message: String, help: &str) -> AdminAnswer {
    AdminAnswer::Error(Error::new(code, message, help))
}

pub(super) fn no_such_service(name: &ServiceName) -> AdminAnswer {
    error(ErrorCode::NotFound, format!("there is no service {name}"), "GET /v1/services lists the services")
}

pub(super) fn not_parked(name: &ServiceName, key: &Key) -> AdminAnswer {
    error(
        ErrorCode::NotFound,
        format!("the lane {key} of {name} is not parked"),
        "GET /v1/services/{service}/lanes?parked=true lists the parked lanes; a call can also be skipped once an attempt has failed",
    )
}

fn service_status(service: &Service) -> ServiceStatus {
    ServiceStatus {
        name: service.name.clone(),
        types: service.types.clone(),
        frontier: service.current_frontier(),
        loaded: service.loaded,
        pending: service.pending.events,
        open: service.instances.values().map(|instance| instance.open as usize).sum(),
        lanes_behind: service.lanes_behind(),
        lanes_parked: service.count_lanes(|lane| lane.parked.is_some()),
        system_events_skipped: service.system_events_skipped,
        instances: instance_statuses(service),
    }
}

/// A service's instances, by name.
pub(super) fn instance_statuses(service: &Service) -> Vec<InstanceStatus> {
    // One walk over the lanes, however many instances there are.
    let mut lane_counts: BTreeMap<&InstanceName, usize> = BTreeMap::new();
    let owners = service.lanes.sorted().filter_map(|(_, lane)| lane.owner.as_ref()).chain(service.idle.owners());
    for owner in owners {
        *lane_counts.entry(owner).or_default() += 1;
    }
    let instances = service.instances.iter().map(|(name, instance)| InstanceStatus {
        name: name.clone(),
        incarnation: instance.incarnation,
        connected: instance.conn.is_some(),
        ready: instance.ready,
        lanes: lane_counts.get(name).copied().unwrap_or_default(),
        open: instance.open as usize,
        credit: instance.credit,
    });
    instances.collect()
}

fn lane_statuses(service: &Service, only_parked: bool, after: Option<&Key>, limit: usize) -> Vec<LaneStatus> {
    let limit = if limit == 0 { PAGE_EVENTS_MAX } else { limit.min(PAGE_EVENTS_MAX) };
    // Without `after`, the page begins with the first key, since `None` is less than any `Some`.
    let wanted = service.lanes.sorted_where(|key, lane| Some(key) > after && (!only_parked || lane.parked.is_some()));
    wanted.into_iter().take(limit).map(|(key, lane)| lane_status(service, key, lane)).collect()
}

fn lane_status(service: &Service, key: &Key, lane: &Lane) -> LaneStatus {
    let state = if let Some(reason) = &lane.parked {
        match lane.failures {
            0 => format!("parked: {reason}"),
            failures => format!("parked after {failures} failures: {reason}"),
        }
    } else if let (Some(reason), Some(_)) = (&lane.paused, lane.backoff) {
        format!("pauses after {reason}")
    } else if lane.backoff.is_some() {
        format!("waits after {} failures before it is delivered again", lane.failures)
    } else if let (Some(owner), false) = (&lane.owner, lane.open.is_empty()) {
        format!("{owner} is handling it")
    } else if service.is_paused {
        "waits until its service is resumed".to_owned()
    } else if let Some(event_type) = &lane.awaited_type {
        format!("waits for a ready instance that takes {event_type}")
    } else if service.suspects.contains(key) {
        let count = lane.disconnects;
        format!("waits for its turn: its first event was open when an instance disconnected, {count} times in a row")
    } else if lane.awaits_match() {
        "its next event is being matched with its former version".to_owned()
    } else if lane.reading.is_some() {
        "its next events are being read from the log".to_owned()
    } else if let Some(owner) = &lane.owner {
        format!("waits for credit of {owner}")
    } else {
        "waits for a ready instance with credit".to_owned()
    };
    LaneStatus {
        service: service.name.clone(),
        key: key.clone(),
        owner: lane.owner.clone(),
        epoch: lane.epoch,
        next_version: lane.pending.front().map_or(lane.next_version, |first| first.event.version),
        failures: lane.failures,
        disconnects: lane.disconnects,
        parked: lane.parked.clone(),
        pending: lane.pending.len(),
        open: lane.open.len(),
        more_in_log: lane.spilled,
        state,
    }
}

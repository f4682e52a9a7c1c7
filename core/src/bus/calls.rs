//! What the bus does for calls to other systems, beyond delivering them.
//!
//! * A courier *pauses* a call between its attempts. The lane then waits in the log, and takes neither credit nor room from
//!   other keys. A pause is not a failure, so it never parks. It is not durable: after a restart, the call comes at once.
//! * A pause of 0 ms without a reason only gives the call back. It does not count as trouble, and the lane stays in line.
//! * A courier that says `bye` has not crashed, so its leaving counts against none of its calls.
//! * Skipping a call *gives it up*: the bus writes the call's one response together with the skip. If the log refuses that
//!   response, the lane continues anyway, and the administrator is informed.
//! * Only a call that is in trouble can be skipped. Without a courier, or with a paused one, all calls are in trouble. A skip
//!   that names its call affects no other, however late it arrives.
//! * An instance that declares itself a courier gets the bus's time with each call, so that one clock measures all ages. Each
//!   of its responses of unknown effect is recorded in a system event, since the log has no other index of those.

use std::{sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};

use super::{
    Bus, ConnId, Output,
    admin::{Unpark, error, not_parked},
    batch::{Facts, Origin, Outcome},
    deliver::WithdrawalReason,
    existing::Existing,
    judge::Message,
    reads::Purpose,
    service::{Lane, Service},
};
use crate::{
    bookkeeping::{CALL_REQUESTED, GIVEN_UP_ID_PREFIX, derived_id},
    call,
    event::{Data, Event, NewEvent, Refusal},
    limits::{PAUSE_MAX, PAUSE_REASON_CHARS_MAX},
    lineage,
    names::{EventType, InstanceName, Key, Position, ServiceName, TokenName, Version},
    store::{Page, Read, UnhandledEvent},
    wire::{ErrorCode, FromBus, Nack, Notice},
};

const GIVEN_UP_REASON: &str = "an operator gave it up; an earlier attempt may have taken effect";

/// A call that is given up once the head of its key is known.
#[derive(Debug, Clone, Hash)]
pub(super) struct GivingUp {
    courier: ServiceName,
    call: UnhandledEvent,
    pub(super) response: NewEvent,
    by: Option<TokenName>,
}

/// What the bus reads of a courier's response.
#[derive(Deserialize)]
pub(super) struct CallResponse {
    pub(super) status: Option<u16>,
    error: Option<String>,
    #[serde(default)]
    in_doubt: bool,
}

impl Bus {
    /// If the output delivers a call to a courier, adds the bus's current time to it.
    pub(super) fn stamp_call_delivery(&self, output: &mut Output) {
        if let Output::Send { conn, frame: FromBus::Deliver(deliver) } = output
            && deliver.event.event_type.as_str().starts_with(CALL_REQUESTED)
            && self.conns.get(conn).is_some_and(|state| state.capabilities.courier)
            && let Ok(attributes) = deliver.event.attributes.clone().with(call::DELIVERED, &self.now.wall.0.to_string())
        {
            Arc::make_mut(&mut deliver.event).attributes = attributes;
        }
    }

    /// Appends a system event if `events`, which the completion of a call has produced, is a response of unknown effect.
    pub(super) fn record_unknown_effect(
        &mut self,
        name: &ServiceName,
        instance: &InstanceName,
        call: &Event,
        events: &[NewEvent],
    ) {
        if is_call_of(&call.event_type, name)
            && self.is_courier(name, instance)
            && let [response] = events
            && let Ok(CallResponse { status, error, in_doubt: true }) = response.data.to()
        {
            let why = status.map_or(error.unwrap_or_default(), |status| format!("status {status}"));
            let why: String = crate::personal::redacted(&why, call).chars().take(PAUSE_REASON_CHARS_MAX).collect();
            let data = serde_json::json!({ "key": call.key, "position": call.position, "why": why });
            self.append_system_event(name, call::UNKNOWN, None, &data);
        }
    }

    fn is_courier(&self, name: &ServiceName, instance: &InstanceName) -> bool {
        self.services.get(name).and_then(|service| service.instances.get(instance)).is_some_and(|it| it.is_courier)
    }

    /// Tells an instance that it may pause deliveries.
    pub(super) fn grant_pauses(&mut self, conn: ConnId) {
        let position = self.position_at_start;
        self.send(conn, Notice::PausesGranted.frame(position));
    }

    pub(super) fn pause_lane(&mut self, name: &ServiceName, key: &Key, nack: &Nack, pause: Duration) {
        let pause = pause.min(PAUSE_MAX);
        let gives_back = nack.gives_back();
        if !gives_back {
            self.record_attempt(name, key, pause);
        }
        self.withdraw(name, key, WithdrawalReason::Returned);
        let Some(lane) = self.lane_mut(name, key) else { return };
        lane.call.untried_through = nack.is_untried().then_some(nack.token.attempt);
        if nack.is_untried() {
            self.mark_untried(name, nack.position);
            self.erase_attempt(name, key);
        }
        if gives_back {
            return self.enqueue(name, key);
        }
        if self.move_to_release_with_all_folds(name, key) {
            return;
        }
        let Some(lane) = self.lane_mut(name, key) else { return };
        let reason = lane.pending.front().map(|first| crate::personal::redacted(&nack.reason, &first.event));
        lane.paused = reason.map(|reason| reason.chars().take(PAUSE_REASON_CHARS_MAX).collect());
        lane.disconnects = 0;
        let owner = lane.owner.clone();
        self.start_backoff(name, key, pause);
        // An instance that has not asked for pauses returns the lane, for another release.
        let owner = owner.and_then(|owner| self.services.existing(name)?.instances.get(&owner));
        if owner.is_some_and(|owner| !owner.pauses) {
            self.disown(name, key);
        }
    }

    /// Delivers all paused calls again. They are not in memory, and any may have lost its values by a forgetting.
    pub(super) fn end_pauses(&mut self) {
        let mut paused = Vec::new();
        for (name, service) in &self.services {
            let lanes = service.lanes.sorted_where(|_, lane| lane.paused.is_some() && lane.backoff.is_some());
            paused.extend(lanes.into_iter().map(|(key, _)| (name.clone(), key.clone())));
        }
        for (name, key) in paused {
            self.cancel_backoff(&name, &key);
            self.enqueue(&name, &key);
        }
    }

    /// Takes back the open deliveries of a courier's instance that leaves cleanly. Does nothing for other services.
    pub(super) fn return_calls(&mut self, name: &ServiceName, instance: &InstanceName) {
        if self.services.existing(name).is_some_and(makes_calls) {
            for key in self.lanes_of(name, instance) {
                self.withdraw(name, &key, WithdrawalReason::Returned);
            }
        }
    }

    /// Whether this key's calls, if it has any, wait only for a courier to start, or to be resumed.
    pub(super) fn lacks_courier(&self, name: &ServiceName, key: &Key) -> bool {
        let Some(service) = self.services.get(name) else { return false };
        let is_parked = service.lanes.get(key).is_some_and(|lane| lane.parked.is_some());
        makes_calls(service) && is_unserved(service) && !is_parked
    }

    /// Begins to skip a call by reading it from the log: without a courier, few calls are in memory.
    /// `named` is the position of the call that the administrator means, if given.
    pub(super) fn read_first_call(
        &mut self,
        conn: ConnId,
        name: ServiceName,
        key: Key,
        named: Option<Position>,
        by: Option<TokenName>,
    ) {
        let Some(service) = self.services.existing(&name) else { return };
        let (through, types) = (self.knowledge.durable, service.types.clone());
        let read =
            Read::Lane { service: name.clone(), key: key.clone(), after: Version::ZERO, through, types, limit: 1 };
        self.begin_read(read, Purpose::FirstCall { conn, service: name, key, named, by });
    }

    pub(super) fn on_first_call_read(
        &mut self,
        conn: ConnId,
        name: ServiceName,
        key: Key,
        named: Option<Position>,
        by: Option<TokenName>,
        page: Page,
    ) {
        let Page::Undone { events, .. } = page else { panic!("a lane read was answered with {page:?}") };
        // Another administrator may have been faster.
        let Some(call) = events.first().filter(|call| self.knowledge.done(&name, call.event.position).is_none()) else {
            let message = format!("{name} has no call of {key} to give up");
            return self.respond(conn, error(ErrorCode::NotFound, message, "`dacapo why` shows the calls that wait"));
        };
        if let Some(named) = named
            && named != call.event.position
        {
            let message = format!(
                "nothing was given up: the first call of {key} is at position {}, not at {named}",
                call.event.position
            );
            let help = "a call that has its response needs no skip; give up the others in their order";
            return self.respond(conn, error(ErrorCode::NotFound, message, help));
        }
        let Some(service) = self.services.existing_mut(&name) else { return };
        // The service has not read the log as far as this call, so the lane that is to be parked may not exist yet.
        if is_unserved(service) && makes_calls(service) && call.event.position > service.loaded {
            service
                .lanes
                .get_or_insert_with(&key, || Box::new(Lane { next_version: call.event.version, ..Lane::default() }));
        }
        self.park_for_skip(&name, &key);
        self.read_parked(conn, name, key, true, by);
    }

    /// Parks a courier's lane, so that its first call can be skipped. A call whose response has arrived is left alone.
    pub(super) fn park_for_skip(&mut self, name: &ServiceName, key: &Key) {
        let Some(service) = self.services.get(name).filter(|service| makes_calls(service)) else { return };
        let Some(lane) = service.lanes.get(key) else { return };
        // A courier that does not ask for pauses keeps a failing call open.
        let is_overdue = lane
            .open
            .front()
            .is_some_and(|open| self.now.monotonic.since(open.since) > self.config.limits.delivery_deadline);
        let is_held_up = lane.paused.is_some() || is_overdue || is_unserved(service);
        let is_being_completed = lane.open.iter().any(|open| open.judging);
        if !is_held_up || lane.parked.is_some() || lane.awaited_type.is_some() || is_being_completed {
            return;
        }
        let sent = self.sent_deliveries(name, key);
        self.withdraw(name, key, WithdrawalReason::Returned);
        if let Some(lane) = self.lane_mut(name, key) {
            lane.parked = Some("an operator is giving up its first call".to_owned());
        }
        self.cancel_backoff(name, key);
        self.spill(name, key);
        self.leave_line(name, key);
        self.fence(sent, GIVEN_UP_REASON);
    }

    /// Begins to give up the first event of a parked lane. Returns false if that is no call, and so is merely skipped.
    pub(super) fn begin_give_up(
        &mut self,
        conn: ConnId,
        name: &ServiceName,
        call: &UnhandledEvent,
        by: Option<&TokenName>,
    ) -> bool {
        let Some(response) = response_to(&call.event, name) else { return false };
        let giving_up = GivingUp { courier: name.clone(), call: call.clone(), response, by: by.cloned() };
        self.wait_for_judgement(conn, Message::GiveUp(Box::new(giving_up)), 0);
        true
    }

    pub(super) fn judge_giving_up(&mut self, conn: ConnId, giving_up: GivingUp, facts: &Facts) {
        let GivingUp { courier, call, response, by } = giving_up;
        let event = self.personal.book.hidden(&call.event).map_or_else(|| Arc::clone(&call.event), Arc::new);
        let lane = self.services.existing(&courier).and_then(|service| service.lanes.get(&event.key));
        // Another administrator may have been faster.
        if !lane.is_some_and(|lane| lane.parked.is_some() && lane.next_version <= event.version) {
            return self.respond(conn, not_parked(&courier, &event.key));
        }
        // The response is built again, because a person may have been forgotten meanwhile.
        let response = response_to(&event, &courier).unwrap_or(response);
        let origin = Origin { service: Some(&courier), ..Origin::bus_caused_by(&event) };
        let mut outcome = self.admit_batch(std::slice::from_ref(&response), &[], None, facts, &origin);
        // An import may have taken its id.
        if matches!(outcome, Outcome::Refused(Refusal::IdHasOtherContent, _)) {
            let renamed = NewEvent { id: self.next_system_event_id(), ..response };
            outcome = self.admit_batch(&[renamed], &[], None, facts, &origin);
        }
        let action = match &outcome {
            Outcome::Accepted(produced) => Unpark::Skip(produced),
            Outcome::Duplicate(_) => Unpark::Skip(&[]),
            // No courier could write the response either, and the lane must continue.
            Outcome::Refused(_, reason) => Unpark::SkipWithoutResponse(reason),
            Outcome::Stale { .. } => unreachable!("a response expects no version"),
        };
        self.unpark(conn, (&courier, &event.key), Some(call), action, by.as_ref());
    }
}

fn is_unserved(service: &Service) -> bool {
    service.instances.is_empty() || service.is_paused
}

pub(super) fn makes_calls(service: &Service) -> bool {
    service.types.iter().any(|taken| is_call_of(&taken.event_type, &service.name))
}

pub(super) fn is_call_of(event_type: &EventType, courier: &ServiceName) -> bool {
    event_type.as_str().strip_prefix(CALL_REQUESTED) == Some(courier.as_str())
}

/// The response of a call that is given up; none if the event is no call of this courier.
fn response_to(event: &Event, courier: &ServiceName) -> Option<NewEvent> {
    #[derive(Deserialize)]
    struct Requested {
        call: Call,
        answer: EventType,
    }
    #[derive(Deserialize)]
    struct Call {
        about: Option<Data>,
    }
    #[derive(Serialize)]
    struct Response {
        body: &'static str,
        error: &'static str,
        in_doubt: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        about: Option<Data>,
    }
    let Requested { call, answer } = event.data.to().ok().filter(|_| is_call_of(&event.event_type, courier))?;
    let response = Response { body: "", error: GIVEN_UP_REASON, in_doubt: true, about: call.about };
    let id = derived_id(GIVEN_UP_ID_PREFIX, &event.id);
    let mut response = NewEvent::new(id, answer, event.key.clone(), &response);
    lineage::follow(event, &mut response);
    (!response.event_type.is_reserved()).then_some(response)
}

//! Holds the calls for old events. To the bus, a renamed service is a new one, so it would make all its former calls again.
//!
//! A service that has not stated its start *replays* an event from before its registration if:
//!
//! * the event is more than an hour older than that registration; or
//! * a service that is now gone has called for it, or has emitted one of the same types for it.
//!
//! When a rename is rolled back, the service is not new. It replays an event that was waiting when its instance joined, if a service
//! that is gone has made the very same request for it, or has emitted the very same event.
//!
//! What a replay emits is marked, and any service that handles a marked event replays it too. A replay that asks for a call, or
//! repeats what a former service did, does not enter the log: its lane is parked. `retry` lets the lane's replays so far commit,
//! and `skip` passes those over.
//!
//! A simulated bus holds nothing, since its clock jumps, and its services register at any time.

use std::{sync::Arc, time::Duration};

use serde::Deserialize;
use serde_json::Value;

use super::{
    Bus,
    batch::Facts,
    deliver::{Ending, WithdrawalReason},
    existing::Existing,
    judge::{Message, QueuedMessage},
    paired_calls::Search,
    reads::Purpose,
    service::Service,
};
use crate::{
    bookkeeping::{CALL_REQUESTED, is_bookkeeping},
    call::OLD_CALL_HELD,
    event::{Data, Event, NewEvent},
    names::{EventType, InstanceName, Key, Position, ServiceName, Version},
    store::{Page, Read, service_key},
    time::WallTime,
};

/// The attribute of an event that follows from a replay. Its value is the service that began that replay.
pub(super) const REPLAYED_BY: &str = "dacaporeplay";

/// The services of a new application start within this time of its first events.
const YOUNG_FOR: Duration = Duration::from_secs(3_600);

/// What a service's registration means for old events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Registration {
    Unread,
    /// Nothing is delivered meanwhile.
    Reading,
    /// It has stated its start, or is older than such holds.
    HoldsNothing,
    Holds {
        position: Position,
        time: WallTime,
    },
}

/// What an operator has decided about a lane's replays, up to the position at which the log then ended.
#[derive(Debug, Clone, Copy, Hash)]
pub(super) struct ReplayDecision {
    pub(super) skips: bool,
    pub(super) through: Position,
}

/// What becomes of a completion.
pub(super) enum ReplayVerdict {
    /// It is judged as usual. Its events are marked with this name, if there is one.
    Judge(Option<String>),
    /// It has been dealt with.
    Stopped,
}

impl Bus {
    /// Reads a service's registration, unless that is known.
    pub(super) fn read_registration(&mut self, name: &ServiceName) {
        let Some(service) = self.services.existing_mut(name) else { return };
        if service.registration == Registration::Unread && !self.config.is_simulated() {
            service.registration = Registration::Reading;
            let read = Read::Key { key: service_key(name), after: Version::ZERO, types: Vec::new(), limit: 1 };
            self.begin_read(read, Purpose::Registration(name.clone()));
        }
    }

    /// Takes the result of that read. `page` is `None` if the event is damaged.
    pub(super) fn on_registration_read(&mut self, name: &ServiceName, page: Option<&Page>) {
        #[derive(Deserialize)]
        struct Registered {
            holds_old_calls: bool,
        }
        let Some(service) = self.services.existing_mut(name) else { return };
        service.registration = Registration::HoldsNothing;
        if let Some(Page::Key { events, .. }) = page
            && let Some(event) = events.first()
            && let Ok(Registered { holds_old_calls: true }) = event.data.to()
        {
            service.registration = Registration::Holds { position: event.position, time: event.time };
        }
        self.dirty_services.insert(name.clone());
    }

    /// If the next message to judge completes an event from before its instance, finds the service that is gone and has done the
    /// same for it. The message may have to wait for a look-up.
    pub(super) fn find_former_service(&mut self) {
        let Some(QueuedMessage {
            message: Message::Complete { service, instance, complete, .. }, facts, look_up, ..
        }) = self.inbox.waiting.front_mut().filter(|front| front.look_up.is_none())
        else {
            return;
        };
        let Some(handler) = self.services.get(service).filter(|_| !complete.events.is_empty()) else { return };
        if handler.instances.get(instance).is_none_or(|it| it.asks_for_old_calls || it.joined_at < complete.position) {
            return;
        }
        let is_new = handler.registered_after(complete.position, instance).is_some();
        let (results, next_look_up) = (facts.looked_up.get_or_insert_default(), &mut self.inbox.next_look_up);
        let mut search = Search { knowledge: &self.knowledge, results, next_look_up, needs_look_up: false };
        let is_repeated = |former: &Arc<Event>| {
            complete.events.iter().any(|own| if is_new { is_like(own, former) } else { is_copy(own, former) })
        };
        let shares_a_type = |other: &Service| handler.type_names().iter().any(|it| other.since(it).is_some());
        let is_gone = |other: &&Service| other.instances.values().all(|it| it.conn.is_none());
        let mut former = None;
        for gone in self.services.values().filter(is_gone).filter(|other| is_new || shares_a_type(other)) {
            if search.produced(&gone.name, complete.position).iter().any(is_repeated) {
                former = Some(gone.name.clone());
            }
        }
        if search.needs_look_up {
            *look_up = Some(self.inbox.next_look_up_id);
        }
        facts.former_service = former;
    }

    /// Decides whether a completion of the lane's first event is a replay, and stops it if it may act twice.
    pub(super) fn judge_replay(
        &mut self,
        (name, key): (&ServiceName, &Key),
        instance: &InstanceName,
        events: &[NewEvent],
        facts: &Facts,
    ) -> ReplayVerdict {
        let found = self.services.existing(name).and_then(|service| Some((service, service.lanes.existing(key)?)));
        let Some((service, lane)) = found else { return ReplayVerdict::Judge(None) };
        let handled = &lane.pending[0].event;
        let Some((replayer, why)) = service.replay_of(handled, instance, facts) else {
            return ReplayVerdict::Judge(None);
        };
        let position = handled.position;
        let skips = lane.replay_decision.filter(|decision| position <= decision.through).map(|decision| decision.skips);
        if skips == Some(false) {
            return ReplayVerdict::Judge(None);
        }
        if facts.former_service.is_none() && !events.iter().any(|event| is_call(&event.event_type)) {
            return ReplayVerdict::Judge(Some(replayer));
        }
        let sent = self.sent_deliveries(name, key);
        self.withdraw(name, key, WithdrawalReason::Returned);
        if skips.is_some() {
            self.finish_event(name, key, position, Ending::skipped());
        } else if let Some(lane) = self.lane_mut(name, key) {
            // Without failures, the lane is never probed.
            lane.failures = 0;
            self.park(name, key, &format!("{OLD_CALL_HELD}{why}"));
        }
        self.fence(sent, "its handler would act for an old event");
        ReplayVerdict::Stopped
    }
}

impl Service {
    /// The time of its registration, if that follows this position, and this instance may replay events from before it.
    fn registered_after(&self, event: Position, instance: &InstanceName) -> Option<WallTime> {
        let Registration::Holds { position, time } = self.registration else { return None };
        (event < position && !self.instances.get(instance)?.asks_for_old_calls).then_some(time)
    }

    /// If handling an event is a replay: the service that began it, and why it is one.
    fn replay_of(&self, handled: &Event, instance: &InstanceName, facts: &Facts) -> Option<(String, String)> {
        if let Some(replayer) = handled.attributes.get(REPLAYED_BY) {
            let why = format!("it follows from one that {replayer} has handled when that service was new");
            return Some((replayer.to_owned(), why));
        }
        let why = match &facts.former_service {
            Some(former) => format!("{former}, which is gone, has handled it before"),
            None if self.registered_after(handled.position, instance)?.since(handled.time) > YOUNG_FOR => {
                format!("it is from over an hour before {} first ran", self.name)
            }
            None => return None,
        };
        Some((self.name.to_string(), why))
    }
}

/// Whether both are calls, or events of one type.
fn is_like(own: &NewEvent, former: &Event) -> bool {
    let is_of_one_type = own.event_type == former.event_type && !is_bookkeeping(&own.event_type);
    is_of_one_type || (is_call(&own.event_type) && is_call(&former.event_type))
}

/// Whether both ask for the same request, or are the same event.
fn is_copy(own: &NewEvent, former: &Event) -> bool {
    if !is_like(own, former) || own.key != former.key {
        return false;
    }
    let request_of = |data: &Data| {
        let data: Value = data.to().unwrap_or_default();
        ["/call/to", "/call/request/path", "/call/request/body"].map(|part| data.pointer(part).cloned())
    };
    if is_call(&own.event_type) { request_of(&own.data) == request_of(&former.data) } else { own.data == former.data }
}

fn is_call(event_type: &EventType) -> bool {
    event_type.as_str().starts_with(CALL_REQUESTED)
}

//! Holds the work for old events. To the bus, a renamed service is a new one, so it would do all its former work again.
//!
//! A service that has not stated its start *replays* an event if:
//!
//! * its commit repeats the work of a [former service](super::former_services); or
//! * the event is more than an hour older than its registration.
//!
//! A repeat does not enter the log, and nor does any other replay that asks for a call: its lane is parked. What else a replay
//! emits is marked, and any service that handles a marked event replays it too.
//!
//! `retry` lets the lane's replays so far commit, and `skip` passes those over. Either holds only for the kind of replay at which the
//! lane is parked: skipping what a former service has done must not skip what it has left undone.
//!
//! A simulated bus holds nothing, since its clock jumps, and its services register at any time.

use std::time::Duration;

use serde::Deserialize;

use super::{
    Bus,
    batch::Facts,
    deliver::{Ending, WithdrawalReason},
    existing::Existing,
    former_services::provider_of,
    reads::Purpose,
    service::Service,
};
use crate::{
    call::Hold,
    event::{Event, NewEvent},
    names::{InstanceName, Key, Position, ServiceName, Version},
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

/// One decision for each [`Hold`].
pub(super) type ReplayDecisions = [Option<ReplayDecision>; 2];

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
        let hold = if facts.former_service.is_some() { Hold::Repeat } else { Hold::OldCall };
        let skips = lane.replay_decisions[hold as usize].filter(|it| position <= it.through).map(|it| it.skips);
        if skips == Some(false) {
            return ReplayVerdict::Judge(None);
        }
        if hold == Hold::OldCall && events.iter().all(|event| provider_of(&event.event_type).is_none()) {
            return ReplayVerdict::Judge(Some(replayer));
        }
        let sent = self.sent_deliveries(name, key);
        self.withdraw(name, key, WithdrawalReason::Returned);
        if skips.is_some() {
            self.finish_event(name, key, position, Ending::skipped());
        } else if let Some(lane) = self.lane_mut(name, key) {
            // Without failures, the lane is never probed.
            lane.failures = 0;
            self.park(name, key, &format!("{}{why}", hold.reason()));
        }
        self.fence(sent, "its handler would act for an old event");
        ReplayVerdict::Stopped
    }
}

impl Service {
    /// The time of its registration, if that follows this position, and this instance may replay events from before it.
    pub(super) fn registered_after(&self, event: Position, instance: &InstanceName) -> Option<WallTime> {
        let Registration::Holds { position, time } = self.registration else { return None };
        (event < position && !self.instances.get(instance)?.asks_for_old_calls).then_some(time)
    }

    /// If handling an event is a replay: the service that began it, and why it is one.
    fn replay_of(&self, handled: &Event, instance: &InstanceName, facts: &Facts) -> Option<(String, String)> {
        if let Some(replayer) = handled.attributes.get(REPLAYED_BY).filter(|_| facts.former_service.is_none()) {
            let why = format!("it follows from one that {replayer} has handled when that service was new");
            return Some((replayer.to_owned(), why));
        }
        let why = match &facts.former_service {
            Some(former) => format!("{former}, which is gone, has done that before"),
            None if self.registered_after(handled.position, instance)?.since(handled.time) > YOUNG_FOR => {
                format!("it is from over an hour before {} first ran", self.name)
            }
            None => return None,
        };
        Some((self.name.to_string(), why))
    }
}

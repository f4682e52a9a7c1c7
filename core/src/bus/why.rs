//! Collects facts about lanes and services that only the running bus knows. [`crate::why`] puts them into words.

use super::{
    Bus, admin,
    service::{Lane, Service},
};
use crate::{
    limits::PAGE_EVENTS_MAX,
    names::{Key, ServiceName},
    time::Timestamp,
    why::{LaneFacts, Live, OpenCall, OpenFacts, Outlook, ServiceFacts, SuspectFacts, WaitingEvent},
};

impl Bus {
    /// The facts about one lane; `None` if there is no such service.
    pub(super) fn lane_facts(&self, name: &ServiceName, key: Key) -> Option<LaneFacts> {
        let service = self.services.get(name)?;
        let lane = service.lanes.get(&key);
        let idle = service.idle.owner(&key).map(|(owner, epoch, _)| (owner.clone(), *epoch));
        let busy = lane.and_then(|lane| lane.owner.clone().map(|owner| (owner, lane.epoch)));
        // The owner with its epoch. It is remembered even for a lane that has no work.
        let owner = busy.or(idle);
        let live = Live {
            owner: owner.as_ref().map(|(owner, _)| owner.clone()),
            epoch: owner.map_or(0, |(_, epoch)| epoch),
            backoff_ms: lane.and_then(|lane| lane.backoff).map(|until| self.until_ms(until)),
            failures_max: self.config.limits.failures_max,
            open: lane.and_then(|lane| self.open_facts(lane)),
            suspect: lane.and_then(|lane| self.suspect_facts(lane)),
            loaded: service.loaded,
            instances: admin::instance_statuses(service),
        };
        Some(LaneFacts {
            service: name.clone(),
            key,
            types: service.types.clone(),
            frontier: service.current_frontier(),
            next_version: lane.map(|lane| lane.pending.front().map_or(lane.next_version, |first| first.event.version)),
            failures: lane.map_or(0, |lane| lane.failures),
            parked: lane.and_then(|lane| lane.parked.clone()),
            live: Some(live),
        })
    }

    /// The facts about what waits for a service. This scans all of its lanes.
    pub(super) fn service_facts(&self, service: &Service) -> ServiceFacts {
        let mut facts = ServiceFacts::of_records(service.to_record(), &[]);
        facts.instances = Some(admin::instance_statuses(service));
        facts.loaded = service.loaded;
        facts.pause = crate::pause::of_head(&service.head);
        facts.retries_parked = service.retries_parked();
        let is_courier = facts.is_courier();
        for (key, lane) in service.lanes.sorted() {
            // A lane may have read further than its service.
            facts.in_memory += lane.pending.partition_point(|pending| pending.event.position <= service.loaded);
            if let Some(first) = lane.pending.front() {
                WaitingEvent::keep_oldest(&mut facts.oldest, &first.event);
            }
            if let Some(open) = lane.open.front() {
                facts.conflicts_in_a_row = facts.conflicts_in_a_row.max(open.conflicts);
            }
            if lane.spilled {
                let has_stopped = lane.is_blocked() || lane.paused.is_some() || lane.awaited_type.is_some();
                facts.add_spilled(key, lane.loaded_version(), has_stopped && lane.pending.is_empty());
            }
            if let Some(reason) = &lane.parked {
                facts.add_parked(key, reason);
            } else if is_courier || lane.paused.is_some() {
                facts.paused_count += usize::from(lane.paused.is_some());
                if facts.calls.len() < PAGE_EVENTS_MAX {
                    facts.calls.extend(self.open_call(key, lane));
                }
            }
        }
        facts
    }

    pub(super) fn outlook(&self, name: &ServiceName, key: &Key) -> Outlook {
        let Some(service) = self.services.get(name) else { return Outlook::default() };
        let is_probed = service.lanes.get(key).is_some_and(|lane| service.will_probe(lane, &self.config.limits));
        let next_probe_ms = service.probing.next_at.map(|at| self.until_ms(at));
        let (is_paused, suspects_restore) = (service.is_paused, self.is_restore_suspected);
        Outlook { is_paused, retries_parked: service.retries_parked(), is_probed, next_probe_ms, suspects_restore }
    }

    pub(super) fn call_facts(&self, name: &ServiceName, key: &Key) -> Option<OpenCall> {
        self.open_call(key, self.services.get(name)?.lanes.get(key)?)
    }

    fn open_call(&self, key: &Key, lane: &Lane) -> Option<OpenCall> {
        if lane.parked.is_some() || (lane.paused.is_none() && lane.open.is_empty()) {
            return None;
        }
        Some(OpenCall {
            key: key.clone(),
            since: lane.pending.front().map(|first| first.event.time),
            last_status: lane.paused.clone(),
            pause_ms: lane.backoff.map(|until| self.until_ms(until)),
        })
    }

    fn open_facts(&self, lane: &Lane) -> Option<OpenFacts> {
        let first = lane.open.front()?;
        let held = first.held_by.is_some_and(|sequence| sequence > self.knowledge.durable_sequence);
        Some(OpenFacts {
            attempt: first.token.attempt,
            since_ms: self.now.monotonic.since(first.since).as_millis() as u64,
            deadline_ms: lane.deadline.map(|deadline| self.until_ms(deadline)),
            count: lane.open.len(),
            in_the_bus: first.judging || held,
            conflict: first.conflict.clone().unwrap_or_default(),
        })
    }

    fn suspect_facts(&self, lane: &Lane) -> Option<SuspectFacts> {
        let limits = &self.config.limits;
        let facts = SuspectFacts { disconnects: lane.disconnects, disconnects_max: limits.disconnects_max };
        lane.is_suspect(limits.into()).then_some(facts)
    }

    fn until_ms(&self, at: Timestamp) -> u64 {
        at.since(self.now.monotonic).as_millis() as u64
    }
}

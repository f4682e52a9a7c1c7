//! What must be true of a bus after every input, and the sizes that it records.

use std::collections::BTreeMap;

use super::{Bus, Output, memory::PendingSize, service::Service, takers::WaitingLanes};
use crate::{names::Key, trace::What};

impl Bus {
    /// Panics if the bus has broken one of its own rules.
    pub fn check_invariants(&self) {
        if self.config.planted.get().is_some() {
            return; // A planted bug breaks rules; the properties must find it by themselves.
        }
        self.knowledge.check_invariants();
        for service in self.services.values() {
            self.check_service(service);
        }
        let open: usize = self.services.values().map(|service| service.lanes.sum(|lane| lane.open.len())).sum();
        assert_eq!(self.open_keys.len(), open, "each open delivery has an entry, and nothing else has");
    }

    fn check_service(&self, service: &Service) {
        let name = &service.name;
        let limits = &self.config.limits;
        assert!(service.loaded <= self.knowledge.durable, "{name} has loaded what is not durable");
        assert!(service.current_frontier() <= service.loaded, "{name}: the frontier passes what is loaded");
        let mut pending = PendingSize::default();
        let mut open: BTreeMap<&str, u32> = BTreeMap::new();
        let mut outstanding: BTreeMap<_, &Key> = BTreeMap::new();
        for (key, lane) in service.lanes.sorted() {
            let mut bytes = 0;
            for event in &lane.pending {
                pending.add(event);
                bytes += event.bytes;
            }
            assert_eq!(lane.bytes, bytes, "{name}/{key}: the bytes of its events are counted");
            assert!(lane.open.len() <= lane.pending.len(), "{name}/{key}: what is open is pending");
            assert!(lane.open.len() <= limits.lane_open_max, "{name}/{key}: too many open deliveries");
            assert!(!lane.is_blocked() || lane.pending.is_empty(), "{name}/{key}: a blocked lane holds nothing");
            assert!(!lane.spilled || lane.listed, "{name}/{key}: a spilled lane is on the list");
            assert!(lane.parked.is_none() || lane.spilled, "{name}/{key}: a parked lane waits in the log");
            assert!(!lane.is_drained(), "{name}/{key}: a drained lane is forgotten");
            assert_eq!(lane.deadline.is_some(), !lane.open.is_empty(), "{name}/{key}: deadline and open go together");
            let versions = lane.pending.iter().map(|pending| pending.event.version);
            assert!(versions.is_sorted_by(|a, b| a < b), "{name}/{key}: pending events are in order");
            if let Some(owner) = &lane.owner
                && !lane.open.is_empty()
            {
                let Some(instance) = service.instances.get(owner) else { panic!("{name}/{key}: its owner is gone") };
                *open.entry(owner.as_str()).or_default() += lane.open.len() as u32;
                for delivery in &lane.open {
                    assert_eq!(
                        delivery.token.session, instance.session,
                        "{name}/{key}: an open token is of the session"
                    );
                    assert_eq!(delivery.token.epoch, lane.epoch, "{name}/{key}: an open token is of the epoch");
                }
            }
            assert!(lane.owner.is_some() || lane.open.is_empty(), "{name}/{key}: what is open has an owner");
            if !lane.listed {
                outstanding.extend(lane.pending.iter().map(|pending| (pending.event.position, key)));
            }
            assert!(
                lane.queued || !service.suspects.contains(key),
                "{name}/{key}: a lane that stands among the suspects stands in line"
            );
            // The lane has work, but is not in a line, not delivered, not blocked and not being read.
            let idle = !lane.queued && lane.open.is_empty() && !lane.is_blocked() && lane.reading.is_none();
            assert!(
                lane.awaited_type.is_none() || (idle && lane.owner.is_none()),
                "{name}/{key}: waits for its type alone"
            );
            assert!(
                !idle || lane.awaited_type.is_some() || lane.awaits_match(),
                "{name}/{key}: a lane with work stands in line, is read, is open, or waits"
            );
        }
        assert_eq!(
            service.awaiting_type.values().map(WaitingLanes::len).sum::<usize>(),
            service.count_lanes(|lane| lane.awaited_type.is_some()),
            "{name}: each lane that waits for a type stands in line once"
        );
        let resumed = service.count_lanes(|lane| lane.paused.is_some() && !lane.pending.is_empty());
        assert_eq!(service.resumed.len(), resumed, "{name}: the lanes that have resumed are counted");
        assert_eq!(service.pending, pending, "{name}: the size of the pending events is right");
        assert!(
            service.outstanding.iter().map(|(position, key)| (*position, key)).eq(outstanding),
            "{name}: what holds the frontier back is what is pending in lanes that are not listed"
        );
        for (instance_name, instance) in &service.instances {
            let count = open.get(instance_name.as_str()).copied().unwrap_or_default();
            assert_eq!(instance.open, count, "{name}/{instance_name}: the count of open deliveries is right");
        }
    }

    /// Records the sizes of what is held in memory, with their limits. Sizes that have changed little are left out.
    pub(super) fn record_sizes(&mut self) {
        let limits = &self.config.limits;
        let (heads, ids, done) = self.knowledge.sizes();
        // What is decided but not durable may exceed a cache's limit: the commit in flight, the next commit, and what
        // the waiting messages need.
        let slack = 2 * limits.commit_events_max + 2 * limits.publishes_waiting_max + crate::limits::BATCH_EVENTS_MAX;
        let mut sizes = Vec::new();
        let fixed = [
            ("heads", heads, limits.heads_max + slack),
            ("recent events", ids, limits.recent_events_max + slack),
            ("recent completions", done, limits.recent_events_max + slack),
            ("connections", self.conns.len(), limits.connections_max),
            ("services", self.services.len(), limits.services_max),
        ];
        for (index, (name, size, limit)) in fixed.into_iter().enumerate() {
            if self.reported_sizes.is_news(index, size as u64, limit as u64) {
                sizes.push((name.to_owned(), size as u64, limit as u64));
            }
        }
        for service in self.services.values_mut() {
            let pending_max = service.pending_max(limits);
            let service_sizes = [
                ("pending", service.pending.events, pending_max),
                ("idle lanes", service.idle.len(), limits.idle_lanes_max),
            ];
            for (index, (name, size, limit)) in service_sizes.into_iter().enumerate() {
                if service.reported_sizes.is_news(index, size as u64, limit as u64) {
                    sizes.push((format!("{name} of {}", service.name), size as u64, limit as u64));
                }
            }
        }
        if !sizes.is_empty() {
            self.outbox.push_now(Output::Record(What::Sizes { sizes }));
        }
    }
}

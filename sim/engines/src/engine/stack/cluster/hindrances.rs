//! Records which buses could lead, given the faults. A *hindrance* is a reason why a bus cannot. The time that a takeover may
//! take counts only while some bus has none.

use dacapo_core::{
    NodeName,
    trace::{InCluster, What},
};
use dacapo_harness::{plans::cluster::database, runs::engine::faults::LinkState};

use super::{Cluster, calls::Step};
use crate::engine::stack::{network::Reachability, run_state::RunState};

impl Cluster {
    /// Records each bus's hindrance, if that has changed.
    pub(super) fn record_hindrances(&mut self, run_state: &RunState) {
        // Once the process of the last leader is gone, its connection to the database has ended.
        self.servers.primary.session.take_if(|bus| reachable(run_state, bus) == Some(Reachability::Refuses));
        for index in 0..self.hindrances.len() {
            let bus = &self.hindrances[index].0;
            self.paused_until.extend(run_state.faults().paused_until(bus).map(|until| (bus.clone(), until)));
            let hindrance = self.hindrance(run_state, bus);
            update(run_state, &mut self.hindrances[index], hindrance);
        }
    }

    pub(super) fn hinder_all(&mut self, run_state: &RunState, reason: &'static str) {
        self.hindrances.iter_mut().for_each(|noted| update(run_state, noted, Some(reason)));
    }

    fn hindrance(&self, run_state: &RunState, bus: &NodeName) -> Option<&'static str> {
        let runs = reachable(run_state, bus) == Some(Reachability::Runs);
        let (faults, now_us, database) = (run_state.faults(), run_state.now().0, database());
        let links = [faults.link_state(bus, &database), faults.link_state(&database, bus)];
        let reasons = [
            (!runs || faults.down(bus, now_us).is_some(), "it is down, or shuts down"),
            (self.paused_until.get(bus).is_some_and(|until| until.0 > now_us), "it is paused"),
            (links != [LinkState::Open; 2], "it is cut off from the database"),
            (faults.extra_latency_us(bus, &database) + faults.extra_store_us() > 0, "the database is slow"),
            (faults.clocks(bus, now_us).ppm < 0, "its clock is slow"),
        ];
        let own = reasons.into_iter().find_map(|(holds, reason)| holds.then_some(reason));
        own.or_else(|| self.servers.hindrance())
            .or_else(|| self.has_faulted_call(bus).then_some("a call is late or lost"))
    }

    /// Whether the bus waits for a late or lost call, or a call is in flight that it or an earlier process has given up.
    fn has_faulted_call(&self, bus: &NodeName) -> bool {
        let is_orphan =
            |step: &Step| matches!(step, Step::Arrive { id, from, .. } if from == bus && !self.open.contains_key(id));
        self.open.values().any(|open| open.is_faulted && open.from == *bus) || self.agenda.values().any(is_orphan)
    }
}

fn reachable(run_state: &RunState, bus: &NodeName) -> Option<Reachability> {
    run_state.id(bus).map(|id| run_state.sockets.reachable(id))
}

fn update(run_state: &RunState, (bus, noted): &mut (NodeName, Option<&'static str>), hindrance: Option<&'static str>) {
    if std::mem::replace(noted, hindrance) != hindrance {
        let hindered = hindrance.map(|reason| InCluster::Hindered { reason: reason.to_owned() });
        run_state.record(bus, What::Cluster(hindered.unwrap_or(InCluster::Unhindered {})));
    }
}

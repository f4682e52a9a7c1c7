//! Lists the steps that are possible in one state of a search.
//!
//! A *peer* is a scripted instance and a *node* a real one; a world has only one of the two kinds. `self.left` says how
//! often each fault may still happen.

use dacapo_core::Key;

use super::World;
use crate::search::{
    peers::{self, service_name},
    step::Step,
};

impl World {
    /// Returns every step that may happen next, in a deterministic order.
    pub(in crate::search) fn choices(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        self.store.choices(self.left.failed_commits > 0, &mut steps);
        for index in 0..self.peers.len() {
            self.add_peer_steps(index, &mut steps);
        }
        for index in 0..self.nodes.len() {
            self.add_node_steps(index, &mut steps);
        }
        self.add_customer_steps(&mut steps);
        if self.left.timeouts > 0 && self.next_timeout().is_some() {
            steps.push(Step::TimePasses);
        }
        if self.left.retries > 0 {
            for key in self.parked_keys() {
                steps.extend([Step::Retry(key.clone()), Step::Skip(key)]);
            }
        }
        if self.left.rebuilds > 0 && !self.follows {
            steps.push(Step::Rebuild);
        }
        if self.left.crashes > 0 {
            steps.push(Step::Crash { applied: false });
            if self.store.may_become_durable() {
                steps.push(Step::Crash { applied: true });
            }
        }
        steps
    }

    /// A publisher sends without waiting. A customer repeats its request only if it has no response.
    fn add_customer_steps(&self, steps: &mut Vec<Step>) {
        if self.published < self.scope.events {
            steps.push(Step::Publish);
        }
        if self.left.repeats > 0 {
            steps.extend((0..self.published).map(Step::Repeat));
        }
        for (index, customer) in self.customers.iter().enumerate() {
            let is_retry = customer.attempts > 0;
            if customer.may_ask() && (!is_retry || self.left.repeats > 0) {
                steps.push(Step::Ask(index));
            }
        }
    }

    fn add_peer_steps(&self, index: usize, steps: &mut Vec<Step>) {
        let peer = &self.peers[index];
        if peer.conn.is_none() {
            return steps.push(Step::Join(index));
        }
        if peer.welcomed && !peer.ready {
            steps.push(Step::Ready(index));
        }
        if peer.welcomed {
            for (held_index, held) in peer.held.iter().enumerate() {
                // A stale delivery was answered or taken back already, so an answer to it would be late.
                if held.stale && self.left.late == 0 {
                    continue;
                }
                steps.push(Step::Complete(index, held_index));
                if self.left.nacks > 0 {
                    steps.push(Step::Nack(index, held_index));
                }
            }
        }
        if self.left.drops > 0 {
            steps.extend([Step::Drop(index), Step::Die(index)]);
        }
    }

    fn add_node_steps(&self, index: usize, steps: &mut Vec<Step>) {
        let node = &self.nodes[index];
        let wants_to_connect = node.conn.is_none() && node.wants;
        if wants_to_connect {
            steps.push(Step::Join(index));
        }
        if !node.to_bus.is_empty() || node.closing {
            steps.push(Step::BusHears(index));
        }
        if !node.from_bus.is_empty() {
            steps.push(Step::NodeHears(index));
        }
        if self.left.drops > 0 && node.conn.is_some() {
            steps.extend([Step::Drop(index), Step::Die(index)]);
        }
    }

    /// Returns the next step that must happen before time passes if nothing goes wrong. The peer `hung` answers no delivery.
    pub(in crate::search) fn next_required_step(&self, hung: Option<usize>) -> Option<Step> {
        let peer_step = |index: usize| {
            let peer = &self.peers[index];
            if peer.conn.is_none() {
                Some(Step::Join(index))
            } else if peer.welcomed && !peer.ready {
                Some(Step::Ready(index))
            } else if hung == Some(index) {
                None
            } else {
                let held_index = peer.held.iter().position(|held| !held.stale)?;
                Some(Step::Complete(index, held_index))
            }
        };
        let node_step = |index: usize| {
            let mut steps = Vec::new();
            self.add_node_steps(index, &mut steps);
            steps.into_iter().find(|step| matches!(step, Step::Join(_) | Step::BusHears(_) | Step::NodeHears(_)))
        };
        let retrying = || self.customers.iter().position(|customer| customer.attempts > 0 && customer.may_ask());
        self.store
            .default_step()
            .or_else(|| (0..self.peers.len()).find_map(peer_step))
            .or_else(|| (0..self.nodes.len()).find_map(node_step))
            .or_else(|| retrying().map(Step::Ask))
    }

    /// Returns the keys whose lanes are parked, according to the log.
    fn parked_keys(&self) -> Vec<Key> {
        let log = self.checks.known.log();
        let Some(service) = log.service(&service_name()) else { return Vec::new() };
        let keys = (0..self.scope.keys).map(|index| peers::key(&self.scope, index));
        keys.filter(|key| service.behind(key).is_some_and(|behind| behind.record.parked.is_some())).collect()
    }
}

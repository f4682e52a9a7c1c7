//! Early deliveries: those that leave while commits are under way, to instances that have asked for that.
//!
//! An event in a lane is always durable. Its delivery also rests on who owns the lane, on the end of the events before
//! it, and on what its instance was told. It leaves at once if none of that waits for a commit, except the completions of
//! the same owner. If those are lost, the bus has ended, and the token with it.

use std::collections::BTreeSet;

use super::{
    Bus,
    service::{Instance, Lane},
};
use crate::{
    names::{Key, ServiceName},
    planted::Bug,
    store::{Commit, Ended, LaneChange},
    unordered::Unordered,
    wire::FromBus,
};

/// Room in a connection's queue for each completion that is not durable: all their answers come at once.
const BYTES_PER_ANSWER: usize = 4 << 10;

/// What a commit means for deliveries. It is derived from the commit when somebody asks, so no decision can forget it.
#[derive(Debug, Clone, Default)]
pub(super) struct Concerns {
    /// How many of its events, completions and changes of lanes are taken in.
    seen: [usize; 3],
    /// It has an event of the bus's own: about types, tokens, a parked lane, or what is forgotten.
    is_about_all: bool,
    /// Services in which something has failed, or has ended after it failed.
    troubled: BTreeSet<ServiceName>,
    /// The epoch of each lane's first completion.
    epochs: Unordered<(ServiceName, Key), u64>,
}

impl Concerns {
    /// Begins anew for another commit, and keeps its memory.
    pub(super) fn clear(&mut self) {
        self.epochs.clear();
        *self = Self { epochs: std::mem::take(&mut self.epochs), ..Self::default() };
    }

    /// Whether a delivery of this lane has to wait for the commit. It may pass the lane's completions of `epoch`.
    fn holds(&mut self, commit: &Commit, lane: &(ServiceName, Key), epoch: Option<u64>) -> bool {
        let Commit { events, completions, lanes, services, .. } = commit;
        let seen = std::mem::replace(&mut self.seen, [events.len(), completions.len(), lanes.len()]);
        self.is_about_all |= !services.is_empty() || events[seen[0]..].iter().any(|event| event.key.is_reserved());
        for completion in &completions[seen[1]..] {
            self.epochs.entry((completion.service.clone(), completion.key.clone())).or_insert(completion.epoch);
            if completion.ended != Ended::Completed || completion.attempt > 1 {
                self.troubled.insert(completion.service.clone());
            }
        }
        for change in &lanes[seen[2]..] {
            if let LaneChange::Put(record) = change
                && (record.failures > 0 || record.parked.is_some())
            {
                self.troubled.insert(record.service.clone());
            }
        }
        self.is_about_all
            || self.troubled.contains(&lane.0)
            || self.epochs.get(lane).is_some_and(|first| Some(*first) != epoch)
    }
}

/// Whether an early delivery may pass this frame. Deliveries keep their order within their lane alone.
pub(super) fn may_be_passed(frame: &FromBus) -> bool {
    matches!(
        frame,
        FromBus::Deliver(_) | FromBus::Completed(_) | FromBus::Receipts(_) | FromBus::Events(_) | FromBus::Pong(_)
    )
}

impl Bus {
    /// The commit that the next deliveries of a lane have to wait for.
    pub(super) fn barrier_of(&mut self, name: &ServiceName, key: &Key) -> Option<u64> {
        let barrier = self.gather.barrier()?;
        let early = self.services.get(name).and_then(|service| {
            let lane = service.lanes.get(key)?;
            self.may_go_early(lane, service.instances.get(lane.owner.as_ref()?)?).then_some(lane.epoch)
        });
        let Some(epoch) = early else { return Some(barrier) };
        if self.config.planted.is(Bug::EarlyDeliveryOvertakes) {
            return None;
        }
        // With one open delivery a lane, it is promised that the event before has ended for good.
        let epoch = (self.config.limits.lane_open_max > 1).then_some(epoch);
        let lane = (name.clone(), key.clone());
        self.gather.undurable().any(|(commit, concerns)| concerns.holds(commit, &lane, epoch)).then_some(barrier)
    }

    fn may_go_early(&self, lane: &Lane, owner: &Instance) -> bool {
        let (limits, durable) = (&self.config.limits, Some(self.knowledge.durable_sequence));
        // Otherwise a disk that stalls would let a whole backlog gather, and a crash would repeat all of it.
        let ahead_max = limits.commit_events_max.min(limits.send_queue_bytes_max / BYTES_PER_ANSWER);
        owner.conn.and_then(|conn| self.conns.get(&conn)).is_some_and(|conn| conn.is_early && conn.barrier <= durable)
            && lane.open.back().is_none_or(|last| last.held_by <= durable)
            && lane.pending.get(lane.open.len()).is_some_and(|next| next.attempts == 0)
            && self.gather.commit.completions.len() < ahead_max
    }
}

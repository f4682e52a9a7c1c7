//! Early deliveries: those that are sent while commits are in flight, to instances that have asked for that.
//!
//! An event in a lane is always durable. Its delivery also depends on who owns the lane, on the completion of the events
//! before it, and on the frames sent to its instance. It is sent at once if none of these waits for a commit. Completions by
//! the same owner are exempt: if those are lost, the bus has stopped, and the delivery's token is void too.
//!
//! The page that brings a durable commit to a stream goes early as well, since decisions wait for the views that it feeds.

use std::collections::BTreeSet;

use super::{
    Bus, ConnId, Output,
    service::{Instance, Lane},
};
use crate::{
    names::{Key, ServiceName},
    planted::Bug,
    store::{Commit, Ended, LaneChange},
    unordered::Unordered,
    wire::{Events, FromBus},
};

/// Bytes of a connection's send queue to allow for each completion that is not durable: all their answers come at once.
const BYTES_PER_ANSWER: usize = 4 << 10;

/// Which deliveries must wait for a commit. It is derived lazily from the commit, so no code can forget to update it.
#[derive(Debug, Clone, Default)]
pub(super) struct CommitImpact {
    /// How many of the commit's events, completions and lane changes have been scanned.
    scanned: [usize; 3],
    /// The commit has an event of the bus's own: about types, tokens, a parked lane, or a forgetting.
    affects_all: bool,
    /// Services in which something has failed, or has ended after it failed.
    failing_services: BTreeSet<ServiceName>,
    /// The epoch of each lane's first completion.
    first_epochs: Unordered<(ServiceName, Key), u64>,
}

impl CommitImpact {
    /// Resets it for another commit, and keeps its allocation.
    pub(super) fn clear(&mut self) {
        self.first_epochs.clear();
        *self = Self { first_epochs: std::mem::take(&mut self.first_epochs), ..Self::default() };
    }

    /// Takes in what has been added to the commit since the last call.
    fn scan(&mut self, commit: &Commit) -> &Self {
        let Commit { events, completions, lanes, services, .. } = commit;
        let [events_seen, completions_seen, lanes_seen] = self.scanned;
        self.scanned = [events.len(), completions.len(), lanes.len()];
        self.affects_all |= !services.is_empty() || events[events_seen..].iter().any(|event| event.key.is_reserved());
        for completion in &completions[completions_seen..] {
            self.first_epochs.entry((completion.service.clone(), completion.key.clone())).or_insert(completion.epoch);
            if completion.ended != Ended::Completed || completion.attempt > 1 {
                self.failing_services.insert(completion.service.clone());
            }
        }
        for change in &lanes[lanes_seen..] {
            if let LaneChange::Put(record) = change
                && (record.failures > 0 || record.parked.is_some())
            {
                self.failing_services.insert(record.service.clone());
            }
        }
        self
    }

    /// Whether a delivery of this lane has to wait for the commit. It may pass the lane's completions of `epoch`.
    fn blocks(&self, lane: &(ServiceName, Key), epoch: Option<u64>) -> bool {
        self.affects_all
            || self.failing_services.contains(&lane.0)
            || self.first_epochs.get(lane).is_some_and(|first| Some(*first) != epoch)
    }
}

/// Whether an early delivery may overtake this frame. Deliveries keep their order only within their lane.
pub(super) fn may_be_overtaken(frame: &FromBus) -> bool {
    matches!(
        frame,
        FromBus::Deliver(_) | FromBus::Completed(_) | FromBus::Receipts(_) | FromBus::Events(_) | FromBus::Pong(_)
    )
}

impl Bus {
    /// The commit that the next deliveries of a lane have to wait for, if any.
    pub(super) fn delivery_barrier(&mut self, name: &ServiceName, key: &Key) -> Option<u64> {
        let barrier = self.group_commit.barrier()?;
        let early_epoch = self.services.get(name).and_then(|service| {
            let lane = service.lanes.get(key)?;
            self.may_go_early(lane, service.instances.get(lane.owner.as_ref()?)?).then_some(lane.epoch)
        });
        let Some(epoch) = early_epoch else { return Some(barrier) };
        if self.config.planted.is(Bug::EarlyDeliveryOvertakes) {
            return None;
        }
        // A limit of one open delivery per lane promises that the previous event's completion is durable.
        let epoch = (self.config.limits.lane_open_max > 1).then_some(epoch);
        let lane = (name.clone(), key.clone());
        self.group_commit
            .undurable()
            .any(|(commit, impact)| impact.scan(commit).blocks(&lane, epoch))
            .then_some(barrier)
    }

    /// Sends pages of streams that hold only durable events. Each keeps its place behind earlier frames of its stream.
    pub(super) fn send_durable_pages(&mut self, pages: Vec<(ConnId, Events)>) {
        if pages.is_empty() {
            return;
        }
        // A page would already show the effect of a forgetting that may still be lost.
        let must_wait = self.group_commit.undurable().any(|(commit, impact)| impact.scan(commit).affects_all);
        let held = self.outbox.held.iter().filter_map(|(_, output)| match output {
            Output::Send { conn, frame: FromBus::Events(page) } => Some((*conn, page.request)),
            _ => None,
        });
        let held: BTreeSet<(ConnId, u64)> = held.collect();
        for (conn, page) in pages {
            if !must_wait && self.is_clear(conn) && !held.contains(&(conn, page.request)) {
                let frame = self.without_forgotten(page.into());
                self.outbox.push_now(Output::Send { conn, frame });
            } else {
                self.send(conn, page);
            }
        }
    }

    fn is_released(&self, barrier: Option<u64>) -> bool {
        barrier.is_none_or(|sequence| sequence <= self.knowledge.durable_sequence)
    }

    /// Whether a connection has asked for early frames, and all that waits on it may be overtaken.
    fn is_clear(&self, conn: ConnId) -> bool {
        self.conns.get(&conn).is_some_and(|conn| conn.capabilities.early && self.is_released(conn.barrier))
    }

    fn may_go_early(&self, lane: &Lane, owner: &Instance) -> bool {
        let limits = &self.config.limits;
        let is_conn_clear = owner.conn.is_some_and(|conn| self.is_clear(conn));
        let are_earlier_sent = lane.open.back().is_none_or(|last| self.is_released(last.held_by));
        let is_first_attempt = lane.pending.get(lane.open.len()).is_some_and(|next| next.attempts == 0);
        // Without this limit, a stalled disk would let a whole backlog pile up, and a crash would repeat all of it.
        let ahead_max = limits.commit_events_max.min(limits.send_queue_bytes_max / BYTES_PER_ANSWER);
        let next = &self.group_commit;
        let has_room = next.commit.completions.len() < ahead_max && next.ended_bytes < crate::limits::COMMIT_BYTES_MAX;
        is_conn_clear && are_earlier_sent && is_first_attempt && has_room
    }
}

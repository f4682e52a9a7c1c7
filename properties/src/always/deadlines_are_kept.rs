//! Promise 15: a hung owner loses its deliveries.
//!
//! This is judged by the bus's own commits, since a paused bus sees no deadline pass. A violation is a delivery that is
//! still open after twice its deadline (so that clock drift does not matter) and four more commits. The bus checks its
//! deadlines before it takes other input, so by the fourth commit it must have taken the delivery back.
//!
//! Only the first delivery of a lane has a deadline. The deadline is suspended while the bus decides on a completion. It
//! starts again with `extend`, with `conflict`, and when an earlier delivery of the lane ends.

use std::{collections::BTreeMap, hash::Hash as _, time::Duration};

use dacapo_core::{
    InstanceName, Key, Position, ServiceName, Timestamp,
    digest::StableHasher,
    store::{Commit, LaneChange},
    trace::{Frame, Record, What},
    unordered::Unordered,
    wire::{Deliver, FromBus, ToBus, Token},
};

use crate::{
    kinds::Kinds,
    known::Known,
    observer::Observer,
    property::{Moment, Promise, Verdict},
};

/// What is promised.
pub const PROMISE: Promise = Promise {
    name: "deadlines_are_kept",
    sentence: "an owner that neither responds nor extends loses its delivery when the deadline has passed",
    source: "ARCHITECTURE.md, promise 15",
};

/// The bus must have taken a delivery back within this many commits after twice its deadline.
const COMMITS_MAX: u32 = 4;

/// A delivery without an answer.
#[derive(Debug, Clone)]
struct OpenDelivery {
    token: Token,
    instance: InstanceName,
    connection: u64,
    sent: Moment,
    /// The latest moment at which the deadline can have started to run.
    since: Moment,
    deadline: Duration,
    /// The bus has received a completion, and has not decided on it yet.
    deciding: bool,
    /// The number of commits that were submitted after twice the deadline.
    late_commits: u32,
}

impl OpenDelivery {
    fn restart_deadline(&mut self, now: Moment) {
        self.since = now;
        self.late_commits = 0;
    }
}

type Lane = (ServiceName, Key);

/// Judges [`PROMISE`].
#[derive(Debug, Clone, Default)]
pub(crate) struct DeadlinesAreKept {
    lanes: BTreeMap<Lane, BTreeMap<Position, OpenDelivery>>,
    /// The lane of each open position, by service.
    keys: Unordered<(ServiceName, Position), Key>,
    /// No delivery can be late before this time.
    next_check_us: u64,
    checks: u64,
}

impl Observer for DeadlinesAreKept {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn looks_at(&self) -> Kinds {
        Kinds::COMMIT_SUBMITTED
            .and(Kinds::COMMIT_DURABLE)
            .and(Kinds::DELIVER)
            .and(Kinds::COMPLETED)
            .and(Kinds::FENCED)
            .and(Kinds::CONFLICT)
            .and(Kinds::REJECTED)
            .and(Kinds::COMPLETE)
            .and(Kinds::EXTEND)
            .and(Kinds::NACK)
            .and(Kinds::DISCONNECTED)
            .and(Kinds::RECOVERED)
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        let now = Moment::from(record);
        match &record.what {
            What::CommitSubmitted { .. } if now.at.0 >= self.next_check_us => return self.check_deadlines(record),
            What::CommitDurable { commit } => self.on_commit(commit, now),
            What::FrameSent { connection, frame: Frame::FromBus(frame) } => {
                self.on_frame_sent(known, record, *connection, frame);
            }
            What::FrameReceived { connection, frame: Frame::ToBus(frame) } => {
                self.on_frame_received(known, record, *connection, frame);
            }
            // Instances number their connections too.
            What::Disconnected { connection } if known.connections().get(&record.node, *connection).is_some() => {
                self.retain(|_, open| open.connection != *connection);
            }
            What::Recovered { .. } => {
                self.lanes.clear();
                self.keys.clear();
            }
            _ => {}
        }
        Ok(())
    }

    fn memory(&self, _known: &Known, now: Timestamp, to: &mut StableHasher) {
        for (lane, opens) in &self.lanes {
            for (position, open) in opens {
                let OpenDelivery { token, connection, since, deadline, deciding, late_commits, .. } = open;
                (lane, position, token, connection, now.since(since.at), deadline, deciding, late_commits).hash(to);
            }
        }
    }

    fn checks(&self) -> u64 {
        self.checks
    }
}

impl DeadlinesAreKept {
    fn retain(&mut self, keep: impl Fn(&Lane, &OpenDelivery) -> bool) {
        let keys = &mut self.keys;
        self.lanes.retain(|lane, opens| {
            opens.retain(|position, open| {
                let stays = keep(lane, open);
                if !stays {
                    keys.remove(&(lane.0.clone(), *position));
                }
                stays
            });
            !opens.is_empty()
        });
    }

    /// Ends the delivery of this position, and starts the deadline of the next one in its lane.
    fn end_delivery(&mut self, service: &ServiceName, position: Position, now: Moment) {
        let Some(key) = self.keys.remove(&(service.clone(), position)) else { return };
        let lane = (service.clone(), key);
        let Some(opens) = self.lanes.get_mut(&lane) else { return };
        opens.remove(&position);
        match opens.first_entry() {
            Some(mut first) => first.get_mut().restart_deadline(now),
            None => drop(self.lanes.remove(&lane)),
        }
        self.checks += 1;
    }

    fn find_open(&mut self, service: &ServiceName, position: Position, token: Token) -> Option<&mut OpenDelivery> {
        let key = self.keys.get(&(service.clone(), position))?.clone();
        self.lanes.get_mut(&(service.clone(), key))?.get_mut(&position).filter(|open| open.token == token)
    }

    fn on_deliver(&mut self, known: &Known, record: &Record, connection: u64, deliver: &Deliver) {
        let connections = known.connections();
        let Some(to) = connections.get(&record.node, connection) else { return };
        let (Some(peer), Some(welcome)) = (&to.introduced, &to.welcome) else { return };
        let deadline = Duration::from_millis(welcome.delivery_deadline_ms);
        let now = Moment::from(record);
        let open = OpenDelivery {
            token: deliver.token,
            instance: peer.instance.clone(),
            connection,
            sent: now,
            since: now,
            deadline,
            deciding: false,
            late_commits: 0,
        };
        let (position, key) = (deliver.event.position, deliver.event.key.clone());
        self.keys.insert((peer.service.clone(), position), key.clone());
        self.lanes.entry((peer.service.clone(), key)).or_default().insert(position, open);
        self.next_check_us = self.next_check_us.min(now.at.0 + 2 * deadline.as_micros() as u64);
    }

    fn on_frame_sent(&mut self, known: &Known, record: &Record, connection: u64, frame: &FromBus) {
        let now = Moment::from(record);
        let (position, token) = match frame {
            FromBus::Deliver(deliver) => return self.on_deliver(known, record, connection, deliver),
            FromBus::Completed(completed) => (completed.position, None),
            FromBus::Fenced(fenced) => (fenced.position, Some(fenced.token)),
            FromBus::Conflict(conflict) => (conflict.position, Some(conflict.token)),
            FromBus::Rejected(rejected) => (rejected.position, Some(rejected.token)),
            _ => return,
        };
        let Some(peer) = known.connections().introduced(&record.node, connection) else { return };
        match (frame, token) {
            (FromBus::Conflict(_) | FromBus::Rejected(_), Some(token)) => {
                if let Some(open) = self.find_open(&peer.service, position, token) {
                    open.deciding = false;
                    open.restart_deadline(now);
                }
            }
            // This `Fenced` is about no open delivery.
            (_, Some(token)) if self.find_open(&peer.service, position, token).is_none() => {}
            // A `Completed`, or a `Fenced` with the token of the open delivery.
            _ => self.end_delivery(&peer.service, position, now),
        }
    }

    fn on_frame_received(&mut self, known: &Known, record: &Record, connection: u64, frame: &ToBus) {
        let now = Moment::from(record);
        let Some(peer) = known.connections().introduced(&record.node, connection) else { return };
        match frame {
            ToBus::Complete(complete) => {
                if let Some(open) = self.find_open(&peer.service, complete.position, complete.token) {
                    open.deciding = true;
                }
            }
            ToBus::Extend(extend) => {
                if let Some(open) = self.find_open(&peer.service, extend.position, extend.token) {
                    open.restart_deadline(now);
                }
            }
            ToBus::Nack(nack) if self.find_open(&peer.service, nack.position, nack.token).is_some() => {
                self.end_delivery(&peer.service, nack.position, now);
            }
            _ => {}
        }
    }

    fn on_commit(&mut self, commit: &Commit, now: Moment) {
        for completion in &commit.completions {
            self.end_delivery(&completion.service, completion.position, now);
        }
        for change in &commit.lanes {
            if let LaneChange::Put(put) = change
                && (put.failures > 0 || put.parked.is_some())
            {
                // The lane has failed, so the bus has taken back all of its open deliveries.
                self.retain(|(service, key), _| (service, key) != (&put.service, &put.key));
            }
        }
        // The service was registered, or its types changed. Its open deliveries are no longer judged.
        for record in &commit.services {
            self.retain(|(service, _), _| *service != record.name);
        }
    }

    fn check_deadlines(&mut self, record: &Record) -> Verdict {
        let now = Moment::from(record);
        let mut next_check_us = u64::MAX;
        for ((service, key), opens) in &mut self.lanes {
            // Only the first delivery of a lane has a deadline.
            let Some((position, first)) = opens.iter_mut().next() else { continue };
            let late_us = first.since.at.0 + 2 * first.deadline.as_micros() as u64;
            if first.deciding || now.at.0 < late_us {
                next_check_us = next_check_us.min(late_us);
                continue;
            }
            next_check_us = now.at.0;
            first.late_commits += 1;
            if first.late_commits < COMMITS_MAX {
                continue;
            }
            let message = format!(
                "{} lets {} keep position {position} of the lane {key} of {service}: it was delivered at {} under a \
                 deadline of {} ms, nothing was heard of it since {}, and {} commits were handed on after twice that \
                 time",
                record.node,
                first.instance,
                first.sent,
                first.deadline.as_millis(),
                first.since,
                first.late_commits,
            );
            return PROMISE.broken(record, message, &[first.sent, first.since]);
        }
        self.next_check_us = next_check_us;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Run, completion, event};

    /// One delivery under a deadline of 30 s.
    fn delivered() -> Run {
        let mut run = Run::new();
        run.recovered(1, 0);
        run.register("accounts", &["Debit"]);
        run.commit_events([event("a", "acc-1", 1, 1), event("b", "acc-1", 2, 2)]);
        run.hello(7, "accounts", "accounts-1", 1);
        run.deliver(7, 1, 1, 1);
        run.deliver(7, 2, 1, 1);
        run
    }

    fn commits(run: &mut Run, count: usize) {
        for _ in 0..count {
            run.submit();
            run.frontier("accounts", 0);
        }
    }

    #[test]
    fn a_delivery_that_is_kept_for_ever_is_seen() {
        let mut run = delivered();
        commits(&mut run, 9);
        run.wait_ms(60_000);
        commits(&mut run, 3);
        run.clone().passes(DeadlinesAreKept::default());
        commits(&mut run, 1);
        run.fails(DeadlinesAreKept::default(), "lets accounts-1 keep position 1 of the lane acc-1 of accounts");
    }

    #[test]
    fn a_paused_bus_that_then_fences_has_kept_the_deadline() {
        let mut run = delivered();
        run.wait_ms(600_000);
        commits(&mut run, 2);
        run.fenced(7, 1, 1, 1);
        run.lane_behind("accounts", "acc-1", 1, 1);
        commits(&mut run, 9);
        run.holds(DeadlinesAreKept::default());
    }

    #[test]
    fn who_answers_extends_or_goes_is_not_late() {
        let mut answered = delivered();
        answered.complete(7, 1, 1, 1, []);
        answered.wait_ms(90_000);
        commits(&mut answered, 9);
        answered.commit_completion(completion("accounts", 1, "acc-1", 1), []);
        commits(&mut answered, 9);
        answered.clone().holds(DeadlinesAreKept::default());
        answered.wait_ms(90_000);
        commits(&mut answered, 9);
        answered.fails(DeadlinesAreKept::default(), "position 2 of the lane acc-1");

        let mut extended = delivered();
        extended.wait_ms(29_000);
        extended.extend(7, 1, 1, 1);
        extended.wait_ms(40_000);
        commits(&mut extended, 9);
        extended.passes(DeadlinesAreKept::default());

        let mut gone = delivered();
        gone.disconnected(7);
        gone.wait_ms(90_000);
        commits(&mut gone, 9);
        gone.passes(DeadlinesAreKept::default());
    }

    #[test]
    fn a_conflict_begins_the_deadline_anew() {
        let mut run = delivered();
        run.complete(7, 1, 1, 1, []);
        run.wait_ms(90_000);
        run.conflict(7, 1, 1, 1, &[]);
        commits(&mut run, 9);
        run.clone().passes(DeadlinesAreKept::default());
        run.wait_ms(61_000);
        commits(&mut run, 9);
        run.fails(DeadlinesAreKept::default(), "position 1");
    }
}

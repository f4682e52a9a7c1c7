//! Promise 26: under any load, a ready event is overtaken only a bounded number of times.
//!
//! An event is *ready* when it is durable, and the events before it in its lane are done. From then until it is delivered,
//! its instance gets at most two turns of later events of any one other key. A turn is `lane_open_max` events.
//!
//! An event is judged when it is delivered; one that is never delivered breaks liveness. These cases are not counted:
//!
//! * the first and the last commits of the wait, as for [promise 14](super::lanes_are_independent): the bus learns of a
//!   commit later than the store, and can hold a delivery back until a commit is durable;
//! * events from before the service's instances last changed, which may have been read ahead; and redeliveries;
//! * the wait of a lane that is read from the log, or whose type not every release takes, or is matched after a move.

use std::{collections::BTreeMap, hash::Hash as _};

use dacapo_core::{
    Event, Key, Limits, Position, ServiceName, Timestamp,
    digest::StableHasher,
    store::Commit,
    trace::{Frame, Record, What},
    wire::FromBus,
};

use crate::{
    kinds::Kinds,
    known::Known,
    log::{Log, ServiceLog},
    members::Members,
    observer::Observer,
    property::{Moment, Promise, Verdict},
};

/// What is promised.
pub(crate) const PROMISE: Promise = Promise {
    name: "delivery_is_fair",
    sentence: "while an event is ready, its instance gets at most two turns of later events of any other key",
    source: "ARCHITECTURE.md, promise 26",
};

const TURNS_MAX: usize = 2;

/// The number of commits that are not counted at each end of a wait.
const MARGIN_COMMITS: u64 = 3;

/// The first deliveries of a service since its instances last changed.
#[derive(Debug, Clone)]
struct Steady {
    /// Where the log ended when the period began.
    after: Position,
    sent: Vec<FirstDelivery>,
}

#[derive(Debug, Clone)]
struct FirstDelivery {
    step: u64,
    /// The last commit that had been submitted by then.
    commit: u64,
    connection: u64,
    position: Position,
}

/// Judges [`PROMISE`].
#[derive(Debug, Clone)]
pub(crate) struct DeliveryIsFair {
    overtakers_max: usize,
    members: Members,
    services: BTreeMap<ServiceName, Steady>,
    /// The last commit that the bus submitted to its store.
    submitted: u64,
    checks: u64,
}

impl Observer for DeliveryIsFair {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn looks_at(&self) -> Kinds {
        Kinds::COMMIT_SUBMITTED
            .and(Kinds::COMMIT_DURABLE)
            .and(Kinds::RECOVERED)
            .and(Kinds::DELIVER)
            .and(Kinds::HELLO)
            .and(Kinds::WELCOME)
            .and(Kinds::HEARD_OTHER)
            .and(Kinds::BYE)
            .and(Kinds::DISCONNECTED)
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        match &record.what {
            What::Recovered { .. } => {
                self.members = Members::new(&record.node);
                self.submitted = 0;
                self.services.clear();
            }
            What::CommitDurable { commit } => self.on_commit(known.log(), commit),
            // The other records count only if they are of the running bus.
            _ if !self.members.is_bus(&record.node) => {}
            What::CommitSubmitted { sequence, .. } => self.submitted = *sequence,
            What::FrameSent { connection, frame: Frame::FromBus(frame) } => match &**frame {
                FromBus::Deliver(deliver) if deliver.token.attempt == 1 => {
                    return self.check_delivery(known, record, *connection, &deliver.event);
                }
                _ => self.follow_members(record),
            },
            _ => self.follow_members(record),
        }
        Ok(())
    }

    /// Short lists of deliveries are left out: a search has too few events to exceed the bound, so they would only add states.
    fn memory(&self, _known: &Known, _now: Timestamp, to: &mut StableHasher) {
        let least = self.overtakers_max + 2 * MARGIN_COMMITS as usize;
        for sent in self.services.values().filter(|steady| steady.sent.len() > least).flat_map(|steady| &steady.sent) {
            (self.submitted - sent.commit, sent.connection, sent.position).hash(to);
        }
    }

    fn checks(&self) -> u64 {
        self.checks
    }
}

impl DeliveryIsFair {
    pub(crate) fn new(limits: &Limits) -> Self {
        let overtakers_max = limits.lane_open_max.saturating_mul(TURNS_MAX);
        Self { overtakers_max, members: Members::default(), services: BTreeMap::new(), submitted: 0, checks: 0 }
    }

    fn follow_members(&mut self, record: &Record) {
        if let Some(changed) = self.members.observe(record) {
            self.services.remove(&changed);
        }
    }

    /// Starts over after a system event, which may move lanes to other queues: an owner has left, or a person is forgotten.
    fn on_commit(&mut self, log: &Log, commit: &Commit) {
        for event in commit.events.iter().filter(|event| event.key.is_reserved()) {
            self.services.clear();
            for (name, _) in log.services() {
                self.members.remove_if_left(name, event);
            }
        }
    }

    fn check_delivery(&mut self, known: &Known, record: &Record, connection: u64, event: &Event) -> Verdict {
        let log = known.log();
        let Some(name) = self.members.service_of(connection) else { return Ok(()) };
        // Nothing is judged while one of the service's instances may be away, unready, or about to be replaced.
        let (Some(service), Some(_)) = (log.service(name), self.members.settled_credit(name)) else { return Ok(()) };
        let steady = self.services.entry(name.clone()).or_insert_with(|| Steady { after: log.end(), sent: Vec::new() });
        steady.sent.push(FirstDelivery {
            step: record.step,
            commit: self.submitted,
            connection,
            position: event.position,
        });

        // These are the waits that are not counted: see the last item at the top of this file.
        let is_exempt = service.behind(&event.key).is_some()
            || known.declared.some_release_lacks(name, &event.event_type)
            || known.declared.moves_to(name, &event.event_type);
        let Some(ready) = ready_since(log, service, event) else { return Ok(()) };
        if is_exempt {
            return Ok(());
        }
        self.checks += 1;
        let overtakers = steady.overtakers(log, ready);
        let Some((key, count)) = overtakers.into_iter().find(|(_, count)| *count > self.overtakers_max) else {
            return Ok(());
        };
        let message = format!(
            "{name} gets event {} ({}, version {} of {}) only now: it is ready since {ready}, and meanwhile the same \
             instance got {count} later events of {key}, where {} are allowed",
            event.id, event.event_type, event.version, event.key, self.overtakers_max
        );
        PROMISE.broken(record, message, &[ready])
    }
}

impl Steady {
    /// Counts, for each key, the events that have overtaken the one that was sent last.
    fn overtakers<'a>(&self, log: &'a Log, ready: Moment) -> BTreeMap<&'a Key, usize> {
        let mut counts = BTreeMap::new();
        let wait = &self.sent[self.sent.partition_point(|sent| sent.step < ready.step)..];
        let [first, .., last] = wait else { return counts };
        let counted_commits = first.commit + MARGIN_COMMITS..=last.commit.saturating_sub(MARGIN_COMMITS);
        for sent in
            wait.iter().filter(|sent| sent.connection == last.connection && counted_commits.contains(&sent.commit))
        {
            // An event from before the period began may have been read ahead.
            let overtakes = sent.position > last.position.max(self.after);
            if overtakes && let Some(entry) = log.at(sent.position) {
                *counts.entry(&entry.event.key).or_default() += 1;
            }
        }
        counts
    }
}

/// Returns the moment at which `event` became ready, or `None` if the event before it in its lane is not done.
fn ready_since(log: &Log, service: &ServiceLog, event: &Event) -> Option<Moment> {
    let durable = log.at(event.position)?.durable;
    let earlier = log.positions_of(&event.key).get(..(event.version.0 as usize).checked_sub(1)?)?;
    let before = earlier.iter().rfind(|at| log.at(**at).is_some_and(|entry| service.takes(&entry.event)));
    let Some(before) = before else { return Some(durable) };
    let done = service.done(*before)?.durable;
    Some(if done.step > durable.step { done } else { durable })
}

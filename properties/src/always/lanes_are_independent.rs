//! Promise 14: a lane never waits for another one.
//!
//! A bus that merely delays an event breaks no order and loses nothing, so no other promise notices. A time limit would not
//! do: the bus may be paused, or its store or network slow. So the bus's own commits are counted. An event reaches its
//! lane when the bus learns that its commit is durable. It is sent at once, or held back until the commit that has gathered
//! meanwhile is durable. By the third commit after that, the delivery must have been sent: two commits until every decision
//! is out, and one more for what the bus knew before the records could show it (such as a connection that it just closed).
//!
//! Delays for these reasons are allowed:
//!
//! * the lane is not free: an earlier event of it is not done, or it is on the list of lanes behind;
//! * not every release takes its type, and the bus has put its lane on that list in time;
//! * the service has moved to the event's type, and the bus may have to ask the store about the previous version;
//! * an operator has paused the service;
//! * no credit: more events of the service are not done than the smallest credit of its instances;
//! * the lane's owner may be away: not all of the service's instances are connected and ready, or one is being
//!   replaced;
//! * the service is catching up from the log: it has just started, its types changed, or its window was full, by
//!   events or by bytes. The window is small while it has no instance. It has certainly caught up when the last event of
//!   the whole log was delivered to it.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::Hash as _,
};

use dacapo_core::{
    Event, Key, Limits, NodeName, Position, ServiceName, Timestamp,
    digest::StableHasher,
    limits::{TIGHT_WINDOW_BYTES_MAX, UNATTENDED_PENDING_MAX, bytes_for},
    store::{Commit, LaneChange},
    trace::{Frame, Record, What},
    unordered::Unordered,
    wire::{Deliver, FromBus},
};

use crate::{
    kinds::Kinds,
    known::Known,
    log::{Log, ServiceLog},
    members::Members,
    observer::Observer,
    property::{Moment, Promise, Verdict},
    sometimes,
};

/// What is promised.
pub(crate) const PROMISE: Promise = Promise {
    name: "lanes_are_independent",
    sentence: "an event whose lane is free is delivered to a ready instance with credit within the next three \
               commits, whatever other lanes do",
    source: "ARCHITECTURE.md, promise 14",
};

/// A delivery must have been sent within this many commits.
const COMMITS_MAX: u64 = 3;

/// An event that was never delivered, and is the only open one of its lane.
#[derive(Debug, Clone)]
struct Waiting {
    durable: Moment,
    /// The last commit that had been submitted by then.
    since: u64,
}

/// What the log and the frames show of one service.
#[derive(Debug, Clone, Default)]
struct Service {
    /// The events that the service has not done: the key and the bytes of each.
    open: BTreeMap<Position, (Key, usize)>,
    open_bytes: usize,
    /// The number of `open` events in each lane.
    lanes: Unordered<Key, usize>,
    /// Lanes that wait after failures, or are parked.
    failed: BTreeSet<Key>,
    /// The service has caught up with the log, and its window was never full since.
    caught_up: bool,
    /// The commit since which nothing has held back deliveries to the service. `None` while something does.
    ready_since: Option<u64>,
    waiting: BTreeMap<Position, Waiting>,
}

/// Judges [`PROMISE`].
#[derive(Debug, Clone)]
pub(crate) struct LanesAreIndependent {
    pending_max: usize,
    members: Members,
    services: BTreeMap<ServiceName, Service>,
    /// The last commit that the bus submitted to its store.
    submitted: u64,
    /// The bus has announced that it is shutting down.
    draining: bool,
    /// How many events were delivered while a lane of their service had failed.
    beside_failed: u64,
    checks: u64,
}

impl Observer for LanesAreIndependent {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn looks_at(&self) -> Kinds {
        Kinds::COMMIT_SUBMITTED
            .and(Kinds::COMMIT_DURABLE)
            .and(Kinds::LOG_REPLACED)
            .and(Kinds::RECOVERED)
            .and(Kinds::DRAINING)
            .and(Kinds::DELIVER)
            .and(Kinds::HELLO)
            .and(Kinds::WELCOME)
            .and(Kinds::HEARD_OTHER)
            .and(Kinds::CREDIT)
            .and(Kinds::BYE)
            .and(Kinds::DISCONNECTED)
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        match &record.what {
            What::CommitSubmitted { sequence, .. } => {
                self.submitted = *sequence;
                return self.check_overdue(known, record);
            }
            What::CommitDurable { commit } => self.on_commit(known, commit, Moment::from(record)),
            What::LogReplaced { .. } => {
                let registered = known.log().services().filter(|(_, service)| !service.types().is_empty());
                self.services =
                    registered.map(|(name, _)| (name.clone(), Service::from_log(known.log(), name))).collect();
            }
            What::Recovered { .. } => self.begin_incarnation(&record.node),
            // The bus is shutting down. Its remaining deliveries are left to the next incarnation.
            What::Draining {} => {
                self.draining = true;
                self.end_incarnation();
            }
            What::FrameSent { connection, frame: Frame::FromBus(frame) } if matches!(**frame, FromBus::Deliver(_)) => {
                if let FromBus::Deliver(deliver) = &**frame {
                    self.on_deliver(known.log(), *connection, deliver);
                }
            }
            _ => {
                if let Some(service) = self.members.observe(record) {
                    self.mark_unready(&service);
                    self.update_ready(&service);
                }
            }
        }
        Ok(())
    }

    fn memory(&self, _known: &Known, _now: Timestamp, to: &mut StableHasher) {
        self.members.hash_state(to);
        self.draining.hash(to);
        for (name, service) in &self.services {
            let settled = service.ready_since.map(|settled| self.submitted - settled);
            (name, &service.open, &service.failed, service.caught_up, settled).hash(to);
            for (position, waiting) in &service.waiting {
                (position, self.submitted - waiting.since).hash(to);
            }
        }
    }

    fn checks(&self) -> u64 {
        self.checks
    }

    fn sometimes(&self) -> Vec<(&'static str, u64)> {
        vec![(sometimes::DELIVERED_BESIDE_A_FAILED_LANE, self.beside_failed)]
    }
}

impl LanesAreIndependent {
    /// For a bus with these limits.
    pub(crate) fn new(limits: &Limits) -> Self {
        Self {
            pending_max: limits.service_pending_max,
            members: Members::default(),
            services: BTreeMap::new(),
            submitted: 0,
            draining: false,
            beside_failed: 0,
            checks: 0,
        }
    }

    /// A bus starts: it knows no instance, and reads the log from each service's frontier.
    fn begin_incarnation(&mut self, bus: &NodeName) {
        self.members = Members::new(bus);
        self.submitted = 0;
        self.draining = false;
        self.end_incarnation();
    }

    /// A bus delivers nothing more until another one begins.
    fn end_incarnation(&mut self) {
        for service in self.services.values_mut() {
            service.caught_up = false;
            service.ready_since = None;
            service.waiting.clear();
        }
    }

    fn mark_unready(&mut self, name: &ServiceName) {
        if let Some(service) = self.services.get_mut(name) {
            service.ready_since = None;
        }
    }

    /// Checks again whether anything holds back deliveries to a service.
    fn update_ready(&mut self, name: &ServiceName) {
        if let Some(service) = self.services.get_mut(name) {
            service.caught_up &= service.fits(window(self.pending_max, &self.members, name));
            service.update_ready(self.members.settled_credit(name), self.submitted);
        }
    }

    fn on_commit(&mut self, logged: &Known, commit: &Commit, now: Moment) {
        let log = logged.log();
        for record in &commit.services {
            self.services.insert(record.name.clone(), Service::from_log(log, &record.name));
        }
        for completion in &commit.completions {
            if let Some(service) = self.services.get_mut(&completion.service) {
                service.remove_open(completion.position);
            }
        }
        for change in &commit.lanes {
            let (name, key, failed) = match change {
                LaneChange::Put(lane) => (&lane.service, &lane.key, lane.failures > 0 || lane.parked.is_some()),
                LaneChange::Remove { service, key } => (service, key, false),
            };
            if let Some(service) = self.services.get_mut(name) {
                if failed {
                    service.failed.insert(key.clone());
                } else {
                    service.failed.remove(key);
                }
                // An event whose type not every release takes may wait, now that its lane's record has changed.
                let may_wait = |position: Position| {
                    log.at(position).is_some_and(|entry| {
                        entry.event.key == *key && logged.declared.some_release_lacks(name, &entry.event.event_type)
                    })
                };
                service.waiting.retain(|position, _| !may_wait(*position));
            }
        }
        let (pending_max, submitted) = (self.pending_max, self.submitted);
        for (name, service) in &mut self.services {
            let Some(logged) = log.service(name) else { continue };
            for event in &commit.events {
                if self.members.remove_if_left(name, event) {
                    service.ready_since = None;
                }
            }
            // If this commit registered the service, `Service::from_log` has counted its events already.
            if !commit.services.iter().any(|record| record.name == *name) {
                service.add_events(logged, commit, now, submitted);
            }
            service.caught_up &= service.fits(window(pending_max, &self.members, name)) && !logged.is_paused();
            service.update_ready(self.members.settled_credit(name), submitted);
        }
    }

    fn on_deliver(&mut self, log: &Log, connection: u64, deliver: &Deliver) {
        let Some(name) = self.members.service_of(connection).cloned() else { return };
        let Some(service) = self.services.get_mut(&name) else { return };
        let event = &deliver.event;
        if service.waiting.remove(&event.position).is_some() && service.ready_since.is_some() {
            self.checks += 1;
            self.beside_failed += u64::from(!service.failed.is_empty());
        }
        // A lane that is read from the log may run ahead of its service.
        let is_in_step = |it: &ServiceLog| it.behind(&event.key).is_none() && !it.is_paused();
        let is_live_delivery = deliver.token.attempt == 1 && log.service(&name).is_some_and(is_in_step);
        let has_reached_log_end = event.position == log.end() && service.fits(self.pending_max);
        // A delivery that was decided before the shutdown began may still be sent.
        if is_live_delivery && has_reached_log_end && !self.draining {
            service.caught_up = true;
        }
        self.update_ready(&name);
    }

    fn check_overdue(&mut self, known: &Known, record: &Record) -> Verdict {
        let log = known.log();
        for (name, service) in &self.services {
            let Some(settled) = service.ready_since else { continue };
            // The first has waited the longest.
            let mut overdue =
                service.waiting.iter().take_while(|(_, it)| self.submitted >= it.since.max(settled) + COMMITS_MAX);
            let is_moved_type =
                |at: Position| log.at(at).is_some_and(|it| known.declared.moves_to(name, &it.event.event_type));
            let Some((position, waiting)) = overdue.find(|(at, _)| !is_moved_type(**at)) else { continue };
            let instances: Vec<&str> = self.members.names(name).map(dacapo_core::InstanceName::as_str).collect();
            let failed: Vec<&str> = service.failed.iter().map(Key::as_str).collect();
            let others = match failed.len() {
                0 => String::new(),
                _ => format!("; meanwhile the lanes {} wait after failures", failed.join(", ")),
            };
            let event = log.at(*position).map_or_else(String::new, |entry| {
                format!(
                    "event {} ({}, version {} of {})",
                    entry.event.id, entry.event.event_type, entry.event.version, entry.event.key
                )
            });
            let message = format!(
                "{} hands on commit {}, and has not delivered {event} to {name}: it is durable since {}, the only one \
                 of its lane, and {} are ready with credit for all {} that {name} has not done{others}",
                record.node,
                self.submitted,
                waiting.durable,
                instances.join(", "),
                service.open.len(),
            );
            return PROMISE.broken(record, message, &[waiting.durable]);
        }
        Ok(())
    }
}

/// Returns the number of open events at which a service falls behind.
fn window(pending_max: usize, members: &Members, name: &ServiceName) -> usize {
    if members.has_connected(name) { pending_max } else { pending_max.min(UNATTENDED_PENDING_MAX) }
}

impl Service {
    /// Reads the state of a service that was just registered, or whose types changed.
    fn from_log(log: &Log, name: &ServiceName) -> Self {
        let mut service = Self::default();
        let Some(known) = log.service(name) else { return service };
        for entry in log.entries() {
            let event = &entry.event;
            if known.takes(event) && known.done(event.position).is_none() {
                service.add_open(event);
            }
        }
        let failed = known.lanes_behind().filter(|lane| lane.failures > 0 || lane.parked.is_some());
        service.failed = failed.map(|lane| lane.key.clone()).collect();
        service
    }

    /// Updates `ready_since`. `credit` is the smallest credit of the service's instances, if all of them are ready.
    fn update_ready(&mut self, credit: Option<u32>, submitted: u64) {
        let is_ready = self.caught_up && self.open.len() <= credit.unwrap_or_default() as usize;
        self.ready_since = if is_ready { self.ready_since.or(Some(submitted)) } else { None };
    }

    /// Adds the events of a commit that the service takes.
    fn add_events(&mut self, known: &ServiceLog, commit: &Commit, now: Moment, submitted: u64) {
        for event in commit.events.iter().filter(|event| known.takes(event) && known.done(event.position).is_none()) {
            let free = !self.lanes.contains_key(&event.key) && known.behind(&event.key).is_none();
            self.add_open(event);
            if free && self.caught_up && !event.key.is_reserved() {
                self.waiting.insert(event.position, Waiting { durable: now, since: submitted });
            }
        }
    }

    /// Whether a window of so many events has room, however much other services hold.
    fn fits(&self, window: usize) -> bool {
        self.open.len() < window && self.open_bytes < bytes_for(window).min(TIGHT_WINDOW_BYTES_MAX)
    }

    fn add_open(&mut self, event: &Event) {
        if self.open.insert(event.position, (event.key.clone(), event.bytes())).is_none() {
            self.open_bytes += event.bytes();
            *self.lanes.entry(event.key.clone()).or_default() += 1;
        }
    }

    fn remove_open(&mut self, position: Position) {
        self.waiting.remove(&position);
        let Some((key, bytes)) = self.open.remove(&position) else { return };
        self.open_bytes -= bytes;
        if let Some(left) = self.lanes.get_mut(&key) {
            *left -= 1;
            if *left == 0 {
                self.lanes.remove(&key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Run, completion, event};

    fn observer() -> LanesAreIndependent {
        LanesAreIndependent::new(&Limits::default())
    }

    /// A service that has caught up, with one ready instance; the first event is done.
    fn caught_up(credit: u32) -> Run {
        let mut run = Run::new();
        run.recovered(1, 0);
        run.submit();
        run.register("accounts", &["Debit"]);
        run.hello_with_credit(7, "accounts", "accounts-1", 1, credit);
        run.ready(7);
        run.submit();
        run.commit_events([event("a", "acc-1", 1, 1)]);
        run.deliver(7, 1, 1, 1);
        run.submit();
        run.commit_completion(completion("accounts", 1, "acc-1", 1), []);
        run
    }

    /// Other commits go on.
    fn others(run: &mut Run, count: usize) {
        for _ in 0..count {
            run.submit();
            run.frontier("users", 0);
        }
    }

    #[test]
    fn a_delivery_within_two_commits_is_prompt() {
        let mut run = caught_up(16);
        run.submit();
        run.commit_events([event("b", "acc-2", 2, 1)]);
        others(&mut run, 2);
        run.deliver(7, 2, 2, 1);
        others(&mut run, 5);
        assert_eq!(run.holds(observer()), [("delivered beside a failed lane", 0)]);
    }

    #[test]
    fn a_free_lane_that_waits_for_another_is_seen() {
        let mut run = caught_up(16);
        run.submit();
        run.commit_events([event("b", "acc-2", 2, 1)]);
        run.deliver(7, 2, 2, 1);
        run.nack(7, 2, 2, 1);
        run.submit();
        run.lane_behind("accounts", "acc-2", 1, 1);
        run.submit();
        run.commit_events([event("c", "acc-3", 3, 1)]);
        others(&mut run, 3);
        run.fails(observer(), "has not delivered event c (Debit, version 1 of acc-3) to accounts");
        run.fails(observer(), "meanwhile the lanes acc-2 wait after failures");
    }

    #[test]
    fn a_delivery_beside_a_failed_lane_is_counted() {
        let mut run = caught_up(16);
        run.submit();
        run.lane_behind("accounts", "acc-2", 1, 1);
        run.submit();
        run.commit_events([event("b", "acc-3", 2, 1)]);
        run.deliver(7, 2, 2, 1);
        assert_eq!(run.holds(observer()), [("delivered beside a failed lane", 1)]);
    }

    #[test]
    fn who_has_no_credit_or_is_away_waits_rightly() {
        let mut full = caught_up(1);
        full.submit();
        full.commit_events([event("b", "acc-2", 2, 1), event("c", "acc-3", 3, 1)]);
        full.deliver(7, 2, 2, 1);
        others(&mut full, 9);
        full.passes(observer());

        let mut away = caught_up(16);
        away.disconnected(7);
        away.submit();
        away.commit_events([event("b", "acc-2", 2, 1)]);
        others(&mut away, 9);
        away.passes(observer());

        let mut joined = caught_up(16);
        joined.hello(8, "accounts", "accounts-2", 1);
        joined.submit();
        joined.commit_events([event("b", "acc-2", 2, 1)]);
        others(&mut joined, 9);
        joined.clone().passes(observer());
        joined.ready(8);
        others(&mut joined, 3);
        joined.fails(observer(), "accounts-1, accounts-2 are ready");
    }

    #[test]
    fn an_instance_that_is_killed_while_it_drains_may_still_own_the_lane() {
        let lost = |is_welcomed: bool| {
            let mut run = caught_up(16);
            if is_welcomed {
                run.hello(8, "accounts", "accounts-2", 1);
                run.ready(8);
                run.credit(8, 0);
            } else {
                run.greet(8, "accounts", "accounts-2", 1, 16);
            }
            run.submit();
            run.commit_events([event("b", "acc-2", 2, 1)]);
            run.disconnected(8);
            others(&mut run, 9);
            run
        };
        lost(true).passes(observer());
        lost(false).fails(observer(), "has not delivered event b");
    }

    #[test]
    fn the_second_event_of_a_lane_waits_for_the_first() {
        let mut run = caught_up(16);
        run.submit();
        run.commit_events([event("b", "acc-2", 2, 1), event("c", "acc-2", 3, 2)]);
        run.deliver(7, 2, 2, 1);
        others(&mut run, 9);
        run.passes(observer());
    }

    #[test]
    fn a_bus_that_ends_owes_nothing_until_another_one_begins() {
        let owed = |drains: bool| {
            let mut run = caught_up(16);
            run.submit();
            run.commit_events([event("b", "acc-2", 2, 1)]);
            run.deliver(7, 2, 2, 1);
            if drains {
                run.push("bus", What::Draining {});
            }
            run.submit();
            run.commit_events([event("c", "acc-3", 3, 1)]);
            others(&mut run, 5);
            run
        };
        owed(false).fails(observer(), "has not delivered event c");
        assert_eq!(owed(true).holds(observer()), [("delivered beside a failed lane", 0)]);
    }

    #[test]
    fn a_service_that_may_be_behind_is_not_judged() {
        let mut run = caught_up(16);
        run.recovered(2, 1);
        run.hello(8, "accounts", "accounts-1", 1);
        run.ready(8);
        run.submit();
        run.commit_events([event("b", "acc-2", 2, 1)]);
        others(&mut run, 9);
        run.passes(observer());
    }
}

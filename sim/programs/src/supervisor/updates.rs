//! Simulates rolling updates. Hosts begin with the former release, and are replaced one by one, each on its own disk.
//!
//! * The replacement of one host begins at its time in the plan, but only when the previous host has been up for a while.
//! * A real update takes minutes. So a host keeps its former release for as long as that fails at an event. If the bus parks the
//!   key, that violates `update_parks_no_key`, unless a fault disturbs a host at that moment.
//! * A host also keeps it while a read model or a route fails. `read_models` and `former_routes` judge those after the faults.
//! * Failures at a type of event are ignored if they began before the update, which may be their fix.
//! * In the end, the types that only the former release takes are given up, as an administrator would.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet, VecDeque},
    io,
    sync::Arc,
};

use dacapo_core::{
    Event, EventType, Key, NodeName, ServiceName,
    readable::readable,
    store::{Commit, LaneChange, LaneRecord},
    wire::ToBus,
};
use dacapo_harness::{Harm, Plan, Trigger, runs::engine::faults::Down};
use dacapo_properties::log::Log;

use super::{Run, SECOND_NS, US_NS, former_routes::FormerRoutes, http_end::HttpEnd, starts::RESTART_NS};
use crate::{
    program::ProgramSpec,
    run_request::{Ending, Line},
    swarm::disturbs_hosts,
};

/// How often an overdue replacement is checked.
const CHECK_EVERY_NS: u64 = SECOND_NS / 10;

/// A replacement is delayed for at most this long after the faults. By then a new release is up, and a failing key is parked.
const OVERDUE_MAX_US: u64 = 60_000_000;

/// A new instance runs at least this long beside the old ones. Otherwise its start would take all the time between two hosts.
const SIDE_BY_SIDE_US: u64 = 3_000_000;

/// How often the bus is asked to give types up. It refuses for as long as a former instance counts as connected.
const GIVE_UP_EVERY_NS: u64 = SECOND_NS;

#[derive(Default)]
pub(super) struct Updates {
    /// The replacements that have not begun.
    queue: VecDeque<Replacement>,
    /// The last replacement that has begun.
    current: Option<Replacement>,
    /// When the host of `current` was first up with its new release.
    replaced_us: Option<u64>,
    /// The hosts whose latest incarnation runs the former release.
    former_hosts: BTreeSet<usize>,
    /// When the update is checked next.
    next_check_ns: Option<u64>,
    /// The service of each connection to the bus.
    services: BTreeMap<u64, ServiceName>,
    former_types: BTreeMap<ServiceName, BTreeSet<EventType>>,
    new_types: BTreeMap<ServiceName, BTreeSet<EventType>>,
    /// The lanes whose next event last failed in a former release, with that failure.
    failing: BTreeMap<(ServiceName, Key), Failure>,
    failed_before: BTreeSet<(ServiceName, EventType)>,
    pub(super) routes: FormerRoutes,
    /// Requests to give up types. They are kept open, because the bus drops a request whose connection is closed.
    giving_up: Vec<HttpEnd>,
}

struct Failure {
    host: usize,
    event: Arc<Event>,
    reason: String,
}

#[derive(Clone, Copy)]
struct Replacement {
    host: usize,
    at_us: u64,
    down: Down,
}

/// The plan for the fault table, without the hosts of updates. The table would take those down at fixed times.
pub(super) fn without_updates(plan: &Plan) -> Cow<'_, Plan> {
    let mut changed = Cow::Borrowed(plan);
    for (index, fault) in plan.faults.iter().enumerate() {
        if let Harm::RollingUpdate { killed, .. } = fault.what {
            changed.to_mut().faults[index].what = Harm::RollingUpdate { hosts: Vec::new(), killed };
        }
    }
    changed
}

impl Updates {
    pub(super) fn new(plan: &Plan, names: &[NodeName]) -> Self {
        let mut turns = Vec::new();
        for fault in &plan.faults {
            let (Harm::RollingUpdate { hosts, killed }, Trigger::At { us }) = (&fault.what, &fault.trigger) else {
                continue;
            };
            let down = if *killed { Down::Killed } else { Down::Leaving };
            // The replacements are spread evenly over the duration of the fault.
            for (name, earlier) in hosts.iter().zip(0_u64..) {
                let at_us = us + fault.duration_us / hosts.len() as u64 * earlier;
                turns.extend(names.iter().position(|it| it == name).map(|host| Replacement { host, at_us, down }));
            }
        }
        turns.sort_by_key(|turn| turn.at_us);
        Self { queue: turns.into(), ..Self::default() }
    }

    pub(super) fn next_ns(&self) -> u64 {
        self.next_check_ns.unwrap_or(u64::MAX)
    }

    pub(super) fn has_hosts_left(&self) -> bool {
        !self.queue.is_empty()
    }

    pub(super) const fn has_begun(&self) -> bool {
        self.current.is_some()
    }

    pub(super) fn runs_former_release(&self, host: usize) -> bool {
        self.former_hosts.contains(&host)
    }

    fn is_planned(&self) -> bool {
        self.has_hosts_left() || self.has_begun()
    }

    /// Observes a frame that the bus has received from a host.
    pub(super) fn observe_frame(&mut self, log: &Log, host: usize, connection: u64, frame: &ToBus) {
        let is_former = self.former_hosts.contains(&host);
        match frame {
            _ if !self.is_planned() => {}
            ToBus::Hello(hello) => {
                self.services.insert(connection, hello.service.clone());
                let types = if is_former { &mut self.former_types } else { &mut self.new_types };
                // A type that a service moves away from needs no administrator.
                let moved = hello.moves.iter().map(|it| it.old.clone());
                types.entry(hello.service.clone()).or_default().extend(hello.types.iter().cloned().chain(moved));
            }
            ToBus::Nack(nack) if nack.pause.is_none() => {
                let Some((service, entry)) = self.services.get(&connection).zip(log.at(nack.position)) else { return };
                let lane = (service.clone(), entry.event.key.clone());
                let handler = (service.clone(), entry.event.event_type.clone());
                if !self.has_begun() {
                    self.failed_before.insert(handler);
                } else if is_former && !self.failed_before.contains(&handler) {
                    let reason = readable(&nack.reason).into_owned();
                    self.failing.insert(lane, Failure { host, event: Arc::clone(&entry.event), reason });
                } else {
                    self.failing.remove(&lane);
                }
            }
            _ => {}
        }
    }

    pub(super) fn forget_failures(&mut self) {
        self.failing.clear();
    }

    /// The types that a service still takes although only its former release has declared them.
    fn obsolete_types(&self, log: &Log) -> Vec<(ServiceName, Vec<EventType>)> {
        let mut all = Vec::new();
        for (service, former) in &self.former_types {
            let Some((present, logged)) = self.new_types.get(service).zip(log.service(service)) else { continue };
            let types: Vec<EventType> =
                former.difference(present).filter(|it| logged.since(it).is_some()).cloned().collect();
            if !types.is_empty() {
                all.push((service.clone(), types));
            }
        }
        all
    }
}

impl Run<'_> {
    /// Chooses the release for a new incarnation of host `n`, and puts its code into `spec`.
    pub(super) fn choose_release(&mut self, n: usize, spec: &mut ProgramSpec) -> io::Result<()> {
        if !self.updates.is_planned() || self.request.prepares() {
            return Ok(());
        }
        let Some(former) = &spec.former else { return Ok(()) };
        let is_former = self.updates.queue.iter().any(|turn| turn.host == n);
        if is_former {
            spec.code = former.code.clone();
            self.updates.former_hosts.insert(n);
        } else {
            self.updates.former_hosts.remove(&n);
        }
        self.report(&Line::Release { host: n, is_former })?;
        self.log_line(n, format!("starts with its {} release", if is_former { "former" } else { "new" }))
    }

    /// The command of a host's latest incarnation.
    pub(super) fn command_of(&self, n: usize) -> String {
        match &self.specs[n].former {
            Some(former) if self.updates.former_hosts.contains(&n) => format!("{} (the former release)", former.code),
            _ => self.specs[n].code.to_string(),
        }
    }

    /// How host `n` must be stopped, if it is being replaced now.
    pub(super) fn down_for_update(&self, n: usize) -> Option<Down> {
        let turn = self.updates.current.filter(|turn| turn.host == n)?;
        (self.updates.former_hosts.contains(&n) && self.hosts[n].process.is_some()).then_some(turn.down)
    }

    /// Takes the next step of an update, if that is due.
    pub(super) fn roll_update(&mut self) -> io::Result<()> {
        let Some(origin_ns) = self.origin_ns else { return Ok(()) };
        if !self.updates.is_planned() || self.updates.next_check_ns.is_some_and(|due_ns| self.now_ns < due_ns) {
            return Ok(());
        }
        let Some(&next) = self.updates.queue.front() else {
            self.updates.next_check_ns = Some(self.now_ns + GIVE_UP_EVERY_NS);
            return self.give_up_types();
        };
        if self.plan_us() < next.at_us {
            self.updates.next_check_ns = Some(origin_ns + next.at_us * US_NS);
            return Ok(());
        }
        self.updates.next_check_ns = Some(self.now_ns + CHECK_EVERY_NS);
        if self.updates.replaced_us.is_none() && self.updates.current.is_some_and(|it| self.is_replaced(it.host)) {
            self.updates.replaced_us = Some(self.plan_us());
        }
        if !self.must_wait(next) {
            self.updates.replaced_us = None;
            self.updates.current = self.updates.queue.pop_front();
            let host = &mut self.hosts[next.host];
            host.starts_ns = host.starts_ns.max(self.now_ns + RESTART_NS);
        }
        Ok(())
    }

    fn is_replaced(&self, n: usize) -> bool {
        !self.updates.runs_former_release(n) && self.starts[n].is_settled()
    }

    /// Whether the next replacement must wait: for the previous host, or because its own host's former release is failing.
    fn must_wait(&self, next: Replacement) -> bool {
        let Some(Replacement { host: previous, .. }) = self.updates.current else { return false };
        let has_overlapped = self.updates.replaced_us.is_some_and(|us| self.plan_us() >= us + SIDE_BY_SIDE_US);
        let is_up = has_overlapped && self.is_replaced(previous);
        let is_failing = self.updates.failing.values().any(|failure| failure.host == next.host)
            || self.updates.routes.are_failing_at(next.host)
            || self.bus.as_ref().is_some_and(|bus| bus.read_models.has_new_failure(next.host));
        let may_wait =
            self.plan_us() < self.request.plan.settings.duration_us + self.allowed_ns(0) / US_NS + OVERDUE_MAX_US;
        self.down_for_update(previous).is_some() || (may_wait && (is_failing || !is_up))
    }

    /// Handles a durable commit, which may resolve failures or park their key.
    pub(super) fn judge_update(&mut self, commit: &Commit) {
        for done in &commit.completions {
            self.updates
                .failing
                .retain(|(service, _), it| *service != done.service || it.event.position != done.position);
        }
        for change in &commit.lanes {
            if let LaneChange::Put(LaneRecord { service, key, parked: Some(_), .. }) = change
                && let Some(Failure { host, event, reason }) = self.updates.failing.get(&(service.clone(), key.clone()))
                && !self.faults.active().any(|(fault, _)| disturbs_hosts(fault.family))
            {
                self.end(Ending::ParkedByUpdate(format!(
                    "the former release of {service} at {} cannot handle {} on {key}@{}, so the key is parked: {reason}; first \
                     deploy a release that reads what the new one writes",
                    self.names[*host], event.event_type, event.version
                )));
            }
        }
    }

    fn give_up_types(&mut self) -> io::Result<()> {
        let Some(bus) = &self.bus else { return Ok(()) };
        if !self.faults.is_healed() || !self.updates.former_hosts.is_empty() {
            return Ok(());
        }
        let obsolete = self.updates.obsolete_types(bus.known.log());
        self.updates.giving_up.clear();
        for (service, types) in obsolete {
            let body = serde_json::to_vec(&serde_json::json!({ "give_up": types }))?;
            let request = self.post_to_bus(&service, "types", body);
            self.updates.giving_up.extend(request);
        }
        Ok(())
    }
}

//! Retries parked lanes automatically, if an instance of their service has asked for that. The libraries do so by default.
//!
//! * A *probe* delivers the first event of a parked lane once. The lane stays parked meanwhile, so it keeps its error and its
//!   alert, and can be retried or skipped. A probe that fails writes nothing.
//! * One lane of a service is probed at a time: of those with the fewest failed probes, the one that was parked last.
//! * If its event completes, the cause may be gone. So all other lanes get a probe at once, which is a *sweep*.
//! * The gap between two probes grows with the time since the last *change*: a parking, a success, a new instance or a resume.
//! * An ordinary success also leads to a sweep, since lanes that always fail would keep the others waiting for their turn.
//!   The next such sweep waits for a gap, and for longer if there were many lanes.
//! * Only failures of a handler are probed. A lane that was parked because of crashes, or by a move, waits for a person.
//! * So does one that was parked before its service first asked for probes: its operator may count on that. `$ProbesBegun`
//!   records that those lanes have been told apart.

use std::{cmp::Reverse, time::Duration};

use super::{
    Bus,
    deliver::WithdrawalReason,
    existing::Existing,
    service::{Lane, Service},
    timers::Timer,
};
use crate::{
    event::Event,
    limits::Limits,
    names::{Key, ServiceName},
    time::Timestamp,
};

/// The name that is recorded as the administrator in the `$Retried` of a probe.
pub(crate) const PROBED_BY: &str = "$probe";

const PROBES_BEGUN: &str = "$ProbesBegun";

/// The gap is the time since the last change, divided by this.
const GAP_DIVISOR: u32 = 10;

/// On average, the sweeps after ordinary successes make at most this many probes in the shortest gap.
const SWEPT_PER_GAP: u32 = 10;

/// The probes of one lane.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Probe {
    in_flight: Option<ProbeKind>,
    failures: u32,
    /// The number of this parking among those of its service; 0 if a previous bus parked the lane.
    parking_number: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum ProbeKind {
    Single,
    Sweep,
}

/// The schedule of a service's probes.
#[derive(Debug, Clone, Default)]
pub(super) struct ProbeSchedule {
    pub(super) next_at: Option<Timestamp>,
    pub(super) changed_at: Timestamp,
    pub(super) parking_count: u64,
    /// An ordinary delivery, not a probe, has completed, and no sweep has followed yet.
    pub(super) has_success: bool,
    /// The earliest time of that sweep.
    pub(super) sweep_from: Timestamp,
}

impl Probe {
    pub(super) fn is_in_flight(&self) -> bool {
        self.in_flight.is_some()
    }
}

impl Lane {
    /// Whether failures of its handler have parked the lane. One that crashes or a move have parked has fewer failures.
    fn may_be_probed(&self, limits: &Limits) -> bool {
        self.parked.is_some() && self.failures >= limits.failures_max.max(1)
    }
}

impl Service {
    pub(super) fn retries_parked(&self) -> bool {
        self.instances.values().any(|instance| instance.retries_parked)
    }

    /// Whether the bus retries this lane by itself.
    pub(super) fn will_probe(&self, lane: &Lane, limits: &Limits) -> bool {
        lane.may_be_probed(limits) && self.retries_parked()
    }

    fn has_begun_probes(&self) -> bool {
        self.head.by_type.iter().any(|(event_type, _)| event_type.as_str() == PROBES_BEGUN)
    }

    fn takes_probes(&self) -> bool {
        !self.is_paused && self.instances.values().any(|instance| instance.retries_parked && instance.is_available())
    }
}

impl Bus {
    /// Schedules probes for a lane that was just parked. Returns whether it will be probed.
    pub(super) fn plan_probes(&mut self, name: &ServiceName, key: &Key) -> bool {
        let Some(service) = self.services.existing_mut(name) else { return false };
        service.probing.parking_count += 1;
        let Some(lane) = service.lanes.existing_mut(key) else { return false };
        if lane.probe.is_in_flight() {
            // A probe is never parked by a failure, so this is a crash or a move. Without the count, no bus probes the lane.
            lane.failures = 0;
        }
        lane.probe = Probe { parking_number: service.probing.parking_count, ..Probe::default() };
        let is_probed = lane.may_be_probed(&self.config.limits) && service.retries_parked();
        if is_probed {
            if !service.has_begun_probes() {
                self.append_system_event(name, PROBES_BEGUN, None, &serde_json::json!({ "service": name }));
            }
            self.probe_soon(name);
        }
        is_probed
    }

    /// Called when an instance asks for probes. If no lane has been probed yet, those that are parked now never will be.
    pub(super) fn exempt_earlier_parkings(&mut self, name: &ServiceName) {
        let Some(service) = self.services.existing(name).filter(|service| !service.has_begun_probes()) else { return };
        let parked = service.lanes.sorted_where(|_, lane| lane.may_be_probed(&self.config.limits));
        let keys: Vec<Key> = parked.into_iter().map(|(key, _)| key.clone()).collect();
        if keys.is_empty() {
            return;
        }
        for key in &keys {
            if let Some(lane) = self.lane_mut(name, key) {
                lane.failures = 0;
            }
            self.list_lane(name, key);
        }
        self.append_system_event(name, PROBES_BEGUN, None, &serde_json::json!({ "service": name }));
    }

    /// Records a change that may let a service's parked lanes succeed, and so shortens the gap to the next probe.
    pub(super) fn probe_soon(&mut self, name: &ServiceName) {
        let Some(service) = self.services.existing_mut(name).filter(|service| service.retries_parked()) else { return };
        service.probing.changed_at = self.now.monotonic;
        self.arm_probe(name);
    }

    /// Records that an ordinary delivery, not a probe, has completed.
    pub(super) fn record_success(&mut self, name: &ServiceName) {
        let Some(Service { probing, .. }) = self.services.existing_mut(name) else { return };
        if probing.next_at.is_some() && !probing.has_success {
            probing.has_success = true;
            self.arm_probe(name);
        }
    }

    /// Sets the timer for the next probe, unless it is already set for an earlier time.
    fn arm_probe(&mut self, name: &ServiceName) {
        let Some(Service { probing, .. }) = self.services.existing_mut(name) else { return };
        let (now, limits) = (self.now.monotonic, &self.config.limits);
        let mut at = now + gap(limits, now.since(probing.changed_at));
        if probing.has_success {
            let sweep_at = probing.sweep_from.max(now + gap(limits, Duration::ZERO));
            at = at.min(sweep_at);
        }
        if probing.next_at.is_some_and(|armed| armed <= at) {
            return;
        }
        let timer = Timer::Probe(name.clone());
        if let Some(previous) = probing.next_at.replace(at) {
            self.timers.cancel(previous, &timer);
        }
        self.timers.arm(at, timer);
    }

    pub(super) fn on_probe_due(&mut self, name: &ServiceName) {
        let limits = &self.config.limits;
        let Some(service) = self.services.existing_mut(name) else { return };
        service.probing.next_at = None;
        let parked = service.lanes.sorted_where(|_, lane| lane.may_be_probed(limits));
        if parked.is_empty() || !service.takes_probes() {
            service.probing.has_success = false;
            return;
        }
        let now = self.now.monotonic;
        if service.probing.has_success && service.probing.sweep_from <= now {
            // The next such sweep waits for the usual gap, or for the time that this many probes are allowed, if that is longer.
            let for_lanes = (gap(limits, Duration::ZERO) / SWEPT_PER_GAP).saturating_mul(parked.len() as u32);
            let usual_gap = gap(limits, now.since(service.probing.changed_at));
            service.probing.sweep_from = now + for_lanes.max(usual_gap);
            self.sweep(name);
            return self.arm_probe(name);
        }
        let idle = parked.into_iter().filter(|(_, lane)| !lane.probe.is_in_flight());
        let chosen = idle.min_by_key(|(_, lane)| (lane.probe.failures, Reverse(lane.probe.parking_number)));
        if let Some(key) = chosen.map(|(key, _)| key.clone()) {
            self.begin_probe(name, &key, ProbeKind::Single);
        }
        self.arm_probe(name);
    }

    fn begin_probe(&mut self, name: &ServiceName, key: &Key, kind: ProbeKind) {
        let Some(lane) = self.lane_mut(name, key) else { return };
        lane.probe.in_flight = Some(kind);
        self.enqueue(name, key);
    }

    /// The event of a probe has failed, and its delivery is withdrawn. The lane shows the latest error while this bus runs.
    pub(super) fn probe_failed(&mut self, name: &ServiceName, key: &Key, reason: &str) {
        let Some(lane) = self.lane_mut(name, key) else { return };
        if let Some(first) = lane.pending.front() {
            lane.parked = Some(crate::personal::redacted(reason, &first.event));
        }
        lane.probe = Probe { in_flight: None, failures: lane.probe.failures.saturating_add(1), ..lane.probe };
        lane.disconnects = 0;
        self.unload(name, key);
    }

    /// Unparks a lane if it is being probed. Its first event has ended, or it has none that the service still takes.
    pub(super) fn probe_succeeded(&mut self, name: &ServiceName, key: &Key, ended: Option<&Event>) {
        let Some(lane) = self.lane_mut(name, key) else { return };
        let Some(kind) = lane.probe.in_flight.take() else { return };
        let data = serde_json::json!({
            "service": name, "key": key, "position": ended.map(|event| event.position),
            "failures": std::mem::take(&mut lane.failures), "parked_because": lane.parked.take(), "by": PROBED_BY,
        });
        let cause = ended.map(|event| (event.id.clone(), event.correlation.clone()));
        self.append_system_event(name, "$Retried", cause, &data);
        if kind == ProbeKind::Single {
            self.sweep(name);
            self.probe_soon(name);
        }
    }

    fn sweep(&mut self, name: &ServiceName) {
        let limits = &self.config.limits;
        let Some(service) = self.services.existing_mut(name) else { return };
        service.probing.has_success = false;
        let idle = service.lanes.sorted_where(|_, lane| lane.may_be_probed(limits) && !lane.probe.is_in_flight());
        for key in idle.into_iter().map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.begin_probe(name, &key, ProbeKind::Sweep);
        }
    }

    /// Cancels the probe of a lane for an administrator, so that the lane holds no events and waits in no line.
    pub(super) fn cancel_probe(&mut self, name: &ServiceName, key: &Key) {
        let is_probed = |service: &Service| service.lanes.get(key).is_some_and(|lane| lane.probe.is_in_flight());
        if !self.services.get(name).is_some_and(is_probed) {
            return;
        }
        let sent = self.sent_deliveries(name, key);
        self.withdraw(name, key, WithdrawalReason::Returned);
        self.cancel_backoff(name, key);
        self.unload(name, key);
        self.leave_line(name, key);
        if let Some(lane) = self.lane_mut(name, key) {
            (lane.probe.in_flight, lane.paused) = (None, None);
        }
        self.fence(sent, "an operator retries or skips its parked key");
    }
}

/// The time between two probes, this long after the last change. With zero, it is the shortest gap.
fn gap(limits: &Limits, since_change: Duration) -> Duration {
    let (shortest, longest) = limits.probe_gaps();
    (since_change / GAP_DIVISOR).clamp(shortest, longest)
}

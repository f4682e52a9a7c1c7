//! Finding the event that crashes its instances.
//!
//! When an instance disconnects, any event that it had open may be the reason, and most are not. An event that was open
//! at several disconnects in a row is a *suspect* ([`Limits::suspect_after`]). Each instance gets one suspect at a
//! time, the worst first; everything else is delivered as usual. So the next disconnect shows which event is to blame: its
//! count grows until its lane is parked. The suspects that were waiting are cleared, since the crash happened without them.
//!
//! An instance that has just become ready gets its suspect after everything else, and a moment later if it has other
//! work: that work is then done before a crash could interrupt it.
//!
//! [`Limits::suspect_after`]: crate::Limits::suspect_after

use std::cmp::Reverse;

use super::{
    Bus,
    existing::Existing,
    service::{Service, Window},
    timers::Timer,
};
use crate::names::{InstanceName, Key, Position, ServiceName};

/// When a suspect is handed out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// Before other work: the suspect has waited long enough, and must not wait for credit that other lanes use up.
    BeforeOthers,
    /// After all other work has been handed out.
    BehindOthers,
}

impl Bus {
    /// Hands one suspect to each instance that has none and may have one now.
    pub(super) fn deliver_suspects(&mut self, name: &ServiceName, phase: Phase) {
        let Some(service) = self.services.existing(name).filter(|service| !service.suspects.is_empty()) else { return };
        let instances: Vec<InstanceName> = service.instances.keys().cloned().collect();
        for instance in instances {
            self.deliver_suspect(name, &instance, phase);
        }
    }

    fn deliver_suspect(&mut self, name: &ServiceName, instance: &InstanceName, phase: Phase) {
        let window = Window::from(&self.config.limits);
        let Some(service) = self.services.existing_mut(name) else { return };
        let Some(state) = service.instances.existing(instance) else { return };
        let not_before = state.ready_since + self.config.limits.backoff_first;
        let is_early = self.now.monotonic < not_before;
        let may_take = state.is_available() && state.open < state.credit && !service.has_open_suspect(instance, window);
        if !may_take || (is_early && phase == Phase::BeforeOthers) {
            return;
        }
        let Some(key) = service.next_suspect(instance) else { return };
        if is_early && state.open > 0 {
            self.timers.arm(not_before, Timer::Suspects(name.clone()));
            return;
        }
        service.suspects.remove(&key);
        let Some(lane) = service.lanes.existing_mut(&key) else { return };
        lane.queued = false;
        if lane.owner.is_none() {
            service.epoch += 1;
            lane.epoch = service.epoch;
            lane.owner = Some(instance.clone());
        }
        if let Some(state) = service.instances.existing_mut(instance) {
            state.suspect = Some(key.clone());
        }
        self.deliver_lane(name, &key);
    }

    /// Clears the suspects that wait in line, after an instance has disconnected with another suspect open.
    pub(super) fn clear_suspects(&mut self, name: &ServiceName) {
        let Some(service) = self.services.existing_mut(name) else { return };
        let cleared = std::mem::take(&mut service.suspects);
        for key in &cleared {
            if let Some(lane) = service.lanes.get_mut(key) {
                lane.disconnects = 0;
                lane.queued = false;
            }
        }
        for key in &cleared {
            self.enqueue(name, key);
        }
    }
}

impl Service {
    fn has_open_suspect(&self, instance: &InstanceName, window: Window) -> bool {
        let given = self.instances.get(instance).and_then(|state| state.suspect.as_ref());
        let lane = given.and_then(|key| self.lanes.get(key));
        lane.is_some_and(|lane| {
            lane.is_suspect(window) && !lane.open.is_empty() && lane.owner.as_ref() == Some(instance)
        })
    }

    /// The next suspect for an instance: the one with the most disconnects, and among those the oldest event.
    fn next_suspect(&self, instance: &InstanceName) -> Option<Key> {
        let lanes = self.suspects.iter().filter_map(|key| Some((key, self.lanes.get(key)?)));
        let own = lanes.filter(|(_, lane)| lane.owner.as_ref().is_none_or(|owner| owner == instance));
        let worst = own.min_by_key(|(_, lane)| {
            let position = lane.pending.front().map_or(Position::ZERO, |first| first.event.position);
            (Reverse(lane.disconnects), position)
        });
        worst.map(|(key, _)| key.clone())
    }
}

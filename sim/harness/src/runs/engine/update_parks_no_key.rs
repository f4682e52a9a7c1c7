//! `update_parks_no_key` for services in Lua and Rust. Programs are judged by their supervisor, which lets an update wait.
//!
//! A simulated update takes a second, and a real one minutes. So an event counts as *stopping* a previous release in two cases:
//!
//! * The release cannot read it. No retry helps, so a real bus would park the key.
//! * The release fails on it until the key is parked, while no other fault is on.
//!
//! That is a violation once the new release handles the event. An event that stops both releases is not the update's fault.
//! Failures on a type are ignored if they began before the update, which may be their fix. So are failures on an event that
//! no new release has written.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{
    Event, EventId, EventType, NewEvent, NodeName, Position, ServiceName,
    readable::readable,
    store::{Commit, LaneChange, LaneRecord},
    trace::{Frame, Record, What},
    wire::{Nack, ToBus},
};
use dacapo_properties::{Moment, Promise, Property, Verdict, releases::of_former_release};

use crate::{Family, Harm, Plan, runs::judging::properties::UPDATE_PARKS_NO_KEY};

const PROMISE: Promise =
    Promise { name: UPDATE_PARKS_NO_KEY.0, sentence: UPDATE_PARKS_NO_KEY.1, source: "docs/guides/test-services.md" };

#[derive(Default)]
pub(crate) struct UpdateParksNoKey {
    /// The id of the update's fault.
    update: u32,
    has_begun: bool,
    other_faults_on: BTreeSet<u32>,
    /// Whether the plan makes handlers fail, whatever their code does.
    injects_failures: bool,
    instances: BTreeMap<NodeName, Instance>,
    log: BTreeMap<Position, Arc<Event>>,
    /// The services that have had an instance of a previous release, and the events that such instances have written.
    updated: BTreeSet<String>,
    written_by_old: BTreeSet<EventId>,
    /// The handlers, as (service, type), that have failed before the update.
    failed_before: BTreeSet<(ServiceName, EventType)>,
    failing: BTreeMap<(ServiceName, Position), Failure>,
    checks: u64,
}

#[derive(Clone)]
struct Instance {
    service: ServiceName,
    is_old: bool,
}

/// The latest failure of a previous release on an event.
struct Failure {
    event: Arc<Event>,
    reason: String,
    at: Moment,
    /// Whether a fault may explain this failure, or an earlier one.
    is_disturbed: bool,
    /// Whether the event stops the release, in the sense of the module's documentation.
    is_stopped: bool,
}

impl UpdateParksNoKey {
    /// Returns `None` if the plan has no update.
    pub(crate) fn of(plan: &Plan) -> Option<Self> {
        let update = plan.faults.iter().find(|fault| matches!(fault.what, Harm::RollingUpdate { .. }))?.id;
        let injects_failures =
            plan.faults.iter().any(|it| matches!(it.family, Family::FailingHandler | Family::PoisonEvent));
        Some(Self { update, injects_failures, ..Self::default() })
    }

    fn on_frame(&mut self, record: &Record, frame: &ToBus) -> Verdict {
        match (frame, self.instances.get(&record.node).cloned()) {
            (ToBus::Hello(hello), _) => {
                // The incarnation of a previous release carries a mark, so marking it again changes nothing.
                let is_old = of_former_release(hello.incarnation) == hello.incarnation;
                self.updated.extend(is_old.then(|| hello.service.to_string()));
                self.instances.insert(record.node.clone(), Instance { service: hello.service.clone(), is_old });
            }
            (ToBus::Nack(nack), Some(instance)) if nack.pause.is_none() => self.on_nack(record, instance, nack),
            (ToBus::Complete(complete), Some(instance)) => {
                self.on_write(&instance, &complete.events);
                return self.on_complete(record, instance, complete.position);
            }
            (ToBus::Publish(publish), Some(instance)) => self.on_write(&instance, &publish.events),
            _ => {}
        }
        Ok(())
    }

    fn on_write(&mut self, instance: &Instance, events: &[NewEvent]) {
        if instance.is_old {
            self.written_by_old.extend(events.iter().map(|event| event.id.clone()));
        }
    }

    fn is_of_new_release(&self, event: &Event) -> bool {
        // The data of a timer's event is that of its request.
        let request = event.causation.as_ref().filter(|_| event.id.is_reserved());
        self.updated.contains(event.source.as_str()) && !self.written_by_old.contains(request.unwrap_or(&event.id))
    }

    fn on_nack(&mut self, record: &Record, Instance { service, is_old }: Instance, nack: &Nack) {
        let Some(event) = self.log.get(&nack.position).cloned() else { return };
        let handler = (service.clone(), event.event_type.clone());
        let delivery = (service, nack.position);
        let earlier = self.failing.remove(&delivery);
        let (was_disturbed, was_stopped) = earlier.map_or((false, false), |it| (it.is_disturbed, it.is_stopped));
        let is_disturbed = was_disturbed || self.injects_failures || !self.other_faults_on.is_empty();
        let is_stopped = was_stopped || is_unreadable(&nack.reason);
        if !self.has_begun {
            self.failed_before.extend((is_stopped || !is_disturbed).then_some(handler));
        } else if is_old && self.is_of_new_release(&event) && !self.failed_before.contains(&handler) {
            let reason = nack.reason.clone();
            self.failing.insert(delivery, Failure { event, reason, at: record.into(), is_disturbed, is_stopped });
        }
    }

    fn on_complete(&mut self, record: &Record, Instance { service, is_old }: Instance, position: Position) -> Verdict {
        self.checks += u64::from(is_old && self.has_begun);
        match self.failing.remove(&(service.clone(), position)) {
            Some(Failure { event, reason, at, is_stopped: true, .. }) if !is_old => {
                let Event { event_type, key, version, .. } = &*event;
                let message = format!(
                    "the former release of {service} cannot handle {event_type} on {key}@{version}, which parks the key: {}; \
                     first deploy a release that reads what the new one writes",
                    readable(reason.trim_end_matches("; add its older form"))
                );
                PROMISE.broken(record, message, &[at])
            }
            _ => Ok(()),
        }
    }

    fn on_commit(&mut self, commit: &Commit) {
        self.log.extend(commit.events.iter().map(|event| (event.position, Arc::clone(event))));
        // After a restore, a position may get another event.
        self.failing.retain(|(_, position), _| commit.events.iter().all(|event| event.position != *position));
        // A failure becomes a stop when its key is parked, unless a fault may explain it.
        for change in &commit.lanes {
            let LaneChange::Put(LaneRecord { service, key, parked: Some(_), .. }) = change else { continue };
            for ((failed, _), failure) in &mut self.failing {
                failure.is_stopped |= failed == service && failure.event.key == *key && !failure.is_disturbed;
            }
        }
    }
}

/// Whether the reason says that an event's data could not be decoded. A `nack` carries only the error's text.
fn is_unreadable(reason: &str) -> bool {
    reason.contains(" cannot be read by ") || reason.contains(" at line 1 column ")
}

impl Property for UpdateParksNoKey {
    fn name(&self) -> &'static str {
        PROMISE.name
    }

    fn sentence(&self) -> &'static str {
        PROMISE.sentence
    }

    fn source(&self) -> &'static str {
        PROMISE.source
    }

    fn observe(&mut self, record: &Record) -> Verdict {
        match &record.what {
            What::FaultBegun { fault } if *fault == self.update => self.has_begun = true,
            What::FaultBegun { fault } => _ = self.other_faults_on.insert(*fault),
            What::FaultEnded { fault } => _ = self.other_faults_on.remove(fault),
            What::CommitDurable { commit } => self.on_commit(commit),
            What::FrameSent { frame: Frame::ToBus(frame), .. } => return self.on_frame(record, frame),
            _ => {}
        }
        Ok(())
    }

    fn checks(&self) -> u64 {
        self.checks
    }
}

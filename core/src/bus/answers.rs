//! Handles what instances reply to deliveries: `complete`, `nack` and `extend`.
//!
//! Only the newest token is valid. A completion carries events, so it is queued with the publishes to be judged.
//! `nack` and `extend` carry none, and take effect at once.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Bus, ConnId,
    batch::{Apart, Facts, Origin, Outcome},
    deliver::Ending,
    judge::Message,
    replays::ReplayVerdict,
};
use crate::{
    event::Refusal,
    marks::bus as marks,
    names::{InstanceName, Key, ServiceName},
    planted::Bug,
    store::Ended,
    wire::{Complete, Completed, Conflict, Extend, Fenced, Head, Nack, Rejected},
};

impl Bus {
    pub(super) fn handle_complete(&mut self, conn: ConnId, complete: Complete) {
        let Some((service, instance)) = self.instance_on(conn) else {
            self.send_out_of_turn(conn, complete.position, "`complete` was sent before `hello`", "send `hello` first");
            return;
        };
        // The delivery has been answered, so its deadline no longer applies.
        let open = self.open_delivery(&service, &instance, &complete);
        let was_open = open.is_some();
        if let Some(open) = open {
            open.judging = true;
        }
        self.wait_for_judgement(conn, Message::Complete { service, instance, complete, was_open }, 0);
    }

    /// The open delivery that `complete` refers to, if the token matches and `instance` owns the lane. A token is not
    /// valid in the hands of another instance.
    fn open_delivery(
        &mut self,
        service: &ServiceName,
        instance: &InstanceName,
        complete: &Complete,
    ) -> Option<&mut super::service::OpenDelivery> {
        // The message does not name the key. Once that is looked up, only the lane's few open deliveries are scanned.
        let lanes = &mut self.services.get_mut(service)?.lanes;
        let key = self.open_keys.get(&(service.clone(), complete.position))?;
        let lane = lanes.get_mut(key).filter(|lane| lane.owner.as_ref() == Some(instance))?;
        // A lane's open deliveries are those of its first pending events, in the same order.
        let index = lane.pending.iter().take(lane.open.len()).position(|it| it.event.position == complete.position)?;
        lane.open.get_mut(index).filter(|open| open.token == complete.token)
    }

    /// Accepts or refuses a completion whose turn has come. `was_open` says whether its delivery was open on arrival.
    pub(super) fn judge_complete(
        &mut self,
        conn: ConnId,
        service: &ServiceName,
        instance: InstanceName,
        complete: &Complete,
        was_open: bool,
        facts: &Facts,
    ) {
        let Complete { position, token, .. } = *complete;
        if let Some(produced) = self.knowledge.done(service, position).or(facts.completed.as_ref()) {
            let produced = produced.to_vec();
            self.mark(marks::COMPLETED_ALREADY);
            self.send(conn, Completed { position, already: true, produced });
            return;
        }
        let Some(key) = self.completable_key(service, &instance, complete, was_open) else {
            self.mark(marks::COMPLETION_FENCED);
            let reason =
                "the token is no longer valid: the lane has another owner, or the event was delivered again".to_owned();
            self.send(conn, Fenced { position, token, reason });
            return;
        };
        let Some(lane) = self.lane_mut(service, &key) else { return };
        let first = &lane.pending[0];
        if first.event.position != position {
            let help = "complete a lane's deliveries in order";
            let message = "an earlier delivery of this lane is still open";
            self.send_out_of_turn(conn, position, message, help);
            if let Some(open) = self.open_delivery(service, &instance, complete) {
                open.judging = false;
            }
            return;
        }
        let (epoch, attempt) = (token.epoch, token.attempt);
        // Without events and guards, there is nothing to judge.
        if complete.events.is_empty() && complete.guards.is_empty() {
            let ending = Ending { ended: Ended::Completed, instance: Some(instance), epoch, attempt, produced: &[] };
            self.finish_event(service, &key, position, ending);
            return self.send(conn, Completed { position, already: false, produced: Vec::new() });
        }
        let handled = std::sync::Arc::clone(&first.event);
        let ReplayVerdict::Judge(replayer) = self.judge_replay((service, &key), &instance, &complete.events, facts)
        else {
            return;
        };
        let origin = Origin {
            service: Some(service),
            cause: Some((handled.id.clone(), handled.correlation.clone())),
            handled: Some(handled),
            is_bus: false,
            replayer,
        };
        if self.config.planted.is(Bug::CompletionApart) && !complete.events.is_empty() {
            let ending = Ending { ended: Ended::Completed, instance: Some(instance), epoch, attempt, produced: &[] };
            self.finish_event(service, &key, position, ending);
            self.send(conn, Completed { position, already: false, produced: Vec::new() });
            self.apart.push(Apart {
                service: service.clone(),
                cause: origin.cause.clone(),
                events: complete.events.clone(),
            });
            return;
        }
        match self.admit_batch(&complete.events, &complete.guards, complete.only.as_ref(), facts, &origin) {
            Outcome::Accepted(produced) => {
                if let Some(handled) = &origin.handled {
                    self.record_unknown_effect(service, &instance, handled, &complete.events);
                }
                let ending =
                    Ending { ended: Ended::Completed, instance: Some(instance), epoch, attempt, produced: &produced };
                self.finish_event(service, &key, position, ending);
                self.send(conn, Completed { position, already: false, produced });
            }
            Outcome::Duplicate(_) => {
                let message = "the ids of its events are in the log without this completion; ids are derived from the \
                               handled event, so another publisher has sent the same events: read them, and nack this";
                self.reject(conn, service, &instance, complete, Refusal::IdHasOtherContent, message.to_owned());
            }
            Outcome::Stale { .. } => self.handle_conflict(conn, service, &instance, &key, complete, facts),
            Outcome::Refused(reason, message) => self.reject(conn, service, &instance, complete, reason, message),
        }
    }

    /// The key of the lane whose open delivery this completes, if the token is the newest.
    fn completable_key(
        &mut self,
        service: &ServiceName,
        instance: &InstanceName,
        complete: &Complete,
        was_open: bool,
    ) -> Option<Key> {
        let key = self.open_keys.get(&(service.clone(), complete.position))?.clone();
        let is_still_open = was_open && self.open_delivery(service, instance, complete).is_some();
        (is_still_open || self.config.planted.is(Bug::OldEpochAccepted)).then_some(key)
    }

    fn reject(
        &mut self,
        conn: ConnId,
        service: &ServiceName,
        instance: &InstanceName,
        complete: &Complete,
        reason: Refusal,
        message: String,
    ) {
        self.mark(marks::COMPLETION_REJECTED);
        if let Some(open) = self.open_delivery(service, instance, complete) {
            open.judging = false;
        }
        self.send(conn, Rejected { position: complete.position, token: complete.token, reason, message });
    }

    /// Handles a completion that was based on stale state: the instance must handle the event again. If no head has
    /// advanced since the previous conflict, that counts as a failure instead.
    fn handle_conflict(
        &mut self,
        conn: ConnId,
        service: &ServiceName,
        instance: &InstanceName,
        key: &Key,
        complete: &Complete,
        facts: &Facts,
    ) {
        let keys: BTreeSet<&Key> = complete
            .events
            .iter()
            .map(|event| &event.key)
            .chain(complete.guards.iter().map(|guard| &guard.key))
            .collect();
        let heads: Vec<Head> =
            keys.iter().map(|key| Head { key: (*key).clone(), version: self.head_of(key, facts).version }).collect();
        // The delivery was open when judging began, except under the planted bug `old-epoch-accepted`.
        let Some(open) = self.open_delivery(service, instance, complete) else { return };
        open.judging = false;
        let stuck = open.conflict.as_ref().is_some_and(|previous| {
            let before: BTreeMap<_, _> = previous.iter().map(|head| (&head.key, head.version)).collect();
            heads.iter().all(|head| before.get(&head.key).is_some_and(|version| *version >= head.version))
        });
        open.conflict = Some(heads.clone());
        open.conflicts = open.conflicts.saturating_add(1);
        let conflicts = open.conflicts;
        if stuck {
            self.mark(marks::CONFLICT_WITHOUT_PROGRESS);
            let reason = "its handler met the same conflict twice: it expects a version that the log does not have";
            let Complete { position, token, .. } = *complete;
            self.fail_lane(service, key, reason);
            self.send(conn, Fenced { position, token, reason: reason.to_owned() });
            return;
        }
        self.mark(marks::CONFLICT);
        self.reserve_for_completion(service, key, complete, conflicts);
        let deadline = self.now.monotonic + self.config.limits.delivery_deadline;
        self.arm_deadline(service, key, Some(deadline));
        self.send(conn, Conflict { position: complete.position, token: complete.token, heads });
    }

    pub(super) fn handle_nack(&mut self, conn: ConnId, nack: &Nack) {
        let Nack { position, token, .. } = *nack;
        let Some((service, key)) = self.answered_lane(conn, position, token) else { return };
        if self.lane_mut(&service, &key).is_some_and(|lane| lane.pending[0].event.position != position) {
            let help = "nack the lane's first open delivery; the bus delivers the later ones again by itself";
            self.send_out_of_turn(conn, position, "an earlier delivery of this lane is open", help);
            return;
        }
        if let Some(pause) = nack.pause {
            return self.pause_lane(&service, &key, nack, pause.duration());
        }
        self.mark(marks::NACKED);
        self.fail_lane(&service, &key, &nack.reason);
    }

    pub(super) fn handle_extend(&mut self, conn: ConnId, extend: &Extend) {
        let Some((service, key)) = self.answered_lane(conn, extend.position, extend.token) else { return };
        if self.lane_mut(&service, &key).is_none_or(|lane| lane.pending[0].event.position != extend.position) {
            // Only the first delivery of a lane has a deadline, and extending a later one must not renew it.
            return;
        }
        self.mark(marks::EXTENDED);
        if extend.attempts {
            self.note_attempt(&service, &key, extend.position);
        }
        let deadline = self.now.monotonic + self.config.limits.delivery_deadline;
        self.arm_deadline(&service, &key, Some(deadline));
    }

    /// The lane of the open delivery that a `nack` or `extend` refers to. Sends `fenced` if the sender does not own it.
    fn answered_lane(
        &mut self,
        conn: ConnId,
        position: crate::names::Position,
        token: crate::wire::Token,
    ) -> Option<(ServiceName, Key)> {
        let Some((service, instance)) = self.instance_on(conn) else {
            self.send_out_of_turn(conn, position, "this frame was sent before `hello`", "send `hello` first");
            return None;
        };
        let as_completion = Complete::new(position, token, Vec::new());
        match self.open_delivery(&service, &instance, &as_completion) {
            // A completion for it is being judged, and that judgement will send the response.
            Some(open) if open.judging => None,
            Some(_) => self.open_keys.get(&(service.clone(), position)).cloned().map(|key| (service, key)),
            None => {
                let reason =
                    "the token is no longer valid: the lane has another owner, or the event was delivered again"
                        .to_owned();
                self.send(conn, Fenced { position, token, reason });
                None
            }
        }
    }
}

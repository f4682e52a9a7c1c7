//! Deliveries: which instance gets an event, in which order, and what happens when it fails.
//!
//! A lane's `pending` are its events in memory, and `open` has the deliveries of the first of them, in the same order. A
//! *spilled* lane has further events only in the log, and a *listed* one is recorded in the store as behind. A lane is a
//! *suspect* if its first event may be crashing instances. A delivery is *held* until the commit `held_by` is durable.

use std::time::Duration;

use super::{
    Bus, ConnId, Output,
    call_history::CallHistory,
    existing::{Existing, existing},
    line::Ticket,
    replays::Registration,
    service::{Lane, OpenDelivery, Service, Window},
    suspects::Phase,
    timers::Timer,
};
use crate::{
    marks::bus as marks,
    names::{InstanceName, Key, Position, ServiceName, Version},
    planted::Bug,
    store::{Completion, Ended},
    time::Timestamp,
    wire::{Deliver, Fenced, FromBus, Produced, Token},
};

/// Why an owner lost its open deliveries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WithdrawalReason {
    /// The owner left or reconnected. That is not the event's fault, but it is counted in case the event crashes the owner.
    Disconnected,
    /// The lane failed; that is counted elsewhere.
    Failed,
    /// The owner gave them back cleanly, or an administrator took them. Nothing is counted.
    Returned,
}

/// How an event ended for a service.
#[derive(Debug)]
pub(super) struct Ending<'a> {
    pub(super) ended: Ended,
    /// Who handled it.
    pub(super) instance: Option<InstanceName>,
    pub(super) epoch: u64,
    pub(super) attempt: u32,
    pub(super) produced: &'a [Produced],
}

/// The connection of a lane's owner, and the open deliveries that have been sent on it.
pub(super) struct SentDeliveries(Option<ConnId>, Vec<(Position, Token)>);

impl Ending<'_> {
    pub(super) fn skipped() -> Self {
        Self { ended: Ended::Skipped, instance: None, epoch: 0, attempt: 0, produced: &[] }
    }
}

impl Bus {
    /// Returns a lane that is expected to exist.
    #[track_caller]
    pub(super) fn lane_mut(&mut self, name: &ServiceName, key: &Key) -> Option<&mut Lane> {
        self.services.existing_mut(name)?.lanes.existing_mut(key).map(Box::as_mut)
    }

    /// Queues a lane that is ready to deliver: in its owner's line, or in the line of unowned lanes.
    pub(super) fn enqueue(&mut self, name: &ServiceName, key: &Key) {
        self.enqueue_with(name, key, None);
    }

    /// A lane that has just got its owner passes `old_ticket`, with which it waited for one, and so keeps its turn.
    fn enqueue_with(&mut self, name: &ServiceName, key: &Key, old_ticket: Option<Ticket>) {
        let window = Window::from(&self.config.limits);
        let Some(Service { lanes, instances, unowned, tickets, suspects, awaiting_type, .. }) =
            self.services.existing_mut(name)
        else {
            return;
        };
        // It is gone if its last event was just skipped.
        let Some(lane) = lanes.get_mut(key) else { return };
        self.dirty_services.insert(name.clone());
        if lane.awaits_match() {
            return self.schedule_match(name, key);
        }
        let needs_read = lane.spilled && lane.pending.is_empty();
        let has_work = lane.wants_delivery(window) || needs_read;
        if lane.queued || !has_work {
            return;
        }
        if lane.is_blocked() || lane.reading.is_some() || lane.awaited_type.is_some() {
            return;
        }
        let owner = lane.owner.as_ref().and_then(|owner| instances.get_mut(owner));
        match &owner {
            None => lane.owner = None,
            Some(owner) if owner.is_at_lane_limit(lane) => return,
            Some(_) => {}
        }
        if let (Some(owner), Some(next)) = (&owner, lane.pending.get(lane.open.len()))
            && !owner.takes(&next.event.event_type)
            && !self.config.planted.is(Bug::OldReleaseGetsNewType)
        {
            // A lane with open deliveries keeps its owner, and is queued again when they end.
            if lane.open.is_empty() {
                awaiting_type.entry(next.event.event_type.clone()).or_default().in_memory.push_back(key.clone());
                lane.awaited_type = Some(next.event.event_type.clone());
                lane.owner = None;
            }
            return;
        }
        lane.queued = true;
        let ticket = old_ticket.unwrap_or_else(|| tickets.draw());
        match owner {
            // What is not in memory is read first.
            _ if lane.is_suspect(window) && !lane.pending.is_empty() => {
                suspects.insert(key.clone());
            }
            Some(owner) => owner.queue.join(ticket, key.clone()),
            None => unowned.join(ticket, key.clone()),
        }
    }

    /// Sends every delivery of a service that is ready and has credit.
    pub(super) fn deliver_ready(&mut self, name: &ServiceName) {
        let awaits_read = |it: &Service| it.in_doubt.awaits_record || it.registration == Registration::Reading;
        if self.draining || self.services.existing(name).is_some_and(|it| it.is_paused || awaits_read(it)) {
            return;
        }
        if self.config.planted.is(Bug::BackoffBlocksOthers)
            && self
                .services
                .existing(name)
                .is_some_and(|service| service.count_lanes(|lane| lane.backoff.is_some()) > 0)
        {
            return;
        }
        if !self.services.existing(name).is_some_and(Service::has_queued_lanes) {
            return;
        }
        self.deliver_suspects(name, Phase::BeforeOthers);
        self.find_takers(name);
        self.serve_owners(name);
        while self.assign_owner(name) {
            self.serve_owners(name);
        }
        self.deliver_suspects(name, Phase::BehindOthers);
    }

    fn serve_owners(&mut self, name: &ServiceName) {
        let mut served = None;
        while let Some(instance) =
            self.services.existing(name).and_then(|service| service.next_with_work(served.as_ref()))
        {
            self.deliver_to(name, &instance);
            served = Some(instance);
        }
    }

    /// Gives the first lane without an owner to the next instance with credit. Returns false if either is missing.
    fn assign_owner(&mut self, name: &ServiceName) -> bool {
        let Some(service) = self.services.existing_mut(name).filter(|it| !it.unowned.is_empty()) else { return false };
        let Some(instance) = service.next_instance(|_| true) else { return false };
        let Some((ticket, key)) = service.unowned.pop() else { return false };
        // An administrator may have skipped its last event since it was queued.
        let Some(lane) = service.lanes.get_mut(&key).filter(|lane| lane.awaited_type.is_none()) else { return true };
        lane.queued = false;
        if lane.owner.is_none() {
            service.epoch += 1;
            lane.epoch = service.epoch;
            lane.owner = Some(instance.clone());
            service.last_owner = Some(instance);
        }
        self.enqueue_with(name, &key, Some(ticket));
        true
    }

    /// Serves an instance's own lanes, until it has no credit or it is the turn of a lane without an owner.
    pub(super) fn deliver_to(&mut self, name: &ServiceName, instance: &InstanceName) {
        let window = Window::from(&self.config.limits);
        loop {
            let Some(service) = self.services.existing_mut(name) else { return };
            let Some(state) = service.instances.existing_mut(instance) else { return };
            if !state.is_available() || state.open >= state.credit {
                return;
            }
            if service.unowned.is_ahead_of(&state.queue) && !self.config.planted.is(Bug::OwnedLanesFirst) {
                return;
            }
            let Some((_, key)) = state.queue.pop() else { return };
            // An administrator may have skipped its last event since it was queued.
            let Some(lane) = service.lanes.get_mut(&key) else { continue };
            lane.queued = false;
            let became_suspect = lane.is_suspect(window) && !lane.pending.is_empty();
            if lane.owner.as_ref() != Some(instance) || became_suspect {
                self.enqueue(name, &key);
                continue;
            }
            if lane.spilled && lane.pending.is_empty() {
                self.read_lane(name, &key);
            } else {
                self.deliver_lane(name, &key);
            }
        }
    }

    /// Delivers from the front of a lane to its owner, as far as credit and the lane's window allow.
    pub(super) fn deliver_lane(&mut self, name: &ServiceName, key: &Key) {
        let window = Window::from(&self.config.limits);
        let deadline = self.now.monotonic + self.config.limits.delivery_deadline;
        let (term, since) = (self.term, self.now.monotonic);
        let held_by = self.delivery_barrier(name, key);
        loop {
            let Some(Service { lanes, instances, widened_at, .. }) = self.services.existing_mut(name) else { return };
            let Some(lane) = lanes.existing_mut(key) else { return };
            let Some(owner) = lane.owner.as_ref().and_then(|owner| instances.existing_mut(owner)) else { return };
            let Some(conn) = existing(owner.conn, "the connection of an owner") else { return };
            if !lane.wants_delivery(window) || owner.is_at_lane_limit(lane) {
                return;
            }
            let index = lane.open.len();
            let takes = owner.takes(&lane.pending[index].event.event_type)
                || self.config.planted.is(Bug::OldReleaseGetsNewType);
            if owner.open >= owner.credit || !takes {
                self.enqueue(name, key);
                return;
            }
            let pending = &mut lane.pending[index];
            pending.attempts += 1;
            let token = Token { term, session: owner.session, epoch: lane.epoch, attempt: pending.attempts };
            // Up to `widened_at`, `previous` may not know of types that were added since, so the version just before is sent.
            // Too high a version costs the instance a read. Too low a one would leave an event out of its state.
            let is_exact = pending.event.position > *widened_at;
            let previous = if is_exact { pending.previous } else { Version(pending.event.version.0 - 1) };
            let frame = Deliver { token, previous, event: std::sync::Arc::clone(&pending.event) };
            let is_redelivery = pending.attempts > 1;
            lane.open.push_back(OpenDelivery { token, held_by, since, judging: false, conflict: None, conflicts: 0 });
            self.open_keys.insert((name.clone(), frame.event.position), key.clone());
            owner.open += 1;
            let notes_attempts = owner.notes_attempts;
            if index == 0 && !self.config.planted.is(Bug::NoDeadline) {
                self.arm_deadline(name, key, Some(deadline));
            }
            if is_redelivery {
                self.mark(marks::REDELIVERED);
            }
            let is_untried = self.mark_in_doubt(name, &frame.event, notes_attempts);
            let mut frame = self.without_forgotten(frame.into());
            // Any other instance would take a changed copy for the sign of another log.
            if let FromBus::Deliver(deliver) = &mut frame
                && self.conns.get(&conn).is_some_and(|state| state.capabilities.courier)
            {
                self.add_call_history(name, deliver, index == 0, is_untried);
            }
            let output = Output::Send { conn, frame };
            if held_by.is_some() {
                self.outbox.push(held_by, output);
            } else {
                self.outbox.push_now(output);
            }
        }
    }

    /// Whether this is a delivery that was withdrawn while it was held behind a commit. It must not be sent.
    pub(super) fn is_withdrawn_delivery(&self, output: &Output) -> bool {
        let Output::Send { conn, frame: FromBus::Deliver(deliver) } = output else { return false };
        let lane =
            self.instance_on(*conn).and_then(|(service, _)| self.services.get(&service)?.lanes.get(&deliver.event.key));
        let is_open = lane.is_some_and(|lane| {
            let mut open = lane.pending.iter().zip(&lane.open);
            open.any(|(pending, open)| pending.event.position == deliver.event.position && open.token == deliver.token)
        });
        !is_open
    }

    /// Sets the deadline of a lane's first open delivery.
    pub(super) fn arm_deadline(&mut self, name: &ServiceName, key: &Key, deadline: Option<Timestamp>) {
        let Some(lane) = self.lane_mut(name, key) else { return };
        let timer = Timer::Deadline(name.clone(), key.clone());
        if let Some(previous) = std::mem::replace(&mut lane.deadline, deadline) {
            self.timers.cancel(previous, &timer);
        }
        if let Some(deadline) = deadline {
            self.timers.arm(deadline, timer);
        }
    }

    /// The deadline of a lane's first open delivery has passed.
    pub(super) fn deadline_passed(&mut self, name: &ServiceName, key: &Key) {
        let Some(service) = self.services.existing_mut(name) else { return };
        let Some(lane) = service.lanes.existing_mut(key) else { return };
        lane.deadline = None;
        let Some(first) = existing(lane.open.front(), "the delivery of a deadline") else { return };
        let held = first.held_by.is_some_and(|sequence| sequence > self.knowledge.durable_sequence);
        // The owner is not late if it has answered already, or has not been sent the delivery yet.
        if first.judging || held {
            let deadline = self.now.monotonic + self.config.limits.delivery_deadline;
            self.arm_deadline(name, key, Some(deadline));
            return;
        }
        let fenced: Vec<(Position, Token)> =
            lane.pending.iter().zip(&lane.open).map(|(pending, open)| (pending.event.position, open.token)).collect();
        let conn = lane.owner.as_ref().and_then(|owner| service.instances.get(owner)).and_then(|owner| owner.conn);
        let reason = "the delivery's deadline passed without an answer";
        let is_last = lane.pending.len() == 1 && !lane.spilled && !lane.listed;
        self.mark(marks::DEADLINE_PASSED);
        if is_last && self.config.planted.is(Bug::LastEventLost) {
            self.withdraw(name, key, WithdrawalReason::Failed);
            self.drop_last_event(name, key);
            return;
        }
        self.fail_lane(name, key, reason);
        // A hung owner loses the lane.
        self.disown(name, key);
        if let Some(conn) = conn {
            for (position, token) in fenced {
                self.send(conn, Fenced { position, token, reason: reason.to_owned() });
            }
        }
    }

    /// For the planted bug `last-event-lost`: drops a lane's last event. No later event would reveal that it is missing.
    fn drop_last_event(&mut self, name: &ServiceName, key: &Key) {
        let Some(service) = self.services.existing_mut(name) else { return };
        let Some(last) = service.lanes.existing_mut(key).and_then(|lane| lane.pop_first(&mut service.pending)) else {
            return;
        };
        service.outstanding.remove(&last.event.position);
        self.remove_drained(name, key);
    }

    /// Takes the open deliveries of a lane back. They will be delivered again from the first on, in order.
    pub(super) fn withdraw(&mut self, name: &ServiceName, key: &Key, reason: WithdrawalReason) {
        let keeps_credit = reason == WithdrawalReason::Failed && self.config.planted.is(Bug::CreditLostAfterNack);
        let unordered = self.config.planted.is(Bug::RedeliveryUnordered);
        let window = Window::from(&self.config.limits);
        let Some(Service { lanes, instances, .. }) = self.services.existing_mut(name) else { return };
        let Some(lane) = lanes.existing_mut(key) else { return };
        let open = std::mem::take(&mut lane.open);
        if open.is_empty() {
            return;
        }
        // A delivery that was held back behind a commit was never sent, so it does not count as an attempt.
        let durable = self.knowledge.durable_sequence;
        let is_sent = |open: &OpenDelivery| open.held_by.is_none_or(|sequence| sequence <= durable);
        for (pending, open) in lane.pending.iter_mut().zip(&open) {
            self.open_keys.remove(&(name.clone(), pending.event.position));
            if !is_sent(open) {
                pending.attempts -= 1;
                self.outbox.remove_held_delivery(pending.event.position, open.token);
            }
        }
        // A call that was untried stays so if its delivery was never sent.
        let first_if_unsent = lane.pending.front().filter(|_| !is_sent(&open[0]));
        let untried =
            first_if_unsent.filter(|it| lane.call.untried_through == Some(it.attempts)).map(|it| it.event.position);
        let lost_by_disconnect = reason == WithdrawalReason::Disconnected && open.front().is_some_and(is_sent);
        let was_suspect = lane.is_suspect(window);
        if lost_by_disconnect {
            lane.disconnects += 1;
        }
        if let Some(owner) = lane.owner.as_ref().and_then(|owner| instances.get_mut(owner))
            && !keeps_credit
        {
            owner.open -= open.len() as u32;
        }
        if unordered && lane.pending.len() > 1 {
            lane.pending.swap(0, 1);
        }
        self.dirty_services.insert(name.clone()); // Credit came back: others may be delivered.
        let too_many = lane.disconnects >= self.config.limits.disconnects_max;
        self.arm_deadline(name, key, None);
        if let Some(call) = untried {
            self.mark_untried(name, call);
        }
        if lost_by_disconnect && was_suspect {
            self.clear_suspects(name);
        }
        if too_many && reason == WithdrawalReason::Disconnected {
            if key.is_reserved() {
                self.skip_system_event(name, key);
            } else {
                self.mark(marks::PARKED_BY_DISCONNECTS);
                self.park(name, key, "its instances disconnected too often while they handled its first event");
            }
        }
    }

    /// The deliveries for which a lane's owner must get `fenced` if they are withdrawn at this moment.
    pub(super) fn sent_deliveries(&self, name: &ServiceName, key: &Key) -> SentDeliveries {
        let found = self.services.existing(name).and_then(|service| Some((service, service.lanes.existing(key)?)));
        let Some((service, lane)) = found else { return SentDeliveries(None, Vec::new()) };
        let conn = lane.owner.as_ref().and_then(|owner| service.instances.get(owner)?.conn);
        let durable = Some(self.knowledge.durable_sequence);
        // A delivery that was never held has `None`, which is less than any `Some`.
        let sent = lane.pending.iter().zip(&lane.open).filter(|(_, open)| open.held_by <= durable);
        SentDeliveries(conn, sent.map(|(pending, open)| (pending.event.position, open.token)).collect())
    }

    pub(super) fn fence(&mut self, SentDeliveries(conn, deliveries): SentDeliveries, reason: &str) {
        let Some(conn) = conn else { return };
        for (position, token) in deliveries {
            self.send(conn, Fenced { position, token, reason: reason.to_owned() });
        }
    }

    /// Removes a lane's owner. Its open deliveries must have been withdrawn before.
    pub(super) fn disown(&mut self, name: &ServiceName, key: &Key) {
        self.disown_for(name, key, None);
    }

    /// The same, and gives the lane to this instance.
    pub(super) fn disown_for(&mut self, name: &ServiceName, key: &Key, next_owner: Option<InstanceName>) {
        let Some(Service { lanes, instances, suspects, epoch, .. }) = self.services.existing_mut(name) else { return };
        // It is gone if its last event was just skipped.
        let Some(lane) = lanes.get_mut(key) else { return };
        debug_assert!(lane.open.is_empty(), "a lane with an open delivery does not move");
        if let Some(owner) = lane.owner.take().and_then(|owner| instances.get_mut(&owner))
            && lane.queued
        {
            // It must not wait for credit of an owner that it has lost.
            owner.queue.retain(|queued| queued != key);
            suspects.remove(key);
            lane.queued = false;
        }
        if next_owner.is_some() {
            *epoch += 1;
            (lane.owner, lane.epoch) = (next_owner, *epoch);
        }
        self.enqueue(name, key);
    }

    /// The first event of a lane failed: a nack, a deadline, or a conflict without progress.
    pub(super) fn fail_lane(&mut self, name: &ServiceName, key: &Key, reason: &str) {
        self.withdraw(name, key, WithdrawalReason::Failed);
        let Some(lane) = self.lane_mut(name, key) else { return };
        lane.paused = None;
        if lane.probe.is_in_flight() {
            return self.probe_failed(name, key, reason);
        }
        lane.failures += 1;
        let failures = lane.failures;
        let is_system_key = key.is_reserved();
        if failures >= self.config.limits.failures_max {
            if is_system_key {
                self.skip_system_event(name, key);
            } else {
                self.park(name, key, reason);
            }
            return;
        }
        self.mark(marks::BACKED_OFF);
        self.start_backoff(name, key, self.backoff_duration(failures));
    }

    /// Puts a lane into back-off for this time. Its events wait in the log.
    pub(super) fn start_backoff(&mut self, name: &ServiceName, key: &Key, time: Duration) {
        let until = self.now.monotonic + time;
        let Some(lane) = self.lane_mut(name, key) else { return };
        lane.backoff = Some(until);
        self.timers.arm(until, Timer::Backoff(name.clone(), key.clone()));
        self.spill(name, key);
    }

    /// Doubles with each failure, up to the limit. The cap on the exponent only keeps the shift from overflowing.
    fn backoff_duration(&self, failures: u32) -> Duration {
        let limits = &self.config.limits;
        limits.backoff_first.saturating_mul(1 << failures.saturating_sub(1).min(20)).min(limits.backoff_max)
    }

    /// Records a lane in the store and drops its events from memory. They are in the log, and the lane may wait for long.
    pub(super) fn spill(&mut self, name: &ServiceName, key: &Key) {
        self.list_lane(name, key);
        self.unload(name, key);
    }

    /// Removes a lane from whichever line it waits in.
    pub(super) fn leave_line(&mut self, name: &ServiceName, key: &Key) {
        let Some(Service { lanes, instances, unowned, suspects, awaiting_type, .. }) = self.services.existing_mut(name)
        else {
            return;
        };
        let Some(lane) = lanes.existing_mut(key) else { return };
        lane.queued = false;
        if let Some(line) = lane.awaited_type.take().and_then(|event_type| awaiting_type.existing_mut(&event_type)) {
            line.remove(key);
        }
        if let Some(owner) = lane.owner.as_ref().and_then(|owner| instances.get_mut(owner)) {
            owner.queue.retain(|queued| queued != key);
        }
        unowned.retain(|queued| queued != key);
        suspects.remove(key);
    }

    /// Drops the in-memory events of a lane that is recorded in the store.
    pub(super) fn unload(&mut self, name: &ServiceName, key: &Key) {
        let Some(service) = self.services.existing_mut(name) else { return };
        let Some(lane) = service.lanes.existing_mut(key) else { return };
        debug_assert!(lane.open.is_empty(), "open deliveries are withdrawn first");
        service.resumed.remove(key);
        lane.next_version = lane.pending.front().map_or(lane.next_version, |first| first.event.version);
        while let Some(pending) = lane.pop_first(&mut service.pending) {
            if pending.attempts > 0 {
                lane.attempts.insert(pending.event.version, pending.attempts);
            }
        }
        lane.spilled = true;
        lane.reading = None;
        self.dirty_services.insert(name.clone()); // Other lanes may wait for the memory.
    }

    /// The lane's back-off is over.
    pub(super) fn backoff_passed(&mut self, name: &ServiceName, key: &Key) {
        let Some(lane) = self.lane_mut(name, key) else { return };
        lane.backoff = None;
        self.record_pause_end(name, key);
        self.enqueue(name, key);
    }

    /// Sets a lane aside until an administrator retries or skips, or a probe succeeds.
    pub(super) fn park(&mut self, name: &ServiceName, key: &Key, reason: &str) {
        let Some(service) = self.services.existing_mut(name) else { return };
        let Some(lane) = service.lanes.existing_mut(key) else { return };
        let cause = lane.pending.front().map(|first| (first.event.id.clone(), first.event.correlation.clone()));
        let position = lane.pending.front().map(|first| first.event.position);
        let failures = lane.failures;
        let redacted = lane.pending.front().map(|first| crate::personal::redacted(reason, &first.event));
        let reason = redacted.as_deref().unwrap_or(reason);
        if self.config.planted.is(Bug::ParkedLaneLeaks) {
            // The first event is set aside, and those behind it are delivered.
            lane.failures = 0;
            if let Some(first) = lane.pop_first(&mut service.pending) {
                service.outstanding.remove(&first.event.position);
            }
            self.list_lane(name, key);
            self.enqueue(name, key);
            return;
        }
        lane.parked = Some(reason.to_owned());
        let is_probed = self.plan_probes(name, key);
        self.cancel_backoff(name, key);
        self.spill(name, key);
        self.mark(marks::PARKED);
        let mut data = serde_json::json!({ "service": name, "key": key, "position": position, "failures": failures, "reason": reason });
        if is_probed {
            data["probed"] = true.into();
        }
        self.append_system_event(name, "$Parked", cause, &data);
    }

    pub(super) fn cancel_backoff(&mut self, name: &ServiceName, key: &Key) {
        let Some(lane) = self.lane_mut(name, key) else { return };
        if let Some(until) = lane.backoff.take() {
            self.timers.cancel(until, &Timer::Backoff(name.clone(), key.clone()));
        }
    }

    /// Skips and counts a system event that cannot be handled. Parking its lane would create another system event.
    fn skip_system_event(&mut self, name: &ServiceName, key: &Key) {
        let Some(service) = self.services.existing_mut(name) else { return };
        service.system_events_skipped += 1;
        let Some(first) = service.lanes.existing(key).and_then(|lane| lane.pending.front()) else { return };
        let position = first.event.position;
        self.mark(marks::SYSTEM_EVENT_SKIPPED);
        self.finish_event(name, key, position, Ending::skipped());
    }

    /// Records that the first event of a lane is done, completed or skipped, and moves on to the next.
    pub(super) fn finish_event(&mut self, name: &ServiceName, key: &Key, position: Position, ending: Ending<'_>) {
        let probed = self.lane_mut(name, key).filter(|lane| lane.probe.is_in_flight());
        if let Some(event) = probed.and_then(|lane| Some(std::sync::Arc::clone(&lane.pending.front()?.event))) {
            self.probe_succeeded(name, key, Some(&event));
        } else if ending.ended == Ended::Completed {
            self.record_success(name);
        }
        let Some(service) = self.services.existing_mut(name) else { return };
        let Some(lane) = service.lanes.existing_mut(key) else { return };
        let Some(first) = existing(lane.pop_first(&mut service.pending), "the event that ended") else { return };
        assert_eq!(first.event.position, position, "a lane's events end in order");
        self.group_commit.ended_bytes += first.bytes;
        service.outstanding.remove(&position);
        service.in_doubt.remove(position);
        lane.next_version = first.event.version.next();
        lane.failures = 0;
        lane.disconnects = 0;
        lane.paused = None;
        lane.call = CallHistory::default();
        service.resumed.remove(key);
        lane.attempts.remove(&first.event.version);
        self.open_keys.remove(&(name.clone(), position));
        let was_open = lane.open.pop_front().is_some();
        if was_open && let Some(owner) = lane.owner.as_ref().and_then(|owner| service.instances.get_mut(owner)) {
            owner.open -= 1;
        }
        self.knowledge.record_completion(name, position, ending.produced, self.group_commit.commit.sequence);
        self.group_commit.commit.completions.push(Completion {
            service: name.clone(),
            position,
            key: key.clone(),
            version: first.event.version,
            ended: ending.ended,
            instance: ending.instance,
            epoch: ending.epoch,
            attempt: ending.attempt,
            time: self.now.wall,
            produced: ending.produced.iter().map(|produced| produced.position).collect(),
        });
        let (listed, drained, open_left) = (lane.listed, lane.is_drained(), !lane.open.is_empty());
        self.arm_deadline(name, key, open_left.then_some(self.now.monotonic + self.config.limits.delivery_deadline));
        if drained {
            self.remove_drained(name, key);
        } else {
            if listed && let Some(lane) = self.lane_mut(name, key) {
                let record = lane.to_record(name, key);
                self.put_lane(record);
            }
            self.enqueue(name, key);
        }
        self.dirty_services.insert(name.clone());
    }
}

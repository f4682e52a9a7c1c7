//! Handles deliveries: applies the event to its key's state, runs the handler, sends the completion, and processes the reply.

use std::sync::Arc;

use dacapo_core::{
    Event, Key, NewEvent, Position, Timestamp, Version,
    invocation::Kind,
    marks::instance as marks,
    planted::Bug,
    trace::{How, What},
    wire::{Complete, Completed, Conflict, Deliver, Extend, Fenced, Nack, Only, Produced, Rejected, Token},
};

use super::{
    AnyInstance, Waiter,
    context::{HandlerRun, Step},
    decision::Batch,
    deliveries::Delivery,
    ids,
    queues::Handler,
    session::Session,
    snapshots::BusCheck,
    states::Moment,
};
use crate::{
    outside::keys,
    service::{HandlerFault, Interrupt},
};

/// Handlers wait once this many times the credit of completions are in flight. The credit alone does not bound them: the bus
/// returns a completion's credit when it batches it, but replies only when it is durable.
const DECIDED_PER_CREDIT: usize = 4;

/// The limit on unanswered deliveries, as a multiple of the credit: those within the credit, and, after a pause, as many again
/// whose deadline has passed and which the bus has given to others without this instance knowing yet.
pub(super) const OPEN_PER_CREDIT: usize = 2;

/// A nack's reason is cut to this length, since it is meant for people.
const REASON_CHARS_MAX: usize = 512;

impl AnyInstance {
    pub(super) fn on_deliver(&mut self, deliver: Deliver) {
        let position = deliver.event.position;
        // Tokens of different sessions are not compared, since a log that was restored by hand reuses its terms.
        if self.deliveries.get(position).is_some_and(|open| !open.is_orphan && open.token >= deliver.token) {
            return;
        }
        let Some(session) = self.connection.session() else { return };
        let credit = session.welcome.credit;
        let half = session.delivery_deadline() / 2;
        // A new delivery of an undecided event takes the old one's place, and so needs no further credit.
        let replaces = self.deliveries.get(position).is_some_and(|open| open.decided.is_none());
        if !replaces && self.deliveries.unanswered() >= OPEN_PER_CREDIT * credit as usize {
            // The bus has exceeded the credit. Only a new session can fix that.
            return self.hang_up(false);
        }
        let key = deliver.event.key.clone();
        self.deliveries.insert(Delivery {
            token: deliver.token,
            previous: deliver.previous,
            event: deliver.event,
            arrived: Moment { input: self.input, at: self.now.monotonic },
            wake_at: self.now.monotonic + half,
            decided: None,
            is_orphan: false,
            predates_forgetting: false,
            heads: Vec::new(),
            needs: [key].into(),
        });
        self.runnable.push_back(Waiter::Delivery(position));
    }

    /// Handles a delivery if it is its turn and the states that it needs are there. Otherwise something will wake it later.
    pub(super) fn step_delivery(&mut self, position: Position) {
        let Some(open) = self.deliveries.get(position) else { return };
        if open.decided.is_some() || self.deliveries.first_of(&open.event.key) != Some(position) {
            // An earlier event of its lane may have been redelivered, and must not wait for this one.
            return self.queues.leave(Waiter::Delivery(position));
        }
        let Some(session) = self.connection.session() else { return };
        if self.deliveries.decided() >= DECIDED_PER_CREDIT * (session.welcome.credit.max(1) as usize) {
            self.mark(marks::HANDLERS_WAITED);
            return self.deliveries.hold(position);
        }
        let (event, previous, token) = (open.event.clone(), open.previous, open.token);
        let heads = open.heads.clone();
        let waiter = Waiter::Delivery(position);
        self.step = Step { waiter: Some(waiter), arrival: open.arrived };
        if !self.apply_delivered(&event, previous, waiter) {
            return;
        }
        // The states must reach the heads that a conflict has reported. One that is not in memory is fetched when the handler asks.
        let behind = heads.iter().filter(|head| self.states.version(&head.key).is_some_and(|v| v < head.version));
        let behind: Vec<Key> = behind.map(|head| head.key.clone()).collect();
        if !behind.is_empty() {
            return behind.iter().for_each(|key| self.fetches.want(key, Some(waiter)));
        }
        if !self.must_wait_to_run(waiter) {
            self.handle(&event, token);
        }
    }

    /// Applies the delivered event to its key's state if needed. Returns `false`, and fetches the key, if there is a gap before it.
    fn apply_delivered(&mut self, event: &Event, previous: Version, waiter: Waiter) -> bool {
        let version = self.states.version(&event.key);
        // If an event of any type may block the key, the state must have every earlier version.
        let previous = if self.dropped.needs_whole_keys() { Version(event.version.0 - 1) } else { previous };
        if version.is_some_and(|version| version >= event.version) {
            self.states.touch(&event.key);
        } else if version.unwrap_or_default() >= previous {
            self.apply(event, How::Delivered);
            if self.states.version(&event.key) < Some(event.version) {
                // The fold has panicked.
                self.fetches.want(&event.key, Some(waiter));
                return false;
            }
        } else {
            if version.is_some() {
                self.mark(marks::GAP_SHOWN);
            }
            self.fetches.want(&event.key, Some(waiter));
            return false;
        }
        true
    }

    /// Runs the handler. Then the delivery is completed or nacked, or it waits for what the run has lacked, and runs again.
    fn handle(&mut self, event: &Event, token: Token) {
        let position = event.position;
        self.record(What::HandlerBegun { service: self.name.clone(), position, token });
        self.begin_invocation(Kind::Delivery, Some(event));
        let fault = self.config.handler_faults.as_ref().and_then(|faults| faults(event, token.attempt));
        let (result, mut ran) = match fault {
            Some(HandlerFault::Fail(reason)) => (Err(Interrupt::Failed(reason)), HandlerRun::default()),
            None => self.run_handler(event),
        };
        self.confirm_handler(event, token, &result, &mut ran);
        let result = ran.missing.first().map_or(result, |key| Err(Interrupt::Missing(key.clone())));
        ran.reads.keys().for_each(|key| self.states.touch(key));
        let waiter = Waiter::Delivery(position);
        if let Some(open) = self.deliveries.get_mut(position) {
            open.needs.extend(ran.reads.keys().chain(&ran.missing).cloned());
        }
        self.fetches.want_all(&ran.missing, waiter);
        self.end_turn(waiter, &ran, result.as_ref().err());
        let is_to_be_sent = result.is_ok() && !ran.deferred;
        // Each guard that holds has already arranged for the delivery to be woken. The outcome is the text for the trace.
        let outcome = match result {
            Err(Interrupt::Missing(_)) => "waits".to_owned(),
            _ if self.waits_for_read_model(waiter, &ran) => "waits".to_owned(),
            _ if self.waits_for_skips(waiter, &ran) => "waits".to_owned(),
            _ if self.waits_for_view(waiter, &ran, ran.at_least) => "waits".to_owned(),
            _ if self.waits_its_turn(waiter, &ran, is_to_be_sent) => "waits".to_owned(),
            Err(Interrupt::Unread(key)) => {
                match ran.lacks_page_after {
                    Some(after) => self.request_page(key, after, position),
                    None => self.want_events(&key, waiter),
                }
                "waits".to_owned()
            }
            Err(Interrupt::Behind) => {
                self.await_view_advance(waiter);
                "waits".to_owned()
            }
            Err(Interrupt::Failed(reason)) if ran.needs_dropped_type() => {
                self.return_delivery(position, token, &reason);
                "waits".to_owned()
            }
            Err(Interrupt::Failed(reason)) => {
                let reason = self.with_skip_advice(reason, position, &ran);
                self.nack(position, token, &reason);
                format!("failed: {reason}")
            }
            Ok(()) if ran.deferred => {
                self.deliveries.defer(position);
                "waits".to_owned()
            }
            Ok(()) => {
                let ids = (0..).map(|ordinal| ids::produced(&self.name, &event.id, ordinal));
                match self.to_batch(&ran, ids) {
                    Ok(Batch { mut events, guards, only }) => {
                        self.name_emitted(keys::Cause::Event(event), &mut events);
                        let handler = Handler::Event(event.event_type.clone());
                        self.queues.begin_write(waiter, &handler, &events, self.now.monotonic);
                        self.complete(Complete { position, token, events, guards, only });
                        "decided".to_owned()
                    }
                    Err(reason) => {
                        self.nack(position, token, &reason);
                        format!("failed: {reason}")
                    }
                }
            }
        };
        if outcome != "waits" {
            self.end_invocation(&ran, outcome.strip_prefix("failed: "));
            self.queries.forget(&ran.queried);
            ran.queried.iter().for_each(|key| self.states.set_page(key, None));
            // Only a finished run's records are kept: a run that still waits has seen incomplete states.
            self.record_all(std::mem::take(&mut ran.records));
        }
        self.close_snapshot_unless_needed(&ran.missing);
        self.record(What::HandlerEnded { service: self.name.clone(), position, token, outcome });
    }

    /// Makes a finished run void if the bus must first confirm states that no guard will check.
    fn confirm_handler(&mut self, event: &Event, token: Token, result: &Result<(), Interrupt>, ran: &mut HandlerRun) {
        let has_failed = matches!(result, Err(Interrupt::Failed(_))) && !ran.needs_dropped_type();
        if !ran.missing.is_empty() || !(result.is_ok() || has_failed) {
            return;
        }
        // A `nack` has no guards, so no conflict would reveal stale states, and the key would be parked. They may be stale if
        // nothing guards them, or if the event was delivered before.
        let is_doubted = has_failed && (ran.unguarded || token.attempt > 1);
        let check = if is_doubted { BusCheck::Nothing } else { BusCheck::Guards };
        // The event's own key is new enough by itself. A script's listener does not see it as of any position.
        let left_out = (is_doubted && (ran.unguarded || ran.reads.len() < 2)).then_some(&event.key);
        ran.missing = self.unconfirmed(ran, check, left_out);
    }

    fn complete(&mut self, complete: Complete) {
        let ask_at = self.resend_at();
        self.deliveries.decide(complete.position, complete.clone(), ask_at);
        self.send(complete);
    }

    /// Returns when to resend a completion that has no reply: by then the bus would have taken the delivery back.
    fn resend_at(&self) -> Timestamp {
        let deadline = self.connection.session().map_or_default(Session::delivery_deadline);
        self.now.monotonic + deadline
    }

    fn nack(&mut self, position: Position, token: Token, reason: &str) {
        self.send(nack_of(position, token, reason));
        self.drop_delivery(position);
    }

    /// Ends a delivery that did not succeed, with what was delivered behind it.
    pub(super) fn drop_delivery(&mut self, position: Position) {
        if let Some(ended) = self.deliveries.end(position) {
            self.deliveries.withdraw_behind(&ended);
            self.wake_lane(&ended.event.key);
        }
    }

    fn wake_lane(&mut self, key: &Key) {
        self.runnable.extend(self.deliveries.first_of(key).map(Waiter::Delivery));
        self.runnable.extend(self.deliveries.release_held());
    }

    /// In a new session, resends the completions whose replies were lost.
    pub(super) fn resend_completions(&mut self) {
        let decided: Vec<Complete> = self.deliveries.iter().filter_map(|(_, open)| open.decided.clone()).collect();
        for complete in decided {
            self.complete(complete);
        }
    }

    pub(super) fn on_completed(&mut self, completed: &Completed) {
        let Some(ended) = self.deliveries.end(completed.position) else { return };
        if ended.is_orphan {
            self.mark(marks::COMPLETION_ASKED_AFTER_SESSION);
        }
        if ended.decided.is_some() {
            self.service.settled(completed.position);
        }
        // `already` means that the delivery was completed before, so the events that were sent now did not enter the log.
        if let Some(complete) = ended.decided.filter(|_| !completed.already) {
            self.apply_committed(&ended.event, complete.events, complete.only.as_ref(), &completed.produced);
        }
        self.wake_lane(&ended.event.key);
    }

    /// Applies the events of a committed completion to the states at once.
    fn apply_committed(&mut self, handled: &Event, sent: Vec<NewEvent>, only: Option<&Only>, produced: &[Produced]) {
        let as_sent = sent.len() == produced.len()
            && sent.iter().zip(produced).all(|(sent, produced)| sent.id == produced.id && sent.key == produced.key);
        if !as_sent {
            return;
        }
        self.skip_unfolded(&sent, only, produced.iter().map(|it| it.version));
        for (sent, produced) in sent.into_iter().zip(produced) {
            self.apply_produced(Event {
                position: produced.position,
                id: sent.id,
                event_type: sent.event_type,
                key: sent.key,
                version: produced.version,
                correlation: handled.correlation.clone(),
                causation: Some(handled.id.clone()),
                time: produced.time,
                source: self.name.clone().into(),
                data: sent.data,
                attributes: sent.attributes.caused_by(&handled.attributes),
            });
        }
    }

    /// Applies an event that this instance has written to its state in memory, if it is the next of its key.
    /// If another event lies between, hydration or deliveries bring both.
    pub(super) fn apply_produced(&mut self, event: Event) {
        let event = Arc::new(event);
        self.identity.record_sent(&event);
        self.queues.on_written(&event, self.view_types.binary_search(&event.event_type).is_ok(), self.now.monotonic);
        let Some(version) = self.states.version(&event.key) else { return };
        let taken = self.types.binary_search(&event.event_type).is_ok();
        if self.config.planted.is(Bug::DebitTwice) && taken {
            return self.service.apply(&event.key, &mut *self.states.get_or_create(&event.key).state, &event);
        }
        if version.next() != event.version {
            return;
        }
        // The log's event may lack forgotten values that this copy has, so it is read from there.
        if taken && self.personal.may_lack_values(&event.event_type) {
            self.fetches.want(&event.key, None);
        } else if taken || self.dropped.blocks_key(&event) {
            self.apply(&event, How::Produced);
        } else {
            self.states.advance(&event.key, event.version);
        }
    }

    /// Whether this delivery awaits a reply. A reply counts only for the delivery with the same position and token.
    fn is_decided(&self, position: Position, token: Token) -> bool {
        self.deliveries.get(position).is_some_and(|open| open.token == token && open.decided.is_some())
    }

    pub(super) fn on_conflict(&mut self, conflict: Conflict) {
        if !self.is_decided(conflict.position, conflict.token) {
            return;
        }
        self.mark(marks::CONFLICT_HANDLED_AGAIN);
        let Some(Complete { position, token, events, guards, only }) =
            self.deliveries.reopen(conflict.position, conflict.heads)
        else {
            return;
        };
        if self.config.planted.is(Bug::RetryWithAny) {
            let Batch { events, guards, only } = Batch { events, guards, only }.without_checks();
            return self.complete(Complete { position, token, events, guards, only });
        }
        if let Some(half) = self.connection.session().map(|session| session.delivery_deadline() / 2)
            && let Some(open) = self.deliveries.get_mut(conflict.position)
        {
            open.wake_at = self.now.monotonic + half;
            // The keys whose heads are not the versions that the refused batch demanded.
            let moved = open.heads.iter().filter(|head| {
                !super::identity::demands_known(&events, &guards, |key, version| {
                    *key != head.key || version == head.version
                })
            });
            self.queues
                .on_refused((open.arrived.input, Waiter::Delivery(position)), moved.map(|head| head.key.clone()));
        }
        self.runnable.push_back(Waiter::Delivery(conflict.position));
    }

    pub(super) fn on_fenced(&mut self, fenced: &Fenced) {
        if self.deliveries.get(fenced.position).is_some_and(|open| open.token == fenced.token) {
            self.mark(marks::FENCED_DROPPED);
            self.drop_delivery(fenced.position);
        }
    }

    pub(super) fn on_rejected(&mut self, rejected: &Rejected) {
        let open = self.deliveries.get(rejected.position).filter(|open| open.token == rejected.token);
        if open.is_some_and(|open| open.decided.is_some()) {
            self.nack(rejected.position, rejected.token, &rejected.message);
        }
    }

    /// Extends the deliveries that take longer than half their deadline, and resends the completions whose replies are overdue.
    pub(super) fn tick_deliveries(&mut self) {
        let now = self.now.monotonic;
        let session = self.connection.session().filter(|session| session.resumed);
        let Some(half) = session.map(|session| session.delivery_deadline() / 2) else { return };
        let due: Vec<(Position, Token, Option<Complete>)> = self
            .deliveries
            .iter()
            .filter(|(_, open)| open.wake_at <= now)
            .map(|(position, open)| (*position, open.token, open.decided.clone()))
            .collect();
        for (position, token, decided) in due {
            if self.deliveries.get(position).is_some_and(|open| open.predates_forgetting) {
                // In a new session the bus delivers the event again, unless it was completed.
                return self.hang_up(false);
            }
            if let Some(complete) = decided {
                self.mark(marks::COMPLETION_ASKED_AGAIN);
                self.complete(complete);
                continue;
            }
            if let Some(open) = self.deliveries.get_mut(position) {
                open.wake_at = now + half;
            }
            self.send(Extend::new(position, token));
        }
    }
}

/// Builds a nack, whose reason is cut to its limit.
pub(super) fn nack_of(position: Position, token: Token, reason: &str) -> Nack {
    Nack::new(position, token, reason.chars().take(REASON_CHARS_MAX).collect::<String>())
}

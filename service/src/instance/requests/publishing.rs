//! Builds the batch of events that a request publishes, and handles the bus's receipts for it.

use dacapo_core::{
    Event, EventType, NewEvent, Position, Receipt, Refusal, marks::instance as marks, planted::Bug, wire::Head,
};

use super::{NEEDS_IDEMPOTENCY_KEY, Phase, REQUEST_ANSWERED};
use crate::{
    instance::{
        AnyInstance, Waiter,
        context::{EmittedEvent, HandlerRun},
        decision::Batch,
        ids::RequestIdentity,
    },
    outside::keys,
    service::Response,
};

impl AnyInstance {
    /// Turns a run into a batch: its events, and last the stored response. The batch is sent in the request's next step.
    pub(super) fn publish(&mut self, id: u64, mut ran: HandlerRun, response: Response) {
        if self.waits_its_turn(Waiter::Request(id), &ran, true) {
            return;
        }
        self.record_all(std::mem::take(&mut ran.records));
        let Some(open) = self.requests.open.get_mut(&id) else { return };
        open.identity = open.identity.take().or_else(|| RequestIdentity::of(&self.name, &open.request));
        let Some(identity) = open.identity.clone() else {
            return self.respond(id, Response::error(400, NEEDS_IDEMPOTENCY_KEY));
        };
        let open = &self.requests.open[&id];
        let request = self.build_record(&open.request, &ran, &response, open.refused.is_some());
        let answered = self.answered(open, &identity, &response, request);
        ran.emitted.push(EmittedEvent {
            event_type: EventType::of(REQUEST_ANSWERED),
            key: identity.key.clone(),
            data: dacapo_core::Data::of(&answered),
            first: true,
            explicit: None,
        });
        let (is_tick, count) = (self.timers.tick(id, &open.request).is_some(), ran.emitted.len());
        // An id stays for ever, so it is derived from nothing that can be erased: it would confirm a guess.
        let ids = if is_tick {
            identity.tick_ids(&self.name, &ran.emitted)
        } else if self.personal.book.is_empty() {
            // A request that is repeated after a restore gets the same ids.
            identity.ids_from(&self.name, &(&ran.emitted[..count - 1], response.status), count)
        } else {
            let run = (&self.config.name, self.config.incarnation, self.now.wall, self.input, id);
            identity.ids_from(&self.name, &run, count)
        };
        let mut batch = match self.to_batch(&ran, ids) {
            Ok(batch) => batch,
            Err(sentence) => return self.answer_refusal(id, &sentence),
        };
        let cause = if is_tick { keys::Cause::Tick } else { keys::Cause::Request };
        self.name_emitted(cause(&identity.correlation), &mut batch.events);
        let Some(open) = self.requests.open.get_mut(&id) else { return };
        for event in &mut batch.events {
            event.correlation.get_or_insert_with(|| identity.correlation.clone());
            event.attributes = std::mem::take(&mut event.attributes).caused_by(&open.headers.trace);
        }
        // The last event is the stored response. No run reads its key.
        let emitted = &batch.events[..batch.events.len() - 1];
        self.queues.begin_write(Waiter::Request(id), &open.handler(), emitted, self.now.monotonic);
        open.phase = Phase::Publish { batch, response, sent: false };
        open.predates_forgetting = false;
        // The batch is sent ahead of later runs, which may write the keys that it guards.
        self.runnable.push_front(Waiter::Request(id));
    }

    /// Responds if the request's batch is in the log. Otherwise sends it again, runs the request again, or fails it.
    pub(in crate::instance) fn on_receipts(&mut self, id: u64, receipts: &[Receipt]) {
        let Some(open) = self.requests.open.get_mut(&id) else { return };
        let Phase::Publish { batch, response, sent } = &mut open.phase else { return };
        match receipts.first() {
            Some(Receipt::Accepted { .. } | Receipt::Duplicate { .. }) => {
                let (Batch { events, only, .. }, response) = (batch.clone(), response.clone());
                // The bus has not checked the expectations and guards of a duplicate.
                let accepted = receipts.iter().map_while(|receipt| match receipt {
                    Receipt::Accepted { version, .. } => Some(*version),
                    _ => None,
                });
                self.skip_unfolded(&events, only.as_ref(), accepted);
                let position = self.adopt_receipts(events, receipts);
                self.respond(id, Response { position, ..response });
            }
            Some(Receipt::Inconsistent { .. }) if self.config.planted.is(Bug::RetryWithAny) => {
                *batch = batch.clone().without_checks();
                *sent = false;
                self.runnable.push_back(Waiter::Request(id));
            }
            Some(Receipt::Inconsistent { key, head, .. }) => {
                let is_handled = |event: &NewEvent| self.service.hears_of(&event.event_type);
                // The response is invalid if a number that the script has drawn from a counter has gone to another request.
                let is_count = |event: &NewEvent| event.event_type.as_str() == crate::bookkeeping::SCRIPT_COUNTED;
                // So it is if a state has changed that the route has only read.
                let is_guard = open.only_guarded.contains(key) || batch.guards.iter().any(|guard| guard.key == *key);
                let must_run_again = batch.events.iter().any(is_count) || is_guard;
                let service_handles_refusal = batch.events.iter().any(is_handled);
                if service_handles_refusal && !must_run_again && !open.predates_forgetting {
                    // The last event is the stored response.
                    let events = batch.events[..batch.events.len().saturating_sub(1)].to_vec();
                    open.refused = Some((events, response.clone()));
                }
                self.queues.on_refused((open.arrival.input, Waiter::Request(id)), [key.clone()]);
                open.conflicts = Some((open.conflicts.take().map_or(1, |(count, _)| count + 1), key.clone()));
                open.awaited_heads = vec![Head { key: key.clone(), version: *head }];
                open.phase = Phase::LookUp { sent: false };
                self.runnable.push_back(Waiter::Request(id));
                self.timers.record_conflict(id);
                self.mark(marks::REQUEST_RUN_AGAIN);
            }
            Some(Receipt::Throttled) => {
                *sent = false;
                self.requests.throttled = true;
                self.mark(marks::REQUEST_THROTTLED);
            }
            // Another instance may have been quicker, and have decided differently under the same ids. The log will show.
            Some(Receipt::Refused { reason: Refusal::BatchPartlyKnown | Refusal::IdHasOtherContent, .. })
                if self.timers.is_unrefused_tick(id) =>
            {
                open.restart();
                self.timers.record_refusal(id);
                self.queues.release(Waiter::Request(id));
                self.runnable.push_back(Waiter::Request(id));
            }
            // Another run has emitted the same events with another record, so the log has the response.
            Some(Receipt::Refused { reason: Refusal::IdHasOtherContent, .. })
                if !open.had_taken_ids && self.timers.tick(id, &open.request).is_none() =>
            {
                open.restart();
                open.had_taken_ids = true;
                self.queues.release(Waiter::Request(id));
                self.runnable.push_back(Waiter::Request(id));
            }
            Some(Receipt::Refused { message, .. }) => {
                self.answer_refusal(id, &format!("the bus refused the events: {message}"));
            }
            None => self.respond(id, Response::error(500, "the bus gave no receipt; repeat the request")),
        }
    }

    /// Applies a batch that the bus has committed to the states at once. Returns the position of its last event.
    fn adopt_receipts(&mut self, sent: Vec<NewEvent>, receipts: &[Receipt]) -> Option<Position> {
        let mut last = None;
        for (sent, receipt) in sent.into_iter().zip(receipts) {
            let (Receipt::Accepted { position, version, time } | Receipt::Duplicate { position, version, time }) =
                receipt
            else {
                continue;
            };
            last = last.max(Some(*position));
            let Some(correlation) = sent.correlation else { continue };
            self.apply_produced(Event {
                position: *position,
                id: sent.id,
                event_type: sent.event_type,
                key: sent.key,
                version: *version,
                correlation,
                causation: None,
                time: *time,
                source: self.name.clone().into(),
                data: sent.data,
                attributes: sent.attributes,
            });
        }
        last
    }
}

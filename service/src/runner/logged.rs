//! Logs what goes wrong between an instance and the bus.

use std::{collections::BTreeMap, time::Duration};

use dacapo_core::{
    EventId, EventType, Key, Now, Position, ServiceName, Timestamp,
    wire::{FromBus, Nack, Start, ToBus},
};

use super::{
    notices::{Notices, REQUEST},
    passed_over::PassedOver,
};
use crate::{
    instance::{CatchingUp, Input, Machine, Output},
    service::{Response, Route},
};

/// At most this many deliveries are remembered. Those behind a failed one end without a frame, so the oldest are dropped.
const DELIVERED_MAX: usize = 16_384;

/// How often an instance that is catching up with the log reports its progress.
const PROGRESS_EVERY: Duration = Duration::from_secs(2);

/// A machine whose errors are logged through `tracing`.
pub(super) struct LoggingMachine {
    machine: Box<dyn Machine>,
    logger: Logger,
}

/// What the logger knows from the frames so far.
#[derive(Clone, Default)]
struct Logger {
    now: Timestamp,
    service: Option<ServiceName>,
    delivered: BTreeMap<Position, (EventId, EventType, Key)>,
    /// Set while there is a session.
    notices: Option<Notices>,
    counts_passed_over: bool,
    /// Set if `counts_passed_over` is, and the service starts "now".
    passed_over: Option<PassedOver>,
    /// The routes of the open requests, if their failures are logged here.
    routes: Option<BTreeMap<u64, Route>>,
    /// When to log the progress next, while the instance reads the log.
    progress_due: Option<Timestamp>,
    has_logged_progress: bool,
}

impl LoggingMachine {
    pub(super) fn new(machine: Box<dyn Machine>, logs_failures: bool, counts_passed_over: bool) -> Self {
        let routes = logs_failures.then(BTreeMap::new);
        Self { machine, logger: Logger { counts_passed_over, routes, ..Logger::default() } }
    }
}

impl Logger {
    /// Logs a frame from the bus. Returns whether it goes on to the machine, which it does not if it answers the logger's own read.
    fn receive(&mut self, frame: &FromBus) -> bool {
        if self.passed_over.as_mut().is_some_and(|passed_over| passed_over.receive(frame)) {
            return false;
        }
        // `notices` is `Some` while there is a session, and `REQUEST` is the id of its reads.
        match (frame, &mut self.notices) {
            (FromBus::Events(page), Some(notices)) if page.request == REQUEST => {
                notices.log(page, self.now);
                return false;
            }
            (FromBus::Error(error), Some(notices)) if error.request == Some(REQUEST) => {
                notices.read_failed(self.now);
                return false;
            }
            // Credit for the last page of a stream may come after its end.
            (FromBus::Error(error), _)
                if error.code == dacapo_core::wire::ErrorCode::NotFound && error.request.is_some() =>
            {
                tracing::debug!("{}", error.message);
            }
            (FromBus::Welcome(welcome), _) => {
                tracing::info!(position = %welcome.position, "connected to the bus");
                self.delivered.clear();
                self.notices = self.service.as_ref().map(|service| Notices::new(service, welcome.position, self.now));
            }
            (FromBus::Deliver(deliver), _) => {
                if self.delivered.len() >= DELIVERED_MAX {
                    self.delivered.pop_first();
                }
                let event = &deliver.event;
                self.delivered.insert(event.position, (event.id.clone(), event.event_type.clone(), event.key.clone()));
            }
            (FromBus::Completed(completed), _) => drop(self.delivered.remove(&completed.position)),
            (FromBus::Fenced(fenced), _) => tracing::warn!(
                position = %fenced.position,
                "the bus has taken {} back in attempt {}: {}", self.describe(fenced.position), fenced.token.attempt, fenced.reason
            ),
            // Without a session, an error is a refusal, which the driver reports.
            (FromBus::Error(error), Some(_)) => {
                tracing::warn!(code = ?error.code, "error from the bus: {}; {}", error.message, error.help);
            }
            (FromBus::Closing(closing), _) => tracing::info!("the bus closes the connection: {}", closing.reason),
            (FromBus::Rejected(rejected), _) => tracing::error!(
                position = %rejected.position, reason = ?rejected.reason,
                "the bus rejects the events of a handler: {}", rejected.message
            ),
            _ => {}
        }
        true
    }

    fn log_progress(&mut self, catching_up: Option<CatchingUp>) {
        let Some(progress) = catching_up else {
            self.progress_due = None;
            if self.notices.is_some() && std::mem::take(&mut self.has_logged_progress) {
                tracing::info!("the instance has read the log");
            }
            return;
        };
        let next = self.now + PROGRESS_EVERY;
        if *self.progress_due.get_or_insert(next) <= self.now {
            tracing::info!("{progress}");
            self.progress_due = Some(next);
            self.has_logged_progress = true;
        }
    }

    /// Returns the next frame that the logger itself needs to send, while there is a session.
    fn frame_if_due(&mut self) -> Option<ToBus> {
        // Without a session there are no `notices`, and nothing is sent.
        self.notices
            .as_mut()?
            .read_if_due(self.now)
            .map(ToBus::from)
            .or_else(|| self.passed_over.as_mut()?.poll_frame())
    }

    fn end_request(&mut self, id: u64) -> Option<Route> {
        self.routes.as_mut()?.remove(&id)
    }

    /// Logs a response with status 500. Its body has the error, with all its causes.
    fn log_response(&mut self, id: u64, response: &Response) {
        if let Some(route) = self.end_request(id).filter(|_| response.status == 500) {
            tracing::error!("{route} fails with 500: {}", response.body);
        }
    }

    fn log_nack(&mut self, nack: &Nack) {
        // The instance has logged why it pauses.
        if nack.pause.is_some() {
            self.delivered.remove(&nack.position);
            return;
        }
        tracing::warn!(
            position = %nack.position,
            "a handler failed on {} in attempt {}: {}; the key waits, and the event is retried after a back-off, or parked if \
             it has failed too often",
            self.describe(nack.position), nack.token.attempt, nack.reason
        );
        self.delivered.remove(&nack.position);
        if let Some(notices) = &mut self.notices {
            notices.handler_failed(self.now);
        }
    }

    fn describe(&self, position: Position) -> String {
        match self.delivered.get(&position) {
            Some((id, event_type, key)) => format!("event {id} ({event_type}, key {key})"),
            None => format!("the event at position {position}"),
        }
    }
}

impl Machine for LoggingMachine {
    crate::forward_to! {
        machine: allow_early_deliveries, catch_panics, catching_up, check_invariants, digest,
        failing_timers, failure, has_failing_read_model, incarnation, logs_replaced, routes, stale_read_model, note_headers,
        undeclared
    }

    fn handle_input(&mut self, now: Now, input: Input) {
        self.logger.now = now.monotonic;
        match &input {
            Input::Frame(frame) if !self.logger.receive(frame) => return,
            Input::Disconnected => self.logger.notices = None,
            Input::Request { id, request } => {
                if let Some(routes) = &mut self.logger.routes {
                    routes.insert(*id, request.matched_route());
                }
            }
            Input::RequestGone { id } => _ = self.logger.end_request(*id),
            _ => {}
        }
        self.machine.handle_input(now, input);
        self.logger.log_progress(self.machine.catching_up());
    }

    fn poll_output(&mut self) -> Option<Output> {
        let Some(output) = self.machine.poll_output() else { return Some(Output::Send(self.logger.frame_if_due()?)) };
        match &output {
            Output::Send(ToBus::Hello(hello)) => {
                self.logger.service = Some(hello.service.clone());
                let counts = self.logger.counts_passed_over && hello.start == Start::Now;
                self.logger.passed_over = counts.then(|| PassedOver::new(hello));
            }
            Output::Send(ToBus::Nack(nack)) => self.logger.log_nack(nack),
            Output::Respond { id, response, .. } => self.logger.log_response(*id, response),
            Output::Close => self.logger.notices = None,
            _ => {}
        }
        Some(output)
    }

    fn poll_timeout(&self) -> Option<Timestamp> {
        let notices = self.logger.notices.as_ref().and_then(|notices| notices.due);
        self.machine.poll_timeout().into_iter().chain(notices).min()
    }

    fn boxed_clone(&self) -> Box<dyn Machine> {
        Box::new(Self { machine: self.machine.boxed_clone(), logger: self.logger.clone() })
    }
}

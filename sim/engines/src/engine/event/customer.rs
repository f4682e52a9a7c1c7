//! The process of a customer: does its operations in order, and repeats each with the same idempotency key until its
//! outcome is known. Its state is stored outside the host.

use std::collections::VecDeque;

use dacapo_core::trace::What;
use dacapo_harness::runs::{
    engine::{asking, pending_operations::Next},
    marks,
};
use dacapo_properties::Operation;
use dacapo_service::Response;

use super::{
    hosts::ProcessExit,
    network::{self, HttpRequest, Protocol, SocketEvent},
    queue::{ConnectionId, HostId},
    run_state::RunState,
};

/// An attempt in flight.
struct Attempt {
    operation: u64,
    number: u32,
    to: HostId,
    connection: ConnectionId,
    until_us: u64,
    /// The request, until it is sent.
    request: Option<HttpRequest>,
    /// The log that the instance followed when the request was sent. `None` if a restore had replaced that log.
    log: Option<usize>,
}

/// An incarnation of a customer's host.
pub(super) struct CustomerProcess {
    host: HostId,
    number: u32,
    attempt: Option<Attempt>,
    /// Requests that a fault sends a second time. Nobody waits for their responses.
    duplicates: Vec<(ConnectionId, HttpRequest)>,
    inbox: VecDeque<(ConnectionId, SocketEvent)>,
    /// The end of the back-off after a failed attempt.
    retry_at_us: u64,
}

impl CustomerProcess {
    /// The process starts.
    pub(super) fn start(run_state: &mut RunState, host: HostId, number: u32) -> Self {
        let incarnation = run_state.incarnations[host].number;
        run_state.record(host, What::Started { incarnation });
        for (operation, attempt) in run_state.pending.take_in_flight(number) {
            let error = "the customer crashed".to_owned();
            run_state.record(host, What::OperationUnknown { operation, attempt, error });
        }
        Self { host, number, attempt: None, duplicates: Vec::new(), inbox: VecDeque::new(), retry_at_us: 0 }
    }

    /// Queues what has arrived on a connection.
    pub(super) fn receive(&mut self, connection: ConnectionId, event: SocketEvent) {
        self.inbox.push_back((connection, event));
    }

    /// Runs as far as possible at the current time. Returns how the process has ended, if it has.
    pub(super) fn run(&mut self, run_state: &mut RunState) -> Option<ProcessExit> {
        loop {
            if let Some(until_us) = run_state.paused_until_us(self.host) {
                run_state.wake_at(self.host, until_us);
                return None;
            }
            while let Some((connection, event)) = self.inbox.pop_front() {
                self.handle_event(run_state, connection, event);
            }
            if let Some(attempt) = &self.attempt {
                let until_us = attempt.until_us;
                if until_us > run_state.now_us {
                    run_state.wake_at(self.host, until_us);
                    return None;
                }
                self.fail_attempt(run_state, "gave no answer in time");
            }
            if self.retry_at_us > run_state.now_us {
                run_state.wake_at(self.host, self.retry_at_us);
                return None;
            }
            match run_state.pending.next(self.number, run_state.now_us) {
                Next::Finished => return Some(ProcessExit::Clean),
                Next::Wait => {
                    // If it waits for another customer's operation instead, the run loop wakes it.
                    if let Some(at_us) = run_state.pending.next_due_us(self.number, run_state.now_us) {
                        run_state.wake_at(self.host, at_us);
                    }
                    return None;
                }
                Next::Skip { operation, because } => {
                    run_state.pending.skip(operation);
                    (run_state.progressed, run_state.customers_have_news) = (true, true);
                    run_state.record(self.host, What::OperationSkipped { operation, because });
                }
                Next::Do(operation) => self.begin_attempt(run_state, operation),
            }
        }
    }

    fn begin_attempt(&mut self, run_state: &mut RunState, mut operation: Operation) {
        let number = run_state.pending.begin(operation.id);
        run_state.pending.sent_as(operation.id, &operation.path, &operation.body);
        let instances = run_state.instances_of(&operation.service);
        let to = asking::instance(&run_state.chance, &operation, number, instances);
        let to = run_state.id(&to).unwrap_or(self.host);
        // A final read must see the whole log.
        let at_least = run_state.inspecting.then(|| run_state.progress.position());
        let method = run_state.pending.method(operation.id);
        let sent = What::OperationSent {
            operation: operation.id,
            attempt: number,
            service: operation.service.clone(),
            method: method.clone(),
            path: operation.path.clone(),
            body: operation.body.clone(),
        };
        run_state.faults.observe_request(&run_state.names[self.host], &sent);
        run_state.record(self.host, sent);
        let request = HttpRequest::Service {
            method,
            path: std::mem::take(&mut operation.path),
            body: std::mem::take(&mut operation.body),
            idempotency_key: asking::idempotency_key(operation.id),
            caller: run_state.names[self.host].as_str().to_owned(),
            at_least,
        };
        let identity = network::identity(&("operation", operation.id, number));
        let connection = run_state.connect(self.host, to, Protocol::Http, identity);
        if run_state.faults.duplicates(operation.id, number) {
            self.send_duplicate(run_state, &operation, number, request.clone());
        }
        let until_us = run_state.now_us + run_state.plan.settings.attempt_deadline_us;
        let log = run_state.recorder.log_of(&run_state.names[to]);
        self.attempt =
            Some(Attempt { operation: operation.id, number, to, connection, until_us, request: Some(request), log });
    }

    fn send_duplicate(&mut self, run_state: &mut RunState, operation: &Operation, number: u32, request: HttpRequest) {
        let instances = run_state.instances_of(&operation.service);
        let to = asking::second_instance(&run_state.chance, operation, number, instances);
        if let Some(to) = run_state.id(&to) {
            let identity = network::identity(&("operation twice", operation.id, number));
            let connection = run_state.connect(self.host, to, Protocol::Http, identity);
            self.duplicates.push((connection, request));
        }
    }

    fn handle_event(&mut self, run_state: &mut RunState, connection: ConnectionId, event: SocketEvent) {
        if let Some(index) = self.duplicates.iter().position(|(twice, _)| *twice == connection) {
            if matches!(event, SocketEvent::Opened) {
                run_state.request(connection, self.duplicates[index].1.clone());
                run_state.mark(self.host, marks::ATTEMPT_TWICE);
            } else {
                self.duplicates.swap_remove(index);
                run_state.close(connection, self.host);
            }
            return;
        }
        let Some(attempt) = self.attempt.as_mut().filter(|attempt| attempt.connection == connection) else { return };
        match event {
            SocketEvent::Opened => {
                run_state.request(connection, attempt.request.take().expect("a connection opens once"));
            }
            // A response from a log that a restore has replaced says nothing about the current log.
            SocketEvent::Response(_)
                if attempt.log.is_none() || attempt.log != run_state.recorder.log_of(&run_state.names[attempt.to]) =>
            {
                self.fail_attempt(run_state, "answered by a log that was replaced");
            }
            SocketEvent::Response(response) if asking::is_known(response.status) => self.complete(run_state, *response),
            SocketEvent::Response(response) => {
                let error = asking::unsettled(&run_state.names[attempt.to], response.status, &response.body);
                self.give_up(run_state, error);
            }
            SocketEvent::Refused(why) => self.fail_attempt(run_state, why),
            SocketEvent::Ended => self.fail_attempt(run_state, "broke the connection off"),
            SocketEvent::Upgrade | SocketEvent::ToBus(_) | SocketEvent::FromBus(..) | SocketEvent::Request(_) => {}
        }
    }

    fn complete(&mut self, run_state: &mut RunState, response: Response) {
        let Some(Attempt { operation, number, .. }) = self.attempt.take() else { return };
        let Response { status, body, .. } = response;
        run_state.pending.store_body(operation, &body);
        run_state.pending.answered(operation, status);
        (run_state.progressed, run_state.customers_have_news) = (true, true);
        run_state.record(self.host, What::OperationAnswered { operation, attempt: number, status, body });
    }

    fn fail_attempt(&mut self, run_state: &mut RunState, why: &str) {
        let Some(attempt) = &self.attempt else { return };
        let error = format!("{}, {why}", run_state.names[attempt.to]);
        self.give_up(run_state, error);
    }

    fn give_up(&mut self, run_state: &mut RunState, error: String) {
        let Some(Attempt { operation, number, connection, .. }) = self.attempt.take() else { return };
        run_state.close(connection, self.host);
        run_state.pending.unknown(operation);
        run_state.record(self.host, What::OperationUnknown { operation, attempt: number, error });
        let wait_us = asking::back_off_us(&run_state.plan.settings, &run_state.chance, operation, number);
        self.retry_at_us = run_state.now_us + wait_us;
    }
}

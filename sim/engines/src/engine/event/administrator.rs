//! The simulated administrator. It pauses services and forgets persons when a fault says so. After the faults have ended, it
//! retries the lanes that were parked, or skips their first event.

use std::collections::VecDeque;

use dacapo_core::bus::Admin;
use dacapo_harness::runs::engine::asking;

use super::{
    hosts::BUS,
    network::{self, HttpRequest, Protocol, SocketEvent},
    queue::{ConnectionId, HostId},
    run_state::RunState,
};
use crate::engine::setup;

/// How often the administrator checks whether there is something to do.
const CHECK_EVERY_US: u64 = 200_000;

/// An incarnation of the administrator's host.
pub(super) struct AdministratorProcess {
    host: HostId,
    requests: VecDeque<Admin>,
    /// The connection of the request in flight, and the deadline for its response.
    in_flight: Option<(ConnectionId, u64)>,
    requests_sent: u64,
    next_check_us: u64,
}

impl AdministratorProcess {
    pub(super) fn start(host: HostId) -> Self {
        Self { host, requests: VecDeque::new(), in_flight: None, requests_sent: 0, next_check_us: 0 }
    }

    pub(super) fn receive(&mut self, run_state: &mut RunState, connection: ConnectionId, event: &SocketEvent) {
        if self.in_flight.is_none_or(|(current, _)| current != connection) {
            return;
        }
        match (event, self.requests.front()) {
            (SocketEvent::Opened, Some(admin)) => {
                let admin = admin.clone();
                run_state.request(connection, HttpRequest::Bus(admin));
            }
            // Whatever the response is, the log will show whether the lane is still parked.
            _ => self.finish_request(run_state),
        }
    }

    fn finish_request(&mut self, run_state: &mut RunState) {
        if let Some((connection, _)) = self.in_flight.take() {
            run_state.close(connection, self.host);
            self.requests.pop_front();
        }
    }

    pub(super) fn run(&mut self, run_state: &mut RunState) {
        if self.in_flight.is_some_and(|(_, until_us)| until_us <= run_state.now_us) {
            self.finish_request(run_state);
        }
        if self.in_flight.is_none() && self.requests.is_empty() {
            if self.next_check_us > run_state.now_us {
                run_state.wake_at(self.host, self.next_check_us);
                return;
            }
            self.requests = asking::administering(&run_state.chance, &run_state.faults, &run_state.progress).into();
            self.next_check_us = run_state.now_us + CHECK_EVERY_US;
        }
        if self.in_flight.is_none() && !self.requests.is_empty() {
            self.requests_sent += 1;
            let incarnation = run_state.incarnations[self.host].number;
            let identity = network::identity(&("administrator", incarnation, self.requests_sent));
            let connection = run_state.connect(self.host, BUS, Protocol::Http, identity);
            if run_state.plan.settings.guarded {
                run_state.network.set_token(connection, Some(setup::secret(setup::ADMINISTRATOR)));
            }
            self.in_flight = Some((connection, run_state.now_us + run_state.plan.settings.attempt_deadline_us));
        }
        let wake_us = self.in_flight.map_or(self.next_check_us, |(_, until_us)| until_us);
        run_state.wake_at(self.host, wake_us);
    }
}

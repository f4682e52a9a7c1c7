//! The administrator: pauses services and forgets persons as the faults want. After the faults have ended, retries the lanes that were
//! parked, or skips their first event.

use std::collections::VecDeque;

use dacapo_core::bus::Admin;

use super::{
    hosts::BUS,
    network::{self, HttpRequest, Protocol, SocketEvent},
    queue::{ConnectionId, HostId},
    run_state::RunState,
};
use crate::engine::{asking, setup};

/// How often the administrator looks.
const LOOK_AGAIN_US: u64 = 200_000;

/// An incarnation of the administrator's host.
pub(super) struct AdministratorProcess {
    host: HostId,
    requests: VecDeque<Admin>,
    /// What is asked now, and until when its answer is waited for.
    asking: Option<(ConnectionId, u64)>,
    asked: u64,
    looks_at_us: u64,
}

impl AdministratorProcess {
    pub(super) fn start(host: HostId) -> Self {
        Self { host, requests: VecDeque::new(), asking: None, asked: 0, looks_at_us: 0 }
    }

    pub(super) fn receive(&mut self, run_state: &mut RunState, connection: ConnectionId, event: &SocketEvent) {
        if self.asking.is_none_or(|(asking, _)| asking != connection) {
            return;
        }
        match (event, self.requests.front()) {
            (SocketEvent::Opened, Some(admin)) => {
                let admin = admin.clone();
                run_state.request(connection, HttpRequest::Bus(admin));
            }
            // Whatever the answer is, the log will tell whether the lane is still parked.
            _ => self.next(run_state),
        }
    }

    fn next(&mut self, run_state: &mut RunState) {
        if let Some((connection, _)) = self.asking.take() {
            run_state.close(connection, self.host);
            self.requests.pop_front();
        }
    }

    pub(super) fn run(&mut self, run_state: &mut RunState) {
        if self.asking.is_some_and(|(_, until_us)| until_us <= run_state.now_us) {
            self.next(run_state);
        }
        if self.asking.is_none() && self.requests.is_empty() {
            if self.looks_at_us > run_state.now_us {
                run_state.wake_at(self.host, self.looks_at_us);
                return;
            }
            self.requests = asking::administering(&run_state.chance, &run_state.faults, &run_state.progress).into();
            self.looks_at_us = run_state.now_us + LOOK_AGAIN_US;
        }
        if self.asking.is_none() && !self.requests.is_empty() {
            self.asked += 1;
            let incarnation = run_state.incarnations[self.host].number;
            let identity = network::identity(&("administrator", incarnation, self.asked));
            let connection = run_state.connect(self.host, BUS, Protocol::Http, identity);
            if run_state.plan.settings.guarded {
                run_state.network.show(connection, Some(setup::secret(setup::ADMINISTRATOR)));
            }
            self.asking = Some((connection, run_state.now_us + run_state.plan.settings.attempt_deadline_us));
        }
        let wake_us = self.asking.map_or(self.looks_at_us, |(_, until_us)| until_us);
        run_state.wake_at(self.host, wake_us);
    }
}

//! The hostile client of the event engine: sends frames that are not allowed, holds connections, and does not read.
//! Invalid bytes are tested by the full-stack engine.

use std::collections::VecDeque;

use dacapo_core::hashed::Hashed;

use super::{
    hosts::BUS,
    network::{self, Protocol, SocketEvent},
    queue::{ConnectionId, HostId},
    run_state::RunState,
};
use crate::engine::hostile::Visit;

/// The shortest and the longest pause between two connections.
const PAUSE_MS: (u64, u64) = (5, 120);
/// How many connections it holds open.
const OPEN_MAX: usize = 24;

/// An incarnation of the hostile client, whose host is called the *stranger*.
pub(super) struct StrangerProcess {
    host: HostId,
    visits: u64,
    open: VecDeque<(ConnectionId, Visit)>,
    next_visit_us: u64,
}

impl StrangerProcess {
    pub(super) fn start(host: HostId) -> Self {
        Self { host, visits: 0, open: VecDeque::new(), next_visit_us: 0 }
    }

    pub(super) fn receive(&mut self, run_state: &mut RunState, connection: ConnectionId, event: &SocketEvent) {
        let Some(index) = self.open.iter().position(|(open, _)| *open == connection) else { return };
        match event {
            SocketEvent::Opened => {
                let guarded = run_state.plan.settings.guarded;
                let (_, visit) = &mut self.open[index];
                if guarded && visit.token.is_refused_on_connect() {
                    let sentence = "an unknown or revoked token admits no client";
                    run_state.accuse(
                        "tokens_are_obeyed",
                        sentence,
                        format!("the hostile client was admitted with one: {:?}", visit.token),
                    );
                }
                for frame in std::mem::take(&mut visit.frames) {
                    run_state.send_to_bus(connection, Hashed::new(frame));
                }
            }
            SocketEvent::FromBus(_, bytes) if self.open[index].1.reads => {
                run_state.network.read(connection, self.host, *bytes);
            }
            SocketEvent::Refused(_) | SocketEvent::Ended => {
                self.open.remove(index);
                run_state.close(connection, self.host);
            }
            _ => {}
        }
    }

    pub(super) fn run(&mut self, run_state: &mut RunState) {
        if self.next_visit_us <= run_state.now_us {
            self.visits += 1;
            let identity = (run_state.incarnations[self.host].number, self.visits);
            let pause_ms = run_state.chance.between("stranger pauses", &identity, PAUSE_MS);
            self.next_visit_us = run_state.now_us + pause_ms * 1_000;
            let drawn = run_state.chance.number("stranger visits", &identity);
            let visit = Visit::draw(drawn, self.visits, run_state.plan.settings.guarded);
            let connection =
                run_state.connect(self.host, BUS, Protocol::Frames, network::identity(&("stranger", identity)));
            if run_state.plan.settings.guarded {
                run_state.network.set_token(connection, visit.token.secret());
            }
            self.open.push_back((connection, visit));
            if self.open.len() > OPEN_MAX
                && let Some((connection, _)) = self.open.pop_front()
            {
                run_state.close(connection, self.host);
            }
        }
        run_state.wake_at(self.host, self.next_visit_us);
    }
}

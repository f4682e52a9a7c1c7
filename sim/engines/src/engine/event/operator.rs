//! The simulated operator. While the disk is full, it reads the log and publishes notes. `full_disk_is_answered` checks the replies.
//! The engine makes the operator's backups.

use dacapo_core::{EventId, EventType, Key, NewEvent, Source, event::Data, hashed::Hashed, wire::Publish};

use super::{
    hosts::BUS,
    network::{self, HttpRequest, Protocol, SocketEvent},
    queue::{ConnectionId, HostId},
    run_state::RunState,
};
use crate::engine::setup;

/// How often the operator acts.
const VISIT_EVERY_US: u64 = 70_000;

/// The index in `open` of the connection for publishing.
const PUBLISHING: usize = 0;

/// An incarnation of the operator's host.
pub(super) struct OperatorProcess {
    host: HostId,
    visits: u64,
    /// Its connections for publishing and for reading.
    open: [Option<ConnectionId>; 2],
    next_visit_us: u64,
}

impl OperatorProcess {
    pub(super) fn start(host: HostId) -> Self {
        Self { host, visits: 0, open: [None, None], next_visit_us: 0 }
    }

    pub(super) fn receive(&mut self, run_state: &mut RunState, connection: ConnectionId, event: &SocketEvent) {
        let Some(which) = self.open.iter().position(|open| *open == Some(connection)) else { return };
        match event {
            SocketEvent::Opened if which == PUBLISHING => {
                let note = Publish::new(self.visits, vec![self.note(run_state)]);
                run_state.send_to_bus(connection, Hashed::new(note.into()));
            }
            SocketEvent::Opened => run_state.request(connection, HttpRequest::Log),
            SocketEvent::FromBus(_, bytes) => run_state.network.read(connection, self.host, *bytes),
            _ => self.disconnect(run_state, which),
        }
    }

    fn note(&self, run_state: &RunState) -> NewEvent {
        NewEvent::new(
            EventId::of(format!("note-{}-{}", run_state.incarnations[self.host].number, self.visits)),
            EventType::of("Noted"),
            Key::of("note-1"),
            Data::null(),
        )
        .with_source(Source::of("operator"))
    }

    fn disconnect(&mut self, run_state: &mut RunState, which: usize) {
        if let Some(connection) = self.open[which].take() {
            run_state.close(connection, self.host);
        }
    }

    pub(super) fn run(&mut self, run_state: &mut RunState) {
        if self.next_visit_us <= run_state.now_us {
            self.next_visit_us = run_state.now_us + VISIT_EVERY_US;
            if run_state.faults.fills_disk() {
                self.visits += 1;
                self.visit(run_state);
            }
        }
        run_state.wake_at(self.host, self.next_visit_us);
    }

    fn visit(&mut self, run_state: &mut RunState) {
        let incarnation = run_state.incarnations[self.host].number;
        for (which, protocol) in [Protocol::Frames, Protocol::Http].into_iter().enumerate() {
            self.disconnect(run_state, which);
            let identity = network::identity(&("operator", incarnation, self.visits, which));
            let connection = run_state.connect(self.host, BUS, protocol, identity);
            if run_state.plan.settings.guarded {
                run_state.network.set_token(connection, Some(setup::secret(setup::OPERATOR)));
            }
            self.open[which] = Some(connection);
        }
    }
}

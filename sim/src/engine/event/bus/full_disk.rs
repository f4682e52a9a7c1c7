//! The behaviour of the process while its disk is full; see `backends/src/server/full.rs` for the real one.

use dacapo_backends::server::{answer_while_full, closing_while_full};
use dacapo_core::trace::{Frame, What};
use dacapo_service::Response;

use super::{Arrival, BusProcess};
use crate::engine::event::{queue::ConnectionId, run_state::RunState};

impl BusProcess {
    /// There is no room to begin.
    pub(super) fn fill_up(&mut self, run_state: &mut RunState) {
        if !std::mem::replace(&mut self.is_full, true) {
            run_state.record(self.host, What::Full {});
        }
    }

    /// Answers whoever has come.
    pub(super) fn answer_while_full(&mut self, run_state: &mut RunState) {
        while let Some(arrival) = self.inbox.pop_front() {
            match arrival {
                Arrival::Connected(conn, connection) => {
                    self.conns.insert(conn, connection);
                    run_state.record(self.host, What::Connected { connection: conn.0 });
                }
                Arrival::Frame(conn, frame) => {
                    if !self.conns.contains_key(&conn) {
                        continue;
                    }
                    let recorded = Frame::ToBus(frame.clone());
                    run_state.record(self.host, What::FrameReceived { connection: conn.0, frame: recorded });
                    if let Some(answer) = answer_while_full(&frame) {
                        self.send(run_state, conn, answer);
                    } else {
                        self.send(run_state, conn, closing_while_full().into());
                        self.close(run_state, conn);
                    }
                }
                Arrival::Admin(conn, _) => {
                    self.reply(run_state, conn, 503, "the disk is full, so the bus cannot start")
                }
                Arrival::Disconnected(conn) => {
                    if self.conns.remove(&conn).is_some() {
                        run_state.record(self.host, What::Disconnected { connection: conn.0 });
                    }
                }
            }
        }
        // There is no machine to be told.
        self.caused.clear();
    }

    /// There is room: lets everyone go, for a bus begins that knows none of them.
    pub(super) fn leave_full_disk(&mut self, run_state: &mut RunState) {
        if !std::mem::take(&mut self.is_full) {
            return;
        }
        for conn in self.conns.keys().copied().collect::<Vec<_>>() {
            self.send(run_state, conn, closing_while_full().into());
            self.close(run_state, conn);
        }
        self.caused.clear();
    }

    /// Reads the log for somebody; whether the process lives on.
    pub(super) fn read_for(&mut self, run_state: &mut RunState, connection: ConnectionId) -> bool {
        let (read, passed) = run_state.store_tells_log();
        let response = match &read {
            Ok(events) => Response::json(200, events),
            Err(error) => Response::error(503, &error.to_string()),
        };
        if read.is_ok() && self.is_full {
            run_state.mark(self.host, crate::marks::READ_WHILE_FULL);
        }
        run_state.respond(connection, response);
        run_state.pass(self.host, passed)
    }
}

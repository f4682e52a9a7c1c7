//! The process while its disk is full, as `backends/src/server/full_disk.rs` runs it in the server.

use dacapo_backends::server::admission::{Connections, Mode};
use dacapo_core::trace::What;
use dacapo_service::Response;

use super::{BusProcess, clients::Arrival};
use crate::engine::event::{queue::ConnectionId, run_state::RunState};

impl BusProcess {
    /// Switches to the mode for a full disk, in which no bus can start.
    pub(super) fn enter_full_disk(&mut self, run_state: &mut RunState) {
        if !std::mem::replace(&mut self.is_full, true) {
            run_state.record(self.host, What::Full {});
            self.connections = Connections::new(&self.access, &self.config.limits, Mode::DiskFull);
        }
    }

    /// Responds to everything in the inbox.
    pub(super) fn answer_while_full(&mut self, run_state: &mut RunState) {
        while let Some(arrival) = self.clients.inbox.pop_front() {
            let (connections, sockets) = (&mut self.connections, &mut self.clients.with(run_state));
            match arrival {
                Arrival::Connected(conn, connection, speaker) => {
                    connections.connect(sockets, conn, connection, speaker);
                }
                Arrival::Frame(conn, frame) => connections.receive_while_full(sockets, conn, frame),
                Arrival::Admin(conn, ..) => connections.admin_while_full(sockets, conn),
                Arrival::Disconnected(conn) => _ = connections.disconnect(sockets, conn),
            }
        }
    }

    /// Disconnects all clients of that mode, since there is room again, or the process ends.
    pub(super) fn leave_full_disk(&mut self, run_state: &mut RunState) {
        if std::mem::take(&mut self.is_full) {
            self.connections.dismiss_all_after_full_disk(&mut self.clients.with(run_state));
        }
    }

    /// Serves a client's read of the log. Returns whether the process has survived.
    pub(super) fn serve_read(&mut self, run_state: &mut RunState, connection: ConnectionId) -> bool {
        let (read, activity) = run_state.read_log_end();
        let response = match &read {
            Ok(events) => Response::json(200, events),
            Err(error) => Response::error(503, &error.to_string()),
        };
        if read.is_ok() && self.is_full {
            run_state.mark(self.host, dacapo_harness::runs::marks::READ_WHILE_FULL);
        }
        run_state.respond(connection, response);
        run_state.record_activity(self.host, activity)
    }
}

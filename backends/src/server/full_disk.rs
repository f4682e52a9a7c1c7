//! How the server answers while the disk is full: nothing enters the log, and every request gets an answer.
//!
//! A bus whose commit found no space has stopped, and another one cannot start, since starting is a commit too. Until
//! there is space, publishes are answered with `throttled`, instances are disconnected with the reason, and the store
//! goes on answering questions about the log. All connections are closed before the next bus starts, so that clients
//! reconnect to it.

use std::{sync::Arc, time::Duration};

use dacapo_core::{
    store::{Query, StoreError},
    trace::What,
};
use tokio::{pin, sync::mpsc, time::sleep};

use super::{
    admission::{Connections, Mode},
    outbox::Outbox,
    shared::{Arrival, Shared},
    shutdown::Shutdown,
    spans::SpanTracker,
    transport::Outboxes,
};

/// Reads what a recovery would have provided: the tokens, and where the log ends. That needs no disk space.
pub(super) async fn read_log(shared: &Shared) -> Result<(), StoreError> {
    if shared.access.is_from_the_log() {
        let end = shared.port.query(Query { limit: 1, ..Query::default() }).await?.read_at;
        shared.access.load(&*shared.port, None, end).await?;
        shared.position.set(end);
    }
    Ok(())
}

/// Answers requests in place of a bus while the disk is full.
pub(super) struct FullDisk<'a> {
    connections: Connections<Arc<Outbox>>,
    outboxes: Outboxes<'a>,
}

impl<'a> FullDisk<'a> {
    pub(super) fn open(shared: &'a Shared) -> Self {
        shared.world.record(What::Full {});
        let connections = Connections::new(&shared.access, &shared.config.limits, Mode::DiskFull);
        // Nothing is handled meanwhile, so there are no spans.
        Self { connections, outboxes: Outboxes::new(shared, SpanTracker::new(None)) }
    }

    /// Answers requests for `time`. Returns `false` if a shutdown was requested meanwhile.
    pub(super) async fn answer(
        &mut self,
        inbox: &mut mpsc::Receiver<Arrival>,
        time: Duration,
        shutdown: &mut Shutdown,
    ) -> bool {
        let deadline = sleep(time);
        pin!(deadline);
        loop {
            let arrival = tokio::select! {
                biased;
                () = shutdown.requested() => return false,
                () = &mut deadline => return true,
                Some(arrival) = inbox.recv() => arrival,
            };
            self.handle(arrival);
        }
    }

    fn handle(&mut self, arrival: Arrival) {
        let Self { connections, outboxes } = self;
        match arrival {
            Arrival::Connected { conn, outbox, speaker } => _ = connections.connect(outboxes, conn, outbox, speaker),
            Arrival::Frame { conn, frame, room } => {
                drop(room);
                connections.receive_while_full(outboxes, conn, frame);
            }
            Arrival::Frames { conn, frames, room } => {
                drop(room);
                for frame in frames {
                    connections.receive_while_full(outboxes, conn, frame);
                }
            }
            Arrival::Admin { conn, .. } => connections.admin_while_full(outboxes, conn),
            Arrival::Disconnected { conn } => _ = connections.disconnect(outboxes, conn),
        }
    }

    /// Disconnects all clients, because the next bus knows none of them.
    pub(super) fn disconnect_all(mut self) {
        self.connections.dismiss_all_after_full_disk(&mut self.outboxes);
    }
}

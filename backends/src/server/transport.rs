//! Carries out what [`admission`](super::admission) decides: on outboxes, with metrics and spans.

use std::sync::Arc;

use dacapo_core::{
    Position, WallTime,
    bus::{AdminAnswer, ConnId},
    trace::{Frame, What},
    wire::{FromBus, ToBus},
};

use super::{
    admission::{Ending, Full, Transport},
    outbox::{CloseReason, Item, Outbox},
    shared::Shared,
    spans::SpanTracker,
};

/// The server's side of its connections.
pub(super) struct Outboxes<'a> {
    shared: &'a Shared,
    pub(super) watch: SpanTracker,
}

impl<'a> Outboxes<'a> {
    pub(super) fn new(shared: &'a Shared, watch: SpanTracker) -> Self {
        Self { shared, watch }
    }
}

impl Transport for Outboxes<'_> {
    type Socket = Arc<Outbox>;

    fn now(&mut self) -> WallTime {
        self.shared.world.clock.now().wall
    }

    fn durable(&self) -> Position {
        self.shared.position.get()
    }

    fn is_recording(&self) -> bool {
        self.shared.world.hooks.recording()
    }

    fn record(&mut self, what: What) {
        self.shared.world.record(what);
    }

    fn send(&mut self, conn: ConnId, to: &Arc<Outbox>, frame: FromBus) -> Result<(), Full> {
        self.shared.metrics.sent(&frame);
        if self.shared.config.spans.is_some() {
            let now = self.now();
            self.shared.metrics.spans_dropped.add(self.watch.on_sent(conn, &frame, now));
        }
        if self.is_recording() {
            self.record(What::FrameSent { connection: conn.0, frame: Frame::from(frame.clone()) });
        }
        to.push(Item::Frame(frame))
    }

    fn queued(&self, outbox: &Arc<Outbox>) -> usize {
        outbox.bytes()
    }

    fn answer(&mut self, _: ConnId, to: &Arc<Outbox>, answer: AdminAnswer) -> Result<(), Full> {
        to.push(Item::Answer(answer))
    }

    fn close(&mut self, _: ConnId, outbox: &Arc<Outbox>, ending: Ending) {
        // The WebSocket codes: 1000 is a normal end, 1001 "going away", and 1008 a policy violation.
        match ending {
            Ending::ByTheBus => outbox.close(CloseReason { code: 1_000, reason: "the bus closed it" }),
            Ending::NotAllowed => outbox.close(CloseReason { code: 1_008, reason: "not allowed" }),
            Ending::Closing => outbox.close(CloseReason { code: 1_001, reason: "closing" }),
            Ending::SlowReader(error) => {
                self.shared.metrics.readers_slow.add(1);
                outbox.cut(Item::Frame(error.into()), CloseReason { code: 1_008, reason: "slow_reader" });
            }
        }
    }

    fn received(&mut self, conn: ConnId, frame: &ToBus) {
        self.shared.metrics.received(frame);
        if self.shared.config.spans.is_some() {
            let now = self.now();
            self.shared.metrics.spans_dropped.add(self.watch.on_received(conn, frame, now));
        }
    }

    fn denied(&mut self) {
        self.shared.metrics.denied.add(1);
    }

    fn left(&mut self, conn: ConnId) {
        let now = self.now();
        self.watch.on_disconnected(conn, now);
    }
}

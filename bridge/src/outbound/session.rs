//! Serves one connection to the bus: passes frames and Kafka's reports to `Lanes`, and sends the resulting records and frames.

use std::time::Duration;

use dacapo_core::{
    Key, personal,
    wire::{Credit, FromBus, Notice, Ping, Ready, Welcome},
};
use dacapo_service::driver::{BusConnect, link::Session};
use futures_util::FutureExt as _;
use tokio::time::{MissedTickBehavior, interval};

use super::Outbound;
use crate::{
    Error,
    bridge::TICK,
    kafka::{Outcome, Report},
    status::Part,
    watch::NOT_SENT_AGAIN,
};

/// At most this many waiting frames are handled before anything is sent.
const FRAMES_AT_ONCE: usize = 512;

/// How long open deliveries may take once the bridge was asked to end.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// A record that waits longer for its acknowledgement makes the bridge unhealthy.
const SLOW_ACK_THRESHOLD: Duration = Duration::from_secs(10);

/// Within these bounds, a key pauses for as long as its partition has had no leader.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);

impl Outbound<'_> {
    /// Returns when the usable partitions have changed.
    pub(super) async fn serve(&mut self, mut session: Session<BusConnect>, welcome: &Welcome) -> Result<(), Error> {
        let bridge = self.bridge;
        let heartbeat = Duration::from_millis(welcome.heartbeat_deadline_ms);
        // Pings and extensions go out three times within their deadlines.
        let periods = [TICK, heartbeat / 3, Duration::from_millis(welcome.delivery_deadline_ms) / 3];
        let [mut ticks, mut pings, mut extensions] = periods.map(|period| {
            let mut timer = interval(period);
            timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
            timer
        });
        let mut last_read = bridge.now();
        let mut credit = welcome.credit;
        // Set once the bridge is asked to end. It then takes no more deliveries, and finishes the open ones until this time.
        let mut ends_at = None;
        self.lanes.frames.push(Ready {}.into());
        loop {
            let wanted = if ends_at.is_some() { 0 } else { self.lanes.credit() };
            if credit != wanted {
                credit = wanted;
                self.lanes.frames.push(Credit { request: None, credit }.into());
            }
            self.send_records();
            session.send(&std::mem::take(&mut self.lanes.frames)).await;
            let is_drained = || self.lanes.oldest_event_time().is_none();
            if ends_at.is_some_and(|end| bridge.now() >= end || is_drained()) {
                session.leave().await;
                return Err(Error::Interrupted);
            }
            tokio::select! {
                biased;
                _ = ticks.tick() => {
                    self.check_producer()?;
                    if bridge.check_running().is_err() {
                        ends_at.get_or_insert(bridge.now() + DRAIN_TIMEOUT);
                    } else if bridge.topic.known_partitions() != self.partitions {
                        session.leave().await;
                        return Ok(());
                    }
                }
                _ = pings.tick() => self.lanes.frames.push(Ping { nonce: 0 }.into()),
                _ = extensions.tick() => self.lanes.extend_deadlines(),
                report = self.producer.next_report() => self.handle_report(report),
                frame = session.next_frame() => {
                    self.handle_frame(frame)?;
                    last_read = bridge.now();
                }
            }
            for frame in std::iter::from_fn(|| session.next_frame().now_or_never()).take(FRAMES_AT_ONCE) {
                self.handle_frame(frame)?;
                last_read = bridge.now();
            }
            while let Some(report) = self.producer.try_next_report() {
                self.handle_report(report);
            }
            if bridge.now().since(last_read) > heartbeat {
                return Err(disconnected("it is silent"));
            }
        }
    }

    fn handle_frame(&mut self, frame: Result<FromBus, String>) -> Result<(), Error> {
        match frame.map_err(|why| disconnected(&why))? {
            FromBus::Deliver(delivery) => self.lanes.on_delivery(delivery),
            FromBus::Fenced(fenced) => self.lanes.on_fenced(&fenced),
            FromBus::Events(page) if page.notice() == Some(Notice::Personal) => {
                self.privacy = personal::Book::default();
                self.privacy.extend(&page.events);
            }
            FromBus::Error(error) => return Err(disconnected(&error.message)),
            FromBus::Closing(closing) => return Err(disconnected(&closing.reason)),
            _ => {}
        }
        Ok(())
    }

    fn send_records(&mut self) {
        let (bridge, now) = (self.bridge, self.bridge.now());
        while let Some(event) = self.lanes.take_ready(now) {
            if self.selection.skips(&event, &bridge.topic.address) {
                bridge.status.figures().skipped += 1;
                self.lanes.on_outcome(event.key.clone(), &Outcome::Acknowledged, now);
            } else if let Some(partition) =
                self.partitions.leaderless_for(event.key.as_str().as_bytes(), &bridge.settings)
            {
                let reason = format!("no leader for partition {partition} of {}", bridge.topic.name);
                let pause = now.since(self.connected_at).clamp(PAUSE_MIN, PAUSE_MAX);
                self.lanes.hold(&event.key, reason, pause);
            } else {
                self.restore.record_sent(&event);
                self.producer.send(
                    &self.selection.record(&event, &self.privacy, &bridge.bus.name, self.log_start),
                    event.key.clone(),
                );
            }
        }
    }

    fn handle_report(&mut self, Report { tag: key, outcome, location }: Report<Key>) {
        let status = &self.bridge.status;
        if let Some((partition, offset)) = location {
            let lost = status.figures().ends.on_acknowledged(partition, offset);
            if let Some(lost) = lost {
                status.report_truncated(&self.bridge.topic.name, partition, lost, NOT_SENT_AGAIN);
            }
        }
        match &outcome {
            Outcome::Acknowledged => {
                status.figures().records += 1;
                self.failure = None;
            }
            Outcome::Failed(why) => self.failure = Some(why.clone()),
            // `Lanes` decides below whether this record was the cause.
            Outcome::Refused(_) => {}
        }
        if let Some(reason) = self.lanes.on_outcome(key, &outcome, self.bridge.now()) {
            status.figures().refused += 1;
            tracing::error!("{reason}; the key's later events wait");
        }
    }

    fn check_producer(&mut self) -> Result<(), Error> {
        let (status, now) = (&self.bridge.status, self.bridge.status.now());
        if let Some(why) = self.producer.renew_if_broken()? {
            self.lanes.requeue_in_flight(now.monotonic);
            self.failure = Some(why);
        }
        let oldest = self.lanes.oldest_event_time();
        status.figures().oldest_delivery =
            Duration::from_micros(now.wall.0.saturating_sub(oldest.unwrap_or(now.wall).0));
        let is_slow = self.lanes.waiting_since().is_some_and(|since| now.monotonic.since(since) > SLOW_ACK_THRESHOLD);
        // An earlier failure counts only while a delivery is open.
        let failure = self.failure.as_deref().filter(|_| oldest.is_some());
        match failure.or(is_slow.then_some("Kafka does not acknowledge records")) {
            Some(why) => status.fail(Part::Producer, &format!("cannot write to {}: {why}", self.bridge.topic.name)),
            None => status.recover(Part::Producer),
        }
        Ok(())
    }
}

fn disconnected(reason: &str) -> Error {
    Error::Unavailable(format!("the connection to the bus has ended: {reason}"))
}

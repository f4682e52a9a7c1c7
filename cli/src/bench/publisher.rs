//! A connection that publishes. It keeps a window of publishes in flight, on keys that only it writes to.

use std::{collections::BTreeMap, rc::Rc};

use anyhow::bail;
use dacapo_core::{
    Data, EventId, EventType, Expectation, Key, NewEvent, Receipt, Source, Version,
    digest::digest_of,
    wire::{FromBus, Publish, Receipts},
};

use super::{
    arguments::{BenchArguments, Expect},
    connection::Connection,
    ledger::Ledger,
};
use dacapo_service::driver::BusConnect;

/// The type of the published events.
pub(super) const EVENT_TYPE: &str = "BenchPublished";

/// A publish that has no receipt yet.
struct Pending {
    sent_us: u64,
    events: Vec<NewEvent>,
    /// Whether it expects an outdated version on purpose.
    stale: bool,
}

struct Publisher {
    connection: Connection,
    ledger: Rc<Ledger>,
    /// Differs between publishers, and between benches on one bus.
    name: String,
    /// Each key with the head that it has once all publishes so far are accepted.
    keys: Vec<(Key, Version)>,
    expect: Expect,
    /// In permille: how many publishes are stale, and (`hot`) how many use the first key.
    conflicts: u32,
    hot: u32,
    batch: u32,
    padding: String,
    next_request: u64,
    in_flight: BTreeMap<u64, Pending>,
    /// Throttled publishes, which are sent again when the bus sends `Resume`.
    throttled: Vec<(u64, Pending)>,
}

/// Connects. The returned future publishes until the load ends and every publish has its receipt.
pub(super) async fn start(
    bus: &BusConnect,
    arguments: &BenchArguments,
    ledger: &Rc<Ledger>,
    number: u32,
) -> anyhow::Result<impl Future<Output = anyhow::Result<()>> + use<>> {
    let name = format!("{}-{number}", run_id());
    let keys = (0..arguments.keys).map(|key| (Key::of(format!("bench-{name}-{key}")), Version::ZERO)).collect();
    let publisher = Publisher {
        connection: Connection::open(bus, arguments.client.secret()?.as_ref()).await?,
        ledger: Rc::clone(ledger),
        name,
        keys,
        expect: arguments.expect,
        conflicts: arguments.conflicts,
        hot: arguments.hot,
        batch: arguments.batch,
        padding: "x".repeat(arguments.payload as usize),
        next_request: 0,
        in_flight: BTreeMap::new(),
        throttled: Vec::new(),
    };
    Ok(publisher.run(arguments.window as usize))
}

/// An id that distinguishes this load test from earlier ones on the same store.
fn run_id() -> String {
    use dacapo_core::hooks::Clock as _;
    let wall = dacapo_backends::clock::SystemClock::new().now().wall;
    format!("{:x}", digest_of(u64::from(std::process::id()), &wall.0) & 0xffff_ffff)
}

impl Publisher {
    async fn run(mut self, window: usize) -> anyhow::Result<()> {
        loop {
            while self.may_publish(window) {
                self.publish();
            }
            self.connection.send().await?;
            if self.in_flight.is_empty() && self.throttled.is_empty() {
                return Ok(());
            }
            for frame in self.connection.receive().await? {
                match frame {
                    FromBus::Receipts(receipts) => self.on_receipts(&receipts)?,
                    FromBus::Resume(_) => self.resume(),
                    _ => {}
                }
            }
        }
    }

    fn may_publish(&self, window: usize) -> bool {
        // At least one full window is published, however short the load is.
        let is_wanted = self.ledger.is_loading() || self.next_request < window as u64;
        is_wanted && self.throttled.is_empty() && self.in_flight.len() < window
    }

    fn publish(&mut self) {
        let request = self.next_request;
        self.next_request += 1;
        // One digest decides three things, each by other bits: whether the publish is stale, whether it is hot, and its key.
        let draw = digest_of(request, &self.name);
        let stale = draw % 1_000 < u64::from(self.conflicts);
        let hot = (draw >> 10) % 1_000 < u64::from(self.hot);
        let index = if hot { 0 } else { (draw >> 20) as usize % self.keys.len() };
        let (key, head) = &mut self.keys[index];
        // A key without events has no outdated version.
        let stale = stale && *head > Version::ZERO;
        let sent_us = self.ledger.now_us();
        let data = Data::of(&(sent_us, &self.padding));
        let events = (0..self.batch)
            .map(|n| {
                let expectation = match self.expect {
                    Expect::Any => Expectation::Any,
                    // The whole batch is one version behind.
                    Expect::Version if stale => Expectation::Version(Version(head.0 - 1 + u64::from(n))),
                    Expect::Version => Expectation::Version(*head),
                };
                if !stale {
                    *head = head.next();
                }
                NewEvent {
                    // The time comes first, as in ULIDs and version 7 UUIDs, so that an index of ids grows at its end.
                    id: EventId::of(format!("{sent_us:012x}-{}-{request}-{n}", self.name)),
                    event_type: EventType::of(EVENT_TYPE),
                    key: key.clone(),
                    expectation,
                    correlation: None,
                    causation: None,
                    source: Some(Source::of("bench")),
                    data: data.clone(),
                    attributes: dacapo_core::Attributes::default(),
                }
            })
            .collect();
        self.send(request, Pending { sent_us, events, stale });
    }

    fn send(&mut self, request: u64, open: Pending) {
        self.connection.queue(Publish::new(request, open.events.clone()));
        self.in_flight.insert(request, open);
    }

    fn on_receipts(&mut self, receipts: &Receipts) -> anyhow::Result<()> {
        let Some(open) = self.in_flight.remove(&receipts.request) else {
            bail!("the bus responded to publish {} of {}, which is not pending", receipts.request, self.name)
        };
        let events = open.events.len() as u64;
        match receipts.receipts.first() {
            Some(Receipt::Throttled) => {
                self.ledger.record_throttled();
                self.throttled.push((receipts.request, open));
            }
            Some(Receipt::Inconsistent { .. }) if open.stale => self.ledger.record_stale(events),
            Some(Receipt::Accepted { .. }) if !open.stale => self.ledger.record_accepted(open.sent_us, events),
            other => {
                let intent = if open.stale { "was stale" } else { "expected the true version" };
                self.ledger.fault(format!("publish {} of {} {intent} and got {other:?}", receipts.request, self.name));
            }
        }
        Ok(())
    }

    /// Sends the throttled publishes again, since the bus has room.
    fn resume(&mut self) {
        for (request, open) in std::mem::take(&mut self.throttled) {
            self.send(request, open);
        }
    }
}

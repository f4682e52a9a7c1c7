//! An instance of a service that completes whatever it gets.

use std::{collections::BTreeMap, rc::Rc, time::Duration};

use anyhow::bail;
use dacapo_core::{
    EventType, InstanceName, Position, ServiceName,
    wire::{Bye, Capabilities, Complete, Deliver, FromBus, Hello, Ping, Ready, Start},
};

use super::{arguments::BenchArguments, connection::Connection, ledger::Ledger, publisher::EVENT_TYPE};
use dacapo_service::driver::BusConnect;

/// Shorter than any sensible heartbeat deadline.
const HEARTBEAT: Duration = Duration::from_secs(1);

struct Instance {
    connection: Connection,
    ledger: Rc<Ledger>,
    service: u32,
    /// The deliveries whose completion is in flight.
    open: BTreeMap<Position, Deliver>,
}

/// Connects and registers. The returned future completes events until the ledger is closed.
pub(super) async fn start(
    bus: &BusConnect,
    arguments: &BenchArguments,
    ledger: &Rc<Ledger>,
    service: u32,
    number: u32,
) -> anyhow::Result<impl Future<Output = anyhow::Result<()>> + use<>> {
    let mut connection = Connection::open(bus, arguments.client.secret()?.as_ref()).await?;
    let hello = Hello {
        start: Start::Now,
        ..Hello::new(
            ServiceName::of(format!("bench-{}-{service}", std::process::id())),
            InstanceName::of(format!("bench-{service}-{number}")),
            u64::from(std::process::id()),
            vec![EventType::of(EVENT_TYPE)],
            arguments.credit,
        )
    };
    connection.queue(Hello { capabilities: Capabilities { early: true, ..Capabilities::default() }, ..hello });
    connection.queue(Ready {});
    connection.send().await?;
    let welcome = connection.receive().await?;
    if !matches!(welcome.first(), Some(FromBus::Welcome(_))) {
        bail!("the bus responded to a hello with {welcome:?}");
    }
    let instance = Instance { connection, ledger: Rc::clone(ledger), service, open: BTreeMap::new() };
    Ok(instance.run())
}

impl Instance {
    async fn run(mut self) -> anyhow::Result<()> {
        let ledger = Rc::clone(&self.ledger);
        let mut closed = std::pin::pin!(ledger.wait_closed());
        loop {
            let frames = tokio::select! {
                biased;
                () = &mut closed => {
                    self.connection.queue(Bye {});
                    return self.connection.send().await;
                }
                frames = self.connection.receive() => frames?,
                () = tokio::time::sleep(HEARTBEAT) => {
                    self.connection.queue(Ping { nonce: 0 });
                    Vec::new()
                }
            };
            for frame in frames {
                self.receive(frame);
            }
            self.connection.send().await?;
        }
    }

    fn receive(&mut self, frame: FromBus) {
        match frame {
            FromBus::Deliver(deliver) => {
                if deliver.token.attempt > 1 || self.open.contains_key(&deliver.event.position) {
                    self.ledger.record_redelivery();
                }
                let position = deliver.event.position;
                self.connection.queue(Complete::new(position, deliver.token, Vec::new()));
                self.open.insert(position, deliver);
            }
            FromBus::Completed(completed) => {
                let Some(deliver) = self.open.remove(&completed.position) else { return };
                if completed.already {
                    return;
                }
                let event = &deliver.event;
                // A publisher's data is a pair: when the event was sent, and padding.
                let sent_us = serde_json::from_str(event.data.as_str()).map_or(0, |(sent, _): (u64, String)| sent);
                self.ledger.on_completed(self.service, &event.key, event.version, sent_us);
            }
            FromBus::Fenced(fenced) => drop(self.open.remove(&fenced.position)),
            FromBus::Conflict(conflict) => {
                self.ledger.fault(format!("a completion without events met a conflict at {}", conflict.position));
            }
            FromBus::Rejected(rejected) => {
                self.ledger
                    .fault(format!("the completion at {} was rejected: {}", rejected.position, rejected.message));
            }
            _ => {}
        }
    }
}

//! What all directions of the bridge share: the clients of the bus and of Kafka, the clock, and the request to stop.

use std::{net::SocketAddr, pin::pin, sync::Arc, time::Duration};

use dacapo_core::{
    Event, EventId, EventType, InstanceName, ServiceName, Timestamp, WallTime, access::Secret, digest::digest_of,
    hooks::Entropy as _, store::Query, system::SystemEntropy, wire::Hello,
};
use dacapo_service::{Client, Method, driver::BusConnect};
use serde_json::Value;
use tokio::{runtime::Runtime, time};

use crate::{
    Error, Settings,
    kafka::Topic,
    status::{self, Direction, Part, Status},
    watch,
};

/// How often a waiting operation checks whether the bridge was asked to stop.
pub(crate) const TICK: Duration = Duration::from_millis(100);

/// The pause between two attempts to reach a side that is down.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// A bus that takes longer for a response makes the bridge unhealthy.
const SLOW_BUS_LIMIT: Duration = Duration::from_secs(3);

/// The bus of a bridge.
#[non_exhaustive]
pub struct Bus {
    pub(crate) name: String,
    pub(crate) client: Client,
    pub(crate) connectors: Vec<BusConnect>,
    token: Option<Secret>,
}

impl Bus {
    /// `name` distinguishes this bus's records from those of other buses.
    pub fn new(name: String, client: Client, connectors: Vec<BusConnect>, token: Option<Secret>) -> Self {
        Self { name, client, connectors, token }
    }

    /// The first frame of a new incarnation.
    pub(crate) fn hello(&self, service: ServiceName, instance: InstanceName, types: Vec<EventType>) -> Hello {
        let (incarnation, bearer) = (SystemEntropy::new().next_u64(), self.token.clone());
        Hello { bearer, ..Hello::new(service, instance, incarnation, types, 0) }
    }
}

/// A bus and a topic that have both responded.
pub struct Bridge {
    pub(crate) bus: Bus,
    pub(crate) topic: Arc<Topic>,
    pub(crate) settings: Arc<Settings>,
    pub(crate) status: Arc<Status>,
    pub(crate) runtime: Runtime,
    is_interrupted: Box<dyn Fn() -> bool>,
}

impl Bridge {
    /// Fails within seconds if an address, the topic, a password or the token is wrong.
    pub fn open(
        bus: Bus,
        settings: Settings,
        topic: &str,
        is_interrupted: impl Fn() -> bool + 'static,
    ) -> Result<Self, Error> {
        settings.check()?;
        let settings = Arc::new(settings);
        let bridge = Self {
            bus,
            topic: Arc::new(Topic::open(&settings, topic)?),
            settings,
            status: Arc::default(),
            runtime: runtime()?,
            is_interrupted: Box::new(is_interrupted),
        };
        bridge.check_bus()?;
        Ok(bridge)
    }

    /// Begins to watch the topic, and to serve health and metrics.
    pub(crate) fn monitor(&self, direction: Direction, http: Option<SocketAddr>) -> Result<(), Error> {
        watch::start(&self.status, &self.topic, direction);
        http.map_or(Ok(()), |address| status::serve(&self.status, address, direction, &self.topic.name))
    }

    /// The default name of the service that sends to the topic. Dots are replaced, since names with a dot belong to couriers.
    pub(crate) fn service(&self) -> ServiceName {
        let name = format!("kafka-{}", self.topic.name.replace('.', "_"));
        // A name that is too long is cut, and gets a hash to keep it unique.
        ServiceName::new(name.as_str())
            .unwrap_or_else(|_| ServiceName::of(format!("{name:.47}-{:016x}", digest_of(0, &name))))
    }

    /// The consumer group. Each bus needs its own, to get all records.
    pub(crate) fn group(&self) -> String {
        self.settings.group().map_or_else(|| format!("dacapo-{}-{}", self.bus.name, self.topic.name), str::to_owned)
    }

    /// Checks that the bus responds, and lets the token read.
    pub(crate) fn check_bus(&self) -> Result<(), Error> {
        self.find_event(&EventId::of("$none")).map(drop)
    }

    /// Refuses a bus before 0.8.0, which may withhold system events from a permanent copy. No response names the release, but
    /// only later ones list the `prefixes` of personal fields.
    pub(crate) fn check_release(&self) -> Result<(), Error> {
        let rules: Value = self.wait_for(self.bus.client.call(Method::Get, &["v1", "personal"], &Value::Null))??;
        if rules.get("prefixes").is_none() {
            let why = "the bus is older than 0.8.0, and may withhold its system events";
            return Err(Error::Refused(format!("cannot make a permanent copy: {why}; upgrade the bus first")));
        }
        Ok(())
    }

    /// The time of the first event that the token may read.
    pub(crate) fn log_start(&self) -> Result<Option<WallTime>, Error> {
        Ok(self.first_event()?.map(|event| event.time))
    }

    /// The first event that the token may read. The bus searches only the beginning of the log for it.
    pub(crate) fn first_event(&self) -> Result<Option<Event>, Error> {
        Ok(self.wait_for(self.bus.client.query(&Query { limit: 1, ..Query::default() }))??.events.pop())
    }

    /// The log's event of this id.
    pub(crate) fn find_event(&self, id: &EventId) -> Result<Option<Event>, Error> {
        let query = Query { id: Some(id.clone()), limit: 1, ..Query::default() };
        Ok(self.wait_for(self.bus.client.query(&query))??.events.pop())
    }

    /// Waits for a response of the bus, unless the bridge is asked to stop meanwhile.
    pub(crate) fn wait_for<T>(&self, response: impl Future<Output = T>) -> Result<T, Error> {
        let (mut response, since) = (pin!(response), self.now());
        loop {
            if let Ok(response) = self.runtime.block_on(async { time::timeout(TICK, &mut response).await }) {
                return Ok(response);
            }
            self.check_running()?;
            if self.now().since(since) > SLOW_BUS_LIMIT {
                self.status.fail(Part::Bus, "the bus does not respond");
            }
        }
    }

    /// Waits before the next attempt.
    pub(crate) fn pause(&self) -> Result<(), Error> {
        self.runtime.block_on(async { time::sleep(RETRY_PAUSE).await });
        self.check_running()
    }

    /// Fails once the bridge was asked to stop.
    pub(crate) fn check_running(&self) -> Result<(), Error> {
        if (self.is_interrupted)() { Err(Error::Interrupted) } else { Ok(()) }
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.status.now().monotonic
    }
}

pub(crate) fn runtime() -> Result<Runtime, Error> {
    let built = tokio::runtime::Builder::new_current_thread().enable_all().build();
    built.map_err(|error| Error::Failed(format!("cannot start the bridge: {error}")))
}

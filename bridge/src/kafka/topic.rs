//! Queries a topic's metadata and offsets. Uses its own connections, since a broker responds in order and a fetch blocks.

use std::{
    collections::BTreeMap,
    fmt::Display,
    ops::Range,
    sync::{Arc, Mutex},
    time::Duration,
};

use rdkafka::{
    Offset, TopicPartitionList,
    consumer::{BaseConsumer, Consumer as _},
    error::RDKafkaErrorCode as Code,
    metadata::{Metadata, MetadataBroker},
};

use super::{Partitions, TIMEOUT, context::Context, native};
use crate::{Error, Settings, status::lock};

pub(crate) struct Topic {
    pub(crate) name: String,
    /// `CLUSTER_ID/NAME`, which is unique across clusters.
    pub(crate) address: String,
    client: BaseConsumer<Context>,
    /// The broker that last reported the topic's id.
    broker: Mutex<Option<i32>>,
    known_partitions: Mutex<Partitions>,
}

impl Topic {
    /// Fails unless the topic exists.
    pub(crate) fn open(settings: &Arc<Settings>, name: &str) -> Result<Self, Error> {
        let client = settings.config().create_with_context(Context::new(settings, ()));
        let client = client.map_err(|error| settings.unusable(&error))?;
        let mut topic = Self {
            name: name.to_owned(),
            address: String::new(),
            client,
            broker: Mutex::default(),
            known_partitions: Mutex::default(),
        };
        topic.partitions()?;
        let cluster = topic.client.client().fetch_cluster_id(TIMEOUT).unwrap_or_default();
        if cluster.is_empty() {
            tracing::warn!(
                "the brokers tell no cluster id, so {name} is taken for the same topic in all such clusters"
            );
        }
        topic.address = format!("{cluster}/{name}");
        Ok(topic)
    }

    pub(crate) fn partitions(&self) -> Result<Partitions, Error> {
        let metadata = self.metadata()?;
        self.drain_events();
        self.client.context().clear_last_error();
        let topic = metadata.topics().first().ok_or_else(|| self.error(Code::UnknownTopicOrPartition))?;
        if let Some(code) = topic.error() {
            return Err(self.error(code.into()));
        }
        let partitions = Partitions::from_metadata(&metadata);
        lock(&self.known_partitions).clone_from(&partitions);
        Ok(partitions)
    }

    /// The partitions as the brokers last reported them. The bridge's watch keeps them up to date.
    pub(crate) fn known_partitions(&self) -> Partitions {
        lock(&self.known_partitions).clone()
    }

    /// The topic's settings in Kafka, such as `retention.ms`.
    pub(crate) fn settings(&self) -> Result<BTreeMap<String, String>, Error> {
        native::topic_settings(self.client.client(), self.live_broker()?, &self.name).map_err(|code| match code {
            Code::TopicAuthorizationFailed => Error::Denied("the ACLs do not allow DescribeConfigs".to_owned()),
            _ => Error::Unavailable(code.to_string()),
        })
    }

    /// The topic's current id. A topic that is deleted and created again gets a new id.
    pub(crate) fn id(&self) -> Result<Option<String>, Error> {
        let known = lock(&self.broker).take();
        let broker = known.map_or_else(|| self.live_broker(), Ok)?;
        let id = native::topic_id(self.client.client(), broker, &self.name).map_err(|code| self.error(code))?;
        *lock(&self.broker) = Some(broker);
        Ok(id)
    }

    /// The range of offsets in each of these partitions.
    pub(crate) fn ranges(&self, partitions: &[i32]) -> Result<BTreeMap<i32, Range<i64>>, Error> {
        let (beginnings, ends) = (self.beginnings(partitions)?, self.ends(partitions)?);
        Ok(partitions.iter().map(|partition| (*partition, beginnings[partition]..ends[partition])).collect())
    }

    /// The offsets of the oldest records.
    pub(crate) fn beginnings(&self, partitions: &[i32]) -> Result<BTreeMap<i32, i64>, Error> {
        self.offsets(partitions, Offset::Beginning)
    }

    /// The offsets just after the last committed records.
    pub(crate) fn ends(&self, partitions: &[i32]) -> Result<BTreeMap<i32, i64>, Error> {
        self.offsets(partitions, Offset::End)
    }

    /// The offset just after the last record, even if that record is in an open transaction.
    pub(crate) fn uncommitted_end(&self, partition: i32) -> Result<i64, Error> {
        let settings = &self.client.context().settings;
        let client = settings
            .config()
            .set("isolation.level", "read_uncommitted")
            .create_with_context(Context::new(settings, ()));
        let client: BaseConsumer<Context> = client.map_err(|error| settings.unusable(&error))?;
        let (_, end) =
            client.fetch_watermarks(&self.name, partition, TIMEOUT).map_err(|error| self.unavailable(&error))?;
        Ok(end)
    }

    fn offsets(&self, partitions: &[i32], which: Offset) -> Result<BTreeMap<i32, i64>, Error> {
        if partitions.is_empty() {
            return Ok(BTreeMap::new());
        }
        let query = self.list(partitions.iter().map(|partition| (*partition, which)));
        let found = self.client.offsets_for_times(query, TIMEOUT).map_err(|error| self.unavailable(&error))?;
        let mut offsets = BTreeMap::new();
        for entry in found.elements() {
            entry.error().map_err(|error| self.unavailable(&error))?;
            let Offset::Offset(offset) = entry.offset() else { return Err(self.error(Code::LeaderNotAvailable)) };
            offsets.insert(entry.partition(), offset);
        }
        Ok(offsets)
    }

    pub(super) fn list(&self, offsets: impl IntoIterator<Item = (i32, Offset)>) -> TopicPartitionList {
        let mut list = TopicPartitionList::new();
        for (partition, offset) in offsets {
            list.add_partition(&self.name, partition).set_offset(offset).expect("no offset is negative");
        }
        list
    }

    fn metadata(&self) -> Result<Metadata, Error> {
        self.client.fetch_metadata(Some(&self.name), TIMEOUT).map_err(|error| self.unavailable(&error))
    }

    fn live_broker(&self) -> Result<i32, Error> {
        let metadata = self.metadata()?;
        // A broker that is only known by its address has no id yet.
        let responded = Some(metadata.orig_broker_id()).filter(|id| *id >= 0);
        responded.or(metadata.brokers().first().map(MetadataBroker::id)).ok_or_else(|| self.error(Code::AllBrokersDown))
    }

    /// Passes queued errors and log lines to the context. `poll` returns `None` both for a log line and for an empty queue.
    fn drain_events(&self) {
        while self.client.poll(Duration::ZERO).is_some() || self.client.context().take_has_logged() {}
    }

    fn error(&self, code: Code) -> Error {
        let (name, brokers) = (&self.name, self.client.context().settings.brokers());
        match code {
            Code::UnknownTopicOrPartition | Code::UnknownTopic => {
                Error::Unavailable(format!("Kafka at {brokers} has no topic {name}; check its name, or create it"))
            }
            Code::TopicAuthorizationFailed => {
                Error::Unavailable(format!("Kafka at {brokers} denies access to the topic {name}; check its ACLs"))
            }
            _ => self.unavailable(&code),
        }
    }

    fn unavailable(&self, error: &dyn Display) -> Error {
        self.drain_events();
        let brokers = self.client.context().settings.brokers();
        let Some(cause) = self.client.context().last_error() else {
            let name = &self.name;
            return Error::Unavailable(format!("Kafka at {brokers} does not respond for the topic {name}: {error}"));
        };
        let (action, check) = match cause.code {
            Code::Authentication => ("log in to", "sasl.username, sasl.password and sasl.mechanism"),
            Code::SSL => ("use TLS with", "security.protocol and ssl.ca.location"),
            _ => ("reach", "the address and security.protocol"),
        };
        Error::Unavailable(format!("cannot {action} Kafka at {brokers}: {}; check {check}", cause.text))
    }
}

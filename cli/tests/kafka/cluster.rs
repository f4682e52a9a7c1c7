//! A mock cluster in the test's process, with a producer and a consumer that share no code with the bridge.

#![expect(unsafe_code, reason = "the crate `rdkafka` wraps only some functions of the mock cluster")]

use std::{collections::BTreeMap, ffi::CString};

use dacapo_bridge::rdkafka::{
    ClientConfig, Message as _, Offset, TopicPartitionList, bindings as c,
    consumer::{BaseConsumer, CommitMode, Consumer as _},
    error::KafkaError,
    message::{Header, Headers as _, OwnedHeaders},
    mocking::MockCluster,
    producer::{BaseProducer, BaseRecord, DefaultProducerContext, Producer as _},
};
use serde_json::Value;

use crate::processes::PATIENCE;

pub(crate) const PARTITIONS: i32 = 4;

/// Stands for the id of each broker.
pub(crate) const ALL_BROKERS: i32 = -1;

pub(crate) struct Cluster(BaseProducer);

#[derive(Debug, Clone, Default)]
pub(crate) struct Record {
    pub(crate) partition: i32,
    pub(crate) key: String,
    pub(crate) value: Option<Vec<u8>>,
    pub(crate) headers: BTreeMap<String, String>,
}

impl Record {
    pub(crate) fn new(partition: i32, key: &str, value: impl Into<Vec<u8>>) -> Self {
        Self { partition, key: key.to_owned(), value: Some(value.into()), headers: BTreeMap::new() }
    }

    pub(crate) fn with(mut self, headers: &[(&str, &str)]) -> Self {
        self.headers.extend(headers.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())));
        self
    }

    pub(crate) fn text(&self) -> &str {
        str::from_utf8(self.value.as_ref().unwrap()).unwrap()
    }

    /// All records get one timestamp, so that it cannot tell them apart.
    pub(crate) fn send(&self, producer: &BaseProducer, topic: &str) {
        let mut headers = OwnedHeaders::new();
        for (key, text) in &self.headers {
            headers = headers.insert(Header { key, value: Some(text) });
        }
        let mut sent = BaseRecord::to(topic).partition(self.partition).key(&self.key).headers(headers).timestamp(1_000);
        sent.payload = self.value.as_ref();
        producer.send(sent).unwrap();
    }
}

impl Cluster {
    pub(crate) fn with(topics: &[&str]) -> Self {
        let cluster = Self(ClientConfig::new().set("test.mock.num.brokers", "2").create().unwrap());
        // SAFETY: the cluster lives as long as its client.
        unsafe { c::rd_kafka_mock_group_initial_rebalance_delay_ms(cluster.raw(), 0) };
        for topic in topics {
            cluster.mock().create_topic(topic, PARTITIONS, 2).unwrap();
        }
        cluster
    }

    pub(crate) fn mock(&self) -> MockCluster<'_, DefaultProducerContext> {
        self.0.client().mock_cluster().unwrap()
    }

    pub(crate) fn config(&self) -> ClientConfig {
        ClientConfig::new().set("bootstrap.servers", self.mock().bootstrap_servers()).clone()
    }

    pub(crate) fn write(&self, topic: &str, records: &[Record]) {
        let producer = self.config().set("max.in.flight", "1").set("batch.num.messages", "20").create().unwrap();
        for record in records {
            record.send(&producer, topic);
        }
        producer.flush(PATIENCE).unwrap();
    }

    /// All records, in the order of each partition.
    pub(crate) fn read(&self, topic: &str) -> Vec<Record> {
        let consumer = self.consumer("test");
        consumer.assign(&partitions(topic)).unwrap();
        let (mut records, mut ended) = (Vec::new(), [false; PARTITIONS as usize]);
        while ended.contains(&false) {
            match consumer.poll(PATIENCE).unwrap() {
                Err(KafkaError::PartitionEOF(partition)) => ended[partition as usize] = true,
                Err(error) => panic!("{error}"),
                Ok(message) => {
                    let text = |bytes: Option<&[u8]>| String::from_utf8(bytes.unwrap().to_vec()).unwrap();
                    records.push(Record {
                        partition: message.partition(),
                        key: text(message.key()),
                        value: message.payload().map(Vec::from),
                        headers: message
                            .headers()
                            .unwrap()
                            .iter()
                            .map(|it| (it.key.to_owned(), text(it.value)))
                            .collect(),
                    });
                }
            }
        }
        records
    }

    /// The sum of the offsets that the bridges of a bus have committed.
    pub(crate) fn committed(&self, bus: &str, topic: &str) -> i64 {
        let offsets = self.consumer(&format!("dacapo-{bus}-{topic}")).committed_offsets(partitions(topic), PATIENCE);
        offsets.unwrap().elements().iter().map(|entry| entry.offset().to_raw().unwrap().max(0)).sum()
    }

    /// The offset that the bridges of a bus have committed for partition 0, and the text beside it.
    pub(crate) fn bookmark(&self, bus: &str, topic: &str) -> (Offset, Value) {
        let consumer = self.consumer(&format!("dacapo-{bus}-{topic}"));
        let offsets = consumer.committed_offsets(partitions(topic), PATIENCE).unwrap();
        let entry = offsets.find_partition(topic, 0).unwrap();
        (entry.offset(), serde_json::from_str(entry.metadata()).unwrap())
    }

    pub(crate) fn set_bookmark(&self, bus: &str, topic: &str, offset: Offset, bookmark: &Value) {
        let mut list = TopicPartitionList::new();
        list.add_partition_offset(topic, 0, offset).unwrap();
        list.elements()[0].set_metadata(bookmark.to_string());
        self.consumer(&format!("dacapo-{bus}-{topic}")).commit(&list, CommitMode::Sync).unwrap();
    }

    pub(crate) fn make_anew(&self, topic: &str) {
        let name = CString::new(topic).unwrap();
        // SAFETY: the cluster and the name outlive the call.
        unsafe { c::rd_kafka_mock_topic_delete(self.raw(), name.as_ptr()) };
        self.mock().create_topic(topic, PARTITIONS, 2).unwrap();
    }

    pub(crate) fn delete_before(&self, topic: &str, partition: i32, offset: i64) {
        let name = CString::new(topic).unwrap();
        // SAFETY: the cluster and the name outlive the call.
        unsafe { c::rd_kafka_mock_partition_delete_records(self.raw(), name.as_ptr(), partition, offset) };
    }

    fn consumer(&self, group: &str) -> BaseConsumer {
        let mut config = self.config();
        config.set("group.id", group).set("enable.auto.commit", "false");
        config.set("enable.partition.eof", "true").set("fetch.wait.max.ms", "10").create().unwrap()
    }

    fn raw(&self) -> *mut c::rd_kafka_mock_cluster_t {
        // SAFETY: the client is alive.
        unsafe { c::rd_kafka_handle_mock_cluster(self.0.client().native_ptr()) }
    }
}

fn partitions(topic: &str) -> TopicPartitionList {
    let mut list = TopicPartitionList::new();
    list.add_partition_range(topic, 0, PARTITIONS - 1);
    list.set_all_offsets(Offset::Beginning).unwrap();
    list
}

//! One partition without a leader does not stop the others.

use dacapo_bridge::rdkafka::types::RDKafkaApiKey as Api;
use serde_json::{Value, json};

use crate::{
    cluster::{Cluster, Record},
    inbound::cloud_event,
    ledger::Ledger,
    processes::{Bus, until},
};

/// Keys of the partitions 0 and 2.
const STUCK: &str = "21";
const FREE: &str = "foobar";

/// Later versions of these responses name a partition's new leader, and the mock cluster crashes if there is none.
fn cluster_with(topics: &[&str]) -> Cluster {
    let cluster = Cluster::with(topics);
    cluster.mock().apiversion(Api::Produce, Some(0), Some(9)).unwrap();
    cluster.mock().apiversion(Api::Fetch, Some(0), Some(11)).unwrap();
    cluster
}

#[test]
fn in_reads_the_other_partitions_and_that_one_when_its_leader_is_back() {
    let cluster = cluster_with(&["payments", "refused"]);
    let bus = Bus::new("shop", &cluster);
    let bad = cloud_event(Record::new(1, STUCK, "0"), "till", "");
    cluster.write("payments", &[Record::new(0, "a", "2"), bad, Record::new(1, "b", "1")]);
    for topic in ["payments", "refused"] {
        cluster.mock().partition_leader(topic, 0, None).unwrap();
    }
    let bridge = bus.bridge("in payments --dead-letters refused");
    until(|| bus.events().len() == 1 && bridge.get("/health_check").1.contains("0 of payments has no leader"));
    assert!(Bus::new("new", &cluster).bridge("fill payments").ends_with(70).contains("has no leader"));
    cluster.mock().partition_leader("payments", 0, Some(1)).unwrap();
    until(|| cluster.committed("shop", "payments") == 3 && bridge.health() == 200);
    assert_eq!(bus.events().iter().map(|event| event["data"].clone()).collect::<Value>(), json!([1, 2]));
}

#[test]
fn out_sends_to_the_other_partitions_although_more_events_wait_than_it_has_credit() {
    let (cluster, mut ledger) = (cluster_with(&["orders"]), Ledger::default());
    let mut bus = Bus::new("shop", &cluster);
    bus.flags = "--set credit_max=2 --set failures_max=1";
    bus.restart();
    bus.configure("message.timeout.ms=0");
    let mut publish = |key: &str| {
        bus.publish((0..5).map(|_| json!({ "type": "Ordered", "key": key, "data": ledger.next(key) })));
    };
    let running = bus.bridge("out orders --all");
    until(|| bus.server().metric("service_instances_ready") == Some(1));
    cluster.mock().partition_leader("orders", 0, None).unwrap();
    publish(STUCK);
    publish(FREE);
    until(|| running.metric("bridge_records_total") >= Some(5) && running.health() == 503);
    running.stop();

    let started = bus.bridge("out orders --all");
    publish(FREE);
    until(|| started.metric("bridge_records_total") >= Some(5));
    cluster.mock().partition_leader("orders", 0, Some(1)).unwrap();
    bus.settle();
    until(|| started.health() == 200);
    ledger.audit(cluster.read("orders").iter().map(|record| (record.key.clone(), record.text().parse().unwrap())));
}

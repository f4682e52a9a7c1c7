//! `dacapo bridge out`

use std::time::Duration;

use dacapo_bridge::rdkafka::types::{RDKafkaApiKey as Api, RDKafkaRespErr as Code};
use serde_json::{Value, json};

use crate::{
    cluster::{ALL_BROKERS, Cluster, Record},
    ledger::Ledger,
    processes::{Bus, until},
};

const OUT: &str = "out orders --types Ordered";

fn orders(ledger: &mut Ledger, count: usize) -> Vec<Value> {
    let order = |index| {
        let key = format!("k{}", index % 10);
        let number = ledger.next(&key);
        json!({ "id": format!("{key}-{number}"), "type": "Ordered", "key": key, "data": number })
    };
    (0..count).map(order).collect()
}

/// Returns the count of repeats.
fn audit(ledger: &Ledger, cluster: &Cluster) -> usize {
    ledger.audit(cluster.read("orders").iter().map(|record| {
        assert_eq!(record.headers["ce_id"], format!("{}-{}", record.key, record.text()));
        assert_eq!(record.headers["ce_keyversion"], record.text());
        (record.key.clone(), record.text().parse().unwrap())
    }))
}

#[test]
fn nothing_is_lost_or_out_of_order_over_kills_and_errors_of_the_broker() {
    let (cluster, mut ledger) = (Cluster::with(&["orders"]), Ledger::default());
    let mut bus = Bus::new("shop", &cluster);
    cluster.mock().broker_round_trip_time(1, Duration::from_millis(5)).unwrap();
    let mut bridges = vec![bus.bridge(OUT), bus.bridge(OUT)];
    let errors = [
        Code::RD_KAFKA_RESP_ERR_NOT_ENOUGH_REPLICAS,
        Code::RD_KAFKA_RESP_ERR__TRANSPORT,
        Code::RD_KAFKA_RESP_ERR_OUT_OF_ORDER_SEQUENCE_NUMBER,
        Code::RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE,
        Code::RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED,
        Code::RD_KAFKA_RESP_ERR_NOT_LEADER_FOR_PARTITION,
    ];
    for (round, error) in errors.into_iter().enumerate() {
        until(|| bus.server().metric("service_instances_ready") == Some(2) && bridges[1].health() != 0);
        cluster.mock().request_errors(Api::Produce, &[error; 3]);
        bus.publish(orders(&mut ledger, 300));
        until(|| bus.server().metric("service_backlog_events").is_some_and(|left| left < 150));
        if round % 3 == 1 {
            bus.restart();
        } else {
            bridges.remove(0);
            bridges.push(bus.bridge(OUT));
        }
    }
    bus.settle();
    cluster.mock().broker_round_trip_time(1, Duration::ZERO).unwrap();
    audit(&ledger, &cluster);
}

#[test]
fn a_failed_batch_is_sent_again_also_if_the_broker_takes_the_one_behind_it() {
    let (cluster, mut ledger) = (Cluster::with(&["orders"]), Ledger::default());
    let bus = Bus::new("shop", &cluster);
    // With small batches and late responses, a partition has several batches under way.
    bus.configure("batch.num.messages=1");
    let _bridge = bus.bridge(OUT);
    bus.publish(orders(&mut ledger, 10));
    bus.settle();
    cluster.mock().broker_round_trip_time(ALL_BROKERS, Duration::from_millis(200)).unwrap();
    cluster.mock().request_errors(Api::Produce, &[Code::RD_KAFKA_RESP_ERR_NOT_ENOUGH_REPLICAS; 2]);
    bus.publish(orders(&mut ledger, 20));
    bus.settle();
    cluster.mock().broker_round_trip_time(ALL_BROKERS, Duration::ZERO).unwrap();
    audit(&ledger, &cluster);
}

#[test]
fn a_batch_that_the_broker_calls_a_duplicate_is_no_truncation() {
    let (cluster, mut ledger) = (Cluster::with(&["orders"]), Ledger::default());
    let bus = Bus::new("shop", &cluster);
    bus.configure("linger.ms=100");
    let bridge = bus.bridge(OUT);
    bus.publish(orders(&mut ledger, 20));
    bus.settle();
    cluster.mock().request_errors(Api::Produce, &[Code::RD_KAFKA_RESP_ERR_DUPLICATE_SEQUENCE_NUMBER; 3]);
    bus.publish(orders(&mut ledger, 20));
    bus.settle();
    assert_eq!(bridge.metric("bridge_truncated_total"), Some(0));
}

#[test]
fn a_kill_between_record_and_completion_gives_a_repeat_with_the_same_id() {
    let (cluster, mut ledger) = (Cluster::with(&["orders"]), Ledger::default());
    let mut bus = Bus::new("shop", &cluster);
    bus.configure("message.timeout.ms=0");
    let bridge = bus.bridge(OUT);
    until(|| bus.server().metric("service_instances_ready") == Some(1));
    cluster.mock().broker_down(ALL_BROKERS).unwrap();
    bus.publish(orders(&mut ledger, 30));
    until(|| bus.server().metric("service_deliveries_open") == Some(30));
    bus.kill();
    cluster.mock().broker_up(ALL_BROKERS).unwrap();
    until(|| !cluster.read("orders").is_empty());
    drop(bridge);
    bus.restart();
    let _bridge = bus.bridge(OUT);
    bus.settle();
    assert!(audit(&ledger, &cluster) > 0);
}

#[test]
fn an_instance_that_wakes_after_it_was_replaced_only_repeats() {
    let (cluster, mut ledger) = (Cluster::with(&["orders"]), Ledger::default());
    let mut bus = Bus::new("shop", &cluster);
    bus.flags = "--set heartbeat_deadline=2000 --set grace=0";
    bus.restart();
    let frozen = bus.bridge(OUT);
    until(|| bus.server().metric("service_instances_ready") == Some(1));
    cluster.mock().broker_down(ALL_BROKERS).unwrap();
    bus.publish(orders(&mut ledger, 100));
    until(|| bus.server().metric("service_deliveries_open") == Some(100));
    frozen.signal("STOP");
    cluster.mock().broker_up(ALL_BROKERS).unwrap();
    let _successor = bus.bridge(OUT);
    bus.settle();
    frozen.signal("CONT");
    bus.publish(orders(&mut ledger, 100));
    until(|| bus.server().metric("service_instances_ready") == Some(2));
    bus.settle();
    audit(&ledger, &cluster);
}

#[test]
fn an_outage_of_the_brokers_completes_nothing_and_parks_nothing() {
    let (cluster, mut ledger) = (Cluster::with(&["orders"]), Ledger::default());
    let mut bus = Bus::new("shop", &cluster);
    // Without extensions, the lanes would be parked within 8 s. A stall of the machine costs one failure, however long it is.
    bus.flags = "--set delivery_deadline=1500 --set failures_max=5 --set backoff_max=100";
    bus.restart();
    let bridge = bus.bridge(OUT);
    until(|| bus.server().metric("service_instances_ready") == Some(1));
    cluster.mock().broker_down(ALL_BROKERS).unwrap();
    bus.publish(orders(&mut ledger, 100));
    until(|| bridge.metric("bridge_lag_seconds") > Some(8) && bridge.health() == 503);
    assert_eq!(bus.server().metric("service_backlog_events"), Some(100));
    assert_eq!(bus.server().metric("service_lanes_parked"), Some(0));
    cluster.mock().broker_up(ALL_BROKERS).unwrap();
    bus.settle();
    until(|| bridge.health() == 200 && bridge.metric("bridge_lag_seconds") == Some(0));
    audit(&ledger, &cluster);
}

#[test]
fn a_record_that_is_too_large_parks_only_its_key() {
    let cluster = Cluster::with(&["orders"]);
    let mut bus = Bus::new("shop", &cluster);
    bus.flags = "--set failures_max=2";
    bus.restart();
    bus.configure("message.max.bytes=2000");
    let events = [("a", json!(1)), ("a", json!("x".repeat(3_000))), ("a", json!(3)), ("b", json!(4))];
    bus.publish(events.map(|(key, data)| json!({ "type": "Ordered", "key": key, "data": data })));
    let _bridge = bus.bridge(OUT);
    until(|| bus.server().metric("service_lanes_parked") == Some(1));
    until(|| bus.server().metric("service_backlog_events") == Some(2));
    let why = bus.server().get("/v1/services/kafka-orders/lanes/a/why").1;
    assert!(why.contains("Kafka refuses version 2 of a") && why.contains("too large"), "{why}");
    let has_the_third = || cluster.read("orders").iter().any(|record| record.text() == "3");
    assert!(!has_the_third());
    bus.run("skip kafka-orders a");
    bus.settle();
    assert!(has_the_third());
}

#[test]
fn personal_values_stay_home_unless_they_are_asked_for() {
    let cluster = Cluster::with(&["public", "private"]);
    let bus = Bus::new("shop", &cluster);
    let user = |key| json!({ "type": "Joined", "key": key, "data": { "name": "Ada Quill", "plan": 2 } });
    bus.publish([user("older-than-the-declaration")]);
    bus.run("personal Joined name");
    bus.publish([user("user-2"), json!({ "type": "RequestAnswered", "key": "r", "data": { "body": "Ada Quill" } })]);
    let bridges =
        [bus.bridge("out public --types Joined,RequestAnswered"), bus.bridge("out private --types Joined --personal")];
    until(|| bridges.each_ref().map(|bridge| bridge.metric("bridge_records_total")) == [Some(3), Some(2)]);
    for record in cluster.read("public") {
        assert!(record.text().contains("(forgotten)") && record.headers.contains_key("ce_forgotten"), "{record:?}");
        assert!(!format!("{}{:?}", record.text(), record.headers).contains("Quill"), "{record:?}");
    }
    assert_eq!(
        cluster.read("private").iter().map(Record::text).collect::<Vec<_>>(),
        [r#"{"name":"Ada Quill","plan":2}"#; 2]
    );
}

#[test]
fn all_types_but_the_internal_ones_go_to_the_partitions_that_java_chooses() {
    let cluster = Cluster::with(&["orders"]);
    let bus = Bus::new("shop", &cluster);
    let murmur2 = [("21", -973_932_308_i32), ("foobar", -790_332_482), ("abc", 479_470_107)];
    bus.publish(murmur2.map(|(key, hash)| json!({ "type": "Ordered", "key": key, "data": (hash & i32::MAX) % 4 })));
    bus.publish([json!({ "type": "RequestAnswered", "key": "internal" })]);
    let bridge = bus.bridge("out orders --all");
    bus.settle();
    bridge.stop();
    let records = cluster.read("orders");
    assert!(records.len() == 3 && records.iter().all(|it| it.text() == it.partition.to_string()), "{records:?}");
}

#[test]
fn after_a_restore_the_versions_that_come_twice_are_named_also_by_a_new_process() {
    let (cluster, mut ledger) = (Cluster::with(&["orders"]), Ledger::default());
    let mut bus = Bus::new("shop", &cluster);
    let running = bus.bridge(OUT);
    bus.publish(orders(&mut ledger, 20));
    bus.settle();
    bus.back_up();
    bus.publish(orders(&mut ledger, 11));
    bus.settle();
    bus.restore();
    for bridge in [running, bus.bridge(OUT)] {
        until(|| bridge.metric("bridge_reused_versions_total") == Some(11));
        let output = bridge.stop();
        assert!(
            output.contains("without versions 3 to 4 of k0;") && output.contains("without version 3 of k9;"),
            "{output}"
        );
    }
}

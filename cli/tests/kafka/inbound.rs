//! `dacapo bridge in`

use std::time::Duration;

use dacapo_bridge::rdkafka::{
    producer::{BaseProducer, Producer as _},
    types::{RDKafkaApiKey as Api, RDKafkaRespErr as Code},
};
use serde_json::{Value, json};

use crate::{
    cluster::{ALL_BROKERS, Cluster, PARTITIONS, Record},
    ledger::Ledger,
    processes::{Bus, PATIENCE, until},
};

pub(crate) fn cloud_event(record: Record, source: &str, id: &str) -> Record {
    record.with(&[("ce_specversion", "1.0"), ("ce_type", "Paid"), ("ce_source", source), ("ce_id", id)])
}

/// Each partition has one key. Two have CloudEvents, with the same ids from different sources.
fn records(ledger: &mut Ledger, count: i32) -> Vec<Record> {
    let record = |index| {
        let (partition, key) = (index % PARTITIONS, format!("p{}", index % PARTITIONS));
        let number = ledger.next(&key).to_string();
        let record = Record::new(partition, &key, number.clone());
        if partition < 2 { record } else { cloud_event(record, &key, &number) }
    };
    (0..count).map(record).collect()
}

#[track_caller]
fn audit(ledger: &Ledger, bus: &Bus) {
    until(|| bus.server().metric("position") >= Some(ledger.total() as u64));
    let arrival = |event: &Value| (event["key"].as_str().unwrap().to_owned(), event["data"].as_u64().unwrap());
    assert_eq!(ledger.audit(bus.events().iter().map(arrival)), 0, "something is doubled");
}

#[test]
fn each_record_enters_once_and_in_order_over_kills_rebalances_and_errors_of_the_broker() {
    let (cluster, mut ledger) = (Cluster::with(&["payments"]), Ledger::default());
    let mut bus = Bus::new("shop", &cluster);
    cluster.mock().broker_round_trip_time(1, Duration::from_millis(5)).unwrap();
    // The first instance commits nothing before it is killed, so that its records are certainly read again.
    bus.configure("auto.commit.interval.ms=600000");
    let mut bridges = vec![bus.bridge("in payments")];
    until(|| bridges[0].health() == 200);
    bus.configure("auto.commit.interval.ms=1000");
    let errors = [
        (Api::OffsetCommit, Code::RD_KAFKA_RESP_ERR_REBALANCE_IN_PROGRESS),
        (Api::Fetch, Code::RD_KAFKA_RESP_ERR_NOT_LEADER_FOR_PARTITION),
        (Api::Fetch, Code::RD_KAFKA_RESP_ERR__TRANSPORT),
        (Api::OffsetFetch, Code::RD_KAFKA_RESP_ERR_NOT_COORDINATOR),
    ];
    for (round, (api, error)) in errors.into_iter().enumerate() {
        let before = ledger.total() as u64;
        cluster.mock().request_errors(api, &[error; 2]);
        cluster.write("payments", &records(&mut ledger, 600));
        until(|| bus.server().metric("position") > Some(before));
        match round {
            1 => {
                until(|| bridges[0].metric("bridge_duplicates_total") > Some(0));
                bus.restart();
            }
            2 => bridges.push(bus.bridge("in payments")),
            _ => bridges[0] = bus.bridge("in payments"),
        }
    }
    until(|| bridges.iter().all(|bridge| bridge.metric("bridge_partitions") == Some(2)));
    cluster.write("payments", &records(&mut ledger, 40));
    until(|| cluster.committed("shop", "payments") == ledger.total() as i64);
    audit(&ledger, &bus);
}

#[test]
fn an_outage_of_either_side_shows_and_passes_and_nothing_is_committed_without_a_receipt() {
    let (cluster, mut ledger) = (Cluster::with(&["payments"]), Ledger::default());
    let mut bus = Bus::new("shop", &cluster);
    bus.configure("partition.assignment.strategy=cooperative-sticky");
    let bridge = bus.bridge("in payments");
    until(|| bridge.metric("bridge_partitions") == Some(4));
    bus.kill();
    cluster.write("payments", &records(&mut ledger, 40));
    until(|| bridge.health() == 503 && bridge.metric("bridge_lag_records") == Some(40));
    assert_eq!(cluster.committed("shop", "payments"), 0);
    cluster.mock().broker_down(ALL_BROKERS).unwrap();
    bus.restart();
    until(|| bridge.get("/health_check").1.contains("Kafka at"));
    cluster.mock().broker_up(ALL_BROKERS).unwrap();
    until(|| bridge.health() == 200 && bridge.metric("bridge_lag_records") == Some(0));
    audit(&ledger, &bus);
}

#[test]
fn a_topic_that_was_made_anew_is_read_from_its_beginning() {
    let (cluster, mut ledger) = (Cluster::with(&["payments"]), Ledger::default());
    let bus = Bus::new("shop", &cluster);
    let bridge = bus.bridge("in payments");
    cluster.write("payments", &records(&mut ledger, 8));
    until(|| cluster.committed("shop", "payments") == 8);
    // When the bridge looks again, the new topic has grown beyond the old offsets.
    bridge.signal("STOP");
    cluster.make_anew("payments");
    cluster.write("payments", &records(&mut ledger, 20));
    bridge.signal("CONT");
    audit(&ledger, &bus);
}

#[test]
fn what_a_restore_took_out_of_the_log_is_read_again() {
    let (cluster, mut ledger) = (Cluster::with(&["payments"]), Ledger::default());
    let mut bus = Bus::new("shop", &cluster);
    let _bridge = bus.bridge("in payments");
    cluster.write("payments", &records(&mut ledger, 8));
    audit(&ledger, &bus);
    bus.back_up();
    cluster.write("payments", &records(&mut ledger, 8));
    until(|| cluster.committed("shop", "payments") == 16);
    bus.kill();
    cluster.write("payments", &records(&mut ledger, 8));
    bus.restore();
    audit(&ledger, &bus);
}

#[test]
fn records_that_retention_has_deleted_are_named() {
    let cluster = Cluster::with(&["payments"]);
    let bus = Bus::new("shop", &cluster);
    let bridge = bus.bridge("in payments");
    cluster.write("payments", &[Record::new(0, "k", "0")]);
    until(|| cluster.committed("shop", "payments") == 1);
    bridge.stop();
    for value in ["1", "2", "3"] {
        cluster.write("payments", &[Record::new(0, "k", value)]);
    }
    cluster.delete_before("payments", 0, 3);
    let bridge = bus.bridge("in payments");
    until(|| bus.events().len() == 2);
    assert_eq!(bridge.metric("bridge_missed_total"), Some(2));
    assert!(bridge.stop().contains("deleted the offsets 1 to 2 of partition 0 of payments"));
}

/// The mock cluster shows aborted records to every consumer, so `tools/kafka/check` has that case.
#[test]
fn the_marker_of_a_transaction_is_no_event_and_no_lag() {
    let cluster = Cluster::with(&["payments"]);
    let bus = Bus::new("shop", &cluster);
    let producer: BaseProducer = cluster.config().set("transactional.id", "till").create().unwrap();
    producer.init_transactions(PATIENCE).unwrap();
    for value in ["1", "2"] {
        producer.begin_transaction().unwrap();
        Record::new(0, "k", value).send(&producer, "payments");
        producer.commit_transaction(PATIENCE).unwrap();
    }
    let _bridge = bus.bridge("in payments");
    until(|| cluster.committed("shop", "payments") == 4);
    assert_eq!(bus.events().len(), 2);
}

#[test]
fn a_refused_record_stops_its_partition_or_goes_to_the_dead_letters() {
    let cluster = Cluster::with(&["payments", "refused"]);
    let bus = Bus::new("shop", &cluster);
    let bad = cloud_event(Record::new(0, "k", "2"), "till", "");
    cluster.write("payments", &[Record::new(0, "k", "1"), bad, Record::new(0, "k", "3")]);
    let bridge = bus.bridge("in payments");
    until(|| bridge.metric("bridge_partitions_stopped") == Some(1));
    cluster.write("payments", &[Record::new(1, "other", "4")]);
    until(|| cluster.committed("shop", "payments") == 2);
    let (status, health) = bridge.get("/health_check");
    assert!(
        status == 503 && health.contains("offset 1 of partition 0") && health.contains("id is missing"),
        "{health}"
    );
    bridge.stop();

    let _bridge = bus.bridge("in payments --dead-letters refused");
    until(|| cluster.committed("shop", "payments") == 4);
    assert_eq!(bus.events().iter().map(|event| event["data"].clone()).collect::<Value>(), json!([1, 4, 3]));
    let letter = &cluster.read("refused")[0];
    assert_eq!(
        [letter.text(), &letter.headers["dacapo_record"], &letter.headers["ce_source"]],
        ["2", "payments/0/1", "till"]
    );
    assert!(letter.headers["dacapo_reason"].contains("id is missing"));
}

#[test]
fn bytes_tombstones_and_headers_pass_through_the_log() {
    let cluster = Cluster::with(&["payments", "onward"]);
    let bus = Bus::new("shop", &cluster);
    let avro = Record::new(0, "k", b"\0\0\0\0\x01\xc8\x01").with(&[("Schema-Name", "pay")]);
    let tombstone = Record { value: None, ..Record::new(0, "k", "") };
    let plain = [avro, tombstone, Record::new(0, "k", ""), Record::new(0, "k", r#"{"a": 1.10}"#)];
    let mut written = plain.to_vec();
    written.extend(plain.into_iter().zip(["1", "2", "3", "4"]).map(|(record, id)| cloud_event(record, "till", id)));
    cluster.write("payments", &written);
    let bridges = [bus.bridge("in payments"), bus.bridge("out onward --all")];
    until(|| bridges[1].metric("bridge_records_total") == Some(8));
    let read = cluster.read("onward");
    assert!(read.iter().map(|it| &it.value).eq(written.iter().map(|it| &it.value)), "{read:?}");
    assert_eq!(bus.events()[0]["attributes"]["kafkaheaders"], r#"[["Schema-Name","pay"]]"#);
}

#[test]
fn two_buses_on_one_topic_get_each_others_events_and_none_returns() {
    let cluster = Cluster::with(&["shared"]);
    let buses = [Bus::new("east", &cluster), Bus::new("west", &cluster)];
    for (bus, key) in buses.iter().zip(["e", "w"]) {
        bus.run("personal Joined name");
        bus.publish([
            json!({ "id": key, "type": "Joined", "key": key, "data": { "name": "Ada" } }),
            json!({ "type": "Greeted", "key": key, "causation": key }),
        ]);
    }
    let bridges = buses.each_ref().map(|bus| [bus.bridge("out shared --all"), bus.bridge("in shared")]);
    until(|| bridges.iter().flatten().all(|bridge| bridge.metric("bridge_skipped_total") >= Some(2)));
    assert!(cluster.read("shared").iter().all(|record| ["east", "west"].contains(&&*record.headers["ce_dacapovia"])));
    for (bus, other) in buses.iter().zip(["w", "e"]) {
        let events = bus.events();
        assert!(events.len() == 4 && events[3]["causation"] == other && events[3]["version"] == 2, "{events:?}");
    }
}

#[test]
fn derived_records_enter_and_a_mirrored_one_does_not() {
    let cluster = Cluster::with(&["orders", "verdicts"]);
    let bus = Bus::new("shop", &cluster);
    bus.publish([json!({ "type": "Placed", "key": "k", "data": 1 })]);
    let _bridges = [bus.bridge("out orders --types Placed"), bus.bridge("in verdicts")];
    bus.settle();
    let sent = cluster.read("orders").remove(0);
    let mapped = Record { value: Some("2".into()), ..sent.clone() };
    cluster.write("verdicts", &[sent, cloud_event(mapped.clone(), "/fraud", "1"), mapped]);
    until(|| cluster.committed("shop", "verdicts") == 3);
    let types: Value = bus.events().iter().map(|event| event["type"].clone()).collect();
    assert_eq!(types, json!(["Placed", "Paid", "verdicts"]));
}

//! What retention, a truncated partition or a lost disk takes is counted and told.

use serde_json::{Value, json};

use crate::{
    cluster::{Cluster, Record},
    inbound::cloud_event,
    processes::{Bus, until},
};

/// Writes to partition 0. Each record is a batch, so that it can be deleted alone.
fn write(cluster: &Cluster, topic: &str, numbers: impl IntoIterator<Item = u32>) {
    for number in numbers {
        let number = number.to_string();
        cluster.write(topic, &[cloud_event(Record::new(0, "k", number.as_str()), "till", &number)]);
    }
}

fn numbers(bus: &Bus) -> Value {
    bus.events().iter().map(|event| event["data"].clone()).collect()
}

#[test]
fn a_replay_into_a_new_log_is_refused_or_announced() {
    let cluster = Cluster::with(&["payments"]);
    let [former, new] = [(); 2].map(|()| Bus::new("shop", &cluster));
    new.publish([json!({ "type": "Opened", "key": "k", "data": "older than all records" })]);
    write(&cluster, "payments", 0..2);
    let bridge = former.bridge("in payments");
    until(|| cluster.committed("shop", "payments") == 2);
    bridge.stop();

    let before = cluster.bookmark("shop", "payments");
    assert!(new.bridge("in payments").ends_with(2).contains("is not replayed into a new log"));
    assert_eq!((new.events().len(), cluster.bookmark("shop", "payments")), (1, before));
    let bridge = new.bridge("in payments --replay-into-new-log");
    until(|| new.events().len() == 3);
    assert!(bridge.stop().contains("about to replay the topic payments into a new log"));
}

#[test]
fn after_a_restore_only_what_neither_the_backup_nor_the_topic_has_is_missed() {
    let cluster = Cluster::with(&["payments"]);
    let mut bus = Bus::new("shop", &cluster);
    let bridge = bus.bridge("in payments");
    write(&cluster, "payments", 0..2);
    until(|| bus.events().len() == 2);
    bus.back_up();
    write(&cluster, "payments", 2..6);
    until(|| cluster.committed("shop", "payments") == 6);
    cluster.delete_before("payments", 0, 5);
    bus.restore();
    until(|| numbers(&bus) == json!([0, 1, 5]));
    assert_eq!(bridge.metric("bridge_missed_total"), Some(3));
    assert!(bridge.stop().contains("deleted the offsets 2 to 4 of partition 0 of payments"));
}

/// The mock cluster cannot truncate. So other topics get the beginning of a partition, and the group's offset.
#[test]
fn a_truncated_partition_is_read_again_also_if_it_has_grown_beyond_the_offset() {
    let cluster = Cluster::with(&["payments", "whole", "shorter", "regrown"]);
    let bus = Bus::new("shop", &cluster);
    write(&cluster, "payments", 0..4);
    let _bridge = bus.bridge("in payments");
    until(|| cluster.committed("shop", "payments") == 4);
    let (offset, mut bookmark) = cluster.bookmark("shop", "payments");
    bookmark["topic_id"] = Value::Null;
    for (topic, written, lost) in
        [("whole", vec![0, 1, 2, 3, 4], 0), ("shorter", vec![0, 5], 2), ("regrown", vec![0, 1, 6, 7, 8], 1)]
    {
        let last = written[written.len() - 1];
        write(&cluster, topic, written);
        cluster.set_bookmark("shop", topic, offset, &bookmark);
        let bridge = bus.bridge(&format!("in {topic}"));
        until(|| bus.events().iter().any(|event| event["data"] == last));
        assert_eq!(numbers(&bus), (0..=last).collect::<Value>());
        assert_eq!(bridge.metric("bridge_truncated_total"), Some(lost), "{topic}");
        assert_eq!(bridge.stop().contains("was truncated"), lost > 0);
    }
}

/// The mock cluster has no settings, so `tools/kafka/check` has those.
#[test]
fn a_copy_reports_what_it_loses_at_either_end() {
    let cluster = Cluster::with(&["copy"]);
    let [former, new] = [(); 2].map(|()| Bus::new("shop", &cluster));
    former.configure("client.id=shop # ours");
    former.publish((0..3).map(|number| json!({ "type": "Noted", "key": "21", "data": number })));
    let bridge = former.bridge("out copy --all --personal");
    former.settle();
    cluster.delete_before("copy", 0, 2);
    until(|| bridge.metric("bridge_missed_total") == Some(2));
    assert!(new.bridge("fill copy").ends_with(70).contains("Kafka has deleted 2 of its offsets"));
    cluster.make_anew("copy");
    until(|| bridge.output().contains("partition 0 of copy was truncated"));
    until(|| bridge.metric("bridge_truncated_total") >= Some(3));
    let output = bridge.stop();
    for part in ["cannot tell whether the topic copy keeps all", "the offsets 0 to 1 of partition 0", "put a comment"] {
        assert_eq!(output.matches(part).count(), 1, "{output}");
    }
}

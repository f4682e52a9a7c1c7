//! The records that a released bridge wrote. `suite/released/make` has kept them.

use dacapo_bridge::rdkafka::Offset;
use serde_json::{Value, json};

use crate::{
    cluster::{Cluster, Record},
    processes::{Bus, until},
};

/// Of 0.4.0, and of 0.5.0, which seals its records.
const RELEASES: [&str; 2] =
    [include_str!("../suite/released/c302c72f/kafka.json"), include_str!("../suite/released/38c33229/kafka.json")];

fn kept(release: &str, list: &str) -> Vec<Value> {
    let all: Value = serde_json::from_str(release).unwrap();
    all[list].as_array().unwrap().clone()
}

fn records(release: &str, topic: &str) -> Vec<Record> {
    let record = |kept: &Value| Record {
        partition: kept["partition"].as_i64().unwrap() as i32,
        key: kept["key"].as_str().unwrap().to_owned(),
        value: kept["value"].as_str().map(Vec::from),
        headers: serde_json::from_value(kept["headers"].clone()).unwrap(),
    };
    kept(release, topic).iter().map(record).collect()
}

#[test]
fn the_copy_of_a_release_fills_a_bus() {
    for release in RELEASES {
        let cluster = Cluster::with(&["copy"]);
        cluster.write("copy", &records(release, "copy"));
        let bus = Bus::new("shop", &cluster);
        bus.bridge("fill copy").ends_with(0);
        let fields = ["id", "type", "key", "version", "correlation", "causation", "source", "data"];
        let history =
            |log: Vec<Value>| log.iter().map(|event| fields.map(|field| event[field].clone())).collect::<Vec<_>>();
        assert_eq!(history(bus.events()), history(kept(release, "log")));
    }
}

#[test]
fn the_same_events_become_the_records_that_a_release_wrote() {
    for release in RELEASES {
        let cluster = Cluster::with(&["notes"]);
        let bus = Bus::new("shop", &cluster);
        let _bridge = bus.bridge("out notes --types Noted");
        bus.settle();
        bus.publish(kept(release, "published"));
        bus.settle();
        let (written, released) = (cluster.read("notes"), records(release, "notes"));
        assert_eq!((written.len(), released.len()), (3, 3));
        for then in released {
            let now = written.iter().find(|record| record.headers["ce_id"] == then.headers["ce_id"]).unwrap();
            assert_eq!((now.partition, &now.key, &now.value), (then.partition, &then.key, &then.value));
            for (name, value) in &then.headers {
                let is_of_this_log = ["time", "sequence", "position"].iter().any(|end| name.ends_with(end));
                assert!(now.headers.get(name).is_some_and(|own| own == value || is_of_this_log), "{name}: {now:?}");
            }
        }
    }
}

#[test]
fn the_records_of_a_release_are_ours_and_one_derived_from_them_is_not() {
    for release in RELEASES {
        let cluster = Cluster::with(&["notes"]);
        let mut written = records(release, "notes");
        written.push(written[0].clone().with(&[("ce_id", "verdict")]));
        cluster.write("notes", &written);
        let bus = Bus::new("shop", &cluster);
        let _bridge = bus.bridge("in notes");
        until(|| cluster.committed("shop", "notes") == 4);
        assert_eq!(bus.events().iter().map(|event| event["id"].clone()).collect::<Value>(), json!(["verdict"]));
    }
}

#[test]
fn the_bookmark_of_a_release_detects_a_new_log() {
    let cluster = Cluster::with(&["notes"]);
    let bookmark = json!({ "topic_id": null, "first": 0, "receipt": { "position": 1, "time": 5 } });
    cluster.set_bookmark("shop", "notes", Offset::Offset(0), &bookmark);
    let bus = Bus::new("shop", &cluster);
    bus.publish(kept(RELEASES[0], "published"));
    assert!(bus.bridge("in notes --refuse-new-log").ends_with(2).contains("is not replayed into a new log"));
}

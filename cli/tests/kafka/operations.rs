//! Errors at the start, tokens and metrics.

use std::collections::BTreeSet;

use dacapo_bridge::rdkafka::types::{RDKafkaApiKey as Api, RDKafkaRespErr as Code};
use dacapo_testkit::free_port;

use crate::{
    cluster::{Cluster, Record},
    processes::{Bus, until},
};

#[test]
fn a_wrong_address_topic_right_or_login_is_named() {
    let cluster = Cluster::with(&["orders"]);
    let [bus, with_login] = [(); 2].map(|()| Bus::new("shop", &cluster));
    with_login.configure(
        "security.protocol=sasl_plaintext\nsasl.mechanism=PLAIN\nsasl.username=ann\nsasl.password=hunter2\ndebug=all",
    );
    cluster.mock().request_errors(Api::JoinGroup, &[Code::RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED]);
    let nowhere = format!("127.0.0.1:{}", free_port());
    for (bridge, cause) in [
        (bus.bridge(&format!("out orders --all --brokers {nowhere}")), format!("cannot reach Kafka at {nowhere}")),
        (bus.bridge(&format!("in orders --bus http://{nowhere}")), format!("cannot reach {nowhere}")),
        (bus.bridge("out odrers --all"), "has no topic odrers".to_owned()),
        (bus.bridge("in orders --dead-letters none"), "has no topic none".to_owned()),
        (bus.bridge("in orders"), "in the group dacapo-shop-orders".to_owned()),
        (with_login.bridge("in orders"), "cannot log in to Kafka".to_owned()),
    ] {
        let output = bridge.ends_with(70);
        assert!(output.contains(&cause) && !output.contains("hunter2"), "{output}");
    }
}

#[test]
fn each_direction_works_with_only_its_rights_and_has_the_metrics_of_manual_and_alerts() {
    let cluster = Cluster::with(&["payments", "orders"]);
    let mut bus = Bus::new("shop", &cluster);
    bus.kill();
    bus.run("token new ops --administer --db bus.db");
    bus.run("token new in --publish payments@* --read-types payments --db bus.db --output in.token");
    bus.run("token new out --service kafka-orders --read-types payments --db bus.db --output out.token");
    bus.flags = "--auth";
    bus.restart();
    cluster.write("payments", &[Record::new(0, "k", "1")]);
    let bridges = ["in payments --token-file in.token", "out orders --types payments --token-file out.token"]
        .map(|it| bus.bridge(it));
    assert!(bus.bridge("in payments").ends_with(77).contains("requires a token"));
    assert!(bus.bridge("out orders --all --token-file out.token").ends_with(77).contains("does not allow"));
    cluster.write("payments", &[Record::new(0, "k", "2")]);
    until(|| bridges.iter().all(|bridge| bridge.metric("bridge_records_total") >= Some(2) && bridge.health() == 200));
    bus.configure("group.id=mistaken");
    let mistaken = bus.bridge("in payments --dead-letters orders --token-file out.token");
    until(|| mistaken.get("/health_check").1.contains("with a token that allows it"));

    let served = metrics_in(&bridges.map(|bridge| bridge.get("/metrics").1).concat());
    let in_file = |path| metrics_in(&std::fs::read_to_string(path).unwrap());
    assert_eq!(in_file("../docs/guides/kafka.md"), served);
    assert!(in_file("../ops/bridge/alerts.yaml").is_subset(&served));
}

fn metrics_in(text: &str) -> BTreeSet<String> {
    let words = text.split(|letter: char| !letter.is_ascii_lowercase() && letter != '_');
    words.filter(|word| word.starts_with("dacapo_bridge_")).map(str::to_owned).collect()
}

//! What standbys answer, and what buses do when the database is not safe.

use std::{net::TcpStream, path::Path};

use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::{self, Message};

use super::buses::Bus;
use crate::support::{
    code, free_port,
    http::Answer,
    postgres::{Replicates, Server, until, url},
    run, stderr, stdout,
    traffic::PATIENCE,
};

/// So long that a busy machine does not move the lead.
const STEADY: &[&str] = &["--lease-ms", "4000", "--set", "heartbeat_deadline=60000"];

fn paid(id: &str) -> Value {
    json!({ "id": id, "type": "Paid", "key": "acc-1", "source": "till", "data": 1 })
}

fn publish(bus: &Bus, id: &str) -> Answer {
    bus.ask("POST /v1/events", &[], &json!({ "events": [paid(id)] }).to_string())
}

fn accept(bus: &Bus, id: &str) {
    until("it is accepted", || publish(bus, id).status < 300);
}

fn ids(page: &Value) -> Vec<&str> {
    let events = page["events"].as_array().unwrap_or_else(|| panic!("{page}"));
    events.iter().filter_map(|event| event["id"].as_str()).collect()
}

fn leader_and_standby(store: &str, more: &[&str]) -> (Bus, Bus) {
    let leader = Bus::start(store, &[STEADY, more].concat());
    until("the first bus leads", || leader.leads());
    (leader, Bus::start(store, &[STEADY, more].concat()))
}

#[test]
fn a_standby_answers_reads_and_redirects_writers() {
    let Some(server) = Server::start() else { return };
    let (leader, standby) = leader_and_standby(&server.url(), &[]);
    assert!(!standby.leads());
    let ready = standby.get("/readyz?role=any").json();
    assert_eq!((&ready["role"], &ready["leader"]), (&json!("standby"), &json!(leader.url())));
    let redirect = publish(&standby, "a");
    assert_eq!(redirect.status, 307);
    assert!(redirect.head.contains(&format!("location: {}/v1/events", leader.url())), "{redirect:?}");

    accept(&leader, "a");
    assert_eq!(ids(&standby.ask("GET /v1/keys/acc-1", &["dacapo-min-position: 1"], "").json()), ["a"]);
    accept(&leader, "b");
    assert_eq!(standby.get("/v1/events/2").status, 200, "it waits for what the leader has told");
    assert_eq!(standby.get("/v1/events/3").status, 404);

    let stream = TcpStream::connect(("127.0.0.1", standby.port)).expect("listens");
    stream.set_read_timeout(Some(PATIENCE)).expect("is a socket");
    let (mut socket, _) = tungstenite::client("ws://localhost/v1/bus?role=any", stream).expect("is not redirected");
    let mut exchange = |frame: Value, awaited: &str| {
        socket.send(Message::text(frame.to_string())).expect("is sent");
        while !socket.read().expect(awaited).to_string().contains(awaited) {}
    };
    let rebuild = json!({ "kind": "rebuild", "request": 1, "after": 0, "types": [], "follow": true, "credit": 9 });
    exchange(rebuild, r#""id":"b""#);
    accept(&leader, "c");
    exchange(json!({ "kind": "ping", "nonce": 1 }), r#""id":"c""#);
    exchange(json!({ "kind": "publish", "request": 2, "events": [paid("d")] }), "this bus stands by");
    assert_eq!(ids(&leader.get("/v1/events").json()), ["a", "b", "c"]);

    let (other, _) = leader_and_standby(&format!("{}?log=other", server.url()), &[]);
    assert!(ids(&other.get("/v1/events").json()).is_empty() && leader.leads(), "each log has its leader");
}

#[test]
fn a_token_that_the_leader_revokes_ends_at_the_standby() {
    let Some(server) = Server::start() else { return };
    let store = server.url();
    let refused = run(Path::new("."), &["serve", "--store", &store, "--auth", "--listen", "127.0.0.1:0"]);
    assert!(stderr(&refused).contains("may administer"), "{refused:?}");
    let [ops, guest] = [["ops", "--administer"], ["guest", "--read"]].map(|[name, right]| {
        let made = run(Path::new("."), &["token", "new", name, right, "--store", &store]);
        format!("authorization: Bearer {}", stdout(&made).trim())
    });
    let (leader, standby) = leader_and_standby(&store, &["--auth"]);
    assert_eq!(standby.get("/v1/events").status, 401);
    assert_eq!(standby.ask("GET /v1/events", &[&guest], "").status, 200);
    assert!(leader.ask("DELETE /v1/tokens/guest", &[&ops], "").status < 300);
    assert_eq!(standby.ask("GET /v1/events", &[&guest], "").status, 401, "from the moment of that answer");
}

#[test]
fn a_commit_that_no_replica_has_is_neither_acknowledged_nor_shown() {
    let Some(primary) = Server::start() else { return };
    let mut replica = primary.replica(free_port(), Replicates::Synchronously);
    let (leader, standby) = leader_and_standby(&primary.url(), &[]);
    accept(&leader, "a");
    until("the standby has seen the replica", || standby.get("/metrics").body.contains("dacapo_replica_lag_bytes"));
    let metrics = standby.get("/metrics").body;
    let manual = include_str!("../../../../docs/reference/metrics.md");
    let (_, of_clusters) = manual.split_once("## Metrics of a cluster").expect("has that section");
    for name in of_clusters
        .lines()
        .take_while(|line| !line.starts_with("## "))
        .filter_map(|line| line.strip_prefix("| `dacapo_")?.split('`').next())
    {
        assert!(metrics.contains(&format!("# TYPE dacapo_{name} gauge")), "{name}");
    }
    // Just after a beat, so that the commit is what waits.
    assert_eq!(standby.get("/v1/events/1").status, 200);
    replica.kill();
    std::thread::scope(|scope| {
        let publishing = scope.spawn(|| publish(&leader, "b"));
        primary.wait_for("SELECT bool_or(pg_cancel_backend(pid)) FROM pg_stat_activity WHERE wait_event = 'SyncRep'");
        assert_eq!(publishing.join().expect("is answered").status, 503);
    });
    assert_eq!(ids(&standby.get("/v1/events").json()), ["a"]);
    replica.restart();
    until("a bus leads again", || leader.leads() || standby.leads());
}

#[test]
fn a_loss_halts_all_buses_until_it_is_accepted() {
    let Some(mut primary) = Server::start() else { return };
    let mut replica = primary.replica(free_port(), Replicates::Asynchronously);
    let store = url(&[primary.port(), replica.port()]);
    let refused = run(Path::new("."), &["serve", "--store", &store, "--listen", "127.0.0.1:0"]);
    assert!(code(&refused) == 2 && stderr(&refused).contains("--allow-asynchronous"), "{refused:?}");

    let (first, mut second) = leader_and_standby(&store, &["--allow-asynchronous"]);
    accept(&first, "kept");
    let written = primary.sql("SELECT pg_current_wal_lsn()");
    replica.wait_for(&format!("SELECT pg_last_wal_replay_lsn() >= '{written}'"));
    replica.kill();
    accept(&first, "lost");
    primary.kill();
    replica.restart();
    replica.promote();
    let is_halted = |bus: &Bus| bus.get("/readyz?role=any").body.contains("dacapo accept-loss");
    until("both have halted", || is_halted(&first) && is_halted(&second));
    second.process.kill();
    second.restart();
    until("a restart changes nothing", || is_halted(&second));
    assert_eq!((publish(&second, "new").status, second.get("/v1/events").status), (503, 503));
    drop(second);

    let accepted = run(Path::new("."), &["accept-loss", "--store", &store]);
    assert!(stdout(&accepted).contains("had reached position 2"), "{accepted:?}");
    assert!(crate::support::stderr(&accepted).contains("personal values that were forgotten"), "{accepted:?}");
    accept(&first, "new");
    assert_eq!(ids(&first.get("/v1/events").json()), ["kept", "new"]);
}

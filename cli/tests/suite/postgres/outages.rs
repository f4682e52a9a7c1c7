//! What is no reason to give up the lead, and what a bus says while it cannot work.

use std::{
    io::{Read as _, Write as _},
    net::{Shutdown, TcpListener, TcpStream},
    thread,
    time::Duration,
};

use serde_json::{Value, json};

use super::{buses::Bus, store::open, verbs::doctor};
use crate::support::{
    Running, Scratch, free_port,
    http::try_request,
    postgres::{Server, until, url},
};

/// A leader, and its term.
fn leader(store: &str, lease_ms: &str) -> (Bus, Value) {
    let bus = Bus::start(store, &["--lease-ms", lease_ms]);
    until("it leads", || bus.leads());
    let term = term(&bus);
    assert!(term.is_u64());
    (bus, term)
}

fn term(bus: &Bus) -> Value {
    bus.get("/readyz").json()["term"].clone()
}

fn publish(bus: &Bus, event_type: &str, ids: &[&str], data: &Value) -> u16 {
    let event = |id| json!({ "id": id, "type": event_type, "key": "user-1", "source": "desk", "data": data });
    bus.ask("POST /v1/events", &[], &json!({ "events": ids.iter().map(event).collect::<Vec<_>>() }).to_string()).status
}

/// A port that leads to this one, at so many bytes a second.
fn slow_link(port: u16, rate: u64) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let own = listener.local_addr().expect("is bound").port();
    let pump = move |from: &TcpStream, to: &TcpStream| {
        let (mut from, mut to) = (from.try_clone().expect("is open"), to.try_clone().expect("is open"));
        thread::spawn(move || {
            let mut piece = vec![0; 1 << 16];
            while let Ok(length @ 1..) = from.read(&mut piece)
                && to.set_nodelay(true).and_then(|()| to.write_all(&piece[..length])).is_ok()
            {
                thread::park_timeout(Duration::from_micros(length as u64 * 1_000_000 / rate));
            }
            let _ = to.shutdown(Shutdown::Write);
        });
    };
    thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let Ok(far) = TcpStream::connect(("127.0.0.1", port)) else { return };
            pump(&near, &far);
            pump(&far, &near);
        }
    });
    own
}

#[test]
fn a_batch_that_takes_longer_than_the_lease_leaves_the_leader_in_its_term() {
    let Some(server) = Server::start() else { return };
    let (bus, first) = leader(&url(&[slow_link(server.port(), 800_000)]), "3000");
    assert_eq!(publish(&bus, "Scanned", &["a", "b", "c", "d"], &json!("x".repeat(990_000))), 200);
    assert_eq!((publish(&bus, "Scanned", &["e"], &json!(1)), term(&bus)), (200, first));
}

#[test]
fn locked_values_hold_up_only_what_needs_them() {
    let Some(server) = Server::start() else { return };
    let (bus, first) = leader(&server.url(), "3000");
    assert_eq!(bus.ask("POST /v1/personal", &[], r#"{"type":"Joined","fields":["name"]}"#).status, 200);
    let name = json!({ "name": "Noether" });
    assert_eq!(publish(&bus, "Joined", &["before"], &name), 200);
    let is_locked = "SELECT count(*) > 0 FROM pg_locks WHERE relation = 'dacapo_main.personal_values'::regclass
        AND mode = 'AccessExclusiveLock' AND granted";
    thread::scope(|scope| {
        scope.spawn(|| server.sql("BEGIN; LOCK dacapo_main.personal_values; SELECT pg_sleep(6); COMMIT"));
        server.wait_for(is_locked);
        assert_eq!((publish(&bus, "Noted", &["plain"], &name), server.sql(is_locked)), (200, "t".to_owned()));
        assert_eq!((publish(&bus, "Joined", &["waits"], &name), server.sql(is_locked)), (200, "f".to_owned()));
    });
    assert_eq!(term(&bus), first);
}

#[test]
fn a_bus_that_waits_for_its_database_is_healthy_and_not_ready() {
    let (scratch, listen) = (Scratch::new("postgres-waiting"), format!("127.0.0.1:{}", free_port()));
    let _bus = Running::start(scratch.path(), &["serve", "--store", &url(&[free_port()]), "--listen", &listen]);
    let status = |path: &str| try_request(&listen, &format!("GET {path}"), &[], "").map(|answer| answer.status);
    until("it answers", || status("/healthz").is_some());
    assert_eq!(["/healthz", "/readyz", "/v1/events"].map(status), [200, 503, 503].map(Some));
}

#[test]
fn doctor_names_the_rights_that_a_user_lacks() {
    let Some(server) = Server::start() else { return };
    server.sql("CREATE USER reader; GRANT pg_read_all_data TO reader");
    let as_reader = || doctor(&format!("{}?user=reader", server.url()));
    assert!(as_reader().contains("bad rights: this user cannot run a bus, and needs CREATE on the database"));
    open(&server.url()).expect("makes the log");
    assert!(as_reader().contains("INSERT on its tables"), "{}", as_reader());
    assert!(doctor(&server.url()).contains("rights: this user may run a bus"));
}

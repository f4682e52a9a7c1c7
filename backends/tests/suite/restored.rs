//! Completions on a restored store: older ones are fenced, and their events need room for a mark.

use std::{path::Path, sync::Arc};

use dacapo_backends::{SqliteStore, server::ServerConfig, sqlite};
use dacapo_core::{
    EventId, EventType, Key, NewEvent, Position, Version, WallTime,
    hooks::NoHooks,
    limits::ATTRIBUTE_BYTES_MAX,
    store::{Commit, Reader as _, Store as _},
};
use dacapo_testkit::Scratch;
use serde_json::{Value, json};

use crate::common::{Server, Socket};

/// Runs a bus until it has delivered a new event; returns the completion for it.
async fn delivering(path: &Path, id: &str) -> (Server, Socket, Value) {
    let server = Server::on(SqliteStore::open(path).expect("opens"), ServerConfig::default(), Arc::new(NoHooks)).await;
    let event = json!({"id": id, "type": "Ordered", "key": id, "source": "desk"});
    assert_eq!(server.post("/v1/events", &event.to_string()).await.0, 200);
    let mut socket = server.socket().await;
    let hello = json!({"kind": "hello", "service": "stock", "instance": "stock-1", "incarnation": 7,
        "types": ["Ordered"], "credit": 1});
    socket.text(hello.to_string()).await;
    assert_eq!(socket.json().await["kind"], "welcome");
    socket.text(r#"{"kind":"ready"}"#).await;
    let deliver = socket.json().await;
    (server, socket, json!({"kind": "complete", "position": deliver["event"]["position"], "token": deliver["token"]}))
}

#[tokio::test]
async fn a_completion_for_a_lost_store_is_fenced_by_the_restored_one() {
    let mut answers = Vec::new();
    // The lost store came from the same backup; or a bus has made an empty store in its place.
    for is_restored_twice in [true, false] {
        let folder = Scratch::new(&format!("stale-completion-{is_restored_twice}"));
        let [first, second, backup, last] = ["first.db", "second.db", "backup.db", "last.db"].map(|it| folder.join(it));
        let mut store = SqliteStore::open(&first).expect("is made");
        store.recover().expect("recovers");
        store.back_up(Some(&backup), None).expect("a backup is made");
        drop(store);
        let lost = if is_restored_twice {
            sqlite::restore(&backup, &second, false).expect("is restored");
            second
        } else {
            SqliteStore::open(&last).expect("is made").recover().expect("recovers");
            first
        };
        let (server, _, stale) = delivering(&lost, "order-1").await;
        server.shut_down().await;

        sqlite::restore(&backup, &last, false).expect("is restored");
        let (server, mut socket, fresh) = delivering(&last, "order-2").await;
        assert_eq!(stale["position"], fresh["position"]);
        socket.text(stale.to_string()).await;
        answers.push(socket.json().await["kind"].clone());
        drop(socket);
        server.shut_down().await;
    }
    assert_eq!(answers, ["fenced"; 2]);
}

#[tokio::test]
async fn an_event_without_room_for_the_mark_of_a_restore_is_refused() {
    let folder = Scratch::new("full-attributes");
    let mut store = SqliteStore::open(folder.join("lost.db")).expect("is made");
    let term = store.recover().expect("recovers").term;
    let old = NewEvent::new(EventId::of("old"), EventType::of("Ordered"), Key::of("old"), &1);
    let events = vec![Arc::new(old.accepted(Position(1), Version(1), WallTime(1)))];
    store.commit(&Commit { term, events, ..Commit::default() }).expect("commits");
    drop(store);
    sqlite::restore(folder.join("lost.db"), folder.join("bus.db"), false).expect("is restored");

    let (_server, mut socket, mut complete) = delivering(&folder.join("bus.db"), "new").await;
    assert_eq!(complete["position"], 1);
    let attributes = json!({"a": "x".repeat(ATTRIBUTE_BYTES_MAX - 1)});
    complete["events"] = json!([{"id": "billed", "type": "Billed", "key": "old", "attributes": attributes}]);
    socket.text(complete.to_string()).await;
    let answer = socket.json().await.to_string();
    assert!(answer.contains("no room for the mark"), "{answer}");
}

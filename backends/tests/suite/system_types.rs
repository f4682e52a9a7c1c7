//! A service can take system events without knowing their types.

use std::sync::Arc;

use dacapo_backends::{SqliteStore, server::ServerConfig};
use dacapo_core::{hooks::NoHooks, system_types};
use dacapo_testkit::Scratch;
use serde_json::json;

use crate::common::Server;

#[tokio::test]
async fn the_wildcard_takes_stored_system_events_and_no_others() {
    let folder = Scratch::new("system-types");
    let store = SqliteStore::open(folder.join("bus.db")).expect("opens");
    let server = Server::on(store, ServerConfig::default(), Arc::new(NoHooks)).await;
    let event = json!({"id": "o-1", "type": "Ordered", "key": "ann", "source": "desk"});
    assert_eq!(server.post("/v1/events", &event.to_string()).await.0, 200);
    for service in ["first", "second"] {
        let mut socket = server.socket().await;
        let hello = json!({"kind": "hello", "service": service, "instance": service, "incarnation": 7,
            "types": [system_types::EVERY], "credit": 1});
        socket.text(hello.to_string()).await;
        assert_eq!(socket.json().await["kind"], "welcome");
        socket.text(r#"{"kind":"ready"}"#).await;
        let event = &socket.json().await["event"];
        assert_eq!([&event["type"], &event["key"]], ["$ServiceRegistered", "$service/first"]);
    }
}

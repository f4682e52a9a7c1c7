//! What a stranger's page can make a browser do to a bus on this machine: nothing.

use std::time::Duration;

use dacapo_backends::server::ServerConfig;

use crate::common::Server;

/// What a browser sends from a page without asking first.
fn simple_post(server: &Server, host: &str, origin: &str) -> String {
    let event = r#"{"id":"evil","type":"T","key":"k","source":"s"}"#;
    format!(
        "POST /v1/events HTTP/1.1\r\nhost: {}\r\norigin: {}\r\ncontent-type: text/plain\r\ncontent-length: {}\r\n\
         connection: close\r\n\r\n{event}",
        host.replace("PORT", &server.address.port().to_string()),
        origin.replace("PORT", &server.address.port().to_string()),
        event.len()
    )
}

fn socket(server: &Server, origin: &str) -> String {
    format!(
        "GET /v1/bus HTTP/1.1\r\nhost: {}\r\norigin: {origin}\r\nconnection: upgrade\r\nupgrade: websocket\r\n\
         sec-websocket-version: 13\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\
         sec-websocket-protocol: dacapo.v1+json\r\n\r\n",
        server.address
    )
}

async fn status(server: &Server, request: &str) -> u16 {
    let answer = server.raw(request.as_bytes()).await;
    answer.split(' ').nth(1).and_then(|status| status.parse().ok()).unwrap_or_default()
}

#[tokio::test]
async fn a_form_of_another_site_publishes_nothing() {
    let server = Server::start().await;
    for origin in ["https://evil.example", "null", "http://127.0.0.1:1", "http://localhost.evil.example:PORT"] {
        assert_eq!(status(&server, &simple_post(&server, "127.0.0.1:PORT", origin)).await, 403, "{origin}");
    }
    assert_eq!(server.get("/v1/events").await.1["events"].as_array().map(Vec::len), Some(0));
    // The page to try the routes is the bus's own.
    assert_eq!(status(&server, &simple_post(&server, "127.0.0.1:PORT", "http://127.0.0.1:PORT")).await, 200);
    server.shut_down().await;
}

#[tokio::test]
async fn a_socket_of_another_site_is_not_opened() {
    // The connection stays open for other requests, for as long as their headers may take.
    let header_deadline = Duration::from_millis(300);
    let server = Server::with(ServerConfig { header_deadline, ..ServerConfig::default() }).await;
    assert_eq!(status(&server, &socket(&server, "https://evil.example")).await, 403);
    // Whoever is no browser names no origin, and some libraries name the bus's own.
    let mut own = server.socket().await;
    own.text(r#"{"kind":"ping","nonce":1}"#).await;
    assert_eq!(own.json().await["kind"], "pong");
    server.shut_down().await;
}

#[tokio::test]
async fn a_name_that_a_stranger_had_point_here_is_refused_where_no_token_is_demanded() {
    let hosts = Some(vec!["bus.example".to_owned()]);
    let server = Server::with(ServerConfig { hosts, ..ServerConfig::default() }).await;
    // The browser takes the page for the bus's own: its name is the same.
    let rebound = simple_post(&server, "evil.example:PORT", "http://evil.example:PORT");
    assert_eq!(status(&server, &rebound).await, 421);
    let read = "GET /v1/events HTTP/1.1\r\nhost: evil.example\r\nconnection: close\r\n\r\n";
    assert_eq!(status(&server, read).await, 421);
    for ours in ["127.0.0.1:7171", "localhost", "bus.example:80"] {
        assert_eq!(status(&server, &read.replace("evil.example", ours)).await, 200, "{ours}");
    }
    assert_eq!(status(&server, &read.replace("evil.example", "")).await, 421, "a name that says nothing");
    assert_eq!(status(&server, "GET /healthz HTTP/1.0\r\n\r\n").await, 200, "a probe, which is no browser");
    server.shut_down().await;
}

#[tokio::test]
async fn hosts_and_origins_are_known_however_a_person_wrote_them() {
    let hosts = Some(vec!["https://Bus.Example./".to_owned()]);
    let cors_origins =
        ["https://Console.Example:443/", "http://localhost:3000/app", "https://Zoë.example"].map(String::from).into();
    let server = Server::with(ServerConfig { hosts, cors_origins, ..ServerConfig::default() }).await;
    for (host, origin, expected) in [
        ("bus.example", "https://console.example", 200),
        ("BUS.example.:7171", "http://localhost:3000", 200),
        ("[::1]:7171", "http://[::1]:7171", 200),
        ("bus.example:443", "https://bus.example", 200),
        ("bus.example", "https://xn--zo-ija.example", 200),
        ("bus.example", "https://zoe.example", 403),
        ("bus.example", "http://console.example", 403),
        ("bus.example", "https://console.example:8443", 403),
        ("console.example", "https://console.example", 421),
    ] {
        assert_eq!(status(&server, &simple_post(&server, host, origin)).await, expected, "{origin} to {host}");
    }
    server.shut_down().await;
}

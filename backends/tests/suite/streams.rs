//! Following the log over HTTP, as a browser's `EventSource` does: it comes back by itself, and gives up for ever if it
//! is refused. And reading on where somebody stopped, after a backup has taken the log's place; and whom a backup waits
//! for while it is made and downloaded.

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use dacapo_backends::{
    SqliteStore,
    server::{Parts, ServerConfig, Tokens, Trigger, serve, tcp},
    threaded::ThreadedStore,
};
use dacapo_core::{
    access::{AccessToken, Rights, Secret, TokenBook},
    hooks::NoHooks,
    limits::Limits,
    names::{TokenName, Version},
    store::StoreError,
    time::WallTime,
};
use futures_util::StreamExt as _;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, Lines},
    net::{TcpListener, TcpStream},
    time::timeout,
};
use tokio_tungstenite::{
    client_async,
    tungstenite::{Message, client::IntoClientRequest as _},
};

use crate::common::{PATIENCE, Server, store::FailingStore, world};

/// What a stream sends between two empty lines.
#[derive(Debug, Default, PartialEq)]
struct ServerSentEvent {
    id: Option<String>,
    event: Option<String>,
    data: Option<String>,
    retry: Option<u64>,
}

/// A page's `EventSource`, one connection of it.
struct Source {
    head: String,
    lines: Lines<BufReader<TcpStream>>,
}

impl Source {
    async fn open(server: &Server, path: &str, headers: &str) -> Self {
        Self::open_bare(server, path, &format!("accept: text/event-stream\r\n{headers}")).await
    }

    async fn open_bare(server: &Server, path: &str, headers: &str) -> Self {
        let mut stream = TcpStream::connect(server.address).await.expect("connects");
        let request = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n{headers}\r\n");
        stream.write_all(request.as_bytes()).await.expect("is sent");
        let mut source = Self { head: String::new(), lines: BufReader::new(stream).lines() };
        while let Some(line) = source.line().await.filter(|line| !line.is_empty()) {
            source.head.push_str(&line.to_ascii_lowercase());
            source.head.push('\n');
        }
        source
    }

    async fn line(&mut self) -> Option<String> {
        timeout(PATIENCE, self.lines.next_line()).await.expect("something comes in time").expect("can be read")
    }

    /// What is told next, comments aside; none when the stream has ended.
    async fn next(&mut self) -> Option<ServerSentEvent> {
        let mut told = ServerSentEvent::default();
        loop {
            let line = self.line().await?;
            if let Some((name, value)) = line.split_once(": ") {
                let value = value.to_owned();
                match name {
                    "id" => told.id = Some(value),
                    "event" => told.event = Some(value),
                    "data" => told.data = Some(value),
                    "retry" => told.retry = value.parse().ok(),
                    _ => {}
                }
            } else if line == "0" {
                return None; // The last of the chunks that HTTP makes of a stream.
            } else if line.is_empty() && told != ServerSentEvent::default() {
                return Some(told);
            }
        }
    }

    /// The id and the event that come next.
    async fn event(&mut self) -> (String, String) {
        let told = self.next().await.expect("goes on");
        let event: Value = serde_json::from_str(&told.data.expect("says something")).expect("is JSON");
        (told.id.expect("has an id"), event["id"].as_str().expect("is an event").to_owned())
    }
}

async fn publish(server: &Server, ids: &[&str]) {
    for id in ids {
        let event = json!({"id": id, "type": "Paid", "key": "k", "source": "till"}).to_string();
        assert_eq!(server.post("/v1/events", &event).await.0, 200);
    }
}

#[tokio::test]
async fn the_first_data_of_a_bare_follow_is_an_event_of_the_log() {
    let server = Server::start().await;
    let mut source = Source::open_bare(&server, "/v1/events?follow=true", "").await;
    assert_eq!(source.next().await.expect("is open").data, None);
    publish(&server, &["a"]).await;
    assert_eq!(source.event().await.1, "a");
}

#[tokio::test]
async fn who_is_cut_off_before_the_first_event_misses_nothing() {
    let server = Server::start().await;
    publish(&server, &["a"]).await;
    let mut source = Source::open(&server, "/v1/events?type=Paid", "").await;
    for header in ["200 ok", "content-type: text/event-stream", "cache-control: no-cache", "x-accel-buffering: no"] {
        assert!(source.head.contains(header), "{header}: {}", source.head);
    }
    let first = source.next().await.expect("is open");
    // It has data, since some clients drop an id without any, and a name, so that it does not reach `onmessage`.
    let [id, event, data] = ["1", "start", r#"{"position":1}"#].map(|text| Some(text.to_owned()));
    assert_eq!(first, ServerSentEvent { id, event, data, retry: Some(1_000) });
    drop(source);
    publish(&server, &["b"]).await;
    let mut source = Source::open(&server, "/v1/events?type=Paid", "last-event-id: 1\r\n").await;
    assert_eq!(source.next().await.and_then(|told| told.id).as_deref(), Some("1"));
    assert_eq!(source.event().await, ("2".to_owned(), "b".to_owned()));
    server.shut_down().await;
}

#[tokio::test]
async fn a_follower_hears_how_far_the_log_has_come_without_an_event_for_it() {
    let limits = Limits { heartbeat_deadline: Duration::from_millis(30), ..Limits::default() };
    let server = Server::with(ServerConfig { limits, ..ServerConfig::default() }).await;
    let mut source = Source::open(&server, "/v1/events?type=Other", "").await;
    assert_eq!(source.next().await.and_then(|told| told.id).as_deref(), Some("0"));
    let mut told = None;
    for n in 0.. {
        publish(&server, &[&format!("e-{n}")]).await;
        if let Ok(next) = timeout(Duration::from_millis(10), source.next()).await {
            told = next;
            break;
        }
    }
    let told = told.expect("is open");
    assert!(told.id.is_some_and(|id| id != "0") && told.data.is_none());
    server.shut_down().await;
}

#[tokio::test]
async fn who_asks_while_the_bus_recovers_is_never_refused_for_ever() {
    let is_out = Arc::new(AtomicBool::new(false));
    let unplugged = Arc::clone(&is_out);
    let store = FailingStore::new(move |_| {
        if unplugged.load(Ordering::SeqCst) { Err(StoreError::Io("unplugged".to_owned())) } else { Ok(()) }
    });
    let config = ServerConfig { request_deadline: Duration::from_millis(300), ..ServerConfig::default() };
    let server = Server::on(store, config, Arc::new(NoHooks)).await;
    publish(&server, &["a"]).await;
    let mut before = Source::open(&server, "/v1/events?cursor=0", "").await;
    before.next().await.expect("is open");
    assert_eq!(before.event().await.1, "a");

    is_out.store(true, Ordering::SeqCst);
    let lost = json!({"id": "lost", "type": "Paid", "key": "k", "source": "till"}).to_string();
    assert_eq!(server.post("/v1/events", &lost).await.0, 503);
    assert_eq!(server.get("/v1/events").await.0, 503, "a page is refused for now");
    let mut invited = Source::open(&server, "/v1/events?cursor=0", "").await;
    assert!(invited.head.starts_with("http/1.1 200"), "{}", invited.head);
    let told = invited.next().await.expect("says why");
    assert_eq!((told.event.as_deref(), told.retry), (Some("error"), Some(1_000)), "{told:?}");
    assert!(told.data.is_some_and(|why| why.contains("recovering")));
    assert_eq!(invited.next().await, None, "it is to come again");

    is_out.store(false, Ordering::SeqCst);
    let mut held = Source::open(&server, "/v1/events?cursor=0", "").await;
    while held.next().await.expect("is open or told to come again").event.is_some() {
        held = Source::open(&server, "/v1/events?cursor=0", "").await;
    }
    assert_eq!(held.event().await.1, "a");
    publish(&server, &["b"]).await;
    assert_eq!(held.event().await.1, "b");
    assert_eq!(before.event().await.1, "b", "a stream goes on over a recovery");
    server.shut_down().await;
}

#[tokio::test]
async fn a_page_shows_its_token_once_and_the_browser_shows_it_from_then_on() {
    let token = |name: &'static str, random, rights| AccessToken {
        name: TokenName::of(name),
        hash: Secret::of(random).hash(),
        rights,
        expires: None,
        made: WallTime(1),
        revoked: false,
        version: Version(1),
    };
    let reader = token("reader", [1; 32], Rights { read: true, ..Rights::default() });
    let ops = token("ops", [2; 32], Rights { administer: true, ..Rights::default() });
    let tokens = Tokens::Fixed(Arc::new(TokenBook::from_iter([reader, ops])));
    let cors_origins = vec!["https://console.example".to_owned()];
    let server = Server::with(ServerConfig { tokens, cors_origins, ..ServerConfig::default() }).await;
    let refused = Source::open(&server, "/v1/events?cursor=0", "").await;
    assert!(refused.head.starts_with("http/1.1 401"), "coming again would not help: {}", refused.head);

    let ask = async |method: &str, path: &str, headers: &str| {
        let request = format!(
            "{method} {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\ncontent-length: 0\r\n{headers}\r\n"
        );
        server.raw(request.as_bytes()).await
    };
    let secret = |random| Secret::of(random).reveal().to_owned();
    let shown = format!("authorization: Bearer {}\r\norigin: https://console.example\r\n", secret([1; 32]));
    let answer = ask("PUT", "/v1/cookie", &shown).await;
    assert!(answer.starts_with("HTTP/1.1 204"), "{answer}");
    assert!(answer.contains("access-control-allow-credentials: true"), "{answer}");
    let cookie = answer.lines().find_map(|line| line.strip_prefix("set-cookie: ")).expect("sets one");
    for guard in ["HttpOnly", "SameSite=Strict", "Secure"] {
        assert!(cookie.contains(guard), "{cookie}");
    }
    let kept = format!("cookie: theme=dark; {}\r\n", cookie.split(';').next().expect("has a value"));
    let mut source = Source::open(&server, "/v1/events?cursor=0", &kept).await;
    assert!(source.head.starts_with("http/1.1 200"), "{}", source.head);
    assert!(source.next().await.is_some());

    // What a browser sends by itself changes nothing, whoever's token it is.
    let kept = format!("cookie: dacapo_token={}\r\n", secret([2; 32]));
    assert!(ask("GET", "/v1/services", &kept).await.starts_with("HTTP/1.1 200"));
    for (method, path) in [("POST", "/v1/services/s/lanes/k/skip"), ("DELETE", "/v1/tokens/reader")] {
        assert!(ask(method, path, &kept).await.starts_with("HTTP/1.1 401"), "{method} {path}");
    }
    assert!(ask("DELETE", "/v1/cookie", "").await.contains("Max-Age=0"));
    server.shut_down().await;
}

/// A store in a folder of its own.
struct Folder(dacapo_testkit::Scratch);

impl Folder {
    fn new(name: &str) -> Self {
        let path = dacapo_testkit::Scratch::new(name);
        Self(path)
    }

    fn store(&self) -> PathBuf {
        self.0.join("bus.db")
    }
}

async fn serve_file(path: &Path) -> Server {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let address = listener.local_addr().expect("is bound");
    let store = SqliteStore::open(path).expect("opens");
    let port = Arc::new(ThreadedStore::start(store, 1).expect("starts").at(path));
    let (trigger, shutdown) = Trigger::new();
    // It gives up no connection while a test waits.
    let config =
        ServerConfig { shutdown_deadline: PATIENCE * 100, drain_deadline: PATIENCE * 100, ..ServerConfig::default() };
    let parts = Parts { listener: tcp(listener), port, world: world(Arc::new(NoHooks)), config, shutdown };
    let server = Server { address, trigger, ended: tokio::spawn(serve(parts)) };
    server.until_ready().await;
    server
}

async fn backup(server: &Server) -> Vec<u8> {
    let mut stream = TcpStream::connect(server.address).await.expect("connects");
    let request = b"GET /v1/backup HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
    stream.write_all(request).await.expect("is sent");
    let mut answer = Vec::new();
    timeout(PATIENCE, stream.read_to_end(&mut answer)).await.expect("comes in time").expect("can be read");
    let body = answer.windows(4).position(|window| window == b"\r\n\r\n").expect("has a head") + 4;
    answer.split_off(body)
}

/// Publishes so many times two megabytes.
async fn fill(server: &Server, times: usize) {
    let data = "x".repeat(5_000);
    for time in 0..times {
        let event =
            |n: u32| json!({"id": format!("e-{time}-{n}"), "type": "Paid", "key": "k", "source": "till", "data": data});
        let batch: Vec<Value> = (0..400).map(event).collect();
        assert_eq!(server.post("/v1/events", &json!(batch).to_string()).await.0, 200);
    }
}

async fn ask_for_backup(server: &Server, query: &str) -> TcpStream {
    let mut stream = TcpStream::connect(server.address).await.expect("connects");
    let request = format!("GET /v1/backup{query} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.expect("is sent");
    stream
}

#[tokio::test]
async fn a_backup_begins_only_after_the_last_one_was_downloaded_or_given_up() {
    let folder = Folder::new("slow-download");
    let server = serve_file(&folder.store()).await;
    // More than fits between two sockets.
    fill(&server, 4).await;
    let mut slow = ask_for_backup(&server, "").await;
    let mut status = [0; 12];
    timeout(PATIENCE, slow.read_exact(&mut status)).await.expect("comes in time").expect("can be read");
    assert_eq!(&status, b"HTTP/1.1 200");
    let (refused, problem) = server.get("/v1/backup").await;
    assert_eq!(refused, 429, "{problem}");
    drop(slow);
    let next = async { while server.get("/v1/backup").await.0 != 200 {} };
    timeout(PATIENCE, next).await.expect("nobody downloads the last one any more");
    server.shut_down().await;
}

#[tokio::test]
async fn a_backup_ends_with_its_client_and_with_its_bus() {
    let folder = Folder::new("stopped-backup");
    let server = serve_file(&folder.store()).await;
    fill(&server, 1).await;
    let partial = folder.0.join(format!("bus.db-backup.{}.partial", std::process::id()));
    let begun = async || {
        // It would take forty seconds.
        let stream = ask_for_backup(&server, "?rate=50000").await;
        while std::fs::metadata(&partial).map_or(0, |file| file.len()) == 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        stream
    };
    drop(begun().await);
    let gone = async {
        while partial.exists() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(PATIENCE, gone).await.expect("nobody waits for it any more");
    let mut waiting = begun().await;
    server.trigger.pull();
    let mut answer = String::new();
    timeout(PATIENCE, waiting.read_to_string(&mut answer)).await.expect("is answered").expect("can be read");
    assert!(answer.starts_with("HTTP/1.1 503") && answer.contains("has stopped the backup"), "{answer}");
    server.shut_down().await;
}

#[tokio::test]
async fn whoever_goes_on_after_a_backup_took_the_place_of_the_log_is_told_so() {
    let folder = Folder::new("places");
    let server = serve_file(&folder.store()).await;
    publish(&server, &["a", "b"]).await;
    let backed_up = backup(&server).await;
    publish(&server, &["c", "d"]).await;
    let (_, page) = server.get("/v1/events?limit=2").await;
    let kept = page["next_place"].as_str().expect("has a place").to_owned();
    let lost = page["position_place"].as_str().expect("has a place").to_owned();
    assert_eq!((&page["next"], &page["position"]), (&json!(2), &json!(4)));
    assert!(kept.starts_with("2-") && lost.starts_with("4-"), "{page}");
    assert_eq!(server.get("/v1/events/4").await.1["place"], lost);
    let (status, page) = server.get(&format!("/v1/events?cursor={kept}")).await;
    assert_eq!((status, &page["events"][0]["id"]), (200, &json!("c")));
    // Ids are places for who asks for them.
    let mut source = Source::open(&server, &format!("/v1/events?places=true&cursor={kept}"), "").await;
    assert_eq!(source.next().await.and_then(|told| told.id), Some(kept.clone()));
    assert!(source.event().await.0.starts_with("3-"));
    assert_eq!(source.event().await, (lost.clone(), "d".to_owned()));
    drop(source);
    server.shut_down().await;

    for end in ["-wal", "-shm", "-spare", "-mark"] {
        let _ = std::fs::remove_file(format!("{}{end}", folder.store().display()));
    }
    std::fs::write(folder.store(), backed_up).expect("writes");
    let server = serve_file(&folder.store()).await;
    for publishes in [&[][..], &["x", "y"]] {
        publish(&server, publishes).await;
        let (status, problem) = server.get(&format!("/v1/events?cursor={lost}")).await;
        assert_eq!((status, &problem["type"]), (409, &json!("urn:dacapo:problem:other-log")), "{problem}");
        assert!(problem["detail"].as_str().is_some_and(|why| why.contains("restored from a backup")), "{problem}");
        assert_eq!(server.get(&format!("/v1/events?cursor={kept}")).await.0, 200, "the backup holds it");
        let (status, page) = server.get("/v1/events?cursor=4").await;
        assert_eq!(status, 200, "a number alone goes on");
        assert_eq!(page["warning"].is_string(), publishes.is_empty(), "beyond the end it is warned of: {page}");
        assert!(server.get("/v1/events?cursor=99&order=desc").await.1["warning"].is_null());

        let resumed = format!("last-event-id: {lost}\r\n");
        let mut source = Source::open(&server, "/v1/events?type=Paid&places=true", &resumed).await;
        let reset = source.next().await.expect("is open");
        assert_eq!((reset.event.as_deref(), reset.id.as_deref()), (Some("reset"), Some("0")));
        assert!(reset.data.is_some_and(|why| why.contains("other-log")));
        assert_eq!(source.event().await.1, "a", "from the beginning");

        let mut request = format!("ws://{}/v1/cloudevents?cursor={lost}", server.address)
            .into_client_request()
            .expect("is an address");
        request.headers_mut().insert("sec-websocket-protocol", "cloudevents.json".parse().expect("is a header"));
        let stream = TcpStream::connect(server.address).await.expect("connects");
        let (mut socket, _) = client_async(request, stream).await.expect("upgrades");
        let end = timeout(PATIENCE, socket.next()).await.expect("in time").expect("says why").expect("is a frame");
        let Message::Close(Some(close)) = end else { panic!("{end:?} is no end") };
        assert_eq!(u16::from(close.code), 1_008);
        assert!(close.reason.contains("restored"), "{}", close.reason);
    }
    // A number that no log of this length has ever told.
    let mut source = Source::open(&server, "/v1/events", "last-event-id: 99\r\n").await;
    assert_eq!(source.next().await.and_then(|told| told.event).as_deref(), Some("reset"));
    let mut source = Source::open(&server, "/v1/events", "last-event-id: 4\r\n").await;
    assert_eq!(
        source.next().await,
        Some(ServerSentEvent { id: Some("4".to_owned()), retry: Some(1_000), ..ServerSentEvent::default() })
    );
    server.shut_down().await;
}

//! The client against a real bus: what it answers, and what becomes of calls when connections, buses and logs go away.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::Duration,
};

use dacapo_backends::{MemoryStore, SqliteStore, server::ServerConfig};
use dacapo_core::{
    EventId, EventType, Guard, Key, NewEvent, Refusal, Version,
    hooks::{Hooks, Point, Verdict},
    store::Query,
};
use dacapo_service::{
    Client, ClientError, Method, ServiceClient,
    client::{Batch, Call, Follow, Followed, event_id},
};
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    time::timeout,
};

use crate::common::{Bus, PATIENCE, paid};

async fn next(follow: &mut Follow) -> Followed {
    let next = timeout(PATIENCE, follow.next()).await.expect("something comes in time");
    next.expect("the stream goes on").expect("the bus shows its log")
}

async fn next_id(follow: &mut Follow) -> String {
    match next(follow).await {
        Followed::Event(event) => event.id.to_string(),
        Followed::LogReplaced => "another log".to_owned(),
    }
}

#[tokio::test]
async fn what_is_published_once_is_in_the_log_once_and_can_be_read() {
    let bus = Bus::start();
    let client = bus.client().await;
    let first = client.publish(paid("a", "k")).await.expect("is taken");
    assert_eq!((first.version, first.is_duplicate), (Version(1), false));
    let again = client.publish(paid("a", "k")).await.expect("is known");
    assert_eq!((again.position, again.is_duplicate), (first.position, true));

    let batch =
        Batch::from(vec![paid("b", "k").expecting(Version(1)), paid("c", "l")]).guarded_by(Key::of("m"), Version(0));
    assert_eq!(client.publish_all(batch).await.expect("is taken").len(), 2);

    let page = client.read(&Key::of("k"), Version(1)).await.expect("is shown");
    assert_eq!((page.version, page.events.len(), page.next), (Version(2), 1, None));
    assert_eq!(page.events[0].data.to::<String>().expect("is a text"), "b");
    let page = client.read(&Key::of("nobody"), Version::ZERO).await.expect("is empty");
    assert_eq!((page.version, page.events.len()), (Version::ZERO, 0));

    let page = client.query(&Query { key: Some(Key::of("l")), ..Query::default() }).await.expect("is shown");
    assert_eq!(page.events.iter().map(|event| event.id.as_str()).collect::<Vec<_>>(), ["c"]);
    let keys = client.keys(Some(&Key::of("k"))).await.expect("are shown");
    assert_eq!(keys.keys.iter().map(|head| head.key.as_str()).collect::<Vec<_>>(), ["l"]);
    let services: Value = client.call(Method::Get, &["v1", "services"], &Value::Null).await.expect("are shown");
    assert_eq!(services["services"], serde_json::json!([]));
    bus.stop().await;
}

#[tokio::test]
async fn what_cannot_be_published_says_why_and_what_to_do() {
    let bus = Bus::start();
    let client = bus.client().await;
    client.publish(paid("a", "k")).await.expect("is taken");
    match client.publish(paid("b", "k").expecting(Version(0))).await {
        Err(ClientError::Inconsistent { key, head, id }) => {
            assert_eq!((key.as_str(), head, id), ("k", Version(1), Some(EventId::of("a"))));
        }
        other => panic!("{other:?}"),
    }
    let guarded = Batch {
        events: vec![paid("b", "l")],
        guards: vec![Guard { key: Key::of("k"), version: Version(7) }],
        only: None,
    };
    assert!(matches!(client.publish_all(guarded).await, Err(ClientError::Inconsistent { .. })));
    let nameless = NewEvent::new(event_id(), EventType::of("Paid"), Key::of("k"), &1);
    match client.publish(nameless).await {
        Err(ClientError::Refused { reason: Refusal::Source, message }) => {
            assert!(message.contains("source"), "{message}");
        }
        other => panic!("{other:?}"),
    }
    let error = client.call::<Value>(Method::Get, &["v1", "nothing"], &Value::Null).await.expect_err("is no route");
    assert!(
        matches!(&error, ClientError::Answered { status: 404, .. }) && error.to_string().contains("/v1/events"),
        "{error}"
    );
    bus.stop().await;
}

#[tokio::test]
async fn who_is_not_there_or_no_bus_is_told_at_once() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let address = listener.local_addr().expect("is bound");
    drop(listener);
    let gone = Client::connect(&address.to_string()).await.expect_err("nothing listens there");
    assert!(matches!(gone, ClientError::Unreachable { .. }), "{gone}");
    assert!(gone.to_string().contains("is the bus running there?"), "{gone}");

    let router = axum::Router::new().fallback(async || "welcome to my page");
    let listener = TcpListener::bind(address).await.expect("is free");
    let page = tokio::spawn(async move { axum::serve(listener, router).await });
    let other = Client::connect(&address.to_string()).await.expect_err("is a page");
    assert!(matches!(other, ClientError::NotABus { .. }), "{other}");
    page.abort();
    let wrong = Client::connect("ftp://bus").await.expect_err("is no address");
    assert!(matches!(wrong, ClientError::Reach(_)), "{wrong}");
}

#[tokio::test]
async fn a_request_that_http_cannot_express_is_refused_at_once() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let address = listener.local_addr().expect("is bound");
    let service = ServiceClient::new(&address.to_string()).expect("is an address");
    for call in [Call::get("/accounts/my savings"), Call::get("/accounts").caller("ann\n")] {
        let refused = service.send(&call).await.expect_err("cannot be sent");
        assert!(matches!(refused, ClientError::Unsendable { .. }), "{refused}");
    }
}

/// A line to a bus that loses the next answer, and the connection with it, whenever `loses` is set.
async fn line(bus: SocketAddr, loses: Arc<AtomicBool>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let address = listener.local_addr().expect("is bound");
    tokio::spawn(async move {
        while let Ok((near, _)) = listener.accept().await {
            let far = TcpStream::connect(bus).await.expect("the bus is there");
            let loses = Arc::clone(&loses);
            tokio::spawn(async move {
                let ((mut near_read, mut near_write), (mut far_read, mut far_write)) =
                    (near.into_split(), far.into_split());
                let answers = async {
                    let mut bytes = vec![0; 64 << 10];
                    while let Ok(count @ 1..) = far_read.read(&mut bytes).await
                        && !loses.swap(false, Ordering::Relaxed)
                    {
                        near_write.write_all(&bytes[..count]).await.expect("the client reads");
                    }
                };
                tokio::select! {
                    () = answers => {}
                    _ = tokio::io::copy(&mut near_read, &mut far_write) => {}
                }
            });
        }
    });
    address
}

#[tokio::test]
async fn a_publish_whose_answer_is_lost_is_sent_again_and_takes_effect_once() {
    let bus = Bus::start();
    let loses = Arc::new(AtomicBool::new(false));
    let client = Client::connect(&line(bus.address, loses.clone()).await.to_string()).await.expect("the bus is there");
    loses.store(true, Ordering::Relaxed);
    let published = client.publish(paid("a", "k")).await.expect("is in the log");
    assert!(published.is_duplicate && published.version == Version(1), "{published:?}");

    // What cannot be repeated is not.
    loses.store(true, Ordering::Relaxed);
    let retried =
        client.call::<Value>(Method::Post, &["v1", "services", "s", "lanes", "k", "retry"], &Value::Null).await;
    assert!(matches!(retried, Err(ClientError::Unanswered { .. })), "{retried:?}");
    bus.stop().await;
}

#[tokio::test]
async fn followers_and_publishers_go_on_when_the_bus_comes_back() {
    let scratch = dacapo_testkit::Scratch::new("follow");
    let open = || SqliteStore::open(scratch.join("bus.db")).expect("opens");
    let bus = Bus::on(open(), None);
    let (address, client) = (bus.address, bus.client().await);
    client.publish(paid("a", "k")).await.expect("is taken");
    let mut from_now = client.follow(Query::default()).await.expect("begins");
    client.publish(paid("b", "k")).await.expect("is taken");
    assert_eq!(next_id(&mut from_now).await, "b");
    bus.stop().await;

    // Sent while there is no bus.
    let publisher = client.clone();
    let publishing = tokio::spawn(async move { publisher.publish(paid("c", "k")).await });
    tokio::time::sleep(Duration::from_millis(100)).await;
    let bus = Bus::on(open(), Some(address));
    publishing.await.expect("does not panic").expect("is taken");
    client.publish(paid("d", "k")).await.expect("is taken");
    assert_eq!([next_id(&mut from_now).await, next_id(&mut from_now).await], ["c", "d"]);

    // Another life of the program goes on where this one was.
    let place = from_now.place().to_string().parse().expect("is a place");
    client.publish(paid("e", "k")).await.expect("is taken");
    let mut later = client.follow_after(place, Query::default()).await.expect("begins");
    assert_eq!(next_id(&mut later).await, "e");
    bus.stop().await;

    // Another store in the place of the first.
    let bus = Bus::on(MemoryStore::new(), Some(address));
    client.publish(paid("x", "k")).await.expect("is taken");
    assert_eq!(next(&mut later).await, Followed::LogReplaced);
    assert_eq!(next_id(&mut later).await, "x");
    bus.stop().await;
}

#[tokio::test]
async fn a_bus_that_recovers_is_waited_for() {
    struct Slow(AtomicU32);
    impl Hooks for Slow {
        fn before(&self, point: Point) -> Verdict {
            if point.name == "bus recover" {
                self.0.fetch_add(1, Ordering::Relaxed);
                return Verdict::Delay(Duration::from_millis(300));
            }
            Verdict::Go
        }
    }
    let slow = Arc::new(Slow(AtomicU32::new(0)));
    let bus = Bus::with(MemoryStore::new(), None, ServerConfig::default(), slow.clone());
    let client = Client::builder(&bus.url()).build().expect("is an address");
    client.publish(paid("a", "k")).await.expect("is taken when the bus has recovered");
    assert_eq!(slow.0.load(Ordering::Relaxed), 1);
    bus.stop().await;
}

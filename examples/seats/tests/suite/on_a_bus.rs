//! The program that the README starts, on a real bus: a seat is booked over HTTP, and its payment is taken.

use std::{
    io::{BufRead as _, BufReader},
    process::{Child, Command, Stdio},
    sync::Arc,
    time::Duration,
};

use dacapo_backends::{
    MemoryStore,
    server::{self, Parts, ServerConfig, Trigger},
    threaded::ThreadedStore,
};
use dacapo_core::{EventType, NodeName, store::Query, system};
use dacapo_service::{
    Client, ServiceClient,
    client::{Call, Followed},
};
use serde_json::json;
use tokio::{
    net::TcpListener,
    time::{sleep, timeout},
};

const PATIENCE: Duration = Duration::from_secs(30);

/// Ended with the test, also by a failure.
struct Hall(Child);

impl Drop for Hall {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Hall {
    /// Starts the program, and reads from its log where it answers.
    fn start(bus: &str) -> (Self, String) {
        let mut child = Command::new(env!("CARGO_BIN_EXE_dacapo-example-seats"))
            .args([bus, "127.0.0.1:0"])
            .stderr(Stdio::piped())
            .spawn()
            .expect("starts");
        let log = BufReader::new(child.stderr.take().expect("is piped"));
        let mut lines = log.lines().map(|line| line.expect("is text"));
        let http = lines.find_map(|line| {
            let (_, rest) = line.split_once("http://127.0.0.1:")?;
            Some(format!("127.0.0.1:{}", rest.chars().take_while(char::is_ascii_digit).collect::<String>()))
        });
        // What nobody reads must not fill the pipe.
        std::thread::spawn(move || lines.for_each(drop));
        (Self(child), http.expect("it tells where it answers"))
    }
}

#[tokio::test]
async fn the_program_sells_seats_and_ends_in_order() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let bus = format!("ws://{}", listener.local_addr().expect("is bound"));
    let (trigger, shutdown) = Trigger::new();
    let served = tokio::spawn(server::serve(Parts {
        listener: server::tcp(listener),
        port: Arc::new(ThreadedStore::start(MemoryStore::new(), 1).expect("starts")),
        world: system::world(NodeName::of("bus")),
        config: ServerConfig::default(),
        shutdown,
    }));
    let client = Client::connect(&bus).await.expect("the bus is there");
    let payments = Query { types: vec![EventType::of("PaymentTaken")], ..Query::default() };
    let mut payments = client.follow(payments).await.expect("begins");

    let (mut hall, http) = Hall::start(&bus);
    let seats = ServiceClient::new(&http).expect("is an address");
    let book = Call::post("/seats/7/book", &json!({"by": "ann"})).idempotency_key("b-1");
    let booked = seats.send(&book).await.expect("is answered");
    assert_eq!(booked.status, 200, "{booked:?}");
    match timeout(PATIENCE, payments.next()).await.expect("comes in time") {
        Some(Ok(Followed::Event(payment))) => assert_eq!(payment.key.as_str(), "payment-b-1"),
        other => panic!("{other:?}"),
    }

    let asked = Command::new("sh").args(["-c", &format!("kill {}", hall.0.id())]).status().expect("runs");
    assert!(asked.success());
    let ended = async {
        loop {
            match hall.0.try_wait().expect("is a child") {
                Some(status) => return status,
                None => sleep(Duration::from_millis(5)).await,
            }
        }
    };
    assert!(timeout(PATIENCE, ended).await.expect("ends in time").success());
    trigger.pull();
    served.await.expect("does not panic").expect("ends well");
}

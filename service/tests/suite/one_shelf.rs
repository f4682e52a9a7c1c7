//! How often handlers run when many orders take from one shelf, in Rust and in Lua.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use dacapo_core::{NewEvent, store::Query};
use dacapo_service::{InstanceConfig, ServiceRunner, client::Followed, prelude::*};
use futures_util::{StreamExt as _, stream};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::timeout,
};

use crate::common::{Bus, PATIENCE, paid};

/// Events of the shelf before the first order: several pages.
const HISTORY: usize = 3_000;

/// Requests at once: each takes two of the process's descriptors.
const CALLERS: usize = 128;

/// It counts its runs.
#[derive(Clone, Default)]
struct Stock(Arc<AtomicUsize>);

impl Stock {
    fn take(&self, context: &mut Context<'_, usize>) -> Result<(), Interrupt> {
        self.0.fetch_add(1, Ordering::Relaxed);
        let count = context.state(&Key::of("shelf"))?;
        context.emit(EventType::of("Taken"), Key::of("shelf"), &[count]);
        Ok(())
    }
}

impl Service for Stock {
    type State = usize;

    fn name(&self) -> ServiceName {
        ServiceName::of("stock")
    }

    fn types(&self) -> Vec<EventType> {
        ["Added", "Taken", "Paid"].map(EventType::of).to_vec()
    }

    fn apply(&self, _: &Key, count: &mut usize, event: &Event) {
        *count = if event.event_type.as_str() == "Taken" { *count - 1 } else { *count + 1 };
    }

    fn handle(&self, event: &Event, context: &mut Context<'_, usize>) -> Result<(), Interrupt> {
        if event.event_type.as_str() == "Paid" { self.take(context) } else { Ok(()) }
    }

    fn routes(&self) -> Vec<Route> {
        vec![Route { method: Method::Post, path: "/orders" }, Route { method: Method::Get, path: "/runs" }]
    }

    fn request(&self, request: &Request, context: &mut Context<'_, usize>) -> Result<Response, Interrupt> {
        if request.method == Method::Post {
            self.take(context)?;
        }
        Ok(Response::json(200, &[self.0.load(Ordering::Relaxed)]))
    }
}

#[tokio::test]
async fn an_order_takes_three_runs_at_most_in_rust() {
    takes_three_runs_at_most(|url| ServiceRunner::new(Stock::default(), url)).await;
}

#[cfg(feature = "lua")]
#[tokio::test]
async fn an_order_takes_three_runs_at_most_in_lua() {
    use dacapo_service::lua::{LuaMachine, LuaService, LuaSettings, Script};

    const STOCK: &str = r#"
        bus:register("stock")
        local runs = 0
        local function take()
          runs = runs + 1
          bus:send("Taken", "shelf", false, nil, { redis:get("shelf") })
          return HTTP_OK
        end
        bus:add_rebuild_handler("Added", function(_, key) redis:set(key, (redis:get(key) or 0) + 1) end)
        bus:add_rebuild_handler("Taken", function(_, key) redis:set(key, redis:get(key) - 1) end)
        bus:add_event_listener("Paid", take)
        bus:add_route("/orders", POST, take)
        bus:add_route("/runs", GET, function() return HTTP_OK, { runs } end)
    "#;
    takes_three_runs_at_most(|url| {
        let service = LuaService::load(&Script::of("stock.lua", STOCK), &LuaSettings::default()).expect("loads");
        ServiceRunner::of(service.name(), |config| Box::new(LuaMachine::new(service, config)), url)
    })
    .await;
}

async fn takes_three_runs_at_most(runner: impl Fn(&str) -> ServiceRunner) {
    let mut figures = Vec::new();
    for (events, requests) in [(64, 0), (640, 0), (0, 64), (0, 640)] {
        figures.push((events, requests, runs(&runner, events, requests).await));
    }
    assert!(figures.iter().all(|(events, requests, runs)| *runs <= 3 * (events + requests)), "{figures:?}");
}

/// The runs of an instance that starts with so many orders in the log, and is sent so many more.
async fn runs(runner: impl Fn(&str) -> ServiceRunner, events: usize, requests: usize) -> usize {
    let bus = Bus::start();
    let client = bus.client().await;
    // The orders come first, so that no delivery has brought the shelf into memory.
    let orders = (0..events).map(|n| paid(&format!("paid-{n}"), &format!("order-{n}")));
    let added = |n| NewEvent { event_type: EventType::of("Added"), ..paid(&format!("added-{n}"), "shelf") };
    for batch in orders.chain((0..HISTORY).map(added)).collect::<Vec<_>>().chunks(1_000) {
        client.publish_all(batch.to_vec()).await.expect("is taken");
    }
    let taken = Query { types: vec![EventType::of("Taken")], cursor: Some(Position::ZERO), ..Query::default() };
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = listener.local_addr().expect("is bound");
    let patient = |config| InstanceConfig { request_deadline: Duration::from_secs(600), ..config };
    let running = tokio::spawn(runner(&bus.url()).listen_on(listener).configure(patient).run());
    let order = |n| async move { drop(ask(address, "POST /orders", n).await) };
    stream::iter(0..requests).for_each_concurrent(CALLERS, order).await;
    let mut taken = client.follow(taken).await.expect("is shown");
    for n in 0..events + requests {
        let next = timeout(PATIENCE, taken.next()).await.expect("comes in time").expect("goes on").expect("is shown");
        let Followed::Event(event) = next else { panic!("{next:?}") };
        assert_eq!(event.data.as_str(), format!("[{}]", HISTORY - n), "each order saw those before it");
    }
    let answer = ask(address, "GET /runs", 0).await;
    running.abort();
    serde_json::from_str::<[usize; 1]>(&answer).expect("is a number")[0]
}

/// The body of the answer. A client that repeated slow requests would add runs.
async fn ask(address: SocketAddr, what: &str, key: usize) -> String {
    let mut stream = TcpStream::connect(address).await.expect("connects");
    let head = format!("{what} HTTP/1.1\r\nhost: {address}\r\nidempotency-key: {key}\r\nconnection: close\r\n\r\n");
    stream.write_all(head.as_bytes()).await.expect("is sent");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.expect("is answered");
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    answer.split_once("\r\n\r\n").expect("has a head").1.to_owned()
}

//! A program as somebody wrote it against the first release (`dd4c435`). Every later version compiles it and does the
//! same.
//!
//! It uses the public functions and types as a user's own crate does: a service, a promise, a test in the simulator,
//! and a bus that serves them for real. When a name is replaced, the old one stays as a deprecated alias, and this file
//! stays as it is.
#![allow(deprecated, reason = "names of the first release go on working")]

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use dacapo_backends::{
    MemoryStore, SqliteStore,
    clock::{SystemClock, SystemEntropy},
    server::{self, Parts, ServeError, ServerConfig, Tokens, Trigger},
    threaded::ThreadedStore,
};
use dacapo_core::{
    Attributes, CorrelationId, Data, Event, EventId, EventType, Expectation, Guard, InstanceName, Key, Limits,
    NewEvent, NodeName, Position, Receipt, ServiceName, Source, Version, WallTime,
    hooks::{Clock, NoHooks, World},
    store::Store,
    trace::Record,
    wire::{self, FromBus, Publish, ToBus},
};
use dacapo_properties::{Operation, Promise, Property, ServiceSpec, Verdict};
use dacapo_reporting::{filter::Filter, log::Log};
use dacapo_service::{
    Context, Contribution, Inconsistent, Input, Instance, InstanceConfig, Interrupt, Machine, Method, Output, Request,
    Response, Route, Service,
    driver::{self, Connect, TcpConnect},
};
use dacapo_sim::prelude::{Faults, Seen, Simulation, promise, seeds, service, situation};
use futures_util::{SinkExt as _, StreamExt as _};
use serde::{Deserialize, Serialize};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    sync::watch,
};
use tokio_tungstenite::tungstenite::Message;

/// A customer's points: one for each cup, and a free cup for ten.
#[derive(Clone)]
struct Points;

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Card {
    points: u32,
    free_cups: u32,
}

const FREE_CUP: u32 = 10;

impl Service for Points {
    type State = Card;

    fn name(&self) -> ServiceName {
        ServiceName::of("points")
    }

    fn code(&self) -> u32 {
        2
    }

    fn types(&self) -> Vec<EventType> {
        vec![EventType::of("CupSold"), EventType::of("FreeCupEarned")]
    }

    fn start(&self) -> wire::Start {
        wire::Start::Beginning
    }

    fn apply(&self, _key: &Key, card: &mut Card, event: &Event) {
        if event.event_type.as_str() == "CupSold" {
            card.points += 1;
        } else {
            card.points -= FREE_CUP;
            card.free_cups += 1;
        }
    }

    fn handle(&self, event: &Event, context: &mut Context<'_, Card>) -> Result<(), Interrupt> {
        if event.event_type.as_str() == "CupSold" && context.state(&event.key)?.points >= FREE_CUP {
            context.emit(EventType::of("FreeCupEarned"), event.key.clone(), &event.position);
        }
        Ok(())
    }

    fn view_types(&self) -> Vec<EventType> {
        vec![EventType::of("FreeCupEarned")]
    }

    fn contribute(&self, event: &Event) -> Option<Contribution> {
        Some(Contribution { gather: Key::of("winners"), value: event.data.as_str().to_owned() })
    }

    fn routes(&self) -> Vec<Route> {
        vec![
            Route { method: Method::Post, path: "/cards/{card}/cups" },
            Route { method: Method::Get, path: "/cards/{card}" },
            Route { method: Method::Get, path: "/winners" },
        ]
    }

    fn request(&self, request: &Request, context: &mut Context<'_, Card>) -> Result<Response, Interrupt> {
        if request.route == "/winners" {
            let winners: Vec<Key> = context.view(&Key::of("winners")).into_iter().map(|(key, _)| key).collect();
            return Ok(Response::json(200, &winners));
        }
        let Ok(card) = Key::new(format!("card-{}", request.parameter("card"))) else {
            return Ok(Response::error(400, "that is no card"));
        };
        match request.method {
            Method::Post => {
                context.emit(EventType::of("CupSold"), card, &request.body);
                Ok(Response { status: 201, body: "{}".to_owned(), position: None })
            }
            Method::Get | Method::Put | Method::Delete => Ok(Response::json(200, context.state(&card)?)),
        }
    }

    fn hears_of(&self, _event_type: &EventType) -> bool {
        false
    }

    fn inconsistent(&self, it: &Inconsistent<'_>, context: &mut Context<'_, Card>) -> Result<(), Interrupt> {
        let _ = (it.request, it.events, context.now());
        Err(Interrupt::Failed("is never asked for".to_owned()))
    }
}

/// Judges the log by itself.
#[derive(Default)]
struct NobodyWinsTwice {
    cups: BTreeMap<Key, u64>,
    checks: u64,
}

impl NobodyWinsTwice {
    const PROMISE: Promise =
        Promise { name: "nobody_wins_twice", sentence: "ten cups earn one free cup", source: "the shop's rules" };
}

impl Property for NobodyWinsTwice {
    fn name(&self) -> &'static str {
        Self::PROMISE.name
    }

    fn sentence(&self) -> &'static str {
        Self::PROMISE.sentence
    }

    fn source(&self) -> &'static str {
        Self::PROMISE.source
    }

    fn observe(&mut self, record: &Record) -> Verdict {
        let dacapo_core::trace::What::CommitDurable { commit } = &record.what else { return Ok(()) };
        for event in &commit.events {
            let cups = self.cups.entry(event.key.clone()).or_default();
            match event.event_type.as_str() {
                "CupSold" => *cups += 1,
                "FreeCupEarned" if *cups < u64::from(FREE_CUP) => {
                    return Self::PROMISE.broken(record, format!("{} had {cups} cups", event.key), &[]);
                }
                "FreeCupEarned" => {
                    self.checks += 1;
                    *cups -= u64::from(FREE_CUP);
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn checks(&self) -> u64 {
        self.checks
    }
}

#[test]
fn a_test_in_the_simulator_is_run() {
    let checked = Simulation::of([service(Points, 2)])
        .named("points")
        .workload(|draw, shape| {
            shape.operations(draw, |draw, _| {
                let card = draw.pick(&["ann", "bob"]);
                Operation::post("points", format!("/cards/{card}/cups")).body("espresso")
            })
        })
        .inspect(|_| vec![Operation::get("points", "/winners")])
        .always(NobodyWinsTwice::default)
        .always(promise("cups_are_sold_on_cards", "a cup is sold on a card").events((), |(), event| {
            let is_sold = event.event_type.as_str() == "CupSold";
            if is_sold && !event.key.as_str().starts_with("card-") { Err(event.key.to_string()) } else { Ok(()) }
        }))
        .eventually(promise("winners_are_shown", "who won is on the list in the end").at_the_end(
            (Vec::<Key>::new(), None::<Vec<Key>>),
            |(won, shown), seen| match seen {
                Seen::Event(event) if event.event_type.as_str() == "FreeCupEarned" => won.push(event.key.clone()),
                Seen::Answer(answer) if answer.at_the_end => *shown = answer.json().ok(),
                Seen::Event(_) | Seen::Answer(_) => {}
            },
            |(won, shown)| {
                let mut won = won.clone();
                won.sort();
                won.dedup();
                if shown.as_ref() == Some(&won) { Ok(()) } else { Err(format!("{won:?} won, {shown:?} are shown")) }
            },
        ))
        .sometimes(situation("a cup was free").events((), |(), event| event.event_type.as_str() == "FreeCupEarned"))
        .faults(Faults::swarm())
        .customers(3)
        .operations(60)
        .lasting(Duration::from_secs(5))
        .limits(|limits| limits.lane_open_max = 4)
        .check(seeds(5));
    assert_eq!(checked.seeds.len(), 5);
    assert!(checked.checks["nobody_wins_twice"] > 0 && checked.succeeded > 0, "{checked}");
}

/// Everything that a process takes from outside.
fn world(node: &str) -> World {
    World {
        node: NodeName::of(node),
        clock: Arc::new(SystemClock::new()),
        entropy: Arc::new(SystemEntropy::new()),
        hooks: Arc::new(NoHooks),
    }
}

fn cup(id: &str, key: &str, expectation: Expectation) -> NewEvent {
    NewEvent {
        id: EventId::of(id),
        event_type: EventType::of("CupSold"),
        key: Key::of(key),
        expectation,
        correlation: Some(CorrelationId::of("opening")),
        causation: None,
        source: Some(Source::of("till")),
        data: Data::of("ristretto"),
        attributes: Attributes::default(),
    }
}

async fn get(address: SocketAddr, path: &str) -> String {
    let mut stream = TcpStream::connect(address).await.expect("listens");
    let request = format!("GET {path} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.expect("is heard");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.expect("answers");
    answer
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bus_and_a_service_run_for_real() {
    let folder = std::env::temp_dir().join(format!("dacapo-released-program-{}", std::process::id()));
    std::fs::create_dir_all(&folder).expect("can be made");
    let path = folder.join("shop.db");

    // The bus.
    let store = SqliteStore::open(&path).expect("is new");
    let store = ThreadedStore::start(store, 1).expect("starts").at(&path);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("there is a port");
    let bus = listener.local_addr().expect("is bound");
    let config = ServerConfig {
        limits: Limits { credit_max: 8, ..Limits::default() },
        tokens: Tokens::Kept,
        ..ServerConfig::default()
    };
    let (trigger, shutdown) = Trigger::new();
    let parts = Parts { listener: server::tcp(listener), port: Arc::new(store), world: world("bus"), config, shutdown };
    let serving = tokio::spawn(server::serve(parts));

    // The service.
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("there is a port");
    let shop = listener.local_addr().expect("is bound");
    let world = world("points-1");
    let config =
        InstanceConfig { credit: 4, ..InstanceConfig::new(InstanceName::of("points-1"), world.entropy.next_u64()) };
    let machine: Box<dyn Machine> = Box::new(Instance::new(Points, config));
    let (stop, stopped) = watch::channel(false);
    let connector = TcpConnect::new(bus.to_string());
    assert_eq!(connector.host(), bus.to_string());
    let running = tokio::spawn(driver::run(machine, connector, Some(server::tcp(listener)), world, stopped));

    // A till that speaks the wire itself.
    let receipts = loop {
        let Ok((mut socket, _)) = tokio_tungstenite::connect_async(format!("ws://{bus}{}", wire::PATH)).await else {
            tokio::task::yield_now().await;
            continue;
        };
        let events: Vec<NewEvent> =
            (0..FREE_CUP).map(|cup_number| cup(&format!("cup-{cup_number}"), "card-ann", Expectation::Any)).collect();
        let guards = vec![Guard { key: Key::of("card-bob"), version: Version::ZERO }];
        let frame = ToBus::Publish(Publish { request: 7, events, guards });
        socket.send(Message::text(frame.encode())).await.expect("is sent");
        let Some(Ok(Message::Text(text))) = socket.next().await else { continue };
        match FromBus::decode(&text).expect("is a frame").remove(0) {
            FromBus::Receipts(receipts) if receipts.receipts == [Receipt::Throttled] => {}
            FromBus::Receipts(receipts) => break receipts,
            other => assert_eq!(other.kind(), "error", "a bus that recovers says so"),
        }
    };
    assert_eq!((receipts.request, receipts.receipts.len()), (7, FREE_CUP as usize));
    for (receipt, expected) in receipts.receipts.iter().zip(1..) {
        match receipt {
            Receipt::Accepted { position, version, time } => {
                assert_eq!(version, &Version(expected));
                assert!(*position >= Position(expected) && *time > WallTime(0));
            }
            Receipt::Duplicate { .. } => {}
            Receipt::Inconsistent { .. } | Receipt::Refused { .. } | Receipt::Throttled => panic!("{receipt:?}"),
        }
    }

    // What the service makes of it.
    let answer = loop {
        let answer = get(shop, "/cards/ann").await;
        if answer.contains(r#""free_cups":1"#) {
            break answer;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    };
    assert!(answer.starts_with("HTTP/1.1 200") && answer.contains(r#""points":0"#), "{answer}");
    assert!(get(bus, "/healthz").await.starts_with("HTTP/1.1 200"));

    stop.send_replace(true);
    running.await.expect("does not panic").expect("ends as it was asked to");
    trigger.pull();
    let ended: Result<(), ServeError> = serving.await.expect("does not panic");
    ended.expect("ends as it was asked to");

    // The store, as a tool reads it.
    let mut log = Log::open(&path).expect("is a store");
    let filter = Filter::parse(&["type:FreeCup*"]).expect("is a filter");
    let found = log.page(&filter, dacapo_reporting::log::Anchor::Newest, 10).expect("is read");
    assert_eq!(found.events.len(), 1);
    assert_eq!(found.events[0].key, Key::of("card-ann"));
    std::fs::remove_dir_all(&folder).expect("is ours");
}

#[test]
fn machines_are_driven_by_hand() {
    let clock = SystemClock::new();
    let spec = ServiceSpec::of(Points, 1);
    let mut machine = (spec.make)(InstanceConfig::new(InstanceName::of("points-1"), 1));
    machine.handle_input(clock.now(), Input::Started);
    assert!(matches!(machine.poll_output(), Some(Output::Connect)));
    machine.handle_input(clock.now(), Input::Connected);
    let Some(Output::Send(ToBus::Hello(hello))) = machine.poll_output() else { panic!("begins with a hello") };
    assert_eq!((hello.service.as_str(), hello.types.len()), ("points", 2));
    machine.check_invariants();

    let seen = Arc::new(Mutex::new(MemoryStore::new()));
    let mut store = seen.lock().expect("nobody panicked");
    let recovered = store.recover().expect("is empty");
    assert_eq!(recovered.position, Position::ZERO);
    assert_eq!(store.reader().expect("can be read").current_term().expect("has one"), recovered.term);
}

#[test]
fn a_store_is_held_to_the_suite_that_comes_with_the_simulator() {
    dacapo_sim::dacapo_properties::conformance::check(&mut || Box::new(MemoryStore::new()));
}

#[test]
fn a_search_says_how_it_ended() {
    use dacapo_sim::search::{
        Ended::{Bounded, Interrupted},
        Scope, search,
    };

    let scope = Scope { states_max: 100, ..Scope::default() };
    assert_eq!(search(scope, &mut |_| true).ended, Bounded(101));
    assert_eq!(search(Scope::default(), &mut |_| false).ended, Interrupted);
}

/// An error of the service's own, which `?` hands on.
#[derive(Debug)]
struct NoSuchCard;

impl std::fmt::Display for NoSuchCard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("there is no such card")
    }
}

impl std::error::Error for NoSuchCard {}

impl From<NoSuchCard> for Interrupt {
    fn from(error: NoSuchCard) -> Self {
        Self::Failed(error.to_string())
    }
}

#[test]
fn errors_of_a_service_become_interrupts() {
    let look_up = || -> Result<(), Interrupt> { Err(NoSuchCard)? };
    assert_eq!(look_up(), Err(Interrupt::Failed("there is no such card".to_owned())));
}

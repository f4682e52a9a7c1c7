//! The demonstration bank as it is deployed: a bus on a SQLite file with its threads, and its services, each started by
//! the functions that its commands call. Judged by the bank's own properties, over the log that the bus shows in the
//! end.

#![expect(clippy::print_stderr, reason = "programs say why they end")]

use std::sync::Arc;

use dacapo_backends::{
    SqliteStore,
    server::{self, Parts, ServerConfig, Trigger},
    sqlite::Options,
    threaded::ThreadedStore,
};
use dacapo_bank::{
    accounts::Accounts,
    bank,
    properties::{MoneyIsConserved, NoOverdraft},
    transactions::Transactions,
    users::Users,
};
use dacapo_core::{
    Event, NodeName, Term, Timestamp,
    store::Commit,
    system,
    trace::{Record, What},
};
use dacapo_programs::prelude::*;
use dacapo_properties::{Property, Scenario as _};
use dacapo_service::{Service, ServiceRunner};
use serde_json::Value;
use tokio::{net::TcpListener, signal::unix};

#[tokio::main]
async fn bus() {
    let path = "/var/lib/dacapo/bus.db";
    std::fs::create_dir_all("/var/lib/dacapo").expect("a folder can be made");
    let store = SqliteStore::open_with(path, Options::default()).expect("the store opens");
    let store = ThreadedStore::start(store, 2).expect("threads can be started").at(path);
    let listener = server::tcp(TcpListener::bind("0.0.0.0:7171").await.expect("the port is free"));
    let (trigger, shutdown) = Trigger::new();
    tokio::spawn(async move {
        let mut asked = unix::signal(unix::SignalKind::terminate()).expect("signals can be heard");
        asked.recv().await;
        trigger.pull();
    });
    let world = system::world(NodeName::of("bus"));
    let parts = Parts { listener, port: Arc::new(store), world, config: ServerConfig::default(), shutdown };
    if let Err(error) = server::serve(parts).await {
        eprintln!("{error}");
        std::process::exit(70);
    }
}

#[tokio::main]
async fn serve(service: impl Service) {
    if let Err(error) = ServiceRunner::new(service, "ws://bus:7171").listen("0.0.0.0:8080").run().await {
        eprintln!("{error}");
        std::process::exit(1);
    }
}

/// Holds the log to a property of the bank. The log does not say what was committed together: it is one commit here.
fn judge(mut property: impl Property, events: &[Event]) -> Result<(), String> {
    let events = events.iter().cloned().map(Arc::new).collect();
    let commit = Arc::new(Commit { sequence: 1, term: Term(1), events, ..Commit::default() });
    let what = What::CommitDurable { commit };
    let record = Record { step: 1, at: Timestamp(0), node: NodeName::of("bus"), what };
    property.observe(&record).and_then(|()| property.finish()).map_err(|violation| violation.message)
}

#[test]
fn the_bank_as_it_is_deployed_keeps_its_promises() {
    let programs = [
        program("bus", 1, bus),
        program("accounts", 2, || serve(Accounts)),
        program("users", 1, || serve(Users)),
        program("transactions", 1, || serve(Transactions)),
    ];
    let log = promise("log_is_right", "no account is overdrawn, and no penny appears or vanishes").at_the_end(
        Vec::<Event>::new(),
        |log, seen| {
            if let Seen::Answer(answer) = seen
                && answer.service.as_str() == "bus"
                && let Ok(mut page) = answer.json::<Value>()
            {
                log.extend(serde_json::from_value::<Vec<Event>>(page["events"].take()).expect("these are events"));
            }
        },
        |log| {
            judge(NoOverdraft::default(), log)?;
            judge(MoneyIsConserved::default(), log)
        },
    );
    let checked = Simulation::of_programs(programs)
        .named("deployed-bank")
        .workload(|draw, shape| {
            bank()
                .workload(draw, shape.customers, shape.operations, shape.lasting.as_micros() as u64)
                .expect("is drawn")
                .operations
        })
        .inspect(|_| vec![Operation::get("bus", "/v1/events?limit=1000")])
        .eventually(log)
        .check(seeds(dacapo_testkit::repeats(4, 10)));
    println!("{checked}");
    assert!(checked.succeeded > 100, "{checked}");
}

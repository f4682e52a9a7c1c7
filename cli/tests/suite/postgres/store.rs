//! The store itself, on one server.

use std::{sync::Arc, thread};

use dacapo_backends::{
    cluster::{Blocking, Sight, cases},
    postgres::{Address, Postgres},
};
use dacapo_core::{
    EventId, EventType, Key, NewEvent, Position, ServiceName, Term, Version, WallTime,
    store::{Commit, LaneChange, LaneRecord, Query, Reader as _, Store as _, StoreError},
};
use dacapo_properties::conformance;

use crate::support::postgres::Server;

pub(crate) fn open(url: &str) -> Result<Blocking<Postgres>, StoreError> {
    let address = Address::parse(url)?;
    Blocking::open(async move { Postgres::open(&address).await })
}

/// The events at these positions, each the first of its key.
pub(crate) fn events(term: Term, positions: std::ops::RangeInclusive<u64>) -> Commit {
    let event = |at: u64| {
        let event =
            NewEvent::new(EventId::of(format!("e-{at}")), EventType::of("Noted"), Key::of(format!("k-{at}")), &at);
        Arc::new(event.accepted(Position(at), Version(1), WallTime(at)))
    };
    Commit { term, events: positions.map(event).collect(), ..Commit::default() }
}

/// What a person is told to correct.
pub(crate) fn refusal(url: &str) -> String {
    match open(url) {
        Err(StoreError::NotAStore(sentence)) => sentence,
        other => panic!("{url} is not refused: {other:?}"),
    }
}

/// `DACAPO_POSTGRES_URL` names an empty database to try in place of a new server: another engine, or a pooler.
#[test]
fn it_conforms_and_fences() {
    let named = std::env::var("DACAPO_POSTGRES_URL").ok();
    let server = if named.is_some() { None } else { Server::start().inspect(|server| server.set("fsync", "off")) };
    let Some(url) = named.or(server.as_ref().map(Server::url)) else { return };
    let (mut number, mark) = (0, if url.contains('?') { '&' } else { '?' });
    let mut make = || {
        number += 1;
        open(&format!("{url}{mark}log=case-{number}")).expect("opens")
    };
    cases::check(&mut make);
    conformance::check(&mut || Box::new(make()));
}

#[test]
fn a_log_is_made_once_and_only_where_it_can_be_kept() {
    let Some(server) = Server::start() else { return };
    let url = server.url();
    thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| open(&url).expect("opens beside the others"));
        }
    });
    open(&format!("{url}?options=-c%20default_transaction_read_only%3Don")).expect("writes nothing the next time");
    server.sql("INSERT INTO dacapo_main.versions VALUES (99)");
    assert!(refusal(&url).contains("has schema 99"));

    server.sql("CREATE SCHEMA dacapo_other; CREATE TABLE dacapo_other.events ()");
    assert!(refusal(&format!("{url}?log=other")).contains("something else than a log"));
    server.sql("CREATE DATABASE latin ENCODING LATIN1 TEMPLATE template0");
    assert!(refusal(&format!("{url}?dbname=latin")).contains("LATIN1"));
    assert!(refusal(&format!("{url}?dbname=none")).contains("createdb"));

    server.sql("CREATE USER plain; CREATE SCHEMA dacapo_granted AUTHORIZATION plain");
    assert!(refusal(&format!("{url}?user=plain&log=new")).contains("permission denied"));
    let mut store = open(&format!("{url}?user=plain&log=granted")).expect("a schema of its own is enough");
    let term = store.recover().expect("recovers").term;
    store.commit(&events(term, 1..=1)).expect("commits");
}

#[test]
fn odd_text_and_totals_are_kept_across_a_crash_and_plans_use_indexes() {
    let Some(mut server) = Server::start() else { return };
    let mut store = open(&server.url()).expect("opens");
    let whole_tables = |store: &Blocking<Postgres>| {
        let reads = store.call(|postgres| {
            let postgres = postgres.clone();
            Box::pin(async move { postgres.whole_table_reads().await })
        });
        Vec::from_iter(reads.expect("are explained"))
    };
    assert_eq!(whole_tables(&store), []);
    server.sql("ANALYZE");
    assert_eq!(whole_tables(&store), [], "also where the tables are known to be empty");

    let term = store.recover().expect("recovers").term;
    let lane = LaneRecord {
        service: ServiceName::of("NULL"),
        key: Key::of("'); -- @.lead $1 {\"\\,} \u{10FFFF}"),
        next_version: Version(1),
        failures: u32::MAX,
        parked: Some("a zero \0 byte\r\n".to_owned()),
    };
    store.commit(&Commit { lanes: vec![LaneChange::Put(lane.clone())], ..events(term, 1..=2_000) }).expect("commits");
    store.commit(&events(term, 2_001..=2_005)).expect("commits");
    server.restart();
    assert_eq!(store.recover().expect("connects again").lanes, [lane]);
    for (sight, all) in [(Sight::Shown, 2_000), (Sight::End, 2_005)] {
        let standing = store.seeing(sight).ask(Postgres::standing).expect("is read");
        assert_eq!((standing.end.0, standing.keys, standing.correlations), (all, all, all));
    }

    server.sql("ANALYZE; UPDATE dacapo_main.events SET data = '0' WHERE position = 7");
    assert!(matches!(store.query(&Query::default()), Err(StoreError::Damaged(_))));
    assert_eq!(whole_tables(&store), []);
    server.sql("DROP INDEX dacapo_main.events_id");
    assert_eq!(whole_tables(&store), [("look_up", "events".to_owned()), ("query", "events".to_owned())]);
}

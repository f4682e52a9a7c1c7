//! The store on a primary and its replica: who answers, and what becomes of writes that cannot be replicated.

use std::{thread, time::Duration};

use dacapo_backends::{
    StoreReader,
    cluster::{Database, Sight, Written},
};
use dacapo_core::store::{Query, Store as _, StoreError};

use super::{
    store::{events, open},
    verbs::doctor,
};
use crate::support::{
    free_port,
    postgres::{Replicates, Server, until, url},
};

#[test]
fn without_its_synchronous_replica_a_write_is_never_acknowledged_and_none_pile_up() {
    let Some(primary) = Server::start() else { return };
    let mut replica = primary.replica(free_port(), Replicates::Asynchronously);
    // Neither of these settings may reach a commit.
    primary.sql(
        "CREATE USER plain; GRANT CREATE ON DATABASE postgres TO plain;
         ALTER USER plain SET synchronous_commit = off; ALTER USER plain SET client_min_messages = error",
    );
    let store = open(&format!("{}?user=plain", primary.url())).expect("opens");
    let replication = || store.call(Database::replication).expect("is told without pg_monitor");
    assert!(replication().risk().is_some_and(|risk| risk.contains("is asynchronous")));
    let name = format!("replica_{}", replica.port());
    for (names, awaited, missing) in [
        (format!("ANY 2 (\"a, (b\", \"{name}\")"), 2, 1),
        ("other, another".to_owned(), 1, 1),
        ("1(*)".to_owned(), 1, 0),
    ] {
        primary.set("synchronous_standby_names", &names);
        until(&names, || (replication().awaited, replication().missing()) == (awaited, missing));
    }
    assert_eq!(replication().risk(), None);

    replica.kill();
    until("the replica is missed", || replication().missing() == 1);
    let row = store.call(Database::row).expect("is read");
    let waiting = "FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND usename = 'plain'";
    // The thread is not joined if something fails, since it would wait for the replica.
    let (first, seen) = (store.seeing(Sight::End), row.clone());
    let first = thread::spawn(move || first.call(|it| it.write(seen.clone(), seen.taken_over(1, "http://bus"), None)));
    primary.wait_for(&format!("SELECT true {waiting}"));
    for _ in 0..5 {
        let abandoned = store.call(|it| {
            let write = tokio::time::timeout(Duration::from_millis(100), it.write(row.clone(), row.beaten(), None));
            Box::pin(async { Ok(write.await.is_err()) })
        });
        assert_eq!(abandoned, Ok(true));
    }
    assert_eq!(store.call(Database::row), Ok(row.clone()), "reads do not wait, and do not see it");
    let findings = doctor(&primary.url());
    assert!(findings.contains("bad replication: 1 synchronous replica is missing"), "{findings}");
    assert!(matches!(store.call(|it| it.write(row.clone(), row.beaten(), None)), Err(StoreError::Io(_))));
    primary.wait_for("SELECT count(*) = 1 FROM pg_stat_activity WHERE usename = 'plain' AND state = 'active'");
    primary.sql(&format!("SELECT pg_cancel_backend(pid) {waiting}"));
    let written = first.join().expect("ends");
    assert!(matches!(written, Ok(Written::Warned(_))), "{written:?}");
}

#[test]
fn reads_go_to_a_replica_that_keeps_up_and_writes_to_the_newest_primary() {
    let Some(former) = Server::start() else { return };
    let replica = former.replica(free_port(), Replicates::Asynchronously);
    let all = url(&[free_port(), former.port(), replica.port()]);
    let mut store = open(&all).expect("a dead host is passed over");
    let term = store.recover().expect("recovers").term;
    let shown = |url: &str| StoreReader::open(url).and_then(|mut reader| reader.standing()).map(|it| it.end.0);
    store.commit(&events(term, 1..=1)).and_then(|()| store.show()).expect("commits");
    until("a replica alone is enough to read", || shown(&replica.url()) == Ok(1));
    assert!(matches!(open(&replica.url()), Err(StoreError::Io(why)) if why.contains("replica")));
    until("the replica is asked", || {
        let _ = store.call(|it| it.query(Sight::Replica, Query::default()));
        replica.sql("SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'SELECT * FROM%.query(%'") != "0"
    });

    replica.sql("SELECT pg_wal_replay_pause()");
    replica.wait_for("SELECT pg_get_wal_replay_pause_state() = 'paused'");
    store.commit(&events(term, 2..=2)).and_then(|()| store.show()).expect("commits");
    until("a replica that lags is passed over", || shown(&all) == Ok(2));
    replica.sql("SELECT pg_wal_replay_resume()");
    until("it has caught up", || shown(&replica.url()) == Ok(2));

    former.pause();
    assert_eq!(shown(&all), Ok(2), "a paused host is passed over");
    former.resume();
    replica.promote();
    // The former primary runs on, and its row is the further one.
    former.sql("UPDATE dacapo_main.lead SET term = 50");
    until("the promotion is noticed", || store.call(Database::row).is_ok_and(|row| row.tenure.term == term));
    store.commit(&events(term, 3..=3)).expect("commits");
    assert_eq!([&former, &replica].map(|server| server.sql("SELECT position FROM dacapo_main.lead")), ["2", "3"]);
}

#[test]
fn an_archiver_that_confirms_commits_is_no_synchronous_replica() {
    let Some(primary) = Server::start() else { return };
    let (_promotable, archiver) = [(); 2].map(|()| primary.replica(free_port(), Replicates::Asynchronously)).into();
    let store = open(&primary.url()).expect("opens");
    let follows = format!("host=127.0.0.1 port={} user=dacapo application_name=barman_receive_wal", primary.port());
    archiver.set("primary_conninfo", &follows);
    primary.set("synchronous_standby_names", "barman_receive_wal");
    primary.wait_for("SELECT count(*) = 1 FROM pg_stat_replication WHERE sync_state = 'sync'");
    let replication = store.call(Database::replication).expect("is told");
    assert!(replication.risk().is_some_and(|risk| risk.contains("is asynchronous")), "{replication:?}");
}

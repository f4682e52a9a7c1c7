//! What counts as a restore. The term tells, since buses read the time of a restore from it.

use dacapo_backends::{SqliteReader, cluster::Database};
use dacapo_core::{
    Term,
    store::{Reader as _, Store as _},
};

use super::store::{events, open};
use crate::{
    operate::restore::ends,
    support::{
        Scratch, free_port,
        postgres::{Replicates, Server},
    },
};

/// The year 2001 in milliseconds.
const RESTORED: Term = Term(1_000_000_000_000);

/// Leaves the log as 0.6.0 wrote it.
const WITHOUT_WITNESS: &str = "DELETE FROM dacapo_main.terms WHERE term = -1";

fn server_with_log() -> Option<Server> {
    let server = Server::start()?;
    let mut store = open(&server.url()).expect("opens");
    let term = store.recover().expect("recovers").term;
    store.commit(&events(term, 1..=3)).expect("commits");
    store.show().expect("shows");
    Some(server)
}

/// Opens the log as a bus does.
fn term(url: &str) -> Term {
    open(url).expect("opens").current_term().expect("is read")
}

#[test]
fn a_dump_of_any_release_counts_as_one_restore() {
    let Some(server) = server_with_log() else { return };
    let last_row = open(&server.url()).expect("opens").call(Database::row).expect("is read");
    for release in ["new", "old"] {
        for (way, flag) in [("whole", "--single-transaction"), ("parallel", "--jobs=2")] {
            let url = server.restored_dump(&format!("{release}_{way}"), flag);
            let raised = term(&url);
            assert!(raised > RESTORED, "{url}");
            assert_eq!(term(&url), raised);
            let ended = open(&url).expect("opens").call(|it| it.last_row(Term(1))).expect("is read");
            assert_eq!(ended.answer.as_ref(), Some(&last_row), "a bus of that term finds no loss");
        }
        server.sql(WITHOUT_WITNESS);
    }
}

#[test]
fn maintenance_a_failover_and_an_upgrade_are_no_restore() {
    let Some(server) = server_with_log() else { return };
    let replica = server.replica(free_port(), Replicates::Asynchronously);
    replica.promote();
    server.sql(WITHOUT_WITNESS);
    for server in [server, replica] {
        server.sql("VACUUM (FULL, FREEZE) dacapo_main.lead, dacapo_main.terms, dacapo_main.versions");
        assert_eq!(term(&server.url()), Term(1));
    }
}

#[test]
fn the_dump_of_a_release_with_the_witness_is_a_restore_also_after_a_write() {
    let Some(server) = Server::start() else { return };
    server.sql(include_str!("../released/0dad6746/postgres.sql"));
    server.sql("UPDATE dacapo_main.lead SET writes = writes + 1");
    assert!(term(&server.url()) > RESTORED);
}

#[test]
fn a_dump_that_an_older_release_has_gone_on_with_is_no_restore() {
    let Some(server) = Server::start() else { return };
    server.sql(include_str!("../released/c302c72f/postgres.sql"));
    server.sql("UPDATE dacapo_main.lead SET writes = writes + 1");
    assert!(term(&server.url()) < RESTORED);
}

#[test]
fn a_copy_of_a_dump_and_a_log_that_gets_lost_events_count_as_restored() {
    let Some(server) = server_with_log() else { return };
    let (scratch, dumped) = (Scratch::new("noticed"), server.restored_dump("dumped", "--single-transaction"));
    ends(0, &scratch, &format!("copy --from {dumped} --to copy.db"));
    let mut copy = SqliteReader::open_read_only(scratch.join("copy.db")).expect("opens");
    assert!(copy.current_term().expect("is read") > RESTORED);

    ends(0, &scratch, &format!("restore --lost copy.db --db {}", server.url()));
    assert!(term(&server.url()) > RESTORED);
}

#[test]
fn the_statement_of_the_manual_makes_a_log_count_as_restored() {
    let Some(server) = server_with_log() else { return };
    let manual = include_str!("../../../../docs/reference/restores.md");
    server.sql(manual.lines().find(|line| line.starts_with("UPDATE ")).expect("is there"));
    assert!(term(&server.url()) > RESTORED);
}

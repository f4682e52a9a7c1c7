//! What counts as a restore. The term tells, since buses read the time of a restore from it.

use dacapo_backends::{SqliteReader, cluster::Database};
use dacapo_core::{
    Term,
    store::{Reader as _, Store as _},
};

use super::store::{events, open};
use crate::support::{
    Running, Scratch, ends, free_port,
    postgres::{Replicates, Server},
    process,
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
fn a_dump_whose_witness_seems_to_be_in_its_place_is_a_restore() {
    let Some(server) = server_with_log() else { return };
    let url = server.restored_dump("again", "--single-transaction");
    let as_before = "BEGIN; ALTER TABLE dacapo_main.terms DROP CONSTRAINT terms_pkey;
        UPDATE dacapo_main.terms SET numbers = ARRAY[txid_current(), tableoid::bigint] WHERE term = -1;
        ALTER TABLE dacapo_main.terms ADD PRIMARY KEY (term); COMMIT";
    server.sql_at(&url, as_before);
    assert!(term(&url) > RESTORED);
}

#[test]
fn rows_that_were_inserted_anew_pause_the_couriers_unless_a_bus_has_watched() {
    // So does pg_repack, and a restore of data alone.
    const REINSERT: &str = "UPDATE dacapo_main.terms SET term = term";
    let Some(server) = Server::start() else { return };
    let scratch = Scratch::new("noticed-repack");
    let serve =
        || process::ready(Running::start(&scratch, &["serve", "--store", &server.url(), "--listen", "127.0.0.1:0"]));
    let mut bus = serve();
    let script = r#"bus:register("shop") bus:outside("mail", { key_lifetime = 1e10 }) bus:add_event_listener("Paid", function() end)"#;
    std::fs::write(scratch.join("shop.lua"), script).expect("is written");
    let _service = process::service(&scratch, &bus, "shop.lua", &["--outside", "mail=http://127.0.0.1:9"]);
    bus.until("$service/shop.mail", |events| !events.is_empty());
    let pauses =
        |bus: &process::Bus| bus.events("$service/shop.mail").into_iter().filter(|it| it["type"] == "$Paused").count();

    server.sql(REINSERT);
    assert_eq!(bus.running.end(), Some(0));
    let mut bus = serve();
    assert_eq!(pauses(&bus), 0);

    assert_eq!(bus.running.end(), Some(0));
    server.sql(REINSERT);
    server.sql("REINDEX TABLE CONCURRENTLY dacapo_main.terms");
    let mut bus = serve();
    bus.until("$service/shop.mail", |events| events.iter().any(|it| it["data"]["by"] == "$possible-restore"));
    // A service that makes no calls itself decides nothing: neither for the next bus, nor for this one.
    ends(0, &scratch, &format!("pause --resume shop --bus {}", bus.url));
    assert_eq!(bus.running.end(), Some(0));

    let mut bus = serve();
    ends(0, &scratch, &format!("pause --resume shop --bus {}", bus.url));
    std::fs::write(scratch.join("late.lua"), script.replace("shop", "late")).expect("is written");
    let _late = process::service(&scratch, &bus, "late.lua", &["--outside", "mail=http://127.0.0.1:9"]);
    bus.until("$service/late.mail", |events| events.iter().any(|it| it["type"] == "$Paused"));
    assert!(
        ends(0, &scratch, &format!("why --service late.mail --bus {}", bus.url)).contains("may have been restored")
    );
    ends(0, &scratch, &format!("pause --resume shop.mail --bus {}", bus.url));
    assert_eq!(bus.running.end(), Some(0));
    assert_eq!(pauses(&serve()), 2, "it is decided");
    assert!(term(&server.url()) < RESTORED);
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

//! A bus does not start on a missing or half restored store, and no export succeeds beyond the end of a log.

use std::{fs, path::Path, process::Command};

use serde_json::json;

use super::restore::serve;
use crate::support::{
    Running, Scratch, dacapo, ends, free_port,
    postgres::{self, Replicates, Server},
    process,
};

/// Leaves `monday.db` with one event, and `former.db` with two.
fn two_stores(test: &str) -> Scratch {
    let scratch = Scratch::new(test);
    let bus = serve(&scratch, "former.db");
    bus.publish("Opened", &["shop"], &json!({}));
    ends(0, &scratch, "backup --db former.db -o monday.db");
    bus.publish("Paid", &["shop"], &json!({}));
    assert!(Command::new("mkfifo").arg(scratch.join("pipe")).status().expect("starts").success());
    scratch
}

/// Kills a command while it reads the file `pipe`.
fn kill_at_the_pipe(directory: &Path, line: &str) {
    let mut running = Running::start(directory, &line.split(' ').collect::<Vec<_>>());
    let _pipe = fs::File::options().write(true).open(directory.join("pipe")).expect("opens once it has a reader");
    running.kill();
}

#[track_caller]
fn is_refused(directory: &Path, store: &str, why: &str) {
    let said = ends(72, directory, &format!("serve --no-create --listen 127.0.0.1:0 --db {store}"));
    assert!(said.contains(why), "{said}");
}

/// Starts a bus, and returns what it has logged.
fn log_of_a_start(directory: &Path, store: &str, more: &[&str]) -> String {
    let log = fs::File::create(directory.join("log")).expect("is made");
    let arguments = [&["serve", "--db", store, "--listen", "127.0.0.1:0"], more].concat();
    let bus = process::ready(Running::of(dacapo(directory).args(arguments).stderr(log)));
    assert_eq!(bus.ask("GET", "/readyz", "").0, 200);
    fs::read_to_string(directory.join("log")).expect("can be read")
}

fn is_created_only_if_allowed(directory: &Path, store: &str) {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free");
    ends(70, directory, &format!("serve --listen {} --db {store}", taken.local_addr().expect("is bound")));
    for fails in ["token revoke ops", "token list", "serve --auth --listen 127.0.0.1:0", "personal Paid a..b"] {
        ends(2, directory, &format!("{fails} --db {store}"));
    }
    is_refused(directory, store, "there is no store");
    assert!(log_of_a_start(directory, store, &[]).contains("created a new, empty store"));
    assert!(!log_of_a_start(directory, store, &["--no-create"]).contains("created"));
}

fn lost_events_are_finished_or_given_up(directory: &Path, store: &str) {
    let give_up = format!("restore --give-up --db {store}");
    for ending in [&give_up, &format!("restore --lost former.db --db {store}")] {
        kill_at_the_pipe(directory, &format!("restore --lost pipe --db {store}"));
        ends(2, directory, &format!("restore --lost none --db {store}"));
        is_refused(directory, store, "`dacapo restore --lost` was interrupted");
        assert!(ends(2, directory, &format!("copy --from {store} --to copy.db")).contains("is unfinished"));
        ends(0, directory, &format!("verify --db {store}"));
        ends(0, directory, ending);
        assert!(ends(0, directory, &give_up).contains("no unfinished restore"));
    }
    assert_eq!(serve(directory, store).events("shop").len(), 2);
}

#[test]
fn a_new_file_is_refused_or_announced() {
    let scratch = Scratch::new("no-create");
    is_refused(&scratch, "unmounted/bus.db", "there is no store");
    fs::write(scratch.join("empty.db"), "").expect("is written");
    ends(2, &scratch, "restore --lost none --db empty.db");
    is_refused(&scratch, "empty.db", "there is no store");
    is_created_only_if_allowed(&scratch, "bus.db");
}

#[test]
fn a_store_that_was_served_is_not_begun_again_unasked() {
    let scratch = Scratch::new("served-before");
    fs::create_dir(scratch.join("disk")).expect("is made");
    log_of_a_start(&scratch, "disk/bus.db", &[]);
    fs::rename(scratch.join("disk"), scratch.join("unmounted")).expect("is moved");
    fs::create_dir(scratch.join("disk")).expect("is made");
    let said = ends(72, &scratch, "serve --listen 127.0.0.1:0 --db ./disk/bus.db");
    assert!(said.contains("has served it before") && said.contains("--create"), "{said}");
    for other in ["serve --listen 127.0.0.1:0", "token new ops --administer", "personal Paid name"] {
        assert!(ends(72, &scratch, &format!("{other} --db unmounted/../disk/bus.db")).contains("has served it before"));
    }
    assert_eq!(fs::read_dir(scratch.join("disk")).expect("is there").count(), 0);
    assert!(log_of_a_start(&scratch, "disk/bus.db", &["--create"]).contains("created a new, empty store"));
}

#[test]
fn a_restore_revives_no_revoked_token() {
    let scratch = Scratch::new("restore-revoked");
    for name in ["ops", "teller", "renewed"] {
        ends(0, &scratch, &format!("token new {name} --read --db bus.db"));
    }
    ends(0, &scratch, "backup --db bus.db -o monday.db");
    for change in ["revoke teller", "revoke renewed", "new renewed --read"] {
        ends(0, &scratch, &format!("token {change} --db bus.db"));
    }
    let revoked = || {
        let list = ends(0, &scratch, "token list --db bus.db");
        let words: Vec<&str> = list.split_whitespace().collect();
        ["ops", "teller", "renewed"].map(|name| words.windows(2).any(|pair| pair == [name, "revoked"]))
    };
    assert!(ends(0, &scratch, "restore monday.db --db bus.db").contains("renewed, teller again"));
    assert_eq!(revoked(), [false, true, true]);
    // As after a restore that was killed before it removed its marker.
    fs::write(scratch.join("bus.db.unfinished-restore"), ".before-restore\n").expect("is written");
    assert!(ends(0, &scratch, "restore monday.db --db bus.db").contains("--lost bus.db.before-restore --db"));
    assert_eq!(revoked(), [false, true, true]);
    ends(0, &scratch, "restore --lost bus.db.before-restore --db bus.db");
    assert_eq!(revoked(), [false, true, false]);
    assert!(ends(0, &scratch, "restore monday.db --db elsewhere.db").contains("revoke again"));
}

#[test]
fn a_following_backup_is_not_taken_for_the_store() {
    let scratch = two_stores("served-backup");
    fs::write(scratch.join("monday.db.following"), "").expect("is written");
    for verb in [
        "restore former.db",
        "restore --lost former.db",
        "serve --listen 127.0.0.1:0",
        "token new x --read",
        "personal Paid name",
    ] {
        assert!(ends(2, &scratch, &format!("{verb} --db monday.db")).contains("is a following backup"));
    }
}

#[test]
fn a_file_is_refused_until_its_restore_is_finished_or_given_up() {
    let scratch = two_stores("unfinished-restore");
    // First on an empty disk, then over a store.
    for ending in ["restore monday.db --db bus.db", "restore --give-up --db bus.db"] {
        kill_at_the_pipe(&scratch, "restore monday.db --db bus.db --forgotten pipe");
        ends(2, &scratch, "restore monday.db --db bus.db --forgotten none");
        assert!(ends(2, &scratch, "restore --lost former.db --db bus.db").contains("is unfinished"));
        is_refused(&scratch, "bus.db", "`dacapo restore BACKUP` was interrupted");
        ends(0, &scratch, ending);
        assert!(!scratch.join("bus.db.restoring").exists());
        assert_eq!(serve(&scratch, "bus.db").events("shop").len(), 1);
    }
    lost_events_are_finished_or_given_up(&scratch, "bus.db");
}

#[test]
fn a_kill_between_the_renames_of_a_restore_loses_nothing_of_a_crashed_store() {
    let scratch = two_stores("restore-renames");
    let mut bus = Running::start(&scratch, &["serve", "--db", "former.db", "--listen", "127.0.0.1:0"]);
    let url = bus.line()["bus"].as_str().expect("says where").to_owned();
    ends(0, &scratch, &format!("publish --type Refunded --key shop --bus {url}"));
    bus.kill();
    let copy = |from: &str, to: &str| fs::copy(scratch.join(from), scratch.join(to)).expect("is copied");
    let interrupt = |store: &str, log: &str| {
        fs::write(scratch.join(format!("{store}.unfinished-restore")), ".before-restore\n").expect("is written");
        copy("former.db", &format!("{store}.before-restore"));
        copy("former.db-wal", &format!("{store}{log}"));
    };
    interrupt("given-up", "-wal");
    ends(0, &scratch, "restore --give-up --db given-up");
    assert!(ends(0, &scratch, "events --db given-up").contains("Refunded"));

    interrupt("separated", "-wal");
    interrupt("moved", ".before-restore-wal");
    interrupt("replaced", ".before-restore-wal");
    copy("monday.db", "replaced");
    for store in ["separated", "moved", "replaced"] {
        let said = ends(0, &scratch, &format!("restore monday.db --db {store}"));
        let bring_back = format!("restore --lost {store}.before-restore --db {store}");
        assert!(said.contains("2 events are not in the backup") && said.contains(&bring_back), "{said}");
    }
}

#[test]
fn a_missing_or_half_restored_log_on_postgres_is_refused() {
    let Some(server) = Server::start() else { return };
    let (scratch, store) = (two_stores("unfinished-postgres"), server.url());
    is_created_only_if_allowed(&scratch, &format!("{store}?log=new"));
    ends(0, &scratch, &format!("copy --from monday.db --to {store}"));
    lost_events_are_finished_or_given_up(&scratch, &store);

    server.sql("ALTER TABLE dacapo_main.completions DROP CONSTRAINT completions_pkey");
    ends(2, &scratch, &format!("restore --give-up --db {store}"));
    is_refused(&scratch, &store, "pg_restore");
}

#[test]
fn an_export_after_a_position_that_the_log_never_had_fails() {
    let scratch = Scratch::new("beyond-the-end");
    let bus = serve(&scratch, "bus.db");
    bus.publish("Opened", &["one", "two"], &json!({}));
    let of_bus = format!("events --bus {}", bus.url);
    for reader in [&of_bus, "events --db bus.db", "export bus.db -o export.jsonl"] {
        let said = ends(2, &scratch, &format!("{reader} after:3"));
        assert!(said.contains("ends at position 2, so it never had position 3"), "{said}");
        assert!(!scratch.join("export.jsonl").exists());
        ends(0, &scratch, &format!("{reader} after:2 before:9"));
    }
    ends(2, &scratch, &format!("{of_bus} --follow after:3"));
}

#[test]
fn a_replica_that_is_behind_does_not_fail_an_export() {
    let Some(primary) = Server::start() else { return };
    let scratch = two_stores("replica-behind");
    ends(0, &scratch, &format!("copy --from monday.db --to {}", primary.url()));
    let replica = primary.replica(free_port(), Replicates::Synchronously);
    replica.sql("SELECT pg_wal_replay_pause()");
    replica.wait_for("SELECT pg_get_wal_replay_pause_state() = 'paused'");
    let both = postgres::url(&[replica.port(), primary.port()]);
    let leader = serve(&scratch, &both);
    let mut standby = Running::start(&scratch, &["serve", "--db", &both, "--listen", "127.0.0.1:0"]);
    let url = standby.line()["bus"].as_str().expect("says where").to_owned();
    leader.publish("Paid", &["one", "two"], &json!({}));
    for source in [format!("--bus {url}"), format!("--db {both}")] {
        assert!(ends(0, &scratch, &format!("events {source} after:2")).contains("two@1"));
        assert!(ends(2, &scratch, &format!("events {source} after:4")).contains("never had"));
    }
}

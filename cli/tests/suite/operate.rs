//! Operating a bus that is at work: restarting it, backing it up, asking why a lane stands still.

mod alerts;
mod backup_lag;
mod following;
#[cfg(target_os = "linux")]
mod no_hard_links;
mod old_calls;
mod pause;
pub(crate) mod restore;
mod wrong_store;

use std::{path::Path, time::Duration};

use dacapo_backends::{SqliteReader, SqliteStore};
use dacapo_core::{
    Position,
    store::{Completion, Query, Reader as _, Store as _},
};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use crate::support::{
    self, Scratch, code, prints, run, stderr, stdout,
    traffic::{self, PATIENCE, Server, Traffic, judge},
};

/// On a thread that may wait, while the traffic goes on.
#[expect(clippy::disallowed_methods, reason = "real processes are waited for, and nothing is simulated")]
fn aside<T: Send + 'static>(wait: impl FnOnce() -> T + Send + 'static) -> tokio::task::JoinHandle<T> {
    tokio::task::spawn_blocking(wait)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bus_that_is_asked_to_end_and_started_again_delivers_nothing_twice() {
    let scratch = Scratch::new("graceful");
    let mut traffic = Traffic::start();
    for _ in 0..4 {
        let server = Server::start(scratch.path());
        traffic.meet(&server);
        traffic.flows().await;
        let ended = aside(move || server.end()).await.expect("does not panic");
        assert_eq!(ended, Some(0), "it ends by itself, and well");
        traffic.lose();
    }
    let server = Server::start(scratch.path());
    traffic.meet(&server);
    let (accepted, auditor) = traffic.finish().await;
    drop(server);
    judge(&scratch.path().join("kill.db"), &accepted);
    assert_eq!(auditor.delivered_again, 0, "what was delivered before the end was answered before it");
    assert_eq!(auditor.already, 0, "and every answer arrived");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_made_under_load_is_a_prefix_of_the_log_with_its_completions() {
    let scratch = Scratch::new("backup");
    let (db, bus) = (scratch.path().join("kill.db"), |server: &Server| format!("http://{}", server.address));
    let mut traffic = Traffic::start();
    let server = Server::start(scratch.path());
    traffic.meet(&server);
    traffic.flows().await;
    let url = bus(&server);
    let directory = scratch.path().to_owned();
    let made = aside(move || {
        let of_file = run(&directory, &["backup", "--db", "kill.db", "-o", "by-file.db", "--json"]);
        let of_bus = run(&directory, &["backup", "--bus", &url, "-o", "by-bus.db", "--json"]);
        let again = run(&directory, &["backup", "--bus", &url, "-o", "by-file.db"]);
        let never = run(&directory, &["backup", "--db", "kill.db", "-o", "by-bus.db"]);
        (of_file, of_bus, again, never)
    });
    let (of_file, of_bus, again, never) = made.await.expect("does not panic");
    traffic.flows().await;
    let (accepted, _) = traffic.finish().await;
    drop(server);
    judge(&db, &accepted);
    for refused in [again, never] {
        assert_eq!(code(&refused), 2, "{}", stderr(&refused));
        assert!(stderr(&refused).contains("overwrites nothing"), "{}", stderr(&refused));
    }
    for (name, output) in [("by-file.db", of_file), ("by-bus.db", of_bus)] {
        assert_eq!(code(&output), 0, "{}", stderr(&output));
        let object: serde_json::Value = serde_json::from_str(&stdout(&output)).expect("is a line");
        let position = object["position"].as_u64().expect("tells where it ends");
        assert!(position > 0 && position < end_of(&db).0, "made in the midst: {object}");
        is_prefix(&scratch.path().join(name), &db, Position(position));
    }
    let left: Vec<_> = std::fs::read_dir(scratch.path())
        .expect("can be listed")
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
        .filter(|name| name.contains("partial") || name.ends_with("-backup"))
        .collect();
    assert!(left.is_empty(), "nothing is left behind: {left:?}");
}

fn end_of(path: &Path) -> Position {
    let mut reader = SqliteReader::open_read_only(path).expect("is a store");
    reader.standing().expect("can be read").end
}

/// The backup's log is the beginning of the other one, and so are its completions; and a bus begins from it.
fn is_prefix(backup: &Path, whole: &Path, end: Position) {
    let mut whole = SqliteReader::open_read_only(whole).expect("is a store");
    let mut restored = SqliteStore::open(backup).expect("a backup is a store");
    restored.check().expect("and a sound one");
    let mut query = Query::default();
    let mut next = Position(1);
    while next <= end {
        let (copy, original) = (restored.query(&query).expect("reads"), whole.query(&query).expect("reads"));
        let original: Vec<_> = original.events.into_iter().filter(|event| event.position <= end).collect();
        assert_eq!(copy.events, original);
        let positions: Vec<Position> = original.iter().map(|event| event.position).collect();
        let copied = restored.completions(&positions).expect("reads");
        // A completion is in the commit of what it produced, and an audit comes of each.
        let in_time = |completion: &Completion| completion.produced.iter().all(|produced| *produced <= end);
        let mut done = whole.completions(&positions).expect("reads");
        done.retain(in_time);
        assert_eq!(copied, done, "the completions of {next} and the others of its page");
        next = positions.last().map_or(end, |last| *last).next();
        query.cursor = positions.last().copied();
    }
    let recovered = restored.recover().expect("a bus begins from it");
    assert_eq!(recovered.position, end);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn why_reports_who_has_the_event_and_what_a_file_can_know() {
    let scratch = Scratch::new("why");
    let server = Server::start(scratch.path());
    let url = format!("http://{}", server.address);
    let (bus, seen) = watch::channel(Some(server.address));
    let holding = tokio::spawn(traffic::hold_one(seen));
    let held = timeout(PATIENCE, holding).await.expect("is delivered").expect("does not panic");
    let directory = scratch.path().to_owned();
    let asked = aside(move || {
        let ask = |service: &str, key: &str, more: &[&str]| {
            let mut arguments = vec!["why", "--service", service, "--key", key];
            arguments.extend_from_slice(more);
            run(&directory, &arguments)
        };
        [
            ask("auditor", "acc 1", &["--bus", &url]),
            ask("auditor", "acc 1", &["--db", "kill.db"]),
            ask("nobody", "acc 1", &["--bus", &url]),
        ]
    });
    let [live, file, nobody] = asked.await.expect("does not panic");
    drop((held, server, bus));
    assert_eq!(code(&live), 0, "{}", stderr(&live));
    assert!(stdout(&live).contains("The lane acc 1 of auditor is delivered to auditor-1 since"), "{}", stdout(&live));
    assert!(stdout(&live).contains("held-1 (Paid, version 1, position 2)"), "{}", stdout(&live));
    assert!(stdout(&file).contains("A file does not tell who has it"), "{}{}", stdout(&file), stderr(&file));
    assert_eq!(code(&nobody), 2);
    assert!(stderr(&nobody).contains("there is no service nobody"), "{}", stderr(&nobody));
}

/// The files of a store, by name.
fn files_of(directory: &Path) -> Vec<String> {
    let mut names: Vec<_> = std::fs::read_dir(directory)
        .expect("can be listed")
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
        .filter(|name| name.starts_with("kill.db"))
        .collect();
    names.sort();
    names
}

/// Publishes one event after another; a bus that has just begun asks for patience.
#[expect(clippy::disallowed_methods, reason = "a real process is waited for, and nothing is simulated")]
fn publish(server: &Server, numbers: std::ops::RangeInclusive<u64>) {
    for number in numbers {
        let event =
            serde_json::json!({ "id": format!("e-{number}"), "type": "Paid", "key": "acc-1", "source": "till" });
        while server.ask("POST", "/v1/events", &event.to_string()).0 != 200 {
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

#[test]
fn an_event_takes_one_line_however_its_data_was_laid_out() {
    let scratch = Scratch::new("one-line");
    let server = Server::start(scratch.path());
    publish(&server, 1..=1);
    let event = "{\"id\": \"laid-out\", \"type\": \"Paid\", \"key\": \"acc-1\", \"source\": \"till\", \"data\": {\r\n\
                 \t\"pence\": 5,\n\t\"by\": \"\u{9b}31m\u{202e}ann\"\r\n}}";
    assert_eq!(server.ask("POST", "/v1/events", event).0, 200);
    let events = |more: &[&str]| {
        let output = run(scratch.path(), &[&["events", "--db", "kill.db", "id:laid-out"], more].concat());
        assert_eq!(stdout(&output).lines().count(), 1, "{output:?}");
        stdout(&output)
    };
    let object: serde_json::Value = serde_json::from_str(&events(&["--json"])).expect("is a line");
    assert_eq!((&object["data"]["pence"], &object["data"]["by"]), (&5.into(), &"\u{9b}31m\u{202e}ann".into()));
    let shown = events(&[]);
    assert!(shown.contains(r#""by": "\u009b31m\u202eann""#), "{shown}");
    prints(0, scratch.path(), "export kill.db id:laid-out -o log.jsonl");
    let lines = std::fs::read_to_string(scratch.path().join("log.jsonl")).expect("was written");
    assert_eq!(lines.lines().count(), 1, "{lines}");
}

#[test]
fn a_backup_is_put_back_with_one_command_that_says_what_came_after_it() {
    let scratch = Scratch::new("restore");
    let server = Server::start(scratch.path());
    publish(&server, 1..=5);
    assert_eq!(code(&run(scratch.path(), &["backup", "--db", "kill.db", "-o", "monday.db"])), 0);
    publish(&server, 6..=8);
    let restore = |more: &[&str]| run(scratch.path(), &[&["restore", "monday.db", "--db", "kill.db"], more].concat());
    let refused = restore(&[]);
    assert_eq!(code(&refused), 2);
    assert!(stderr(&refused).contains("a bus has kill.db open; stop it first"), "{}", stderr(&refused));
    assert_eq!(server.end(), Some(0));
    assert_eq!(files_of(scratch.path()), ["kill.db"], "a bus that ends in order leaves one file");
    let whole = std::fs::read(scratch.path().join("monday.db")).expect("is there");
    std::fs::write(scratch.path().join("cut.db"), &whole[..whole.len() / 2]).expect("can be written");
    let refused = run(scratch.path(), &["restore", "cut.db", "--db", "kill.db"]);
    assert_eq!(code(&refused), 2);
    assert!(stderr(&refused).contains("the backup is damaged: cut.db: database"), "{}", stderr(&refused));
    assert_eq!(files_of(scratch.path()), ["kill.db"], "nothing was touched");

    let restored = restore(&["--json"]);
    assert_eq!(code(&restored), 0, "{}", stderr(&restored));
    let object: serde_json::Value = serde_json::from_str(&stdout(&restored)).expect("is a line");
    assert_eq!(
        (&object["position"], &object["events_after"], &object["common"]),
        (&5.into(), &3.into(), &5.into()),
        "{object}"
    );
    assert_eq!(object["aside"], "kill.db.before-restore");
    let after = run(scratch.path(), &["events", "--db", "kill.db.before-restore", "after:5", "--json"]);
    assert_eq!(stdout(&after).lines().count(), 3, "what came after the backup is still to be had");
    let server = Server::start(scratch.path());
    publish(&server, 6..=6);
    let (_, page) = server.ask("GET", "/v1/events?order=desc&limit=1", "");
    assert!(page.contains("\"position\":6,\"id\":\"e-6\""), "{page}");
    drop(server);
    let again = run(scratch.path(), &["restore", "monday.db", "--db", "kill.db"]);
    let text = stdout(&again);
    assert!(text.contains("kill.db.before-restore-2, with all its files"), "{text}{}", stderr(&again));
    assert!(text.contains("1 event is not in the backup, from 2"), "{text}");
    assert!(text.contains("dacapo restore --lost kill.db.before-restore-2 --db kill.db"), "{text}");
}

#[test]
fn a_bus_whose_store_is_taken_away_ends_by_itself_with_a_reason() {
    let scratch = Scratch::new("taken-away");
    let arguments = ["serve", "--create", "--db", "kill.db", "--listen", "127.0.0.1:0"];
    for how in ["moved", "overwritten"] {
        let mut bus = support::Running::start(scratch.path(), &arguments);
        let listening = bus.line();
        let url = listening["bus"].as_str().expect("says where");
        // It listens before it has recovered.
        while code(&run(scratch.path(), &["events", "--bus", url])) != 0 {}
        let backup = run(scratch.path(), &["backup", "--db", "kill.db", "-o", how]);
        assert_eq!(code(&backup), 0, "{}", stderr(&backup));
        let db = scratch.path().join("kill.db");
        if how == "moved" {
            std::fs::rename(&db, scratch.path().join("away.db")).expect("can be moved");
        } else {
            std::fs::copy(scratch.path().join(how), &db).expect("can be overwritten");
        }
        // Nobody asks it for anything: a heartbeat notices.
        let object = bus.line();
        assert_eq!(object["kind"], "error", "{object}");
        let sentence = object["message"].as_str().unwrap_or_default();
        assert!(sentence.contains("kill.db was ") && sentence.contains(how), "{sentence}");
        // A service manager must not begin an empty log where the file is gone.
        assert_eq!(bus.wait(), Some(if how == "moved" { 72 } else { 70 }));
    }
}

#[test]
fn a_store_on_a_disk_that_takes_no_writes_is_read_by_every_verb_that_only_reads() {
    let scratch = Scratch::new("read-only");
    let server = Server::start(scratch.path());
    publish(&server, 1..=3);
    // Killed, with everything in the log beside the file; and once more without the index of that log, as a copy has
    // it.
    drop(server);
    let directories = ["killed", "copied", "ended"].map(|name| scratch.path().join(name));
    for directory in &directories {
        std::fs::create_dir(directory).expect("can be made");
        for name in files_of(scratch.path()) {
            std::fs::copy(scratch.path().join(&name), directory.join(&name)).expect("can be copied");
        }
    }
    std::fs::remove_file(directories[1].join("kill.db-shm")).expect("is there");
    drop(SqliteStore::open(directories[2].join("kill.db")).expect("opens"));
    let bus = env!("CARGO_BIN_EXE_dacapo");
    for directory in &directories {
        let shown = directory.display();
        let read_only = format!("mount --bind {shown} {shown} && mount -o remount,ro,bind {shown}");
        let inside = |what: &str| {
            let script = format!("{read_only} && cd {} && {what}", scratch.path().display());
            std::process::Command::new("unshare").args(["-Urm", "sh", "-c", &script]).output()
        };
        if !inside(&format!("! touch {shown}/new")).is_ok_and(|output| output.status.success()) {
            crate::support::skip("nothing can be mounted read-only here");
            return;
        }
        let db = format!("{shown}/kill.db");
        for (verb, says) in [
            (format!("events --db {db}"), "e-3"),
            (format!("verify --db {db}"), "all 3 events"),
            (format!("backup --db {db} -o {shown}.backup"), "up to position 3"),
            (format!("export {db} key:acc-1 -o {shown}.jsonl"), "jsonl"),
            (format!("restore {db} --db {shown}.restored"), "up to position 3"),
        ] {
            let json = if verb.starts_with("events") { "--json" } else { "" };
            let output = inside(&format!("{bus} {verb} {json}")).expect("runs");
            let said = format!("{}{}", stdout(&output), stderr(&output));
            assert!(output.status.success() && said.contains(says), "{verb}: {said}");
        }
    }
}

/// A small file system of its own, in a namespace of its own, so that nobody has to be root; none where the system
/// forbids it.
fn on_a_small_disk(scratch: &Scratch) -> Option<(Server, std::path::PathBuf)> {
    let disk = scratch.path().join("disk");
    std::fs::create_dir_all(&disk).expect("can be made");
    let mount = format!("mount -t tmpfs -o size=3m tmpfs {0} && cd {0}", disk.display());
    let may = std::process::Command::new("unshare").args(["-Urm", "sh", "-c", &mount]).output();
    if !may.is_ok_and(|output| output.status.success()) {
        crate::support::skip("no file system can be mounted here");
        return None;
    }
    let bus = env!("CARGO_BIN_EXE_dacapo");
    let serve = format!("{mount} && exec {bus} serve --db kill.db --listen 127.0.0.1:0 --json");
    let mut command = std::process::Command::new("unshare");
    command.args(["-Urm", "sh", "-c", &serve]).env("RUST_LOG", "error").stdin(std::process::Stdio::null());
    let server = Server::of(command);
    // What only the server's namespace has mounted can be reached through the server.
    let inside = std::path::PathBuf::from(format!("/proc/{}/root{}", server.pid(), disk.display()));
    Some((server, inside))
}

/// Gives that small file system another size.
fn remount(server: &Server, scratch: &Scratch, size: &str) {
    let output = std::process::Command::new("nsenter")
        .args(["-t", &server.pid().to_string(), "-U", "--preserve-credentials", "-m"])
        // Without the source, `mount` repeats the former options, whose user does not exist in the namespace.
        .args(["mount", "-o", &format!("remount,{size}"), "tmpfs"])
        .arg(scratch.path().join("disk"))
        .output()
        .expect("nsenter comes with unshare");
    assert!(output.status.success(), "{}", stderr(&output));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_is_reported_with_throttled_while_reads_go_on_and_ends_by_itself() {
    let scratch = Scratch::new("full");
    let Some((server, disk)) = on_a_small_disk(&scratch) else { return };
    let publish = |number: u64, bytes: usize| {
        let event = serde_json::json!({
            "id": format!("e-{number}"), "type": "Paid", "key": "acc-1", "source": "till", "data": "x".repeat(bytes),
        });
        server.ask("POST", "/v1/events", &event.to_string())
    };
    let mut accepted = 0;
    let full = loop {
        let (status, body) = publish(accepted + 1, 60_000);
        match status {
            200 => accepted += 1,
            // A commit that failed ends its bus; whoever waited asks again.
            503 => {}
            _ => break (status, body),
        }
        assert!(accepted < 1_000, "the disk has 3 MiB");
        sleep(Duration::from_millis(5)).await;
    };
    assert_eq!(full.0, 429, "{}", full.1);
    assert!(full.1.contains("\"throttled\""), "{}", full.1);
    let until = |path: &'static str, wanted: &'static str| {
        let server = &server;
        async move {
            for _ in 0..500 {
                let (_, body) = server.ask("GET", path, "");
                if body.contains(wanted) {
                    return;
                }
                sleep(Duration::from_millis(20)).await;
            }
            panic!("{path} never says {wanted}: {:?}", server.ask("GET", path, ""));
        }
    };
    until("/readyz", "the disk is full").await;
    until("/metrics", "dacapo_disk_full 1").await;
    let (status, page) = server.ask("GET", "/v1/events?limit=1&order=desc", "");
    assert_eq!(status, 200, "reads go on: {page}");
    assert!(page.contains(&format!("\"position\":{accepted}}}")), "and show all that was accepted, {accepted}");

    // Somebody makes room: what filled the disk beside the store goes.
    assert!(disk.join("kill.db").exists(), "the disk is seen from outside");
    remount(&server, &scratch, "size=64m");
    until("/readyz", "\"ready\"").await;
    let (status, body) = publish(accepted + 1, 10);
    assert_eq!(status, 200, "{body}");
    let receipts: serde_json::Value = serde_json::from_str(&body).expect("is JSON");
    let position = receipts["receipts"][0]["position"].as_u64().expect("is accepted");
    assert!(position > accepted, "what was accepted is still there");
    for number in 1..=accepted {
        let (status, body) = server.ask("GET", &format!("/v1/events/{number}"), "");
        assert!(status == 200 && body.contains(&format!("\"e-{number}\"")), "{number} was accepted: {status}");
    }
    let ended = aside(move || server.end()).await.expect("does not panic");
    assert_eq!(ended, Some(0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_go_on_without_a_gap_however_often_a_disk_fills_up() {
    let scratch = Scratch::new("full-again");
    let Some((server, _)) = on_a_small_disk(&scratch) else { return };
    while server.ask("GET", "/readyz", "").0 != 200 {
        sleep(Duration::from_millis(10)).await;
    }
    let mut number = 0;
    for room in ["size=9m", "size=20m"] {
        let mut status = 200;
        while status != 429 {
            let event = serde_json::json!({
                "id": format!("e-{number}"), "type": "Paid", "key": "acc-1", "source": "till", "data": "x".repeat(60_000),
            });
            status = server.ask("POST", "/v1/events", &event.to_string()).0;
            number += u64::from(status == 200);
            let (read, page) = server.ask("GET", "/v1/events?limit=1", "");
            assert_eq!(read, 200, "after {number} events: {page}");
        }
        remount(&server, &scratch, room);
        while server.ask("GET", "/readyz", "").0 != 200 {
            sleep(Duration::from_millis(20)).await;
        }
    }
}

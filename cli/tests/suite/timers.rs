//! Timers for keys on real stores, together with everything that moves a log.
//!
//! No test waits for a time. Timers are set in a fork that holds them, due at once, and fire where that log is taken to.

use std::{fs, path::Path};

use serde_json::{Value, json};

use crate::support::{
    Running, Scratch, code,
    postgres::Server,
    prints,
    process::{self, Bus},
    run, stdout,
};

/// It is killed when it is dropped.
fn serve(directory: &Path, store: &str) -> Bus {
    process::ready(Running::start(directory, &["serve", "--db", store, "--listen", "127.0.0.1:0"]))
}

fn set(bus: &Bus, key: &str, email: &str) {
    bus.publish("$TimerSet", &[key], &json!({ "name": "x", "type": "Due", "after_ms": 0, "data": { "email": email } }));
}

/// Key and email of all events of timers, once a further timer has fired behind them.
fn fired(bus: &Bus, last: &str) -> Vec<String> {
    set(bus, last, "");
    bus.until(last, |events| events.len() == 2);
    let (_, page) = bus.ask("GET", "/v1/events?type=Due", "");
    let describe = |event: &Value| format!("{} {}", event["key"], event["data"]["email"]).replace('"', "");
    page["events"].as_array().expect("is a list").iter().map(describe).filter(|it| it.starts_with("user-")).collect()
}

fn schema(file: &Path) -> i32 {
    let store = rusqlite::Connection::open(file).expect("opens");
    store.pragma_query_value(None, "user_version", |row| row.get(0)).expect("has one")
}

const FIRED: [&str; 2] = ["user-1 ada@example.test", "user-2 (forgotten)"];

/// Leaves `due.db`, whose timers are those of [`FIRED`], and `empty.db`.
fn with_due_timers(test: &str) -> Scratch {
    let scratch = Scratch::new(test);
    serve(&scratch, "empty.db").publish("$TimerCancelled", &["nobody"], &json!({ "name": "x" }));
    prints(0, &scratch, "fork empty.db held.db --keep-tokens");
    let bus = serve(&scratch, "held.db");
    prints(0, &scratch, &format!("personal Due email --bus {}", bus.url));
    for (key, name) in [("user-1", "replaced"), ("user-1", "ada"), ("user-2", "hopper"), ("user-3", "cancelled")] {
        set(&bus, key, &format!("{name}@example.test"));
    }
    bus.publish("$TimerCancelled", &["user-3"], &json!({ "name": "x" }));
    let said = prints(0, &scratch, &format!("forget user-2 --bus {}", bus.url));
    assert!(said.contains("1 value"), "the search knows what timers hold: {said}");
    drop(bus);
    prints(0, &scratch, "fork held.db due.db --timers --keep-tokens");
    scratch
}

#[test]
fn waiting_timers_fire_once_after_a_restore_a_copy_a_fork_and_a_join() {
    let scratch = with_due_timers("timers-moved");
    assert_eq!(["empty.db", "due.db"].map(|file| schema(&scratch.join(file))), [6, 8]);
    assert!(!prints(0, &scratch, "events --db held.db --json").contains("$timer/"), "a fork holds them");
    for file in fs::read_dir(&scratch).expect("is there").flatten() {
        let bytes = fs::read(file.path()).expect("can be read");
        assert!(!String::from_utf8_lossy(&bytes).contains("hopper"), "{file:?} has a forgotten value");
    }
    prints(0, &scratch, "backup --db due.db -o backup.db");
    let said = prints(0, &scratch, "restore backup.db --db restored.db --forgotten held.db.forgotten");
    assert!(said.contains("cancelled or replaced since will fire"), "{said}");
    prints(0, &scratch, "backup --db empty.db -o none.db");
    let said = prints(0, &scratch, "restore none.db --db without.db");
    assert!(!said.contains("will fire"), "{said}");
    prints(0, &scratch, "copy --from due.db --to copied.db");
    prints(0, &scratch, "join empty.db due.db -o joined.db");
    for store in ["restored.db", "copied.db", "joined.db", "due.db"] {
        assert_eq!(fired(&serve(&scratch, store), store), FIRED, "{store}");
    }
    assert_eq!(fired(&serve(&scratch, "due.db"), "after-a-kill"), FIRED);
    prints(0, &scratch, "join restored.db due.db -o both.db");
    assert_eq!(fired(&serve(&scratch, "both.db"), "both"), FIRED, "both have fired the same events");
}

#[test]
fn what_a_timer_has_forgotten_is_marked_also_after_its_person_is_lifted() {
    let scratch = with_due_timers("timers-lifted");
    let held = serve(&scratch, "held.db");
    prints(0, &scratch, &format!("forget user-2 --lift --bus {}", held.url));
    drop(held);
    prints(0, &scratch, "fork held.db lifted.db --timers --keep-tokens");
    let bus = serve(&scratch, "lifted.db");
    assert_eq!(fired(&bus, "last"), FIRED);
    let marks =
        ["user-1", "user-2"].map(|key| bus.events(key).pop().expect("has fired")["attributes"]["forgotten"].take());
    assert_eq!(marks, [Value::Null, json!("email")]);
    prints(0, &scratch, "verify --db lifted.db");
}

#[test]
fn an_imported_history_fires_nothing_anew() {
    let scratch = with_due_timers("timers-imported");
    assert_eq!(fired(&serve(&scratch, "due.db"), "first"), FIRED);
    let exported = run(&scratch, &["events", "--db", "due.db", "--json"]);
    fs::write(scratch.join("history.jsonl"), exported.stdout).expect("can be written");
    let bus = serve(&scratch, "new.db");
    let said = prints(0, &scratch, &format!("publish history.jsonl --bus {}", bus.url));
    assert!(said.contains("imported as history"), "{said}");
    assert_eq!(fired(&bus, "second"), FIRED);

    let own = serve(&scratch, "due.db");
    prints(0, &scratch, &format!("publish history.jsonl --bus {}", own.url));
    assert_eq!(fired(&own, "third"), FIRED, "a log knows its own events");
}

#[test]
fn a_check_finds_an_index_that_does_not_follow_from_the_log() {
    let scratch = with_due_timers("timers-damaged");
    for damage in
        ["DELETE FROM timers WHERE key = 'user-1'", "UPDATE timers SET due = due + 1", "UPDATE timers SET name = 'y'"]
    {
        let file = scratch.join("damaged.db");
        fs::copy(scratch.join("due.db"), &file).expect("can be copied");
        rusqlite::Connection::open(&file).expect("opens").execute(damage, []).expect("can be changed");
        let checked = dacapo_backends::SqliteReader::open_read_only(&file).expect("opens").check();
        assert!(checked.is_err_and(|error| error.to_string().contains("timers")), "{damage}");
    }
}

#[test]
fn verify_finds_such_an_index_on_postgres() {
    let Some(server) = Server::start() else { return };
    let scratch = with_due_timers("timers-damaged-postgres");
    for (log, damage) in [
        ("lost", "DELETE FROM @ WHERE key = 'user-1'"),
        ("late", "UPDATE @ SET due = due + 1"),
        ("added", "INSERT INTO @ VALUES (1, 1, 'user-3', 'test', 'x')"),
        ("dropped", "DROP TABLE @"),
    ] {
        let store = format!("{}?log={log}", server.url());
        prints(0, &scratch, &format!("copy --from due.db --to {store}"));
        prints(0, &scratch, &format!("verify --db {store}"));
        server.sql(&damage.replace('@', &format!("dacapo_{log}.timers")));
        let verified = run(&scratch, &["verify", "--db", &store]);
        assert!(code(&verified) == 1 && stdout(&verified).contains("index of timers"), "{log}: {verified:?}");
    }
}

#[test]
fn timers_are_copied_to_postgres_and_fire_there_once() {
    let Some(server) = Server::start() else { return };
    let scratch = with_due_timers("timers-postgres");
    prints(0, &scratch, &format!("copy --from empty.db --to {}?log=empty", server.url()));
    prints(0, &scratch, &format!("copy --from due.db --to {}", server.url()));
    assert_eq!(
        ["empty", "main"].map(|log| server.sql(&format!("SELECT max(version) FROM dacapo_{log}.versions"))),
        ["1", "2"]
    );
    assert_eq!(fired(&serve(&scratch, &server.url()), "first"), FIRED);
    prints(0, &scratch, &format!("verify --db {}", server.url()));
    server.sql("ALTER SCHEMA dacapo_main RENAME TO dacapo_aside");
    assert_eq!(fired(&serve(&scratch, &format!("{}?log=aside", server.url())), "second"), FIRED);
}

#[test]
fn subscriptions_pass_under_overload_and_faults() {
    let scratch = Scratch::new("timers-simulated");
    prints(0, &scratch, &format!("sim subscriptions --seed 6 --seeds {} --no-shrink", dacapo_testkit::repeats(2, 5)));
}

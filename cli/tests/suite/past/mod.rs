//! The past as a tool: old forms, states at any moment, requests on record, rehearsals.

mod demo;
mod forms;
mod rehearsal;
mod requests;

use std::{fs, path::Path};

use rusqlite::{Connection, OpenFlags};
use serde_json::{Value, json};

use crate::support::{Running, prints, process};

/// Copies the bank's scripts into a folder, with one change to `accounts.lua`.
fn bank_in(folder: &Path, (old, new): (&str, &str)) {
    let ours = Path::new(env!("CARGO_MANIFEST_DIR")).join("../bank/lua");
    fs::create_dir_all(folder.join("lib")).expect("can be made");
    for file in ["users.lua", "transactions.lua", "lib/check.lua"] {
        fs::copy(ours.join(file), folder.join(file)).expect("can be copied");
    }
    let accounts = fs::read_to_string(ours.join("accounts.lua")).expect("can be read");
    assert!(accounts.contains(old), "{old}");
    fs::write(folder.join("accounts.lua"), accounts.replacen(old, new, 1)).expect("can be written");
}

/// An account with 1000 pence.
fn open_account(bus: &process::Bus, id: &str) {
    let key = [format!("acc-{id}")];
    bus.publish("AccountCreated", &key, &json!({"user": "ann", "account": id, "name": "everyday"}));
    bus.publish("ConfirmedCredit", &key, &json!({"why": "deposit", "pence": 1000}));
}

/// The objects that the command prints with `--json`.
#[track_caller]
fn objects(directory: &Path, line: &str, exit: i32) -> Vec<Value> {
    prints(exit, directory, &format!("{line} --json"))
        .lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect()
}

#[track_caller]
fn has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in:\n{text}");
}

/// The first column of what SQLite itself finds.
fn sql(store: &Path, query: &str) -> Vec<i64> {
    let connection = Connection::open_with_flags(store, OpenFlags::SQLITE_OPEN_READ_ONLY).expect("opens");
    let mut statement = connection.prepare(query).expect("is SQL");
    statement.query_map([], |row| row.get(0)).and_then(Iterator::collect).expect("has numbers")
}

/// Completions and kept answers of a service.
fn decisions(store: &Path, service: &str) -> i64 {
    let completed =
        format!("SELECT count(*) FROM completions JOIN names ON id = service WHERE name = '{service}' AND NOT skipped");
    let answered = format!("SELECT count(*) FROM log WHERE type = 'RequestAnswered' AND source = '{service}'");
    sql(store, &format!("SELECT ({completed}) + ({answered})"))[0]
}

/// Pages of the viewer on `bus.db`, with the scripts of a folder.
fn pages<const N: usize>(directory: &Path, services: &str, paths: [&str; N]) -> [String; N] {
    let mut viewer = Running::start(directory, &["view", "bus.db", "--services", services, "--listen", "127.0.0.1:0"]);
    let link = viewer.line();
    let host = link["viewer"].as_str().and_then(|link| link.split('/').nth(2)).expect("says where");
    paths.map(|path| {
        let page = crate::support::http::request(host, &format!("GET {path}"), &[], "");
        page.head + &page.body
    })
}

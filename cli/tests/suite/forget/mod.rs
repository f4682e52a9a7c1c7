//! Forgetting a person, as operators do it: with real processes, and a search over all bytes afterwards.

mod backups;
mod copies;
mod customers;
mod events;
mod following;
mod leftovers;
mod postgres;
mod prefixes;
mod requests;
mod simulated;

use std::{fs, path::Path, thread, time::Duration};

use serde_json::{Value, json};

use crate::support::{self, process};

/// Runs a command line that must end with this code; all that it printed.
#[track_caller]
fn ends(code: i32, directory: &Path, line: &str) -> String {
    let output = support::run(directory, &line.split(' ').collect::<Vec<_>>());
    let said = support::stdout(&output) + &support::stderr(&output);
    assert_eq!(support::code(&output), code, "{line}: {said}");
    said.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The files of a directory that hold a text.
fn holders(directory: &Path, text: &str) -> Vec<String> {
    let files = fs::read_dir(directory).expect("can be listed").flatten();
    let holds =
        |file: &fs::DirEntry| fs::read(file.path()).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(text));
    let mut names: Vec<_> = files.filter(holds).map(|file| file.file_name().to_string_lossy().into_owned()).collect();
    names.sort();
    names
}

/// Waits for another process.
#[track_caller]
fn until(what: &str, is_so: impl Fn() -> bool) {
    let look = |_| {
        thread::park_timeout(Duration::from_millis(25));
        is_so()
    };
    assert!((0..1_200).any(look), "{what}");
}

/// Publishes an event; the status of its receipt.
fn publish(bus: &process::Bus, [id, event_type, key]: [&str; 3], data: &str) -> Value {
    let event = json!({"id": id, "type": event_type, "key": key, "source": "shop", "data": "DATA"});
    bus.ask("POST", "/v1/events", &event.to_string().replace("\"DATA\"", data)).1["receipts"][0]["status"].clone()
}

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
mod short_names;
mod simulated;

use std::{fs, path::Path};

use serde_json::{Value, json};

use crate::support::process;

/// The files of a directory that hold a text.
fn holders(directory: &Path, text: &str) -> Vec<String> {
    let files = fs::read_dir(directory).expect("can be listed").flatten();
    let holds =
        |file: &fs::DirEntry| fs::read(file.path()).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(text));
    let mut names: Vec<_> = files.filter(holds).map(|file| file.file_name().to_string_lossy().into_owned()).collect();
    names.sort();
    names
}

/// Publishes an event; the status of its receipt.
fn publish(bus: &process::Bus, [id, event_type, key]: [&str; 3], data: &str) -> Value {
    let event = json!({"id": id, "type": event_type, "key": key, "source": "shop", "data": "DATA"});
    bus.ask("POST", "/v1/events", &event.to_string().replace("\"DATA\"", data)).1["receipts"][0]["status"].clone()
}

//! A store with clients that print their history.

#![cfg(target_os = "linux")]

use crate::support::{
    programs::python,
    trial::{Trial, printed},
};

/// A verb with the store, two of its clients, and further flags. `{}` in `client` stands for the client's own command.
pub(crate) fn with_store(trial: &Trial, verb: &[&str], client: &str, flags: &[&str]) -> Option<(i32, String)> {
    let python = python()?;
    let store = format!("store={python} -S lines_store.py");
    let client = format!("client:2={}", client.replace("{}", &format!("{python} -S lines_client.py")));
    let own = [
        "--program",
        &store,
        "--client",
        &client,
        "--directory",
        "client:.",
        "--check",
        "set",
        "--operations",
        "4",
        "--lasting",
        "3s",
    ];
    Some(printed(trial, &[verb, &own, flags].concat()))
}

//! Stores with timers and open calls. Ann's timer fell due while no bus ran, Bob's is far off, and Cy's was cancelled.

use std::{
    collections::BTreeSet,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    path::Path,
};

use serde_json::Value;

use super::{RELEASED, put, put_text, text};
use crate::support::{
    Running, Scratch, code,
    postgres::{Server, until},
    run, stdout,
};

#[test]
fn timers_and_open_calls_of_a_release_go_on() {
    for release in &RELEASED[4..] {
        let scratch = Scratch::new("released-timers");
        put(release, "timers/bus.store", &scratch.join("bus.db"));
        goes_on(&scratch, "bus.db", &text(release, "timers/keys.txt"));
    }
}

#[test]
fn timers_and_open_calls_of_a_release_go_on_in_postgres() {
    for release in &RELEASED[4..] {
        let Some(server) = Server::start() else { return };
        server.sql(&text(release, "timers/postgres.sql"));
        goes_on(&Scratch::new("released-timers-postgres"), &server.url(), &text(release, "timers/postgres-keys.txt"));
    }
}

#[test]
fn calls_at_the_end_of_a_chain_of_handlers_keep_the_keys_that_a_release_sent() {
    for release in &RELEASED[5..] {
        // In the second store, the last handler has yet to run.
        for store in ["chains/bus.store", "chains/unhandled.store"] {
            let scratch = Scratch::new("released-chains");
            put(release, store, &scratch.join("bus.db"));
            make_the_calls(&scratch, "billing.lua", "bus.db", &text(release, "chains/keys.txt"));
        }
    }
}

/// `sent` has each customer with the idempotency key that the release had sent.
fn goes_on(directory: &Path, store: &str, sent: &str) {
    let says = |arguments: &[&str]| -> Vec<Value> {
        let output = run(directory, &[arguments, &["--json", "--db", store]].concat());
        assert_eq!(code(&output), 0, "{output:?}");
        stdout(&output).lines().map(|line| serde_json::from_str(line).expect("is JSON")).collect()
    };
    let keys = |all: &[Value]| all.iter().map(|one| one["key"].clone()).collect::<Vec<_>>();
    let overview = says(&["why"]).remove(0);
    let [overdue, next] =
        ["overdue_timers", "next_timers"].map(|list| keys(overview[list].as_array().expect("is a list")));
    assert_eq!([overdue.clone(), next].concat(), ["ann", "bob"]);

    let [mut bus, mut service] = make_the_calls(directory, "billing.lua", store, sent);
    until("each call has its response", || says(&["events", "type:Charged"]).len() == 3);
    until("what was due has fired", || keys(&says(&["events", "type:RenewalDue"])) == overdue);
    assert_eq!((service.end(), bus.end()), (Some(0), Some(0)));
    says(&["verify"]);
}

/// Starts the bus and a script, and confirms their calls, which must be those of `sent`.
pub(super) fn make_the_calls(directory: &Path, script: &str, store: &str, sent: &str) -> [Running; 2] {
    let provider = TcpListener::bind("127.0.0.1:0").expect("listens");
    let outside = format!("payments=http://{}", provider.local_addr().expect("has one"));
    put_text(script, &directory.join(script));
    // The upgrade steps for a service that makes calls.
    let upgraded = std::fs::read_to_string(directory.join(script))
        .expect("is read")
        .replace(r#"outside("payments")"#, r#"outside("payments", { key_lifetime = 1e10 })"#)
        .replace(r#"register("fees")"#, r#"register("fees", { start = "beginning" })"#);
    std::fs::write(directory.join(script), upgraded).expect("is written");
    let mut bus = Running::start(directory, &["serve", "--db", store, "--listen", "127.0.0.1:0"]);
    let at = bus.line()["bus"].as_str().expect("says where").replace("http", "ws");
    let mut service = Running::start(directory, &["service", script, "--bus", &at, "--outside", &outside]);
    service.line();
    let calls: BTreeSet<String> =
        provider.incoming().take(sent.lines().count()).map(|link| confirm(&link.expect("connects"))).collect();
    assert_eq!(calls, sent.lines().map(str::to_owned).collect());
    [bus, service]
}

/// Responds to one call, and returns its customer and its idempotency key.
pub(super) fn confirm(mut link: &TcpStream) -> String {
    let mut reader = BufReader::new(link);
    let head: Vec<String> = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let header = |name: &str| {
        let mut headers = head.iter().filter_map(|line| line.split_once(": "));
        headers.find(|(own, _)| own.eq_ignore_ascii_case(name)).expect("is sent").1
    };
    let body = reader.take(header("content-length").parse().expect("is a number"));
    let body: Value = serde_json::from_reader(body).expect("is JSON");
    link.write_all(b"HTTP/1.1 201 Created\r\ncontent-length: 0\r\nconnection: close\r\n\r\n").expect("is sent");
    format!("{} {}", body["customer"].as_str().expect("is named"), header("idempotency-key"))
}

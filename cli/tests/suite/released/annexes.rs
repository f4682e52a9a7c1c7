//! What came with 0.9.0: recorded requests in annexes, recorded folds, probes and attempts, and files of campaigns of version 7.
//!
//! `released/make-annexes` has made the files. `programs.rs` replays those with a shared start.

use std::{fs, net::TcpListener, path::Path, thread};

use serde_json::{Value, json};

use super::{WITH_ANNEXES as RELEASE, ends, open_run, put, put_bug, put_text, text, timers::confirm};
use crate::support::{
    Running, Scratch,
    postgres::Server,
    process::{self, Bus},
};

fn with_store() -> Scratch {
    let scratch = Scratch::new("released-annexes");
    put(RELEASE, "bus.store", &scratch.join("bus.db"));
    put(RELEASE, "bus.store.forgotten", &scratch.join("bus.db.forgotten"));
    scratch
}

/// The records are older each day, so this bus keeps them for ever.
fn serve(directory: &Path, store: &str) -> Bus {
    let arguments = ["serve", "--db", store, "--listen", "127.0.0.1:0", "--keep-requests", "forever"];
    process::ready(Running::start(directory, &arguments))
}

/// Each wallet has had one request, and is named for what has become of its annex.
fn assert_requests_are_known(directory: &Path, store: &str) {
    ends(0, directory, &format!("verify --db {store}"));
    // The annex with a secret is read first, since every bus lets it expire after a day.
    let events = ends(0, directory, &format!("events --json --requests --db {store}"));
    let notes = ["for kept", "for secret", "for expired", "for forgotten"];
    assert_eq!(notes.map(|note| events.contains(note)), [true, true, false, false], "{events}");

    let bus = serve(directory, store);
    put_text("wallets.lua", &directory.join("wallets.lua"));
    let service = process::service(directory, &bus, "wallets.lua", &[]);
    let pay = |key: &str, wallet: &str, note: &str| {
        service.ask_once(key, "POST", &format!("/wallets/{wallet}"), &format!(r#"{{"note":"for {note}"}}"#))
    };
    assert_eq!(pay("kept", "kept", "kept"), (201, json!({ "number": 1, "note": "for kept" })));
    assert_eq!(pay("kept", "kept", "another").0, 422);
    let (status, refusal) = pay("expired", "expired", "expired");
    assert_eq!((status, refusal["first_status"].as_u64()), (409, Some(201)), "{refusal}");
    assert_eq!(pay("forgotten", "forgotten", "forgotten"), (201, json!({ "forgotten": true })));
    for wallet in ["kept", "expired", "forgotten"] {
        assert_eq!(pay(&format!("new-{wallet}"), wallet, "later").1["number"], 2, "{wallet}");
    }
}

#[test]
fn a_store_knows_its_requests() {
    assert_requests_are_known(&with_store(), "bus.db");
}

#[test]
fn a_restored_backup_knows_its_requests() {
    let scratch = Scratch::new("released-annexes-backup");
    put(RELEASE, "backup.store", &scratch.join("backup.db"));
    put(RELEASE, "backup.store.personal", &scratch.join("backup.db.personal"));
    put(RELEASE, "bus.store.forgotten", &scratch.join("bus.db.forgotten"));
    ends(0, &scratch, "restore backup.db --db bus.db");
    assert_requests_are_known(&scratch, "bus.db");
}

#[test]
fn a_dump_of_postgres_knows_its_requests() {
    let Some(server) = Server::start() else { return };
    server.sql(&text(RELEASE, "postgres.sql"));
    assert_requests_are_known(&Scratch::new("released-annexes-postgres"), &server.url());
}

#[test]
fn a_store_keeps_the_folds_and_the_probes_of_its_service() {
    let scratch = with_store();
    let bus = serve(&scratch, "bus.db");
    let first_release = include_str!("wallets.lua").replace(r#"bus:add_rebuild_handler("Debited", count)"#, "");
    fs::write(scratch.join("wallets.lua"), first_release).expect("is written");
    let service = process::service(&scratch, &bus, "wallets.lua", &[]);
    assert_eq!(service.ask_once("new", "POST", "/wallets/kept", "{}").0, 201);
    assert_eq!(service.ask("POST", "/wallets/debited", "{}").0, 503);
    let why = ends(0, &scratch, &format!("why --service wallets --key parked --bus {}", bus.url));
    assert!(why.contains("retries the parked keys of wallets by itself"), "{why}");
}

/// The provider has no idempotency keys. Ann's call had been sent when the bus was killed, and Bob's had not.
#[test]
fn only_the_call_without_a_noted_attempt_is_sent() {
    let scratch = with_store();
    let bus = serve(&scratch, "bus.db");
    let provider = TcpListener::bind("127.0.0.1:0").expect("listens");
    let outside = format!("payments=http://{}", provider.local_addr().expect("has one"));
    let sent = thread::spawn(move || confirm(&provider.accept().expect("connects").0));
    put_text("fines.lua", &scratch.join("fines.lua"));
    let _service = process::service(&scratch, &bus, "fines.lua", &["--outside", &outside]);

    let status_of = |key| {
        let is_response = |event: &Value| event["type"] == "Answered";
        let events = bus.until(key, |events| events.iter().any(is_response));
        events.into_iter().find(is_response).and_then(|event| event["data"]["status"].as_u64())
    };
    assert_eq!(["ann", "bob"].map(status_of), [None, Some(201)]);
    assert_eq!(sent.join().expect("does not fail"), "bob bob");
}

#[test]
fn a_plan_and_a_bug_in_which_requests_expire_still_fail() {
    const PROPERTY: &str = "at_most_two_payments";
    let (scratch, campaign) = (Scratch::new("released-expiring"), format!("{RELEASE}/expiring"));
    open_run(&campaign, PROPERTY, &scratch);
    fs::create_dir(scratch.join("services")).expect("can be made");
    put_text("wallets.lua", &scratch.join("services/wallets.lua"));
    put_text("payments.lua", &scratch.join("workload.lua"));
    put(&campaign, "plan.json", &scratch.join("plan.json"));
    for what in ["plan.json", &put_bug(&campaign, PROPERTY, &scratch)] {
        let said = ends(1, &scratch, &format!("replay {what} --bugs bugs"));
        assert!(said.contains(&format!("VIOLATED {PROPERTY}")), "{said}");
    }
}

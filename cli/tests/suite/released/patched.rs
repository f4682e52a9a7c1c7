//! What no release before 0.8.0 has left a file of: recorded `PATCH` requests, untried calls, second runs, and a regression.
//!
//! `released/make-patched` has made the files.

#[path = "profiles.rs"]
#[expect(clippy::needless_pass_by_value, reason = "routes have given signatures")]
mod profiles;

use std::{fs, net::TcpListener, thread};

use serde_json::Value;

use super::{declared::copy_of, ends, json, put, put_text, text, timers::confirm};
use crate::support::{
    Scratch, code, free_port,
    postgres::until,
    process::{self, ask, ask_with},
    run, stdout,
};

const RELEASE: &str = "72d3a031";

#[test]
fn a_patch_that_is_retried_gets_its_first_response_and_has_no_second_effect() {
    let scratch = Scratch::new("released-patched");
    put(RELEASE, "patched.store", &scratch.join("bus.db"));
    let bus = process::bus(&scratch);
    let [typed, plain] = [free_port(), free_port()].map(|port| format!("127.0.0.1:{port}"));
    let addresses = [bus.url.clone(), typed.clone(), plain.clone()];
    thread::spawn(move || profiles::serve(&addresses[0], &addresses[1], &addresses[2]));
    until("both services are ready", || [&typed, &plain].iter().all(|at| ask(at, "GET", "/readyz", "").0 == 200));
    let send = |method: &str, path: &str, key: &str, body: &str| {
        let at = if path.starts_with("/profiles/") { &typed } else { &plain };
        let (status, response) = ask_with(at, method, path, &format!("idempotency-key: {key}"), body);
        (status, response.to_string())
    };

    for line in text(RELEASE, "requests.txt").lines() {
        let [method, path, key, response] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        assert_eq!(send(method, path, key, "\"Zoë\""), (200, response.to_owned()), "{line}");
        assert_eq!(send(method, path, key, "\"Eve\"").0, 422, "{line}, with another body");
    }
    assert_eq!(["profile-ada", "settings-ada"].map(|key| bus.events(key).len()), [3, 1]);
    assert_eq!(send("PATCH", "/profiles/ada", "new", "\"Zoë\""), (200, "4".to_owned()));
}

/// The provider has no idempotency keys. Ann's call had been sent when the bus ended, and Bob's had not.
#[test]
fn only_the_call_that_a_release_has_recorded_as_untried_is_sent() {
    let scratch = Scratch::new("released-untried");
    put(RELEASE, "untried.store", &scratch.join("bus.db"));
    let bus = process::bus(&scratch);
    let provider = TcpListener::bind("127.0.0.1:0").expect("listens");
    let outside = format!("payments=http://{}", provider.local_addr().expect("has one"));
    put_text("fines.lua", &scratch.join("fines.lua"));
    let _service = process::service(&scratch, &bus, "fines.lua", &["--outside", &outside]);
    let sent = thread::spawn(move || confirm(&provider.accept().expect("connects").0));
    ends(0, &scratch, &format!("pause --resume fines.payments --bus {}", bus.url));

    let status_of = |key| {
        let is_response = |event: &Value| event["type"] == "Answered";
        let events = bus.until(key, |events| events.iter().any(is_response));
        events.into_iter().find(is_response).and_then(|event| event["data"]["status"].as_u64())
    };
    assert_eq!(["ann", "bob"].map(status_of), [None, Some(201)]);
    assert_eq!(sent.join().expect("does not fail"), "bob bob");
}

#[test]
fn journals_with_second_runs_merge_and_their_violations_do_not_pass() {
    let journal = |runs: &str, number: u8| text(RELEASE, &format!("{runs}/partition-{number}.jsonl"));
    let digest_of_files = |runs: &str| {
        let head: Value = serde_json::from_str(journal(runs, 1).lines().next().expect("has one")).expect("is JSON");
        head["campaign"]["files"].to_string()
    };
    for runs in ["as-if-strict", "baseline"] {
        let scratch = copy_of("expiry");
        for number in [1, 2] {
            let partition = scratch.join(format!("parts/partition-{number}-of-2"));
            fs::create_dir_all(&partition).expect("can be made");
            // A merge demands the campaign's own files. The workload that asked for baselines had one more line, which no longer loads.
            let journal = journal(runs, number).replace(&digest_of_files(runs), &digest_of_files("as-if-strict"));
            fs::write(partition.join("sim.journal.jsonl"), journal).expect("is written");
        }
        let merged = run(&scratch, &["bugs", "merge", "parts", "--json"]);
        assert_eq!(code(&merged), 3, "{runs}: {merged:?}");
        assert!(stdout(&merged).contains("a partition has only warned that"), "{runs}: {merged:?}");
        let summary: Value = serde_json::from_str(stdout(&merged).lines().last().expect("is there")).expect("is JSON");
        for name in ["seeds", "fingerprint"] {
            assert_eq!(summary[name], json(RELEASE, &format!("{runs}/merged.json"))[name], "{runs}");
        }
    }
}

#[test]
fn a_regression_fails_a_campaign_until_its_service_is_mended() {
    const CAMPAIGN: &str = "sim -j1 --strict --seeds 5 --no-shrink";
    const LISTENER: &str = "bus:add_event_listener(\"PaymentDue\", function(_, key)\n";
    let with_regression = || {
        let scratch = copy_of("expiry");
        fs::create_dir(scratch.join("regressions")).expect("can be made");
        put(RELEASE, "regression.json", &scratch.join("regressions/a-paid-order-expired.json"));
        scratch
    };
    let said = ends(1, &with_regression(), CAMPAIGN);
    assert!(said.contains("still fails regressions/a-paid-order-expired.json: paid_or_expired"), "{said}");

    let mended = with_regression();
    let check = "if redis:get(key).status ~= \"open\" then return end\n";
    let service = text("expiry", "services/orders.lua").replace(LISTENER, &[LISTENER, check].concat());
    fs::write(mended.join("services/orders.lua"), service).expect("is written");
    let said = ends(0, &mended, CAMPAIGN);
    assert!(!said.contains("not tried"), "{said}");
}

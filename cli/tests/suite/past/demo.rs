//! The log of a demo under chaos: its states at every moment, its decisions, and its requests as a workload.

use std::{path::Path, time::Duration};

use dacapo_backends::SqliteReader;
use dacapo_bank::{accounts::Accounts, transactions::Transactions, users::Users};
use dacapo_core::{Key, Position, WallTime, calendar::rfc3339_micros, moment::Moment};
use dacapo_service::{Response, ServiceClient, client::Call, past::state_at};
use dacapo_sim::Rehearsal;
use serde_json::{Value, json};

use super::{bank_in, decisions, has, objects, sql};
use crate::support::{Running, Scratch, prints};

async fn post(service: &ServiceClient, key: &str, path: &str, body: Value) -> Response {
    let call = Call::post(path, &body).idempotency_key(key);
    for _ in 0..100 {
        match service.send(&call).await {
            Ok(response) if response.status < 500 => return response,
            _ => tokio::time::sleep(Duration::from_millis(50)).await,
        }
    }
    panic!("{path} is not answered");
}

/// A customer who spends what comes in. Returns the balance that each deposit was answered with, and its position.
async fn customer(links: &Value) -> Vec<(Value, Position)> {
    let services: Vec<(String, String)> = serde_json::from_value(links["services"].clone()).expect("are listed");
    let [users, accounts] = ["users", "accounts"].map(|name| {
        let (_, link) = services.iter().find(|(service, _)| service.starts_with(name)).expect("runs");
        ServiceClient::new(link).expect("is a link")
    });
    post(&users, "u", "/users", json!({"id": "7", "name": "Ann"})).await;
    post(&users, "a", "/users/7/accounts", json!({"account": "3"})).await;
    let mut noted = Vec::new();
    for round in 0..40 {
        let key = round.to_string();
        let answer = post(&accounts, &key, "/accounts/3/deposit", json!({"pence": 100 + round})).await;
        let body: Value = serde_json::from_str(&answer.body).expect("is JSON");
        noted.push((body["balance"].clone(), answer.position.expect("is in the log")));
        post(&accounts, &format!("w{key}"), "/accounts/3/withdraw", json!({"pence": 250})).await;
        // The pace lets the demo's faults fall between the requests.
        tokio::time::sleep(Duration::from_millis(120)).await;
    }
    noted
}

#[tokio::test]
async fn every_balance_of_a_demo_under_chaos_comes_back_and_its_requests_are_a_workload() {
    let scratch = Scratch::new("past-demo");
    let (directory, store) = (scratch.path(), scratch.path().join("demo.db"));
    bank_in(&directory.join("lua"), ("", ""));
    let line =
        "demo --chaos --chaos-seed 1 --listen 127.0.0.1:0 --viewer 127.0.0.1:0 --page 127.0.0.1:0 --service-port 0";
    let mut demo = Running::start(directory, &line.split(' ').collect::<Vec<_>>());
    let noted = customer(&demo.line()).await;

    let mut log = SqliteReader::open_read_only(&store).expect("opens beside its bus");
    for (place, (balance, position)) in noted.iter().enumerate() {
        let held = state_at(Accounts, &mut log, &Key::of("acc-3"), &Moment::Position(*position)).expect("is folded");
        assert_eq!(json!(held.state.account().expect("is open").balance), *balance, "at {position}");
        let moments = [position.to_string(), format!("v{}", held.version), rfc3339_micros(held.time.expect("has one"))];
        let line = format!("state acc-3 --service lua/accounts.lua --db demo.db --at {}", moments[place % 3]);
        assert_eq!(objects(directory, &line, 0)[0]["state"]["balance"], *balance, "{line}");
    }
    Rehearsal::of(Accounts).on(&store).check();
    drop(log);
    assert_eq!(demo.end(), Some(0));
    for rehearsal in [Rehearsal::of(Accounts), Rehearsal::of(Users), Rehearsal::of(Transactions)] {
        let found = rehearsal.on(&store).check();
        assert_eq!(found.decisions as i64, decisions(&store, found.service.as_str()));
    }
    has(&prints(2, directory, "state acc-3 --service bank:accounts --db demo.db --at 999999"), "the log ends at");
    simulate(directory);
}

fn simulate(directory: &Path) {
    // Before any cashback, which the bank in Rust does not know.
    let early = "SELECT min(position) FROM log WHERE type = 'PointsEarned' OR (key = 'acc-3' AND version = 4)";
    let at = sql(&directory.join("demo.db"), early)[0];
    let banks = [("bank", "no_overdraft"), ("--services lua", "no_balance_is_below_zero")];
    for &(services, broken) in dacapo_testkit::repeats(&banks[1..], &banks) {
        let line = format!("sim {services} --from demo.db --at {at} --requests 60");
        has(&prints(0, directory, &format!("{line} --seed 9 --seeds 2")), "send 60 recorded requests");
        if dacapo_core::planted::BUILT_IN {
            has(&prints(1, directory, &format!("{line} --bug overdraft-unguarded --no-shrink")), broken);
        } else {
            dacapo_testkit::skip("this build has no planted bugs");
        }
    }
    has(&prints(2, directory, "sim bank --from demo.db --at now"), "no request on record");
}

#[test]
fn a_time_needs_its_zone() {
    for text in ["2026-03-01T00:00Z", "2026-03-01", "2026-03-01 01:30:00+01:30", "2026-02-28T19:00-05:00"] {
        assert_eq!(text.parse(), Ok(Moment::Time(WallTime(1_772_323_200_000_000))), "{text}");
    }
    for text in ["", "2026-03-01T12:00", "2026-02-30", "2026-03-01T12:00:00.éZ", "-1", "v", "acc-3@x"] {
        assert!(text.parse::<Moment>().is_err(), "{text}");
    }
}

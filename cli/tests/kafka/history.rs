//! `dacapo bridge fill`

use serde_json::{Value, json};

use crate::{
    cluster::Cluster,
    processes::{Bus, Process, until},
};

const COPY: &str = "out copy --all --personal";
const ACCOUNTS: usize = 6;

/// What must be the same in both logs.
fn history(bus: &Bus) -> Vec<[Value; 8]> {
    let fields = ["id", "type", "key", "version", "correlation", "causation", "source", "data"];
    bus.events().iter().map(|event| fields.map(|field| event[field].clone())).collect()
}

fn start_bank(bus: &Bus) -> [Process; 3] {
    let services =
        ["accounts", "users", "transactions"].map(|name| bus.start(&format!("service bank:{name} --listen ADDRESS")));
    until(|| services.iter().all(|service| service.health() == 200));
    services
}

fn balances(bank: &[Process; 3]) -> Vec<u64> {
    let shown = (0..ACCOUNTS).map(|number| bank[0].get(&format!("/accounts/a{number}")).1);
    shown.map(|body| serde_json::from_str::<Value>(&body).unwrap()["balance"].as_u64().unwrap()).collect()
}

fn transfer(number: usize) -> Value {
    let [from, to] = [number, number + 1 + number % 5].map(|account| format!("a{}", account % ACCOUNTS));
    let data = json!({ "from": from, "to": to, "pence": 1 + number * 137 % 900 });
    json!({ "type": "PendingTransaction", "key": format!("trans-t{number}"), "data": data })
}

fn noted(id: &str) -> Value {
    json!({ "id": id, "type": "Noted", "key": "k", "data": { "name": id } })
}

#[test]
fn the_banks_log_goes_out_and_into_an_empty_bus_and_all_balances_are_equal() {
    let cluster = Cluster::with(&["copy"]);
    let [former, new] = [(); 2].map(|()| Bus::new("bank", &cluster));
    let (bank, _bridge) = (start_bank(&former), former.bridge(COPY));
    former.publish((0..ACCOUNTS).flat_map(|number| {
        let (key, account) = (format!("acc-a{number}"), format!("a{number}"));
        [
            json!({ "type": "AccountCreated", "key": key, "data": { "user": "ann", "account": account, "name": "main" } }),
            json!({ "type": "ConfirmedCredit", "key": key, "data": { "why": "deposit", "pence": 1_000 } }),
        ]
    }));
    former.publish((0..200).map(transfer));
    until(|| former.server().metric("service_instances_ready") == Some(4));
    former.settle();
    cluster.write("copy", &cluster.read("copy")[..50]);

    new.bridge("fill copy").ends_with(0);
    assert!(new.bridge("fill copy").ends_with(0).contains(" 0 new events"));
    let new_bank = start_bank(&new);
    new.settle();
    assert_eq!(new.server().metric("deliveries_total"), Some(0), "the history is not handled again");
    assert_eq!(history(&new), history(&former));
    let expected = balances(&bank);
    assert!(expected.iter().sum::<u64>() == 6_000 && expected != [1_000; ACCOUNTS], "{expected:?}");
    assert_eq!(balances(&new_bank), expected);

    new.publish([transfer(200)]);
    until(|| new.events().len() > former.events().len() + 1);
    assert!(new.bridge("fill copy").ends_with(2).contains("would handle the history again"));
}

#[test]
fn a_copy_follows_a_restore_timers_and_forgettings() {
    let cluster = Cluster::with(&["copy"]);
    let [mut former, new] = [(); 2].map(|()| Bus::new("shop", &cluster));
    let _bridge = former.bridge(COPY);
    former.publish([noted("kept")]);
    former.settle();
    former.back_up();
    former.publish((0..20).map(|number| noted(&format!("lost-{number}"))));
    former.settle();
    former.restore();
    former.run("personal Noted name");
    former.publish([
        noted("Ada"),
        json!({ "type": "$TimerSet", "key": "k", "data": { "name": "t", "type": "Due", "after_ms": 1 } }),
    ]);
    until(|| former.events().len() == 4);
    former.settle();
    // The restore has put a store aside.
    former.start("forget k").ends_with(3);
    former.settle();
    assert!(new.bridge("fill copy").ends_with(0).contains("20 taken back by a restore"));
    assert_eq!(history(&new), history(&former));
    assert_eq!(new.events()[1]["data"]["name"], "(forgotten)");

    let ordinary = new.bridge("out copy --types Other --service other");
    new.settle();
    assert!(!ordinary.stop().contains("restored"), "a filled log has lost nothing");
}

#[test]
fn filling_ends_at_a_gap_and_no_two_logs_are_mixed() {
    let cluster = Cluster::with(&["copy", "gapped"]);
    let [former, new] = [(); 2].map(|()| Bus::new("shop", &cluster));
    former.publish([noted("1"), noted("2"), json!({ "type": "Noted", "key": "j", "causation": "2" })]);
    let _bridge = former.bridge(COPY);
    former.settle();
    assert!(new.bridge(COPY).ends_with(2).contains("is the copy of another log"));
    assert!(new.bridge("fill gapped").ends_with(2).contains("is no copy of the bus shop"));
    let mut records = cluster.read("copy");
    records.retain(|record| record.headers["ce_id"] != "2");
    cluster.write("gapped", &records);
    assert!(new.bridge("fill gapped").ends_with(70).contains("lacks position 2"));
    assert_eq!(new.events().len(), 1);
    new.bridge("fill gapped --skip-gaps").ends_with(0);
    assert_eq!(new.events().len(), 2);
    new.publish([noted("own")]);
    assert!(new.bridge("fill copy").ends_with(2).contains("not empty"));
}

#[test]
fn a_restore_that_repeats_a_forgetting_takes_back_only_what_stays_lost() {
    for brings_back in [true, false] {
        let cluster = Cluster::with(&["copy"]);
        let [mut former, new] = [(); 2].map(|()| Bus::new("shop", &cluster));
        let _bridge = former.bridge(COPY);
        former.run("personal Noted name");
        former.publish([noted("a")]);
        former.settle();
        former.back_up();
        former.publish(["b", "c", "d"].map(noted));
        former.run("forget k");
        former.publish([noted("e")]);
        former.settle();
        former.kill();
        former.run("restore backup.db --db bus.db");
        if brings_back {
            former.run("restore --lost bus.db.before-restore --db bus.db");
        }
        former.restart();
        former.publish([noted("f")]);
        former.settle();
        new.bridge("fill copy").ends_with(0);
        assert_eq!(new.events().len(), if brings_back { 6 } else { 2 });
        assert_eq!(history(&new), history(&former));
    }
}

//! A monitor of closures in Rust, and the viewer beside it.

use std::{fs, thread, time::Duration};

use dacapo_check::{Follow, Source, follow};
use dacapo_service::invariants::{Declarations, Invariant, Workflow, ensure};
use serde_json::json;

use super::{OF_STORE, says, shop, viewed};
use crate::support::{
    Running, Scratch, free_port,
    http::{request, try_request},
    postgres::until,
    process::bus,
    write,
};

const ACCEPTANCE: &str =
    r#"-- accept-old: {"invariant": "order", "position": 1, "time": "2022-01-01T00:00:00Z", "reason": "sent by hand"}"#;

fn declarations() -> Declarations {
    let order = Workflow::new("order", ["Placed"], ["Shipped"]).within(Duration::from_secs(3600));
    let paid = Invariant::new("paid", ()).on("Paid", |(), event| ensure(event.field::<u64>("cents")? > 0, "is free"));
    Declarations::from(order).and(paid)
}

#[test]
fn one_call_serves_metrics_and_the_viewer_shows_its_verdicts() {
    let scratch = Scratch::new("check-closures");
    let (here, bus) = (scratch.path(), shop(scratch.path()));
    fs::remove_file(here.join("invariants.lua")).unwrap();
    let address = format!("127.0.0.1:{}", free_port());
    let monitor = || follow(declarations(), Source::store(here.join("bus.db"))).cache(here.join(Follow::CACHE));
    let first = monitor().listen(&address).accepting(ACCEPTANCE);
    thread::spawn(move || first.run());
    let shows = |sample: &str| {
        until(sample, || try_request(&address, "GET /metrics", &[], "").is_some_and(|it| it.body.contains(sample)));
    };
    shows("dacapo_check_violated{invariant=\"order\"} 1");
    shows("dacapo_check_stuck{invariant=\"order\"} 0");
    assert!(monitor().run().unwrap_err().to_string().contains("another one uses"));

    bus.publish("Paid", &["young"], &json!({ "cents": 0 }));
    shows("dacapo_check_violated{invariant=\"paid\"} 1");
    viewed(here, "/workflow?key=young", "is free");
    viewed(here, "/workflow?key=old", "sent by hand");
    says(here, &format!("check {} --db bus.db", Follow::CACHE), 1, &["VIOLATED paid: young: is free", "1 accepted"]);

    let other = Scratch::new("check-closures-other");
    let _bus = shop(other.path());
    let command = format!("check {} --db {}", Follow::CACHE, other.join("bus.db").display());
    says(here, &command, 2, &["has no verdicts on this log"]);
}

#[test]
fn a_monitor_that_has_stopped_does_not_pass_and_its_forgotten_values_are_not_shown() {
    let scratch = Scratch::new("check-closures-stopped");
    let (here, bus) = (scratch.path(), bus(scratch.path()));
    says(here, &format!("personal Paid name --bus {}", bus.url), 0, &[]);
    let paid = "function(_, event) assert(event.data.cents > 0, 'is free for ' .. event.data.name) end";
    // Nothing writes to the cache of a finished check, as to that of a stopped monitor.
    let judge_and_stop = |exit: i32| {
        write(here, "invariants.lua", &format!("bus:invariant('paid', {{ on = {{ Paid = {paid} }} }})"));
        drop(fs::remove_dir_all(here.join(".dacapo")));
        says(here, OF_STORE, exit, &[]);
        let mut files = fs::read_dir(here.join(".dacapo/check")).unwrap().map(|file| file.unwrap().path());
        let cache = files.find(|file| file.extension().is_some_and(|it| it == "db")).unwrap();
        fs::rename(cache, here.join(Follow::CACHE)).unwrap();
        fs::remove_file(here.join("invariants.lua")).unwrap();
    };
    let of_cache = format!("check {} --db bus.db", Follow::CACHE);
    bus.publish("Paid", &["bob"], &json!({ "cents": 5, "name": "Bob" }));
    judge_and_stop(0);
    says(here, &of_cache, 0, &["passed"]);
    bus.publish("Paid", &["ann"], &json!({ "cents": 0, "name": "Ann Example" }));
    says(here, &of_cache, 3, &["has not judged the last 1 event", "INCONCLUSIVE: the monitor is behind"]);
    says(here, &format!("{of_cache} --follow"), 2, &["leave out --follow"]);

    judge_and_stop(1);
    let mut viewer = Running::start(here, &["view", "bus.db", "--listen", "127.0.0.1:0"]);
    let host = viewer.line()["viewer"].as_str().unwrap().split('/').nth(2).unwrap().to_owned();
    let has = |text: &str| request(&host, "GET /key/ann", &[], "").body.contains(text);
    until("the message", || has("is free for Ann Example"));
    says(here, &format!("forget ann --bus {}", bus.url), 0, &[]);
    until("no name", || !has("Ann Example"));
}

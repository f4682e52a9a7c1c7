//! What `types` and `retire` do about the timers of the types that they end.

use serde_json::{Value, json};

use crate::support::{
    Scratch, code,
    process::{self, Bus},
    run, stderr, stdout,
};

/// In the year 2200.
const FAR_US: u64 = 7_260_000_000_000_000;

struct Shop {
    bus: Bus,
    scratch: Scratch,
}

impl Shop {
    fn open(test: &str) -> Self {
        let scratch = Scratch::new(test);
        Self { bus: process::bus(&scratch), scratch }
    }

    /// Registers a service that takes `Renew`, and `Due` without an instance for it.
    fn register(&self, service: &str) {
        let script = format!("bus:register('{service}') bus:add_event_listener('Renew', function() end)");
        let file = self.scratch.join("service.lua");
        std::fs::write(&file, script).expect("can be written");
        drop(process::service(&self.scratch, &self.bus, file.to_str().expect("is text"), &[]));
        self.says(&format!("types {service} --add Due"), 0, "takes Due");
    }

    fn set(&self, keys: &[impl AsRef<str>], event_type: &str, at: u64) {
        let timer = json!({ "name": "renewal", "type": event_type, "at": at, "data": { "email": "ada@example.test" } });
        self.bus.publish("$TimerSet", keys, &timer);
    }

    #[track_caller]
    fn says(&self, line: &str, exit: i32, words: &str) {
        let output = run(&self.scratch, &line.split(' ').chain(["--bus", &self.bus.url]).collect::<Vec<_>>());
        let said = stdout(&output) + &stderr(&output);
        assert!(code(&output) == exit && said.contains(words), "{line}: {said}");
    }

    fn waiting_types(&self) -> Vec<Value> {
        let overview = self.bus.ask("GET", "/v1/why", "").1;
        overview["next_timers"].as_array().expect("is a list").iter().map(|timer| timer["type"].clone()).collect()
    }
}

#[test]
fn giving_a_type_up_names_its_timers_and_moves_only_those_that_wait() {
    let shop = Shop::open("timers-given-up");
    shop.register("billing");
    shop.set(&["fired"], "Due", 1);
    shop.bus.until("fired", |events| events.len() == 2);
    shop.set(&["cancelled", "replaced"], "Due", FAR_US);
    shop.bus.publish("$TimerCancelled", &["cancelled"], &json!({ "name": "renewal" }));
    shop.set(&["replaced"], "Other", FAR_US);
    shop.set(&(0..70).map(|n| format!("sub-{n}")).collect::<Vec<_>>(), "Due", FAR_US);
    shop.says("types billing", 0, "70 timers will fire Due");
    shop.says("types billing --give-up Due", 0, "70 timers of test will fire Due, taken by no service");
    shop.says("why", 0, "has fired Due to no service (1 key");

    // They now lie beyond the page of the earliest.
    shop.set(&(0..1_000).map(|n| format!("other-{n}")).collect::<Vec<_>>(), "Other", FAR_US - 1);
    shop.says("types billing --give-up Due --move-timers Renew", 0, "moved 70 timers from Due to Renew");
    shop.says("types billing --give-up Due --move-timers Renew", 0, "no timer was changed");
    let [set, moved] = &mut shop.bus.events("sub-69")[..] else { panic!("it is moved once") };
    set["data"]["type"] = json!("Renew");
    for field in ["data", "source", "correlation"] {
        assert_eq!(set[field], moved[field]);
    }
}

#[test]
fn a_move_that_would_do_harm_changes_nothing() {
    let shop = Shop::open("timers-not-moved");
    shop.register("billing");
    shop.says("personal Due email", 0, "");
    shop.set(&["sub-1"], "Due", FAR_US);
    shop.says("types billing --cancel-timers", 2, "--give-up");
    for (target, words) in [("Renwe", "no service takes"), ("Due", "stays in use"), ("Renew", "personal fields")] {
        shop.says(&format!("types billing --give-up Due --move-timers {target}"), 2, words);
    }
    assert_eq!(shop.bus.ask("GET", "/v1/services/billing/types", "").1["given_up"], json!([]));
    shop.says("personal Renew email", 0, "");
    shop.says("types billing --give-up Due --move-timers Renew", 0, "moved 1 timer");
}

#[test]
fn a_service_cancels_no_foreign_timer_that_another_still_takes() {
    let shop = Shop::open("timers-shared");
    shop.register("billing");
    shop.register("mails");
    shop.set(&["sub-1"], "Due", FAR_US);
    shop.says("types mails --give-up Due --cancel-timers", 0, "will fire Due, taken by billing");
    shop.says("types billing --give-up Due --cancel-timers", 0, "cancelled 1 timer of Due");
    assert!(shop.waiting_types().is_empty());
}

#[test]
fn retiring_a_version_moves_each_timer_to_the_same_type_of_the_next() {
    let shop = Shop::open("timers-retired");
    for event_type in ["subs.v1.Due", "subs.v1.Ended", "Other"] {
        shop.set(&[event_type], event_type, FAR_US);
    }
    shop.set(&["fired"], "subs.v1.Due", 1);
    shop.set(&["behind"], "Other", 2);
    shop.bus.until("behind", |events| events.len() == 2);
    let retire = "retire subs.v1.* --on 2020-01-01";
    shop.says(retire, 0, "1 timer of test will fire subs.v1.Ended");
    shop.says(&format!("{retire} --move-timers subs.v2.Due"), 2, "several types");
    shop.says(&format!("{retire} --move-timers subs.v2.*"), 0, "moved 1 timer");
    shop.says("readers subs.v1.*", 0, "nobody takes or reads");
    assert_eq!(shop.waiting_types(), ["Other", "subs.v2.Due", "subs.v2.Ended"]);
}

//! `dacapo check --follow`, seen through its metrics.

use std::{fs, path::Path};

use serde_json::json;

use super::{OF_STORE, ORDER, place_old, says, shop};
use crate::support::{Running, Scratch, http::request, postgres::until, process::bus, write};

struct Monitor {
    running: Running,
    address: String,
}

impl Monitor {
    fn start(here: &Path) -> Self {
        let mut running =
            Running::start(here, &["check", "invariants.lua", "--db", "bus.db", "--follow", "--listen", "127.0.0.1:0"]);
        let address =
            running.line()["metrics"].as_str().and_then(|url| url.split('/').nth(2)).expect("says where").to_owned();
        Self { running, address }
    }

    fn page(&self) -> String {
        request(&self.address, "GET /metrics", &[], "").body
    }

    /// Waits for samples such as `stuck 1`.
    fn shows(&self, samples: &[&str]) {
        until(&samples.join(", "), || {
            let page = self.page().replace("{invariant=\"order\"}", "");
            samples.iter().all(|sample| page.contains(&format!("\ndacapo_check_{sample}\n")))
        });
    }
}

#[test]
fn it_goes_on_after_a_kill_and_follows_edits() {
    let scratch = Scratch::new("monitor-kill");
    let (here, bus) = (scratch.path(), shop(scratch.path()));
    let mut monitor = Monitor::start(here);
    monitor.shows(&["stuck 1", "violated 1", "open 1"]);
    monitor.running.kill();
    bus.publish("Shipped", &["old"], &json!({}));
    let monitor = Monitor::start(here);
    monitor.shows(&["stuck 0", "late 1", "violated 1", "events_total 1"]);
    write(here, "invariants.lua", "bus:workflow(");
    monitor.shows(&["file_broken 1", "violated 1"]);
    write(here, "invariants.lua", &ORDER.replace("3600", "1, next = { Shipped = 'Shipped' }"));
    monitor.shows(&["file_broken 0", "violated 0", "stuck 1", "lost_variables 0"]);
    let counting = "local placed = 0 bus:invariant('order', { on = { Placed = function() placed = placed + 1 end } })";
    write(here, "invariants.lua", counting);
    monitor.shows(&["lost_variables 1", "warnings 1"]);
    assert!(monitor.page().contains("\ndacapo_check_newest_event_age_seconds "));
    assert!(monitor.page().contains("\ndacapo_check_type_age_seconds{type=\"Placed\"} "));

    let names = |text: &str| -> std::collections::BTreeSet<String> {
        let words = text.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        words.filter(|word| word.starts_with("dacapo_check_")).map(str::to_owned).collect()
    };
    let served = names(&monitor.page());
    assert_eq!(names(include_str!("../../../../docs/reference/metrics.md")), served);
    assert!(names(include_str!("../../../../ops/check/alerts.yaml")).is_subset(&served));
}

#[test]
fn a_restored_log_is_judged_anew_also_when_it_has_grown_again() {
    let scratch = Scratch::new("monitor-restore");
    let (here, first) = (scratch.path(), shop(scratch.path()));
    says(here, "backup --db bus.db -o backup.db", 0, &[]);
    first.publish("Shipped", &["old"], &json!({}));
    Monitor::start(here).shows(&["late 1"]);
    drop(first);
    says(here, "restore backup.db --db bus.db", 0, &[]);
    let second = bus(here);
    place_old(&second, "another");
    place_old(&second, "a-third");
    Monitor::start(here).shows(&["stuck 3", "late 0"]);
}

#[test]
fn a_forgotten_value_leaves_the_cache() {
    const ADDRESS: &str = "ann@example.com";
    let scratch = Scratch::new("monitor-forget");
    let (here, bus) = (scratch.path(), bus(scratch.path()));
    let keeps = "function(state, event) state[event.data.email] = true error(event.data.email) end";
    write(here, "invariants.lua", &format!("bus:invariant('order', {{ on = {{ Placed = {keeps} }} }})"));
    says(here, &format!("personal Placed email --bus {}", bus.url), 0, &[]);
    bus.publish("Placed", &["ann"], &json!({ "email": ADDRESS }));
    bus.publish("Placed", &["bob"], &json!({ "email": "bob@example.com" }));
    let is_cached = || {
        let mut files = fs::read_dir(here.join(".dacapo/check")).unwrap();
        files.any(|file| String::from_utf8_lossy(&fs::read(file.unwrap().path()).unwrap()).contains(ADDRESS))
    };
    let monitor = Monitor::start(here);
    monitor.shows(&["violated 2"]);
    assert!(is_cached());
    says(here, &format!("forget ann --bus {}", bus.url), 0, &[]);
    monitor.shows(&["violated 2", "forgotten 1", "not_judged 1"]);
    assert!(!is_cached());
    // The violation outlasts further folds, too.
    says(here, &format!("forget bob --bus {}", bus.url), 0, &[]);
    monitor.shows(&["violated 2", "forgotten 2"]);
    says(here, OF_STORE, 1, &["VIOLATED order: ann: this event broke the rule", "; 2 ids are not judged"]);
}

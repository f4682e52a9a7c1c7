//! The lag of a following backup, wherever it is shown.

use std::{fs, path::Path};

use dacapo_backends::backup_lag::LatestBackup;
use serde_json::json;

use crate::support::{
    Running, Scratch, http,
    postgres::until,
    process::{self, Bus},
    run, stdout,
};

fn get(url: &str, path: &str) -> String {
    http::request(url.trim_start_matches("http://").trim_end_matches('/'), &format!("GET {path}"), &[], "").body
}

fn lag(bus: &Bus) -> Option<f64> {
    get(&bus.url, "/metrics").lines().find_map(|line| line.strip_prefix("dacapo_backup_lag_seconds ")?.parse().ok())
}

fn follow(directory: &Path, bus: &Bus) -> Running {
    Running::start(directory, &["backup", "--follow", "--bus", &bus.url, "-o", "current.db"])
}

#[test]
fn the_lag_of_a_dead_follower_outlives_a_restart_of_the_bus() {
    let scratch = Scratch::new("backup-lag");
    let noted = || LatestBackup::of_store(&scratch.join("bus.db"));
    let bus = process::bus(&scratch);
    bus.publish("Opened", &["shop"], &json!({}));
    assert_eq!(lag(&bus), None);
    let follower = follow(&scratch, &bus);
    until("the backup is noted", || noted().is_some());
    drop((follower, bus));

    let mut an_hour_ago = noted().expect("stays");
    an_hour_ago.complete_at.0 -= 3_600_000_000;
    fs::write(scratch.join("bus.db.follower"), json!(an_hour_ago).to_string()).expect("is written");
    let bus = process::bus(&scratch);
    assert!(lag(&bus) >= Some(3_600.0));
    let said = stdout(&run(&scratch, &["doctor", "--db", "bus.db", "--listen", "127.0.0.1:0"]));
    assert!(said.contains("warn   backup") && said.contains("ago, up to position 1;"), "{said}");
    let mut viewer = Running::start(&scratch, &["view", "bus.db", "--listen", "127.0.0.1:0"]);
    let url = viewer.line()["viewer"].as_str().expect("says where").to_owned();
    assert!(get(&url, "/").contains("The backup is behind"));

    let _follower = follow(&scratch, &bus);
    until("the viewer sees it catch up", || !get(&url, "/").contains("The backup is behind"));
    assert!(lag(&bus).is_some_and(|lag| lag < 3_600.0));
}

#[test]
fn a_follower_of_another_log_does_not_pass_for_a_backup() {
    let (scratch, elsewhere) = (Scratch::new("backup-lag-own"), Scratch::new("backup-lag-other"));
    let (own, other) = (process::bus(&scratch), process::bus(&elsewhere));
    own.publish("Opened", &["shop"], &json!({}));
    let mut follower = follow(&scratch, &own);
    until("it has caught up", || lag(&own).is_some());
    follower.kill();
    assert_eq!(follow(&scratch, &other).wait(), Some(77));
    assert_eq!(lag(&other), None);
}

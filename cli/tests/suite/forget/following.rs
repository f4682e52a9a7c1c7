//! A following backup: forgetting reaches it, and it is all that a restore needs when the disk is gone.

use std::fs;

use super::{holders, publish};
use crate::support::{Running, Scratch, ends, postgres::until, process};

#[test]
fn a_following_backup_forgets_outlives_the_disk_and_follows_only_its_own_log() {
    let scratch = Scratch::new("forget-following");
    let [lost, safe, empty, new] = ["lost", "safe", "empty", "new"].map(|name| scratch.path().join(name));
    for directory in [&lost, &safe, &empty, &new] {
        fs::create_dir(directory).expect("can be made");
    }
    let follow = |bus: &process::Bus| {
        let mut follower = Running::start(&safe, &["backup", "--follow", "--bus", &bus.url, "-o", "copy.db"]);
        while follower.line()["state"] != "current" {}
        follower
    };
    ends(0, &lost, "personal Named name --db bus.db");
    let bus = process::bus(&lost);
    publish(&bus, ["a", "Named", "user-1"], r#"{"name":"Lovelace"}"#);
    follow(&bus).kill();
    publish(&bus, ["g", "Named", "user-2"], r#"{"name":"Hopper"}"#);
    ends(0, &lost, &format!("forget user-1 --bus {}", bus.url));
    let mut follower = follow(&bus);
    drop(bus);
    fs::remove_dir_all(&lost).expect("can be removed");
    until("the forgetting reaches both copies", || holders(&safe, "Lovelace").is_empty());
    ends(0, &new, "restore ../safe/copy.db --db bus.db");
    ends(0, &empty, "backup --db ../safe/copy.db -o monday.db");
    assert_eq!(holders(&empty, "Hopper"), ["monday.db.personal"]);
    assert_eq!(follower.end(), Some(0));
    assert_eq!(holders(&safe, "Hopper"), ["copy.db.personal", "copy.db.personal.next"]);

    let other = process::bus(&empty);
    assert!(ends(77, &safe, &format!("backup --follow --bus {} -o copy.db", other.url)).contains("another log"));
    let restored = process::bus(&new);
    assert_eq!(restored.events("user-1")[0]["data"]["name"], "(forgotten)");
    assert_eq!(restored.events("user-2")[0]["data"]["name"], "Hopper");
    follow(&restored);
}

#[test]
fn forgetting_reaches_a_follower_that_loses_power() {
    let scratch = Scratch::new("forget-following-crashes");
    ends(0, scratch.path(), "crash --forget --follow --runs 4");
}

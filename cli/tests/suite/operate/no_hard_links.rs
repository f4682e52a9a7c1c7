//! Backups on a file system without hard links. A preloaded library makes them fail, as FAT does.

use std::{fs, process::Command};

use serde_json::json;

use crate::support::{Running, Scratch, code, dacapo, postgres::until, process::bus, stdout};

const LIBRARY: &str = "#include <errno.h>\nint linkat(void) { return errno = EPERM, -1; }\n";

#[test]
fn backups_restores_and_forks_need_no_hard_links() {
    let scratch = Scratch::new("no-hard-links");
    fs::write(scratch.join("links.c"), LIBRARY).expect("can be written");
    let compiled =
        Command::new("cc").args(["-shared", "-fPIC", "-o", "links.so", "links.c"]).current_dir(scratch.path()).status();
    assert!(compiled.expect("starts").success());
    let bus = bus(scratch.path());
    bus.publish("Placed", &["order-1"], &json!({}));
    let command = |line: &str| {
        let mut command = dacapo(scratch.path());
        command.env("LD_PRELOAD", scratch.join("links.so")).args(line.replace("URL", &bus.url).split(' '));
        command
    };
    for (line, expected) in [
        ("backup --bus URL -o monday.db", 0),
        ("backup --db bus.db -o tuesday.db", 0),
        ("backup --db bus.db -o monday.db", 2),
        ("restore monday.db --db restored.db", 0),
        ("restore tuesday.db --db restored.db", 0),
        ("fork bus.db fork.db", 0),
    ] {
        let output = command(line).output().expect("starts");
        assert_eq!(code(&output), expected, "{line}: {output:?}");
    }
    let _follower = Running::of(&mut command("backup --follow --bus URL -o current.db"));
    for key in ["order-2", "order-3", "order-4"] {
        bus.publish("Placed", &[key], &json!({}));
        until("the backup follows", || {
            stdout(&command("events --db current.db").output().expect("starts")).contains(key)
        });
    }
}

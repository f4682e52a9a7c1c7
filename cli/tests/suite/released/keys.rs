//! Default idempotency keys, and the stores and backups whose events they derive from. The formulas never change.

use std::{fs, path::Path};

use dacapo_backends::backup_lag::LatestBackup;
use serde_json::json;

use super::{SINCE_0_5, ends, put, put_text, text, timers::make_the_calls};
use crate::support::{Running, Scratch, postgres::until, process};

fn calls_with_the_keys_of(release: &str, kind: &str, directory: &Path) {
    make_the_calls(directory, "fees.lua", "bus.db", &text(release, &format!("keys/{kind}.txt")));
}

#[test]
fn the_same_event_leads_to_the_keys_that_a_release_sent() {
    for (release, kind) in SINCE_0_5.iter().flat_map(|release| [(release, "plain"), (release, "personal")]) {
        let scratch = Scratch::new("released-keys");
        let bus = process::bus(&scratch);
        if kind == "personal" {
            ends(0, &scratch, &format!("personal Opened owner --bus {}", bus.url));
        }
        put_text("members.lua", &scratch.join("members.lua"));
        let members = process::service(&scratch, &bus, "members.lua", &[]);
        ends(0, &scratch, &format!("publish --type Opened --key club --id o-1 --bus {}", bus.url));
        bus.until("dee", |events| events.iter().any(|event| event["type"] == "Due"));
        drop((members, bus));
        calls_with_the_keys_of(release, kind, &scratch);
    }
}

#[test]
fn a_following_backup_of_a_release_goes_on_and_is_restored() {
    for release in SINCE_0_5 {
        let [scratch, new_disk] = ["released-following", "released-new-disk"].map(Scratch::new);
        for directory in [&scratch, &new_disk] {
            for ending in ["", ".personal", ".forgotten"] {
                put(release, &format!("following/copy.store{ending}"), &directory.join(format!("copy.db{ending}")));
            }
        }
        ends(0, &new_disk, "restore copy.db --db bus.db");
        assert!(ends(0, &new_disk, "events --db bus.db --json").contains("Ada Lovelace"), "{release}");
        calls_with_the_keys_of(release, "personal", &new_disk);

        for ending in ["", ".follower", ".forgotten"] {
            put(release, &format!("following/bus.store{ending}"), &scratch.join(format!("bus.db{ending}")));
        }
        fs::write(scratch.join("copy.db.following"), "").expect("is written");
        let backed_up = || LatestBackup::of_store(&scratch.join("bus.db")).expect("is noted").position;
        let before = backed_up();
        let bus = process::bus(&scratch);
        bus.publish("Closed", &["club"], &json!({}));
        let follower = Running::start(&scratch, &["backup", "--follow", "--bus", &bus.url, "-o", "copy.db"]);
        until("the backup has the new event", || backed_up() > before);
        drop((follower, bus));
        ends(0, &scratch, "restore copy.db --db restored.db");
        assert!(ends(0, &scratch, "events --db restored.db").contains("Closed"), "{release}");
    }
}

#[test]
fn the_restores_that_a_release_left_unfinished_keep_a_bus_off_until_they_are_finished() {
    const SERVE: &str = "serve --db bus.db --listen 127.0.0.1:0";
    for release in SINCE_0_5 {
        let scratch = Scratch::new("released-unfinished");
        put(release, "keys/plain.store", &scratch.join("backup.db"));
        put(release, "unfinished/lost.store", &scratch.join("bus.db"));
        ends(72, &scratch, SERVE);
        ends(0, &scratch, "restore --lost backup.db --db bus.db");
        drop(process::bus(&scratch));

        put(release, "unfinished/backup.txt", &scratch.join("bus.db.unfinished-restore"));
        ends(72, &scratch, SERVE);
        ends(0, &scratch, "restore backup.db --db bus.db");
        calls_with_the_keys_of(release, "plain", &scratch);
    }
}

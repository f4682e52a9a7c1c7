//! What came with 0.7.0: plans with a revision of the bus, pauses, and personal fields for the keys of one prefix.
//!
//! `released/make-paused` has made the files.

use super::{
    declared::{copy_of, replays_as_in},
    ends, put,
};
use crate::support::{Scratch, process};

const RELEASE: &str = "0dad6746";

/// They have a salt, aimed faults of calls, pauses and broken bodies.
#[test]
fn light_plans_and_those_with_new_faults_run_exactly_as_in_their_release() {
    replays_as_in(RELEASE, "loans");
}

#[test]
fn a_get_shows_half_a_commit_in_the_plans_of_that_release_and_in_no_new_one() {
    replays_as_in(RELEASE, "transfers");
    ends(0, &copy_of("transfers"), "sim -j1 --seeds 10 --operations 20 --lasting 1s --profile calm --no-shrink");
}

#[test]
fn a_store_keeps_its_pause_and_the_prefix_of_its_declaration() {
    let scratch = Scratch::new("released-paused");
    put(RELEASE, "paused.store", &scratch.join("bus.db"));
    put(RELEASE, "paused.store.forgotten", &scratch.join("bus.db.forgotten"));
    assert!(ends(0, &scratch, "personal --db bus.db").contains("only on keys that begin with member-"));

    let bus = process::bus(&scratch);
    let on_bus = |line: &str| ends(0, &scratch, &format!("{line} --bus {}", bus.url));
    assert!(on_bus("why").contains("dacapo pause --resume members"));
    assert!(on_bus("forget member-1 guest-1").contains("1 value to delete, and 1 place in clear"));
    let emails = ["member-1", "guest-1"].map(|key| bus.events(key)[0]["data"]["email"].clone());
    assert_eq!(emails, ["(forgotten)", "grace@example.org"]);
}

//! What came with 0.7.0: plans with a revision of the bus, pauses, and personal fields for the keys of one prefix.
//!
//! `released/make-paused` has made the files.

use super::{
    declared::{copy_of, still_fail},
    ends, put,
};
use crate::support::{Scratch, process};

const RELEASE: &str = "0dad6746";

/// They have a salt, aimed faults of calls, pauses and broken bodies.
#[test]
fn light_plans_and_those_with_new_faults_still_show_their_bugs() {
    still_fail(RELEASE, "loans");
}

/// They have failed by a bug of that release, in which a GET could show half a commit.
#[test]
fn a_get_shows_whole_commits_in_the_plans_of_that_release_and_in_new_ones() {
    let scratch = copy_of("transfers");
    // The saved bug is undecided, since its scripts are unchanged and only the revision differs.
    for (file, exit) in [("torn-plan.json", 0), ("torn-bug.json", 3)] {
        put(RELEASE, &format!("transfers/{file}"), &scratch.join(file));
        ends(exit, &scratch, &format!("replay {file}"));
    }
    ends(0, &scratch, "sim -j1 --seeds 10 --operations 20 --lasting 1s --profile calm --no-shrink");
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
    assert!(
        ends(3, &scratch, &format!("forget member-1 guest-1 --bus {}", bus.url))
            .contains("1 value to delete, and 1 place in clear")
    );
    let emails = ["member-1", "guest-1"].map(|key| bus.events(key)[0]["data"]["email"].clone());
    assert_eq!(emails, ["(forgotten)", "grace@example.org"]);
}

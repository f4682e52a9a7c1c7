//! The order of seeds, for made-up tracks that need no baseline.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use dacapo_core::NodeName;
use dacapo_harness::plans::plan::Trial;
use dacapo_testkit::Scratch;

use super::*;
use crate::{
    script::blank,
    trials::{
        Runs, Test,
        choose::{
            Analyser, Tier, Tracks, crashes,
            tests::{allowed, model},
        },
    },
};

/// Three routes, whose first races have the seeds 1 to 3. Each track has these trials:
///
/// | route | race | pair with the next route | crash | crash |
/// |---|---|---|---|---|
/// | `/a` | 4 | 7 | 10 | 13 |
/// | `/b` | 5 | 8 | 11 | 14 |
/// | `/c` | 6 | 9 | 12 | 15 |
fn suite(access_set_of_b: &str) -> Suite {
    let second = format!("POST /b -> 200 -> {access_set_of_b}");
    let model = model(&["POST /a -> 200 -> write:a", second.as_str(), "POST /c -> 200 -> write:c"]);
    let (targets, _) = model.all_targets();
    let tracks = Tracks::of(&model, &targets);
    for track in tracks.all() {
        lock(&track.backlog).batches.clear();
    }
    for (id, track) in (1..).zip(&tracks.of_routes) {
        let crash = || ready(&[id], Form::Crash(crashes::when_idle(&NodeName::of("app-0"))));
        let [race, pair] = [id, id % 3 + 1].map(|other| ready(&[id, other], Form::Timing(0)));
        lock(&track.backlog).queue.add(Tier::Likely, [race, pair, crash(), crash()]);
    }
    let runs = Runs::of(&[], Duration::ZERO, Test::default()).unwrap();
    let (sent, lost_routes, pairs, webhooks, memory) = Default::default();
    Suite {
        analyser: Analyser { runs, blank: blank(""), model },
        allowed: allowed(&crashes::KINDS),
        is_narrowed: false,
        analyses: targets.iter().map(|_| OnceLock::from(Err("it is made up".to_owned()))).collect(),
        targets,
        sent,
        lost_routes,
        pairs,
        webhooks,
        tracks,
        memory,
    }
}

fn ready(tried: &[u32], form: Form) -> Entry {
    let trial = Trial { tried: tried.to_vec(), ..Trial::default() };
    Entry::Ready(Draft { trial: Arc::new(trial), form })
}

/// The order after a complete campaign in which the second route had the access set `write:b`.
fn second_order(access_set_of_b: &str) -> Vec<u64> {
    let (mut first, second) = (suite("write:b"), suite(access_set_of_b));
    // The current folder would make all of Dacapo the source of the application.
    let project = Scratch::new("priority");
    first.recall_in(&project, None);
    assert!(first.ordered_seeds().eq(1..=15));
    // A route whose baseline has failed would not be remembered as complete.
    first.analyses.fill_with(OnceLock::new);
    let remembered = first.remember(&(1..=15).collect(), &BTreeSet::new()).unwrap();
    second.recall_in(&project, Some(remembered.as_bytes()));
    second.ordered_seeds().collect()
}

#[test]
fn unchanged_routes_get_their_first_race_crash_and_pair_before_the_rest() {
    let [races, crashes, pairs] = [[1, 2, 3], [10, 11, 12], [7, 8, 9]];
    assert_eq!(second_order("write:b"), [races, crashes, pairs, [4, 5, 6], [13, 14, 15]].concat());
}

#[test]
fn a_changed_route_and_its_pairs_come_before_the_first_trials_of_the_others() {
    let order = second_order("read:b write:b");
    assert_eq!(order[..6], [2, 5, 8, 11, 14, 7]);
    assert_eq!(order[6..11], [1, 3, 10, 12, 9]);
    assert_eq!(order[11..], [4, 6, 13, 15]);
}

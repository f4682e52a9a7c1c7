//! `sim --test` holds a request for a rival, races users and reads, and swaps webhooks.

#![cfg(target_os = "linux")]

use dacapo_testkit::repeats;

use crate::support::{
    apps::society::assert_society,
    programs::python,
    trial::{Trial, assert_prints, printed},
};

fn theatre(name: &str) -> Option<Trial> {
    let (trial, python) = (Trial::of(name), python()?);
    trial.write("theatre.py", include_str!("programs/theatre.py"));
    trial.write("compose.yaml", &format!("services: {{ app: {{ command: {python} -S theatre.py }} }}"));
    Some(trial)
}

#[test]
fn a_refused_request_comes_between_a_check_and_its_write() {
    const TEST: &str = "curl -s -X PUT app/seat/ann app/seat/bob; curl -s app/plays/";
    let Some(trial) = theatre("rivals-refused") else { return };
    let found = printed(&trial, &["sim", "--profile", "calm", "--test", TEST, "--seed", "2", "--shrink-all"]);
    let told =
        ["read of theatre.db and its write to guests", "guests is 2, expected 1", "3 operations, 0 faults; minimal"];
    assert_prints(&found, 1, &told);
    assert!(!found.1.contains("runs from snapshots"), "details need --stats: {}", found.1);
    let bug = &found.1[found.1.find("bug-").expect("it is saved")..][..12];
    let (_, shown) = printed(&trial, &["bugs", "show", bug]);
    assert!(shown.contains("on app-0 is paused"), "{shown}");
}

#[test]
fn swapped_webhooks_only_warn_until_their_route_is_named() {
    const TEST: &str = "curl -s -X POST app/hooks/1 app/hooks/2; curl -s app/plays/";
    let Some(trial) = theatre("rivals-webhooks") else { return };
    let sim = |flag| printed(&trial, &["sim", "--profile", "calm", "--test", TEST, "--seed", "5", "--no-shrink", flag]);
    assert_prints(&sim("--strict"), 0, &["perhaps POST /hooks/{id}", "WARNING in_any_order"]);
    assert_prints(&sim("--test-webhook=/hooks/*"), 1, &["version is 1, expected 2", "POST /hooks/{id} (in_any_order)"]);
}

#[test]
fn another_user_races_for_an_invitation_unless_it_is_personal() {
    let test = "curl -sX POST -H 'X-Guest: who=ann' app/join; \
                for it in ann bob; do curl -sH \"X-Guest: who=$it\" app/members; done";
    let told = ["VIOLATED as_if_in_turn", "another user's POST /join", "ann bob"];
    let modes = [("bug", 1, &told[..]), ("twin", 0, &[]), ("personal", 0, &[])];
    assert_society("users", test, repeats(&modes[..1], &modes));
}

#[test]
fn two_reads_get_their_own_responses_but_may_be_counted_or_turned_away() {
    let test = "curl -sb who=ann app/greeting; curl -sb who=bob app/greeting";
    let told = ["VIOLATED as_if_in_turn", "Pattern: two reads share state"];
    let modes = [("bug", 1, &told[..]), ("twin", 0, &[]), ("gauge", 0, &["answers_only"]), ("busy", 0, &[])];
    assert_society("reads", test, repeats(&modes[..2], &modes));
}

#[test]
fn a_500_of_a_calm_run_is_told_with_its_exception_and_only_warns_without_an_effect() {
    let test = "curl -sX POST app/enrol; curl -s app/members";
    let told = ["POST /enrol (no_error_in_turn)", "sent a second time", "the copy lags"];
    let warned = ["refuses_with_error", "UNIQUE constraint"];
    let modes = [("bug", 1, &told[..]), ("twin", 0, &[]), ("unique", 0, &warned)];
    assert_society("errors", test, repeats(&modes[..1], &modes));
}

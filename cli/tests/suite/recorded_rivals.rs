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
    let expected =
        ["read of theatre.db and its write to guests", "guests is 2, expected 1", "3 operations, 0 faults; minimal"];
    assert_prints(&found, 1, &expected);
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
    let expected = ["VIOLATED as_if_in_turn", "another user's POST /join", "ann bob"];
    // A personal invitation has the same race, but only its owner can use it twice.
    let by_owner = ["was sent twice at once", "POST /join is in doubt: one_is_refused"];
    let modes = [("bug", 1, &expected[..]), ("twin", 0, &[]), ("personal", 3, &by_owner)];
    assert_society("users", test, repeats(&modes[..1], &modes));
}

#[test]
fn two_reads_get_their_own_responses_but_may_be_counted_or_turned_away() {
    let test = "curl -sb who=ann app/greeting; curl -sb who=bob app/greeting";
    let expected = ["VIOLATED as_if_in_turn", "Pattern: two reads share state"];
    let modes = [("bug", 1, &expected[..]), ("twin", 0, &[]), ("gauge", 0, &["answers_only"]), ("busy", 0, &[])];
    assert_society("reads", test, repeats(&modes[..2], &modes));
}

#[test]
fn a_500_of_a_baseline_is_reported_with_its_exception_and_only_warns_without_an_effect() {
    let test = "curl -sX POST app/enrol; curl -s app/members";
    let expected = ["POST /enrol (no_error_in_turn)", "sent a second time", "the copy lags"];
    let warned = ["refuses_with_error", "UNIQUE constraint"];
    let modes = [("bug", 1, &expected[..]), ("twin", 0, &[]), ("unique", 0, &warned)];
    assert_society("errors", test, repeats(&modes[..1], &modes));
}

/// The races of a test that posts to these paths of `cards.py`.
fn races_of_cards(name: &str, mode: &str, paths: &str) -> Option<(i32, String)> {
    let (trial, python) = (Trial::of(&format!("cards-{name}-{mode}")), python()?);
    trial.write("cards.py", include_str!("programs/cards.py"));
    trial.write("compose.yaml", &format!("services: {{ app: {{ command: {python} -S cards.py {mode} }} }}"));
    let test = format!("curl -sX POST 'app/{{{paths}}}'; curl -s app/show/1");
    Some(printed(&trial, &["sim", "--profile", "calm", "--no-shrink", "--test", &test]))
}

#[test]
fn edits_of_two_objects_meet_at_one_of_them() {
    let modes = [("plain", 1, &["Lost update of cards."][..]), ("locked", 0, &[])];
    for (mode, code, expected) in modes {
        let Some(found) = races_of_cards("edits", mode, r#"cards/1?name="ann",cards/2?colour=red"#) else { return };
        assert_prints(&found, code, expected);
    }
}

#[test]
fn a_route_with_only_a_copy_that_changes_nothing_is_not_raced() {
    let Some(found) = races_of_cards("copy", "plain", "cards/1?name=ann") else { return };
    assert_prints(&found, 0, &["POST /cards/{id}: not raced", "another value of `name`", "(0 in races)"]);
}

#[test]
fn a_wrong_pin_that_is_not_counted_is_a_lost_update() {
    let modes = ["plain", "locked"];
    for &mode in repeats(&modes[..1], &modes) {
        let Some((code, text)) = races_of_cards("pin", mode, "unlock/1?pin=1234,unlock/1?pin=4711") else { return };
        assert_eq!(
            (code, text.contains("VIOLATED as_if_in_turn")),
            (i32::from(mode == "plain"), mode == "plain"),
            "{text}"
        );
    }
}

//! `sim --test` holds a request for a rival, and swaps webhooks.

#![cfg(target_os = "linux")]

use crate::{
    clients::{assert_prints, printed},
    program_trial::Trial,
    programs::python,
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
    let told = ["read of theatre.db and its write to guests", "guests is 2, but 1", "3 operations, 0 faults; minimal"];
    assert_prints(&found, 1, &told);
    let bug = &found.1[found.1.find("bug-").expect("it is saved")..][..12];
    let (_, shown) = printed(&trial, &["bugs", "show", bug]);
    assert!(shown.contains("on app-0 is held"), "{shown}");
}

#[test]
fn swapped_webhooks_only_warn_until_their_route_is_named() {
    const TEST: &str = "curl -s -X POST app/hooks/1 app/hooks/2; curl -s app/plays/";
    let Some(trial) = theatre("rivals-webhooks") else { return };
    let sim = |flag| printed(&trial, &["sim", "--profile", "calm", "--test", TEST, "--seed", "4", "--no-shrink", flag]);
    assert_prints(&sim("--strict"), 0, &["perhaps POST /hooks/{id}", "WARNING in_any_order"]);
    assert_prints(&sim("--test-webhook=/hooks/*"), 1, &["version is 1, but 2", "POST /hooks/{id} (in_any_order)"]);
}

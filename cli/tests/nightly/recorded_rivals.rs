//! Webhooks that come before the object that they are about, and sessions that differ.

#![cfg(target_os = "linux")]

use dacapo_testkit::repeats;

use crate::support::apps::society::assert_society;

#[test]
fn the_500_of_an_early_webhook_counts_only_if_its_effect_is_lost() {
    let test = "curl -sX POST app/hook_created app/hook_paid; curl -s app/plan";
    let expected = ["VIOLATED no_error_in_turn", "a webhook that comes early", "no such plan"];
    assert_society("early", test, &[("bug", 1, &expected), ("twin", 0, &[]), ("later", 0, &["refuses_with_error"])]);
    let repeating = "curl -sX POST app/hook_created app/hook_paid app/hook_paid; curl -s app/plan";
    assert_society("repeated", repeating, &[("bug", 0, &[])]);
}

#[test]
fn a_session_and_its_messages_only_warn_and_hide_no_lost_update() {
    let test = "curl -sb who=k3j5h7g9f1d2s4a6 -X POST app/donate; curl -sb who=k3j5h7g9f1d2s4a6 app/jar";
    let (expected, warned) = (["VIOLATED as_if_in_turn", "coins is 1, expected 2"], ["session_differs"]);
    let modes = [("twin", 0, &warned[..]), ("bug", 1, &expected), ("lasting", 0, &warned)];
    assert_society("sessions", test, repeats(&modes[..2], &modes));
}

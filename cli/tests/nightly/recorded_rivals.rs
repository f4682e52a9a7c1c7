//! Webhooks that come before the object that they are about.

#![cfg(target_os = "linux")]

use crate::support::apps::society::assert_society;

#[test]
fn the_500_of_an_early_webhook_counts_only_if_its_effect_is_lost() {
    let test = "curl -sX POST app/hook_created app/hook_paid; curl -s app/plan";
    let told = ["VIOLATED no_error_in_turn", "a webhook that comes early", "no such plan"];
    assert_society("early", test, &[("bug", 1, &told), ("twin", 0, &[]), ("later", 0, &["refuses_with_error"])]);
    let repeating = "curl -sX POST app/hook_created app/hook_paid app/hook_paid; curl -s app/plan";
    assert_society("repeated", repeating, &[("bug", 0, &[])]);
}

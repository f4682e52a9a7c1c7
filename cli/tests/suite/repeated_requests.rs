//! The circumstances that only send more requests: a change again, reads first, and a burst.
//!
//! `--seed` names the deciding trial. The whole campaigns are in `nightly/repeated_requests.rs`, and print its number if it moves.

#![cfg(target_os = "linux")]

use crate::support::{apps::guild::Guild, trial::assert_prints};

#[test]
fn a_copy_must_heed_its_key_but_may_repeat_a_call_that_reads_make_too() {
    let test = r#"post order/guarded '{"idempotency_key":"k1"}'; curl -s app/notes/guarded"#;
    let Some(guild) = Guild::with_test("again-guarded", test) else { return };
    assert_prints(&guild.strict(), 1, &["Pattern: ignored idempotency key"]);
    guild.fix();
    assert_prints(&guild.strict(), 0, &[]);
}

#[test]
fn a_stale_read_fails_a_campaign_until_it_is_fixed() {
    const TRIAL: &str = "sim --no-shrink --seed 4";
    let Some(guild) = Guild::with_test("stale-trial", "post comment; curl -s app/cached") else { return };
    let found = guild.run(&format!("{TRIAL} --bugs found"));
    assert_prints(&found, 1, &["VIOLATED reads_are_fresh", "GET /cached", "Pattern: stale cache"]);
    guild.fix();
    assert_prints(&guild.run(TRIAL), 0, &["1 circumstance", "every property held"]);
}

#[test]
fn a_burst_finds_the_deadlock_of_a_pool() {
    let test = "post comment; curl -s app/notes app/pool/nested app/pool/fragile app/pool/missing";
    let Some(guild) = Guild::with_test("burst-trial", test) else { return };
    let found = guild.run("sim --no-shrink --seed 11");
    assert_prints(&found, 1, &["VIOLATED recovers_from_burst", "Pattern: pool deadlock"]);
}

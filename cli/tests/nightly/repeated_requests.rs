//! Whole campaigns with copies, early reads and bursts: each mistake, and what only looks like one.

#![cfg(target_os = "linux")]

use crate::support::{
    apps::guild::Guild,
    trial::{assert_prints, printed},
};

const UUID: &str = "3f2b8c1e-9d4a-4e7b-8a61-5c0d2e9f7b13";

#[test]
fn a_copy_with_a_key_a_uuid_or_a_paid_object_must_not_have_its_effect_again() {
    let test = format!(
        r#"post draft '{{"id":"{UUID}"}}'; post order '{{"idempotency_key":"k1"}}'; post pay/1; post cash/2; curl -s app/till"#
    );
    let Some(guild) = Guild::with_test("again", &test) else { return };
    let found = guild.strict();
    assert_prints(
        &found,
        1,
        &["Pattern: resent request", "Pattern: ignored idempotency key", "Pattern: double submit"],
    );
    assert_prints(&found, 1, &["two calls of POST /charges", "cash is 180, expected 90"]);
    guild.fix();
    assert_prints(&guild.strict(), 0, &[]);
}

#[test]
fn a_second_comment_invitation_or_instalment_is_no_finding_and_a_second_mail_warns() {
    let test = format!(
        r#"post join '{{"id":"{UUID}"}}'; post comment/1; post invite/2; post part/3; post slice/4; curl -s app/notes"#
    );
    let Some(guild) = Guild::with_test("again-decoys", &test) else { return };
    let passed = guild.strict();
    assert_prints(&passed, 0, &["mailed_again", "POST /join was sent again"]);
    assert!(!passed.1.contains("{id} was sent again"), "{}", passed.1);
}

#[test]
fn a_stale_read_is_replayed_accepted_and_fixed_as_any_finding() {
    let Some(guild) = Guild::with_test("stale", "post comment; curl -s app/cached") else { return };
    assert_prints(&guild.run("sim --strict --profile calm"), 0, &[]);
    let (found, expected) = (guild.strict(), ["VIOLATED reads_are_fresh", "GET /cached", "Pattern: stale cache"]);
    assert_prints(&found, 1, &expected);
    let bug = &found.1[found.1.find("bug-").expect("it is saved")..][..12];
    assert_prints(&printed(&guild.0, &["replay", bug]), 1, &expected);
    let acceptance =
        r#"x-dacapo: { accept: [{ property: reads_are_fresh, message: "POST /comment was **", reason: cheap }] }"#;
    guild.edit_compose(|text| text + acceptance);
    assert_prints(&guild.strict(), 0, &["accepted"]);
    assert!(!guild.run("sim --no-shrink").1.contains("matches nothing"));
    guild.edit_compose(|text| text.replace(acceptance, ""));
    guild.fix();
    assert_prints(&guild.strict(), 0, &["1 new trial of its route would have shown it"]);
}

#[test]
fn a_read_may_count_use_something_up_or_be_stale_for_a_moment() {
    let test = "post comment; curl -s app/views app/unread app/brief";
    let Some(guild) = Guild::with_test("stale-decoys", test) else { return };
    assert_prints(&guild.strict(), 0, &["mends_late", "GET /brief"]);
}

#[test]
fn a_burst_may_be_shed_but_must_not_deadlock_drain_or_end_a_service() {
    let test = "post comment; curl -s app/notes app/pool/nested app/pool/fragile app/pool/missing";
    let Some(guild) = Guild::with_test("burst", test) else { return };
    assert_prints(&guild.strict(), 1, &["Pattern: pool deadlock", "Pattern: leak", "ended by itself with code 7"]);
    guild.fix();
    assert_prints(&guild.strict(), 0, &[]);
}

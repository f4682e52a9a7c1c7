//! `sim --test` accounts for unusual requests too.

#![cfg(target_os = "linux")]

use crate::support::{
    apps::jar::{jar, sim},
    programs::python,
    trial::assert_prints,
};

#[test]
fn a_request_to_a_server_of_the_test_that_is_not_the_service_is_named_in_the_last_line() {
    let Some((trial, python)) = jar("ledger-own-server").zip(python()) else { return };
    let test = format!(
        "{python} -S -m http.server & sleep 5; curl -d '' localhost:8000/own app:8000/fill && curl app:8000/jar"
    );
    assert_prints(&sim(&trial, &test, &["-n", "1"]), 0, &["has started itself", "1 trial; not tested: POST /own"]);
}

#[test]
fn a_request_whose_own_baseline_fails_is_left_out_and_its_seed_goes_to_another() {
    let Some(trial) = jar("ledger-calm-failure") else { return };
    let test = "curl -fd '' app:8000/light app:8000/douse && curl app:8000/jar";
    let named = ["untested: a baseline run of it has failed", "2 trials; not tested: POST /light"];
    assert_prints(&sim(&trial, test, &["-n", "2"]), 0, &named);
}

#[test]
fn headers_keep_their_spelling_also_in_the_saved_recording() {
    let Some(trial) = jar("ledger-spelling") else { return };
    for test in ["curl -fd '' -H 'X-StampID: 1' app:8000/stamp && curl app:8000/jar", ".dacapo/test.har"] {
        assert_prints(&sim(&trial, test, &["-n", "1"]), 0, &["2 in all: 1 tried, 1 only reads"]);
    }
}

#[test]
fn gets_that_change_a_table_are_no_housekeeping_however_many_they_are() {
    let Some(trial) = jar("ledger-writing-gets") else { return };
    let test = "curl -f app:8000/fill app:8000/take app:8000/fill app:8000/jar";
    assert_prints(&sim(&trial, test, &["-n", "2"]), 0, &["4 in all: 2 tried, 1 like a tried one, 1 only reads"]);
}

#[test]
fn a_request_that_needs_an_earlier_one_meets_its_repetition() {
    let Some(trial) = jar("ledger-repetition") else { return };
    let test = "curl -fd '' app:8000/fill app:8000/take && curl app:8000/jar";
    assert_prints(&sim(&trial, test, &[]), 1, &["POST /take (as_if_in_turn)", "3 in all: 2 tried, 1 only reads"]);
}

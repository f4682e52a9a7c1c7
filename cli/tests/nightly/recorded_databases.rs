//! The database is asked what a request uses: over TLS, without its counters, and for a GET.

#![cfg(target_os = "linux")]

use crate::support::{apps::tallies::races, trial::assert_prints};

const WITH_TLS: &str = "cd $PGDATA; echo 'ssl = on' >> postgresql.conf
    openssl req -x509 -newkey ed25519 -nodes -subj /CN=db -keyout server.key -out server.crt; chmod 600 server.key";
const WITHOUT_COUNTERS: &str = "echo 'track_counts = off' >> $PGDATA/postgresql.conf";

#[test]
fn over_tls_two_routes_race_for_their_table_and_an_update_alone_is_no_read() {
    let Some(found) = races("tls", WITH_TLS, "-X POST app/touch app/right app/book", &[]) else { return };
    assert_prints(
        &found,
        1,
        &["VIOLATED as_if_in_turn", "`seats`", "message to db", "a refusal writes them: `visits`"],
    );
    assert!(!found.1.contains("`visits` ·"), "no other table is bookkeeping: {}", found.1);
    assert_eq!(found.1.matches("VIOLATED").count(), 1, "{}", found.1);
}

#[test]
fn without_counters_a_table_that_may_be_read_fails_only_a_strict_campaign() {
    for (flags, code) in [(&["-n", "1"][..], 0), (&["-n", "1", "--strict"], 1)] {
        let Some(found) = races("uncounted", WITHOUT_COUNTERS, "-X POST app/view", flags) else { return };
        assert_prints(&found, code, &["no_row_differs", "only with --strict: `likes`", "has no counters"]);
    }
}

#[test]
fn a_get_that_changes_state_by_a_function_is_no_read() {
    let Some(found) = races("get", "", "app/function", &["-n", "1"]) else { return };
    assert_prints(&found, 1, &["VIOLATED as_if_in_turn"]);
}

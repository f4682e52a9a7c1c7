//! The database is asked what a request uses where its traffic does not show that. No response shows any row here.

#![cfg(target_os = "linux")]

use crate::support::{apps::tallies::races, trial::assert_prints};

#[test]
fn a_table_is_state_whatever_hides_its_read() {
    let routes = ["view", "function", "procedure", "trigger", "child", "partition"];
    let requests = format!("-X POST 'app/{{{}}}'", routes.join(","));
    let Some(found) = races("hidden", "", &requests, &["-n", "1"]) else { return };
    assert_prints(&found, 1, &["6 writes", "VIOLATED as_if_in_turn", "`likes`: n is 11"]);
    assert!(
        !found.1.contains("a difference is only a warning") && !found.1.contains("only with --strict:"),
        "{}",
        found.1
    );
}

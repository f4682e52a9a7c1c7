//! `sim --test` records the servers that a suite starts itself.

#![cfg(target_os = "linux")]

use crate::support::{
    apps::own_server::{ALL_REPEAT, sim},
    trial::assert_prints,
};

#[test]
fn the_application_is_tried_and_all_other_servers_are_counted() {
    let Some(result) = sim("own-servers-serial", "serial || true") else { return };
    let stranger = "1 request to servers of the test that are not the service, such as POST /stranger";
    assert_prints(&result, 1, &[ALL_REPEAT, "(as_if_in_turn)", stranger, "8 in all", "have failed are not left out"]);
}

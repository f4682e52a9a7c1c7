//! A suite runs several servers of its own at the same time.

#![cfg(target_os = "linux")]

use crate::support::{
    apps::own_server::{ALL_REPEAT, sim},
    trial::assert_prints,
};

#[test]
fn parallel_cases_get_the_rows_of_their_own_files() {
    let Some(result) = sim("own-servers-parallel", "parallel") else { return };
    assert_prints(&result, 1, &[ALL_REPEAT, "(as_if_in_turn)"]);
}

//! `sim --test` records the servers that a suite starts itself.

#![cfg(target_os = "linux")]

use crate::support::{
    programs::python,
    trial::{Trial, assert_prints, printed},
};

const ALL_REPEAT: &str = "4 repeat at shop:8000, and reach 2 of the 2 routes";

fn sim(name: &str, arguments: &str) -> Option<(i32, String)> {
    let (trial, command) = (Trial::of(name), format!("{} -S shop.py", python()?));
    trial.write("shop.py", include_str!("programs/own_server.py"));
    trial.write(
        "compose.yaml",
        &format!("services: {{ shop: {{ command: {command} service, ports: ['8000:8000'] }} }}"),
    );
    let test = format!("{command} {arguments}");
    Some(printed(&trial, &["sim", "--profile", "calm", "--no-shrink", "-n", "1", "--test", &test]))
}

#[test]
fn the_application_is_tried_and_all_other_servers_are_counted() {
    let Some(result) = sim("own-servers-serial", "serial || true") else { return };
    let stranger = "1 request to servers of the test that are not the service, such as POST /stranger";
    assert_prints(&result, 1, &[ALL_REPEAT, "(as_if_in_turn)", stranger, "8 in all", "have failed are not left out"]);
}

#[test]
fn parallel_cases_get_the_rows_of_their_own_files() {
    let Some(result) = sim("own-servers-parallel", "parallel") else { return };
    assert_prints(&result, 1, &[ALL_REPEAT, "(as_if_in_turn)"]);
}

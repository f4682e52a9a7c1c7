//! The order service in Python and TypeScript, and the campaigns of the template for TypeScript.

#![cfg(target_os = "linux")]

use std::{fs, process::Command};

use crate::support::{
    languages::{built, commands, follow_readme, in_shell},
    scratch_for_programs,
    trial::assert_prints,
};

const ORDERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/orders/.");

/// Runs the commands of the order service's README, made short. `tools/nightly` also runs them as they stand.
fn follow_orders(language: &str) {
    let Some(built) = built() else { return };
    let scratch = scratch_for_programs(&format!("orders-{language}"));
    let copied = Command::new("cp").arg("-r").arg(ORDERS).arg(&*scratch).status();
    assert!(copied.expect("starts").success());
    let readme = fs::read_to_string(scratch.join("README.md")).expect("is there");
    let all = [language, "Simulate", "For real"].map(|heading| commands(&readme, heading)).join("\n");
    let short = all
        .replace("--seeds 100", "--seeds 1 --no-shrink")
        .replace("--kills 20 --outage 60", "--kills 3 --outage 1")
        .replace("venv .venv\n.venv/bin/pip", "venv --without-pip .venv\npython3 -m pip --python .venv");
    let said = ["charged_once_or_cancelled", "passed: every property held in 1 seed", "both tables equal the log"];
    assert_prints(&in_shell(&scratch, &built, &short), 0, &said);
}

#[test]
fn the_order_service_in_python_charges_once_simulated_and_for_real() {
    follow_orders("Python");
}

#[test]
fn the_order_service_in_typescript_charges_once_simulated_and_for_real() {
    follow_orders("TypeScript");
}

#[test]
fn the_template_for_typescript_leads_to_its_mistake() {
    follow_readme("typescript", "service.ts", ["MISTAKE = false", "MISTAKE = true"]);
}

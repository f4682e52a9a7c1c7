//! Mistakes of a service that forgets its sessions, saves late, and lets things expire.

#![cfg(target_os = "linux")]

use crate::support::{
    apps::club::{club, sim},
    trial::assert_prints,
};

#[test]
fn neither_sessions_in_memory_nor_a_late_save_nor_an_expiry_hide_a_mistake() {
    const SCRIPT: &str = r"printf '\377\000\377\000\377\000' > /logo; ask /logo -X PUT -F logo=@/logo; sleep 4
        ask /holds -d ''; ask /club";
    let Some(trial) = club("test-forgetful", SCRIPT) else { return };
    trial.write("docker-compose.override.yml", "services: { app: { environment: [FORGETFUL=1] } }");
    let told = [
        "so POST /login is repeated",
        "POST /holds (as_if_in_turn)",
        "PUT /logo (confirmed_is_done)",
        "stops: killed Left undone",
        "no response of the test has it",
    ];
    assert_prints(
        &sim(&trial, &["--seed", "2", "-n", "2", "--no-shrink", "--stats", "--test-ignore", "voets"]),
        1,
        &told,
    );
}

//! Mistakes of a service that forgets its sessions, saves late, and lets things expire; and a test that a compose file names.

#![cfg(target_os = "linux")]

use std::fs;

use dacapo_programs::{CheckError, Compose, Test, prelude::*};

use crate::support::{
    apps::club::{club, sim},
    trial::{assert_prints, printed},
};

#[test]
fn neither_sessions_in_memory_nor_a_late_save_nor_an_expiry_hide_a_mistake() {
    const SCRIPT: &str = r"printf '\377\000\377\000\377\000' > /logo; ask /logo -X PUT -F logo=@/logo; sleep 4
        ask /holds -d ''; ask /club";
    let Some(trial) = club("test-forgetful", SCRIPT) else { return };
    trial.write("docker-compose.override.yml", "services: { app: { environment: [FORGETFUL=1] } }");
    let expected = [
        "so POST /login is repeated",
        "POST /holds (as_if_in_turn)",
        "PUT /logo (confirmed_is_done)",
        "stops: killed Left undone",
        "no response of the test has it",
    ];
    assert_prints(
        &sim(&trial, &["--seed", "2", "-n", "2", "--no-shrink", "--stats", "--test-ignore", "voets"]),
        1,
        &expected,
    );
}

#[test]
fn a_compose_file_names_the_test_for_partitions_and_for_rust() {
    let Some(trial) = club("test-composed", "ask /votes -d ''; ask /chair -d ''; ask /report -d ''") else { return };
    let ours = "x-dacapo: { test: { command: sh test.sh, reads: [POST /login, POST /rep*] },
        accept: [{ property: created_twice, message: 'POST /chair **', reason: known }] }";
    trial.write("docker-compose.override.yml", ours);
    for (part, code) in [("1/2", 1), ("2/2", 0)] {
        assert_prints(&printed(&trial, &["sim", "-n", "2", "--no-shrink", "--partition", part]), code, &[]);
    }
    let merged = printed(&trial, &["bugs", "merge", ".dacapo/partitions", "--no-shrink", "--stats"]);
    assert_prints(&merged, 1, &["POST /chair 1 0 created_twice (accepted) POST /votes 1 0 as_if_in_turn"]);

    let files = ["docker-compose.yml", "docker-compose.override.yml"].map(|name| trial.scratch.join(name));
    let simulation =
        Simulation::of_compose(&Compose::read(files).expect("is read")).save_plans_in(trial.scratch.path());
    let simulation = simulation.shrink_within(std::time::Duration::ZERO);
    let Err(CheckError::Broken(failure)) = simulation.try_check(seeds(1)) else { panic!("an update is lost") };
    assert_eq!(failure.property, "as_if_in_turn");
    assert!(failure.to_string().contains("A and B used /club at the same time"), "{failure}");
    assert!(
        fs::read_to_string(failure.picture.as_ref().expect("is saved")).expect("is text").contains("id=\"requests\"")
    );
    let har = Test::new(&trial.scratch.join(".dacapo/test.har").to_string_lossy()).ignore("votes");
    assert!(matches!(simulation.test(har).try_check(seeds(1)), Err(CheckError::Inconclusive { .. })));
}

#[test]
fn each_property_finds_its_mistake_and_none_accuses_the_corrected_twin() {
    const SCRIPT: &str = r#"ask /seats/$(ask /seats -d '' | cut -d'"' -f4) -d ''; ask /chair -d ''; ask /reports -d ''
        printf '\377\000\377\000\377\000' > /logo; ask /logo -X PUT -F logo=@/logo; sleep 1; ask /club"#;
    let Some(trial) = club("test-properties", SCRIPT) else { return };
    let flags = ["-n", "20", "--no-shrink", "--faults", "crash-instance"];
    let expected = [
        "id of POST /seats",
        "app was killed after its first file rename or deletion (in SQLite, a commit)",
        "GET /club: free is 8, expected 9 if the request never arrives",
        "POST /chair (created_twice)",
        "POST /reports (works_again)",
        "POST /seats (all_or_nothing)",
        "PUT /logo (confirmed_is_done)",
    ];
    assert_prints(&sim(&trial, &[&flags[..], &["--stats"]].concat()), 1, &expected);
    trial.write("docker-compose.override.yml", "services: { app: { environment: [CAREFUL=1] } }");
    // Otherwise the routes that have changed most would take all 20 trials.
    fs::remove_file(trial.scratch.join(".dacapo/routes.json")).expect("is written");
    let from_har = [&["sim", "--test", ".dacapo/test.har", "--test-read", "/login"], &flags[..]].concat();
    assert_prints(&printed(&trial, &from_har), 0, &["1 route of 5 untested", "no violation in 20 trials"]);
}

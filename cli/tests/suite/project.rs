//! The example bank never stands in for a project.

use std::{fs, path::Path};

use crate::support::{Scratch, code, run, stderr, stdout};

const SHORT: &str = "--profile calm --operations 24 --lasting 2s";

/// All that a command prints that ends with this code, with single spaces.
#[track_caller]
fn says(directory: &Path, line: &str, exit: i32) -> String {
    let output =
        run(directory, &shlex::split(line).expect("is a command").iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(code(&output), exit, "{line}: {output:?}");
    (stdout(&output) + &stderr(&output)).split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
#[cfg(target_os = "linux")]
fn a_compose_file_that_mentions_dacapo_and_cannot_be_read_is_a_usage_error() {
    const SERVICES: &str = "services:\n  app: { command: /bin/true }\n";
    let scratch = Scratch::new("project-mistakes");
    let save = |file: &str, text: &str| fs::write(scratch.join(file), text).expect("can be written");
    for (mistake, named) in [
        ("    ignores: [note]", "ignores"),
        ("\treads: []", "compose.yaml"),
        (
            r#"  accept: [{ "property": "as_if_in_turn", "message": "POST /a was **", "reason": "" }]"#,
            "its reason is empty",
        ),
    ] {
        save("compose.yaml", &format!("{SERVICES}x-dacapo:\n  test:\n    command: ./test\n{mistake}\n"));
        for command in ["sim", "replay 1", "shrink 1"] {
            let said = says(&scratch, command, 2);
            assert!(said.contains(named), "{said}");
        }
    }
    save("workload.lua", "-- It names no programs.");
    says(&scratch, "sim", 2);
    says(&scratch, &format!("sim bank --seeds 1 {SHORT}"), 0);

    save("included.yaml", "x-dacapo: [");
    save("compose.yaml", "include: [included.yaml]");
    says(&scratch, "sim", 2);

    save("compose.yaml", "services: [");
    says(&scratch, "sim", 2);
    fs::remove_file(scratch.join("workload.lua")).expect("is there");
    assert!(says(&scratch, "sim", 2).contains("to test compose.yaml, add `--test COMMAND`"));
    save("compose.override.yaml", "x-dacapo: { test: ./test }");
    says(&scratch, "sim", 2);
}

#[test]
#[cfg(target_os = "linux")]
fn a_compose_file_with_clients_a_workload_or_any_key_of_dacapo_is_the_project() {
    let scratch = crate::support::scratch_for_programs("project-composed");
    let save = |name: &str, text: &str| fs::write(scratch.join(name), text).expect("can be written");
    save("compose.yaml", "services:\n  app: { command: /bin/sleep 999, x-dacapo: { may_exit: true } }");
    assert!(says(&scratch, "sim", 2).contains("nobody asks the programs"));

    save("compose.yaml", "services:\n  app: { command: /bin/sleep 999 }");
    save("workload.lua", "error('the workload is read')");
    assert!(says(&scratch, "sim", 2).contains("the workload is read"));

    save("compose.override.yaml", "x-dacapo: { clients: { asker: /bin/false } }");
    fs::create_dir_all(scratch.join("services/api")).expect("can be made");
    assert!(says(&scratch, "sim", 2).contains("the workload is read"));
    fs::remove_file(scratch.join("workload.lua")).expect("is there");
    let output = run(&scratch, &["sim", "--seeds", "1", "--no-shrink", "--profile", "calm"]);
    assert!(code(&output) != 0 && (stdout(&output) + &stderr(&output)).contains("asker"), "{output:?}");
}

#[test]
fn the_replay_of_a_failed_seed_names_the_flags_that_it_lacks() {
    let scratch = Scratch::new("project-replay");
    fs::create_dir(scratch.join("own")).expect("can be made");
    fs::write(scratch.join("own/purses.lua"), include_str!("verdicts/purses.lua")).expect("can be written");
    let workload = [include_str!("verdicts/workload.lua"), "bus:invariant('never', function() return false, 'no' end)"];
    fs::write(scratch.join("asks.lua"), workload.concat()).expect("can be written");
    let own = "--services own --workload asks.lua";
    says(&scratch, &format!("sim {own} {SHORT} --seeds 1 --no-shrink --bugs elsewhere"), 1);

    let repeated = says(&scratch, &format!("replay 1 {own} {SHORT}"), 1);
    assert!(repeated.contains("VIOLATED never") && !repeated.contains("lacks"), "{repeated}");
    assert!(says(&scratch, &format!("replay 1 {own} --profile calm"), 1).contains("it lacks --profile"));

    // A campaign of another scenario replaces the records.
    says(&scratch, &format!("sim bank --seeds 1 {SHORT}"), 0);
    assert!(!says(&scratch, &format!("replay 1 --scenario bank {SHORT}"), 0).contains("lacks"));
}

#[test]
fn one_folder_too_high_nothing_passes_and_the_project_is_named() {
    let scratch = Scratch::new("project-above");
    assert!(says(&scratch, "sim", 2).contains("`dacapo sim bank`"));
    says(&scratch, "new service stock", 0);
    for command in ["sim", "replay 1", "shrink 1"] {
        assert!(says(&scratch, command, 2).contains("no project to test; change to stock"));
    }
    assert!(says(&scratch.join("stock/services"), "sim", 2).contains("change to the folder above"));
}

#[test]
fn invariants_behind_a_broken_link_are_an_error() {
    let scratch = Scratch::new("project-link");
    says(&scratch, "new service stock", 0);
    let project = scratch.join("stock");
    let workload = fs::read_to_string(project.join("workload.lua")).expect("is there");
    fs::write(project.join("workload.lua"), workload.replace("require(\"invariants\")", "")).expect("is written");
    fs::remove_file(project.join("invariants.lua")).expect("is there");
    std::os::unix::fs::symlink("nowhere.lua", project.join("invariants.lua")).expect("is made");
    assert!(says(&project, "sim --seeds 1", 2).contains("invariants.lua"));
}

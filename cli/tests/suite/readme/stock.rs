//! The tutorial for Rust, on a copy of its example. Its commands compile sqlx, so they run only with `DACAPO_THOROUGH`.

use std::{fs, process::Command};

use super::{
    pages::{Page, root},
    reader::{assert_shows, code_of, follow},
};
use crate::support::{code, dacapo, scratch_for_programs, stderr, stdout};

const SOURCES: [&str; 8] = [
    "examples/stock/Cargo.lock",
    "examples/stock/Cargo.toml",
    "examples/stock/compose.yaml",
    "examples/stock/schema.sql",
    "examples/stock/src",
    "examples/stock/tests",
    "sim/hooks/Cargo.toml",
    "sim/hooks/src",
];

#[test]
fn the_tutorial_for_rust_fits_its_example() {
    let scratch = scratch_for_programs("readme-stock");
    let mut copy = Command::new("cp");
    copy.args(["--recursive", "--parents"]).args(SOURCES).arg(scratch.path()).current_dir(root());
    assert!(copy.status().expect("starts").success());
    let (page, example) = (Page::of("docs/tutorials/rust-service.md"), scratch.join("examples/stock"));
    let read = |file: &str| fs::read_to_string(example.join(file)).expect("is there");
    for file in ["Cargo.toml", "compose.yaml", "src/lib.rs", "tests/api/orders.rs", "tests/api/products.rs"] {
        let shown = page.block(&format!("part of {file}")).join("\n");
        assert!(read(file).contains(&shown), "{file} does not have {shown}");
    }

    // The copy lies in Dacapo's repository, where each statement would have two sources, and so none would be named.
    let initialised = Command::new("git").args(["init", "--quiet"]).current_dir(scratch.path()).status();
    assert!(initialised.expect("starts").success());
    // It also lies below Dacapo's workspace.
    fs::write(example.join("Cargo.toml"), read("Cargo.toml") + "[workspace]\n").expect("can be written");
    let runs_commands = dacapo_testkit::repeats(false, true);
    follow(&page, &example, |words, shown| {
        if runs_commands {
            let mut command = if words[0] == "dacapo" { dacapo(&example) } else { Command::new(words[0]) };
            command.args(&words[1..]).current_dir(&example).env_remove("CARGO_TARGET_DIR").env_remove("RUSTC_WRAPPER");
            let output = command.output().expect("starts");
            assert_eq!(code(&output), code_of(shown), "{words:?}: {output:?}");
            assert_shows(shown, &(stdout(&output) + &stderr(&output)));
        }
    });
}

//! Each template is installed, tested and simulated as its README says, with fewer seeds. [`super::rust`] compiles that in Rust.

use std::{fs, os::unix::fs::symlink, path::PathBuf, process::Command};

use dacapo_testkit::repeats;

use super::{copy, replace};
use crate::{
    readme::pages::root,
    support::{
        Scratch, code,
        languages::{built, commands, in_shell},
        programs::python,
        run, scratch_for_programs,
        trial::assert_prints,
    },
};

/// A user's project.
struct Project {
    scratch: Scratch,
    folder: PathBuf,
}

impl Project {
    fn of(template: &str) -> Self {
        let scratch = scratch_for_programs("last-release-template");
        let folder = scratch.join("project");
        let copied = Command::new("cp").arg("-r").arg(copy("templates").join(template)).arg(&folder).status();
        assert!(copied.expect("starts").success());
        Self { scratch, folder }
    }

    /// Upgrades its client as the README says, and installs and tests it. `None` without pip and npm.
    fn with_client(language: &str) -> Option<Self> {
        built()?;
        let project = Self::of(language);
        assert_eq!(code(&run(&project.scratch, &["new", "service", "new", "--language", language])), 0);
        fs::rename(project.scratch.join("new/dacapo-client"), project.folder.join("dacapo-client")).expect("is moved");
        project.ends(0, &project.commands("Install"));
        Some(project)
    }

    fn commands(&self, heading: &str) -> String {
        commands(&fs::read_to_string(self.folder.join("README.md")).expect("is there"), heading)
    }

    /// The README's commands up to its first campaign, which gets these flags in place of its own.
    fn simulation(&self, flags: &str) -> String {
        let commands = self.commands("Simulate");
        format!("{}dacapo sim {flags}", commands.split_once("dacapo sim").expect("has a campaign").0)
    }

    #[track_caller]
    fn ends(&self, code: i32, commands: &str) {
        assert_prints(&in_shell(&self.folder, "", commands), code, &[]);
    }

    #[track_caller]
    fn passes(&self, seeds: u32) {
        self.ends(0, &self.simulation(&format!("--seeds {seeds}")));
    }

    #[track_caller]
    fn fails_with_mistake(&self, file: &str, [right, wrong]: [&str; 2], property: &str) {
        replace(&self.folder.join(file), right, wrong);
        assert_prints(&in_shell(&self.folder, "", &self.simulation("--no-shrink -j1")), 1, &[property]);
        replace(&self.folder.join(file), wrong, right);
    }
}

#[test]
fn the_service_in_lua_passes_and_fails_with_its_mistake() {
    let project = Project::of("lua");
    project.passes(3);
    let mistake = [r#"redis:get("shelf-" .. args.id) or"#, r#"redis:get_unguarded("shelf-" .. args.id) or"#];
    project.fails_with_mistake("services/stock.lua", mistake, "shelves");
}

#[test]
fn the_program_passes_and_fails_with_its_mistake() {
    if python().is_none() {
        return;
    }
    let project = Project::of("program");
    project.passes(3);
    project.fails_with_mistake("app.py", ["SYNC = True", "SYNC = False"], "confirmed_note_is_there");
    if repeats(false, true) {
        project.ends(0, "dacapo bugs rerun");
    }
}

#[test]
fn the_service_in_python_passes_with_todays_client() {
    let Some(project) = Project::with_client("python") else { return };
    project.passes(repeats(1, 2));
    if repeats(false, true) {
        project.ends(0, &project.commands("Simulate it with a test"));
        project.fails_with_mistake("service.py", ["MISTAKE = False", "MISTAKE = True"], "shelves");
    }
}

#[test]
fn the_service_in_typescript_passes_with_todays_client() {
    let Some(project) = Project::with_client("typescript") else { return };
    // `npm test` has built it.
    project.ends(0, "dacapo sim --seeds 1");
    if repeats(false, true) {
        project.ends(0, &project.commands("Simulate it with a test"));
        project.fails_with_mistake("service.ts", ["MISTAKE = false", "MISTAKE = true"], "shelves");
    }
}

/// Its manifest compiles Dacapo again, so `cargo test` runs only with `DACAPO_THOROUGH`.
#[test]
fn the_manifest_of_the_service_in_rust_finds_its_crates() {
    let project = Project::of("rust");
    symlink(root(), project.scratch.join("dacapo")).expect("can be made");
    // The copy may lie below Dacapo's workspace.
    project.ends(0, "printf '\\n[workspace]\\n' >>Cargo.toml");
    project.ends(0, repeats("cargo tree --offline", "env -u CARGO_TARGET_DIR -u RUSTC_WRAPPER cargo test"));
}

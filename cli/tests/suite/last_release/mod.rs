//! The templates and the twelve steps of the last release run on today's build. `README.md` has the rule for their copies.

#[cfg(target_os = "linux")]
mod clients;
mod lua;
mod rust;
#[cfg(target_os = "linux")]
mod templates;

use std::{
    fs,
    path::{Path, PathBuf},
};

use crate::{
    readme::pages::{Command, Page, root},
    support::{Scratch, code, run, stderr},
};

const COPIES: &str = "cli/tests/suite/last_release/copies";

fn copy(name: &str) -> PathBuf {
    root().join(COPIES).join(name)
}

fn step(name: &str) -> Page {
    Page::of(&format!("{COPIES}/steps/{name}"))
}

/// The first block of a step that is in this language, and has this text.
fn example(page: &str, language: &str, text: &str) -> String {
    let found = step(page).blocks_in(language).into_iter().find(|block| block.contains(text));
    found.unwrap_or_else(|| panic!("{page} has no {language} with {text}"))
}

fn save(directory: &Path, file: &str, text: &str) {
    let file = directory.join(file);
    fs::create_dir_all(file.parent().expect("has one")).expect("can be made");
    fs::write(file, text).expect("can be written");
}

/// Makes the edit that a page proposes.
fn replace(file: &Path, before: &str, after: &str) {
    let text = fs::read_to_string(file).expect("is there");
    assert!(text.contains(before), "{} lacks {before}", file.display());
    fs::write(file, text.replace(before, after)).expect("can be written");
}

/// Most of these need a server of the reader's, so only their verbs and flags are tried.
#[test]
fn every_command_of_the_steps_is_still_one() {
    let scratch = Scratch::new("last-release-commands");
    let pages = fs::read_dir(copy("steps")).expect("is there").flatten();
    let commands: Vec<_> = pages.flat_map(|page| step(&page.file_name().to_string_lossy()).commands()).collect();
    let of_dacapo: Vec<_> = commands.iter().filter_map(Command::of_dacapo).collect();
    assert!(of_dacapo.len() > 40, "the steps show commands: {of_dacapo:?}");
    for arguments in of_dacapo {
        let output = run(&scratch, &[&arguments[..], &["--help"]].concat());
        assert_eq!(code(&output), 0, "{arguments:?}: {}", stderr(&output));
    }
}

//! Where the plans and pictures of failures are saved: in cargo's target directory, so that they are not committed by accident.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use dacapo_core::digest::digest_of;

use super::failure::Failure;
use crate::plans::plan::Plan;

/// Cargo's target folder, found among the parents of the test's executable. The fallback is `target` in the working directory.
fn target() -> PathBuf {
    let program = std::env::current_exe().unwrap_or_default();
    // Cargo writes `CACHEDIR.TAG` only into a folder that it has created itself, and not into a mounted one, for example.
    let marks = ["CACHEDIR.TAG", ".rustc_info.json"];
    let marked = program.ancestors().find(|folder| marks.iter().any(|mark| folder.join(mark).exists()));
    marked.map_or_else(|| PathBuf::from("target"), Path::to_owned)
}

/// The name of the file without its extension.
fn file_name(scenario: &str, property: &str, seed: u64) -> String {
    safe(&format!("{scenario}-{property}-seed-{seed}"))
}

/// The name in characters that every file system accepts.
pub(super) fn safe(name: &str) -> String {
    let safe = |c: char| if c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.') { c } else { '-' };
    name.chars().map(safe).collect()
}

/// Names that simulations have if the test gives them none.
const UNNAMED: [&str; 2] = ["simulation", "programs"];

/// The name under which a plan is saved. Plans of simulations without a name are told apart by their content.
fn name_of(plan: &Plan, property: &str) -> String {
    let name = file_name(&plan.scenario, property, plan.seed);
    if UNNAMED.contains(&plan.scenario.as_str()) {
        return format!("{name}-{:08x}", digest_of(0, &plan.to_json()) >> 32);
    }
    name
}

/// Saves a plan.
pub(super) fn plan(folder: Option<&Path>, plan: &Plan, property: &str) -> Result<PathBuf, String> {
    save(folder, &format!("{}.json", name_of(plan, property)), &plan.to_json())
}

/// The file that holds the smallest plan so far while this one is examined, in case the test is ended meanwhile.
pub(super) fn unfinished(folder: Option<&Path>, plan: &Plan, property: &str) -> PathBuf {
    self::folder(folder).join(format!("{}-so-far.json", name_of(plan, property)))
}

/// Replaces that file atomically. If this fails, saving the final plan will report why.
pub(super) fn replace(file: &Path, plan: &Plan) {
    let new = file.with_extension("unfinished");
    let folder = file.parent().map_or(Ok(()), fs::create_dir_all);
    let _ = folder.and_then(|()| fs::write(&new, plan.to_json())).and_then(|()| fs::rename(&new, file));
}

/// Saves the picture of a failure beside where its plan is, or would be.
pub(super) fn picture(folder: Option<&Path>, failure: &Failure, page: &str) -> Result<PathBuf, String> {
    let Failure { plan, property, .. } = failure;
    let file = save(folder, &format!("{}.html", name_of(plan, property)), page)?;
    // The path must be absolute, since a browser has another working directory.
    Ok(std::path::absolute(&file).unwrap_or(file))
}

/// Saves histories or logs beside the picture of a failure. If that fails, saving the picture will say why.
pub(super) fn beside(folder: Option<&Path>, failure: &Failure, files: Vec<(impl std::fmt::Display, String)>) {
    for (ending, text) in files {
        let _ = save(folder, &format!("{}.{ending}", name_of(&failure.plan, &failure.property)), &text);
    }
}

/// The folder that a test names, or the usual one.
pub(super) fn folder(named: Option<&Path>) -> PathBuf {
    named.map_or_else(|| target().join("dacapo"), Path::to_owned)
}

fn save(folder: Option<&Path>, name: &str, text: &str) -> Result<PathBuf, String> {
    let folder = self::folder(folder);
    let file = folder.join(name);
    let write = || -> io::Result<()> {
        fs::create_dir_all(&folder)?;
        fs::write(&file, text)
    };
    write().map_err(|error| format!("{}: {error}", file.display()))?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_named_after_what_it_breaks() {
        assert_eq!(file_name("seats", "a_seat_is_sold_once", 7), "seats-a_seat_is_sold_once-seed-7");
        assert_eq!(file_name("my seats", "no/where", 7), "my-seats-no-where-seed-7");
    }

    #[test]
    fn a_test_under_cargo_finds_the_target_folder() {
        let target = target();
        let program = std::env::current_exe().expect("a program has a place");
        assert!(program.starts_with(&target), "{} lies in {}", program.display(), target.display());
    }
}

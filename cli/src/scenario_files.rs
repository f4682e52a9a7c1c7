//! The files that a scenario is read from: scripts, workloads, programs. No commit says what they were.

use std::{
    fs, io,
    path::{Component, Path, PathBuf},
};

use dacapo_core::digest::digest_of;
use dacapo_sim::lua::PREFIX;

use crate::programs;

/// The files of this scenario, by name; none if it is part of Dacapo.
pub(crate) fn of(scenario: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    if programs::flags(scenario).is_some() {
        files = programs::files(scenario);
    } else if let Some((folder, workload)) = scenario.strip_prefix(PREFIX).and_then(|paths| paths.split_once(':')) {
        scripts(Path::new(folder), &mut files);
        files.push(PathBuf::from(workload));
    } else if let Some(folder) = scenario.strip_prefix(dacapo_bank::lua::PREFIX) {
        scripts(Path::new(folder), &mut files);
    }
    files.sort();
    files.dedup();
    files
}

/// Scripts may require others that lie in folders beside them.
fn scripts(folder: &Path, files: &mut Vec<PathBuf>) {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    for path in entries.map(|entry| entry.path()) {
        if path.is_dir() {
            scripts(&path, files);
        } else if path.extension().is_some_and(|extension| extension == "lua") {
            files.push(path);
        }
    }
}

/// Copies the files of a scenario into a directory, each to the path that the scenario's name has for it. Those that were
/// copied, and those that lie elsewhere.
pub(crate) fn copy(scenario: &str, directory: &Path) -> io::Result<(Vec<PathBuf>, Vec<PathBuf>)> {
    let is_below =
        |path: &PathBuf| path.components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
    let (below, elsewhere): (Vec<PathBuf>, Vec<PathBuf>) = of(scenario).into_iter().partition(is_below);
    for file in &below {
        let to = directory.join(file);
        fs::create_dir_all(to.parent().unwrap_or(directory))?;
        fs::copy(file, to)?;
    }
    Ok((below, elsewhere))
}

/// A digest of their contents; none if there are no files.
pub(crate) fn digest(scenario: &str) -> Option<String> {
    let files = of(scenario);
    let all = files.iter().fold(0, |all, file| digest_of(all, &fs::read(file).unwrap_or_default()));
    (!files.is_empty()).then(|| format!("{all:016x}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_script_is_noticed() {
        let folder = std::env::temp_dir().join(format!("dacapo-scenario-files-{}", std::process::id()));
        fs::create_dir_all(folder.join("services/lib")).expect("can be made");
        let write = |name: &str, text: &str| fs::write(folder.join(name), text).expect("can be written");
        write("services/shop.lua", "bus:register('shop')");
        write("services/lib/money.lua", "return {}");
        write("workload.lua", "");
        let name = format!("{PREFIX}{0}/services:{0}/workload.lua", folder.display());
        assert_eq!(of(&name).len(), 3);
        let before = digest(&name);
        write("services/notes.txt", "no script");
        assert_eq!(digest(&name), before);
        write("services/lib/money.lua", "return { 1 }");
        assert_ne!(digest(&name), before);
        assert_eq!(digest("bank"), None);
        fs::remove_dir_all(folder).expect("can be removed");
    }
}

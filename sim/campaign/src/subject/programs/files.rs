//! Lists the local files that the programs of a scenario consist of.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use super::{Programs, flags::parse_file_flag, setup::bound_entries, surroundings::from_here};
use crate::subject::scenario_files::HOW;

impl Programs {
    /// The workload, the files that commands name (programs, scripts, settings), those of `--file`, and
    /// compose files with what they name.
    pub(crate) fn files(&self) -> Vec<PathBuf> {
        let arguments = &self.arguments;
        let mut files = Vec::from_iter(self.workload.clone());
        files.extend(self.files_in_commands());
        for (_, _, source) in arguments.file.iter().filter_map(|flag| parse_file_flag(flag)) {
            collect_files(Path::new(source), &mut files);
        }
        arguments.services.iter().for_each(|folder| collect_files(folder, &mut files));
        for path in self.compose_settings().files {
            collect_files(&from_here(&path), &mut files);
        }
        let mut seen = BTreeSet::new();
        files.retain(|file| seen.insert(file.clone()));
        files
    }

    /// Returns the symbolic links and the empty folders below the paths that the compose files mount.
    pub(crate) fn links_and_empty_folders(&self) -> BTreeSet<PathBuf> {
        let mut all = self.links_and_folders();
        all.retain(|path| path.is_symlink() || bound_entries(path).is_ok_and(|inside| inside.is_empty()));
        all
    }

    /// Returns the symbolic links and all folders below the mounted paths, and the links that lead to those paths.
    pub(crate) fn links_and_folders(&self) -> BTreeSet<PathBuf> {
        let settings = self.compose_settings();
        let mut to_visit: Vec<PathBuf> = settings.files.iter().map(|path| from_here(path)).collect();
        let mut found: BTreeSet<PathBuf> = settings.links.iter().map(|path| from_here(path)).collect();
        while let Some(folder) = to_visit.pop() {
            let Ok(entries) = bound_entries(&folder) else { continue };
            found.insert(folder);
            let (links, others): (Vec<_>, Vec<_>) = entries.into_iter().partition(|path| path.is_symlink());
            found.extend(links);
            to_visit.extend(others.into_iter().filter(|path| path.is_dir() && !is_tool_folder(path)));
        }
        found
    }

    /// Returns the files that the commands of `--program`, `--client`, `--former` and `--prepare` name.
    pub(super) fn files_in_commands(&self) -> Vec<PathBuf> {
        let arguments = &self.arguments;
        let mut files = Vec::new();
        let program_flags = arguments.program.iter().chain(&arguments.client).chain(&arguments.former);
        let programs = program_flags.filter_map(|flag| flag.split_once('='));
        let preparations = arguments.prepare.iter().filter_map(|flag| flag.split_once(':'));
        for (name, command) in programs.chain(preparations) {
            // A name may end in a number of instances, as in `shop:2`.
            let directory = arguments.directory_of(name.split(':').next().unwrap_or(name)).unwrap_or(Path::new(""));
            let as_file = |word: String| [directory.join(&word), word.into()].into_iter().find(|path| path.is_file());
            files.extend(shlex::split(command).into_iter().flatten().filter_map(as_file));
        }
        files
    }
}

/// Adds `path` if it is a file, or else all files below it.
fn collect_files(path: &Path, files: &mut Vec<PathBuf>) {
    files.extend(path.is_file().then(|| path.to_owned()));
    for entry in bound_entries(path).unwrap_or_default() {
        // Links are skipped, because they may form a cycle.
        if !entry.is_symlink() && !is_tool_folder(&entry) {
            collect_files(&entry, files);
        }
    }
}

/// Whether this is a folder of git or of Dacapo, such as a report.
pub(super) fn is_tool_folder(path: &Path) -> bool {
    [".git", ".dacapo", super::CARRIED_IMAGES].iter().any(|name| path.ends_with(name))
        || [HOW, "failures.jsonl"].iter().any(|mark| path.join(mark).exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_of_a_preparation_are_those_of_its_scenario() {
        let programs =
            Programs::from_name("programs --program db=nowhere --prepare 'db:nowhere Cargo.toml' --workload w.lua");
        assert_eq!(programs.unwrap().unwrap().files(), ["w.lua", "Cargo.toml"].map(PathBuf::from));
    }
}

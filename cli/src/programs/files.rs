//! The files that programs are made of.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use super::{Programs, flags::file_parts, setup::bound_entries, surroundings::from_here};
use crate::scenario_files::HOW;

impl Programs {
    /// The workload, the files that commands name (programs, scripts, settings), those of `--file`, and
    /// compose files with what they name.
    pub(crate) fn files(&self) -> Vec<PathBuf> {
        let arguments = &self.arguments;
        let mut files = Vec::from_iter(self.workload.clone());
        files.extend(self.started());
        for (_, _, source) in arguments.file.iter().filter_map(|flag| file_parts(flag)) {
            add_all(Path::new(source), &mut files);
        }
        arguments.services.iter().for_each(|folder| add_all(folder, &mut files));
        for path in self.compose_settings().files {
            add_all(&from_here(&path), &mut files);
        }
        let mut seen = BTreeSet::new();
        files.retain(|file| seen.insert(file.clone()));
        files
    }

    /// The links and the empty folders in what compose files bind.
    pub(crate) fn links_and_empty_folders(&self) -> BTreeSet<PathBuf> {
        let mut all = self.links_and_folders();
        all.retain(|path| path.is_symlink() || bound_entries(path).is_ok_and(|inside| inside.is_empty()));
        all
    }

    /// The links and all folders in what compose files bind, and the links that lead there.
    pub(crate) fn links_and_folders(&self) -> BTreeSet<PathBuf> {
        let settings = self.compose_settings();
        let mut open: Vec<PathBuf> = settings.files.iter().map(|path| from_here(path)).collect();
        let mut found: BTreeSet<PathBuf> = settings.links.iter().map(|path| from_here(path)).collect();
        while let Some(folder) = open.pop() {
            let Ok(inside) = bound_entries(&folder) else { continue };
            found.insert(folder);
            let (links, others): (Vec<_>, Vec<_>) = inside.into_iter().partition(|path| path.is_symlink());
            found.extend(links);
            open.extend(others.into_iter().filter(|path| path.is_dir() && !is_output(path)));
        }
        found
    }

    /// The files that the commands of flags name.
    pub(super) fn started(&self) -> Vec<PathBuf> {
        let (arguments, mut files) = (&self.arguments, Vec::new());
        let steps = arguments.prepare.iter().filter_map(|flag| flag.split_once(':'));
        for (name, command) in arguments
            .program
            .iter()
            .chain(&arguments.client)
            .chain(&arguments.former)
            .filter_map(|flag| flag.split_once('='))
            .chain(steps)
        {
            let directory = arguments.directory_of(name.split(':').next().unwrap_or(name)).unwrap_or(Path::new(""));
            let found = |word: String| [directory.join(&word), word.into()].into_iter().find(|path| path.is_file());
            files.extend(shlex::split(command).into_iter().flatten().filter_map(found));
        }
        files
    }
}

/// Adds a file, or the files below a folder.
fn add_all(path: &Path, files: &mut Vec<PathBuf>) {
    files.extend(path.is_file().then(|| path.to_owned()));
    for entry in bound_entries(path).unwrap_or_default() {
        // A link may lead in a circle.
        if !entry.is_symlink() && !is_output(&entry) {
            add_all(&entry, files);
        }
    }
}

/// Whether this is a folder of git or of Dacapo, such as a report.
pub(super) fn is_output(path: &Path) -> bool {
    [".git", ".dacapo", super::CARRIED_IMAGES].iter().any(|name| path.ends_with(name))
        || [HOW, "failures.jsonl"].iter().any(|mark| path.join(mark).exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_of_a_preparation_are_those_of_its_scenario() {
        let programs =
            Programs::named("programs --program db=nowhere --prepare 'db:nowhere Cargo.toml' --workload w.lua");
        assert_eq!(programs.unwrap().unwrap().files(), ["w.lua", "Cargo.toml"].map(PathBuf::from));
    }
}

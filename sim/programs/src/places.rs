//! Locates a program's files on the real machine, for saved failures and reports.

use std::path::{Path, PathBuf};

use crate::{program::Program, system::CodeSpec};

impl Program {
    /// Returns the files that the program and its steps execute first, and the directory in which it starts.
    #[doc(hidden)]
    pub fn places(&self) -> (Vec<PathBuf>, Option<PathBuf>) {
        if self.spec.root.is_some() {
            return (Vec::new(), None);
        }
        let directory = self.hosts().next().and_then(|host| host.program.directory);
        let path = self.spec.variables.iter().rfind(|(name, _)| name == "PATH").map_or("", |(_, value)| value);
        let locate = |word: &String| {
            let start = directory.as_deref().unwrap_or(Path::new("/"));
            let folders = std::env::split_paths(if word.contains('/') { "." } else { path });
            folders.map(|folder| start.join(folder).join(word)).find(|file| file.is_file())
        };
        let executables = self.spec.commands().filter_map(|code| match code {
            CodeSpec::Function(_) => None,
            CodeSpec::Program(file, _) => Some(file.clone()),
            CodeSpec::Command(words) => words.iter().find(|word| !word.contains('=')).and_then(locate),
        });
        (executables.collect(), directory)
    }
}

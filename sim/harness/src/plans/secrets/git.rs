//! Keeps files that may hold secrets out of git.
//!
//! A new `.dacapo` gets a `.gitignore` that ignores everything but the saved bugs. A bug with secrets is added to it by name. The
//! file is meant to be committed, so that it also protects a clone. An existing `.dacapo` is left as it is,
//! unless it holds nothing but what a CI job restores from its cache.

use std::{
    fs,
    io::{self, Write as _},
    path::Path,
};

const DIRECTORY: &str = ".dacapo";
const FILE: &str = ".gitignore";
const CACHED: &str = "routes.json";

const RULES: &str = "\
# Recordings, runs and plans may hold passwords, tokens and rows of databases.
/*
!/.gitignore
!/bugs/
*.unfinished
# Dacapo adds each saved bug in which it finds secrets.
";

/// Like [`fs::create_dir_all`], for a directory that may lie in `.dacapo`.
pub fn create_directory(path: impl AsRef<Path>) -> io::Result<()> {
    let new = work_directory(path.as_ref()).filter(|directory| is_new(directory));
    fs::create_dir_all(&path)?;
    new.map_or(Ok(()), |directory| fs::write(directory.join(FILE), RULES))
}

/// Adds a file to the `.gitignore` of the `.dacapo` that it lies in, if there is one.
pub fn keep_out_of_git(file: &Path) -> io::Result<()> {
    let (Some(directory), Some(name)) = (work_directory(file), file.file_name()) else { return Ok(()) };
    let Ok(rules) = fs::read(directory.join(FILE)) else { return Ok(()) };
    // In a `.gitignore`, these characters have a meaning of their own, and `?` matches any character.
    let rule = name.to_string_lossy().replace(['[', '\\', '!', '#', '\n'], "?");
    if String::from_utf8_lossy(&rules).lines().any(|line| line == rule) {
        return Ok(());
    }
    let line = format!("{}{rule}\n", if rules.ends_with(b"\n") { "" } else { "\n" });
    fs::File::options().append(true).open(directory.join(FILE))?.write_all(line.as_bytes())
}

fn is_new(directory: &Path) -> bool {
    let Ok(entries) = fs::read_dir(directory) else { return !directory.exists() };
    entries.flatten().map(|entry| entry.file_name()).eq([CACHED])
}

fn work_directory(path: &Path) -> Option<&Path> {
    path.ancestors().find(|directory| directory.ends_with(DIRECTORY))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_from_a_cache_gets_its_rules_and_one_in_use_stays_as_it_is() {
        let scratch = dacapo_testkit::Scratch::new("gitignore");
        for (file, gets_rules) in [(CACHED, true), ("seeds.jsonl", false)] {
            let directory = scratch.path().join(file).join(DIRECTORY);
            fs::create_dir_all(&directory).unwrap();
            fs::write(directory.join(file), "").unwrap();
            create_directory(directory.join("report")).unwrap();
            assert_eq!(directory.join(FILE).exists(), gets_rules);
        }
    }
}

//! Matches paths against `.dockerignore` and `.gitignore`. Files that they exclude are left out of a report, as are
//! files for which the match is in doubt.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

/// The patterns of one ignore file. The `bool` is true for an exception (`!pattern`).
pub(super) struct IgnoreFile(Vec<(String, bool)>);

impl IgnoreFile {
    pub(super) fn parse(text: &str) -> Self {
        let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim).filter(|line| !line.starts_with('#'));
        let pattern = |line: &str| line.trim_start_matches('!').trim_start_matches("./").trim_matches('/').to_owned();
        Self(lines.map(|line| (pattern(line), line.starts_with('!'))).collect())
    }

    /// Whether the last pattern that matches `path` excludes it. The path is relative to the ignore file's folder.
    pub(super) fn has(&self, path: &Path) -> bool {
        let last = self.0.iter().rfind(|(pattern, _)| fits(pattern.as_bytes(), path.as_os_str().as_encoded_bytes()));
        last.is_some_and(|(_, is_exception)| !is_exception)
    }
}

/// Caches the parsed `.gitignore` of each folder.
#[derive(Default)]
pub(super) struct GitIgnoreFiles(BTreeMap<PathBuf, IgnoreFile>);

impl GitIgnoreFiles {
    /// Whether the `.gitignore` of any folder above `path` excludes it.
    pub(super) fn has(&mut self, path: &Path) -> bool {
        let path = std::path::absolute(path).unwrap_or_default();
        path.ancestors().skip(1).any(|folder| {
            let read = || IgnoreFile::parse(&fs::read_to_string(folder.join(".gitignore")).unwrap_or_default());
            let file = self.0.entry(folder.to_owned()).or_insert_with(read);
            // A pattern without a slash holds at any depth.
            let candidates = [path.strip_prefix(folder).ok(), path.file_name().map(Path::new)];
            candidates.into_iter().flatten().any(|candidate| file.has(candidate))
        })
    }
}

/// Whether the glob `pattern` matches the whole of `path`.
fn fits(pattern: &[u8], path: &[u8]) -> bool {
    match (pattern, path) {
        ([], _) => path.is_empty(),
        // `**/` skips whole folders, `**` skips anything, and `*` skips anything but a slash.
        ([b'*', b'*', b'/', rest @ ..], _) => {
            (0..path.len()).any(|at| (at == 0 || path[at - 1] == b'/') && fits(rest, &path[at..]))
        }
        ([b'*', b'*', rest @ ..], _) => (0..=path.len()).any(|at| fits(rest, &path[at..])),
        ([b'*', rest @ ..], _) => (0..=path.len()).any(|at| !path[..at].contains(&b'/') && fits(rest, &path[at..])),
        // A character class such as `[a-z]` is treated as matching any character.
        ([b'[', rest @ ..], [_, path @ ..]) => {
            rest.iter().position(|it| *it == b']').is_some_and(|end| fits(&rest[end + 1..], path))
        }
        ([wanted, rest @ ..], [letter, path @ ..]) => (wanted == letter || *wanted == b'?') && fits(rest, path),
        (_, []) => false,
    }
}

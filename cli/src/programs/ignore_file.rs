//! What a `.dockerignore` or a `.gitignore` names stays out of a report, too. In doubt, a file stays out.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

/// Its patterns, each with whether it is an exception.
pub(super) struct IgnoreFile(Vec<(String, bool)>);

impl IgnoreFile {
    pub(super) fn of(text: &str) -> Self {
        let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim).filter(|line| !line.starts_with('#'));
        let pattern = |line: &str| line.trim_start_matches('!').trim_start_matches("./").trim_matches('/').to_owned();
        Self(lines.map(|line| (pattern(line), line.starts_with('!'))).collect())
    }

    /// Whether the last pattern that fits this path within the context excludes it.
    pub(super) fn has(&self, path: &Path) -> bool {
        let last = self.0.iter().rfind(|(pattern, _)| fits(pattern.as_bytes(), path.as_os_str().as_encoded_bytes()));
        last.is_some_and(|(_, is_exception)| !is_exception)
    }
}

/// The `.gitignore` of each folder that was asked about.
#[derive(Default)]
pub(super) struct GitIgnoreFiles(BTreeMap<PathBuf, IgnoreFile>);

impl GitIgnoreFiles {
    /// Whether that of any folder above a path excludes it.
    pub(super) fn has(&mut self, path: &Path) -> bool {
        let path = std::path::absolute(path).unwrap_or_default();
        path.ancestors().skip(1).any(|folder| {
            let read = || IgnoreFile::of(&fs::read_to_string(folder.join(".gitignore")).unwrap_or_default());
            let file = self.0.entry(folder.to_owned()).or_insert_with(read);
            // A pattern without a slash holds at any depth.
            [path.strip_prefix(folder).ok(), path.file_name().map(Path::new)]
                .into_iter()
                .flatten()
                .any(|it| file.has(it))
        })
    }
}

fn fits(pattern: &[u8], path: &[u8]) -> bool {
    match (pattern, path) {
        ([], _) => path.is_empty(),
        ([b'*', b'*', b'/', rest @ ..], _) => {
            (0..path.len()).any(|at| (at == 0 || path[at - 1] == b'/') && fits(rest, &path[at..]))
        }
        ([b'*', b'*', rest @ ..], _) => (0..=path.len()).any(|at| fits(rest, &path[at..])),
        ([b'*', rest @ ..], _) => (0..=path.len()).any(|at| !path[..at].contains(&b'/') && fits(rest, &path[at..])),
        // A class of letters is taken for any letter.
        ([b'[', rest @ ..], [_, path @ ..]) => {
            rest.iter().position(|it| *it == b']').is_some_and(|end| fits(&rest[end + 1..], path))
        }
        ([wanted, rest @ ..], [letter, path @ ..]) => (wanted == letter || *wanted == b'?') && fits(rest, path),
        (_, []) => false,
    }
}

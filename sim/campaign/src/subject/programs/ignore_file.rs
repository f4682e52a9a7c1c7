//! Matches paths against `.dockerignore` and `.gitignore`. Files that they exclude are left out of a report.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use ignore::gitignore::{Gitignore, GitignoreBuilder};

/// The patterns of a `.dockerignore`.
pub(super) struct IgnoreFile(Gitignore);

impl IgnoreFile {
    pub(super) fn parse(text: &str) -> Self {
        let lines = lines_of(text).map(str::trim).filter(|line| !line.starts_with('#'));
        Self(patterns(Path::new("."), lines.map(as_gitignore)))
    }

    /// Whether the last pattern that matches `path` excludes it. The path is relative to the ignore file's folder.
    pub(super) fn has(&self, path: &Path) -> bool {
        self.0.matched(path, false).is_ignore()
    }
}

/// Caches the parsed `.gitignore` of each folder.
#[derive(Default)]
pub(crate) struct GitIgnoreFiles(BTreeMap<PathBuf, Gitignore>);

impl GitIgnoreFiles {
    /// Whether the `.gitignore` of any folder above `path` excludes it.
    pub(crate) fn has(&mut self, path: &Path) -> bool {
        let path = std::path::absolute(path).unwrap_or_default();
        let is_folder = path.is_dir();
        path.ancestors().skip(1).any(|folder| {
            let file = self.0.entry(folder.to_owned()).or_insert_with(|| {
                let bytes = fs::read(folder.join(".gitignore")).unwrap_or_default();
                patterns(folder, lines_of(&String::from_utf8_lossy(&bytes)).map(str::to_owned))
            });
            file.matched(&path, is_folder).is_ignore()
        })
    }
}

fn lines_of(text: &str) -> std::str::Lines<'_> {
    text.trim_start_matches('\u{feff}').lines()
}

/// Compiles the lines of a `.gitignore` in this folder. One that is no valid pattern matches nothing.
fn patterns(folder: &Path, lines: impl Iterator<Item = String>) -> Gitignore {
    let mut builder = GitignoreBuilder::new(folder);
    for line in lines {
        // The crate reads braces as alternatives, while git and Docker take them literally.
        let _ = builder.add_line(None, &line.replace('{', r"\{").replace('}', r"\}"));
    }
    builder.build().unwrap_or_else(|_| Gitignore::empty())
}

/// Translates a pattern of Docker. It always starts at its file's folder, a slash at its end means nothing, and `**.key`
/// holds at any depth.
fn as_gitignore(line: &str) -> String {
    let (negation, pattern) = line.strip_prefix('!').map_or(("", line), |pattern| ("!", pattern.trim_start()));
    let mut translated = negation.to_owned();
    for name in pattern.split('/').filter(|name| !["", "."].contains(name)) {
        match name.strip_prefix("**") {
            Some(ending) if !ending.is_empty() => translated.extend(["/**/*", ending]),
            _ => translated.extend(["/", name]),
        }
    }
    translated
}

#[cfg(test)]
mod tests {
    use dacapo_testkit::Scratch;

    use super::*;

    #[test]
    fn patterns_of_docker_start_at_their_folder() {
        let file = IgnoreFile::parse("\u{feff}local.py\r\n# a.py\n\n ./keys/ \n**.key\n**/s[e]*\n!settings.py\n");
        for path in ["local.py", "keys", "a.key", "app/a.key", "secret.py", "app/settings.py"] {
            assert!(file.has(Path::new(path)), "{path}");
        }
        for path in ["app/local.py", "a.py", "shop.py", "settings.py"] {
            assert!(!file.has(Path::new(path)), "{path}");
        }
    }

    #[test]
    fn patterns_of_git_hold_in_all_folders_below() {
        let project = Scratch::new("gitignore");
        fs::write(project.join(".gitignore"), "\u{feff}local.*\r\n/top.py\r\n!local.js\r\n{x}.py\r\n").unwrap();
        let mut files = GitIgnoreFiles::default();
        let paths = ["local.py", "app/local.py", "top.py", "app/top.py", "app/local.js", "{x}.py", "x.py"];
        assert_eq!(paths.map(|path| files.has(&project.join(path))), [true, true, true, false, false, true, false]);
    }
}

//! Lists and reads the application's own source files.
//!
//! The checkout is the git repository in which Dacapo runs, or else its working directory. A source file there belongs to the
//! application, unless a directory above it has the marker files of a package manager or a toolchain.

use std::{
    collections::{BTreeMap, VecDeque},
    fs,
    path::{Path, PathBuf},
    rc::Rc,
};

#[rustfmt::skip]
const EXTENSIONS: [&str; 24] = [
    "c", "cc", "cjs", "clj", "cpp", "cs", "cts", "ex", "go", "h", "java", "js", "jsx", "kt", "lua", "mjs", "mts", "php", "py", "rb",
    "rs", "scala", "ts", "tsx",
];

/// Runtimes look for installed packages in directories of these names.
const PACKAGE_DIRECTORIES: [&str; 3] = ["node_modules", "site-packages", "dist-packages"];

/// Files that mark a directory as a virtual environment, a standard library, a cache, or a copy of dependencies.
const MARKS: [&str; 7] = [
    "pyvenv.cfg",
    "conda-meta",
    "_collections_abc.py",
    "src/runtime/proc.go",
    "CACHEDIR.TAG",
    ".cargo-checksum.json",
    "composer/installed.json",
];

/// An application may have its own module called `vendor`, so these names need further evidence.
const VENDOR_DIRECTORIES: [&str; 4] = ["vendor", "_vendor", "vendored", "third_party"];
const VENDOR_MARKS: [&str; 6] = ["modules.txt", "vendor.txt", "LICENSE", "LICENSE.txt", "LICENSE.md", "COPYING"];

/// A larger checkout is not listed at all, since a partial list cannot show that a match is the only one.
const ENTRIES_MAX: usize = 200_000;
/// A larger file is assumed not to be written by hand.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Files are named by their paths from the top of the checkout. Nothing is read until it is needed.
pub(super) struct OwnFiles {
    pub(super) top: PathBuf,
    working_directory: PathBuf,
    list: Option<Rc<[String]>>,
    texts: BTreeMap<String, Rc<str>>,
}

impl OwnFiles {
    pub(super) fn around(directory: &Path) -> Self {
        let working_directory = fs::canonicalize(directory).unwrap_or_default();
        let is_repository = |directory: &&Path| directory.join(".git").exists();
        // A project inside a directory of builds or packages is not part of the repository around that directory.
        let boundary = working_directory.ancestors().find(|it| is_repository(it) || is_installed(it));
        let top = boundary.filter(is_repository).unwrap_or(&working_directory);
        Self { top: top.to_owned(), working_directory, list: None, texts: BTreeMap::new() }
    }

    pub(super) fn list(&mut self) -> Rc<[String]> {
        Rc::clone(self.list.get_or_insert_with(|| list(&self.top).unwrap_or_default().into()))
    }

    /// Returns the application's file at a real path, if it is one.
    pub(super) fn at(&self, real: &Path) -> Option<String> {
        let real = fs::canonicalize(real).ok()?;
        let file = real.strip_prefix(&self.top).ok()?.to_str()?;
        let mut directories = real.ancestors().skip(1).take_while(|directory| *directory != self.top);
        (!directories.any(is_installed)).then(|| file.to_owned())
    }

    /// Returns the text of a file, or an empty string if it cannot be read.
    pub(super) fn text(&mut self, file: &str) -> Rc<str> {
        let text = self.texts.entry(file.to_owned());
        Rc::clone(text.or_insert_with(|| read(&self.top.join(file)).unwrap_or_default().into()))
    }

    /// Returns the path of a file relative to the working directory.
    pub(super) fn relative(&self, file: &str) -> String {
        let whole = self.top.join(file);
        for (levels, directory) in self.working_directory.ancestors().enumerate() {
            if let Ok(rest) = whole.strip_prefix(directory) {
                return format!("{}{}", "../".repeat(levels), rest.display());
            }
        }
        file.to_owned()
    }
}

/// Whether everything in a directory is third-party code.
pub(super) fn is_installed(directory: &Path) -> bool {
    let has_any = |marks: &[&str]| marks.iter().any(|mark| directory.join(mark).exists());
    let is_named = |path: &Path, names: &[&str]| names.iter().any(|name| path.ends_with(name));
    let may_be_vendored = directory.ancestors().take(2).any(|path| is_named(path, &VENDOR_DIRECTORIES));
    let is_go_cache = directory.ends_with("pkg/mod") && has_any(&["cache"]);
    is_named(directory, &PACKAGE_DIRECTORIES)
        || has_any(&MARKS)
        || is_go_cache
        || (may_be_vendored && has_any(&VENDOR_MARKS))
        || has_wheels(directory)
}

/// The text of a source file.
pub(super) fn read(real: &Path) -> Option<String> {
    fs::metadata(real).ok().filter(|it| it.is_file() && it.len() <= FILE_BYTES_MAX)?;
    Some(String::from_utf8_lossy(&fs::read(real).ok()?).into_owned())
}

/// Whether `pip install --target` has filled this directory.
fn has_wheels(directory: &Path) -> bool {
    let mut entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name().as_encoded_bytes().ends_with(b".dist-info"))
}

/// Lists the source files under `top`. It skips hidden directories, and follows no links.
fn list(top: &Path) -> Option<Vec<String>> {
    // The root directory is not a checkout.
    top.parent()?;
    let (mut files, mut directories, mut entries) = (Vec::new(), VecDeque::from([top.to_owned()]), 0);
    while let Some(directory) = directories.pop_front() {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            entries += 1;
            if entries > ENTRIES_MAX {
                return None;
            }
            let (path, Ok(kind)) = (entry.path(), entry.file_type()) else { continue };
            let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
            let is_source = path.extension().is_some_and(|own| EXTENSIONS.iter().any(|known| own == *known));
            if kind.is_dir() && !is_hidden && !is_installed(&path) {
                directories.push_back(path);
            } else if kind.is_file() && is_source {
                files.extend(path.strip_prefix(top).ok()?.to_str().map(str::to_owned));
            }
        }
    }
    files.sort();
    Some(files)
}

//! Makes sure that a recorded test has run against the current code.
//!
//! What a test compiles stays on its own disk, so a service keeps its old executable. The recording is refused if the test has
//! accessed a newer *source* of that executable, and the service has not. These count as its sources:
//!
//! * the files that its list of dependencies names (`NAME.d`, as cargo and C compilers write it);
//! * without a list, the files whose whole paths the executable contains, as Go's do;
//! * if the test has rebuilt it with different bytes, all files of the project outside the build's folder.
//!
//! A service that builds its own code is up to date, but pays for that in every run. The user gets a note about it.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, Read as _},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::SystemTime,
};

use super::{Run, tables::binds};
use crate::{
    disk::MachineFiles,
    run_request::{Ending, Line},
    system::{CodeSpec, HostSpec},
    tables::{FileState, Files as _},
};

/// The extensions of built code that is not a native executable.
const BUILT_CODE: [&str; 8] = ["js", "mjs", "cjs", "jar", "war", "class", "dll", "wasm"];

/// The real paths that each host has accessed, by host index.
pub(super) type AccessedPaths = BTreeMap<usize, BTreeSet<PathBuf>>;

/// What a test has done with the files of the project.
struct TestFiles<'a> {
    directory: &'a Path,
    /// The real files that the test has accessed but not changed, with their modification times.
    read: Vec<(&'a Path, SystemTime)>,
}

impl Run<'_> {
    /// Checks for stale executables. Called when the test, whose host has this index, has ended.
    pub(super) fn check_builds(&mut self, test: usize) -> io::Result<()> {
        let (specs, mut looked_at) = (self.specs, std::mem::take(&mut self.looked_at));
        let machines = self.machines.files(specs);
        let files_of = |n: usize| machines.iter().find(|files| files.hosts.iter().any(|host| host.index == n));
        let (Some(own), Some(directory)) = (files_of(test), &specs[test].directory) else { return Ok(()) };
        let test_paths = looked_at.remove(&test).unwrap_or_default();
        let read = test_paths.iter().filter(|path| own_version(own, test, path).is_none());
        let files =
            TestFiles { directory, read: read.filter_map(|it| Some((it.as_path(), changed_at(it)?))).collect() };
        for (n, spec) in specs.iter().enumerate().filter(|(_, spec)| !spec.is_test) {
            let used = looked_at.remove(&n).unwrap_or_default();
            let is_apart = spec.machine != specs[test].machine;
            if let Some(built) = files_of(n).filter(|_| is_apart).and_then(|files| built_at_start(files, n, spec)) {
                self.report(&Line::Advice(format!(
                    "{} compiles at each start: it has made {}. Runs are faster if you build first, and name the result \
                     in `command`",
                    spec.service,
                    built.file_name().unwrap_or_default().display()
                )))?;
                continue;
            }
            let named: Vec<PathBuf> = named_in_command(spec).iter().filter_map(|name| real_path(spec, name)).collect();
            for code in named.iter().chain(used.iter().filter(|path| path.starts_with(directory))) {
                let is_rebuilt = is_code(code) && own_version(own, test, code).is_some_and(|new| differ(&new, code));
                if let Some(source) = files.newer_source(code, is_rebuilt, &used) {
                    self.end(Ending::Unusable(files.refusal(spec, code, source)));
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}

impl TestFiles<'_> {
    /// Returns a source of `code` that is newer than it. `used` has the paths that the service has accessed itself.
    fn newer_source(&self, code: &Path, is_rebuilt: bool, used: &BTreeSet<PathBuf>) -> Option<&Path> {
        let built_at = changed_at(code).filter(|_| is_rebuilt || is_executable(code))?;
        let newer = self.read.iter().filter(|(path, time)| *time > built_at && !used.contains(*path));
        let mut newer = newer.map(|(path, _)| *path);
        if let Ok(list) = fs::read_to_string(code.with_extension("d")) {
            let sources: BTreeSet<PathBuf> = dependencies(&list).map(|name| self.directory.join(name)).collect();
            return newer.find(|path| sources.contains(*path));
        }
        // The other two rules. `top` is the first component of a path within the project.
        let top = |path: &Path| Some(path.strip_prefix(self.directory).ok()?.iter().next()?.to_owned());
        let build_folder = top(code)?;
        let newer: Vec<&Path> = newer.filter(|path| top(path).is_some()).collect();
        if newer.is_empty() {
            return None;
        }
        let bytes = fs::read(code).ok()?;
        let text = String::from_utf8_lossy(&bytes);
        let is_named = |path: &&Path| text.contains(&format!("\0{}\0", path.display()));
        // Tools keep their caches in hidden folders.
        let is_outside = |path: &&Path| {
            top(path).is_some_and(|top| top != build_folder && !top.as_encoded_bytes().starts_with(b"."))
        };
        newer.iter().copied().find(is_named).or_else(|| newer.into_iter().find(is_outside).filter(|_| is_rebuilt))
    }

    fn refusal(&self, spec: &HostSpec, code: &Path, source: &Path) -> String {
        let command = build_command(code.strip_prefix(self.directory).unwrap_or(code), source);
        let [code, source] = [code, source].map(|path| path.strip_prefix(self.directory).unwrap_or(path).display());
        format!(
            "{} would be tested with old code: {code} is older than {source}, and what the test compiles does not reach \
             a service. Run {command} first",
            spec.service
        )
    }
}

/// Returns the command that brings a built file up to date.
fn build_command(code: &Path, source: &Path) -> String {
    let folder = code.parent().and_then(Path::file_name).unwrap_or_default();
    match source.extension().and_then(|it| it.to_str()) {
        Some("rs") if folder == "debug" => "`cargo build`".to_owned(),
        Some("rs") if folder == "release" => "`cargo build --release`".to_owned(),
        Some("go") => format!("`go build -o {}` with its main package", code.display()),
        _ => "the project's build".to_owned(),
    }
}

/// The names in a rule of a makefile.
fn dependencies(list: &str) -> impl Iterator<Item = String> + use<> {
    let words = list.replace("\\ ", "\0");
    let names: Vec<String> = words.split_whitespace().map(|word| word.replace('\0', " ")).collect();
    names.into_iter().filter(|name| !name.ends_with(':') && name != "\\")
}

/// Returns code that a service has written in this run: a program, or a file that its command names.
fn built_at_start(files: &MachineFiles<'_>, n: usize, spec: &HostSpec) -> Option<PathBuf> {
    let named: Vec<PathBuf> = named_in_command(spec).iter().filter_map(|name| files.path_of(n, name)).collect();
    files.opened_plain_files().into_iter().find(|path| {
        let FileState::Opened { real, .. } = files.state(path) else { return false };
        // Runtimes also unpack libraries, and a program on a shared disk may be another service's.
        let is_alone = files.hosts.iter().all(|host| host.spec.service == spec.service);
        let is_program = is_alone && path.extension().is_none() && is_executable(&real);
        let is_built_code = is_program || (named.contains(path) && is_code(&real));
        is_built_code && files.original(path).is_none_or(|original| differ(&original, &real))
    })
}

/// Returns the words of a host's command, each interpreted as a path.
fn named_in_command(spec: &HostSpec) -> Vec<PathBuf> {
    let (program, words) = match &spec.code {
        CodeSpec::Program(path, arguments) => (Some(path.clone()), &arguments[..]),
        CodeSpec::Command(words) => (None, &words[..]),
        CodeSpec::Function(_) => (None, &[][..]),
    };
    let directory = spec.directory.as_deref().unwrap_or_else(|| Path::new("/"));
    let words = words.iter().flat_map(|word| word.split_whitespace());
    program.into_iter().chain(words.map(|word| directory.join(word).components().collect())).collect()
}

/// The file of the real machine that a host knows by this name.
pub(super) fn real_path(spec: &HostSpec, name: &Path) -> Option<PathBuf> {
    let bound = binds(spec).find_map(|(target, source)| Some(source.join(name.strip_prefix(target).ok()?)));
    bound.map(|path| path.components().collect()).or_else(|| spec.root.is_none().then(|| name.to_owned()))
}

/// Returns the path of a host's own version of a real file, if it has one.
fn own_version(files: &MachineFiles<'_>, n: usize, name: &Path) -> Option<PathBuf> {
    match files.state(&files.path_of(n, name)?) {
        FileState::Opened { real, .. } => Some(real),
        _ => None,
    }
}

fn changed_at(path: &Path) -> Option<SystemTime> {
    path.metadata().ok().filter(fs::Metadata::is_file)?.modified().ok()
}

fn differ(one: &Path, other: &Path) -> bool {
    fs::read(one).ok() != fs::read(other).ok()
}

fn is_code(path: &Path) -> bool {
    path.extension().is_some_and(|ending| BUILT_CODE.iter().any(|it| ending == *it)) || is_executable(path)
}

fn is_executable(path: &Path) -> bool {
    let mut magic = [0; 4];
    path.metadata().is_ok_and(|found| found.is_file() && found.mode() & 0o100 != 0)
        && File::open(path).and_then(|mut file| file.read_exact(&mut magic)).is_ok()
        && magic == *b"\x7fELF"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_of_dependencies_may_have_spaces_in_names_and_several_lines() {
        let list = "/my\\ shop/target/debug/shop: /my\\ shop/src/main.rs \\\r\n  src/cart.rs\r\n";
        assert_eq!(dependencies(list).collect::<Vec<_>>(), ["/my shop/src/main.rs", "src/cart.rs"]);
    }
}

//! Removes the report of an earlier campaign from a directory, which may also hold the user's files and other partitions.
//!
//! Only what that report itself names is removed: the files of the seeds in its list of failures, and those of the bugs and copies
//! in its folder `repeat`. No link is followed. A folder is removed only if it is then empty, a recorded run or the images.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
};

use serde::Deserialize;

use super::{
    host_logs, repeat,
    report_files::{COVERED, FAILURES, PARTITIONS},
};
use crate::{report::page, running::partition, subject::programs::CARRIED_IMAGES};

/// The extensions of the files of a run, apart from its logs.
const EXTENSIONS: [&str; 3] = ["html", "history.json", "history-of-key.json"];

#[derive(Deserialize)]
struct Failure {
    seed: u64,
}

pub(super) fn remove(directory: &Path) -> io::Result<()> {
    let Ok(failures) = fs::read(directory.join(FAILURES)) else { return Ok(()) };
    for Failure { seed } in failures.split(|byte| *byte == b'\n').flat_map(serde_json::from_slice) {
        remove_file(&directory.join(format!("plan-{seed}.json")))?;
        remove_run(&directory.join(format!("seed-{seed}")))?;
    }
    let folder = directory.join(repeat::FOLDER);
    if let Some(contents) = repeat::contents(&folder).filter(|_| !folder.is_symlink()) {
        for bug in &contents.bugs {
            remove_run(&directory.join(bug))?;
            remove_run(&directory.join(format!("{bug}-small")))?;
        }
        // A merge needs the images of a partition.
        if !is_in_use(&folder) && !partition::journal_in(directory).exists() {
            remove_copies(&folder, contents.paths)?;
        }
    }
    [page::FILE, COVERED, PARTITIONS, FAILURES].iter().try_for_each(|name| remove_file(&directory.join(name)))
}

/// Removes a file or a link, if there is one.
pub(super) fn remove_file(path: &Path) -> io::Result<()> {
    if path.symlink_metadata().is_ok_and(|found| !found.is_dir()) { fs::remove_file(path) } else { Ok(()) }
}

fn remove_run(run: &Path) -> io::Result<()> {
    let logs = host_logs::beside(&run.with_extension("html"));
    for file in logs.into_iter().chain(EXTENSIONS.map(|ending| run.with_extension(ending))) {
        remove_file(&file)?;
    }
    if run.join("run.json").is_file() { fs::remove_dir_all(run) } else { Ok(()) }
}

fn remove_copies(folder: &Path, paths: Vec<PathBuf>) -> io::Result<()> {
    if folder.join(CARRIED_IMAGES).is_dir() {
        fs::remove_dir_all(folder.join(CARRIED_IMAGES))?;
    }
    let root = folder.canonicalize()?;
    for path in paths.into_iter().filter_map(|path| resolve_below(&root, &path)) {
        remove_file(&path)?;
        for parent in path.ancestors().take_while(|parent| parent.starts_with(&root)) {
            // This fails unless it is an empty folder.
            let _ = fs::remove_dir(parent);
        }
    }
    Ok(())
}

/// Resolves `path` below `root`, or returns `None` if it leads outside. A report may come from anywhere, so it is not trusted.
fn resolve_below(root: &Path, path: &Path) -> Option<PathBuf> {
    let whole = root.join(path);
    let parent = whole.parent()?.canonicalize().ok().filter(|parent| parent.starts_with(root))?;
    Some(parent.join(whole.file_name()?))
}

/// Whether this command runs in the folder, or names something in it. The copies are then what it tests.
fn is_in_use(folder: &Path) -> bool {
    let Ok(folder) = folder.canonicalize() else { return false };
    let is_inside = |path: &str| Path::new(path).canonicalize().is_ok_and(|path| path.starts_with(&folder));
    let points_inside = |argument: &str| is_inside(argument) || argument.split([' ', '=', ':']).any(is_inside);
    is_inside(".") || env::args_os().any(|argument| points_inside(&argument.to_string_lossy()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_report_names_is_removed_and_nothing_outside_of_it() {
        let scratch = dacapo_testkit::Scratch::new("stale-report");
        let write = |name: &str, text: &str| {
            let file = scratch.join("out").join(name);
            fs::create_dir_all(file.parent().unwrap()).and_then(|()| fs::write(file, text)).unwrap();
        };
        let own = "index.html plan-3.json seed-3.html seed-3.app-0.log seed-3/run.json bug-0123abcd.html \
                   repeat/bug-0123abcd-as-found.json repeat/shop/app.py";
        let others = "../app.py notes.txt plan-4.json bug-0123abcd.json repeat/fix.diff partition-2-of-2/plan-3.json";
        own.split(' ').chain(others.split(' ')).for_each(|name| write(name, ""));
        std::os::unix::fs::symlink("../..", scratch.join("out/repeat/up")).unwrap();
        write(FAILURES, "{\"seed\":3}\n{\"se");
        write("repeat/how-to-repeat.txt", "    dacapo replay ./bug-0123abcd-as-found.json\n");
        let modes = r#""modes": {"./shop/app.py": 420, "../notes.txt": 420, "up/app.py": 420}"#;
        write(
            "repeat/how-to-repeat.inputs",
            &format!(r#"{{"violations": {{}}, "inputs": {{}}, "left": [], {modes}}}"#),
        );

        remove(&scratch.join("out")).unwrap();
        let all = own.split(' ').chain(["repeat/shop", "repeat/how-to-repeat.txt"]).chain(others.split(' '));
        let left: Vec<&str> = all.filter(|name| scratch.join("out").join(name).exists()).collect();
        assert_eq!(left.join(" "), others);
    }
}

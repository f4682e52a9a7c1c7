//! Finds the logs of the programs of a failure, for its report.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// Returns the logs of the hosts, which are stored beside `page`, the picture of their run.
pub(super) fn beside(page: &Path) -> Vec<PathBuf> {
    let files = page.parent().and_then(|folder| fs::read_dir(folder).ok()).into_iter().flatten().flatten();
    // The logs of `NAME.html` are named `NAME.HOST.log`.
    let is_log = |file: &PathBuf| {
        file.extension().is_some_and(|it| it == "log") && file.with_extension("").with_extension("html") == page
    };
    files.map(|file| file.path()).filter(is_log).collect()
}

/// Returns a shell glob that matches those logs, if there are any.
pub(crate) fn pattern(page: &Path) -> Option<String> {
    (!beside(page).is_empty()).then(|| page.with_extension("*.log").display().to_string())
}

//! Which code a run was made with, as far as it is known at run time.
//!
//! A seed repeats a run only on the same code, so a failure names the commit. `git` is asked for it in the working
//! directory; where there is no repository, the commit is `unknown`.

use std::{fmt, process::Command};

use serde::Serialize;

/// The commit of a directory that is in no repository.
const UNKNOWN: &str = "unknown";

/// The git commit that a run was made with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Provenance {
    /// The commit's hash, or `unknown`.
    pub commit: String,
    /// Whether the work tree is as committed; none if that is unknown.
    pub(crate) clean: Option<bool>,
}

impl Provenance {
    /// Asks `git` about the working directory.
    pub fn here() -> Self {
        let commit = git(&["rev-parse", "HEAD"]).map(|text| text.trim().to_owned()).filter(|text| !text.is_empty());
        // Dacapo's own directory holds no code, and a CI job may have restored it from a cache.
        let clean = git(&["status", "--porcelain", "--", ":/", ":(exclude).dacapo"]).map(|text| text.trim().is_empty());
        match commit {
            Some(commit) => Self { commit, clean },
            None => Self { commit: UNKNOWN.to_owned(), clean: None },
        }
    }

    /// This provenance with the commit's hash abbreviated.
    pub(crate) fn short(&self) -> Self {
        Self { commit: self.commit.chars().take(12).collect(), clean: self.clean }
    }
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).stdin(std::process::Stdio::null()).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

impl fmt::Display for Provenance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = match self.clean {
            Some(true) => ", clean",
            Some(false) => ", with uncommitted changes",
            None => "",
        };
        write!(f, "commit {}{state}", self.commit)
    }
}

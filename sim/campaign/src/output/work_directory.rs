//! `.dacapo/` in the working directory: the files that outlive a run.
//!
//! * `seeds.jsonl`: a line for each seed, written before its run starts, so that a run that takes the machine down with it
//!   can be repeated. Older lines are dropped when the file grows beyond [`SEEDS_BYTES_MAX`].
//! * `failed-seeds.json`: the flags of seeds that have failed; see [`crate::output::failed_seeds`].
//! * `routes.json`: what the last campaign of a test knew of each route.
//! * `bugs/`: the saved failures, unless `--bugs` names another directory.
//! * `.gitignore`: it keeps all that may hold secrets out of git.
//!
//! If the directory cannot be written, a campaign runs without it, provided that its failures are saved elsewhere.

use std::{
    fs::{self, File, OpenOptions},
    io::Write as _,
    path::Path,
};

use anyhow::Context as _;
use rustix::fs::{Access, access};
use serde::Serialize;

use crate::{output::record, seed::Seed, subject::Subject};

const DIRECTORY: &str = ".dacapo";

/// About ten thousand seeds; only the latest ones are of use.
const SEEDS_BYTES_MAX: u64 = 1 << 20;

/// The line that is added to `.dacapo/seeds.jsonl` before a run starts.
#[derive(Serialize)]
pub(crate) struct RunStart<'a> {
    pub(crate) seed: Seed,
    pub(crate) scenario: &'a Subject,
    pub(crate) profile: &'a str,
    /// The planted bug, if any.
    pub(crate) bug: Option<&'a str>,
    /// The commit of the code that is run.
    pub(crate) commit: &'a str,
}

/// The directory, open for writing.
pub(crate) struct WorkDirectory {
    /// The open `seeds.jsonl`. `None` if the directory is read-only.
    seeds: Option<File>,
}

/// The directory for recorded runs of failures. It is the report's directory if the work directory is read-only.
pub(crate) fn runs_dir(report: Option<&Path>) -> &Path {
    report.filter(|_| is_read_only()).unwrap_or(Path::new(record::DIRECTORY))
}

fn is_read_only() -> bool {
    access(if Path::new(DIRECTORY).exists() { DIRECTORY } else { "." }, Access::WRITE_OK).is_err()
}

impl WorkDirectory {
    /// Opens it, and creates it if necessary. Failures are saved in `bugs`.
    pub(crate) fn open(bugs: &Path) -> anyhow::Result<Self> {
        if !bugs.starts_with(DIRECTORY) && is_read_only() {
            return Ok(Self { seeds: None });
        }
        Self::open_at(Path::new(DIRECTORY))
    }

    fn open_at(path: &Path) -> anyhow::Result<Self> {
        let help = || {
            format!(
                "cannot write to {}; use a working directory that you may write to, or point --bugs and --report elsewhere",
                path.display()
            )
        };
        dacapo_harness::plans::secrets::create_directory(path).with_context(help)?;
        let seeds_path = path.join("seeds.jsonl");
        if fs::metadata(&seeds_path).is_ok_and(|metadata| metadata.len() > SEEDS_BYTES_MAX) {
            fs::rename(&seeds_path, path.join("seeds.old.jsonl")).with_context(help)?;
        }
        let seeds = OpenOptions::new().create(true).append(true).open(&seeds_path).with_context(help)?;
        Ok(Self { seeds: Some(seeds) })
    }

    /// Records that a run is about to start. The line has been passed to the operating system when this returns.
    pub(crate) fn record_start<T: Serialize>(&mut self, run: &T) -> anyhow::Result<()> {
        let Some(seeds) = &mut self.seeds else { return Ok(()) };
        let mut line = serde_json::to_vec(run)?;
        line.push(b'\n');
        seeds.write_all(&line).context("cannot write the seed to .dacapo/seeds.jsonl; is the disk full?")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_written_down_and_the_file_stays_small() {
        let path = dacapo_testkit::Scratch::new("home");
        let mut directory = WorkDirectory::open_at(&path).expect("opens");
        directory.record_start(&serde_json::json!({"seed": 7})).expect("writes");
        let seeds = path.join("seeds.jsonl");
        assert_eq!(fs::read_to_string(&seeds).expect("reads"), "{\"seed\":7}\n");
        fs::write(&seeds, vec![b'x'; SEEDS_BYTES_MAX as usize + 1]).expect("writes");
        WorkDirectory::open_at(&path).expect("opens");
        assert_eq!(fs::metadata(&seeds).expect("is there").len(), 0);
    }
}

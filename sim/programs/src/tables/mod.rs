//! Reads the committed rows of the databases of a run.
//!
//! * Databases are found by their files on the simulated disks, so nobody has to name them.
//! * A reading has only the rows that differ from the *fixtures*: the rows on the disks with which all runs begin. So two runs
//!   have equal readings exactly if they have equal rows, whichever statements or triggers have written them.
//! * A table whose file no program has opened is not read. Of a large one, only the pages are read that differ from the
//!   original file.
//! * SQLite is read from its files. A server is asked in SQL, over a connection that is no part of the simulated network.
//! * What cannot be read is reported with the reason. That never fails a run.
//!
//! | module | content |
//! |---|---|
//! | `sqlite` | the files of SQLite |
//! | `server`, `stream`, `logins` | what is the same for all servers; the connection; users and passwords |
//! | `postgres`, `mysql` | the catalogue, the protocol and the pages of each |
//! | `asking` | the names that hide tables, and the counters of their use |
//! | `fixtures` | what a run has read of a server, minus the fixtures |
//! | `copying` | the rows that a recorded request carries: how they are dumped and loaded |
//! | `log` | the events of the bus |
//! | `redis` | the keys that a recorded request carries |

mod asking;
pub(crate) mod copying;
pub(crate) mod fixtures;
pub(crate) mod log;
pub(crate) mod logins;
pub(crate) mod mysql;
mod postgres;
pub(crate) mod redis;
pub(crate) mod server;
pub(crate) mod sqlite;
pub(crate) mod stream;
#[cfg(test)]
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod tests;

use std::path::{Path, PathBuf};

use dacapo_picture::words::grouped;

use crate::observe::values::{self, big_endian};

/// A table is left out if more rows than this would have to be read, because each baseline keeps its rows in memory.
const ROWS_MAX: usize = 20_000;

/// The files of a machine, by their paths on its disk. All results are paths of the real machine.
pub(crate) trait Files {
    fn state(&self, path: &Path) -> FileState;

    /// What was at this path when the run began.
    fn original(&self, path: &Path) -> Option<PathBuf>;

    /// The names in a folder, in order. Those that no program has touched may be missing.
    fn names(&self, folder: &Path) -> Vec<String>;

    /// Where the bytes of a file are now.
    fn current(&self, path: &Path) -> Option<PathBuf> {
        match self.state(path) {
            FileState::Untouched => self.original(path),
            FileState::Opened { real, .. } => Some(real),
            FileState::Missing => None,
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum FileState {
    /// It is certain to equal its original.
    Untouched,
    Opened {
        real: PathBuf,
        bytes: u64,
    },
    Missing,
}

/// Whether a text has something like `23:59:07`.
pub(crate) fn has_time_of_day(text: &str) -> bool {
    let fits = |(byte, form): (&u8, &u8)| if *form == b':' { byte == form } else { byte.is_ascii_digit() };
    text.as_bytes().windows(8).any(|piece| piece.iter().zip(b"00:00:00").all(fits))
}

fn too_many_rows() -> String {
    format!("more than {} of its rows may have changed since the programs started", grouped(ROWS_MAX as u64))
}

/// The little-endian number of `N` bytes at an offset.
fn little_endian<const N: usize>(bytes: &[u8], at: usize) -> Option<usize> {
    Some(bytes.get(at..)?.first_chunk::<N>()?.iter().rfold(0, |number, byte| number << 8 | usize::from(*byte)))
}

/// The text before the first zero.
fn c_string(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes.split(|byte| *byte == 0).next().unwrap_or_default()).into_owned()
}

//! Starts the bus under test, unless a running one is named: a child process on a temporary store.

use std::{
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::TcpStream,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

use anyhow::{Context as _, ensure};
use dacapo_backends::postgres::{Address, Postgres};
use dacapo_terminal::{Terminal, stopwatch::Stopwatch};

use super::arguments::BenchArguments;
use crate::{production, store};

/// How long a bus may take to be ready, and how often it is asked.
const READY_TIMEOUT: Duration = Duration::from_secs(120);
const READY_POLL: Duration = Duration::from_millis(5);

/// A store that is removed when this is dropped.
pub(super) enum TempStore<'a> {
    /// A SQLite file in its own directory, which stays if `is_kept` is set.
    File { directory: PathBuf, is_kept: bool },
    /// A new log on PostgreSQL, regardless of which log the address named.
    Log { url: String, address: Address, terminal: &'a Terminal },
}

impl<'a> TempStore<'a> {
    pub(super) fn file(arguments: &BenchArguments) -> anyhow::Result<Self> {
        let parent = arguments.directory.clone().unwrap_or_else(std::env::temp_dir);
        let directory = parent.join(random_name());
        std::fs::create_dir_all(&directory)
            .with_context(|| format!("cannot make {}; choose another --directory", directory.display()))?;
        Ok(Self::File { directory, is_kept: arguments.keep })
    }

    /// Creates the log at once, so that a wrong address is reported before anything is measured.
    pub(super) fn log(database: &str, terminal: &'a Terminal) -> anyhow::Result<Self> {
        let url = format!("{}{}log={}", database.trim(), if database.contains('?') { '&' } else { '?' }, random_name());
        let address = Address::parse(&url).map_err(store::cli_error)?;
        production::runtime()?.block_on(Postgres::open(&address)).map_err(store::cli_error)?;
        Ok(Self::Log { url, address, terminal })
    }

    pub(super) fn kind(&self) -> &'static str {
        if self.directory().is_some() { "SQLite" } else { "PostgreSQL" }
    }

    pub(super) fn location(&self) -> PathBuf {
        match self {
            Self::File { directory, .. } => directory.join("bench.db"),
            Self::Log { url, .. } => url.into(),
        }
    }

    pub(super) fn directory(&self) -> Option<&Path> {
        match self {
            Self::File { directory, .. } => Some(directory),
            Self::Log { .. } => None,
        }
    }
}

/// The name is random, since other machines may use the same database.
fn random_name() -> String {
    format!("dacapo-bench-{:016x}", production::world("bench").entropy.next_u64())
}

impl Drop for TempStore<'_> {
    fn drop(&mut self) {
        match self {
            Self::File { is_kept: true, .. } => {}
            Self::File { directory, .. } => drop(std::fs::remove_dir_all(directory)),
            Self::Log { address, terminal, .. } => {
                let remove = || production::runtime()?.block_on(Postgres::remove(address)).map_err(store::cli_error);
                if let Err(error) = remove() {
                    terminal.note(format_args!("{error}; drop the schema \"dacapo_{}\" yourself", address.log()));
                }
            }
        }
    }
}

/// A bus in a child process, which is killed when this is dropped.
pub(super) struct BusProcess {
    pub(super) address: String,
    bus: Child,
}

impl BusProcess {
    /// Starts a bus on `store`, and returns when it is ready.
    pub(super) fn start(store: &TempStore<'_>) -> anyhow::Result<Self> {
        let program = std::env::current_exe().context("cannot find this program's own file")?;
        let mut bus = Command::new(program)
            .args(["--json", "serve", "--create", "--listen", "127.0.0.1:0", "--allow-asynchronous"])
            // Not as an argument, which every user of the machine can read.
            .env("DACAPO_DB", store.location())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .context("cannot start a bus")?;
        // The bus's first line of JSON says where it listens.
        let address = bus.stdout.take().map(BufReader::new).and_then(|stdout| {
            let line = stdout.lines().next()?.ok()?;
            let object: serde_json::Value = serde_json::from_str(&line).ok()?;
            Some(object.get("bus")?.as_str()?.trim_start_matches("http://").to_owned())
        });
        let started = Self { address: address.unwrap_or_default(), bus };
        ensure!(!started.address.is_empty(), "the bus that was started did not say where it listens");
        let waited = Stopwatch::start();
        while !started.is_ready().context("the bus that was started does not respond")? {
            ensure!(waited.elapsed() < READY_TIMEOUT, "the bus that was started is not ready; ask `dacapo doctor`");
            #[expect(clippy::disallowed_methods, reason = "another process can only be polled")]
            std::thread::sleep(READY_POLL);
        }
        Ok(started)
    }

    /// Does not use the services' client, whose growing pauses between attempts would be measured as recovery time.
    fn is_ready(&self) -> std::io::Result<bool> {
        // The buffer has the length of a status line up to its code.
        let (mut stream, mut status) = (TcpStream::connect(&self.address)?, *b"HTTP/1.0 000");
        stream.set_read_timeout(Some(READY_TIMEOUT))?;
        stream.write_all(b"GET /readyz HTTP/1.0\r\n\r\n")?;
        stream.read_exact(&mut status)?;
        Ok(status.ends_with(b"200"))
    }
}

impl Drop for BusProcess {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.bus.kill();
        let _ = self.bus.wait();
    }
}

//! What the tests of several crates share: temporary folders, ports, repeats, and the one way to skip.

use std::{
    env,
    fs::File,
    io::{self, Write as _},
    net::{Ipv4Addr, TcpListener, UdpSocket},
    ops::Deref,
    path::Path,
    process,
    sync::{Mutex, PoisonError},
};

use tempfile::TempDir;

/// If this variable is set, a test that lacks a tool fails.
const DEMAND: &str = "DACAPO_DEMAND_TOOLS";

/// The file that gets a line for each skip: the test, a tab, and the reason. `tools/test` sums it up.
const SKIPPED: &str = "DACAPO_SKIPPED";

/// Chooses how much a test repeats: `thorough` if `DACAPO_THOROUGH` is set, as it is by `tools/nightly`.
pub fn repeats<T>(usual: T, thorough: T) -> T {
    if env::var_os("DACAPO_THOROUGH").is_some() { thorough } else { usual }
}

/// Says that a test is skipped, and why. Panics if `DACAPO_DEMAND_TOOLS` is set, as it is in CI.
#[track_caller]
pub fn skip(why: &str) {
    skip_unless(env::var_os(DEMAND).is_some(), why);
}

#[track_caller]
fn skip_unless(is_demanded: bool, why: &str) {
    assert!(!is_demanded, "{why}, and with {DEMAND} no test may be skipped");
    // Not `eprintln!`: the test harness hides what a passing test prints with it.
    let _ = writeln!(io::stderr(), "skipped: {why}");
    if let Some(path) = env::var_os(SKIPPED) {
        // One write, since other tests append at the same time.
        let line = format!(
            "{} {:?}\t{}\n",
            process::id(),
            std::thread::current().id(),
            why.lines().next().unwrap_or_default()
        );
        let written = File::options().append(true).open(path).and_then(|mut file| file.write_all(line.as_bytes()));
        written.expect("the list of skipped tests can be written");
    }
}

/// A port on loopback that stays free while nobody listens there, so that a server can end and start again on it.
///
/// It is below the ports that the system hands out. The UDP port of the same number is held until this process ends,
/// which keeps other tests away, in this process and in others.
pub fn free_port() -> u16 {
    static HELD: Mutex<Vec<UdpSocket>> = Mutex::new(Vec::new());
    let first = 12_000 + (process::id() % 16_000) as u16;
    for port in first..first + 4_000 {
        let address = (Ipv4Addr::LOCALHOST, port);
        if let Ok(held) = UdpSocket::bind(address)
            && TcpListener::bind(address).is_ok()
        {
            HELD.lock().unwrap_or_else(PoisonError::into_inner).push(held);
            return port;
        }
    }
    panic!("none of 4,000 ports from {first} on is free");
}

/// A new folder, which is removed with all its content when this is dropped.
#[derive(Debug)]
pub struct Scratch(TempDir);

impl Scratch {
    /// Makes one in the system's folder for temporary files. The name helps to find it while a test runs.
    pub fn new(name: &str) -> Self {
        // On a Mac that folder is behind a symbolic link, and tests compare paths.
        Self::below(&env::temp_dir().canonicalize().expect("there is a folder for temporary files"), name)
    }

    /// Makes one in this folder.
    pub fn below(parent: &Path, name: &str) -> Self {
        let made = TempDir::with_prefix_in(format!("dacapo-{name}-"), parent);
        Self(made.unwrap_or_else(|error| panic!("cannot make a folder in {}: {error}", parent.display())))
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Deref for Scratch {
    type Target = Path;

    fn deref(&self) -> &Path {
        self.path()
    }
}

impl AsRef<Path> for Scratch {
    fn as_ref(&self) -> &Path {
        self.path()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_given_once_although_nobody_listens_there() {
        assert_ne!(free_port(), free_port());
    }

    #[test]
    #[should_panic(expected = "there is no browser, and with DACAPO_DEMAND_TOOLS no test may be skipped")]
    fn a_skip_fails_where_tools_are_demanded() {
        skip_unless(true, "there is no browser");
    }
}

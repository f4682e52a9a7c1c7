//! What the tests of the binary share: running it, and a directory of one's own.

pub(crate) mod apps;
pub(crate) mod browser;
pub(crate) mod clients;
pub(crate) mod counts;
pub(crate) mod http;
pub(crate) mod languages;
pub(crate) mod planted;
pub(crate) mod postgres;
pub(crate) mod process;
pub(crate) mod programs;
pub(crate) mod shop_on_bus;
pub(crate) mod traffic;
pub(crate) mod trial;

use std::{
    fs,
    io::{BufRead as _, BufReader},
    path::{Path, PathBuf},
    process::{Child, ChildStdout, Command, Output, Stdio},
};

pub(crate) use dacapo_testkit::{Scratch, free_port, skip};
use rustix::process::{Pid, Signal, kill_process};

/// A new folder that simulated programs can read: their temporary folders are their own.
#[cfg(target_os = "linux")]
pub(crate) fn scratch_for_programs(test: &str) -> Scratch {
    Scratch::below(Path::new(env!("CARGO_TARGET_TMPDIR")), test)
}

/// Writes a file below a directory, and makes the folders on the way to it.
pub(crate) fn write(directory: &Path, file: &str, text: &str) {
    let file = directory.join(file);
    fs::create_dir_all(file.parent().expect("is in the directory")).expect("can be made");
    fs::write(file, text).expect("can be written");
}

/// A verb that runs, with its JSON Lines; it ends with its test.
pub(crate) struct Running {
    child: Child,
    lines: BufReader<ChildStdout>,
}

impl Running {
    /// Starts a verb in a directory.
    pub(crate) fn start(directory: &Path, arguments: &[&str]) -> Self {
        Self::of(dacapo(directory).args(arguments).env("RUST_LOG", "error"))
    }

    /// Starts this command, which may have a place for its log.
    pub(crate) fn of(command: &mut Command) -> Self {
        let mut child = command.arg("--json").stdout(Stdio::piped()).spawn().expect("starts");
        let lines = BufReader::new(child.stdout.take().expect("is piped"));
        Self { child, lines }
    }

    /// The number of its process.
    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Whether it has not ended yet.
    pub(crate) fn runs(&mut self) -> bool {
        self.child.try_wait().expect("can be asked").is_none()
    }

    /// The next line that it prints.
    pub(crate) fn line(&mut self) -> serde_json::Value {
        let mut line = String::new();
        self.lines.read_line(&mut line).expect("can be read");
        serde_json::from_str(&line).unwrap_or_else(|error| panic!("{error}: {line:?}"))
    }

    /// Asks it to end, as Ctrl-C and service managers do; its exit code.
    pub(crate) fn end(&mut self) -> Option<i32> {
        let pid = Pid::from_child(&self.child);
        kill_process(pid, Signal::TERM).expect("can be asked");
        self.wait()
    }

    /// Waits until it has ended by itself; its exit code.
    pub(crate) fn wait(&mut self) -> Option<i32> {
        self.child.wait().expect("ends").code()
    }

    /// As a power cut would.
    pub(crate) fn kill(&mut self) {
        self.child.kill().expect("runs");
        self.wait();
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // If the test failed half-way; else it is gone already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The binary, in a directory, without colours and without stdin.
pub(crate) fn dacapo(directory: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_dacapo"));
    command.current_dir(directory).env("NO_COLOR", "1").env_remove("RUST_LOG").stdin(Stdio::null());
    command.env_remove("GITHUB_ACTIONS").env_remove("GITHUB_WORKSPACE");
    // No test calls a container engine, or pulls.
    command.env("DACAPO_CONTAINER_TOOL", "none");
    // Each test has its own notes of served stores, since a later one may get the same port for its database.
    let own = directory.iter().skip(1).collect::<PathBuf>();
    command.env("XDG_STATE_HOME", Path::new(env!("CARGO_TARGET_TMPDIR")).join("state").join(own));
    command
}

/// Runs it to its end.
pub(crate) fn run(directory: &Path, arguments: &[&str]) -> Output {
    dacapo(directory).args(arguments).output().expect("the binary can be started")
}

/// Runs a command line that must end with this exit code. Returns what it printed on stdout, and then on stderr.
#[track_caller]
pub(crate) fn prints(exit: i32, directory: &Path, line: &str) -> String {
    let output = run(directory, &line.split_whitespace().collect::<Vec<_>>());
    let text = stdout(&output) + &stderr(&output);
    assert_eq!(code(&output), exit, "{line}: {text}");
    text
}

/// Like [`prints`], but without line breaks, so that a sentence is found wherever it was wrapped.
#[track_caller]
pub(crate) fn ends(exit: i32, directory: &Path, line: &str) -> String {
    prints(exit, directory, line).split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Its exit code.
pub(crate) fn code(output: &Output) -> i32 {
    output.status.code().unwrap_or_else(|| panic!("it ended by a signal: {output:?}"))
}

/// What it said on stdout.
pub(crate) fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).expect("it speaks UTF-8")
}

/// What it said on stderr.
pub(crate) fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).expect("it speaks UTF-8")
}

/// The last of the JSON Lines that it printed.
pub(crate) fn last_line(stdout: &str) -> serde_json::Value {
    let line = stdout.lines().last().expect("something was said");
    serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"))
}

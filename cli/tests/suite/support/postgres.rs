//! PostgreSQL servers of a test's own, on loopback.
//!
//! The programs are those in `DACAPO_POSTGRES_BIN`, or else the newest of the distribution, or else those on the `PATH`.

use std::{
    env, fs,
    os::unix::{
        fs::{PermissionsExt as _, chown},
        process::CommandExt as _,
    },
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, geteuid, kill_process};

use crate::support::{Scratch, free_port, stderr, stdout};

/// Who runs the servers in place of root, whom PostgreSQL refuses.
const NOBODY: u32 = 65_534;

const SETTINGS: &[&str] = &[
    "listen_addresses=127.0.0.1",
    // In files of its directory, so that a server that is killed leaves none of it behind.
    "dynamic_shared_memory_type=mmap",
    "wal_keep_size=256MB",
    "wal_retrieve_retry_interval=100ms",
];

/// A server with its files. Both go when it is dropped.
pub(crate) struct Server {
    programs: PathBuf,
    directory: Scratch,
    port: u16,
    /// The folder of its Unix socket, or empty if it has none.
    sockets: PathBuf,
    process: Option<Child>,
}

/// Whether commits wait for a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Replicates {
    Synchronously,
    Asynchronously,
}

impl Server {
    /// A new primary; none if PostgreSQL is not installed.
    pub(crate) fn start() -> Option<Self> {
        let Some(programs) = programs() else {
            super::skip("PostgreSQL is not installed");
            return None;
        };
        let mut server = Self::new(programs, free_port());
        succeed(server.command("initdb").args(["-D", "data", "-U", "dacapo", "-A", "trust", "-E", "UTF8", "-N"]));
        server.restart();
        Some(server)
    }

    /// A replica that has caught up. A synchronous one is from now on the only one that commits wait for.
    pub(crate) fn replica(&self, port: u16, replicates: Replicates) -> Self {
        let mut replica = Self::new(self.programs.clone(), port);
        let name = format!("replica_{port}");
        let source = format!("{}?application_name=pg_basebackup", self.url());
        succeed(replica.command("pg_basebackup").args(["-D", "data", "-c", "fast", "-N", "-d", &source]));
        replica.put("standby.signal", "");
        // Without the primary's own settings: once it is promoted, it waits for no replica until it is given one.
        replica.put("postgresql.auto.conf", &format!("primary_conninfo = '{}?application_name={name}'\n", self.url()));
        replica.restart();
        let sender = format!("SELECT true FROM pg_stat_replication WHERE application_name = '{name}'");
        self.wait_for(&format!("{sender} AND state = 'streaming'"));
        if replicates == Replicates::Synchronously {
            self.set("synchronous_standby_names", &name);
            self.wait_for(&format!("{sender} AND sync_state = 'sync'"));
        }
        replica
    }

    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    /// Gives it a Unix socket in this folder, which it must be allowed to write.
    pub(crate) fn listen_in(&mut self, folder: &Path) {
        folder.clone_into(&mut self.sockets);
        self.restart();
    }

    /// The `psql` of its release, without arguments or variables.
    pub(crate) fn bare_psql(&self) -> Command {
        self.command("psql")
    }

    /// Its address, without parameters.
    pub(crate) fn url(&self) -> String {
        url(&[self.port])
    }

    /// What the statements answer: a line for each row, with `|` between the columns.
    pub(crate) fn sql(&self, sql: &str) -> String {
        succeed(self.psql().args(["-c", sql]))
    }

    /// What the statements answer in another database.
    pub(crate) fn sql_at(&self, url: &str, sql: &str) -> String {
        succeed(self.psql().args(["-d", url, "-c", sql]))
    }

    /// Waits until the statement answers `true`.
    pub(crate) fn wait_for(&self, sql: &str) {
        until(sql, || self.sql(sql) == "t");
    }

    /// Changes a setting, and waits until new connections have it.
    pub(crate) fn set(&self, name: &str, value: &str) {
        succeed(self.psql().args([
            "-c",
            &format!("ALTER SYSTEM SET {name} = '{value}'"),
            "-c",
            "SELECT pg_reload_conf()",
        ]));
        self.wait_for(&format!("SELECT current_setting('{name}') = '{value}'"));
    }

    /// Writes a file in its data directory.
    pub(crate) fn put(&self, name: &str, text: &str) {
        let path = self.directory.path().join("data").join(name);
        fs::write(&path, text).expect("can be written");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).expect("is ours");
        hand_over(&path);
    }

    /// Dumps its database, restores that into a new one, and returns the new address.
    pub(crate) fn restored_dump(&self, database: &str, flag: &str) -> String {
        let url = format!("{}/{database}", self.url().rsplit_once('/').expect("names a database").0);
        succeed(self.command("pg_dump").args(["-Fc", "--no-sync", "-f", "dump", "-d", &self.url()]));
        self.sql(&format!("CREATE DATABASE {database}"));
        succeed(self.command("pg_restore").args([flag, "-d", &url, "dump"]));
        url
    }

    /// Makes a replica a primary.
    pub(crate) fn promote(&self) {
        assert_eq!(self.sql("SELECT pg_promote()"), "t");
    }

    /// Stops all its processes where they are.
    pub(crate) fn pause(&self) {
        self.signal(Signal::STOP);
    }

    pub(crate) fn resume(&self) {
        self.signal(Signal::CONT);
    }

    /// `kill -9` for all its processes.
    pub(crate) fn kill(&mut self) {
        let children = self.signal(Signal::STOP);
        let Some(mut process) = self.process.take() else { return };
        for child in &children {
            let _ = kill_process(*child, Signal::KILL);
        }
        let pid = Pid::from_child(&process);
        until("its processes have ended", || children_of(pid).is_empty());
        process.kill().expect("runs");
        process.wait().expect("ends");
    }

    /// Kills it if it runs, starts it, and waits until it answers.
    pub(crate) fn restart(&mut self) {
        self.kill();
        let log = fs::File::options().create(true).append(true).open(self.directory.path().join("log"));
        let mut command = self.command("postgres");
        command.args(["-D", "data", "-p", &self.port.to_string()]).args(SETTINGS.iter().flat_map(|it| ["-c", it]));
        command.arg("-k").arg(&self.sockets);
        self.process = Some(command.stdout(Stdio::null()).stderr(log.expect("can be made")).spawn().expect("starts"));
        until("the server answers", || {
            let ended = self.process.as_mut().and_then(|process| process.try_wait().expect("is ours"));
            assert!(ended.is_none(), "the server has ended: {}", self.log());
            self.command("pg_isready").args(["-q", "-d", &self.url()]).status().expect("starts").success()
        });
    }

    /// What it has logged.
    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.directory.path().join("log")).unwrap_or_default()
    }

    fn new(programs: PathBuf, port: u16) -> Self {
        let directory = Scratch::new("postgres");
        hand_over(directory.path());
        Self { programs, directory, port, sockets: PathBuf::new(), process: None }
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(self.programs.join(program));
        command.current_dir(self.directory.path()).env_clear().env("LC_ALL", "C").stdin(Stdio::null());
        if geteuid().is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }

    fn psql(&self) -> Command {
        let mut command = self.command("psql");
        command.args(["-XAtq", "-v", "ON_ERROR_STOP=1", "-d", &self.url()]);
        command
    }

    /// Each of its children has a process group of its own. Returns them.
    fn signal(&self, signal: Signal) -> Vec<Pid> {
        let Some(pid) = self.process.as_ref().map(Pid::from_child) else { return Vec::new() };
        let _ = kill_process(pid, signal);
        let children = children_of(pid);
        for child in &children {
            // It may just have ended.
            let _ = kill_process(*child, signal);
        }
        children
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.resume();
        if let Some(process) = &mut self.process {
            let _ = kill_process(Pid::from_child(process), Signal::QUIT);
            let _ = process.wait();
        }
    }
}

/// The address of the servers at these ports, without parameters.
pub(crate) fn url(ports: &[u16]) -> String {
    let hosts: Vec<_> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    format!("postgres://dacapo@{}/postgres", hosts.join(","))
}

/// Waits until something holds of another process.
#[track_caller]
#[expect(clippy::disallowed_methods, reason = "other processes can only be polled")]
pub(crate) fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < Duration::from_secs(60), "waited in vain: {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn programs() -> Option<PathBuf> {
    let version = |entry: &fs::DirEntry| entry.file_name().to_string_lossy().parse::<u32>().ok();
    let newest = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten().max_by_key(version);
    let (named, path) =
        (env::var_os("DACAPO_POSTGRES_BIN").map(PathBuf::from), env::var_os("PATH").unwrap_or_default());
    let mut others = newest.map(|entry| entry.path().join("bin")).into_iter().chain(env::split_paths(&path));
    named.or_else(|| others.find(|directory| directory.join("initdb").exists()))
}

fn hand_over(path: &Path) {
    if geteuid().is_root() {
        chown(path, Some(NOBODY), Some(NOBODY)).expect("root may");
    }
}

fn succeed(command: &mut Command) -> String {
    let output = command.output().expect("starts");
    assert!(output.status.success(), "{command:?}: {}", stderr(&output));
    stdout(&output).trim().to_owned()
}

/// Those that have not ended.
fn children_of(parent: Pid) -> Vec<Pid> {
    let all = succeed(Command::new("ps").args(["-A", "-o", "pid=", "-o", "ppid=", "-o", "state="]));
    let pid = |text: &str| Pid::from_raw(text.parse().ok()?);
    let child = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [own, of, state] if pid(of) == Some(parent) && !state.starts_with('Z') => pid(own),
        _ => None,
    };
    all.lines().filter_map(child).collect()
}

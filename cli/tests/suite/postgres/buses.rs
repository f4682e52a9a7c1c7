//! Buses on one log, each a process at a port of its own.

use std::{fs::File, io::Write as _};

use rustix::process::{Pid, Signal, kill_process};

use crate::support::{
    Running, Scratch, dacapo, free_port,
    http::{self, Answer},
    postgres::until,
};

pub(crate) struct Bus {
    pub(crate) process: Running,
    pub(crate) port: u16,
    arguments: Vec<String>,
    directory: Scratch,
}

impl Bus {
    /// Returns when it leads or stands by.
    pub(crate) fn start(store: &str, more: &[&str]) -> Self {
        let port = free_port();
        let listen = format!("127.0.0.1:{port}");
        let arguments = ["serve", "--store", store, "--listen", &listen];
        let arguments: Vec<String> = arguments.iter().chain(more).map(ToString::to_string).collect();
        let directory = Scratch::new(&format!("bus-{port}"));
        let bus = Self { process: spawn(&directory, &arguments), port, arguments, directory };
        until("the bus has a role", || bus.has_role());
        bus
    }

    /// Starts it again, after it has ended.
    pub(crate) fn restart(&mut self) {
        self.process = spawn(&self.directory, &self.arguments);
    }

    pub(crate) fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_raw(self.process.id() as i32).expect("is one"), signal).expect("runs");
    }

    pub(crate) fn leads(&self) -> bool {
        self.get("/readyz").status == 200
    }

    pub(crate) fn has_role(&self) -> bool {
        self.get("/readyz?role=any").status == 200
    }

    pub(crate) fn get(&self, path: &str) -> Answer {
        self.ask(&format!("GET {path}"), &[], "")
    }

    /// One request; no redirect is followed.
    pub(crate) fn ask(&self, request: &str, headers: &[&str], body: &str) -> Answer {
        http::request(&format!("127.0.0.1:{}", self.port), request, headers, body)
    }
}

impl Drop for Bus {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = std::fs::read_to_string(self.directory.path().join("log")).unwrap_or_default();
            let lines: Vec<_> = log.lines().collect();
            let _ =
                writeln!(std::io::stderr(), "{}:\n{}", self.url(), lines[lines.len().saturating_sub(12)..].join("\n"));
        }
    }
}

fn spawn(directory: &Scratch, arguments: &[String]) -> Running {
    let log = File::options().create(true).append(true).open(directory.path().join("log")).expect("can be made");
    let mut process = Running::of(dacapo(directory.path()).args(arguments).stderr(log));
    process.line();
    process
}

//! Buses, bridges and services as processes of the binary.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::TcpStream,
    path::PathBuf,
    process::{Child, Command},
    time::{Duration, Instant},
};

use dacapo_testkit::{Scratch, free_port};
use serde_json::Value;

use crate::cluster::Cluster;

pub(crate) const PATIENCE: Duration = Duration::from_secs(120);

/// Groups notice a killed member soon, and records time out during a short outage.
const SETTINGS: &str =
    "session.timeout.ms=3000\nheartbeat.interval.ms=200\nmessage.timeout.ms=2000\nfetch.wait.max.ms=50";

#[track_caller]
#[expect(clippy::disallowed_methods, reason = "it waits for other processes")]
pub(crate) fn until(mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < PATIENCE, "waited in vain");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// It is killed when it is dropped.
pub(crate) struct Process {
    child: Child,
    port: u16,
    output: PathBuf,
}

impl Process {
    /// The status and the body, or 0 if it does not respond.
    pub(crate) fn get(&self, path: &str) -> (u16, String) {
        let ask = || {
            let (mut stream, mut response) = (TcpStream::connect(("127.0.0.1", self.port)).ok()?, String::new());
            stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n").as_bytes()).ok()?;
            stream.read_to_string(&mut response).ok()?;
            Some((response.get(9..12)?.parse().ok()?, response.split_once("\r\n\r\n")?.1.to_owned()))
        };
        ask().unwrap_or_default()
    }

    pub(crate) fn health(&self) -> u16 {
        self.get("/health_check").0
    }

    /// The sum of its samples.
    pub(crate) fn metric(&self, name: &str) -> Option<u64> {
        let page = self.get("/metrics").1;
        let samples = page.lines().filter(|line| line.split(['{', ' ']).next() == Some(&format!("dacapo_{name}")));
        samples.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).reduce(|sum, value| sum + value)
    }

    pub(crate) fn output(&self) -> String {
        fs::read_to_string(&self.output).unwrap()
    }

    pub(crate) fn signal(&self, name: &str) {
        assert!(
            Command::new("sh").args(["-c", &format!("kill -{name} {}", self.child.id())]).status().unwrap().success()
        );
    }

    /// Waits for its end, and returns what it printed.
    #[track_caller]
    pub(crate) fn ends_with(mut self, code: i32) -> String {
        until(|| self.child.try_wait().unwrap().is_some());
        assert_eq!(self.child.wait().unwrap().code(), Some(code));
        self.output()
    }

    #[track_caller]
    pub(crate) fn stop(self) -> String {
        self.signal("TERM");
        self.ends_with(0)
    }
}

impl Drop for Process {
    #[expect(clippy::print_stderr, reason = "it explains a failed test")]
    fn drop(&mut self) {
        let _ = (self.child.kill(), self.child.wait());
        if std::thread::panicking() {
            eprintln!("{}:\n{}", self.output.display(), fs::read_to_string(&self.output).unwrap_or_default());
        }
    }
}

/// A bus, and the folder in which its commands run.
pub(crate) struct Bus {
    name: &'static str,
    port: u16,
    pub(crate) flags: &'static str,
    server: Option<Process>,
    folder: Scratch,
}

impl Bus {
    pub(crate) fn new(name: &'static str, cluster: &Cluster) -> Self {
        let mut bus = Self { name, port: free_port(), flags: "", server: None, folder: Scratch::new(name) };
        bus.write(
            "kafka.conf",
            &format!("\u{feff}bootstrap.servers={}\r\n{SETTINGS}", cluster.mock().bootstrap_servers()),
        );
        bus.restart();
        bus
    }

    pub(crate) fn server(&self) -> &Process {
        self.server.as_ref().unwrap()
    }

    pub(crate) fn kill(&mut self) {
        self.server = None;
    }

    pub(crate) fn restart(&mut self) {
        self.kill();
        let mut server = self.start(&format!("serve --db bus.db --listen 127.0.0.1:{} {}", self.port, self.flags));
        server.port = self.port;
        until(|| server.get("/readyz").0 == 200);
        self.server = Some(server);
    }

    pub(crate) fn back_up(&self) {
        self.run("backup --db bus.db -o backup.db");
    }

    pub(crate) fn restore(&mut self) {
        self.kill();
        self.run("restore backup.db --db bus.db");
        self.restart();
    }

    /// Starts a verb. `ADDRESS` stands for a free one.
    pub(crate) fn start(&self, words: &str) -> Process {
        let port = free_port();
        let output = self.folder.path().join(format!("{port}.log"));
        let file = fs::File::create(&output).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_dacapo"));
        command.args(words.replace("ADDRESS", &format!("127.0.0.1:{port}")).split_whitespace());
        command.current_dir(self.folder.path()).env("DACAPO_BUS", format!("http://127.0.0.1:{}", self.port));
        command.env_remove("RUST_LOG").stdout(file.try_clone().unwrap()).stderr(file);
        Process { child: command.spawn().unwrap(), port, output }
    }

    #[track_caller]
    pub(crate) fn run(&self, words: &str) -> String {
        self.start(words).ends_with(0)
    }

    pub(crate) fn bridge(&self, words: &str) -> Process {
        let http = if words.starts_with("fill") { "" } else { "--listen ADDRESS" };
        self.start(&format!("bridge {words} --bus-name {} --kafka-config kafka.conf {http}", self.name))
    }

    pub(crate) fn write(&self, file: &str, text: &str) {
        fs::write(self.folder.path().join(file), text).unwrap();
    }

    /// Adds a line to the settings of later bridges.
    pub(crate) fn configure(&self, line: &str) {
        let before = fs::read_to_string(self.folder.path().join("kafka.conf")).unwrap();
        self.write("kafka.conf", &format!("{before}\n{line}"));
    }

    pub(crate) fn publish(&self, events: impl IntoIterator<Item = Value>) {
        self.write("events.jsonl", &events.into_iter().map(|event| event.to_string() + "\n").collect::<String>());
        self.run("publish events.jsonl");
    }

    /// The log, without the keys of the bus.
    pub(crate) fn events(&self) -> Vec<Value> {
        let (mut events, mut cursor) = (Vec::new(), Value::from(0));
        while !cursor.is_null() {
            let page = self.server().get(&format!("/v1/events?limit=1000&cursor={cursor}")).1;
            let mut page: Value = serde_json::from_str(&page).unwrap();
            events.append(page["events"].as_array_mut().unwrap());
            cursor = page["next"].take();
        }
        events.retain(|event| !event["key"].as_str().unwrap().starts_with('$'));
        events
    }

    /// Waits until there is a service, and no event waits for any.
    #[track_caller]
    pub(crate) fn settle(&self) {
        until(|| self.server().metric("service_backlog_events") == Some(0));
    }
}

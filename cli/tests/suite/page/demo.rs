//! A demo that runs, and what its log comes to.

use std::{
    fs,
    path::{Path, PathBuf},
};

use serde_json::Value;

use crate::support::Running;

/// A demo, and where it is.
pub(crate) struct Demo {
    directory: PathBuf,
    arguments: Vec<String>,
    running: Running,
    /// The page's address.
    pub(crate) page: String,
    /// The bus's `host:port`.
    pub(crate) bus: String,
    pub(crate) viewer: String,
}

impl Demo {
    /// Starts one on ports that are free, and waits until it says where it is.
    pub(crate) fn start(directory: &Path, arguments: &[&str]) -> Self {
        // The page keeps its port when the demo is started again, as its visitors do.
        let free = format!("127.0.0.1:{}", crate::support::free_port());
        let own =
            ["demo", "--listen", "127.0.0.1:0", "--viewer", "127.0.0.1:0", "--service-port", "0", "--page", &free];
        let arguments: Vec<String> = own.iter().chain(arguments).map(|argument| (*argument).to_owned()).collect();
        let (running, [page, bus, viewer]) = begin(directory, &arguments);
        Self { directory: directory.to_owned(), arguments, running, page, bus, viewer }
    }

    /// Kills it, as a power cut would.
    pub(crate) fn kill(&mut self) {
        self.running.kill();
    }

    /// Starts it again, on the same file and with its page in the same place.
    pub(crate) fn restart(&mut self) {
        let (running, [page, bus, viewer]) = begin(&self.directory, &self.arguments);
        assert_eq!(page, self.page, "the page is where it was");
        (self.running, self.bus, self.viewer) = (running, bus, viewer);
    }

    /// Asks it to end, and waits until it has.
    pub(crate) fn end_quietly(&mut self) {
        assert_eq!(self.running.end(), Some(0));
    }

    /// Puts a backup and its recorded requests in the place of the store, with nothing of the former one beside it.
    pub(crate) fn put_in_place(&self, backup: &str) {
        for file in self.directory.read_dir().expect("can be listed") {
            let path = file.expect("can be listed").path();
            if path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("demo.db")) {
                fs::remove_file(path).expect("can be removed");
            }
        }
        for end in ["", ".personal"] {
            let [from, to] = [backup, "demo.db"].map(|name| self.directory.join(format!("{name}{end}")));
            fs::rename(from, to).expect("can be moved");
        }
    }

    /// Asks it to end, and gives what its last audit said.
    pub(crate) fn end(&mut self) -> Value {
        assert_eq!(self.running.end(), Some(0));
        loop {
            // It says what it comes to before it ends.
            let line = self.running.line();
            if line["kind"] == "audit" {
                return line;
            }
        }
    }

    /// The bus's answer to a question.
    pub(crate) fn ask(&self, path: &str) -> Value {
        crate::support::http::request(&self.bus, &format!("GET {path}"), &[], "").json()
    }
}

/// A process, its page, its bus and its viewer.
fn begin(directory: &Path, arguments: &[String]) -> (Running, [String; 3]) {
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let mut running = Running::start(directory, &arguments);
    let listening = running.line();
    let text = |name: &str| listening[name].as_str().expect("an address").to_owned();
    let (page, bus) = (text("page"), text("bus").trim_start_matches("http://").to_owned());
    (running, [page, bus, text("viewer")])
}

/// What an account holds according to the log alone.
pub(crate) async fn fold(demo: &Demo, account: &str) -> i64 {
    let page = demo.ask(&format!("/v1/events?key=acc-{account}&limit=1000"));
    let events = page["events"].as_array().expect("events");
    assert!(page["next"].is_null(), "an account of a test has few events");
    events
        .iter()
        .map(|event| match event["type"].as_str() {
            Some("ConfirmedCredit") => event["data"]["pence"].as_i64().expect("pence"),
            Some("ConfirmedDebit") => -event["data"]["pence"].as_i64().expect("pence"),
            _ => 0,
        })
        .sum()
}

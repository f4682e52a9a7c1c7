//! A folder with scripts and stores, and buses on them.

use std::{
    fs::{self, File},
    path::PathBuf,
    time::Duration,
};

use serde_json::{Value, json};

use crate::support::{Running, Scratch, code, dacapo, postgres::until, process::ask_with, run, stderr, stdout};

pub(crate) const V1: &str = include_str!("../../../../sim/campaign/src/subject/built_in/moving_consumer/orders-v1.lua");
pub(crate) const V2: &str = include_str!("../../../../sim/campaign/src/subject/built_in/moving_consumer/orders-v2.lua");
pub(crate) const OLD: &str =
    include_str!("../../../../sim/campaign/src/subject/built_in/moving_consumer/former/mailer.lua");
pub(crate) const NEW: &str = include_str!("../../../../sim/campaign/src/subject/built_in/moving_consumer/mailer.lua");

pub(crate) struct Site(Scratch);

pub(crate) struct Bus<'a> {
    pub(crate) running: Running,
    pub(crate) address: String,
    site: &'a Site,
    line: String,
}

impl Site {
    pub(crate) fn new(name: &str) -> Self {
        Self(Scratch::new(name))
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(crate) fn text(&self, name: &str) -> String {
        fs::read_to_string(self.file(name)).unwrap_or_default()
    }

    /// All that it has printed, which must hold these words.
    #[track_caller]
    pub(crate) fn says(&self, line: &str, exit: i32, words: &str) -> String {
        let output = run(self.0.path(), &line.split_whitespace().collect::<Vec<_>>());
        let said = stdout(&output) + &stderr(&output);
        assert!(code(&output) == exit && said.contains(words), "{line}: {}: {said}", code(&output));
        said
    }

    pub(crate) fn start(&self, log: &str, line: &str) -> Running {
        let log = File::create(self.file(&format!("{log}.log"))).expect("can be made");
        Running::of(dacapo(self.0.path()).args(line.split_whitespace()).stderr(log))
    }

    /// `store` may have flags behind it.
    pub(crate) fn bus(&self, store: &str) -> Bus<'_> {
        let line = format!("serve --set grace=100 --db {store} --listen");
        let mut running = self.start("bus", &format!("{line} 127.0.0.1:0"));
        let address = authority(&running.line()["bus"]);
        let bus = Bus { running, address, site: self, line };
        until("the bus", || bus.get("/readyz").0 == 200);
        bus
    }

    /// A page of the viewer.
    pub(crate) fn viewed(&self, store: &str, path: &str) -> String {
        let mut viewer = self.start("viewer", &format!("view {store} --listen 127.0.0.1:0"));
        let line = viewer.line();
        let link = line.as_object().and_then(|it| it.values().find(|it| it.to_string().contains("http://")));
        fetch(&authority(link.expect("says where")), path, "", "</html>")
    }
}

pub(crate) fn authority(url: &Value) -> String {
    url.as_str().and_then(|url| url.split('/').nth(2)).expect("is a URL").to_owned()
}

/// The text of an answer, up to some words.
pub(crate) fn fetch(address: &str, path: &str, headers: &str, last: &str) -> String {
    use std::io::Read as _;
    let headers: Vec<&str> = headers.lines().collect();
    let mut stream = crate::support::http::send(address, &format!("GET {path}"), &headers, "").expect("listens");
    stream.set_read_timeout(Some(Duration::from_secs(40))).expect("can be set");
    let (mut text, mut piece) = (String::new(), [0; 4_096]);
    while !text.contains(last) {
        let length = stream.read(&mut piece).expect("answers");
        assert!(length > 0, "{last} is not in {text}");
        text += &String::from_utf8_lossy(&piece[..length]);
    }
    text
}

impl Bus<'_> {
    pub(crate) fn kill_and_restart(&mut self) {
        self.running.kill();
        self.running = self.site.start("bus", &format!("{} {}", self.line, self.address));
        until("the bus", || self.get("/readyz").0 == 200);
    }

    pub(crate) fn service(&self, name: &str, script: &str, flags: &str) -> Running {
        fs::write(self.site.file(&format!("{name}.lua")), script).expect("can be written");
        let line = format!("service {name}.lua --instance {name} --state memory --listen 127.0.0.1:0 {flags}");
        self.site.start(name, &format!("{line} --bus ws://{}", self.address))
    }

    #[track_caller]
    pub(crate) fn says(&self, line: &str, exit: i32, words: &str) -> String {
        let token = if self.site.file("admin").exists() { "--token-file admin" } else { "" };
        self.site.says(&format!("{line} --bus http://{} {token}", self.address), exit, words)
    }

    /// For the token in this file, if there is one.
    pub(crate) fn header(&self, token: &str) -> String {
        self.site.text(token).lines().next().map_or_default(|it| format!("authorization: Bearer {it}\r\n"))
    }

    pub(crate) fn get_as(&self, token: &str, path: &str) -> (u16, Value) {
        ask_with(&self.address, "GET", path, &self.header(token), "")
    }

    pub(crate) fn get(&self, path: &str) -> (u16, Value) {
        self.get_as("admin", path)
    }

    #[track_caller]
    pub(crate) fn post(&self, path: &str, body: &Value) {
        let (status, answer) = ask_with(&self.address, "POST", path, &self.header("admin"), &body.to_string());
        assert_eq!(status, 200, "{answer}");
    }

    pub(crate) fn publish(&self, id: &str, event_type: &str, key: &str, data: &Value) {
        self.post("/v1/events", &json!({ "id": id, "type": event_type, "key": key, "source": "test", "data": data }));
    }

    pub(crate) fn check_out(&self, shop: u64, orders: &[u64]) {
        self.publish(&format!("c-{}", orders[0]), "CheckedOut", &format!("shop-{shop}"), &json!({ "orders": orders }));
    }

    pub(crate) fn events(&self, event_type: &str) -> Vec<Value> {
        let (_, page) = self.get(&format!("/v1/events?limit=1000&type={event_type}"));
        page["events"].as_array().cloned().unwrap_or_default()
    }

    #[track_caller]
    pub(crate) fn has(&self, count: usize, event_type: &str) -> Vec<Value> {
        until(&format!("{count} {event_type}"), || self.events(event_type).len() >= count);
        self.events(event_type)
    }

    /// The orders of all mails, sorted, once the mailer has nothing left to do.
    #[track_caller]
    pub(crate) fn has_mailed(&self, orders: &[u64]) {
        self.has(orders.len(), "Mailed");
        until("the mailer is done", || {
            let (end, mailer) = (self.get("/readyz").1, &self.get("/v1/services").1["services"][0]);
            mailer["frontier"] == end["position"] && mailer["lanes_behind"] == 0
        });
        let mut mailed: Vec<u64> = self.events("Mailed").iter().filter_map(|it| it["data"]["order"].as_u64()).collect();
        mailed.sort_unstable();
        assert_eq!(mailed, orders);
    }
}

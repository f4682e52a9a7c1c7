//! Processes that talk HTTP: a bus, and services in Lua on it.

use std::{
    path::Path,
    sync::atomic::{AtomicU64, Ordering},
    thread,
    time::Duration,
};

use serde_json::Value;

use crate::support::{Running, http};

/// Between two looks.
const LOOK_EVERY: Duration = Duration::from_millis(25);
/// Longer than anything takes here, on a slow machine too.
const LOOKS: usize = 1_200;

/// A bus on a file.
pub(crate) struct Bus {
    pub(crate) running: Running,
    pub(crate) url: String,
}

/// Starts one.
pub(crate) fn bus(directory: &Path) -> Bus {
    bus_with(directory, &[])
}

/// One that parks a failing key at once.
pub(crate) fn impatient_bus(directory: &Path) -> Bus {
    bus_with(directory, &["--set", "backoff_first=5", "--set", "backoff_max=10"])
}

fn bus_with(directory: &Path, more: &[&str]) -> Bus {
    bus_at(directory, "127.0.0.1:0", more)
}

/// One at this address, such as that of a bus that was killed.
pub(crate) fn bus_at(directory: &Path, listen: &str, more: &[&str]) -> Bus {
    ready(Running::start(directory, &[&["serve", "--db", "bus.db", "--listen", listen], more].concat()))
}

/// Waits until a bus is ready.
pub(crate) fn ready(mut running: Running) -> Bus {
    let url = running.line()["bus"].as_str().expect("says where").to_owned();
    let bus = Bus { running, url };
    for _ in (0..LOOKS).take_while(|_| bus.ask("GET", "/readyz", "").0 != 200) {
        thread::park_timeout(LOOK_EVERY);
    }
    bus
}

/// An instance, and where its routes are.
pub(crate) struct Service {
    pub(crate) running: Running,
    pub(crate) http: String,
}

/// Starts one, and waits until it is connected.
pub(crate) fn service(directory: &Path, bus: &Bus, script: &str, more: &[&str]) -> Service {
    let arguments = [&["service", script, "--bus", &bus.url, "--listen", "127.0.0.1:0"], more].concat();
    connected(Running::start(directory, &arguments))
}

/// Makes so many calls at once.
pub(crate) fn at_once<T: Send>(count: usize, call: impl Fn(usize) -> T + Sync) -> Vec<T> {
    thread::scope(|scope| {
        let call = &call;
        let threads: Vec<_> = (0..count).map(|place| scope.spawn(move || call(place))).collect();
        threads.into_iter().map(|thread| thread.join().expect("does not fail")).collect()
    })
}

/// Waits until an instance is connected.
pub(crate) fn connected(mut running: Running) -> Service {
    let http =
        running.line()["http"].as_str().expect("says where").strip_prefix("http://").expect("is a link").to_owned();
    let service = Service { running, http };
    service.until("GET", "/health_check", |status, _| status == 200);
    service
}

impl Service {
    /// Asks one of its routes: the status, and the body as JSON.
    pub(crate) fn ask(&self, method: &str, path: &str, body: &str) -> (u16, Value) {
        ask(&self.http, method, path, body)
    }

    /// Asks with an idempotency key, and again while the outcome is unknown, as a client does.
    pub(crate) fn ask_once(&self, key: &str, method: &str, path: &str, body: &str) -> (u16, Value) {
        let header = format!("idempotency-key: {key}\r\n");
        let mut answers = (0..4).map(|_| ask_with(&self.http, method, path, &header, body));
        answers.find(|(status, _)| *status != 503).expect("is answered")
    }

    /// Asks until it is so; others are at work meanwhile.
    #[track_caller]
    pub(crate) fn until(&self, method: &str, path: &str, is_so: impl Fn(u16, &Value) -> bool) -> Value {
        let mut last = (0, Value::Null);
        for _ in 0..LOOKS {
            last = self.ask(method, path, "");
            if is_so(last.0, &last.1) {
                return last.1;
            }
            thread::park_timeout(LOOK_EVERY);
        }
        panic!("{method} {path} still says {last:?}");
    }
}

impl Bus {
    /// Asks the bus itself.
    pub(crate) fn ask(&self, method: &str, path: &str, body: &str) -> (u16, Value) {
        let authority = self.url.split("//").nth(1).and_then(|rest| rest.split('/').next()).expect("an address");
        ask(authority, method, path, body)
    }

    /// Publishes an event of a type on each of these keys, in one commit.
    pub(crate) fn publish(&self, event_type: &str, keys: &[impl AsRef<str>], data: &Value) {
        static IDS: AtomicU64 = AtomicU64::new(0);
        let events = keys.iter().map(|key| {
            let id = format!("e-{}", IDS.fetch_add(1, Ordering::Relaxed));
            serde_json::json!({"id": id, "type": event_type, "key": key.as_ref(), "source": "test", "data": data})
        });
        assert_eq!(self.ask("POST", "/v1/events", &events.collect::<Value>().to_string()).0, 200);
    }

    /// Waits until a lane of this service is parked; what the bus says of it.
    pub(crate) fn parked(&self, service: &str) -> String {
        self.until(&format!("$service/{service}"), |events| events.iter().any(|event| event["type"] == "$Parked"));
        self.ask("GET", &format!("/v1/services/{service}/lanes?parked=true"), "").1.to_string()
    }

    /// Looks at the events of a key until they are so; others are at work meanwhile.
    #[track_caller]
    pub(crate) fn until(&self, key: &str, is_so: impl Fn(&[Value]) -> bool) -> Vec<Value> {
        for _ in 0..LOOKS {
            let events = self.events(key);
            if is_so(&events) {
                return events;
            }
            thread::park_timeout(LOOK_EVERY);
        }
        panic!("{key} still has {:?}", self.events(key));
    }

    /// The events of a key, oldest first.
    pub(crate) fn events(&self, key: &str) -> Vec<Value> {
        let (_, page) = self.ask("GET", &format!("/v1/events?key={key}&limit=1000"), "");
        page["events"].as_array().unwrap_or_else(|| panic!("{key}: {page}")).clone()
    }
}

/// One request; status 0 if nobody is there to answer it.
pub(crate) fn ask(authority: &str, method: &str, path: &str, body: &str) -> (u16, Value) {
    ask_with(authority, method, path, "", body)
}

pub(crate) fn ask_with(authority: &str, method: &str, path: &str, headers: &str, body: &str) -> (u16, Value) {
    let answer = http::try_request(authority, &format!("{method} {path}"), &headers.lines().collect::<Vec<_>>(), body);
    answer.map_or((0, Value::Null), |answer| (answer.status, serde_json::from_str(&answer.body).unwrap_or(Value::Null)))
}

//! Releases with other types, refusals and parked keys, with real processes.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
    thread,
};

use dacapo_core::{hooks::Clock as _, system::SystemClock};
use serde_json::{Value, json};

use crate::support::{Running, Scratch, code, dacapo, postgres::until, process::ask, run, stderr, stdout};

const OLD: &str = include_str!("../../../../sim/campaign/src/subject/built_in/rolling_update/former/mails.lua");
const NEW: &str = include_str!("../../../../sim/campaign/src/subject/built_in/rolling_update/mails.lua");

/// A bus, and the logs of all processes.
struct Site {
    bus: Running,
    address: String,
    scratch: Scratch,
}

struct Instance {
    running: Running,
    http: String,
}

fn start(scratch: &Scratch, log: &str, line: &str, says: &str) -> (Running, String) {
    let log = File::create(scratch.path().join(format!("{log}.log"))).expect("can be made");
    let mut running = Running::of(dacapo(scratch.path()).args(line.split_whitespace()).stderr(log));
    let address = running.line()[says].as_str().and_then(|url| url.split('/').nth(2)).expect("says where").to_owned();
    (running, address)
}

impl Site {
    fn new(scratch: Scratch, flags: &str) -> Self {
        let (bus, address) = start(&scratch, "bus", &format!("serve --db bus.db --listen 127.0.0.1:0 {flags}"), "bus");
        let site = Self { bus, address, scratch };
        site.save("old", OLD);
        site.save("new", NEW);
        site.wait_for_the_bus();
        site
    }

    fn wait_for_the_bus(&self) {
        until("the bus", || ask(&self.address, "GET", "/readyz", "").0 == 200);
    }

    fn save(&self, release: &str, script: &str) {
        let folder = self.scratch.path().join(release);
        fs::create_dir_all(&folder).expect("can be made");
        fs::write(folder.join("mails.lua"), script).expect("can be written");
    }

    fn start(&self, log: &str, arguments: &str) -> Instance {
        let bus = if arguments.contains("--bus") { String::new() } else { format!("--bus ws://{}", self.address) };
        let (running, http) =
            start(&self.scratch, log, &format!("service {arguments} {bus} --listen 127.0.0.1:0"), "http");
        Instance { running, http }
    }

    /// A connected instance such as `old-1`, of the release in its name.
    fn instance(&self, name: &str) -> Instance {
        let instance = self.start(name, &format!("{}/mails.lua --instance {name}", &name[..3]));
        instance.is(200, "connected");
        instance
    }

    #[track_caller]
    fn logs(&self, log: &str, words: &str) {
        let path = self.scratch.path().join(format!("{log}.log"));
        until(words, || fs::read_to_string(&path).expect("is there").contains(words));
    }

    #[track_caller]
    fn command(&self, line: &str, exit: i32) -> String {
        let line = format!("{line} --bus http://{}", self.address);
        let output = run(self.scratch.path(), &line.split(' ').collect::<Vec<_>>());
        assert_eq!(code(&output), exit, "{output:?}");
        stdout(&output) + &stderr(&output)
    }

    fn publish(&self, event_type: &str, key: &str, n: u64) {
        let event =
            json!({ "id": format!("e-{n}"), "type": event_type, "key": key, "source": "test", "data": { "n": n } });
        let (status, answer) = ask(&self.address, "POST", "/v1/events", &event.to_string());
        assert!((200..300).contains(&status), "{status} {answer}");
    }

    /// The data of the mails about a key, in order.
    fn mails(&self, key: &str) -> Vec<Value> {
        let mut mails = Vec::new();
        loop {
            let (_, page) = ask(&self.address, "GET", &format!("/v1/keys/mails-{key}?after={}", mails.len()), "");
            let Some(events) = page["events"].as_array().filter(|events| !events.is_empty()) else { return mails };
            mails.extend(events.iter().map(|event| event["data"].clone()));
        }
    }

    #[track_caller]
    fn has_mailed(&self, key: &str, numbers: &[u64]) {
        until("the mails", || self.mails(key).len() >= numbers.len());
        assert_eq!(self.mails(key).iter().map(|mail| mail["n"].clone()).collect::<Vec<_>>(), numbers, "{key}");
    }

    /// The refusal is in `/health_check`, in the log and in the exit code, for a script and for a service in Rust.
    fn refuses(&self, flags: &str, words: [&str; 2]) {
        thread::scope(|scope| {
            for (log, service) in [("lua", "old/mails.lua --state memory"), ("rust", "bank:users")] {
                scope.spawn(move || {
                    let mut instance = self.start(log, &format!("{service} {flags}"));
                    for words in words {
                        instance.is(503, words);
                        self.logs(log, words);
                    }
                    until("its end", || ask(&instance.http, "GET", "/health_check", "").0 != 503);
                    assert_eq!(instance.running.wait(), Some(77));
                });
            }
        });
    }

    fn both_languages(&self) -> [Instance; 2] {
        ["old/mails.lua", "bank:users"].map(|service| {
            let instance = self.start("first", service);
            instance.is(200, "connected");
            instance
        })
    }
}

impl Instance {
    #[track_caller]
    fn is(&self, status: u16, words: &str) {
        until(words, || {
            let health = ask(&self.http, "GET", "/health_check", "");
            health.0 == status && health.1.to_string().contains(words)
        });
    }
}

/// `DACAPO_UPDATE_SECONDS` says how long both releases work side by side.
#[test]
fn a_rolling_update_under_load_and_kills_loses_and_doubles_nothing() {
    let seconds: u64 = std::env::var("DACAPO_UPDATE_SECONDS").map_or(3, |text| text.parse().expect("is a number"));
    let mut site = Site::new(Scratch::new("rolling-update"), "");
    let (mut sent, mut n) = (BTreeMap::<String, Vec<u64>>::new(), 0);
    let mut load = |site: &Site, types: &[&str]| {
        for event_type in types.iter().cycle().take(100) {
            n += 1;
            let key = format!("k{}", n % 23);
            site.publish(event_type, &key, n);
            sent.entry(key).or_default().push(n);
        }
    };
    let names = ["old-1", "old-2", "new-1", "new-2"];
    let mut instances = vec![site.instance(names[0]), site.instance(names[1])];
    load(&site, &["Ordered", "Reminded"]);
    instances.extend([site.instance(names[2]), site.instance(names[3])]);

    let (clock, all, mut kills) = (SystemClock::new(), ["Ordered", "Reminded", "Cancelled"], 0);
    while kills < 5 || clock.now().monotonic.0 < seconds * 1_000_000 {
        load(&site, &all);
        if let Some(instance) = instances.get_mut(kills % 5) {
            instance.running.kill();
            load(&site, &all);
            *instance = site.instance(names[kills % 5]);
        } else {
            site.bus.kill();
            site.bus = start(&site.scratch, "bus", &format!("serve --db bus.db --listen {}", site.address), "bus").0;
            site.wait_for_the_bus();
        }
        kills += 1;
    }
    let is_done = |site: &Site| {
        let service = &ask(&site.address, "GET", "/v1/services", "").1["services"][0];
        service["frontier"] == ask(&site.address, "GET", "/readyz", "").1["position"] && service["lanes_behind"] == 0
    };
    // Nothing publishes the old type any more, and the old release does the last of it.
    until("the last reminder", || is_done(&site));
    for old in &mut instances[..2] {
        load(&site, &["Ordered", "Cancelled"]);
        old.running.kill();
    }
    load(&site, &["Ordered", "Cancelled"]);
    until("nothing waits", || is_done(&site));

    let mut by = BTreeMap::<String, usize>::new();
    for (key, numbers) in &sent {
        site.has_mailed(key, numbers);
        for mail in site.mails(key) {
            *by.entry(format!("{} by {}", mail["of"], mail["release"]).replace('"', "")).or_default() += 1;
        }
    }
    println!("{n} events, {kills} kills in {seconds} s, {} of them of the bus: {by:?}", kills / 5);
    assert!(by.keys().eq(["Cancelled by new", "Ordered by new", "Ordered by old", "Reminded by old"]), "{by:?}");
}

#[test]
fn a_saved_script_takes_its_new_type_and_the_past_and_the_old_type_need_a_command() {
    let site = Site::new(Scratch::new("other-types"), "");
    let _instance = site.instance("old-1");
    site.publish("Cancelled", "a", 1);
    site.publish("Ordered", "a", 2);
    site.has_mailed("a", &[2]);
    assert!(site.command("types mails --give-up Reminded", 2).contains("old-1 is connected and takes it"));
    site.save("old", NEW);
    site.logs("old-1", "mails also takes Cancelled from now on");
    site.publish("Cancelled", "a", 3);
    site.has_mailed("a", &[2, 3]);
    for _ in 0..2 {
        site.command("types mails --from-beginning Cancelled --from-beginning Ordered", 0);
        site.has_mailed("a", &[2, 3, 1]);
    }

    site.publish("Reminded", "a", 4);
    site.publish("Ordered", "a", 5);
    site.logs("old-1", "no instance of mails takes Reminded");
    site.logs("bus", "no instance of mails takes Reminded");
    assert!(site.command("types mails", 0).contains("taken by no instance; waiting keys: 1"));
    assert!(site.command("why --service mails --key a", 0).contains("No connected instance of mails takes Reminded"));
    assert!(site.command("types mails --give-up Reminded", 0).contains("passes over 1 waiting event of 1 key"));
    site.has_mailed("a", &[2, 3, 1, 5]);
}

#[test]
fn a_parked_key_is_reported_and_goes_on_after_retry_or_skip() {
    let site = Site::new(Scratch::new("parked-keys"), "--set failures_max=2");
    site.save("old", &OLD.replace("  bus:send", "  assert(data.n > 2, 'too small')\n  bus:send"));
    let mut broken = site.instance("old-1");
    for (key, n) in [("a", 1), ("b", 2), ("b", 3)] {
        site.publish("Ordered", key, n);
    }
    site.logs("old-1", "a handler failed on event e-1 (Ordered, key a) in attempt 2");
    site.logs("old-1", "the key a of mails is parked at event e-1, after 2 failures");
    site.logs("bus", "the key b of mails is parked at event e-2");
    site.command("skip mails b", 0);
    site.has_mailed("b", &[3]);
    assert!(site.command("retry mails b", 2).contains("is not parked"));
    broken.running.end();
    let _fixed = site.instance("new-1");
    assert_eq!(site.command("retry mails --all", 0), "the key a of mails is delivered again\n");
    site.has_mailed("a", &[1]);
}

#[test]
fn a_type_that_was_given_up_is_a_refusal() {
    let site = Site::new(Scratch::new("refused-types"), "");
    drop(site.both_languages());
    for service in ["mails", "users"] {
        let path = format!("/v1/services/{service}/types");
        assert_eq!(ask(&site.address, "PUT", &path, r#"{"types":["Other"],"start":"now"}"#).0, 200);
    }
    site.refuses("", ["has given up types", "take them again: dacapo types"]);
}

#[test]
fn a_name_that_stays_taken_is_a_refusal() {
    let site = Site::new(Scratch::new("refused-name"), "");
    let _first = site.both_languages();
    site.refuses("", ["is already connected", "use another instance name"]);
}

#[test]
fn no_token_and_a_missing_right_are_refusals_and_a_service_may_only_add_types() {
    let scratch = Scratch::new("refused-tokens");
    for (name, right) in [("admin", "--administer"), ("mails", "--service=mails")] {
        let made = run(scratch.path(), &["token", "new", name, right, "--db", "bus.db", "--output", name]);
        assert_eq!(code(&made), 0, "{made:?}");
    }
    let site = Site::new(scratch, "--auth");
    site.refuses("", ["this bus requires a token", "DACAPO_TOKEN"]);
    site.refuses("--token-file admin", ["does not allow being an instance", "use a token with that right"]);
    for release in ["old", "new"] {
        site.start(release, &format!("{release}/mails.lua --token-file mails")).is(200, "connected");
    }
    assert!(site.command("types mails --token-file mails", 0).contains("Cancelled"));
    assert!(site.command("types mails --give-up Reminded --token-file mails", 2).contains("does not allow"));
    site.command("types mails --give-up Reminded --token-file admin", 0);
    assert!(site.command("pause mails --token-file mails", 2).contains("does not allow"));
    site.command("pause mails --token-file admin", 0);
    assert!(site.command("why --token-file admin", 0).contains("by admin"));
}

#[test]
fn another_protocol_is_a_refusal() {
    let site = Site::new(Scratch::new("refused-protocol"), "");
    let later_bus = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = later_bus.local_addr().expect("is bound");
    thread::spawn(move || {
        let body = json!({ "detail": "the bus supports none of the sub-protocols", "help": "offer dacapo.v2+json" })
            .to_string();
        let answer = format!("HTTP/1.1 400 Bad Request\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        for mut stream in later_bus.incoming().flatten() {
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            let _ = stream.write_all(answer.as_bytes());
        }
    });
    site.refuses(&format!("--bus ws://{address}"), ["none of the sub-protocols", "offer dacapo.v2+json"]);
}

#[test]
fn scripts_in_a_folder_named_former_are_updated_in_the_simulator() {
    let scratch = Scratch::new("simulated-update");
    let services = concat!(env!("CARGO_MANIFEST_DIR"), "/../sim/campaign/src/subject/built_in/rolling_update");
    let workload = format!("{services}/workload.lua");
    // The workload demands that both releases are at work.
    let output =
        run(scratch.path(), &["sim", "--strict", "--services", services, "--workload", &workload, "--seeds", "10"]);
    assert_eq!(code(&output), 0, "{}", stdout(&output));
}

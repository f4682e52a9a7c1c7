//! A script's state in a Redis server that loses data, hangs, or wants TLS and a password.

use std::{
    fs::{self, File},
    ops::RangeInclusive,
    process::{Child, Command, Stdio},
    thread,
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::support::{
    Running, Scratch, code, dacapo, free_port,
    process::{Bus, Service, bus, connected},
    stderr, stdout,
};

const GUESTS: &str = r#"
bus:register("guests")
local function came(_, _, _, guest) redis:set("guest-" .. guest.number, guest) end
bus:add_event_listener("Came", came)
bus:add_rebuild_handler("Came", came)
bus:add_route("/guests", "GET", function()
  return HTTP_OK, { count = #redis:keys("guest-*"), third = redis:get("guest-3"), note = redis:get("note") }
end)
"#;

const PREFIX: &str = "dacapo:guests:guests-1";
const NOT_WHOLE: &str = "has lost or changed a part of the state";

/// A bus, a Redis server, and the script.
struct Site {
    bus: Bus,
    redis: Option<Child>,
    port: u16,
    scratch: Scratch,
}

impl Site {
    /// Without a running server yet; none if none is installed.
    fn new(test: &str) -> Option<Self> {
        if Command::new("redis-server").arg("--version").output().is_err() {
            dacapo_testkit::skip("there is no redis-server here; install Debian's package redis-server");
            return None;
        }
        let scratch = Scratch::new(test);
        fs::write(scratch.path().join("guests.lua"), GUESTS).expect("writes");
        Some(Self { bus: bus(scratch.path()), redis: None, port: free_port(), scratch })
    }

    fn start_redis(&mut self, more: &str) {
        let arguments = format!("--bind 127.0.0.1 --port {} --unixsocket redis.sock {more}", self.port);
        let mut command = Command::new("redis-server");
        command.current_dir(self.scratch.path()).args(["--save", ""]).args(arguments.split_whitespace());
        self.redis = Some(command.stdout(Stdio::null()).spawn().expect("starts"));
        self.until("PING", "PONG");
    }

    fn kill_redis(&mut self) {
        if let Some(mut redis) = self.redis.take() {
            let _ = redis.kill();
            let _ = redis.wait();
        }
    }

    /// A command, in which `@` is the instance's prefix.
    fn ask(&self, command: &str) -> String {
        let mut client = Command::new("redis-cli");
        client.current_dir(self.scratch.path()).args(["-s", "redis.sock"]);
        stdout(&client.args(command.replace('@', PREFIX).split(' ')).output().expect("runs")).trim().to_owned()
    }

    #[track_caller]
    fn until(&self, command: &str, answer: &str) {
        for _ in 0..1_200 {
            if self.ask(command) == answer {
                return;
            }
            thread::park_timeout(Duration::from_millis(25));
        }
        panic!("{command} still says {:?}", self.ask(command));
    }

    fn url(&self) -> String {
        format!("redis://127.0.0.1:{}", self.port)
    }

    fn command(&self, state: &str) -> Command {
        let mut command = dacapo(self.scratch.path());
        command.args(["service", "guests.lua", "--bus", &self.bus.url, "--listen", "127.0.0.1:0", "--state", state]);
        command.env("RUST_LOG", "trace");
        command
    }

    fn start(&self, command: &mut Command) -> Service {
        connected(Running::of(command.stderr(File::create(self.scratch.path().join("log")).expect("writes"))))
    }

    fn service(&self) -> Service {
        self.start(&mut self.command(&self.url()))
    }

    /// All that a service says which does not start.
    fn refusal(&self, state: &str) -> String {
        let output = self.command(state).output().expect("runs");
        assert_ne!(code(&output), 0);
        stdout(&output) + &stderr(&output)
    }

    fn log(&self) -> String {
        fs::read_to_string(self.scratch.path().join("log")).expect("reads")
    }

    fn publish(&self, numbers: RangeInclusive<u32>) {
        let event =
            |n| json!({"id": format!("e-{n}"), "type": "Came", "key": "door", "source": "door", "data": {"number": n}});
        let batch = json!({"events": numbers.map(event).collect::<Vec<_>>()});
        let (status, answer) = self.bus.ask("POST", "/v1/events", &batch.to_string());
        assert_eq!(status / 100, 2, "{answer}");
    }

    /// Publishes, and waits until the server has all guests.
    #[track_caller]
    fn save(&self, numbers: RangeInclusive<u32>) {
        self.publish(numbers.clone());
        self.until("SCARD @:keys", &numbers.end().to_string());
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.kill_redis();
    }
}

/// Waits for the count, and ends the service; its last answer.
#[track_caller]
fn counts(mut service: Service, count: u32) -> Value {
    let answer = service.until("GET", "/guests", |_, answer| answer["count"] == count);
    assert_eq!(answer["third"], json!({"number": 3}));
    assert_eq!(service.running.end(), Some(0));
    answer
}

#[test]
fn a_server_that_lost_its_last_seconds_gets_the_whole_state_again() {
    let Some(mut site) = Site::new("redis-killed") else { return };
    site.start_redis("");
    let service = site.service();
    site.save(1..=10);
    site.ask("SAVE");
    site.save(11..=20);
    site.kill_redis();
    site.start_redis("");
    assert_eq!(site.ask("SCARD @:keys"), "10");
    site.save(21..=21);
    counts(service, 21);
    counts(site.service(), 21);
    assert!(!site.log().contains("rebuilt from"), "a whole state is used as it is: {}", site.log());
}

#[test]
fn a_server_that_is_restored_is_noticed_with_and_without_a_running_service() {
    let Some(mut site) = Site::new("redis-restored") else { return };
    site.start_redis("--enable-debug-command local");
    let service = site.service();
    site.save(1..=5);
    site.ask("SAVE");
    site.save(6..=9);
    // Connections stay open.
    assert_eq!(site.ask("DEBUG RELOAD NOSAVE"), "OK");
    site.save(10..=10);
    counts(service, 10);
    assert!(site.log().contains("does not hold what was saved last"), "{}", site.log());
    assert_eq!(site.ask("DEBUG RELOAD NOSAVE"), "OK");
    counts(site.service(), 10);
}

#[test]
fn a_state_is_folded_again_whichever_key_was_evicted_or_changed() {
    let Some(mut site) = Site::new("redis-evicted") else { return };
    site.start_redis("");
    site.publish(1..=4);
    let losses =
        ["DEL @:keys", "DEL @:gathered", "SET @:state:guest-3 {}", "SET @:state:guest-3 {", "DEL @:state:guest-3"];
    for (count, loss) in (5..).zip(losses) {
        let service = site.service();
        site.until("SCARD @:keys", &(count - 1).to_string());
        site.ask(loss);
        // Writing on top of the loss does not hide it.
        site.publish(count..=count);
        counts(service, count);
        counts(site.service(), count);
        assert!(site.log().contains(NOT_WHOLE), "{loss}: {}", site.log());
    }
    for loss in ["DEL @:versions", "DEL @:about", "CONFIG SET maxmemory-policy allkeys-random maxmemory 1"] {
        site.ask(loss);
        site.ask("CONFIG SET maxmemory 0");
        counts(site.service(), 9);
        assert_eq!(site.ask("HGET @:versions door"), "9", "{loss}");
    }
}

#[test]
fn a_state_of_the_released_version_opens_and_keeps_what_only_listeners_wrote() {
    let Some(mut site) = Site::new("redis-released") else { return };
    site.start_redis("");
    site.publish(1..=5);
    counts(site.service(), 5);
    // As that version leaves it, on a server that has lost something.
    site.ask("HDEL @:about seal checkpoint");
    site.ask("HSET @:live note 7");
    for loss in ["SREM @:keys guest-2", "DEL @:state:guest-4"] {
        site.ask(loss);
        assert_eq!(counts(site.service(), 5)["note"], 7, "{loss}");
    }
}

#[test]
fn a_server_that_hangs_keeps_a_service_neither_from_answering_nor_from_ending() {
    let Some(mut site) = Site::new("redis-hangs") else { return };
    site.start_redis("");
    let service = site.service();
    site.save(1..=5);
    let redis = Pid::from_child(site.redis.as_ref().expect("runs"));
    kill_process(redis, Signal::STOP).expect("is ours");
    site.publish(6..=50);
    counts(service, 50);
    assert!(site.log().contains("the next start rebuilds the missing part"), "{}", site.log());
    assert!(site.refusal(&site.url()).contains("did not answer within 2 seconds"));
    kill_process(redis, Signal::CONT).expect("is ours");
    counts(site.service(), 50);
}

#[test]
fn tls_is_spoken_to_a_server_whose_certificate_is_trusted() {
    let Some(mut site) = Site::new("redis-tls") else { return };
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("signs");
    fs::write(site.scratch.path().join("redis.pem"), made.cert.pem()).expect("writes");
    fs::write(site.scratch.path().join("redis.key"), made.signing_key.serialize_pem()).expect("writes");
    let files = "--tls-cert-file redis.pem --tls-key-file redis.key --tls-auth-clients no";
    site.start_redis(&format!("--port 0 --tls-port {} {files}", site.port));
    let url = site.url().replace("redis:", "rediss:");
    assert!(site.refusal(&url).contains("certificate"));
    let service = site.start(site.command(&url).args(["--tls-ca", "redis.pem"]));
    site.save(1..=5);
    counts(service, 5);
    counts(site.start(site.command(&url).env("SSL_CERT_FILE", "redis.pem")), 5);
}

#[test]
fn a_cluster_is_refused_by_name() {
    let Some(mut site) = Site::new("redis-cluster") else { return };
    site.start_redis(&format!("--cluster-enabled yes --cluster-port {}", free_port()));
    site.ask("ACL SETUSER app on >word ~* allcommands -info");
    let url = site.url();
    for url in [format!("{url}/2"), url.replace("://", "+cluster://"), url.replace("://", "://app:word@"), url] {
        let said = site.refusal(&url);
        assert!(said.contains("Redis Cluster and Sentinel are not supported"), "{said}");
    }
}

#[test]
fn a_password_is_in_no_output() {
    let Some(mut site) = Site::new("redis-password") else { return };
    site.start_redis("");
    site.ask("ACL SETUSER app on >sesame/1 ~* allcommands");
    let place = format!("127.0.0.1:{}", site.port);
    let right = format!("redis://app:sesame%2F1@{place}");
    let service = site.start(&mut site.command(&right));
    site.save(1..=5);
    let mut said = String::new();
    for wrong in ["redis://app:sesame", "redis://app:sesame/1", "redis://:a@sesame?sesame", "reds://:sesame"] {
        said += &site.refusal(&format!("{wrong}@{place}"));
    }
    site.kill_redis();
    // It repeats the arguments of a command that it does not know.
    site.start_redis("--rename-command AUTH LOGIN");
    said += &site.refusal(&right);
    site.publish(6..=6);
    counts(service, 6);
    assert!(site.log().contains("does not accept the user and the password"), "{}", site.log());
    said += &site.log();
    assert!(!said.contains("sesame"), "{said}");
}

#[test]
fn after_a_restart_a_forgetting_replaces_one_value_unless_the_marks_are_lost() {
    const NAMES: &str = r#"bus:register("guests") bus:personal("Named", { "name" })
        bus:add_rebuild_handler("Named", function(_, key, _, data) redis:set(key, data.name) end)
        bus:add_rebuild_handler("Copied", function(_, key) redis:set(key, redis:get("cy")) end)"#;
    let Some(mut site) = Site::new("redis-forgetting") else { return };
    fs::write(site.scratch.path().join("guests.lua"), NAMES).expect("writes");
    site.start_redis("");
    let mut service = site.service();
    site.bus.until("$personal", |declared| !declared.is_empty());
    site.bus.publish("Named", &["ann", "bob", "cy"], &json!({ "name": "Erika" }));
    site.bus.publish("Copied", &["copy"], &json!({}));
    site.until("GET @:state:copy", r#""Erika""#);
    for (loss, person, changed) in [("PING", "ann", "ann"), ("DEL @:linked", "cy", "copy")] {
        assert_eq!(service.running.end(), Some(0));
        site.ask(loss);
        service = site.service();
        site.ask("CONFIG RESETSTAT");
        assert_eq!(site.bus.ask("POST", "/v1/forgotten", &json!({ "persons": [person] }).to_string()).0, 200);
        site.until(&format!("GET @:state:{changed}"), r#""(forgotten)""#);
        assert_eq!(
            site.ask("INFO commandstats").contains("cmdstat_unlink"),
            loss != "PING",
            "whether all is written again"
        );
    }
}

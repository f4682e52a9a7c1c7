//! Clients of the old protocol on a real bus.

use std::{
    fs::{self, File},
    net::TcpStream,
    ops::Range,
    time::Duration,
};

use dacapo_core::{WallTime, calendar::rfc3339_millis};
use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::{self, HandshakeError, Message, WebSocket, client::IntoClientRequest as _};

use crate::support::{Running, Scratch, code, dacapo, run, stderr, stdout};

/// Pings in a row after which a message is given up: they keep a read from ever timing out.
const PINGS_MAX: usize = 30;

struct Bus {
    running: Running,
    url: String,
}

impl Bus {
    fn start(scratch: &Scratch, more: &str) -> Self {
        let mut command = dacapo(scratch.path());
        command.args(format!("serve --db bus.db --listen 127.0.0.1:0 {more}").split_whitespace());
        let log = File::create(scratch.path().join("log")).expect("writes");
        let mut running = Running::of(command.env("RUST_LOG", "trace").stderr(log));
        let url = running.line()["bus"].as_str().expect("says where").to_owned();
        Self { running, url }
    }

    /// A client, or the status of its refusal.
    fn open(&self, path: &str, headers: &[(&'static str, &str)]) -> Result<Client, u16> {
        let mut request = (self.url.replace("http", "ws") + path).into_client_request().expect("is a URL");
        for (name, value) in headers {
            request.headers_mut().insert(*name, value.parse().expect("is a header"));
        }
        let stream = TcpStream::connect(self.url.trim_start_matches("http://")).expect("connects");
        stream.set_read_timeout(Some(Duration::from_secs(30))).and(stream.set_nodelay(true)).expect("is a socket");
        match tungstenite::client(request, stream) {
            Ok((socket, _)) => Ok(Client(socket)),
            Err(HandshakeError::Failure(tungstenite::Error::Http(response))) => Err(response.status().as_u16()),
            Err(error) => panic!("{error}"),
        }
    }

    fn client(&self) -> Client {
        self.open("/", &[]).expect("is let in")
    }

    /// A client for which nothing was pending.
    fn member(&self, client_type: &str, types: &[&str]) -> Client {
        let mut client = self.client();
        assert_eq!(client.register(client_type, types), [Value::Null; 0]);
        client
    }
}

struct Client(WebSocket<TcpStream>);

impl Client {
    fn send(&mut self, message: &(impl ToString + ?Sized)) {
        self.0.send(Message::text(message.to_string())).expect("is sent");
    }

    /// The next message, or why the bus has closed.
    #[track_caller]
    fn read(&mut self) -> Result<String, String> {
        for _ in 0..PINGS_MAX {
            match self.0.read().expect("something comes") {
                Message::Text(text) => return Ok(text.to_string()),
                Message::Close(frame) => return Err(frame.expect("has a reason").reason.to_string()),
                _ => {}
            }
        }
        panic!("only pings come");
    }

    #[track_caller]
    fn any(&mut self) -> Value {
        serde_json::from_str(&self.read().expect("is open")).expect("is JSON")
    }

    #[track_caller]
    fn next(&mut self, message_type: &str) -> Value {
        let message = self.any();
        assert_eq!(message["message_type"], message_type, "{message}");
        message
    }

    fn ask_to_register(&mut self, client_type: &str, types: &[&str]) {
        self.send(&json!({"message_type": "register", "client_type": client_type, "event_types": types}));
    }

    /// What came before the registration.
    fn register(&mut self, client_type: &str, types: &[&str]) -> Vec<Value> {
        self.ask_to_register(client_type, types);
        let registration = json!({"message_type": "registration", "client_type": client_type, "event_types": types});
        std::iter::repeat_with(|| self.any()).take_while(|message| *message != registration).collect()
    }

    /// Whether each was a success.
    #[track_caller]
    fn publish(&mut self, events: &[Value]) -> Vec<bool> {
        self.send(&new(events));
        let receipt = self.next("receipt");
        let receipts = receipt["receipts"].as_array().expect("is a list");
        assert!(receipts.iter().all(|it| it["status"] == "success" || it["status"] == "inconsistent"), "{receipt}");
        receipts.iter().map(|it| it["status"] == "success").collect()
    }

    fn query(&mut self, types: &[&str], since: &str) -> Vec<Value> {
        self.send(&json!({"message_type": "query", "event_types": types, "since": since}));
        serde_json::from_value(self.next("rebuild")["events"].take()).expect("is a list")
    }

    fn ack(&mut self, key: &str, value: u64) {
        self.send(&json!({"message_type": "ack", "consistency": {"value": value, "key": key}}));
    }

    #[track_caller]
    fn gets(&mut self, key: &str, values: Range<u64>) {
        for value in values {
            assert_eq!(self.next("event")["consistency"], json!({"key": key, "value": value}));
        }
    }

    /// Returns when the bus has seen it go.
    fn leave(mut self) {
        self.0.close(None).expect("is open");
        while self.0.read().is_ok() {}
    }
}

fn event(event_type: &str, key: &str) -> Value {
    json!({"event_type": event_type, "correlation_id": 7, "consistency": {"key": key}, "data": {}})
}

fn with(mut event: Value, field: &str, value: Value) -> Value {
    event[field] = value;
    event
}

fn at(value: impl Into<Value>) -> Value {
    with(event("Paid", "k"), "consistency", json!({"key": "k", "value": value.into()}))
}

fn new(events: &[Value]) -> Value {
    json!({"message_type": "new", "events": events})
}

fn values(events: &[Value]) -> Vec<u64> {
    events.iter().map(|event| event["consistency"]["value"].as_u64().expect("is a number")).collect()
}

fn started(test: &str, more: &str) -> (Scratch, Bus) {
    let scratch = Scratch::new(test);
    let bus = Bus::start(&scratch, &format!("--old-clients {more}"));
    (scratch, bus)
}

#[test]
fn an_event_follows_its_receipt_and_is_as_it_was_sent() {
    let (_scratch, bus) = started("old-event", "");
    let mut client = bus.member("tills", &["Paid"]);
    let data = r#"{"z": 1, "a": [1.0, "\u00e9 \" b"]}"#;
    let sent = new(&[with(event("Paid", "k"), "correlation_id", u32::MAX.into())]).to_string().replace("{}", data);
    client.0.send(Message::binary(sent)).expect("is sent");
    let receipt = client.next("receipt");
    // Of {"z":1,"a":[1.0,"é \" b"]}.
    assert_eq!(
        receipt["receipts"],
        json!([{"checksum": "88bfff5c8d1f2962d1b77806d9928f85b10dc4b8", "status": "success"}])
    );
    let text = client.read().expect("is open");
    assert!(text.contains(data), "{text}");
    let got: Value = serde_json::from_str(&text).expect("is JSON");
    assert_eq!((&got["correlation_id"], &got["sender"]), (&json!(u32::MAX), &receipt["sender"]));
    assert!(got["session_id"].is_u64() && got["timestamp"].is_string(), "{got}");

    let second = got["timestamp_raw"].as_u64().expect("is a number");
    let since = |second: u64| rfc3339_millis(WallTime(second * 1_000_000));
    for since in ["*", "1970-01-01T00:00:00+01:00", &since(second - 1)] {
        assert_eq!(client.query(&["Paid"], since), [with(got.clone(), "message_type", "rebuild".into())]);
    }
    for (types, since) in [(&["Paid"][..], &*since(second)), (&["Other"], "*"), (&[], "*")] {
        assert!(client.query(types, since).is_empty(), "{types:?} {since}");
    }
    // The first is delivered while the others are still judged.
    let batch = [at(1), at(1), at("2"), at(4), at("*"), at(0), at(4)];
    assert_eq!(client.publish(&batch), [true, false, true, false, true, false, true]);
    client.gets("k", 1..5);
}

#[test]
fn a_wrong_message_drops_its_batch_and_leaves_the_connection_open() {
    let (_scratch, bus) = started("old-wrong", "");
    let mut client = bus.open("/any/path", &[]).expect("is let in");
    let large = with(at(1), "data", "x".repeat(1 << 20).into());
    let bad =
        [at(-1), event("$Parked", "k"), event("Paid", ""), with(at(1), "correlation_id", json!(1_u64 << 32)), large];
    let batches = bad.map(|bad| new(&[at(0), bad])).into_iter().chain([new(&vec![at("*"); 1_025])]);
    for wrong in batches.chain(vec![json!({"message_type": "dance"}); 20]) {
        client.send(&wrong);
        client.next("error");
    }
    assert_eq!(client.publish(&[at(0)]), [true]);
    assert_eq!(client.publish(&(1..64).map(|n| event(&format!("T{n}"), "k")).collect::<Vec<_>>()), [true; 63]);
    client.send(&new(&[event("OneTooMany", "k")]));
    client.next("error");
    // The head of a frame of 16 MiB.
    std::io::Write::write_all(client.0.get_mut(), &[0x81, 0xFF, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0]).expect("is sent");
    assert_eq!(client.read(), Err("a message has more than 4194304 bytes".to_owned()));
}

#[test]
fn a_key_stays_with_its_client_and_what_that_leaves_goes_to_another_in_order() {
    let (_scratch, bus) = started("old-redelivery", "");
    let (mut shop, mut first) = (bus.client(), bus.member("tills", &["Paid"]));
    shop.publish(&[at(0)]);
    first.gets("k", 0..1);
    let mut second = bus.member("tills", &["Paid"]);
    shop.publish(&[vec![at("*"); 39], vec![event("Paid", "other")]].concat());
    first.gets("k", 1..40);
    second.gets("other", 0..1);
    second.ack("other", 0);
    first.ack("k", 0);
    first.ack("k", 2);
    first.leave();
    second.gets("k", 1..2);
    second.gets("k", 3..40);
    (0..38).for_each(|value| second.ack("k", value));
    second.leave();
    shop.publish(&vec![at("*"); 2]);
    assert_eq!(values(&bus.client().register("tills", &["Paid"])), [38, 39, 40, 41]);
}

#[test]
fn what_is_pending_outlives_the_bus_also_for_clients_that_take_everything() {
    let (scratch, mut bus) = started("old-restart", "");
    let mut shop = bus.client();
    shop.publish(&[event("Earlier", "k")]);
    let mut all = bus.member("audit", &["*"]);
    let own = ["RequestAnswered", "ScriptCounted", "ScriptWrote", "CallRequested.orders"].map(|it| event(it, "own"));
    shop.publish(&[&own[..], &[event("A", "k"), event("B", "k")]].concat());
    all.gets("k", 1..3);
    assert_eq!(values(&all.query(&["*"], "*")), [0, 1, 2]);
    bus.running.kill();

    let mut bus = Bus::start(&scratch, "--old-clients");
    bus.client().publish(&[event("C", "k")]);
    let mut all = bus.client();
    assert_eq!(values(&all.register("audit", &["*"])), [1, 2, 3]);
    all.ack("k", 1);
    assert!(all.query(&[], "*").is_empty());
    assert_eq!(bus.running.end(), Some(0));
    assert_eq!(all.read(), Err("the bus is shutting down".to_owned()));

    let bus = Bus::start(&scratch, "--old-clients");
    assert_eq!(values(&bus.client().register("audit", &["A", "C"])), [3]);
}

#[test]
fn registering_again_replaces_the_types_and_the_client_type() {
    let (_scratch, bus) = started("old-again", "");
    let mut client = bus.client();
    let rounds = [("one", "A", 0..1), ("one", "B", 3..4), ("one", "*", 4..6), ("one", "A", 6..7), ("two", "B", 9..10)];
    for (client_type, event_type, expected) in rounds {
        assert!(client.register(client_type, &[event_type]).is_empty());
        client.publish(&[event("A", "k"), event("B", "k")]);
        client.gets("k", expected.clone());
        expected.for_each(|value| client.ack("k", value));
    }
    assert_eq!(values(&bus.client().register("one", &["A"])), [8]);
}

#[test]
fn a_script_goes_on_where_old_clients_stopped_and_its_bookkeeping_is_not_shown() {
    let (scratch, bus) = started("old-replaced", "");
    let (mut till, mut all) = (bus.member("tills", &["Paid"]), bus.member("audit", &["*"]));
    till.publish(&[at(0), with(at(1), "correlation_id", 8.into())]);
    till.gets("k", 0..2);
    till.ack("k", 0);
    till.leave();
    let script = r#"
        bus:register("tills")
        bus:add_event_listener("Paid", function() bus:send("Billed", "bills", true, nil, { n = redis:incr("n") }) end)"#;
    fs::write(scratch.path().join("tills.lua"), script).expect("writes");
    let _service = Running::start(scratch.path(), &["service", "tills.lua", "--bus", &bus.url]);
    all.gets("k", 0..2);
    let billed = all.next("event");
    assert_eq!((&billed["correlation_id"], &billed["data"]), (&json!(8), &json!({"n": 1})));
    assert_eq!((all.query(&["*"], "*").len(), all.query(&["ScriptCounted"], "*").len()), (3, 1));
}

#[test]
fn a_client_that_hangs_loses_its_events_to_another_however_many_there_are() {
    let limits = "--set heartbeat_deadline=3000 --set delivery_deadline=3000 --set service_pending_max=100";
    let (_scratch, bus) = started("old-hangs", limits);
    let mut hung = bus.member("tills", &["Paid"]);
    bus.client().publish(&vec![at("*"); 300]);
    hung.gets("k", 0..1);
    bus.member("tills", &["Paid"]).gets("k", 0..300);
}

#[test]
#[cfg(target_os = "linux")]
fn a_client_that_never_acknowledges_gets_everything_and_the_bus_does_not_grow() {
    let caches = "--store-cache-kib 64 --set recent_events_max=16 --set send_queue_bytes_max=1000000";
    let (_scratch, bus) = started("old-memory", caches);
    let kibibytes = || -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", bus.running.id())).expect("runs");
        let number = status.split_whitespace().skip_while(|word| *word != "RssAnon:").nth(1);
        number.and_then(|number| number.parse().ok()).expect("is told")
    };
    let (mut shop, mut client) = (bus.client(), bus.member("tills", &["Paid"]));
    let batch = vec![with(at("*"), "data", "x".repeat(16 << 10).into()); 40];
    let mut after = |rounds: Range<u64>| {
        for round in rounds {
            shop.publish(&batch);
            client.gets("k", round * 40..round * 40 + 40);
        }
        kibibytes()
    };
    let (early, late) = (after(0..10), after(10..60));
    assert!(late < early + (12 << 10), "31 MiB of events let the bus grow from {early} KiB to {late} KiB");
    // It is larger than any frame or queue.
    assert_eq!(values(&client.query(&["Paid"], "*")), (0..2_400).collect::<Vec<_>>());
}

#[test]
fn the_limits_of_the_bus_hold() {
    let limits = "--set services_max=1 --set instances_per_service_max=1 --set publishes_waiting_max=1";
    let (_scratch, bus) = started("old-limits", &format!("{limits} --set frames_per_second_max=20"));
    let _only = bus.member("tills", &[]);
    for (client_type, word) in [("tills", "instances_per_service_max"), ("other", "services_max"), ("$bus", "reserved")]
    {
        let mut client = bus.client();
        client.ask_to_register(client_type, &[]);
        assert!(client.next("error").to_string().contains(word), "{word}");
        assert!(client.read().is_err());
    }
    let mut clients = [bus.client(), bus.client(), bus.client()];
    for _ in 0..80 {
        for client in &mut clients {
            client.send(&new(&[at("*")]));
        }
    }
    for client in &mut clients {
        assert!((0..80).all(|_| client.next("receipt")["receipts"][0]["status"] == "success"));
    }
    let events = clients[0].query(&["Paid"], "*");
    assert_eq!(events.len(), 240);
    assert!(events[239]["timestamp_raw"].as_u64() > events[0]["timestamp_raw"].as_u64(), "they were read slowly");
}

#[test]
fn rights_are_those_of_a_token_in_the_url_or_of_the_address_and_no_log_has_the_token() {
    let scratch = Scratch::new("old-rights");
    let dacapo = |line: &str| run(scratch.path(), &line.split(' ').collect::<Vec<_>>());
    let token = |name: &str, rights: &str| {
        assert_eq!(code(&dacapo(&format!("token new {name} {rights} --db bus.db --output {name}.token"))), 0);
        fs::read_to_string(scratch.path().join(format!("{name}.token"))).expect("reads").trim().to_owned()
    };
    token("ops", "--administer");
    let (shop, tills) = (token("shop", "--publish Paid@k"), token("tills", "--service tills"));

    let mut bus = Bus::start(&scratch, "--auth --old-clients --old-client-address 10.0.0.0/8=ops");
    for path in ["/", &format!("/?token={shop}0"), &format!("/v1/cloudevents?token={tills}")] {
        assert_eq!(bus.open(path, &[]).err(), Some(401));
    }
    let mut till = bus.open(&format!("/{tills}"), &[]).expect("is let in");
    till.register("tills", &["Paid"]);
    let mut seller = bus.open(&format!("/?token={shop}"), &[]).expect("is let in");
    seller.send(&new(&[at(0), event("Paid", "other")]));
    seller.send(&json!({"message_type": "query", "event_types": ["Paid"], "since": "*"}));
    assert!(seller.next("error").to_string().contains("does not allow publishing Paid on other"));
    assert!(seller.next("error").to_string().contains("does not allow reading"));
    assert_eq!(seller.publish(&[at(0)]), [true]);
    till.gets("k", 0..1);
    assert_eq!(code(&dacapo(&format!("token revoke tills --token-file ops.token --bus {}", bus.url))), 0);
    seller.publish(&[at(1)]);
    assert!(till.read().is_err_and(|reason| reason.contains("revoked")));
    seller.ask_to_register("tills", &["Paid"]);
    assert!(seller.next("error").to_string().contains("does not allow being an instance of tills"));
    assert_eq!(bus.running.end(), Some(0));
    let mistaken = dacapo(&format!("serve --db bus.db --auth --old-clients --old-client-address 127.0.0.1={shop}"));
    let said = fs::read_to_string(scratch.path().join("log")).expect("reads") + &stderr(&mistaken) + &stdout(&mistaken);
    assert!(said.contains("an old client is refused") && said.contains("not its secret"), "{said}");
    assert!(!said.contains(&shop[7..]) && !said.contains(&tills[7..]), "{said}");

    let addresses = "--old-client-address 127.0.0.1=shop --old-client-address 127.0.0.0/8=ops";
    let bus = Bus::start(&scratch, &format!("--auth --old-clients {addresses}"));
    assert_eq!(bus.client().publish(&[at(2)]), [true]);
    assert_eq!(bus.open("/", &[("origin", "https://page.example")]).err(), Some(403));
    assert_eq!(bus.open("/", &[("origin", "http://page.example"), ("host", "page.example")]).err(), Some(421));
    assert!(bus.open("/", &[("origin", "bus:8081"), ("host", "bus:8081")]).is_ok());
    drop(bus);
    let bus = Bus::start(&scratch, "--auth --old-clients --old-client-address 127.0.0.1=tills");
    assert_eq!(bus.open("/", &[]).err(), Some(401), "the token was revoked");
    drop(bus);
    assert_eq!(Bus::start(&scratch, "").open("/", &[]).err(), Some(404), "without the flag");
}

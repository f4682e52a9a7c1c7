//! Calls of a script to another system: for real, and simulated.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::{TcpListener, TcpStream},
    sync::mpsc::{Receiver, channel},
    thread,
    time::Duration,
};

use serde_json::json;

use crate::support::{
    Scratch, code, prints,
    process::{bus, service},
    run, stderr, stdout,
};

const SCRIPT: &str = include_str!("calls/services/welcome.lua");
const WORKLOAD: &str = include_str!("calls/workload.lua");

/// The other system. The test answers for it.
struct Mail(Receiver<TcpStream>);

impl Mail {
    /// With the value of `--outside`.
    fn open() -> (Self, String) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let flag = format!("mail=http://{}/v2/", listener.local_addr().expect("is bound"));
        let (called, calls) = channel();
        thread::spawn(move || listener.incoming().flatten().try_for_each(|stream| called.send(stream)));
        (Self(calls), flag)
    }

    fn request(&self) -> (String, TcpStream) {
        let mut stream = self.0.recv_timeout(Duration::from_secs(60)).expect("it is called");
        let (mut request, mut byte) = (String::new(), [0]);
        while !request.ends_with('}') {
            stream.read_exact(&mut byte).expect("the request is whole");
            request.push(byte[0].into());
        }
        (request, stream)
    }

    fn answer(&self, status: u16, headers: &str, body: &str) -> String {
        let (request, mut stream) = self.request();
        let head = format!("HTTP/1.1 {status} So\r\n{headers}content-length: {}\r\nconnection: close", body.len());
        write!(stream, "{head}\r\n\r\n{body}").expect("is heard");
        request
    }
}

#[test]
fn a_call_outlives_errors_and_its_process_and_is_answered_once() {
    let scratch = Scratch::new("lua-calls");
    let directory = scratch.path();
    fs::write(directory.join("welcome.lua"), SCRIPT).expect("can be written");
    fs::write(directory.join("headers"), "\u{feff}# mail\r\nAuthorization: Bearer sesame\r\n").expect("can be written");
    let (bus, (mail, address)) = (bus(directory), Mail::open());
    let refused = run(directory, &["service", "welcome.lua", "--bus", &bus.url]);
    assert!(code(&refused) == 2 && stderr(&refused).contains("--outside mail=URL"), "{refused:?}");

    let flags = ["--outside", &address, "--outside-headers", "mail=headers"];
    let mut first = service(directory, &bus, "welcome.lua", &flags);
    assert_eq!(first.ask("POST", "/guests/ada", "").0, 202);
    let asked = mail.answer(500, "", "");
    for part in ["POST /v2/letters HTTP/1.1", "authorization: Bearer sesame", "idempotency-key: ", r#"{"to":"ada"}"#] {
        assert!(asked.contains(part), "{part}: {asked}");
    }
    assert_eq!(mail.request().0, asked, "the connection breaks");
    let _unanswered = mail.request();
    first.running.kill();
    let mut second = service(directory, &bus, "welcome.lua", &flags);
    assert_eq!(mail.answer(201, "", r#"{"letter":7}"#), asked);
    let events = bus.until("ada", |events| events.len() >= 3);
    let types: Vec<_> = events.iter().map(|event| &event["type"]).collect();
    assert_eq!(types, ["CallRequested.welcome.mail", "MailAnswered", "Welcomed"]);
    assert_eq!(
        (&events[2]["data"], &events[2]["correlation"]),
        (&json!({"receipt": r#"{"letter":7}"#}), &events[0]["correlation"])
    );
    assert!(!json!(events).to_string().contains("sesame"));

    let large = "x".repeat(200_000);
    for (guest, status, headers, body, reported, error) in [
        ("bob", 404, "", "", json!(404), ""),
        ("cleo", 503, "retry-after: 9999\r\n", "", json!(null), "last: status 503"),
        ("dan", 200, "", &large, json!(200), "the body has 200000 bytes"),
        ("fay", 201, "content-length: 9\r\n", "twice", json!(201), "the head of the answer cannot be read"),
        ("gus", 201, "transfer-encoding: chunked\r\n", "9\r\ncut", json!(201), "the body broke off"),
        ("hal", 402, "x-folded: a\r\n b\r\nodd name : c\r\n", "", json!(402), "null"),
    ] {
        assert_eq!(second.ask("POST", &format!("/guests/{guest}"), "").0, 202);
        // A body that breaks off is asked for again.
        for _ in 0..if guest == "gus" { 3 } else { 1 } {
            mail.answer(status, headers, body);
        }
        let outcome = &bus.until(guest, |events| events.len() >= 2)[1]["data"];
        assert!(outcome["status"] == reported && outcome["error"].to_string().contains(error), "{outcome}");
    }
    assert_eq!(second.ask("POST", "/guests/eve", "").0, 202);
    let _unanswered = mail.request();
    assert_eq!(second.running.end(), Some(0), "an open attempt keeps it only until its timeout");
}

#[test]
fn a_workload_stands_in_for_the_other_system_and_objects() {
    let scratch = Scratch::new("lua-calls-simulated");
    let directory = scratch.path();
    fs::write(directory.join("welcome.lua"), SCRIPT).expect("can be written");
    let simulate = |workload: &str| {
        fs::write(directory.join("workload.lua"), workload).expect("can be written");
        run(
            directory,
            &[
                "sim",
                "--strict",
                "--services",
                ".",
                "--workload",
                "workload.lua",
                "--seeds",
                "10",
                "--engine",
                "event",
                "--no-shrink",
            ],
        )
    };
    let passed = simulate(WORKLOAD);
    assert_eq!(code(&passed), 0, "{passed:?}");
    // A system that ignores idempotency keys.
    let failed = simulate(&WORKLOAD.replace(" or sent[to] == request.idempotency_key", ""));
    assert!(code(&failed) == 1 && stdout(&failed).contains("gets a second letter"), "{failed:?}");
}

#[test]
fn a_simulation_warns_of_calls_that_only_their_order_distinguishes() {
    let scratch = Scratch::new("lua-calls-alike");
    let workload = WORKLOAD.replace("sent[to] == nil", "true");
    fs::write(scratch.join("workload.lua"), workload).expect("can be written");
    for (fields, is_warned_of) in
        [("path = '/letters'", true), ("path = '/cards'", false), ("path = '/letters', idempotency_key = 'own'", false)]
    {
        let second =
            format!("bus:call('mail', args.name, {{ {fields}, json = {{ to = 'bob' }}, answer = 'Other' }}) return");
        fs::write(scratch.join("welcome.lua"), SCRIPT.replace("return", &second)).expect("can be written");
        let line = "sim --services . --workload workload.lua --seeds 1 --engine event --profile calm --no-shrink";
        let output = run(scratch.path(), &line.split(' ').collect::<Vec<_>>());
        assert_eq!((code(&output), stdout(&output).contains("calls of welcome.mail")), (0, is_warned_of), "{output:?}");
    }
}

#[test]
fn a_default_key_is_no_difference_in_a_rehearsal() {
    let scratch = Scratch::new("lua-calls-rehearsed");
    let directory = scratch.path();
    let (bus, (_mail, address)) = (bus(directory), Mail::open());
    for (guest, declaration) in [("ada", ""), ("bob", "bus:personal('Named', { 'name' })")] {
        fs::write(directory.join("welcome.lua"), [SCRIPT, declaration].concat()).expect("can be written");
        let mut instance = service(directory, &bus, "welcome.lua", &["--outside", &address]);
        assert_eq!(instance.ask("POST", &format!("/guests/{guest}"), "").0, 202);
        instance.running.kill();
        let request = &bus.events(guest)[0]["data"]["call"]["request"];
        assert_eq!(request["idempotency_key"].is_null(), declaration.is_empty(), "{request}");
    }
    prints(0, directory, "rehearse welcome.lua --db bus.db");
}

#[test]
fn a_mock_gets_the_key_in_the_named_header_and_its_named_headers_are_kept() {
    const MOCK: &str = r#"
bus:outside("mail", function(request)
  assert(request.headers["request-id"] == request.idempotency_key, "the key is in another header")
  return HTTP_ACCEPTED, "", { ["X-Message-Id"] = "m-7", ["Set-Cookie"] = "secret" }
end)
bus:invariant("kept", function(event)
  return event.type ~= "MailAnswered" or event.data.status ~= 202 or json.encode(event.data.headers) == '{"x-message-id":"m-7"}'
end)
bus:sometimes("welcomed", function(event) return event.type == "Welcomed" end)"#;
    let scratch = Scratch::new("lua-calls-headers");
    let (requests, _) = WORKLOAD.split_once("local sent").expect("has a mock");
    fs::write(scratch.join("workload.lua"), [requests, MOCK].concat()).expect("can be written");
    for (options, exit, words) in [
        ("key_header = 'Request-Id', response_headers = { 'X-Message-Id' }", 0, "passed"),
        ("response_headers = { 'X-Message-Id' }", 1, "the key is in another header"),
        ("key_header = 'Request-Id', response_headers = {}", 1, "VIOLATED kept"),
        ("key_header = 'Host'", 2, "cannot carry its idempotency key"),
    ] {
        let script = SCRIPT.replace("key_lifetime", &format!("{options}, key_lifetime"));
        fs::write(scratch.join("welcome.lua"), script).expect("can be written");
        let line = "sim --strict --services . --workload workload.lua --seeds 4 --engine event --no-shrink";
        let output = run(scratch.path(), &line.split(' ').collect::<Vec<_>>());
        assert!(code(&output) == exit && (stdout(&output) + &stderr(&output)).contains(words), "{options}: {output:?}");
    }
}

//! What a machine allows, and what a person allows: a bus works within it, or says at the start that it cannot.

use std::{
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::TcpStream,
    process::{Command, Stdio},
    time::Duration,
};

use crate::support::{Scratch, code, run, stderr};

/// A connection that asks again and again.
struct Asking(BufReader<TcpStream>);

impl Asking {
    fn connect(authority: &str) -> Self {
        let stream = TcpStream::connect(authority).expect("connects");
        stream.set_read_timeout(Some(Duration::from_secs(20))).expect("is set");
        Self(BufReader::new(stream))
    }

    /// Status and body.
    fn ask(&mut self, method: &str, path: &str, body: &str) -> (u16, String) {
        let length = body.len();
        let request = format!("{method} {path} HTTP/1.1\r\nhost: localhost\r\ncontent-length: {length}\r\n\r\n{body}");
        self.0.get_mut().write_all(request.as_bytes()).expect("is sent");
        let (mut status, mut length) = (0, 0);
        loop {
            let mut line = String::new();
            self.0.read_line(&mut line).expect("is answered");
            let line = line.trim().to_lowercase();
            if let Some(rest) = line.strip_prefix("http/1.1 ") {
                status = rest[..3].parse().expect("is a status");
            } else if let Some(rest) = line.strip_prefix("content-length: ") {
                length = rest.parse().expect("is a number");
            } else if line.is_empty() {
                break;
            }
        }
        let mut body = vec![0; length];
        self.0.read_exact(&mut body).expect("has a body");
        (status, String::from_utf8(body).expect("is text"))
    }
}

#[test]
fn more_connections_than_files_leave_the_store_what_it_needs() {
    let scratch = Scratch::new("descriptors");
    let mut bus = Command::new("sh")
        .args(["-c", "ulimit -n 256 && exec \"$0\" \"$@\"", env!("CARGO_BIN_EXE_dacapo")])
        .args(["serve", "--json", "--db", "bus.db", "--listen", "127.0.0.1:0"])
        .current_dir(scratch.path())
        .stdout(Stdio::piped())
        .spawn()
        .expect("starts");
    let mut line = String::new();
    BufReader::new(bus.stdout.take().expect("is piped")).read_line(&mut line).expect("can be read");
    let object: serde_json::Value = serde_json::from_str(&line).expect("is JSON");
    let authority = object["bus"].as_str().expect("says where").trim_start_matches("http://").to_owned();
    let mut publisher = Asking::connect(&authority);
    while publisher.ask("GET", "/readyz", "").0 != 200 {}
    let idle: Vec<TcpStream> =
        (0..300).map(|_| TcpStream::connect(&authority).expect("is taken by the system")).collect();
    let payload = "x".repeat(3_000);
    for batch in 0..40 {
        let event = |n: usize| serde_json::json!({"id": format!("{batch}-{n}"), "type": "T", "key": format!("k{n}"), "source": "s", "data": payload});
        let events: Vec<_> = (0..20).map(event).collect();
        let (status, answer) = publisher.ask("POST", "/v1/events", &serde_json::json!(events).to_string());
        assert_eq!(status, 200, "batch {batch}: {answer}");
    }
    let (status, answer) = Asking::connect(&authority).ask("GET", "/healthz", "");
    assert!(status == 503 && answer.contains("connections are open, which is the limit"), "{status}: {answer}");
    let (_, metrics) = publisher.ask("GET", "/metrics", "");
    assert!(metrics.contains("dacapo_restarts_total 0\n"), "{metrics}");
    drop(idle);
    bus.kill().expect("runs");
    bus.wait().expect("ends");
}

#[test]
fn a_limit_with_which_nothing_would_be_delivered_keeps_a_bus_from_starting_and_doctor_says_so() {
    let scratch = Scratch::new("ranges");
    for (setting, sentence) in [
        ("lane_open_max=0", "limits.lane_open_max = 0 is too small; the smallest that works is 1"),
        ("delivery_deadline=9223372036854775807", "the largest that works is 3153600000000 ms"),
    ] {
        for verb in [&["serve", "--db", "bus.db"][..], &["doctor"]] {
            let refused = run(scratch.path(), &[verb, &["--set", setting]].concat());
            assert_eq!(code(&refused), 2, "{refused:?}");
            assert!(stderr(&refused).contains(sentence), "{refused:?}");
        }
    }
}

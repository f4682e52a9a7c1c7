//! Packets, dumps and lines in the order in which a supervisor tells them.

use dacapo_core::digest::digest_of;
use dacapo_harness::runs::judging::ledger::State;
use serde_json::json;

use super::*;
use crate::tables::copying::DatabaseName;

const OK: &str = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";

/// Each port has one connection, and is served by the thread of that number.
#[derive(Default)]
struct Suite {
    servers: OwnServers,
    cases: Cases,
}

fn thread(number: u16) -> Actor {
    Actor { process: 1, thread: number.into() }
}

impl Suite {
    fn send(&mut self, port: u16, way: usize, text: &str) -> &mut Self {
        let known = self.servers.ports.get(&port).copied();
        let connection = known.unwrap_or_else(|| self.servers.listen(thread(port), port)) as u64;
        let packet = Packet { connection, hosts: [0, 0], ports: [0, port.into()], way, bytes: text.into() };
        self.servers.take(0, &packet, &mut self.cases);
        self
    }

    fn ask(&mut self, port: u16, path: &str) -> &mut Self {
        self.send(port, 0, &format!("POST {path} HTTP/1.1\r\n\r\n"))
    }

    fn answer(&mut self, port: u16) -> &mut Self {
        self.send(port, 1, OK)
    }

    /// A table is `SCHEMA.NAME=VALUE`.
    fn dump(&mut self, user: Actor, database: &str, tables: &[&str]) -> &mut Self {
        let table = |text: &&str| {
            let parts: Vec<&str> = text.split(['.', '=']).collect();
            let table = json!({"kind": "sqlite", "database": database, "schema": parts[0], "table": parts[1],
                               "columns": ["value"], "rows": [[parts[2]]]});
            serde_json::from_value(table).expect("is a table")
        };
        self.cases.take_dump(tables.iter().map(table).collect());
        let name = DatabaseName { kind: "sqlite".to_owned(), service: String::new(), name: database.to_owned() };
        self.cases.databases.take_use(&name, [user].into());
        self
    }

    fn jar(&mut self, port: u16, value: &str) -> &mut Self {
        self.dump(thread(port), &format!("case{port}"), &[&format!(".jar={value}")])
    }

    /// The exchanges, and a line for each note and for all that is left out.
    fn finish(mut self) -> (Vec<Exchange>, Vec<String>) {
        let omitted = self.servers.finish(&mut self.cases);
        let (exchanges, mut lines) = self.cases.finish();
        for claim in omitted.claims() {
            let State::LeftOut(reason) = claim.otherwise else { unreachable!("it is omitted") };
            lines.push(format!("{:?}: {}", reason.weight, claim.name));
        }
        (exchanges, lines)
    }
}

/// The path of each request, and the values of its fixture.
fn fixtures(exchanges: &[Exchange]) -> Vec<String> {
    let line = |it: &Exchange| {
        let values = it.context.fixture.iter().flatten().filter_map(|table| table.rows[0][0].as_str());
        values.fold(it.request.target.clone(), |line, value| format!("{line} {value}"))
    };
    exchanges.iter().map(line).collect()
}

#[test]
fn a_new_listener_or_a_change_of_rows_begins_a_test_case() {
    let mut suite = Suite::default();
    suite.jar(1, "5").ask(1, "/a").jar(1, "6").answer(1).ask(1, "/b").answer(1);
    suite.jar(1, "9").ask(1, "/c").answer(1);
    suite.servers.listen(thread(1), 1);
    suite.ask(1, "/a").answer(1);
    let (all, rest) = suite.finish();
    assert_eq!(fixtures(&all), ["/a 5", "/b", "/c 9", "/a 9"]);
    assert!(all[0].context.written().contains("jar") && all[1].context.written().is_empty());
    assert!(rest.is_empty() && all.iter().all(|it| it.context.unproven.is_none()));
}

#[test]
fn a_nested_request_goes_to_a_mock_and_the_service_decides_on_that_of_a_job() {
    let mut suite = Suite::default();
    suite.jar(1, "5").ask(1, "/a").jar(1, "6").ask(2, "/mail").answer(2).answer(1);
    suite.ask(3, "/mail").answer(3).ask(4, "/other").answer(4);
    let (all, rest) = suite.finish();
    let called: Vec<_> = all.iter().map(|it| it.context.unproven.map(|server| server.is_called)).collect();
    assert_eq!(called, [None, Some(true), Some(false)]);
    assert_eq!(rest, ["Harmless: POST /mail"]);
    assert_eq!(all[0].context.client.as_ref().expect("is set").mocks, ["POST /mail of a server that the test runs"]);
}

#[test]
fn without_sql_a_case_that_runs_during_the_request_of_another_is_left_to_the_service() {
    let mut suite = Suite::default();
    suite.ask(1, "/slow").ask(2, "/fast").answer(2).answer(1);
    let (all, rest) = suite.finish();
    assert_eq!(fixtures(&all), ["/fast", "/slow"]);
    assert!(rest.is_empty() && all.iter().all(|it| it.context.unproven.is_some()), "{rest:?}");
}

#[test]
fn an_endless_stream_makes_no_mock_and_is_counted_as_tls_and_http2_are() {
    let mut suite = Suite::default();
    suite.ask(1, "/events").send(1, 1, "HTTP/1.1 200 OK\r\n\r\ndata").ask(2, "/a").answer(2);
    suite.send(3, 0, "\x16\x03\x01").send(4, 0, "PRI * HTTP/2.0\r\n\r\n");
    let (all, rest) = suite.finish();
    assert_eq!(fixtures(&all), ["/a"]);
    assert_eq!(rest.iter().filter(|line| line.starts_with("Gap: ")).count(), 3, "{rest:?}");
}

#[test]
fn a_request_that_a_hook_tells_before_its_body_is_whole_is_not_recorded_again() {
    let mut suite = Suite::default();
    suite.send(1, 0, "POST /api/jars?a=1 HTTP/1.1\r\ncontent-length: 2\r\n\r\n{");
    suite.servers.hand_over("POST", "/jars?a=1");
    suite.send(1, 0, "}").answer(1).ask(1, "/next").answer(1);
    let (all, rest) = suite.finish();
    assert_eq!((fixtures(&all), rest), (vec!["/next".to_owned()], Vec::new()));
}

#[test]
fn the_books_of_a_runner_and_the_file_of_a_tool_are_in_no_fixture() {
    let mut suite = Suite::default();
    suite.dump(thread(1), "case", &[".jar=own", ".migrations=1"]).dump(
        thread(1),
        "blog",
        &[".migrations=2", ".posts=3"],
    );
    suite.dump(thread(1), "shop", &[".jar=other", "runner.databases=case"]);
    suite.dump(Actor { process: 2, thread: 2 }, "cache", &[".crates=many"]);
    suite.ask(1, "/a").dump(thread(1), "case", &[]).answer(1);
    assert_eq!(fixtures(&suite.finish().0), ["/a 2 3 own 1"]);
}

#[test]
fn a_value_of_the_request_finds_its_database_and_without_any_evidence_a_note_says_so() {
    let record = |path: &str| {
        let mut suite = Suite::default();
        suite.jar(8, "first-token").jar(9, "other-token").ask(1, path);
        suite.dump(thread(8), "case8", &[]).dump(thread(9), "case9", &[]).answer(1);
        let (all, notes) = suite.finish();
        (fixtures(&all).remove(0), notes.len())
    };
    assert_eq!(record("/first-token"), ("/first-token first-token".to_owned(), 0));
    assert_eq!(record("/a").1, 1);
}

#[test]
fn a_mock_does_not_take_the_database_that_another_case_uses_meanwhile() {
    let mut suite = Suite::default();
    suite.jar(1, "one").jar(2, "two").ask(1, "/a").ask(2, "/b").jar(1, "more");
    suite.ask(3, "/mail").jar(2, "less").answer(3).answer(2).answer(1);
    assert_eq!(fixtures(&suite.finish().0)[1..], ["/b two", "/a one"]);
}

#[test]
fn cases_get_their_own_rows_however_they_interleave() {
    for seed in 0..200 {
        let (mut suite, mut steps) = (Suite::default(), [0; 3]);
        for turn in 0..200 {
            let port = (digest_of(seed, &turn) % 3) as u16;
            steps[usize::from(port)] += 1;
            match steps[usize::from(port)] {
                step @ (1 | 3 | 6) => suite.jar(port, &format!("{port}-{step}")),
                step @ (2 | 5) => suite.ask(port, &format!("/{port}/{step}")),
                4 | 7 => suite.answer(port),
                _ => continue,
            };
        }
        let (all, rest) = suite.finish();
        let mut fixtures = fixtures(&all);
        fixtures.sort();
        assert_eq!(fixtures, ["/0/2 0-1", "/0/5", "/1/2 1-1", "/1/5", "/2/2 2-1", "/2/5"], "seed {seed}");
        assert!(rest.is_empty(), "seed {seed}: {rest:?}");
    }
}

#[test]
fn only_a_read_at_the_address_of_an_own_server_is_early() {
    let mut servers = OwnServers::default();
    servers.listen(thread(1), 8080);
    let is_early = |method: &str, host: &str| {
        let text = format!("{method} /health HTTP/1.1\r\nHost: {host}\r\n\r\n");
        servers.is_early_read(&Parser::new(BODY_BYTES_MAX).feed(0, text.as_bytes())[0])
    };
    assert!(is_early("GET", "127.0.0.1:8080"));
    assert!(!is_early("POST", "127.0.0.1:8080"));
    assert!(!is_early("GET", "api:8080"));
    assert!(!is_early("GET", "localhost:9000"));
}

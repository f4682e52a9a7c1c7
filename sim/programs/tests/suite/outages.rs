//! Long outages, half-open connections, and faults that wait for a message.

#![expect(clippy::disallowed_methods, reason = "these programs sleep as others do: in simulated time")]

use std::{
    io::{self, Read, Write},
    net::{TcpListener, TcpStream},
    process::exit,
    thread,
    time::Duration,
};

use dacapo_core::{NodeName, trace::What};
use dacapo_harness::{
    Fault, Harm, Outcome, Profile, RunOptions, Runner, Trigger, plans::fault::points::Message, runs::recorder::Keep,
};
use dacapo_programs::{ProgramRunner, ProgramScenario, prelude::*};

const SECOND_US: u64 = 1_000_000;

fn say(text: &str) {
    writeln!(io::stdout(), "{text}").expect("output is taken");
}

/// Sends each byte back, and says how a connection has ended.
fn echo() {
    for stream in TcpListener::bind("0.0.0.0:7").expect("the port is free").incoming() {
        let (mut stream, mut byte) = (stream.expect("somebody calls"), [0]);
        thread::spawn(move || {
            while stream.read_exact(&mut byte).inspect_err(|error| say(&format!("{:?}", error.kind()))).is_ok() {
                say(&format!("got {}", byte[0]));
                let _ = stream.write_all(&byte);
            }
        });
    }
}

/// Asks once a second on one connection, until that fails.
fn caller() {
    let mut stream = TcpStream::connect("echo:7").expect("it listens");
    for n in 0..6 {
        match stream.write_all(&[n]).and_then(|()| stream.read_exact(&mut [0])) {
            Ok(()) => say(&format!("answer {n}")),
            Err(error) => return say(&format!("{:?}", error.kind())),
        }
        thread::sleep(Duration::from_secs(1));
    }
}

/// Runs programs beside `echo` with one fault, for three seconds more than that lasts.
fn run(other: Program, trigger: Trigger, seconds: u64, what: Harm) -> Outcome {
    let programs = [program("echo", 1, echo), other];
    let scenario = ProgramScenario::of("outages", &programs, &[], None);
    let mut plan = dacapo_programs::draw(&scenario, 1, &Profile::calm()).expect("is drawn");
    plan.settings.duration_us = (seconds + 3).max(10) * SECOND_US;
    plan.faults.push(Fault { id: 1, family: Family::Reset, trigger, duration_us: seconds * SECOND_US, what });
    let runner = ProgramRunner::start(scenario, &programs, Duration::from_secs(1)).expect("it starts");
    runner.run(&plan, &RunOptions { keep: Keep::All, ..RunOptions::default() }).expect("it runs")
}

/// The lines of a host, each with its whole second.
fn said<'a>(outcome: &'a Outcome, host: &str) -> Vec<(u64, &'a str)> {
    let own = outcome.records.iter().filter(|record| record.node.as_str() == host);
    own.filter_map(|it| if let What::Said { text } = &it.what { Some((it.at.0 / SECOND_US, &**text)) } else { None })
        .collect()
}

fn link() -> (NodeName, NodeName) {
    (NodeName::of("caller-0"), NodeName::of("echo-0"))
}

#[test]
fn a_half_open_connection_swallows_what_is_sent_while_its_fault_lasts_and_is_reset_afterwards() {
    let ((unaware, other), at) = (link(), Trigger::At { us: 1_500_000 });
    let outcome = run(program("caller", 1, caller).client(), at, 5, Harm::HalfOpen { unaware, other });
    assert_eq!(said(&outcome, "echo-0"), [(0, "got 0"), (1, "got 1"), (1, "ConnectionReset")]);
    let lines = said(&outcome, "caller-0");
    assert!(matches!(lines[..], [_, (1, "answer 1"), (6..=9, "ConnectionReset")]), "{lines:?}");
}

#[test]
fn a_fault_that_waits_for_a_message_meets_it_on_its_way() {
    let (client, server) = link();
    for (host, to, last_got) in [(&client, &server, "got 2"), (&server, &client, "got 3")] {
        let point = Message { to: to.clone(), after_us: 1_500_000 }.to_string();
        let trigger = Trigger::On { host: host.clone(), point, identity: None, nth: 2 };
        let reset = Harm::Reset { a: client.clone(), b: server.clone() };
        let outcome = run(program("caller", 1, caller).client(), trigger, 0, reset);
        assert_eq!(said(&outcome, "caller-0")[2..], [(2, "answer 2"), (3, "ConnectionReset")]);
        assert_eq!(said(&outcome, "echo-0").iter().rev().nth(1).map(|line| line.1), Some(last_got));
    }
}

/// Reads once after the faults. After each failure it waits twice as long.
fn doubling() {
    thread::sleep(Duration::from_secs(2));
    for wait in (0..).map(|n| Duration::from_secs(1 << n)) {
        say(r#"{"type":"invoke","f":"read"}"#);
        if TcpStream::connect("echo:7").is_ok() {
            return say(r#"{"type":"ok","f":"read"}"#);
        }
        say(r#"{"type":"fail","f":"read"}"#);
        let mut left = wait;
        // A driver's callers keep asking while it waits.
        while let Some(rest) = left.checked_sub(Duration::from_secs(4)) {
            thread::sleep(Duration::from_secs(4));
            say(r#"{"type":"invoke","f":"read"}{"type":"fail","f":"read"}"#);
            left = rest;
        }
        thread::sleep(left);
    }
}

#[test]
fn the_time_for_recovery_grows_with_the_outage() {
    let (at, crash) = (Trigger::At { us: SECOND_US }, Harm::Crash { host: link().1, silent: false });
    let outcome = run(program("caller", 1, doubling).client(), at, 130, crash);
    assert!(outcome.violation.is_none(), "{:?}", outcome.violation);
}

/// Ends with an error whenever `echo` is away.
fn dependent() {
    while TcpStream::connect("echo:7").is_ok() {
        say("works");
        thread::sleep(Duration::from_secs(1));
    }
    exit(1);
}

#[test]
fn a_program_that_ends_during_an_outage_is_started_ever_more_slowly_and_at_once_after_it() {
    let (at, crash) = (Trigger::At { us: 2 * SECOND_US }, Harm::Crash { host: link().1, silent: false });
    let outcome = run(program("caller", 1, dependent), at, 100, crash);
    assert!(outcome.violation.is_none(), "{:?}", outcome.violation);
    let starts = outcome.records.iter().filter(|it| it.node == link().0 && matches!(it.what, What::Started { .. }));
    assert!((8..16).contains(&starts.count()));
    assert_eq!(said(&outcome, "caller-0").iter().find(|(second, _)| *second > 2), Some(&(102, "works")));
}

/// Reads the set `a` after the faults of a usual run, however long its own last. It reads `b` much later.
fn hasty() {
    for (f, key, result) in [("add", "a", "1"), ("read", "a", "[1]"), ("add", "b", "1"), ("read", "b", "[1]")] {
        say(&format!(r#"{{"type":"invoke","f":"{f}","key":"{key}","value":1}}"#));
        let mut stream = TcpStream::connect("echo:7").expect("it listens");
        stream.write_all(&[0]).and_then(|()| stream.read_exact(&mut [0])).expect("it answers");
        say(&format!(r#"{{"type":"ok","f":"{f}","value":{result}}}"#));
        thread::sleep(Duration::from_secs(13));
    }
}

#[test]
fn an_early_read_is_a_warning_only_in_a_run_whose_length_nobody_has_asked_for() {
    let programs = [program("echo", 1, echo), program("caller", 1, hasty).client()];
    let [drawn, asked] = ["swarm", "swarm:lasting=30000ms"].map(|profile| {
        let scenario = ProgramScenario::of("early", &programs, &[dacapo_programs::Checker::Set], None);
        let mut plan = dacapo_programs::draw(&scenario, 1, &Profile::calm()).expect("is drawn");
        (plan.profile, plan.settings.duration_us) = (profile.to_owned(), 30 * SECOND_US);
        let runner = ProgramRunner::start(scenario, &programs, Duration::from_secs(1)).expect("it starts");
        let outcome = runner.run(&plan, &RunOptions { keep: Keep::All, ..RunOptions::default() }).expect("it runs");
        (format!("{:?}", outcome.records).contains("no_early_read"), outcome.violation.is_none())
    });
    assert_eq!([drawn, asked], [(true, true), (false, false)]);
}

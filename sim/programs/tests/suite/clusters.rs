//! What a cluster needs: time for its setup, a view of its sockets, long partitions, and their story.

#![expect(clippy::disallowed_methods, reason = "its programs sleep in simulated time")]

use std::{
    env, fs,
    io::{Read, Write, stdout},
    net::{TcpListener, TcpStream, UdpSocket},
    os::{fd::AsRawFd, unix::fs::MetadataExt},
    path::Path,
    process::{self, Command},
    thread::{sleep, spawn},
    time::Duration,
};

use dacapo_programs::{Checker, Compose, Warning, prelude::*};

/// Keeps a number, and sends it to its peer each second. It acknowledges a write although the peer may never hear of it.
fn member() {
    // Clients start as soon as any port is open.
    let listener = TcpListener::bind("0.0.0.0:70").expect("the port is free");
    let socket = UdpSocket::bind("0.0.0.0:70").expect("the port is free");
    let (sender, peer) = (socket.try_clone().expect("can be cloned"), env::var("PEER").expect("is set"));
    let number = &*Box::leak(Box::new(std::sync::atomic::AtomicU8::new(0)));
    let raise = move |to: u8| number.fetch_max(to, std::sync::atomic::Ordering::Relaxed);
    spawn(move || {
        let mut byte = [0];
        while socket.recv(&mut byte).is_ok() {
            raise(byte[0]);
        }
    });
    spawn(move || {
        loop {
            let _ = sender.send_to(&[raise(0)], &peer);
            sleep(Duration::from_secs(1));
        }
    });
    for mut stream in listener.incoming().flatten() {
        let mut byte = [0];
        let _ = stream.read_exact(&mut byte).and_then(|()| stream.write_all(&[raise(byte[0])]));
    }
}

/// Writes at one member, and reads at the other 10 s later.
fn client() {
    let ask = |host: &str, f: &str, number: u8| {
        let value = if f == "read" { "null".to_owned() } else { number.to_string() };
        writeln!(stdout(), r#"{{"type":"invoke","f":"{f}","value":{value}}}"#)?;
        let (mut stream, mut byte) = (TcpStream::connect((host, 70))?, [number]);
        stream.write_all(&byte)?;
        stream.read_exact(&mut byte)?;
        writeln!(stdout(), r#"{{"type":"ok","f":"{f}","value":{}}}"#, number.max(byte[0]))
    };
    for number in 1..6 {
        ask("a", "write", number).expect("a is reached");
        sleep(Duration::from_secs(10));
        ask("b", "read", 0).expect("b is reached");
    }
}

#[test]
fn a_long_partition_between_peers_shows_a_stale_read_and_its_story_names_both_sides() {
    let simulation = Simulation::of_programs([
        program("a", 1, member).variable("PEER", "b:70"),
        program("b", 1, member).variable("PEER", "a:70"),
        program("client", 1, client).client(),
    ])
    .faults(Faults::only([Family::Partition]))
    .eventually(Checker::Register)
    .shrink_within(Duration::ZERO);
    simulation.check(seeds(10));
    let report =
        simulation.lasting(Duration::from_secs(50)).try_check(seeds(10)).expect_err("b lags behind").to_string();
    for words in ["→ ok, acknowledged by a-0 at", "between them, fault #", "client-0: read, served by b-0 at"] {
        assert!(report.contains(words), "{report}");
    }
}

#[test]
fn peers_that_only_traffic_shows_are_warned_of_until_they_are_listed() {
    // Names of hosts have no case, but settings are searched only for the exact ones.
    let (a, b) = (program("a", 1, member).variable("PEER", "B:70"), program("b", 1, member).variable("PEER", "A:70"));
    let with = |first| {
        Simulation::of_programs([first, b.clone(), program("client", 1, client).client()])
            .faults(Faults::only([Family::Partition]))
            .eventually(Checker::Register)
            .always(Warning::UnsplitPeers)
            .shrink_within(Duration::ZERO)
    };
    let report = with(a.clone()).try_check(seeds(1)).expect_err("they are not split").to_string();
    assert!(report.contains("DACAPO_PEERS=a,b"), "{report}");
    with(a.variable("DACAPO_PEERS", "a,b")).check(seeds(1));
}

/// Finds its listener as `ss -p` and `lsof` do.
fn looks_at_sockets() {
    let listener = TcpListener::bind("0.0.0.0:4444").expect("the port is free");
    let table = fs::read_to_string("/proc/net/tcp").expect("is there");
    let cells: Vec<&str> = table.lines().skip(1).flat_map(str::split_whitespace).collect();
    assert_eq!((table.lines().count(), cells[1], cells[3]), (2, "00000000:115C", "0A"));
    let path = format!("/proc/{}/fd/{}", process::id(), listener.as_raw_fd());
    let link = Command::new("/bin/readlink").arg(&path).output().expect("starts").stdout;
    assert_eq!(String::from_utf8_lossy(&link), format!("socket:[{}]\n", cells[9]));
    assert_eq!(fs::metadata(path).expect("is there").ino().to_string(), cells[9]);
    // The other host has a listener, which the table did not show.
    let mut stream = TcpStream::connect("a:70").expect("a listens");
    stream.write_all(&[0]).and_then(|()| stream.read_exact(&mut [0])).expect("a responds");
}

#[test]
fn a_host_sees_its_own_sockets_and_their_processes() {
    let other = program("a", 1, member).variable("PEER", "a:70");
    Simulation::of_programs([other, program("client", 1, looks_at_sockets).client()])
        .faults(Faults::calm())
        .check(seeds(1));
}

#[test]
fn clients_have_all_the_time_of_the_faults_after_a_slow_job() {
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join("slow-job/compose.yaml");
    let text = "
services: { store: { command: sleep 999 }, setup: { command: 'sleep ${SETUP}' } }
x-dacapo:
  clients:
    client:
      command: sh -c 'echo has $$DACAPO_SECONDS'
      depends_on: { setup: { condition: service_completed_successfully } }";
    fs::create_dir_all(file.with_file_name("")).and_then(|()| fs::write(&file, text)).expect("can be written");
    for seconds in ["20", "70"] {
        let has_time = promise("has_time", "the client has 12 s").at_the_end(
            false,
            |has, seen| *has |= matches!(seen, Seen::Said(_, text) if text.ends_with("has 12")),
            |has: &bool| if *has { Ok(()) } else { Err("it has less".to_owned()) },
        );
        let compose = Compose::read_with([&file], &[("SETUP", seconds)]).expect("it is read");
        Simulation::of_compose(&compose).faults(Faults::calm()).eventually(has_time).check(seeds(1));
    }
}

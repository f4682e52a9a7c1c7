//! What programs do with the network beside plain requests: datagrams, IPv6, answers that fill every buffer, ends that
//! are closed one after the other, timers and signals.

#![expect(clippy::disallowed_methods, reason = "these programs sleep as others do: in simulated time")]

use std::{
    io::{ErrorKind, IoSlice, Read, Write},
    net::{IpAddr, Ipv6Addr, Shutdown, TcpListener, TcpStream, UdpSocket},
    thread,
    time::Duration,
};

use dacapo_programs::prelude::*;

/// Answers each request with what `answer` makes of its path.
fn serve(address: &str, answer: fn(&str) -> Vec<u8>) {
    let listener = TcpListener::bind(address).expect("the port is free");
    for stream in listener.incoming() {
        let mut stream = stream.expect("somebody calls");
        thread::spawn(move || {
            let mut request = [0; 4096];
            let count = stream.read(&mut request).unwrap_or(0);
            let text = String::from_utf8_lossy(&request[..count]).into_owned();
            let body = answer(text.split(' ').nth(1).unwrap_or("/"));
            let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n", body.len());
            // The customer may be gone.
            let _ = stream.write_all(head.as_bytes()).and_then(|()| stream.write_all(&body));
        });
    }
}

/// Programs whose `front` is asked for paths, and has to answer with `wanted`.
fn asked(programs: Vec<Program>, wanted: fn(&str) -> Vec<u8>) -> Simulation {
    Simulation::of_programs(programs)
        .workload(|draw, shape| {
            shape.operations(draw, |draw, _| Operation::get("front", format!("/{}", draw.below(100))))
        })
        .operations(15)
        .always(promise("answered", "each answer is right").always((), move |(), seen| match seen {
            Seen::Answer(answer) if answer.body.as_bytes() != wanted(&answer.path) => {
                Err(format!("{} has the answer {:.80}", answer.path, answer.body))
            }
            _ => Ok(()),
        }))
}

fn holds(simulation: &Simulation) {
    for (faults, seeds) in [(Faults::calm(), seeds(2)), (Faults::swarm(), seeds(dacapo_testkit::repeats(4, 10)))] {
        let checked = simulation.clone().faults(faults).twice().check(seeds);
        assert!(checked.succeeded > 0, "{checked}");
    }
}

fn path(path: &str) -> Vec<u8> {
    path.as_bytes().to_vec()
}

/// Asks another host by datagrams until there is an answer to this very question.
fn ask_by_datagram(question: &str) -> Vec<u8> {
    let socket = UdpSocket::bind("0.0.0.0:0").expect("a port is free");
    socket.set_read_timeout(Some(Duration::from_millis(200))).expect("that can be set");
    let mut answer = [0; 1500];
    loop {
        // Names may not be found for a while.
        let _ = socket.send_to(question.as_bytes(), "echo:7000");
        match socket.recv_from(&mut answer) {
            Ok((count, from)) if answer[..count] == *question.as_bytes() => {
                assert_eq!(from.port(), 7000);
                return answer[..count].to_vec();
            }
            Ok(_) => {}
            Err(error) => assert!(matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::ConnectionRefused)),
        }
    }
}

#[tokio::main]
async fn echo() {
    let socket = tokio::net::UdpSocket::bind("0.0.0.0:7000").await.expect("the port is free");
    let mut datagram = [0; 1500];
    loop {
        let (count, from) = socket.recv_from(&mut datagram).await.expect("a datagram comes");
        socket.send_to(&datagram[..count], from).await.expect("it can be sent");
    }
}

#[test]
fn datagrams_travel_between_hosts_and_may_be_lost() {
    let front = program("front", 1, || serve("0.0.0.0:80", ask_by_datagram));
    holds(&asked(vec![front, program("echo", 1, echo)], path));
}

/// Asks a second server of the same host, over IPv6 and with both protocols.
fn ask_itself(question: &str) -> Vec<u8> {
    let mut stream = TcpStream::connect("[::1]:81").expect("somebody listens");
    assert_eq!(stream.peer_addr().expect("it is connected").ip(), IpAddr::V6(Ipv6Addr::LOCALHOST));
    // The server reads once, and `write!` would send three pieces.
    stream.write_all(format!("GET {question} HTTP/1.0\r\n\r\n").as_bytes()).expect("it can be sent");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("there is an answer");
    let socket = UdpSocket::bind("[::1]:0").expect("a port is free");
    socket.connect(socket.local_addr().expect("it has one")).expect("it is its own peer");
    let body = answer.rsplit("\r\n").next().unwrap_or_default();
    socket.send(body.as_bytes()).expect("it can be sent");
    let mut datagram = [0; 100];
    let count = socket.recv(&mut datagram).expect("it arrives");
    datagram[..count].to_vec()
}

#[test]
fn a_host_reaches_itself_over_ipv6() {
    let front = || {
        thread::spawn(|| serve("[::1]:81", path));
        // Linux may run the new thread late.
        while TcpStream::connect("[::1]:81").is_err() {
            thread::sleep(Duration::from_millis(1));
        }
        serve("[::]:80", ask_itself);
    };
    holds(&asked(vec![program("front", 1, front)], path));
}

#[test]
fn a_host_whose_program_has_ended_refuses_connections_after_a_power_cut() {
    let front = || {
        serve("0.0.0.0:80", |asked| {
            thread::sleep(Duration::from_secs(3));
            let error = TcpStream::connect("other:7").expect_err("nobody listens");
            if error.kind() == ErrorKind::ConnectionRefused { path(asked) } else { error.to_string().into() }
        });
    };
    asked(vec![program("front", 1, front), program("other", 1, || ()).may_exit()], path)
        .faults(Faults::calm())
        .planned([at(Duration::from_secs(1)).lasting(Duration::from_secs(1)).power_cut("other-0")])
        .patience(Duration::from_secs(10))
        .operations(2)
        .check(seed(1));
}

/// More than all buffers on the way hold.
fn large(path: &str) -> Vec<u8> {
    path.as_bytes().repeat(1_500_000 / path.len())
}

#[test]
fn answers_may_be_larger_than_every_buffer() {
    holds(&asked(vec![program("front", 1, || serve("0.0.0.0:80", large))], large).operations(5));
}

/// Sends all of a question, says that this was all, and reads the answer to its end.
fn ask_and_close(question: &str) -> Vec<u8> {
    loop {
        let answer = TcpStream::connect("other:7").and_then(|mut stream| {
            stream.set_read_timeout(Some(Duration::from_secs(1)))?;
            stream.write_all(question.as_bytes())?;
            stream.shutdown(Shutdown::Write)?;
            let mut answer = Vec::new();
            stream.read_to_end(&mut answer).map(|_| answer)
        });
        match answer {
            Ok(answer) if answer.len() == question.len() => return answer,
            _ => thread::sleep(Duration::from_millis(100)),
        }
    }
}

/// Answers when its caller has closed its half.
fn echo_in_the_end() {
    for stream in TcpListener::bind("0.0.0.0:7").expect("the port is free").incoming() {
        let (mut stream, mut question) = (stream.expect("somebody calls"), Vec::new());
        stream.set_read_timeout(Some(Duration::from_secs(1))).expect("it is not zero");
        // The caller may be gone, and without power it does not say so.
        let _ = stream.read_to_end(&mut question).and_then(|_| stream.write_all(&question));
    }
}

#[test]
fn half_of_a_connection_can_be_closed() {
    let front = program("front", 1, || serve("0.0.0.0:80", ask_and_close));
    holds(&asked(vec![front, program("other", 1, echo_in_the_end)], path));
}

/// Writes to somebody who has gone, until it is told so.
fn tell_nobody(path: &str) -> Vec<u8> {
    loop {
        if let Ok(mut stream) = TcpStream::connect("other:9") {
            while stream.write_vectored(&[IoSlice::new(path.as_bytes())]).is_ok() {
                thread::sleep(Duration::from_millis(10));
            }
            return path.as_bytes().to_vec();
        }
        thread::sleep(Duration::from_millis(100));
    }
}

/// Hangs up on everybody.
fn hang_up() {
    TcpListener::bind("0.0.0.0:9").expect("the port is free").incoming().for_each(drop);
}

#[test]
fn a_reader_who_has_gone_is_an_error_and_no_death() {
    let front = program("front", 1, || serve("0.0.0.0:80", tell_nobody));
    holds(&asked(vec![front, program("other", 1, hang_up)], path));
}

//! Programs that somebody else has written, in other languages, as they are installed. What is not there is skipped.

use std::path::{Path, PathBuf};

use dacapo_programs::prelude::*;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

type AnyError = Box<dyn std::error::Error + Send + Sync>;

/// Where a program is; none if it is not installed.
fn installed(name: &str) -> Option<PathBuf> {
    let folders = ["/usr/bin", "/usr/sbin", "/usr/local/bin"];
    let found = folders.iter().map(|folder| Path::new(folder).join(name)).find(|path| path.is_file());
    if found.is_none() {
        dacapo_testkit::skip(&format!("{name} is not installed"));
    }
    found
}

/// Sends a command, and reads until the answer ends like this.
async fn ask(host: String, port: u16, command: String, end: &str) -> Result<String, AnyError> {
    let mut stream = TcpStream::connect((host.as_str(), port)).await?;
    stream.write_all(command.as_bytes()).await?;
    let mut answer = Vec::new();
    while !answer.ends_with(end.as_bytes()) {
        if stream.read_buf(&mut answer).await? == 0 {
            return Err("the answer is not complete".into());
        }
    }
    Ok(String::from_utf8(answer)?)
}

async fn redis(host: String, operation: Operation) -> Result<(u16, String), AnyError> {
    let key = operation.path.trim_start_matches('/');
    let command =
        if operation.body.is_empty() { format!("GET {key}\r\n") } else { format!("SET {key} {}\r\n", operation.body) };
    let answer = ask(host, 6379, command, "\r\n").await?;
    Ok((if answer.starts_with("$-1") { 404 } else { 200 }, answer))
}

async fn memcached(host: String, operation: Operation) -> Result<(u16, String), AnyError> {
    let (key, body) = (operation.path.trim_start_matches('/'), &operation.body);
    let answer = if body.is_empty() {
        ask(host, 11_211, format!("get {key}\r\n"), "END\r\n").await?
    } else {
        ask(host, 11_211, format!("set {key} 0 0 {}\r\n{body}\r\n", body.len()), "\r\n").await?
    };
    Ok((if answer == "END\r\n" { 404 } else { 200 }, answer))
}

/// Numbers are written, each under its own name, and must be there in the end.
fn keeps(simulation: Simulation, service: &'static str) -> Simulation {
    simulation
        .operations(20)
        .workload(move |draw, shape| {
            let mut count = 0;
            shape.operations(draw, |_, _| {
                count += 1;
                Operation::put(service, format!("/number-{count}")).body(&(count * 7))
            })
        })
        .inspect(move |asked| asked.iter().map(|number| Operation::get(service, number.path.clone())).collect())
        .eventually(promise("kept", "what was written is there in the end").at_the_end(
            Vec::new(),
            |missing, seen| {
                if let Seen::Answer(answer) = seen {
                    match (answer.at_the_end, answer.status) {
                        (false, 200) => missing.push(answer.path.clone()),
                        (true, 200) => missing.retain(|path| *path != answer.path),
                        _ => {}
                    }
                }
            },
            |missing| if missing.is_empty() { Ok(()) } else { Err(format!("{missing:?} are gone")) },
        ))
}

#[test]
fn redis_keeps_what_it_has_confirmed() {
    let Some(file) = installed("redis-server") else { return };
    let arguments = ["--save", "", "--appendonly", "yes", "--appendfsync", "always", "--protected-mode", "no"];
    let redis_server = arguments.iter().fold(executable("redis", 1, file), |program, word| program.argument(*word));
    // After a power cut in the middle of a write, redis wants its file to be repaired by hand.
    let faults = Faults::swarm().without([Family::PowerCut, Family::FsyncFails, Family::ReadError, Family::DiskFull]);
    let simulation = keeps(Simulation::of_programs([redis_server]).client(redis), "redis");
    println!("{}", simulation.faults(faults).twice().check(seeds(5)));
}

#[test]
fn memcached_forgets_nothing_as_long_as_it_lives() {
    let Some(file) = installed("memcached") else { return };
    let server = executable("memcached", 1, file).argument("-u").argument("root");
    let simulation = keeps(Simulation::of_programs([server]).client(memcached), "memcached");
    println!("{}", simulation.faults(Faults::network()).twice().check(seeds(5)));
}

#[test]
fn python_serves_files() {
    let Some(file) = installed("python3") else { return };
    let arguments = ["-m", "http.server", "--directory", "/etc", "80"];
    let server = arguments.iter().fold(executable("files", 1, file), |program, word| program.argument(*word));
    let checked = Simulation::of_programs([server])
        .workload(|draw, shape| shape.operations(draw, |_, _| Operation::get("files", "/hosts")))
        .operations(10)
        .always(promise("names_are_there", "the file has the names of the run").always((), |(), seen| match seen {
            Seen::Answer(answer) if !answer.body.contains("10.0.1.0 files-0\n") => Err(answer.body.clone()),
            _ => Ok(()),
        }))
        .twice()
        .check(seeds(3));
    println!("{checked}");
}

//! How many runs of a few hosts fit into a core-second: as whole programs under `dacapo-programs`, and as hosts of the
//! crate `turmoil`, with the same code but for the types of the network.
//!
//! Each host answers lines, and asks its neighbour ten times a second, over a new connection each time.

use std::{process::Command, time::{Duration, Instant}};

use dacapo_programs::prelude::*;

/// A host, over the network of this module.
macro_rules! host {
    ($net:path) => {{
        use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
        use $net::{TcpListener, TcpStream};
        async move |neighbour: String| {
            let listener = TcpListener::bind("0.0.0.0:9000").await?;
            tokio::spawn(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    tokio::spawn(async move {
                        let mut stream = BufReader::new(stream);
                        let mut line = String::new();
                        while stream.read_line(&mut line).await.is_ok_and(|count| count > 0) {
                            if stream.get_mut().write_all(line.as_bytes()).await.is_err() {
                                return;
                            }
                            line.clear();
                        }
                    });
                }
            });
            let mut asked: u64 = 0;
            loop {
                tokio::time::sleep(Duration::from_millis(100)).await;
                let Ok(stream) = TcpStream::connect((neighbour.as_str(), 9000)).await else { continue };
                let (mut stream, mut line) = (BufReader::new(stream), String::new());
                asked += 1;
                stream.get_mut().write_all(format!("{asked}\n").as_bytes()).await?;
                stream.read_line(&mut line).await?;
                assert_eq!(line.trim(), asked.to_string());
            }
            #[expect(unreachable_code, reason = "it names the type of the error")]
            Ok::<(), Box<dyn std::error::Error>>(())
        }
    }};
}

/// The host as a program: its neighbour is a setting.
#[tokio::main(flavor = "current_thread")]
async fn program_main() -> Result<(), Box<dyn std::error::Error>> {
    host!(tokio::net)(std::env::var("NEIGHBOUR")?).await
}

fn as_programs(hosts: usize, seconds: u64, runs: usize) {
    let name = |n: usize| format!("host{}", n % hosts);
    let programs = (0..hosts).map(|n| program(&name(n), 1, program_main).variable("NEIGHBOUR", name(n + 1)));
    Simulation::of_programs(programs)
        .workload(|draw, shape| shape.operations(draw, |_, _| Operation::get("host0", "/")))
        .client(async |_, _| Ok((200, String::new())))
        .operations(1)
        .lasting(Duration::from_secs(seconds))
        .settling(Duration::ZERO)
        .faults(Faults::calm())
        // The first seed runs three times.
        .check(seeds(runs - 2));
}

fn on_turmoil(hosts: usize, seconds: u64, runs: usize, tick: u64) {
    for seed in 0..runs as u64 {
        let mut builder = turmoil::Builder::new();
        let second = Duration::from_secs(1);
        let latency = Duration::from_millis(2);
        let mut sim = builder
            .rng_seed(seed)
            .tick_duration(Duration::from_millis(tick))
            .simulation_duration(second * seconds as u32 * 2)
            .min_message_latency(latency)
            .max_message_latency(latency)
            .build();
        for n in 0..hosts {
            let neighbour = format!("host{}", (n + 1) % hosts);
            sim.host(format!("host{n}"), move || host!(turmoil::net)(neighbour.clone()));
        }
        sim.client("clock", async move {
            tokio::time::sleep(second * seconds as u32).await;
            Ok(())
        });
        sim.run().expect("the client ends");
    }
}

/// Keeps this process and all that it starts on one core, so that a second is a core-second.
fn take_one_core() {
    let mut one = rustix::thread::CpuSet::new();
    one.set(rustix::thread::sched_getcpu());
    rustix::thread::sched_setaffinity(None, &one).expect("it runs there now");
}

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let number = |n: usize| arguments[n].parse::<u64>().expect("a number");
    if let Some(system) = arguments.first() {
        let (hosts, seconds, runs) = (number(1) as usize, number(2), number(3) as usize);
        return match system.as_str() {
            "programs" => as_programs(hosts, seconds, runs),
            "turmoil-1-ms" => on_turmoil(hosts, seconds, runs, 1),
            "turmoil-10-ms" => on_turmoil(hosts, seconds, runs, 10),
            other => panic!("{other} is none of programs, turmoil-1-ms, turmoil-10-ms"),
        };
    }
    take_one_core();
    println!("| hosts | simulated seconds | programs | turmoil, ticks of 1 ms | turmoil, ticks of 10 ms |");
    println!("|---:|---:|---:|---:|---:|");
    for (hosts, seconds) in [(4, 5), (4, 30), (10, 5), (10, 30)] {
        let each = ["programs", "turmoil-1-ms", "turmoil-10-ms"].map(|system| {
            let runs = 2_000 / (hosts * seconds) + 10;
            let before = Instant::now();
            let own = std::env::current_exe().expect("it has a path");
            let numbers = [hosts, seconds, runs].map(|number: usize| number.to_string());
            let status = Command::new(own).arg(system).args(numbers).status().expect("it can be started");
            assert!(status.success(), "{system} has failed");
            format!("{:.1}", runs as f64 / before.elapsed().as_secs_f64())
        });
        println!("| {hosts} | {seconds} | {} |", each.join(" | "));
    }
}

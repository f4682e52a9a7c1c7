//! Runs the stacks, and prints a line of a Markdown table for each.

#![expect(clippy::print_stdout, clippy::print_stderr, reason = "it prints a table and reports")]

use std::{fs, process::ExitCode};

use dacapo_example_stacks::{
    SetupError, bun, django, dotnet, etcd, express, go, gunicorn, haproxy, java, mariadb, mongodb, nats, nginx,
    postgres, puma, rabbitmq, redis, workload, zookeeper,
};
use dacapo_programs::prelude::*;

const USAGE: &str = "usage: stacks [--seeds N] [--once] [ROW…]";

/// The unit of times in `/proc`.
const TICKS_A_SECOND: f64 = 100.0;

#[derive(Clone, Copy)]
struct Row {
    name: &'static str,
    simulation: fn() -> Result<Simulation, SetupError>,
    seeds: usize,
    twice: bool,
    /// The property that the row must break, if it shows a mistake.
    breaks: Option<&'static str>,
}

const fn row(name: &'static str, simulation: fn() -> Result<Simulation, SetupError>) -> Row {
    Row { name, simulation, seeds: 20, twice: true, breaks: None }
}

const DEFAULT_ROWS: [Row; 12] = [
    row("postgres", postgres::simulation),
    row("gunicorn", gunicorn::simulation),
    row("django", django::simulation),
    row("nginx", nginx::simulation),
    row("redis", redis::simulation),
    row("mariadb", mariadb::simulation),
    row("etcd", etcd::simulation),
    Row { breaks: Some(workload::PROMISE), ..row("nats", nats::simulation) },
    row("nats-with-power", nats::with_power),
    row("go", go::simulation),
    row("express", express::simulation),
    row("java", java::simulation),
];

const OTHER_ROWS: [Row; 9] = [
    Row { seeds: 5, ..row("haproxy", haproxy::simulation) },
    Row { seeds: 5, ..row("bun", bun::simulation) },
    Row { seeds: 5, ..row("puma", puma::simulation) },
    Row { seeds: 5, ..row("dotnet", dotnet::simulation) },
    Row { seeds: 5, ..row("zookeeper", zookeeper::simulation) },
    Row { seeds: 5, ..row("mongodb", mongodb::simulation) },
    Row { seeds: 5, breaks: Some("starts_again"), ..row("rabbitmq", rabbitmq::simulation) },
    Row { seeds: 200, twice: false, ..row("postgres-power-cuts", postgres::power_cuts) },
    Row {
        seeds: 10,
        twice: false,
        breaks: Some(workload::PROMISE),
        ..row("postgres-async", postgres::asynchronous_commit)
    },
];

fn main() -> ExitCode {
    let rows = match choose(std::env::args().skip(1)) {
        Ok(rows) => rows,
        Err(error) => {
            eprintln!("{error}\n{USAGE}");
            return ExitCode::from(2);
        }
    };
    // The processes of a last run may outlive their parent. Their time counts only if this process waits for them.
    #[cfg(target_os = "linux")]
    rustix::process::set_child_subreaper(Some(rustix::process::getpid())).expect("Linux 3.4 and later allow it");
    println!("| stack | verdict | processor seconds a run |\n|---|---|--:|");
    let failed = rows.iter().filter(|row| !run(row)).count();
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// The rows that the command line asks for.
fn choose(mut arguments: impl Iterator<Item = String>) -> Result<Vec<Row>, String> {
    let known = || DEFAULT_ROWS.into_iter().chain(OTHER_ROWS);
    let (mut rows, mut seeds, mut once) = (Vec::new(), None, false);
    while let Some(argument) = arguments.next() {
        match argument.as_str() {
            "--once" => once = true,
            "--seeds" => {
                let count = arguments.next().and_then(|count| count.parse().ok()).filter(|count| *count > 0);
                seeds = Some(count.ok_or("--seeds needs a whole number from 1")?);
            }
            name => rows.push(known().find(|row| row.name == name).ok_or_else(|| {
                let names: Vec<_> = known().map(|row| row.name).collect();
                format!("there is no row {name}; name one of these: {}", names.join(", "))
            })?),
        }
    }
    if rows.is_empty() {
        rows.extend(DEFAULT_ROWS);
    }
    // A row that must show a mistake stops at it, and fewer seeds might miss it.
    let seeds_of = |row: &Row| seeds.filter(|&count| row.breaks.is_none() || count > row.seeds).unwrap_or(row.seeds);
    Ok(rows.into_iter().map(|row| Row { seeds: seeds_of(&row), twice: row.twice && !once, ..row }).collect())
}

/// Prints the line of a row, and a report on standard error. Returns whether the row ended as it should.
fn run(row: &Row) -> bool {
    let line = |verdict: &str, seconds: &str| println!("| {} | {verdict} | {seconds} |", row.name);
    let simulation = match (row.simulation)() {
        Ok(simulation) => simulation,
        Err(error) => {
            line("NOT RUN", "");
            eprintln!("{error}");
            return false;
        }
    };
    let before = seconds_of_children();
    let result = if row.twice { simulation.twice() } else { simulation }.try_check(seeds(row.seeds));
    let seconds = seconds_of_children() - before;
    match result {
        Ok(checked) if checked.seeds.is_empty() => {
            line("NOT RUN", "");
            false
        }
        Ok(checked) => {
            let count = checked.seeds.len();
            // The first seed always runs twice.
            let (runs, how) = if row.twice { (2 * count, ", each twice") } else { (count + 1, "") };
            let verdict = if row.breaks.is_some() { "FAILED to show its mistake in" } else { "passes" };
            line(&format!("{verdict} {count} seeds{how}"), &format!("{:.1}", seconds / runs as f64));
            row.breaks.is_none()
        }
        Err(error) => {
            let expected =
                error.broken().filter(|failure| row.breaks.is_some_and(|property| failure.property == property));
            match expected {
                Some(failure) => {
                    line(&format!("breaks {} with seed {}, as expected", failure.property, failure.seed), "");
                }
                None => line("FAILED", ""),
            }
            eprintln!("\n{error}\n");
            expected.is_some()
        }
    }
}

/// Waits for all children, and returns the processor time that they and their descendants have used.
fn seconds_of_children() -> f64 {
    #[cfg(target_os = "linux")]
    while rustix::process::wait(rustix::process::WaitOptions::empty()).is_ok() {}
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // `cutime` and `cstime` are the 14th and 15th field after the name.
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
    fields.skip(13).take(2).filter_map(|ticks| ticks.parse::<f64>().ok()).sum::<f64>() / TICKS_A_SECOND
}

//! `dacapo bench`: a load test of a bus, which also checks that the bus keeps its promises under load.
//!
//! Publishers and instances of services are connections of this process. The bus is another process: that of `--bus`,
//! or one that is started on a temporary store. All latencies are measured with the clock of this process. They depend
//! on the disk, so the duration of a sync is measured too.
//!
//! If an event is lost or completed twice, or a lane is reordered, the exit code says so.

mod arguments;
mod chart;
mod connection;
mod figures;
mod instance;
mod ledger;
mod long_log;
mod probe;
mod publisher;
mod target;

use std::{rc::Rc, time::Duration};

use anyhow::Context as _;
use dacapo_service::driver::BusConnect;
use serde::Serialize;
use tokio::task::LocalSet;

pub(crate) use self::arguments::BenchArguments;
use dacapo_picture::words::grouped;
use dacapo_terminal::{Terminal, bad, exit::Exit, good, interrupt::Interrupt, span, stopwatch::Stopwatch, strong};

use self::{
    figures::{Figures, Latency},
    ledger::Ledger,
    long_log::Restart,
    target::{BusProcess, TempStore},
};
use crate::store;

/// After the load, every accepted event must be completed. The wait for that is given up after this long without progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// The result, for `--json`.
#[derive(Serialize)]
struct Report<'a> {
    load: &'a BenchArguments,
    bus: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    store: Option<&'static str>,
    #[serde(flatten)]
    restart: Option<Restart>,
    seconds: f64,
    #[serde(flatten)]
    figures: &'a Figures,
    accepted_per_s: f64,
    completed_per_s: f64,
    publish_to_receipt: Latency,
    publish_to_completed: Latency,
    #[serde(skip_serializing_if = "Option::is_none")]
    sync_before: Option<Latency>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sync_after: Option<Latency>,
    faults: Vec<String>,
}

/// Runs the load test and prints the result.
pub(crate) fn run(terminal: &Terminal, arguments: &BenchArguments) -> anyhow::Result<Exit> {
    arguments.check()?;
    let interrupt = Interrupt::listen()?;
    // A running bus is measured once. Otherwise SQLite is measured, and with `--store` then a log on PostgreSQL.
    if arguments.bus.is_some() {
        return Ok(measure(terminal, arguments, None, &interrupt)?.0);
    }
    let log = arguments.store.as_deref().map(|database| TempStore::log(database, terminal)).transpose()?;
    let (exit, file_rate) = measure(terminal, arguments, Some(&TempStore::file(arguments)?), &interrupt)?;
    let Some(log) = log.filter(|_| exit == Exit::Passed) else { return Ok(exit) };
    let (exit, log_rate) = measure(terminal, arguments, Some(&log), &interrupt)?;
    if exit == Exit::Passed {
        let [file_rate, log_rate] = [file_rate, log_rate].map(|rate| strong(grouped(rate as u64)));
        terminal.status("compared", format!("accepted on SQLite {file_rate}/s, on PostgreSQL {log_rate}/s"));
    }
    Ok(exit)
}

/// Measures a new bus on `store`, or else the running bus. Also returns the events accepted per second.
fn measure(
    terminal: &Terminal,
    arguments: &BenchArguments,
    store: Option<&TempStore<'_>>,
    interrupt: &Interrupt,
) -> anyhow::Result<(Exit, f64)> {
    if let Some((store, events)) = store.zip(arguments.events) {
        terminal.note(format_args!("writing {} events to {}", grouped(events), store.kind()));
        long_log::fill(&store.location(), arguments, interrupt).map_err(store::cli_error)?;
    }
    if interrupt.is_set() {
        return Ok((Exit::Interrupted, 0.0));
    }
    let own_bus = store.map(BusProcess::start).transpose()?;
    let address =
        own_bus.as_ref().map(|bus| &bus.address).or(arguments.bus.as_ref()).context("there is no bus")?.clone();
    let connector = arguments.client.leader_connector(&address)?;
    terminal.note(format_args!("{} {address}: {arguments}", strong("bench")));
    let directory = store.and_then(TempStore::directory);
    let probe = || directory.map(|directory| probe::measure_syncs(directory, Duration::from_secs(1))).transpose();
    let before = probe()?;
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().context("cannot start the runtime")?;
    let ledger = Rc::new(Ledger::new(arguments));
    let interrupted = LocalSet::new().block_on(&runtime, run_load(&connector, arguments, &ledger, interrupt))?;
    let after = probe()?;
    let figures = ledger.figures();
    let faults = ledger.faults();
    let seconds = figures.seconds();
    drop(own_bus);
    let restart =
        store.filter(|_| arguments.events.is_some() && !interrupted).map(|store| runtime.block_on(restart(store)));
    let report = Report {
        load: arguments,
        bus: &address,
        store: store.map(TempStore::kind),
        restart: restart.transpose()?,
        seconds,
        accepted_per_s: figures.accepted as f64 / seconds,
        completed_per_s: figures.completed as f64 / seconds,
        publish_to_receipt: Latency::new(&figures.receipt),
        publish_to_completed: Latency::new(&figures.publish_to_completed),
        sync_before: before.as_ref().map(Latency::new),
        sync_after: after.as_ref().map(Latency::new),
        figures: &figures,
        faults,
    };
    print_report(terminal, &report);
    if let Some(store) = store.filter(|_| arguments.keep && directory.is_some()) {
        terminal.status("kept", store.location().display());
    }
    if let Some(path) = &arguments.chart {
        std::fs::write(path, chart::draw(&report))
            .with_context(|| format!("cannot write the chart {}; choose another path", path.display()))?;
        terminal.status("chart", path.display());
    }
    let exit = if !report.faults.is_empty() {
        Exit::Violated
    } else if interrupted {
        Exit::Interrupted
    } else {
        Exit::Passed
    };
    Ok((exit, report.accepted_per_s))
}

/// Starts a bus to replace the one that was just killed, and measures its recovery and a rebuild from its log.
async fn restart(store: &TempStore<'_>) -> anyhow::Result<Restart> {
    let watch = Stopwatch::start();
    let bus = BusProcess::start(store)?;
    let recovery_seconds = watch.elapsed().as_secs_f64();
    let rebuilt = long_log::rebuild(&BusConnect::plain(&bus.address)).await?;
    Ok(Restart { recovery_seconds, rebuilt, rebuild_seconds: watch.elapsed().as_secs_f64() - recovery_seconds })
}

/// Runs publishers and instances for the requested time, then until everything accepted is completed; returns whether
/// the user interrupted it.
async fn run_load(
    bus: &BusConnect,
    arguments: &BenchArguments,
    ledger: &Rc<Ledger>,
    interrupt: &Interrupt,
) -> anyhow::Result<bool> {
    let mut instances = Vec::new();
    for service in 0..arguments.services {
        for number in 0..arguments.instances {
            let ready = instance::start(bus, arguments, ledger, service, number).await?;
            instances.push(tokio::task::spawn_local(ready));
        }
    }
    ledger.begin(arguments.warm_up);
    let mut publishers = Vec::new();
    for number in 0..arguments.publishers {
        let publishing = publisher::start(bus, arguments, ledger, number).await?;
        publishers.push(tokio::task::spawn_local(publishing));
    }
    let time = tokio::time::sleep(arguments.warm_up + arguments.time);
    let interrupted = tokio::select! {
        biased;
        () = interrupt.wait() => true,
        () = ledger.wait_failed() => false,
        () = time => false,
    };
    ledger.end();
    for publisher in publishers {
        publisher.await.context("a publisher panicked")??;
    }
    // Whatever is unfinished when progress stops is reported as missing.
    while let Ok(done) = tokio::time::timeout(STALL_TIMEOUT, ledger.wait_drained()).await
        && !done
    {}
    ledger.close();
    for instance in instances {
        instance.await.context("an instance panicked")??;
    }
    Ok(interrupted)
}

fn print_report(terminal: &Terminal, report: &Report<'_>) {
    let figures = report.figures;
    let line = |name: &str, text: String| terminal.status(name, text);
    if let Some(store) = report.store.filter(|_| report.load.store.is_some()) {
        line("store", strong(store));
    }
    line(
        "published",
        format!(
            "{} accepted in {}, {}/s; {} refused on purpose, {} throttled",
            grouped(figures.accepted),
            span(report.seconds),
            strong(grouped(report.accepted_per_s as u64)),
            grouped(figures.stale),
            grouped(figures.throttled)
        ),
    );
    line("receipt", report.publish_to_receipt.to_string());
    if report.load.services > 0 {
        line(
            "completed",
            format!(
                "{} by {} of {} each, {}/s; {} redelivered",
                grouped(figures.completed),
                dacapo_picture::words::count(report.load.services.into(), "service", "services"),
                dacapo_picture::words::count(report.load.instances.into(), "instance", "instances"),
                strong(grouped(report.completed_per_s as u64)),
                grouped(figures.delivered_again)
            ),
        );
        line("latency", format!("{}, from publish to completion", report.publish_to_completed));
    }
    if let (Some(before), Some(after)) = (&report.sync_before, &report.sync_after) {
        line("disk sync", format!("{before} before the test, {after} after it (4 KiB)"));
    }
    if let Some(Restart { recovery_seconds, rebuilt, rebuild_seconds }) = report.restart {
        line("recovery", format!("{recovery_seconds:.2} s from kill -9 until the next bus was ready"));
        let rate = strong(grouped((rebuilt as f64 / rebuild_seconds) as u64));
        line("rebuild", format!("{} events in {}, {rate}/s", grouped(rebuilt), span(rebuild_seconds)));
    }
    for fault in &report.faults {
        line("fault", bad(fault));
    }
    let verdict = if report.faults.is_empty() {
        good("passed: no event lost or completed twice, lanes in order")
    } else {
        bad("failed")
    };
    terminal.line(verdict);
    terminal.object("bench", report);
}

//! `dacapo check`: judges a real log by a file of invariants.

mod file;
mod follow;

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use anyhow::Context as _;
use clap::Args;
use dacapo_backends::overview::Overview;
use dacapo_check::{Error, Source, Verdict};
use dacapo_core::WallTime;
use dacapo_picture::{calendar, words::grouped};
use tracing::subscriber::{NoSubscriber, with_default};

pub(crate) use self::file::Check;
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    stopwatch::Stopwatch,
};

use crate::{arguments::address, client::ClientArguments, store, why};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// At most this many parked keys of a service are printed, so that the verdict stays on the screen.
const PARKED_KEYS_MAX: usize = 10;

/// `check`
#[derive(Debug, Args)]
pub(crate) struct CheckArguments {
    /// The Lua file that declares workflows and invariants, as campaigns use it
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Read this store or backup directly; no bus is needed
    #[arg(long, value_name = "FILE|URL", conflicts_with = "bus", required_unless_present = "bus")]
    db: Option<PathBuf>,
    /// Ask this running bus, such as `http://127.0.0.1:7171`
    #[arg(long, value_name = "URL")]
    bus: Option<String>,
    /// Count `within` until this time; `last` is that of the last event, as suits a backup [default: now]
    #[arg(long, value_name = "TIME", value_parser = parse_moment, conflicts_with = "follow")]
    now: Option<Moment>,
    /// Keep judging new events, and print what changes
    #[arg(long)]
    follow: bool,
    /// With --follow: serve /metrics at this address
    #[arg(long, value_name = "ADDR", value_parser = address, requires = "follow")]
    listen: Option<SocketAddr>,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Clone, Copy)]
enum Moment {
    LastEvent,
    At(WallTime),
}

pub(crate) fn run(terminal: &Terminal, arguments: &CheckArguments) -> anyhow::Result<Exit> {
    if arguments.follow && file::is_cache(&arguments.file) {
        return Err(Usage::error(
            "a monitor in Rust follows the log by itself, and serves its metrics; leave out --follow",
        ));
    }
    let mut check = match &arguments.bus {
        Some(url) => Check::open(terminal, &arguments.file, || Ok(Source::bus(arguments.client.bus(url)?)), url)?,
        None => {
            Check::on_store(terminal, &arguments.file, arguments.db.as_deref().context("clap demands --db or --bus")?)?
        }
    };
    if arguments.follow {
        return follow::run(terminal, check.follow()?, arguments.listen);
    }
    check.catch_up(terminal)?;
    let now = match arguments.now {
        Some(Moment::LastEvent) => Some(check.checker.snapshot().map_err(cli_error)?.last_time()),
        Some(Moment::At(time)) => Some(time),
        None => None,
    };
    let report = check.checker.report(now).map_err(cli_error)?;
    crate::past::reach::print(terminal, check.checker.expiry().map_err(cli_error)?);
    terminal.object("checked", &report);
    terminal.line(&report);
    if report.rows.iter().any(|row| row.stuck > 0) && !terminal.is_json() {
        print_waiting(terminal, arguments);
    }
    if report.verdict == Verdict::Violated {
        terminal.line("\nA corrected release does not handle old events again; see docs/guides/check.md.");
        terminal
            .line(format_args!("Once they are settled, accept them in {} with a reason:", arguments.file.display()));
        terminal.line(report.acceptances().join("\n"));
    }
    Ok(match report.verdict {
        Verdict::Passed => Exit::Passed,
        Verdict::Violated => Exit::Violated,
        Verdict::Mistake => Exit::Usage,
        _ => Exit::Inconclusive,
    })
}

/// Prints the parked keys of all services, since any of them may hold up a stuck id. A failure here changes no verdict.
fn print_waiting(terminal: &Terminal, arguments: &CheckArguments) {
    match overview(arguments) {
        Ok(mut overview) => {
            overview.services.iter_mut().for_each(|service| service.parked.truncate(PARKED_KEYS_MAX));
            for service in overview.services.iter().filter(|service| service.keys_parked > 0) {
                let name = &service.name;
                terminal.line(format_args!(
                    "\nStuck ids may wait for these keys, until their bus gets `dacapo retry {name} KEY` or `--all`:"
                ));
                why::print_parked(terminal, &overview, service);
            }
        }
        Err(error) => terminal.note(format_args!("cannot tell whether keys are parked: {error}")),
    }
    let flag = if arguments.bus.is_some() { "--bus" } else { "--db" };
    terminal.line(format_args!("\nBefore you repair a stuck id, run `dacapo why` with the same {flag}."));
    terminal.line("What still waits there may take the same step as your repair.");
}

fn overview(arguments: &CheckArguments) -> anyhow::Result<Overview> {
    match (&arguments.bus, &arguments.db) {
        (Some(url), _) => why::block_on(why::overview_of_bus(&arguments.client.bus(url)?)),
        // The check has warned of missing personal values already.
        (None, Some(store)) => with_default(NoSubscriber::new(), || why::overview_of_store(store)),
        (None, None) => unreachable!("clap demands --db or --bus"),
    }
}

impl Check {
    /// Judges everything that is in the log now.
    pub(crate) fn catch_up(&mut self, terminal: &Terminal) -> anyhow::Result<()> {
        // `end` is where the log ended at the first step, so that a busy log does not keep this loop going.
        let (mut since_note, mut end) = (Stopwatch::start(), None);
        loop {
            let step = self.checker.step().map_err(cli_error)?;
            if let Some(reason) = step.restart {
                terminal.note(format_args!("reading the whole log again, since {reason}"));
                // A monitor with the same cache may have seen an edit.
                if let Some(rules) = self.file.reload().map_err(Usage::error)? {
                    self.checker.set_rules(rules);
                }
            } else if step.has_reached(*end.get_or_insert(step.end)) {
                return Ok(());
            } else if since_note.elapsed() >= PROGRESS_INTERVAL {
                since_note = Stopwatch::start();
                terminal.note(format_args!("judged {} of {} events", grouped(step.position.0), grouped(step.end.0)));
            }
        }
    }
}

pub(crate) fn cli_error(error: Error) -> anyhow::Error {
    match error {
        _ if error.is_of_token() => Usage::error(error.to_string()),
        Error::Store(error) => store::cli_error(error),
        Error::Monitor(_) => Usage::error(error.to_string()),
        error => anyhow::anyhow!("{error}"),
    }
}

fn parse_moment(text: &str) -> Result<Moment, String> {
    if text == "last" {
        return Ok(Moment::LastEvent);
    }
    calendar::parse(text).map(Moment::At).ok_or_else(|| "write a time such as 2027-03-01T12:00Z, or `last`".to_owned())
}

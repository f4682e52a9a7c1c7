//! `dacapo copy`: copies a store into a new one. Each of the two may be a SQLite file or a PostgreSQL log.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use dacapo_backends::{copy, location};
use dacapo_picture::words::{count, grouped};
use dacapo_terminal::{Terminal, exit::Exit, interrupt::Interrupt, stopwatch::Stopwatch, strong};
use serde::Serialize;

use crate::store;

/// Printed below the options of `--help`.
const HELP: &str = "\
The copy contains the events, completions, services and lanes of one moment, and ends with the same head. No bus can use it before it is complete. To move a log, stop its buses first: what they accept later is not copied.";

/// The time between two lines of progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// `copy`
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(crate) struct CopyArguments {
    /// The store to read, a file or a postgres:// address; it is not changed
    #[arg(long, value_name = "FILE|URL")]
    from: PathBuf,
    /// A new file, or a log on PostgreSQL that is new or empty
    #[arg(long, value_name = "FILE|URL")]
    to: PathBuf,
}

/// The result, for `--json`.
#[derive(Serialize)]
struct CopyLine {
    from: String,
    to: String,
    head: String,
    position: u64,
    completions: u64,
    services: u64,
    lanes: u64,
    events_since: u64,
}

/// Copies, and prints the head.
pub(crate) fn run(terminal: &Terminal, CopyArguments { from, to }: &CopyArguments) -> anyhow::Result<Exit> {
    crate::wrong_store::check_source(from)?;
    let interrupt = Interrupt::listen()?;
    let mut since_progress = Stopwatch::start();
    let outcome = copy::copy(from, to, &mut |reached, end| {
        if since_progress.elapsed() >= PROGRESS_INTERVAL {
            terminal.note(format_args!("{} of {} events", grouped(reached.0), grouped(end.0)));
            since_progress = Stopwatch::start();
        }
        !interrupt.is_set()
    });
    if outcome.is_err() && interrupt.is_set() {
        terminal.note("interrupted: there is no copy that a bus could use; the same command begins anew");
        return Ok(Exit::Interrupted);
    }
    let copy::Copied { head, completions, standing, events_since, .. } = outcome.map_err(store::cli_error)?;
    let (from, to) = (location::shown(from), location::shown(to));
    let (position, services, lanes) = (head.position.0, standing.services.len() as u64, standing.lanes.len() as u64);
    terminal.line(format_args!(
        "{} {}, {}, {} and {} to {to}",
        strong("copied"),
        count(position, "event", "events"),
        count(completions, "completion", "completions"),
        count(services, "service", "services"),
        count(lanes, "lane behind", "lanes behind"),
    ));
    terminal.line(format_args!("{} {head}, the same in both", strong("head  ")));
    if events_since > 0 {
        let later = count(events_since, "later event is", "later events are");
        terminal.note(format_args!("a bus is writing to {from}: {later} not in the copy"));
    }
    let head = head.to_string();
    terminal.object("copied", &CopyLine { from, to, head, position, completions, services, lanes, events_since });
    Ok(Exit::Passed)
}

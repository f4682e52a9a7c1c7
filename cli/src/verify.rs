//! `dacapo verify`: whether a store is undamaged, and whether its log was altered.

use std::path::PathBuf;

use clap::Args;
use dacapo_backends::{
    StoreReader,
    sqlite::{self, ChainHead},
};
use dacapo_core::store::StoreError;
use dacapo_terminal::{Terminal, bad, exit::Exit, good, strong};
use serde::Serialize;

use crate::store;

/// Printed below the options of `--help`.
pub(crate) const HELP: &str = "\
Each event carries a hash of itself and of the event before it, so an altered event is detected. A person who can write the file could also recompute all hashes. To detect that, keep the head that this command prints in another place, and pass it with --expect the next time.";

/// `verify`
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(crate) struct VerifyArguments {
    /// The store, a file or a postgres:// address; a bus may be using it
    #[arg(long, visible_alias = "store", value_name = "FILE|URL")]
    db: PathBuf,
    /// A head that was printed earlier; the log must still contain it
    #[arg(long, value_name = "HEAD")]
    expect: Option<ChainHead>,
}

#[derive(Serialize)]
struct VerifyLine {
    head: String,
    position: u64,
    covered_as_a_whole: u64,
    altered_at: Option<u64>,
    why: Option<String>,
}

/// Checks the hash chain, then the rest of the store.
pub(crate) fn run(terminal: &Terminal, arguments: &VerifyArguments) -> anyhow::Result<Exit> {
    let lacks_log = sqlite::lacks_log(&arguments.db);
    let mut reader = StoreReader::open(&arguments.db).map_err(store::cli_error)?;
    let report = reader.verify_chain(arguments.expect).map_err(store::cli_error)?;
    // What the chain does not cover: indices, heads, completions, lanes.
    let integrity = reader.check();
    let (altered_at, why) = match (&report.altered, &integrity) {
        (Some(altered), _) => (Some(altered.position.0), Some(altered.why.clone())),
        (None, Err(error @ StoreError::Io(_))) => return Err(store::cli_error(error.clone())),
        (None, Err(error)) => (None, Some(error.to_string())),
        (None, Ok(())) => (None, None),
    };
    let head = report.head.to_string();
    let is_intact = why.is_none();
    match (altered_at, &why) {
        (Some(position), Some(why)) => terminal.line(format_args!("{} at position {position}: {why}", bad("altered"))),
        (None, Some(why)) => terminal.line(format_args!("{}: {why}", bad("damaged"))),
        (_, None) => {
            terminal.line(format_args!(
                "{} all {} events, and everything else in the store",
                good("intact"),
                report.head.position
            ));
        }
    }
    terminal.line(format_args!("{} {head}", strong("head ")));
    if report.covered_as_a_whole.0 > 0 {
        let until = report.covered_as_a_whole;
        terminal.note(format_args!("events up to {until} were written before events had hashes, and share one hash"));
    }
    if lacks_log {
        let shown = arguments.db.display();
        terminal.note(format_args!(
            "{shown} needs its write-ahead log, and {shown}-wal is missing or empty: if this is a copy of a store that was \
             in use, its last events are missing"
        ));
    }
    let covered_as_a_whole = report.covered_as_a_whole.0;
    terminal.object(
        "verified",
        &VerifyLine { head, position: report.head.position.0, covered_as_a_whole, altered_at, why },
    );
    Ok(if is_intact { Exit::Passed } else { Exit::Violated })
}

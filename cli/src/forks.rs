//! `dacapo fork` copies a store up to a moment into a new one. `dacapo join` merges two stores into a new one.

use std::path::{Path, PathBuf};

use clap::Args;
use dacapo_backends::{
    clock::SystemClock,
    forks::{self, Conflicts, ForkOptions, Made, Source, Target},
    sqlite::Options,
};
use dacapo_core::{Position, TokenName, hooks::Clock as _, moment::Moment, store::StoreError};
use dacapo_picture::words::count;
use dacapo_terminal::{Terminal, exit::Exit, good, interrupt::Interrupt};
use serde_json::json;

use crate::{old_calls::OldCalls, store::cli_error, wrong_store};

/// `fork`
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of its own")]
pub(crate) struct ForkArguments {
    /// The store: a file or a `postgres://` address. It is only read, and a bus may be using it
    store: PathBuf,
    /// The file of the fork, which must not exist
    to: PathBuf,
    /// A time (2026-03-01T12:00Z), a position (4711) or a version (acc-3@7)
    #[arg(long, value_name = "MOMENT", default_value = "now")]
    at: Moment,
    /// Deliver what was open at that moment, make its calls, and let timers have their effect
    #[arg(long)]
    redeliver: bool,
    /// Let timers have their effect
    #[arg(long)]
    timers: bool,
    /// Keep the access tokens and the personal values, for a fork that takes the original's place
    #[arg(long)]
    keep_tokens: bool,
    /// Move the declared personal fields out of old events, so that they can be forgotten; begins a new hash chain
    #[arg(long)]
    personal: bool,
}

/// `join`
#[derive(Debug, Args)]
pub(crate) struct JoinArguments {
    /// A store: a file or a `postgres://` address. It is only read
    first: PathBuf,
    /// The other one
    second: PathBuf,
    /// The file of the result, which must not exist
    #[arg(short, long, value_name = "FILE")]
    output: PathBuf,
}

/// Makes a fork.
pub(crate) fn fork(terminal: &Terminal, arguments: ForkArguments) -> anyhow::Result<Exit> {
    let ForkArguments { store, to, at, redeliver, timers, keep_tokens, personal } = arguments;
    wrong_store::check_source(&store)?;
    let options = ForkOptions { at, redeliver, timers, keep_tokens, personal };
    let Some(fork) = write_store(&to, |target| forks::fork(&mut Source::open(&store)?, target, &options))? else {
        return Ok(Exit::Interrupted);
    };
    // Without these flags, nothing that led to the original's later calls runs again.
    let original = (redeliver || timers).then_some((store.as_path(), Position(fork.events)));
    print_summary(terminal, "forked", &to, &fork, &OldCalls::in_store(&to, original)?);
    if personal {
        terminal.note("the original and its backups still hold the values in clear");
        if !(redeliver && keep_tokens) {
            terminal.note("a fork that is to take the original's place needs --redeliver and --keep-tokens");
        }
    }
    Ok(Exit::Passed)
}

/// Joins two stores, or lists their conflicts.
pub(crate) fn join(terminal: &Terminal, arguments: &JoinArguments) -> anyhow::Result<Exit> {
    let JoinArguments { first, second, output } = arguments;
    wrong_store::check_source(first)?;
    wrong_store::check_source(second)?;
    let conflicts =
        match write_store(output, |target| forks::join(&mut [Source::open(first)?, Source::open(second)?], target))? {
            None => return Ok(Exit::Interrupted),
            Some(Ok(made)) => {
                print_summary(terminal, "joined", output, &made, &OldCalls::in_store(output, None)?);
                return Ok(Exit::Passed);
            }
            Some(Err(conflicts)) => conflicts,
        };
    terminal.object("conflicts", &conflicts);
    let Conflicts { keys, ids, .. } = conflicts;
    for (key, version) in &keys {
        terminal.line(format_args!("key {key}: both have changed it; they differ at version {version}"));
    }
    for (id, [one, other]) in &ids {
        terminal.line(format_args!("id {id}: different contents, at the positions {one} and {other}"));
    }
    terminal.line(format_args!(
        "nothing was written: the stores conflict in {} and {}; fork one of them before these events, and join that",
        count(keys.len() as u64, "key", "keys"),
        count(ids.len() as u64, "id", "ids")
    ));
    Ok(Exit::Differ)
}

/// Calls `make` to write a new store at `path`. Returns `None` if Ctrl-C interrupts it.
fn write_store<T>(path: &Path, make: impl FnOnce(&Target<'_>) -> Result<T, StoreError>) -> anyhow::Result<Option<T>> {
    let (interrupt, now) = (Interrupt::listen()?, SystemClock::new().now().wall);
    match make(&Target { path, options: Options::default(), now, go_on: &|| !interrupt.is_set() }) {
        Err(_) if interrupt.is_set() => Ok(None),
        made => made.map(Some).map_err(cli_error),
    }
}

fn print_summary(terminal: &Terminal, verb: &str, path: &Path, result: &Made, old_calls: &OldCalls) {
    let (Made { events, head, origin, completions, open, voided, .. }, path) = (result, path.display().to_string());
    let object = json!({
        "path": path, "events": events, "completions": completions, "open": open, "voided": voided,
        "head": head.to_string(), "origin": origin, "old_calls": old_calls,
    });
    terminal.object(verb, &object);
    let (events, completions) = (count(*events, "event", "events"), count(*completions, "completion", "completions"));
    terminal.line(format_args!("{} {path} holds {events} and {completions}, and is checked", good(verb)));
    for parent in &origin.from {
        terminal.line(format_args!("  from {} up to {}", parent.store, parent.head));
    }
    if origin.new_chain {
        terminal.line(format_args!("  its own chain ends at {head}"));
    }
    if origin.passed_over > 0 {
        let open = count(origin.passed_over, "open delivery is", "open deliveries are");
        terminal.line(format_args!("  {open} passed over; --redeliver changes that"));
    }
    if *open > 0 {
        terminal.line(format_args!("  {} open", count(*open, "delivery is", "deliveries are")));
    }
    if origin.has_placeholders {
        terminal.line("  its personal values are placeholders, unless they are older than their declaration");
    }
    if origin.holds_timers {
        terminal.line("  timers have no effect on it");
    }
    if !voided.is_empty() {
        let names: Vec<&str> = voided.iter().map(TokenName::as_str).collect();
        terminal.line(format_args!("  void tokens: {}; make others with `dacapo token new --db`", names.join(", ")));
    }
    old_calls.warn(terminal);
}

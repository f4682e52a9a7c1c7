//! `dacapo restore`: replaces a store with a backup. No bus may be using the store. With `--lost`, it brings back the
//! events that came after the backup.

mod give_up;
mod lost;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use clap::Args;
use dacapo_backends::{
    SqliteReader,
    clock::SystemClock,
    lost::{may_have_causes_by_place, may_have_keys_by_place},
    sqlite::{self, After, Former, Revocations},
};
use dacapo_core::{
    TokenName, WallTime, duration,
    hooks::Clock as _,
    store::{Query, Reader, StoreError},
};
use dacapo_picture::{calendar, words::count};
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    shell::quote,
    strong,
};
use serde::Serialize;

use crate::{old_calls::OldCalls, store};

/// Printed below the options of `--help`.
pub(crate) const HELP: &str = "\
Nothing is deleted: the existing store is renamed, and the new name printed. Events that were accepted after the backup was made are not in it. Bring them back, with their timers and calls, before you start the bus:

  dacapo restore monday.db --db bus.db
  dacapo restore --lost bus.db.before-restore --db bus.db

The second command also works on a database that was restored with its own tools. If either is interrupted, repeat it: until then, no bus starts on the store.";

/// The warning about calls of Dacapo 0.4.0 or earlier, which may get another idempotency key if they are made again.
const OLD_KEYS_WARNING: &str = "if Dacapo 0.4.0 or before has made a call that this log lacks, or an event that led to it, \
    upgraded services make it again under another idempotency key, so it may take effect twice; bring the lost calls \
    back, or run the releases of that time until the services have caught up. Ignore this if no such release has run \
    since the backup";

/// `restore`
#[derive(Debug, Args)]
#[command(after_help = HELP)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct RestoreArguments {
    /// A file made by `dacapo backup`; it is not changed
    #[arg(value_name = "BACKUP", required_unless_present_any = ["lost", "give_up", "forgotten"])]
    backup: Option<PathBuf>,
    /// The store to replace or create; with --lost the restored one, also a postgres:// address. No bus may be using it
    #[arg(long, value_name = "FILE")]
    db: PathBuf,
    /// Bring back what came after the backup, from the former store or from the output of `dacapo events --json`
    #[arg(long, value_name = "FROM")]
    #[arg(conflicts_with_all = ["backup", "without_log", "personal", "without_personal", "without_forgotten"])]
    lost: Option<PathBuf>,
    /// With --lost: leave out what handlers produced, so that services handle the events again. Calls stay, with what led to them
    #[arg(long, requires = "lost", conflicts_with = "backup")]
    redeliver: bool,
    /// Give up a restore that was interrupted, so that a bus may start on the store as it is
    #[arg(long, conflicts_with_all = ["backup", "lost", "redeliver", "without_log"])]
    #[arg(conflicts_with_all = ["personal", "without_personal", "forgotten", "without_forgotten"])]
    give_up: bool,
    /// Accept a file that was copied while in use, without its -wal file; the last events may be missing
    #[arg(long)]
    without_log: bool,
    /// The personal values of this backup, or of a later one [default: BACKUP.personal]
    #[arg(long, value_name = "FILE")]
    personal: Option<PathBuf>,
    /// Restore without the file of personal values: all of them are forgotten
    #[arg(long, conflicts_with = "personal")]
    without_personal: bool,
    /// A list of forgotten persons, in addition to the one beside the store; repeatable. Alone, it is applied to a restored database
    #[arg(long, value_name = "FILE")]
    forgotten: Vec<PathBuf>,
    /// Restore without a list of forgotten persons: values that were forgotten after the backup come back
    #[arg(long, conflicts_with = "forgotten")]
    without_forgotten: bool,
}

/// The result of a restore, as `--json` prints it.
#[derive(Serialize)]
struct RestoreLine {
    path: PathBuf,
    position: u64,
    term: u64,
    /// The time of the backup's last event that is not the bus's own.
    last_event: Option<String>,
    /// How many persons were forgotten after the backup, and have been forgotten again by the restore.
    forgotten: usize,
    /// The path to which the replaced store was moved.
    aside: Option<PathBuf>,
    /// The last position at which both logs are equal. This and the next fields are `None` if the replaced store is unreadable.
    common: Option<u64>,
    /// How many events only the replaced store has. `from` and `until` are their time span.
    events_after: Option<u64>,
    from: Option<String>,
    until: Option<String>,
    /// Why the replaced store cannot be read.
    unreadable: Option<String>,
    /// The command that brings back what only the replaced store has.
    bring_back: Option<String>,
    old_calls: OldCalls,
}

pub(crate) fn run(terminal: &Terminal, arguments: &RestoreArguments) -> anyhow::Result<Exit> {
    match (&arguments.backup, &arguments.lost) {
        (Some(backup), _) => restore_backup(terminal, arguments, backup),
        (None, Some(from)) => lost::run(terminal, arguments, from),
        (None, None) if arguments.give_up => give_up::run(terminal, &arguments.db),
        (None, None) => lost::only_forget(terminal, arguments),
    }
}

/// Replaces the store with the backup, and reports which events the backup lacks.
fn restore_backup(terminal: &Terminal, arguments: &RestoreArguments, backup: &Path) -> anyhow::Result<Exit> {
    store::must_be_file(backup)?;
    store::must_be_file(&arguments.db)?;
    let mut options = sqlite::RestoreOptions::default();
    options.without_log = arguments.without_log;
    options.values.clone_from(&arguments.personal);
    options.without_values = arguments.without_personal;
    options.lists.clone_from(&arguments.forgotten);
    options.without_list = arguments.without_forgotten;
    let restored = sqlite::restore_with(backup, &arguments.db, &options).map_err(|error| match error {
        StoreError::NotAStore(sentence) => Usage::error(sentence),
        // This can only be the backup, because damage to the existing store is not an error.
        StoreError::Damaged(why) => Usage::error(format!("the backup is damaged: {why}; restore another one")),
        error => anyhow::Error::new(error),
    })?;
    // `former` is the store that was replaced, and `after` says what it has beyond the backup.
    let after = restored.former.as_ref().and_then(|former| former.after.as_ref().ok());
    // A bus that found no store may have created a new one, which does not continue the backup.
    let continues_backup = after.is_some_and(|after| after.events > 0 && after.common == restored.position);
    let aside = restored.former.as_ref().map(|former| former.path.as_path());
    let bring_back = aside.filter(|_| continues_backup).map(|aside| command(aside, &restored.path));
    let old_calls = OldCalls::in_store(&restored.path, aside.zip(after.map(|after| after.common)))?;
    let mut log = SqliteReader::open_read_only(&restored.path)?;
    let last_event = last_activity(&mut log)?;
    terminal.object(
        "restored",
        &RestoreLine {
            path: restored.path.clone(),
            position: restored.position.0,
            term: restored.term.0,
            last_event: last_event.map(calendar::show),
            forgotten: restored.forgotten,
            aside: restored.former.as_ref().map(|former| former.path.clone()),
            common: after.map(|after| after.common.0),
            events_after: after.map(|after| after.events),
            from: after.and_then(|after| after.from).map(calendar::show),
            until: after.and_then(|after| after.until).map(calendar::show),
            unreadable: restored.former.as_ref().and_then(|former| former.after.clone().err()),
            bring_back: bring_back.clone(),
            old_calls,
        },
    );
    terminal.line(format_args!(
        "{} {} from {}: checked, log up to position {}",
        strong("restored"),
        restored.path.display(),
        backup.display(),
        restored.position,
    ));
    if let Some(damage) = &restored.damage {
        terminal.aside(format_args!("warning: {damage}"));
    }
    print_forgotten(terminal, restored.forgotten);
    print_revocations(terminal, &restored.revocations);
    if let Some(former) = &restored.former {
        terminal.line(format_args!(
            "{} the replaced store is now {}, with all its files",
            strong("kept    "),
            former.path.display()
        ));
        terminal.line(describe_missing(former));
    }
    if let Some(command) = bring_back {
        terminal
            .line(format_args!("Before you start the bus, bring them back with their timers and calls:\n  {command}"));
    } else {
        terminal.line(format_args!(
            "If you have later events in an export or in a former store, bring them back before you start \
             the bus:\n  {}",
            command(Path::new("FILE"), &restored.path)
        ));
    }
    // The replaced store may itself have been created after the loss, so it does not prove that nothing is missing.
    let since = last_event.map_or_default(|time| format!(" since {}", calendar::show(time)));
    terminal.line(format_args!(
        "Otherwise they are lost, and a charge may lack its order. Compare the log with the records of external services{since}."
    ));
    old_calls.warn(terminal);
    warn_of_age(terminal, "backup", last_event);
    if restored.has_timers {
        terminal.aside(
            "warning: unless later events are brought back, timers are as in the backup: cancelled ones return, so those that were cancelled or \
             replaced since will fire; overdue ones fire as soon as a bus starts",
        );
    }
    if keys_may_change(&mut log, aside)? {
        terminal.aside(format_args!("warning: {OLD_KEYS_WARNING}"));
    }
    Ok(Exit::Passed)
}

/// Returns the command that brings back to `store` what only `from` has.
fn command(from: &Path, store: &Path) -> String {
    format!("dacapo restore --lost {} --db {}", quote(from.display()), quote(store.display()))
}

fn print_forgotten(terminal: &Terminal, persons: usize) {
    if persons > 0 {
        let persons = count(persons as u64, "person", "persons");
        terminal.line(format_args!("{} {persons} again, as the list says", strong("forgot  ")));
    }
}

fn print_revocations(terminal: &Terminal, Revocations { repeated, unknown, .. }: &Revocations) {
    if !repeated.is_empty() {
        let names: Vec<&str> = repeated.iter().map(TokenName::as_str).collect();
        terminal.line(format_args!("{} {} again, as in the replaced store", strong("revoked "), names.join(", ")));
    }
    if *unknown > 0 {
        terminal.aside(format_args!(
            "warning: the backup has {} that may have been revoked since; if so, revoke again",
            count(*unknown as u64, "token", "tokens")
        ));
    }
}

/// Warns of the log's age, whether or not it has calls, because calls that were lost with a disk cannot be counted.
fn warn_of_age(terminal: &Terminal, what: &str, last_event: Option<WallTime>) {
    let Some(time) = last_event else { return };
    let age = duration::show(Duration::from_micros(SystemClock::new().now().wall.0.saturating_sub(time.0)));
    terminal.aside(format_args!(
        "warning: the {what} is {age} old, by its last event. Work since then that is sent again may have outlived its \
         providers' idempotency keys, and take effect twice. A key lifetime does not hold back the calls of requests and \
         events that are sent again, so check those with the providers first"
    ));
}

/// Returns the time of the last event that is not the bus's own. The restore itself may have written events of the bus.
fn last_activity(log: &mut dyn Reader) -> Result<Option<WallTime>, StoreError> {
    let mut query = Query { newest_first: true, ..Query::default() };
    loop {
        let page = log.query(&query)?;
        let time = page.events.iter().filter(|event| !event.event_type.is_reserved()).map(|event| event.time).max();
        if time.is_some() || page.next.is_none() {
            return Ok(time);
        }
        query.cursor = page.next;
    }
}

/// Whether a call that was made after the backup may get another idempotency key if it is made again.
fn keys_may_change(restored: &mut SqliteReader, former: Option<&Path>) -> Result<bool, StoreError> {
    let mut services = restored.standing()?.services;
    // If the former store cannot be read, that has already been reported.
    if let Some(Ok(standing)) = former.map(|former| SqliteReader::open_read_only(former)?.standing()) {
        services.extend(standing.services);
    }
    Ok(may_have_keys_by_place(restored, &services)? || may_have_causes_by_place(restored, &services)?)
}

/// Describes the events that the replaced store has and the backup lacks.
fn describe_missing(Former { path, after, .. }: &Former) -> String {
    let shown = quote(path.display());
    match after {
        Err(why) => format!("Whether events are missing in the backup is unknown: {why}"),
        Ok(After { events: 0, .. }) => "The backup has every event of the replaced store.".to_owned(),
        Ok(After { common, events, from, until, .. }) => {
            let time = |time: &Option<WallTime>| time.map_or_default(calendar::show);
            format!(
                "{} not in the backup, from {} to {}. List them with `dacapo events --db {shown} after:{common}`.",
                count(*events, "event is", "events are"),
                time(from),
                time(until),
            )
        }
    }
}

//! `dacapo restore --lost`: brings back what a restored store lacks, before a bus starts on it.

use std::{
    fs::{self, File},
    io::Read as _,
    path::Path,
    sync::Arc,
    time::Duration,
};

use dacapo_backends::{
    SqliteReader, SqliteStore,
    cluster::Blocking,
    copy::Source,
    location,
    lost::{self, Former, Scope, Summary},
    personal::{self, list},
    postgres::Postgres,
    sqlite::{self, Options},
    unfinished::{RestoreMark, UnfinishedRestore},
};
use dacapo_core::{
    Event, Position,
    store::{Cleaning, Query, Recovered, Store, StoreError},
};
use dacapo_picture::{calendar, words::count};
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    interrupt::Interrupt,
};
use serde::Serialize;

use super::{OLD_KEYS_WARNING, RestoreArguments};
use crate::{old_calls::OldCalls, publish::lines::Lines, store::cli_error};

/// The first bytes of every SQLite file.
const SQLITE_HEADER: &[u8; 16] = b"SQLite format 3\0";

/// A leader that has not written for this long counts as stopped.
const LEADER_SILENCE: Duration = Duration::from_secs(3);

/// The result, as `--json` prints it.
#[derive(Serialize)]
struct BroughtBack<'a> {
    #[serde(flatten)]
    summary: &'a Summary,
    old_calls: OldCalls,
}

pub(super) fn run(terminal: &Terminal, arguments: &RestoreArguments, from: &Path) -> anyhow::Result<Exit> {
    let db = &arguments.db;
    let name = |store: &Path| location::shown(&fs::canonicalize(store).unwrap_or_else(|_| store.to_owned()));
    if name(from) == name(db) {
        return Err(Usage::error(
            "--lost and --db name the same store; give the former store or an export with --lost",
        ));
    }
    if let Some(address) = location::address(db).map_err(cli_error)? {
        // The source is checked first, because the new term that a restore begins cannot be taken back.
        check_readable(from).map_err(cli_error)?;
        let mut store = Blocking::open(async move { Postgres::open_existing(&address).await }).map_err(cli_error)?;
        let recovered = store.recover_as_restored().map_err(cli_error)?;
        let exit = with_mark(terminal, arguments, from, &mut store, &recovered).map_err(cli_error)?;
        store.show().map_err(cli_error)?;
        return Ok(exit);
    }
    if sqlite::is_being_replaced(db) {
        return Err(Usage::error(UnfinishedRestore::Backup.refusal(&location::shown(db))));
    }
    if crate::wrong_store::is_missing(db) {
        return Err(Usage::error(format!("there is no store {}; restore the backup first", location::shown(db))));
    }
    let open = || SqliteStore::open_with(db, Options { alone: true, ..Options::default() }).map_err(cli_error);
    if !arguments.redeliver && is_store(from) && !location::is_address(from) {
        // A former store that cannot be read is reported below.
        if let Ok(mut former) = SqliteReader::open_read_only(from) {
            open()?.take_back_repeats(&mut former).map_err(|error| cli_error(unreadable(from, error)))?;
        }
    }
    let mut store = open()?;
    let recovered = store.recover().map_err(cli_error)?;
    with_mark(terminal, arguments, from, &mut store, &recovered).map_err(cli_error)
}

/// Applies the lists of forgotten persons to a database that was restored with its own tools, if there is nothing to bring back.
pub(super) fn only_forget(terminal: &Terminal, arguments: &RestoreArguments) -> anyhow::Result<Exit> {
    let Some(address) = location::address(&arguments.db).map_err(cli_error)? else {
        return Err(Usage::error("no backup is named; give the file that is to be restored"));
    };
    let listed = read_lists(arguments).map_err(cli_error)?;
    let mut store = Blocking::open(async move { Postgres::open_existing(&address).await }).map_err(cli_error)?;
    store.recover_as_restored().map_err(cli_error)?;
    forget_again(terminal, &mut store, listed).and_then(|()| store.show()).map_err(cli_error)?;
    terminal.line("the log counts as restored, and has all entries of the list");
    Ok(Exit::Passed)
}

fn read_lists(arguments: &RestoreArguments) -> Result<Vec<list::Entry>, StoreError> {
    let lists: Result<Vec<_>, _> = arguments.forgotten.iter().map(|path| list::read_file(path)).collect();
    Ok(lists?.concat())
}

/// Checks that the source can be read. A pipe is not checked, since it can be read only once.
fn check_readable(from: &Path) -> Result<(), StoreError> {
    let is_pipe = from.exists() && !from.is_file() && !from.is_dir();
    if is_pipe {
        Ok(())
    } else if is_store(from) {
        open_former(from).map(drop).map_err(|error| unreadable(from, error))
    } else {
        read_export(from).map(drop)
    }
}

/// Brings the events back. Meanwhile the store is marked as having an unfinished restore, so that no bus starts on it.
fn with_mark(
    terminal: &Terminal,
    arguments: &RestoreArguments,
    from: &Path,
    store: &mut (impl Store + RestoreMark),
    recovered: &Recovered,
) -> Result<Exit, StoreError> {
    let earlier = store.unfinished_restore()?;
    if earlier == Some(UnfinishedRestore::Dump) {
        return Err(StoreError::NotAStore(UnfinishedRestore::Dump.refusal(&location::shown(&arguments.db))));
    }
    store.mark_unfinished()?;
    let outcome = bring_back(terminal, arguments, from, store, recovered);
    let is_finished = match &outcome {
        Ok(exit) => *exit == Exit::Passed,
        // `NotAStore` is also the error for bad input. If that has changed nothing, the mark is removed again.
        Err(StoreError::NotAStore(_)) if earlier.is_none() => {
            let end_of_log = store.query(&Query { limit: 1, ..Query::default() })?.read_at;
            end_of_log == recovered.position
        }
        Err(_) => false,
    };
    if is_finished {
        store.mark_finished()?;
    }
    outcome
}

fn bring_back(
    terminal: &Terminal,
    arguments: &RestoreArguments,
    from: &Path,
    store: &mut dyn Store,
    recovered: &Recovered,
) -> Result<Exit, StoreError> {
    let listed = read_lists(arguments)?;
    // `from` is either the former store or an export, for which `source` is `None`.
    let mut source =
        if is_store(from) { Some(open_former(from).map_err(|error| unreadable(from, error))?) } else { None };
    let is_export = source.is_none();
    let mut former = if let Some(source) = &mut source {
        Former::of_source(source, store).map_err(|error| unreadable(from, error))?
    } else {
        let again = from.is_file().then(|| read_export(from)).transpose()?;
        Former::of_export(read_export(from)?, again, store)?
    };
    let scope = if arguments.redeliver { Scope::Repair } else { Scope::Everything };
    let interrupt = Interrupt::listen().map_err(|error| StoreError::Io(error.to_string()))?;
    let how = (scope, personal::salts());
    let Some(summary) = lost::bring_back(store, recovered, &mut former, how, &mut |_| !interrupt.is_set())? else {
        terminal.aside("interrupted; no bus starts on the store until you run this again, and nothing is doubled");
        return Ok(Exit::Interrupted);
    };
    let last = store.query(&Query { newest_first: true, limit: 1, ..Query::default() })?.events.pop();
    let Recovered { services, lanes, position, .. } = store.recover()?;
    let mut old_calls = OldCalls::open_in(store, &services, &lanes, position)?;
    if let Some(since) = summary.calls_left_out_since {
        old_calls.missing.add(summary.calls_left_out, since);
    }
    terminal.object("brought_back", &BroughtBack { summary: &summary, old_calls });
    print_summary(terminal, &summary, last.as_deref());
    old_calls.warn(terminal);
    super::warn_of_age(terminal, "restored log", super::last_activity(store)?);
    forget_again(terminal, store, listed)?;
    // Dacapo 0.4.0 and earlier derived an idempotency key *by place*: from the index of the call, or of its cause, in a step.
    let left_out_calls_may_change = summary.causes_by_place > 0 && summary.calls_left_out > 0;
    let mut keys_may_change = summary.keys_by_place > 0 || left_out_calls_may_change;
    if is_export {
        terminal.aside("note: an export may end before the former log did; what came after its last line stays lost");
        keys_may_change |=
            lost::may_have_keys_by_place(store, &services)? || lost::may_have_causes_by_place(store, &services)?;
    }
    if keys_may_change {
        terminal.aside(format_args!("warning: {OLD_KEYS_WARNING}"));
    }
    Ok(Exit::Passed)
}

fn is_store(location: &Path) -> bool {
    let mut header = [0; SQLITE_HEADER.len()];
    // A pipe is not read, because that would consume the beginning of an export.
    let is_read = location.is_file() && File::open(location).and_then(|mut it| it.read_exact(&mut header)).is_ok();
    location::is_address(location) || (is_read && header == *SQLITE_HEADER)
}

fn open_former(location: &Path) -> Result<Source, StoreError> {
    if let Some(address) = location::address(location)? {
        let former = Blocking::open(async move { Postgres::open_existing(&address).await })?;
        let (_, has_leader) = former.watch_leader(LEADER_SILENCE)?;
        if has_leader {
            let sentence = "nothing was brought back: a bus still leads the former log, so both logs would fire timers \
                            and make calls; stop all buses, standbys too";
            return Err(StoreError::NotAStore(sentence.to_owned()));
        }
    } else if sqlite::lacks_log(location) {
        tracing::warn!("{}-wal is missing or empty, so the latest events may be missing", location.display());
    }
    Source::open(location)
}

fn unreadable(former: &Path, error: StoreError) -> StoreError {
    let StoreError::Damaged(why) = error else { return error };
    StoreError::NotAStore(format!(
        "nothing was brought back, since {} is damaged: {why}; give an export, such as what `dacapo events --json` still \
         prints of it",
        location::shown(former)
    ))
}

/// Reads the events of an export, which is the output of `dacapo events --json`.
fn read_export(path: &Path) -> Result<impl Iterator<Item = Result<Arc<Event>, StoreError>>, StoreError> {
    let shown = location::shown(path);
    let file = File::open(path).map_err(|error| StoreError::NotAStore(format!("cannot read {shown}: {error}")))?;
    let mut lines = Lines::of(file).peekable();
    if lines.peek().is_none() {
        return Err(StoreError::NotAStore(format!("{shown} is empty; give the former store, or an export of it")));
    }
    let mut previous = Position::ZERO;
    let mut parse = move |text: String| {
        let event: Event = serde_json::from_str(&text)
            .map_err(|error| format!("it is no event as `dacapo events --json` prints one ({error})"))?;
        if event.position <= previous {
            return Err(format!("position {} follows {previous}; give one log, in its order", event.position));
        }
        previous = event.position;
        Ok(Arc::new(event))
    };
    Ok(lines.map(move |(number, text)| {
        let refusal = |why| StoreError::NotAStore(format!("nothing was brought back: line {number} of {shown}: {why}"));
        text.and_then(&mut parse).map_err(refusal)
    }))
}

/// Repeats the forgettings in `listed` that the log still lacks, and removes what is left of forgotten values.
fn forget_again(terminal: &Terminal, store: &mut dyn Store, mut listed: Vec<list::Entry>) -> Result<(), StoreError> {
    let (own, log_id) = list::of_log(|query| store.query(query))?;
    if !listed.is_empty() && listed.iter().all(|entry| Some(entry.log) != log_id) {
        let sentence = "nobody was forgotten, since the list is about another log; run this again with the right one";
        return Err(StoreError::NotAStore(sentence.to_owned()));
    }
    listed.retain(|entry| Some(entry.log) == log_id);
    listed.sort_by_key(|entry| entry.time);
    super::print_forgotten(terminal, list::repeat(store, &own, listed)?.unwrap_or_default());
    if store.clean()? == Cleaning::Waits {
        terminal.aside("warning: a reader holds the store, so forgotten values stay in its files until a bus starts");
    }
    Ok(())
}

fn print_summary(terminal: &Terminal, summary: &Summary, last: Option<&Event>) {
    terminal.line(format_args!(
        "brought back {} ({}, {}) and {}",
        count(summary.events, "event", "events"),
        count(summary.timer_changes, "change of a timer", "changes of timers"),
        count(summary.calls, "call", "calls"),
        count(summary.completions, "completion", "completions"),
    ));
    if let Some(last) = last {
        terminal.line(format_args!("the log ends at position {}, at {}", last.position, calendar::show(last.time)));
    }
    if summary.left_out > 0 {
        terminal.line(format_args!("left out {} that came of handlers", count(summary.left_out, "event", "events")));
    }
    if summary.gaps > 0 {
        let events = count(summary.gaps, "event", "events");
        terminal.aside(format_args!("warning: the export lacks {events} between the backup and its last line"));
    }
    if !summary.in_doubt.is_empty() {
        let types: Vec<_> =
            summary.in_doubt.iter().map(|(event_type, times)| format!("{times} of {event_type}")).collect();
        terminal.aside(format_args!(
            "warning: an export does not show handlings without an effect, so some events are delivered again: {}; their \
             handlers see later states, and may now make a call; give the former store if you have it",
            types.join(", ")
        ));
    }
    for service in &summary.may_lack_types {
        let name = dacapo_terminal::shell::quote(service);
        terminal.aside(format_args!(
            "warning: {service} is newer than the backup, and an export shows only the types that it has handled with an effect; \
             it misses the waiting events of any other, until you run `dacapo types {name} --from-beginning TYPE` on the started bus"
        ));
    }
    for (service, kept) in &summary.kept {
        let types: Vec<_> = kept.iter().map(|(event_type, times)| format!("{times} of {event_type}")).collect();
        terminal.aside(format_args!(
            "warning: these events of {service} are not undone, since calls depend on their steps: {}; if they are wrong, \
             publish events that correct them",
            types.join(", ")
        ));
    }
}

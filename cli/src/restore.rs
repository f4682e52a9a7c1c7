//! `dacapo restore`: replaces a store, which no bus may be using, by a backup.

use std::path::PathBuf;

use clap::Args;
use dacapo_backends::sqlite::{self, After, Former};
use dacapo_core::{WallTime, store::StoreError};
use dacapo_reporting::calendar;
use serde::Serialize;

use crate::{
    exit::{Exit, Usage},
    store,
    terminal::{Terminal, count, strong},
};

/// Printed below the options of `--help`.
pub(crate) const HELP: &str = "\
Nothing is deleted: the existing store is renamed, and the new name printed. Events that were accepted after the backup was made are not in it. Let their publishers send them again, with the same ids. Services produce theirs again by themselves.";

/// `restore`
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(crate) struct RestoreArguments {
    /// A file made by `dacapo backup`; it is not changed
    #[arg(value_name = "BACKUP")]
    backup: PathBuf,
    /// The store to replace or create; no bus may be using it
    #[arg(long, alias = "store", value_name = "FILE")]
    db: PathBuf,
    /// Accept a file that was copied while in use, without its -wal file; the last events may be missing
    #[arg(long)]
    without_log: bool,
    /// The personal values of this backup, or of a later one [default: BACKUP.personal]
    #[arg(long, value_name = "FILE")]
    personal: Option<PathBuf>,
    /// Do without that file: all personal values are forgotten
    #[arg(long, conflicts_with = "personal")]
    without_personal: bool,
    /// A list of the forgotten, besides the one beside the store; repeatable
    #[arg(long, value_name = "FILE")]
    forgotten: Vec<PathBuf>,
    /// Do without such a list: values that were forgotten after the backup come back
    #[arg(long, conflicts_with = "forgotten")]
    without_forgotten: bool,
}

/// For a program.
#[derive(Serialize)]
struct Restored {
    path: PathBuf,
    position: u64,
    term: u64,
    /// Persons who were forgotten after the backup, and now again.
    forgotten: usize,
    /// Where the replaced store is now.
    aside: Option<PathBuf>,
    /// The last position at which both logs are equal; none, like the following fields, if the replaced store is
    /// unreadable.
    common: Option<u64>,
    /// Events that only the replaced store has.
    events_after: Option<u64>,
    from: Option<String>,
    until: Option<String>,
    /// Why the replaced store cannot be read.
    unreadable: Option<String>,
}

/// Restores, and reports which events the backup does not have.
pub(crate) fn run(terminal: &Terminal, arguments: &RestoreArguments) -> anyhow::Result<Exit> {
    store::must_be_file(&arguments.backup)?;
    store::must_be_file(&arguments.db)?;
    let mut how = sqlite::RestoreOptions::default();
    how.without_log = arguments.without_log;
    (how.values, how.without_values) = (arguments.personal.clone(), arguments.without_personal);
    (how.lists, how.without_list) = (arguments.forgotten.clone(), arguments.without_forgotten);
    let restored = sqlite::restore_with(&arguments.backup, &arguments.db, &how).map_err(|error| match error {
        StoreError::NotAStore(sentence) => Usage::error(sentence),
        // Of the store that is there, damage is no error.
        StoreError::Damaged(why) => Usage::error(format!("the backup is damaged: {why}; restore another one")),
        error => anyhow::Error::new(error),
    })?;
    let after = restored.former.as_ref().and_then(|former| former.after.as_ref().ok());
    terminal.object(
        "restored",
        &Restored {
            path: restored.path.clone(),
            position: restored.position.0,
            term: restored.term.0,
            forgotten: restored.forgotten,
            aside: restored.former.as_ref().map(|former| former.path.clone()),
            common: after.map(|after| after.common.0),
            events_after: after.map(|after| after.events),
            from: after.and_then(|after| after.from).map(calendar::show),
            until: after.and_then(|after| after.until).map(calendar::show),
            unreadable: restored.former.as_ref().and_then(|former| former.after.clone().err()),
        },
    );
    terminal.line(format_args!(
        "{} {} from {}: checked, log up to position {}",
        strong("restored"),
        restored.path.display(),
        arguments.backup.display(),
        restored.position,
    ));
    if restored.forgotten > 0 {
        let persons = count(restored.forgotten as u64, "person", "persons");
        terminal.line(format_args!("{} {persons} again, as the list says", strong("forgot  ")));
    }
    if let Some(former) = &restored.former {
        terminal.line(format_args!(
            "{} the replaced store is now {}, with all its files",
            strong("kept    "),
            former.path.display()
        ));
        terminal.line(events_after(former));
    }
    if restored.has_timers {
        terminal.aside(
            "warning: timers are as in the backup, so those that were cancelled or replaced since will fire; \
             overdue ones fire as soon as a bus starts",
        );
    }
    Ok(Exit::Passed)
}

/// What the replaced store holds that the backup does not.
fn events_after(Former { path, after, .. }: &Former) -> String {
    let shown = path.display();
    match after {
        Err(why) => format!("Whether events are missing in the backup is unknown: {why}"),
        Ok(After { events: 0, .. }) => "No event is missing in the backup.".to_owned(),
        Ok(After { common, events, from, until, .. }) => {
            let time = |time: &Option<WallTime>| time.map(calendar::show).unwrap_or_default();
            format!(
                "{} not in the backup, from {} to {}. List them with `dacapo events --db {shown} after:{common}`, and \
                 publish again what publishers sent. What services produced, they produce again.",
                count(*events, "event is", "events are"),
                time(from),
                time(until),
            )
        }
    }
}

//! `dacapo restore --give-up`: removes the marks of an interrupted restore. It changes no event.

use std::path::Path;

use dacapo_backends::{
    SqliteStore,
    cluster::Blocking,
    location,
    postgres::Postgres,
    sqlite::{self, Options},
    unfinished::{RestoreMark as _, UnfinishedRestore},
};
use dacapo_core::store::StoreError;
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
};
use serde_json::json;

use crate::{store::cli_error, wrong_store};

pub(super) fn run(terminal: &Terminal, db: &Path) -> anyhow::Result<Exit> {
    let shown = location::shown(db);
    let unfinished = UnfinishedRestore::of(db).map_err(cli_error)?;
    match unfinished {
        None => terminal.line(format_args!("{shown} has no unfinished restore; nothing was changed")),
        Some(UnfinishedRestore::Backup) => {
            sqlite::give_up_replacing(db).map_err(cli_error)?;
            terminal.line(format_args!("gave up putting a backup in the place of {shown}"));
            if wrong_store::is_missing(db) {
                terminal.aside("warning: there is no store now; restore a backup before you start a bus");
            } else if let Ok(Some(earlier)) = UnfinishedRestore::of(db) {
                terminal.aside(format_args!("warning: {}", earlier.refusal(&shown)));
            }
        }
        Some(UnfinishedRestore::LostEvents) => {
            give_up_lost_events(db).map_err(cli_error)?;
            terminal.line(format_args!("gave up bringing lost events back to {shown}; a bus may start on it"));
            terminal.aside(
                "warning: cancelled timers may fire, calls may be repeated, and forgotten values and revoked tokens may be back; see \
                 docs/guides/backups.md",
            );
        }
        Some(other) => return Err(Usage::error(other.refusal(&shown))),
    }
    terminal.object("given_up", &json!({ "db": shown, "was_unfinished": unfinished.is_some() }));
    Ok(Exit::Passed)
}

fn give_up_lost_events(db: &Path) -> Result<(), StoreError> {
    let Some(address) = location::address(db)? else {
        return SqliteStore::open_with(db, Options { alone: true, ..Options::default() })?.mark_finished();
    };
    let mut store = Blocking::open(async move { Postgres::open_existing(&address).await })?;
    // The new term fences off a restore that is still running.
    store.recover_alone()?;
    store.mark_finished()?;
    // This makes the commit visible to all readers.
    store.show()
}

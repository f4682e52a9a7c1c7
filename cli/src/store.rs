//! Helpers for the verbs that work on a store directly, whether it is a file or a database.

use std::path::Path;

use clap::error::{ContextKind, ContextValue};
use dacapo_backends::location;
use dacapo_core::store::StoreError;
use dacapo_terminal::exit::Usage;

/// Converts a store's error for a verb. A wrong store is a usage error, and an IO error omits how a bus would recover.
pub(crate) fn cli_error(error: StoreError) -> anyhow::Error {
    match error {
        StoreError::NotAStore(sentence) => Usage::error(sentence),
        StoreError::Io(reason) => anyhow::anyhow!("the store failed: {reason}"),
        error => anyhow::Error::new(error),
    }
}

/// Hides passwords in a clap error. It quotes the unexpected argument, which may be a database URL whose flag was forgotten.
pub(crate) fn without_password(mut error: clap::Error) -> clap::Error {
    for kind in [ContextKind::InvalidArg, ContextKind::InvalidValue, ContextKind::InvalidSubcommand] {
        if let Some(ContextValue::String(text)) = error.get(kind) {
            let shown = location::shown(Path::new(text));
            error.insert(kind, ContextValue::String(shown));
        }
    }
    error
}

/// Refuses a database address, since `backup` and `restore` work only on files.
pub(crate) fn must_be_file(store: &Path) -> anyhow::Result<()> {
    if !location::is_address(store) {
        return Ok(());
    }
    Err(Usage::error(format!(
        "{} is a database, and this command works on files; use the database's own tools, such as pg_basebackup or \
         pg_dump, or `dacapo copy`",
        location::shown(store)
    )))
}

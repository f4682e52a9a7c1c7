//! What the verbs share that work on a store directly, be it a file or a database.

use std::path::Path;

use clap::error::{ContextKind, ContextValue};
use dacapo_backends::location;
use dacapo_core::store::StoreError;

use crate::exit::Usage;

/// An error of a store as a verb reports it: the user can correct a wrong store, and no bus is here to recover.
pub(crate) fn cli_error(error: StoreError) -> anyhow::Error {
    match error {
        StoreError::NotAStore(sentence) => Usage::error(sentence),
        StoreError::Io(why) => anyhow::anyhow!("the store failed: {why}"),
        error => anyhow::Error::new(error),
    }
}

/// An error of the command line quotes what it did not expect, which may be an address whose flag was forgotten.
pub(crate) fn without_password(mut error: clap::Error) -> clap::Error {
    for kind in [ContextKind::InvalidArg, ContextKind::InvalidValue, ContextKind::InvalidSubcommand] {
        if let Some(ContextValue::String(text)) = error.get(kind) {
            let shown = location::shown(Path::new(text));
            error.insert(kind, ContextValue::String(shown));
        }
    }
    error
}

/// For `backup` and `restore`.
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

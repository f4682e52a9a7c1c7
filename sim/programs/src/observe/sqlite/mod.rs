//! The files of SQLite.

pub(crate) mod format;
pub(crate) mod schema;
pub(crate) mod snapshot;

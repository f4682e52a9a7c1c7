//! Reads SQLite's files, for trials, for stories and for the reader of rows.
//!
//! | module | content |
//! |---|---|
//! | `format`, `schema` | one page with its cells and records; a `CREATE TABLE` |
//! | `pages` | trees and the catalogue, from any source of pages |
//! | `log` | the write-ahead log |
//! | `snapshot` | the pages on a disk |
//! | `fold` | turns file calls into reads and commits |

#[cfg(all(target_os = "linux", not(elsewhere)))]
pub(super) mod fold;
pub(crate) mod format;
mod log;
pub(crate) mod pages;
pub(crate) mod schema;
pub(crate) mod snapshot;

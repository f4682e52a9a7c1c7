//! The write-ahead log: when it is merged into the file, and how a store is opened after a crash without trusting a log
//! that never reached the disk, or was damaged there.
//!
//! | module | what lives there |
//! |---|---|
//! | `log` | SQLite's write-ahead log, read without SQLite |
//! | `checkpoint` | when the log is merged into the file |
//! | `mark` | a record of how much of the log a checkpoint has begun to merge |
//! | `spare` | the copy of the log that is made when a store is opened, before the log is trusted |

pub(super) mod checkpoint;
pub(super) mod log;
pub(super) mod mark;
pub(super) mod spare;

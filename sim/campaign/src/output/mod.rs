//! The files that a campaign leaves, and the commands in them.
//!
//! | module | content |
//! |---|---|
//! | `work_directory` | `.dacapo/` |
//! | `failed_seeds` | the flags with which seeds have failed |
//! | `variants` | the variants of workflows |
//! | `record` | the recording of a run |
//! | `picture` | the page of a failure |
//! | `host_logs` | the logs beside that page |
//! | `money` | which of the bank's events move money there |
//! | `report_files` | the folder of `--report` |
//! | `stale_report` | removing an earlier report from it |
//! | `repeat` | the files in it with which a failure runs elsewhere |
//! | `commands` | commands that repeat a run |
//! | `provenance` | the commit that was run |
//! | `repository` | paths in the user's repository |

pub mod commands;
pub mod failed_seeds;
pub(crate) mod host_logs;
pub mod money;
pub(crate) mod picture;
pub mod provenance;
pub mod record;
pub mod repeat;
pub(crate) mod report_files;
pub(crate) mod repository;
mod stale_report;
pub(crate) mod variants;
pub(crate) mod work_directory;

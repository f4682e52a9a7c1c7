//! The campaigns of `dacapo sim`, their reports, and saved bugs. The command parses flags, and calls this crate.
//!
//! This crate is internal to Dacapo. Its items change in any release.
//!
//! | module | content |
//! |---|---|
//! | `subject` | what is simulated: a project, scripts, programs, or a built-in scenario |
//! | `running` | campaigns, replays and merges, from their options to their exit codes |
//! | `bugs` | saved bugs: whether they are known, fixed or accepted |
//! | `blame` | the step at which a failure became inevitable |
//! | `report` | the report of a campaign, for terminal, page, JSON, JUnit and GitHub |
//! | `output` | the files that a campaign leaves |
//! | `catalogue` | the names that `dacapo list` prints |
//! | `seed` | a seed on the command line |

#![allow(missing_docs, reason = "it is internal, and a comment that repeats a name helps nobody")]

pub mod blame;
pub mod bugs;
pub mod catalogue;
pub mod output;
pub mod report;
pub mod running;
pub mod seed;
pub mod subject;

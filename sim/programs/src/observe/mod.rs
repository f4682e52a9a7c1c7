//! Bytes and calls on files go in, and typed events come out. Trials ask for them without values, and stories with them.
//! What is not understood has the operation `Unknown`.
//!
//! | module | content |
//! |---|---|
//! | `input`, `event` | what goes in, and what comes out |
//! | `protocols` | bytes as typed messages |
//! | `sql`, `keys` | the event of a statement, and of a command of Redis |
//! | `session` | the events of a message; replies and transactions |
//! | `files`, `sqlite` | the event of a call on a file; the calls, pages and log of SQLite |
//! | `stacks` | the frames of Python and Go that have led to a call |
//! | `values` | the values of databases as JSON |
//! | `footprint`, `point` | for trials: what a request uses, and where it can be held |
//! | `story` | for reports: for which request each event happens, and its words |

mod event;
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod files;
#[cfg(all(target_os = "linux", not(elsewhere)))]
pub(crate) mod footprint;
mod input;
pub(crate) mod keys;
mod point;
pub(crate) mod protocols;
mod session;
mod sql;
pub(crate) mod sqlite;
pub(crate) mod stacks;
#[cfg(all(target_os = "linux", not(elsewhere)))]
pub(crate) mod story;
pub(crate) mod values;

pub(crate) use self::{
    input::{Observation, Packet},
    point::Point,
    sql::tokens::pieces as sql_pieces,
};

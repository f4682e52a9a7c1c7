//! Turns the network bytes and file calls of programs into typed events. Trials use the events without their values, and
//! stories with them. Anything that is not understood gets the operation `Unknown`.
//!
//! | module | content |
//! |---|---|
//! | `input`, `event` | the input of this module, and its output |
//! | `protocols` | parses bytes into typed messages |
//! | `sql`, `keys` | the event for an SQL statement, and for a Redis command |
//! | `session` | the events for a message; replies and transactions |
//! | `files`, `sqlite` | the event for a file call; SQLite's calls, pages and log |
//! | `stacks` | the Python and Go stack frames that led to a call |
//! | `values` | database values as JSON |
//! | `access_set`, `point` | for trials: what a request accesses, and where it can be paused |
//! | `story` | for reports: which request each event belongs to, and its description |

#[cfg(all(target_os = "linux", not(elsewhere)))]
pub(crate) mod access_set;
mod event;
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod files;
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

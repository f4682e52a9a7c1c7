//! Copies keys of Redis and Valkey: out of the servers of a test that is recorded, and into those of the services in a trial.
//!
//! A string travels as it is. Any other value travels as `DUMP` gives it, so no type needs code of its own.
//! Which keys a fixture has is decided in `trials::record::stores`.
//!
//! | module | content |
//! |---|---|
//! | `wire` | frames of the protocol, and a session with a server |
//! | `clients` | the commands that programs send, each with its database |
//! | `dump` | finds the keys that have changed |
//! | `fixture` | the keys of a database as tables of a plan, and how they are loaded |

mod clients;
mod dump;
mod fixture;
#[cfg(test)]
mod tests;
mod wire;

use serde::{Deserialize, Serialize};
use serde_json::Value;

pub(crate) use self::{
    clients::{Clients, Command, Usage},
    dump::Mirror,
    fixture::{KeyFixture, OwnKeys, REDIS, allows_borrowing, load},
    wire::{Logins, Session},
};

pub(crate) const USUAL_PORT: u16 = 6379;

/// Where a server listens.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Address {
    pub(crate) host: String,
    pub(crate) port: u16,
}

/// A key of a server.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Key {
    pub(crate) database: u32,
    pub(crate) name: Vec<u8>,
}

/// What a key holds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Content {
    /// As `TYPE` names it.
    pub(crate) kind: String,
    /// Its bytes, as a value of a fixture.
    pub(crate) value: Value,
    /// On the run's clock.
    pub(crate) expires_us: Option<u64>,
}

/// The keys that differ from the last dump of their server. A key without content has been deleted.
pub(crate) type Changes = Vec<(Key, Option<Content>)>;

impl Content {
    /// Whether it keeps items in an order, as a queue does.
    pub(crate) fn is_sequence(&self) -> bool {
        matches!(self.kind.as_str(), "list" | "zset" | "stream")
    }

    /// The size of its value in a plan.
    pub(crate) fn bytes(&self) -> usize {
        self.value.as_str().or_else(|| self.value["hex"].as_str()).map_or(0, str::len)
    }
}

//! What a run leaves behind besides its responses: rows in databases, and calls to providers.

use dacapo_core::{ServiceName, trace::Overlap};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Part;

/// The tables of all databases at one time.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Reading {
    /// The part of the trial that it belongs to.
    pub(crate) part: Part,
    /// One that is missing has not changed since the run began.
    pub(crate) tables: Vec<Table>,
    /// The stores that could not be read, each with the reason.
    pub(crate) unread: Vec<(String, String)>,
}

impl Reading {
    /// Whether a table could not be read, or its database, or its server.
    pub(crate) fn is_unread(&self, table: &Table) -> bool {
        let path = format!("{}/{}/", table.store, table.name);
        self.unread.iter().any(|(name, _)| path.starts_with(&format!("{name}/")))
    }
}

/// The rows of a table that differ from those with which all runs begin.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Table {
    /// Its service and database, or its file.
    pub(crate) store: String,
    /// In small letters, without its schema.
    pub(crate) name: String,
    pub(crate) columns: Vec<Column>,
    /// Rows that are new, and the new versions of changed ones.
    pub(crate) added: Vec<Vec<Value>>,
    /// Rows that are gone, and the old versions of changed ones.
    pub(crate) removed: Vec<Vec<Value>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) role: Role,
    /// It is part of the primary key.
    pub(crate) is_key: bool,
}

/// What the catalogue says of a column.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Role {
    Plain,
    /// The database issues its values, as with a sequence.
    Issued,
    Reference {
        table: String,
        column: String,
    },
    /// Its type is a time of day, with or without a date.
    Time,
}

/// A request of HTTP that a program has sent to a provider, or a mail.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Call {
    /// The request of the test that was sent last.
    pub(crate) request: (Part, u32),
    pub(crate) provider: ServiceName,
    /// `MAIL` for a mail, whose path is empty, and whose body is JSON with `from`, `to`, `subject` and `text`.
    pub(crate) method: String,
    pub(crate) path: String,
    pub(crate) content_type: String,
    pub(crate) body: String,
    pub(crate) idempotency_key: Option<String>,
    /// The provider has received all of it.
    pub(crate) has_arrived: bool,
    /// Of the provider's own response; 0 and empty if there was none.
    pub(crate) status: u16,
    pub(crate) response: String,
    /// It is the call that was made to fail, or the last that was begun between the tried request and the fault.
    pub(crate) is_in_doubt: bool,
}

/// Whether the requests of a race have met.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Encounter {
    pub(crate) overlap: Overlap,
    /// The place of the host that has decided it.
    pub(crate) host: usize,
    /// The rival was read, and has waited within the held host until the hold ended.
    pub(crate) is_rival_stuck: bool,
}

/// What came of the aim of a trial, once its step was reached.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Hit {
    /// The name of the access that was held or failed.
    pub(crate) access: String,
    /// The name of the last read before it of what it writes, or else of the last access.
    pub(crate) previous: Option<String>,
    /// The caller still waits for a silent provider at the end of the run.
    pub(crate) still_waits: bool,
    /// The sender of a held message has timed out, and closed its connection.
    pub(crate) is_given_up: bool,
}

//! What a run leaves behind besides its responses: rows in databases, and calls to providers.

use dacapo_core::{ServiceName, trace::Overlap};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Part;

/// The tables of all databases at one time.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Reading {
    /// The part of the trial that the reading belongs to.
    pub(crate) part: Part,
    /// A table that is missing here has not changed since the run began.
    pub(crate) tables: Vec<Table>,
    /// The stores that could not be read, each with the reason.
    pub(crate) unread: Vec<(String, String)>,
}

impl Reading {
    /// Whether a table, its database or its server could not be read.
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
    /// In lower case, without its schema.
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
    /// Whether it is part of the primary key.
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

/// An HTTP request that a program has sent to a provider, or a mail.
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
    /// Whether the provider has received all of it.
    pub(crate) has_arrived: bool,
    /// The status and body of the provider's own response. They are 0 and empty if there was none.
    pub(crate) status: u16,
    pub(crate) response: String,
    /// Whether this is the call that was made to fail, or the last one begun between the tried request and the fault.
    pub(crate) is_in_doubt: bool,
}

/// Whether the requests of a race were really handled at the same time.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Encounter {
    pub(crate) overlap: Overlap,
    /// The index of the host whose behaviour decided the result.
    pub(crate) host: usize,
    /// Whether the rival was read, but waited inside the held host until the hold ended.
    pub(crate) is_rival_stuck: bool,
}

/// What happened when a trial reached the step that it aims at.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Hit {
    /// The name of the access that was held or failed.
    pub(crate) access: String,
    /// The name of the last earlier read of what this access writes, or else of the last earlier access.
    pub(crate) previous: Option<String>,
    /// Whether the caller is still waiting for a silent provider at the end of the run.
    pub(crate) still_waits: bool,
    /// Whether the sender of a held message has timed out, and closed its connection.
    pub(crate) is_given_up: bool,
}

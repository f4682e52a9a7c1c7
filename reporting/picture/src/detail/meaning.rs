//! What actions do to data, and which data is wrong. Stories are built from this while a run is in memory. It is not stored.

use std::sync::Arc;

/// A column with a value. Keys and files have values without a column.
pub type Cell = (String, String);

/// What an action does to data, and what came of it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Meaning {
    /// What it does. Of several statements, the one with the greatest effect counts.
    pub operation: Operation,
    /// What the program has sent, read, written or printed, without the words that the action's text puts around it.
    pub content: String,
    /// The path that a file had before it was renamed.
    pub source: String,
    /// How many rows its reply has.
    pub row_count: u64,
    /// The objects that the action uses.
    pub accesses: Vec<Access>,
    /// The cells of the first row of its reply.
    pub row: Vec<Cell>,
    /// Whether the action has neither found nor changed anything.
    pub is_empty: bool,
    /// The state of its transaction afterwards.
    pub transaction: Transaction,
    /// The calls that have led to it, the innermost first. It is empty unless they are certain.
    pub stack: Arc<[Frame]>,
}

/// A call in a program's stack, as its runtime names it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Frame {
    /// The path that the program or its compiler has seen.
    pub file: String,
    /// The line number, from 1. It is 0 if it is not known.
    pub line: u32,
    /// The function's name, which may be empty.
    pub function: String,
    /// The words that the line must have, if it is known only from a source map that may be outdated.
    pub words: Vec<String>,
}

impl Frame {
    /// A call at this line.
    pub fn new(file: &str, line: u32, function: &str) -> Self {
        Self { file: file.to_owned(), line, function: function.to_owned(), words: Vec::new() }
    }
}

/// The state of a transaction. An action outside of one commits itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Transaction {
    /// All its changes count.
    #[default]
    Committed,
    /// The transaction is still open, or no reply says otherwise.
    Open,
    /// None of its changes count.
    RolledBack,
}

/// The use of one table, key, file or provider.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Access {
    /// What kind of thing the object is.
    pub store: Store,
    /// The object's name. It is empty if the object may be any in its store.
    pub object: String,
    /// That name without secrets.
    pub label: String,
    /// The written columns whose names hold a secret.
    pub masked_columns: Vec<String>,
    /// What is done to it.
    pub operation: Operation,
    /// The values by which rows are chosen.
    pub conditions: Vec<Cell>,
    /// The values that the program has given literally, as opposed to those that the store computes.
    pub written: Vec<Cell>,
    /// All columns that it changes, with their old values where those are known.
    pub replaced: Vec<Cell>,
}

/// The kinds of objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Store {
    /// A table of SQL.
    Table,
    /// A key of Redis.
    Key,
    /// A file.
    File,
    /// A mock of a public host, or a service that accepts mail.
    Provider,
}

/// What is done to an object.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Operation {
    /// It is read.
    Read,
    /// It gets a new row, or is created unless it exists.
    Insert,
    /// Values are replaced, whatever they were.
    Overwrite,
    /// It loses rows, or is removed.
    Delete,
    /// Any other change.
    Change,
    /// A call that is not safe to repeat, and has no idempotency key. Equal calls have equal digests.
    CallWithoutKey(u64),
    /// A file is opened.
    Open,
    /// A file's length is set.
    Truncate,
    /// A file is renamed.
    Rename,
    /// A file gets a hard link.
    Link,
    /// A transaction begins.
    Begin,
    /// A transaction is committed.
    Commit,
    /// A transaction is rolled back.
    Rollback,
    /// A savepoint is set. This is the digest of its name.
    Savepoint(u64),
    /// A transaction goes back to that savepoint.
    RollbackTo(u64),
    /// It uses no data. Examples are a log-in, a setting, a lock or a sync.
    Upkeep,
    /// It is not understood.
    #[default]
    Unknown,
}

/// Something in which a trial differs from a calm run.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Differing {
    /// The table or provider.
    pub object: Option<(Store, String)>,
    /// Without an `object`: the step at which the later request was sent whose response differs.
    pub request: Option<u64>,
    /// The column or field, if one differs.
    pub field: String,
    /// Its value in the trial.
    pub value: String,
    /// The trial has more such rows or calls.
    pub is_surplus: bool,
    /// It may stem from a retry or a later request.
    pub is_late: bool,
}

/// A value that is equal for two actions that do the same thing, at any time and on any host.
pub type Signature = (Operation, super::Effect, bool, [String; 3]);

impl super::Action {
    /// Its operation, object and content, and whether it has failed.
    pub fn signature(&self) -> Signature {
        let Meaning { operation, content, source, .. } = &self.meaning;
        (*operation, self.effect, self.is_error, [&self.object, source, content].map(String::clone))
    }
}

impl Access {
    /// Creates an access without any values.
    pub fn new(store: Store, object: &str, operation: Operation) -> Self {
        let (masked_columns, conditions, written, replaced) = Default::default();
        Self {
            store,
            object: object.to_owned(),
            label: object.to_owned(),
            masked_columns,
            operation,
            conditions,
            written,
            replaced,
        }
    }
}

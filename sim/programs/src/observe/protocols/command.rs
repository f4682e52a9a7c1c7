//! What a statement of SQL or a command of Redis does to its store, and what came of it.

/// A statement or a command, without its values.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct Command {
    /// In capitals, such as `UPDATE`.
    pub(crate) verb: String,
    pub(crate) action: Action,
    /// Tables or keys. What it only changes is not among its reads.
    pub(crate) reads: Vec<String>,
    pub(crate) writes: Vec<String>,
    /// A digest of the words of a statement.
    pub(crate) shape: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(crate) enum Action {
    /// It uses what it names, and has changed nothing if its outcome is empty.
    #[default]
    Counted,
    /// Its outcome does not say whether it has changed what it names.
    Uncounted,
    /// It may use anything, as a procedure does.
    Unknown,
    Begin,
    Commit,
    Rollback,
    Savepoint(String),
    RollbackTo(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Failed,
    /// It has neither found nor changed a row or a value.
    Empty,
    /// It is empty, and for `EXEC` of Redis a failure.
    Nil,
    Done,
}

impl Outcome {
    pub(super) const fn of(is_empty: bool) -> Self {
        if is_empty { Self::Empty } else { Self::Done }
    }
}

//! What the readers of protocols return.

use dacapo_picture::detail::{Effect, meaning::Cell};

use super::{
    http,
    secrets::{MASK, is_secret_column},
};

/// Statements and results of one message that are told.
pub(crate) const BATCH_MAX: usize = 16;

/// Rows of a result that are read.
const ROWS_MAX: u64 = 3;

/// A call or a reply.
#[derive(Debug, Clone, Default)]
pub(crate) struct Message {
    /// 0: from the caller; 1: to it.
    pub(crate) way: usize,
    pub(crate) body: Body,
    /// That of statements is known once a session has read them.
    pub(crate) effect: Effect,
    /// It expects no reply, or is none.
    pub(crate) is_alone: bool,
    pub(crate) is_error: bool,
    /// The credentials in its bytes.
    pub(crate) secrets: Vec<Vec<u8>>,
    /// What a reply says of each statement or command. The rest has failed.
    pub(crate) outcomes: Vec<Outcome>,
    /// Whether a transaction is open after a reply, if that says so.
    pub(crate) is_in_transaction: Option<bool>,
}

#[derive(Debug, Clone, Default)]
pub(crate) enum Body {
    Http(http::Message),
    /// It has the name of the user.
    LogIn(String),
    Prepare(Query),
    Execute(Vec<Query>),
    Results(Vec<SqlResult>),
    Cancel,
    #[default]
    Ping,
    /// A command of Redis: all its words, and those that may be shown.
    Command(Vec<String>, Vec<String>),
    /// A reply of Redis with several values, without secrets.
    List(Vec<String>),
    /// A line or a single value, without secrets.
    Text(String),
    /// A command that is known only by its number.
    UnknownCommand(u64),
    /// So many bytes of a protocol that cannot be read.
    Unknown(u64),
}

/// One statement or several, with the values for `$1` or `?`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Query {
    pub(crate) sql: String,
    pub(crate) parameters: Vec<Option<String>>,
    /// In `MySQL` a backslash escapes, and `"` encloses a text.
    pub(crate) is_mysql: bool,
    /// Its text with the parameters in their places and without secrets, once it was read with its values.
    pub(crate) shown: String,
}

/// The reply to one statement.
#[derive(Debug, Clone)]
pub(crate) enum SqlResult {
    Rows(Rows),
    /// The server's tag, such as `UPDATE 1`, and the rows that are returned.
    Tagged(String, Rows),
    /// So many rows were changed.
    Changed(u64),
    /// The server's code and text.
    Error(String),
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// No reply has come.
    #[default]
    Unknown,
    Failed,
    /// It has neither found nor changed a row or a value.
    Empty,
    /// It is empty, and for `EXEC` of Redis a failure.
    Nil,
    Done,
}

/// The name of a column, and its type in the numbers of its database.
pub(super) type Column = (String, u32);

/// The first rows of a result without their secrets, and the count of all.
#[derive(Debug, Clone, Default)]
pub(crate) struct Rows {
    pub(crate) first: Vec<Vec<Cell>>,
    pub(crate) count: u64,
}

impl Message {
    pub(super) fn request(body: Body, effect: Effect) -> Self {
        Self { body, effect, ..Self::default() }
    }

    pub(super) fn reply(body: Body, is_error: bool) -> Self {
        Self { way: 1, body, is_error, ..Self::default() }
    }
}

impl Body {
    /// Those of the last result that has any.
    pub(crate) fn last_rows(&self) -> Option<&Rows> {
        let Self::Results(results) = self else { return None };
        results.iter().rev().find_map(|result| match result {
            SqlResult::Rows(rows) | SqlResult::Tagged(_, rows) if !rows.first.is_empty() => Some(rows),
            _ => None,
        })
    }
}

impl Query {
    pub(crate) const fn new(sql: String, parameters: Vec<Option<String>>, is_mysql: bool) -> Self {
        Self { sql, parameters, is_mysql, shown: String::new() }
    }
}

impl Outcome {
    pub(super) const fn of(is_empty: bool) -> Self {
        if is_empty { Self::Empty } else { Self::Done }
    }
}

impl Rows {
    /// Counts a row. Its values are read only if they are kept.
    pub(super) fn add(&mut self, columns: &[Column], values: impl FnOnce() -> Option<Vec<Option<String>>>) {
        self.count += 1;
        let Some(values) = (self.count <= ROWS_MAX).then(values).flatten() else { return };
        let mut row = Vec::new();
        for (place, value) in values.into_iter().enumerate() {
            let column = columns.get(place).map_or("", |(name, _)| name);
            let masked = value.map(|value| if is_secret_column(column) { MASK.to_owned() } else { value });
            row.push((column.to_lowercase(), masked.unwrap_or_else(|| "NULL".to_owned())));
        }
        self.first.push(row);
    }
}

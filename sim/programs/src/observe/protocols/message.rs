//! The typed messages that the protocol readers return.

use dacapo_picture::detail::{Effect, meaning::Cell};

use super::{
    http,
    secrets::{MASK, is_secret_column},
};

/// At most this many statements or results of one message are reported.
pub(crate) const BATCH_MAX: usize = 16;

/// At most this many rows of a result are read.
const ROWS_MAX: u64 = 3;

/// A call or a reply.
#[derive(Debug, Clone, Default)]
pub(crate) struct Message {
    /// The direction: 0 from the caller, and 1 to it.
    pub(crate) way: usize,
    pub(crate) body: Body,
    /// For SQL statements, this is known only once a `Session` has parsed them.
    pub(crate) effect: Effect,
    /// Whether it is outside a call-and-reply pair: a call that expects no reply, or a server message that answers no call.
    pub(crate) is_alone: bool,
    pub(crate) is_error: bool,
    /// The credentials in its bytes.
    pub(crate) secrets: Vec<Vec<u8>>,
    /// In a reply, the outcome of each statement or command. Those beyond the end of the list have failed.
    pub(crate) outcomes: Vec<Outcome>,
    /// Whether a transaction is open after this reply, if the reply says.
    pub(crate) is_in_transaction: Option<bool>,
}

#[derive(Debug, Clone, Default)]
pub(crate) enum Body {
    Http(http::Message),
    /// A log-in, with the name of the user.
    LogIn(String),
    Prepare(Query),
    Execute(Vec<Query>),
    Results(Vec<SqlResult>),
    Cancel,
    #[default]
    Ping,
    /// A Redis command: all its words, and the words that may be shown.
    Command(Vec<String>, Vec<String>),
    /// A Redis reply with several values, without secrets.
    List(Vec<String>),
    /// A line or a single value, without secrets.
    Text(String),
    /// A command that is known only by its number.
    UnknownCommand(u64),
    /// The number of bytes in a protocol that cannot be read.
    Unknown(u64),
}

/// One statement or several, with the values for `$1` or `?`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Query {
    pub(crate) sql: String,
    pub(crate) parameters: Vec<Option<String>>,
    /// In `MySQL`, a backslash escapes, and `"` encloses a string.
    pub(crate) is_mysql: bool,
    /// The text with the parameters filled in and secrets masked. It is set when the query is parsed with its values.
    pub(crate) shown: String,
}

/// The reply to one statement.
#[derive(Debug, Clone)]
pub(crate) enum SqlResult {
    Rows(Rows),
    /// The server's tag, such as `UPDATE 1`, and the rows that are returned.
    Tagged(String, Rows),
    /// The number of rows that were changed.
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
    /// Like `Empty`, except that for Redis's `EXEC` it means failure.
    Nil,
    Done,
}

/// The name of a column, and its database's numeric code for the type.
pub(super) type Column = (String, u32);

/// The first rows of a result, with secrets masked, and the total number of rows.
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
    /// Returns the rows of the last result that has any.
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
    /// Returns `Empty` if `is_empty`, and otherwise `Done`.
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
        for (index, value) in values.into_iter().enumerate() {
            let column = columns.get(index).map_or("", |(name, _)| name);
            let masked = value.map(|value| if is_secret_column(column) { MASK.to_owned() } else { value });
            row.push((column.to_lowercase(), masked.unwrap_or_else(|| "NULL".to_owned())));
        }
        self.first.push(row);
    }
}

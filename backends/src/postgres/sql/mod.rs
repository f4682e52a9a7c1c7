//! The tables and functions of a log. In all SQL here, `@` stands for its schema, and variables begin with `_`.
//!
//! A function caches its plans for a whole session, even those made on empty tables. So each statement leaves the planner
//! only one choice: conditions that must not select an index are written so that they cannot (`position + 0`),
//! each `LATERAL` has a `LIMIT`, which keeps it from becoming a join, and [`SETTINGS`] forbids the rest.

pub(super) mod reads;
pub(super) mod writes;

use tokio_postgres::types::{ToSql, Type};

use super::line::Kind;

/// The steps from one version to the next. A step never changes once released. The functions are recreated afterwards.
pub(super) const MIGRATIONS: &[&str] = &[include_str!("1.sql")];

/// The revision of the functions, which each states in a comment (the first had none). A bus replaces earlier revisions.
/// A new revision must behave as before for every existing call, so that older buses keep working. Any other change
/// needs a migration.
pub(super) const REVISION: i32 = 3;

/// Reads an event's personal values. A statement that named that table itself would wait for its lock, even if it read no value.
pub(super) const VALUES_AT: &str = "
    CREATE OR REPLACE FUNCTION @.values_at(_position bigint) RETURNS text LANGUAGE plpgsql STABLE AS $$ BEGIN
        RETURN (SELECT json_object_agg(v.part, v.salted)::text FROM @.personal_values v WHERE v.position = _position);
    END $$;";

/// The settings in force within the functions.
pub(super) const SETTINGS: &[&str] = &[
    "plan_cache_mode = force_generic_plan",
    "enable_seqscan = off",
    "enable_bitmapscan = off",
    "jit = off",
    "max_parallel_workers_per_gather = 0",
    // A commit that waits for a replica keeps the row locked. Abandoned writes behind it would each keep a connection.
    "lock_timeout = 1000",
];

/// The variables of every function.
pub(super) const VARIABLES: &[(&str, Type)] = &[
    // The last position and the last commit that a read may see.
    ("_end", Type::INT8),
    ("_commits", Type::INT8),
    ("_index", Type::INT4),
    ("_holds", Type::BOOL),
    ("_person", Type::TEXT),
    ("_place", Type::INT8),
];

/// The columns of the table `lead` that hold the numbers of a `Row`. `ROW_TEXTS` has those with its texts.
pub(super) const ROW_NUMBERS: &str =
    "term, holder, writes, commits, position, shown_commits, shown_position, generation";
pub(super) const ROW_TEXTS: &str = "leader, lost";

pub(super) type Argument<'a> = &'a (dyn ToSql + Sync);

/// Builds a PL/pgSQL function that returns lines.
pub(super) struct Function {
    pub(super) name: &'static str,
    pub(super) parameters: Vec<(&'static str, Type)>,
    /// The statements that have a query plan, also kept outside the body so that they can be explained.
    pub(super) statements: Vec<String>,
    volatility: &'static str,
    body: Vec<String>,
}

pub(super) fn functions() -> Vec<&'static Function> {
    reads::all().into_iter().chain([&*writes::WRITE, &*writes::HALT]).collect()
}

/// Those that only a log with timers has.
pub(super) fn timer_functions() -> [&'static Function; 2] {
    [&reads::TIMERS, &writes::WRITE_WITH_TIMERS]
}

impl Function {
    fn new(name: &'static str, volatility: &'static str, parameters: Vec<(&'static str, Type)>) -> Self {
        Self { name, parameters, statements: Vec::new(), volatility, body: Vec::new() }
    }

    /// Adds code that reads no table.
    fn then(mut self, code: &str) -> Self {
        self.body.push(code.to_owned());
        self
    }

    /// Adds `code`, with its `…` replaced by a statement that reads or writes tables.
    fn within(mut self, code: &str, statement: &str) -> Self {
        self.statements.push(statement.to_owned());
        self.then(&code.replace('…', statement))
    }

    pub(super) fn definition(&self) -> String {
        let declared =
            |list: &[(&str, Type)]| -> Vec<_> { list.iter().map(|(name, of)| format!("{name} {of}")).collect() };
        format!(
            "CREATE OR REPLACE FUNCTION @.{}({}) RETURNS SETOF @.line LANGUAGE plpgsql {} SET {} AS $$\n\
             -- revision {REVISION}\n\
             DECLARE _line @.line; {};\nBEGIN\n{}\nEND $$;",
            self.name,
            declared(&self.parameters).join(", "),
            self.volatility,
            SETTINGS.join(" SET "),
            declared(VARIABLES).join("; "),
            self.body.join("\n"),
        )
    }

    /// The statement that calls it, and the arguments with their types.
    pub(super) fn call<'a>(&self, schema: &str, arguments: &[Argument<'a>]) -> (String, Vec<(Argument<'a>, Type)>) {
        debug_assert_eq!(arguments.len(), self.parameters.len(), "the arguments of {}", self.name);
        let numbers: Vec<_> = (1..=arguments.len()).map(|number| format!("${number}")).collect();
        let typed = arguments.iter().zip(&self.parameters).map(|(argument, (_, of))| (*argument, of.clone()));
        (format!("SELECT * FROM {schema}.{}({})", self.name, numbers.join(",")), typed.collect())
    }
}

/// The columns of a line without a hash.
fn line(kind: Kind, numbers: &str, texts: &str) -> String {
    format!("{}, ARRAY[{numbers}]::bigint[], ARRAY[{texts}]::text[], NULL::bytea", kind as i32)
}

/// The columns of the line that holds the row of `lead`.
fn lead_line() -> String {
    format!(
        "{}, ARRAY[{ROW_NUMBERS}, copying::integer, pg_is_in_recovery()::integer], ARRAY[{ROW_TEXTS}], chain",
        Kind::Lead as i32
    )
}

/// The position of the first event of a correlation, or null.
fn first_of_correlation(correlation: &str) -> String {
    format!(
        "(SELECT f.position FROM @.events f WHERE f.correlation BETWEEN {correlation} AND {correlation}
          ORDER BY f.correlation, f.position LIMIT 1)"
    )
}

//! The database rows and the time that a recorded request began with. Fixtures share most tables, so a trial stores each once.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Trial, date::DATES_US};

/// What is loaded into the running system before a request is sent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Fixture {
    /// What wall clocks show, in microseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_us: Option<u64>,
    /// Keys of [`Trial::tables`]. These tables get exactly those rows, and all others stay as they are.
    pub tables: Vec<u32>,
}

/// All rows of a table, as a test has seen them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TableRows {
    /// `postgres`, `sqlite` or `mysql`.
    pub kind: String,
    /// The name of the database in the test. The service's database may have another.
    pub database: String,
    /// The service that owns exactly this database. If this is empty, the database is identified by its tables.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub service: String,
    /// Empty for the default schema.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub schema: String,
    pub table: String,
    pub columns: Vec<String>,
    /// A value is null, a number, a text as the database prints it, or `{"hex": "00ff"}`.
    pub rows: Vec<Vec<Value>>,
    /// The number that the database issues next for a column. By default it follows the highest in the rows.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub next_ids: BTreeMap<String, i64>,
    /// Statements that create the table, and perhaps the others of its database. They run only if one of those is missing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub definition: Vec<String>,
}

impl Trial {
    /// The tables of a fixture.
    pub fn tables_of(&self, fixture: &Fixture) -> Vec<&TableRows> {
        fixture.tables.iter().filter_map(|key| self.tables.get(key)).map(AsRef::as_ref).collect()
    }

    /// The fixtures of all its requests.
    pub(crate) fn fixtures(&self) -> impl Iterator<Item = &Fixture> {
        self.requests.iter().filter_map(|request| request.fixture.as_ref())
    }

    /// Validates the fixtures. The error completes a sentence whose subject is the trial.
    pub(crate) fn check_fixtures(&self) -> Result<(), String> {
        for fixture in self.fixtures() {
            if let Some(key) = fixture.tables.iter().find(|key| !self.tables.contains_key(key)) {
                return Err(format!("loads table {key}, which it does not have"));
            }
            if fixture.time_us.is_some_and(|us| !DATES_US.contains(&us)) {
                return Err("has a fixture whose time is not in the years 1980 to 2199".to_owned());
            }
        }
        match self.tables.values().find(|it| it.rows.iter().any(|row| row.len() != it.columns.len())) {
            Some(it) => Err(format!("has a row of {:?} that does not have one value for each column", it.table)),
            None => Ok(()),
        }
    }
}

impl Fixture {
    /// Creates a fixture. A time that no simulated clock can show is dropped.
    pub fn new(time_us: Option<u64>, tables: Vec<u32>) -> Self {
        Self { time_us: time_us.filter(|us| DATES_US.contains(us)), tables }
    }
}

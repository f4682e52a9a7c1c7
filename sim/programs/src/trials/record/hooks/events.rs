//! Parses the lines that hooks write. Unknown events and fields are ignored, so that a hook can serve several versions.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use dacapo_harness::plans::plan::TableRows;
use serde::{Deserialize, Deserializer, de::Error as _};
use serde_json::Value;

#[derive(Debug, Deserialize)]
pub(super) struct Line {
    /// The process or thread. Each runs one case at a time.
    #[serde(default)]
    pub(super) worker: String,
    #[serde(flatten)]
    pub(super) event: Event,
}

#[derive(Debug, Deserialize)]
#[serde(tag = "dacapo_test", rename_all = "lowercase")]
pub(super) enum Event {
    Case {
        name: String,
    },
    Outcome {
        passed: bool,
    },
    Rows(Table),
    Request(Request),
    /// The rows just reported for this database are those from before the requests that are in flight.
    Opened {
        database: String,
    },
    Response(Response),
    Note {
        text: String,
    },
    #[serde(other)]
    Unknown,
}

#[derive(Debug, Deserialize)]
pub(super) struct Table {
    kind: String,
    database: String,
    #[serde(default)]
    schema: String,
    #[serde(rename = "table")]
    name: String,
    #[serde(default)]
    columns: Vec<String>,
    #[serde(default)]
    definition: Vec<String>,
    /// None if the table is no longer a part of fixtures.
    pub(super) rows: Option<Vec<Vec<Value>>>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Request {
    pub(super) id: u64,
    pub(super) time_ms: Option<u64>,
    pub(super) method: String,
    pub(super) target: String,
    #[serde(default)]
    pub(super) headers: Vec<(String, String)>,
    /// The databases whose rows the hook reports itself.
    #[serde(default)]
    pub(super) databases: Vec<String>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Response {
    pub(super) id: u64,
    #[serde(default, deserialize_with = "from_base64")]
    pub(super) request_body: Vec<u8>,
    pub(super) status: u16,
    #[serde(default)]
    pub(super) headers: Vec<(String, String)>,
    #[serde(default, deserialize_with = "from_base64")]
    pub(super) body: Vec<u8>,
    pub(super) route: Option<String>,
    #[serde(default)]
    pub(super) mocks: Vec<String>,
    #[serde(default)]
    pub(super) settings: Vec<String>,
    #[serde(default)]
    pub(super) forced_authentication: bool,
}

impl Line {
    /// Parses a line. The error quotes no value from it, since that may be a secret.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let line: Self = serde_json::from_str(text).map_err(|error| {
            let why = error.to_string();
            let why = why.split(" at line ").next().unwrap_or_default();
            match why.rsplit_once(", expected ") {
                Some((_, kind)) => format!("a field is not {kind}"),
                None => why.to_owned(),
            }
        })?;
        match &line.event {
            Event::Rows(it) if !["postgres", "sqlite", "mysql"].contains(&it.kind.as_str()) => {
                Err("`kind` is not postgres, sqlite or mysql".to_owned())
            }
            Event::Rows(it) if it.rows.iter().flatten().any(|row| row.len() != it.columns.len()) => {
                Err(format!("a row of {} does not have one value for each column", it.name))
            }
            Event::Request(it) if !it.target.starts_with('/') => Err("`target` does not begin with /".to_owned()),
            _ => Ok(line),
        }
    }
}

impl Table {
    pub(super) fn into_rows(self) -> TableRows {
        let mut table = TableRows::default();
        (table.kind, table.database, table.schema, table.table) = (self.kind, self.database, self.schema, self.name);
        (table.columns, table.definition, table.rows) = (self.columns, self.definition, self.rows.unwrap_or_default());
        table
    }
}

fn from_base64<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    BASE64_STANDARD.decode(String::deserialize(deserializer)?).map_err(|_| D::Error::custom("a body is not Base64"))
}

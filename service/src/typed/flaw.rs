//! A deserialisation error, together with the path in the event's data at which it occurred.

use std::fmt;

use dacapo_core::{Data, EventType};
use serde::de::DeserializeOwned;
use serde_path_to_error::{Error, Segment};

use crate::form::describe_error;

/// An error of serde with its path. In a struct with `flatten`, and in an enum with `tag` or `untagged`, serde reads from a
/// buffer. The path then leads only to that struct or enum.
#[derive(Debug)]
pub(crate) struct Flaw {
    /// The member names and list indices that lead to the error.
    pub(super) path: Vec<String>,
    error: serde_json::Error,
}

impl Flaw {
    pub(super) fn read<T: DeserializeOwned>(json: &str) -> Result<T, Self> {
        serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_str(json)).map_err(Self::from_error)
    }

    pub(super) fn read_variant<V: DeserializeOwned>(event_type: &EventType, data: &str) -> Result<V, Self> {
        Self::read(&["{", Data::of(event_type).as_str(), ":", data, "}"].concat()).map_err(Self::without_tag)
    }

    pub(super) fn missing_field(&self) -> Option<String> {
        let message = self.error.to_string();
        Some(message.strip_prefix("missing field `")?.rsplit_once('`')?.0.to_owned())
    }

    pub(super) fn lacks_items(&self) -> bool {
        self.error.to_string().starts_with("invalid length")
    }

    pub(super) fn is_unknown_field(&self) -> bool {
        self.error.to_string().starts_with("unknown field")
    }

    fn from_error(error: Error<serde_json::Error>) -> Self {
        let name = |segment: &Segment| match segment {
            Segment::Seq { index } => Some(index.to_string()),
            Segment::Map { key: name } | Segment::Enum { variant: name } => Some(name.clone()),
            Segment::Unknown => None,
        };
        Self { path: error.path().iter().map_while(name).collect(), error: error.into_inner() }
    }

    fn without_tag(self) -> Self {
        Self { path: self.path.into_iter().skip(1).collect(), ..self }
    }
}

impl fmt::Display for Flaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.path.is_empty() {
            write!(f, "in `{}`, ", self.path.join("."))?;
        }
        f.write_str(&describe_error(&self.error))
    }
}

//! Calls to other systems, as those see them and as a run records them.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::names::{Key, ServiceName};

/// The attribute of a call with a default key: how many earlier calls of its step agree with it in all that the key derives
/// from. A call without it has a key of its own, or one that follows from its place in the whole step, as up to 0.3.0.
#[doc(hidden)]
pub const PLACE: &str = "dacapoplace";

/// An HTTP request to another system.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct CallRequest {
    /// `GET`, `POST`, …
    pub method: String,
    /// With its query; it follows the address of the system.
    pub path: String,
    /// By their names in lower case.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// The header `Idempotency-Key`: the same in every attempt.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub idempotency_key: String,
    /// The body.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub body: String,
}

impl CallRequest {
    /// The body as a `T`.
    pub fn json<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        serde_json::from_str(&self.body)
    }
}

/// A request has reached a simulated system.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Called {
    /// The system.
    pub outside: ServiceName,
    /// The key of the call.
    pub key: Key,
    /// The request.
    pub request: CallRequest,
    /// What the system did with it.
    pub served: Served,
    /// What a fault made of that, in words.
    pub mishap: Option<String>,
}

/// What a simulated system did with a request.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Served {
    /// It carried it out: status and body of its answer.
    Answered(u16, String),
    /// A fault kept it from doing anything.
    Not,
    /// The request must not be made, for this reason.
    Objected(String),
}

impl fmt::Display for Called {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { outside, request: CallRequest { method, path, idempotency_key, body, .. }, .. } = self;
        let request = format!("{method} {path} {body}");
        write!(f, "{outside} gets {} under the key {idempotency_key}", request.trim_end())?;
        match &self.served {
            Served::Answered(status, body) => write!(f, ", and responds with {status} {body}")?,
            Served::Not => f.write_str(", and does nothing")?,
            Served::Objected(_) => f.write_str(", and objects")?,
        }
        self.mishap.iter().try_for_each(|mishap| write!(f, "; {mishap}"))
    }
}

//! Reading CloudEvents from requests.

use std::collections::BTreeMap;

use axum::http::{HeaderMap, header};
use dacapo_core::event::Data;
use serde_json::value::RawValue;

use super::{
    BATCH, STRUCTURED, binary,
    draft::{CloudEvent, Draft},
    essence,
    payload::{self, Form},
};

/// Why a CloudEvent cannot be accepted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(in crate::server::http) enum CloudEventError {
    /// It is not a valid CloudEvent.
    #[error("this is not a CloudEvent: {0}")]
    NoCloudEvent(String),
    /// It is valid, but has an attribute that this bus cannot accept.
    #[error("this CloudEvent cannot be published: {0}")]
    Attribute(String),
    /// It comes in an unsupported format.
    #[error("this format of CloudEvents cannot be read: {0}")]
    Data(String),
}

impl CloudEventError {
    /// With the number of the event that it is about.
    fn in_batch(self, number: usize) -> Self {
        let numbered = |why: String| format!("event {number} of the batch: {why}");
        match self {
            Self::NoCloudEvent(why) => Self::NoCloudEvent(numbered(why)),
            Self::Attribute(why) => Self::Attribute(numbered(why)),
            Self::Data(why) => Self::Data(numbered(why)),
        }
    }
}

/// The `CloudEvents` content mode of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::server::http) enum Incoming {
    /// Attributes as headers, data as the body.
    Binary,
    /// One event as JSON.
    Structured,
    /// A JSON array of events.
    Batch,
}

impl Incoming {
    /// The mode of a request. `None` if it uses the bus's own JSON.
    pub(in crate::server::http) fn of(headers: &HeaderMap) -> Result<Option<Self>, CloudEventError> {
        let content_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let essence = essence(content_type);
        if essence == STRUCTURED {
            return Ok(Some(Self::Structured));
        }
        if essence == BATCH {
            return Ok(Some(Self::Batch));
        }
        if essence.starts_with("application/cloudevents") {
            return Err(CloudEventError::Data(format!("{essence} is not supported; send {STRUCTURED} or {BATCH}")));
        }
        Ok(headers.contains_key("ce-specversion").then_some(Self::Binary))
    }

    /// The events of a request.
    pub(in crate::server::http) fn read(self, headers: &HeaderMap, body: &[u8]) -> Result<Vec<Draft>, CloudEventError> {
        let no_json =
            |error: serde_json::Error| CloudEventError::NoCloudEvent(format!("the body cannot be read: {error}"));
        match self {
            Self::Binary => Ok(vec![binary::of_binary(headers, body)?.draft()?]),
            Self::Structured => Ok(vec![of_json(serde_json::from_slice(body).map_err(no_json)?)?]),
            Self::Batch => {
                let batch: Vec<BTreeMap<String, Box<RawValue>>> = serde_json::from_slice(body).map_err(no_json)?;
                let numbered = batch.into_iter().zip(1..);
                numbered.map(|(event, number)| of_json(event).map_err(|error| error.in_batch(number))).collect()
            }
        }
    }
}

/// Parses one event in structured mode.
pub(super) fn of_text(text: &str) -> Result<Draft, CloudEventError> {
    of_json(serde_json::from_str(text).map_err(|error| CloudEventError::NoCloudEvent(error.to_string()))?)
}

fn of_json(mut members: BTreeMap<String, Box<RawValue>>) -> Result<Draft, CloudEventError> {
    let is_there = |value: &RawValue| value.get() != "null";
    let data = members.remove("data");
    let bytes = members.remove("data_base64").filter(|value| is_there(value));
    let mut texts = BTreeMap::new();
    for (name, value) in members {
        match value.get().as_bytes() {
            b"null" => {}
            [b'"', ..] => drop(texts.insert(name, text_of(&value)?)),
            // Numbers and booleans are valid attributes too, and have a canonical text. Objects and arrays are not.
            [b'{' | b'[', ..] => {
                return Err(CloudEventError::NoCloudEvent(format!("the attribute {name} is an object or an array")));
            }
            _ => drop(texts.insert(name, value.get().to_owned())),
        }
    }
    let (data, form) = match (data, bytes) {
        (Some(data), Some(_)) if is_there(&data) => {
            return Err(CloudEventError::NoCloudEvent("it has both data and data_base64; send one of them".to_owned()));
        }
        (_, Some(bytes)) => payload::of_base64(texts.get("datacontenttype").map(String::as_str), &text_of(&bytes)?)?,
        (Some(data), None) => (
            Data::from_text(data.get()).map_err(|error| CloudEventError::NoCloudEvent(error.to_string()))?,
            Form::Plain,
        ),
        (None, None) => (Data::null(), Form::Absent),
    };
    CloudEvent { texts, data, form }.draft()
}

fn text_of(value: &RawValue) -> Result<String, CloudEventError> {
    serde_json::from_str(value.get()).map_err(|error| CloudEventError::NoCloudEvent(error.to_string()))
}

//! Converts between the data of CloudEvents, which may be any bytes, and the data of events, which is JSON.
//!
//! | what came | data in the log |
//! |---|---|
//! | JSON | that JSON |
//! | UTF-8 of another type | a JSON string |
//! | other bytes | a JSON string, in base64 |
//! | nothing | `null` |
//!
//! [`Form`] records which case it was, where the log's data alone does not show that.

use base64::{
    Engine as _, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use dacapo_core::event::{Data, Event};

use super::{CloudEventError, essence};

/// Written as the specification says, and read with or without padding.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The form in which data was published.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Form {
    /// As it stands in the log: JSON, or text.
    #[default]
    Plain,
    /// There was none.
    Absent,
    /// Zero bytes, of a type that is not JSON.
    Empty,
    /// Bytes, which happen to be UTF-8; the log has them as text.
    Bytes,
    /// Bytes, which the log has in base64.
    Base64,
}

impl Form {
    const ALL: [Self; 5] = [Self::Plain, Self::Absent, Self::Empty, Self::Bytes, Self::Base64];

    /// The form's name in a store.
    pub(super) const fn word(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::Absent => "absent",
            Self::Empty => "empty",
            Self::Bytes => "bytes",
            Self::Base64 => "base64",
        }
    }

    pub(super) fn of_word(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|form| form.word() == word)
    }
}

/// Data that came as a body.
pub(super) fn of_body(content_type: Option<&str>, body: &[u8]) -> Result<(Data, Form), CloudEventError> {
    let is_text = content_type.is_some_and(is_text);
    match content_type {
        None if body.is_empty() => Ok((Data::null(), Form::Absent)),
        // Without a type the data is JSON, unless it is not even UTF-8.
        None if std::str::from_utf8(body).is_err() => Ok(of_bytes(body, false)),
        None => of_json(body),
        Some(content_type) if is_json(content_type) => {
            if body.is_empty() {
                Ok((Data::null(), Form::Absent))
            } else {
                of_json(body)
            }
        }
        Some(_) if body.is_empty() => Ok((Data::null(), Form::Empty)),
        Some(_) => Ok(of_bytes(body, is_text)),
    }
}

/// Like `of_body`, but never fails: data that is not JSON keeps its bytes, whatever its type says.
pub(super) fn of_any(content_type: Option<&str>, body: Option<&[u8]>) -> (Data, Form) {
    let Some(body) = body else { return (Data::null(), Form::Absent) };
    if body.is_empty() {
        return (Data::null(), Form::Empty);
    }
    // Short binary values may parse as a number between blanks, and JSON would lose those blanks.
    let is_lossless = |data: &Data| {
        content_type.is_some() || data.as_str().len() == body.len() || data.as_str().starts_with(['{', '['])
    };
    if !content_type.is_none_or(is_json) {
        return of_bytes(body, content_type.is_some_and(is_text));
    }
    match of_json(body) {
        Ok((data, form)) if is_lossless(&data) => (data, form),
        _ => of_bytes(body, false),
    }
}

/// Data that came as `data_base64`.
pub(super) fn of_base64(content_type: Option<&str>, text: &str) -> Result<(Data, Form), CloudEventError> {
    let bytes = BASE64
        .decode(text)
        .map_err(|error| CloudEventError::NoCloudEvent(format!("data_base64 is not base64: {error}")))?;
    if content_type.is_some_and(is_json) {
        // As an empty body.
        return if bytes.is_empty() { Ok((Data::null(), Form::Absent)) } else { of_json(&bytes) };
    }
    Ok(if bytes.is_empty() { (Data::null(), Form::Empty) } else { of_bytes(&bytes, false) })
}

fn of_json(bytes: &[u8]) -> Result<(Data, Form), CloudEventError> {
    let no_json =
        |error: String| CloudEventError::NoCloudEvent(format!("the data is declared as JSON and is not: {error}"));
    let text = std::str::from_utf8(bytes).map_err(|error| no_json(error.to_string()))?;
    Data::from_text(text.trim()).map(|data| (data, Form::Plain)).map_err(|error| no_json(error.to_string()))
}

fn of_bytes(bytes: &[u8], is_text: bool) -> (Data, Form) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (Data::of(text), if is_text { Form::Plain } else { Form::Bytes }),
        Err(_) => (Data::of(&BASE64.encode(bytes)), Form::Base64),
    }
}

/// The name and JSON value of the member that carries the data in structured mode. `None` if there is no data.
pub(super) fn member(data: &Data, form: Form, content_type: Option<&str>) -> Option<(&'static str, Data)> {
    match form {
        Form::Plain if content_type.is_none_or(is_json) || data.as_str() == "null" => Some(("data", data.clone())),
        // Data of any other type must be a string.
        Form::Plain => Some(("data", Data::of(&text_of(data)))),
        Form::Absent => None,
        Form::Empty if content_type.is_some_and(is_text) => Some(("data", Data::of(""))),
        Form::Empty => Some(("data_base64", Data::of(""))),
        Form::Bytes => Some(("data_base64", Data::of(&BASE64.encode(text_of(data))))),
        Form::Base64 => Some(("data_base64", Data::of(&BASE64.encode(decoded(data))))),
    }
}

/// The body of an event in binary mode.
pub(super) fn body(event: &Event, form: Form, content_type: Option<&str>) -> Vec<u8> {
    match form {
        Form::Absent | Form::Empty => Vec::new(),
        Form::Plain if content_type.is_none_or(is_json) => event.data.as_str().as_bytes().to_vec(),
        Form::Plain | Form::Bytes => text_of(&event.data).into_bytes(),
        Form::Base64 => decoded(&event.data),
    }
}

/// The bytes that the log has in base64. The placeholder of forgotten ones is no base64, and stands for its own text.
fn decoded(data: &Data) -> Vec<u8> {
    let text = text_of(data);
    BASE64.decode(&text).unwrap_or_else(|_| text.into_bytes())
}

/// The content of a JSON string, or the JSON text of any other value.
fn text_of(data: &Data) -> String {
    data.to().unwrap_or_else(|_| data.as_str().to_owned())
}

/// Whether data of this type is JSON.
pub(in crate::server::http) fn is_json(content_type: &str) -> bool {
    let essence = essence(content_type);
    essence == "application/json" || essence == "text/json" || essence.ends_with("+json")
}

/// Whether data of this type is human-readable, so that structured mode has it as text.
fn is_text(content_type: &str) -> bool {
    const TEXTS: [&str; 9] =
        ["xml", "yaml", "x-yaml", "toml", "javascript", "ecmascript", "sql", "graphql", "x-www-form-urlencoded"];
    let essence = essence(content_type);
    let has_charset =
        || content_type.to_ascii_lowercase().split(';').skip(1).any(|it| it.trim().starts_with("charset="));
    essence.starts_with("text/")
        || essence.strip_prefix("application/").is_some_and(|name| TEXTS.contains(&name))
        || essence.ends_with("+xml")
        || essence.ends_with("+yaml")
        || has_charset()
}

//! Details: data that a released struct has no field for, and cannot get one.
//!
//! The details of an operation or a plan are a `#[non_exhaustive]` struct. They are appended, as JSON after a separator, to one
//! text field of the released struct, so that every copy, every smaller plan and every saved bug keeps them. The field holds
//! more than its text only if details were set, as drawing a plan for programs does. In files, details are ordinary members.

mod awaited;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize, de::DeserializeOwned};

pub use self::awaited::{AwaitedEvent, AwaitedTimers};

/// Separates the text of a field from the details. No path and no name can contain it.
const SEPARATOR: char = '\u{1e}';

/// Data that can be appended to a text field.
pub trait Details: Default + PartialEq + Serialize + DeserializeOwned {
    /// Reads the details that a field carries; the default if it carries none. Damaged ones read as the default, too:
    /// the check of a plan refuses them before it runs.
    fn read(field: &str) -> Self {
        Self::try_read(field).unwrap_or_default()
    }

    /// Reads a field's details, with an error if they are damaged, as by text that was appended to the field.
    fn try_read(field: &str) -> Result<Self, String> {
        let Some((_, details)) = field.split_once(SEPARATOR) else { return Ok(Self::default()) };
        serde_json::from_str(details).map_err(|error| format!("{error} in `{details}`"))
    }

    /// Makes a field carry these details, in the place of any others. A damaged field stays as it is, so that the damage
    /// is found.
    fn write(&self, field: &mut String) {
        if Self::try_read(field).is_err() {
            return;
        }
        field.truncate(text(field).len());
        if *self != Self::default() {
            field.push(SEPARATOR);
            field.push_str(&serde_json::to_string(self).expect("details are plain data"));
        }
    }
}

/// The text of a field, without the details that it carries.
pub fn text(field: &str) -> &str {
    field.split_once(SEPARATOR).map_or(field, |(text, _)| text)
}

/// Whether this HTTP method is safe, which means that its requests change nothing.
#[doc(hidden)]
pub fn is_safe(method: &str) -> bool {
    matches!(method, "GET" | "HEAD" | "OPTIONS" | "TRACE")
}

/// The details of a request, which are appended to its `path`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct RequestDetails {
    /// Its headers, by their names in lower case. They replace those that a customer sends by default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// How its body is sent.
    #[serde(default, skip_serializing_if = "Encoding::is_json")]
    pub encoding: Encoding,
    /// Its method, if that is none of `GET`, `POST`, `PUT` and `DELETE`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// The event that must be in the log before it is sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_event: Option<AwaitedEvent>,
    /// The timers that may fire before it is sent.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_timers: Option<AwaitedTimers>,
}

impl Details for RequestDetails {}

impl RequestDetails {
    /// Checks that the method and the headers can be sent.
    pub fn check(&self) -> Result<(), String> {
        let is_token = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
        match self.method.as_deref() {
            Some("CONNECT") => return Err("CONNECT opens a tunnel, and is no request; let a client do that".to_owned()),
            Some(name) if name.is_empty() || name.bytes().any(|byte| !is_token(byte) || byte.is_ascii_lowercase()) => {
                return Err(format!("{name:?} is no method of HTTP; write one in capitals, such as PATCH"));
            }
            _ => {}
        }
        for (name, value) in &self.headers {
            if name.is_empty() || !name.bytes().all(is_token) {
                return Err(format!("{name:?} cannot be the name of a header; use letters, digits and -"));
            }
            if ["content-length", "transfer-encoding"].iter().any(|framing| name.eq_ignore_ascii_case(framing)) {
                return Err(format!("the header {name} follows from the body; leave it out"));
            }
            if value.contains(|letter: char| letter.is_ascii_control() && letter != '\t') {
                return Err(format!("the header {name} contains a line break or a control character: {value:?}"));
            }
        }
        Ok(())
    }
}

/// How the body of a request is sent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Encoding {
    /// It is JSON.
    #[default]
    Json,
    /// It is any text, and is sent as it is.
    Text,
    /// It is a JSON object, and is sent as the fields of a form. A list stands for a field that is repeated.
    Form,
}

impl Encoding {
    /// The `Content-Type` of such a body.
    pub const fn content_type(self) -> &'static str {
        match self {
            Self::Json => "application/json",
            Self::Text => "text/plain; charset=utf-8",
            Self::Form => "application/x-www-form-urlencoded",
        }
    }

    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde hands it over by reference")]
    fn is_json(&self) -> bool {
        *self == Self::Json
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(name: &str, value: &str) -> RequestDetails {
        RequestDetails { headers: [(name.to_owned(), value.to_owned())].into(), ..RequestDetails::default() }
    }

    #[test]
    fn a_field_keeps_its_text_whatever_it_carries() {
        let mut path = "/notes?q=a#b".to_owned();
        for details in [with("a", "\u{1e}\"}"), with("b", ""), RequestDetails::default()] {
            details.write(&mut path);
            assert_eq!((text(&path), RequestDetails::read(&path)), ("/notes?q=a#b", details));
        }
        assert_eq!(path, "/notes?q=a#b", "without details it is the text alone");
    }

    #[test]
    fn no_header_can_add_another() {
        assert_eq!(with("x-name", "Zoë\t${1.token}").check(), Ok(()));
        for (name, value) in [("a", "1\r\nb: 2"), ("a: 1\r\nb", "2"), ("", "1"), ("Content-Length", "5")] {
            assert!(with(name, value).check().is_err(), "{name:?}: {value:?}");
        }
    }
}

//! What a simulated request has beside its method, path and body: headers, an encoding, and what it waits for.

mod awaited;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use self::awaited::{AwaitedEvent, AwaitedTimers};

/// Whether this HTTP method is safe, which means that its requests change nothing.
#[doc(hidden)]
pub fn is_safe(method: &str) -> bool {
    matches!(method, "GET" | "HEAD" | "OPTIONS" | "TRACE")
}

/// The details of a request.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct RequestDetails {
    /// Its headers, by their names in lower case. They replace those that a customer sends by default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// How its body is sent.
    #[serde(default, skip_serializing_if = "Encoding::is_json")]
    pub encoding: Encoding,
    /// Its method, if that is none of `GET`, `POST`, `PUT`, `PATCH` and `DELETE`.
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

impl RequestDetails {
    /// Whether the request has none.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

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
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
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
    fn no_header_can_add_another() {
        assert_eq!(with("x-name", "Zoë\t${1.token}").check(), Ok(()));
        for (name, value) in [("a", "1\r\nb: 2"), ("a: 1\r\nb", "2"), ("", "1"), ("Content-Length", "5")] {
            assert!(with(name, value).check().is_err(), "{name:?}: {value:?}");
        }
    }
}

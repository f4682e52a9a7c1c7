//! The header names configured for an external service: which carries the idempotency key, and which response headers are stored.
//!
//! A response may carry cookies and tokens, and the log keeps an outcome for ever. So a header is stored only on request.

use std::collections::BTreeMap;

use dacapo_core::{Event, call::Served};
use http::HeaderName;
use serde::{Deserialize, Serialize};

use super::call::parse_header;

/// The header that carries the idempotency key, unless a service names another.
const IDEMPOTENCY_KEY: &str = "idempotency-key";

/// The attribute of a call that names a custom header for its idempotency key. Only the simulator reads it.
pub(crate) const KEY_HEADER: &str = "dacapokeyheader";

/// With these two limits, an outcome fits into one event, however much has to be escaped.
const KEPT_HEADERS_MAX: usize = 8;
const KEPT_CHARS_MAX: usize = 2_048;

/// The idempotency key's header, and the response headers to store. All names are in lower case.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HeaderNames {
    pub(crate) key: Option<String>,
    pub(crate) response_headers: Vec<String>,
}

impl HeaderNames {
    pub(crate) fn new(key: Option<String>, mut response_headers: Vec<String>) -> Self {
        for name in &mut response_headers {
            name.make_ascii_lowercase();
        }
        Self { key: key.map(|name| name.to_ascii_lowercase()), response_headers }
    }

    /// Returns the reason if the names cannot be used.
    pub(crate) fn check(&self) -> Result<(), String> {
        let key = self.key_header();
        if key != IDEMPOTENCY_KEY && parse_header(key, "").is_err() {
            return Err(format!("{key:?} cannot carry its idempotency key; name a header such as PayPal-Request-Id"));
        }
        if let Some(name) = self.response_headers.iter().find(|name| name.parse::<HeaderName>().is_err()) {
            return Err(format!("{name:?} is no name of a header; use letters, digits and dashes"));
        }
        match self.response_headers.len() {
            0..=KEPT_HEADERS_MAX => Ok(()),
            count => Err(format!("it keeps {count} headers of responses, the limit is {KEPT_HEADERS_MAX}; name fewer")),
        }
    }

    /// The header that carries the idempotency key.
    pub(crate) fn key_header(&self) -> &str {
        self.key.as_deref().unwrap_or(IDEMPOTENCY_KEY)
    }

    /// What an outcome keeps of a response's headers. Repeated ones are joined by commas, and each byte is one character.
    pub fn kept<'a>(&self, headers: impl IntoIterator<Item = (&'a str, &'a [u8])>) -> BTreeMap<String, String> {
        let mut kept = BTreeMap::<String, String>::new();
        for (name, bytes) in headers {
            let Some(name) = self.response_headers.iter().find(|it| it.eq_ignore_ascii_case(name)) else { continue };
            let value = kept.entry(name.clone()).and_modify(|value| value.push_str(", ")).or_default();
            value.extend(bytes.iter().copied().map(char::from));
        }
        kept.retain(|name, value| {
            let fits = value.chars().count() <= KEPT_CHARS_MAX;
            if !fits {
                tracing::warn!("the header {name} of a response is not kept: it has over {KEPT_CHARS_MAX} characters");
            }
            fits
        });
        kept
    }
}

/// The header that the event of a call names for its idempotency key.
#[doc(hidden)]
pub fn key_header_of(call: &Event) -> Option<&str> {
    call.attributes.get(KEY_HEADER)
}

/// What a mock has done with a request, and the headers of its response.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MockResponse {
    /// What the run records.
    pub served: Served,
    /// The response's headers, by their names in lower case.
    pub headers: BTreeMap<String, String>,
}

impl MockResponse {
    /// Adds a header, unless it frames the response or cannot be sent.
    #[must_use]
    pub fn with_header(mut self, name: &str, value: String) -> Self {
        if let Ok((name, _)) = parse_header(name, &value) {
            self.headers.insert(name.as_str().to_owned(), value);
        }
        self
    }
}

impl From<Served> for MockResponse {
    fn from(served: Served) -> Self {
        Self { served, headers: BTreeMap::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_cannot_be_used_are_refused() {
        let check = |key: &str, kept: &[&str]| {
            HeaderNames::new(Some(key.to_owned()), kept.iter().map(|name| (*name).to_owned()).collect()).check()
        };
        assert_eq!(check("Idempotency-Key", &["Location"; KEPT_HEADERS_MAX]), Ok(()));
        assert!(check("Host", &[]).is_err_and(|why| why.contains("cannot carry")));
        assert!(check("Request-Id", &["a b"]).is_err_and(|why| why.contains("no name of a header")));
        assert!(check("Request-Id", &["Location"; KEPT_HEADERS_MAX + 1]).is_err_and(|why| why.contains("name fewer")));
    }
}

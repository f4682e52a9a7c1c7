//! Binary mode: attributes as headers that begin with `ce-`, data as the body.

use std::collections::BTreeMap;

use axum::http::{HeaderMap, HeaderName, HeaderValue, header};
use dacapo_core::event::Event;
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};

use super::{CloudEventError, draft::CloudEvent, outgoing::OutgoingEvent, payload};

const PREFIX: &str = "ce-";

pub(super) fn of_binary(headers: &HeaderMap, body: &[u8]) -> Result<CloudEvent, CloudEventError> {
    let mut texts = BTreeMap::new();
    for (name, value) in headers {
        let Some(attribute) = name.as_str().strip_prefix(PREFIX) else { continue };
        if texts.insert(attribute.to_owned(), decoded(text_of(name, value)?)?).is_some() {
            return Err(CloudEventError::NoCloudEvent(format!("{name} stands twice")));
        }
    }
    let content_type =
        headers.get(header::CONTENT_TYPE).map(|value| text_of(&header::CONTENT_TYPE, value)).transpose()?;
    let content_type = content_type.filter(|content_type| !content_type.is_empty());
    let (data, form) = payload::of_body(content_type, body)?;
    // Only the `Content-Type` header says what the body is.
    texts.remove("datacontenttype");
    texts.extend(content_type.map(|content_type| ("datacontenttype".to_owned(), content_type.to_owned())));
    Ok(CloudEvent { texts, data, form })
}

/// An event in binary mode.
pub(in crate::server::http) fn to_binary(event: &Event) -> (HeaderMap, Vec<u8>) {
    let outgoing = OutgoingEvent::of(event);
    let mut headers = HeaderMap::new();
    for (name, value) in outgoing.attributes.iter().filter(|(name, _)| *name != "datacontenttype") {
        // Names are letters and digits, and what is encoded is visible ASCII.
        let name = HeaderName::try_from(format!("{PREFIX}{name}"));
        if let (Ok(name), Ok(value)) = (name, HeaderValue::try_from(encoded(value))) {
            headers.insert(name, value);
        }
    }
    let content_type = outgoing.content_type();
    headers
        .extend(content_type.and_then(|it| Some((header::CONTENT_TYPE, HeaderValue::from_bytes(it.as_bytes()).ok()?))));
    (headers, payload::body(event, outgoing.form, content_type))
}

/// A header's value should be ASCII, but some programs send UTF-8 without encoding it.
fn text_of<'a>(name: &HeaderName, value: &'a HeaderValue) -> Result<&'a str, CloudEventError> {
    str::from_utf8(value.as_bytes())
        .map_err(|_| CloudEventError::NoCloudEvent(format!("{name} is not UTF-8; send it as percent-encoded UTF-8")))
}

/// The characters that a header's value must escape: space, double quote, percent, and all but visible ASCII.
const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'%');

fn encoded(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// Unquotes and percent-decodes a header's value. A percent sign without two hex digits stands for itself.
fn decoded(value: &str) -> Result<String, CloudEventError> {
    let unquoted = unquoted(value);
    let decoded = percent_decode_str(unquoted.as_deref().unwrap_or(value)).decode_utf8();
    decoded.map(Into::into).map_err(|_| CloudEventError::NoCloudEvent(format!("{value:?} is not UTF-8")))
}

/// Parses an HTTP quoted string, in which a backslash escapes the next character. `None` if `value` is not one.
fn unquoted(value: &str) -> Option<String> {
    let inner = value.strip_prefix('"')?.strip_suffix('"')?;
    let (mut text, mut letters) = (String::with_capacity(inner.len()), inner.chars());
    while let Some(letter) = letters.next() {
        text.push(match letter {
            '\\' => letters.next()?,
            '"' => return None,
            letter => letter,
        });
    }
    Some(text)
}

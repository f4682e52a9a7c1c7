//! CloudEvents 1.0 over HTTP, in and out, in all three modes.
//!
//! | CloudEvents | an event's |
//! |---|---|
//! | `id`, `type`, `source` | id, type, source; a derived id if another source's event has this one ([`ids`]) |
//! | `partitionkey`, else `subject`, else `source` | key |
//! | `correlationid`, `causationid`, `expectedversion` | correlation, causation, expectation |
//! | `keyversion`, `sequence`, `recordedtime` | version, position, time: the bus's own, where the event brought none |
//! | `data`, `data_base64` | data ([`payload`]) |
//! | `time`, `datacontenttype`, `dataschema`, `traceparent`, any other | an attribute of that name |
//!
//! A valid CloudEvent is returned as it was published. What an event has no field for, or what differs from its field,
//! is stored in an attribute ([`extras`]).

mod binary;
pub mod binding;
mod draft;
mod extras;
mod ids;
mod incoming;
mod outgoing;
mod payload;
mod publishing;
pub(super) mod socket;
#[cfg(test)]
mod tests;
pub(super) mod webhook;

use axum::http::HeaderMap;
use dacapo_core::names::EventId;

use super::accept::Accept;
pub(super) use incoming::CloudEventError;
pub use outgoing::structured;
pub(super) use {
    binary::to_binary, draft::Draft, incoming::Incoming, outgoing::batch, payload::is_json, publishing::publish,
};

/// The media type of one event in structured mode.
pub(super) const STRUCTURED: &str = "application/cloudevents+json";
/// The media type of several.
pub(super) const BATCH: &str = "application/cloudevents-batch+json";

/// The `CloudEvents` format that `Accept` asks for. `None` means the bus's own JSON.
pub(super) fn accepted(headers: &HeaderMap) -> Option<&'static str> {
    Accept::of(headers).best_of(&[BATCH, STRUCTURED])
}

/// The id that an event has in the log if another source's event already had its own id.
pub(super) fn derived_id(source: &str, id: &str) -> Option<EventId> {
    ids::derived(source, id).ok()
}

/// The longest prefix of `text` that fits into `bytes_max` bytes.
fn truncate(text: &str, bytes_max: usize) -> &str {
    let end = (0..=bytes_max.min(text.len())).rev().find(|end| text.is_char_boundary(*end));
    &text[..end.unwrap_or_default()]
}

/// The media type without its parameters, in lower case.
fn essence(content_type: &str) -> String {
    content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}

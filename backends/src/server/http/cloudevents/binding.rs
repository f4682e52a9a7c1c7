//! The mapping of CloudEvents, for bindings to other protocols than HTTP. There, a body may be absent as well as empty.

use std::collections::BTreeMap;

use dacapo_core::{Attributes, Data, Event, attributes::AttributeError};

pub use super::ids::name_of;
use super::{
    extras::Extras,
    outgoing::OutgoingEvent,
    payload::{self, Form},
};

/// An event in binary mode: all its attributes, and its body.
pub fn binary(event: &Event) -> (BTreeMap<String, String>, Option<Vec<u8>>) {
    let outgoing = OutgoingEvent::of(event);
    let body = (outgoing.form != Form::Absent).then(|| payload::body(event, outgoing.form, outgoing.content_type()));
    (outgoing.attributes, body)
}

/// The name and JSON value of the member that carries a body in structured mode.
pub fn data_member(content_type: Option<&str>, body: Option<&[u8]>) -> Option<(&'static str, Data)> {
    let (data, form) = payload::of_any(content_type, body);
    payload::member(&data, form, content_type)
}

/// The data and attributes from which [`binary`] makes this body and these extensions again.
pub fn stored(body: Option<&[u8]>, extensions: BTreeMap<String, String>) -> Result<(Data, Attributes), AttributeError> {
    let (data, form) = payload::of_any(extensions.get("datacontenttype").map(String::as_str), body);
    Ok((data, Extras { form, ..Extras::default() }.with(extensions)?))
}

/// One extension of an event, also if it is kept with others in one attribute.
pub fn extension(event: &Event, name: &str) -> Option<String> {
    let plain = event.attributes.get(name).map(str::to_owned);
    plain.or_else(|| Extras::of(&event.attributes).0.get(name).map(str::to_owned))
}

/// Whether `logged` is an id that the CloudEvent with this source and id may have in a log.
pub fn is_logged_as(source: &str, id: &str, logged: &str) -> bool {
    let is_derived = |source: &str| super::ids::derived(source, id).is_ok_and(|derived| derived.as_str() == logged);
    // A bus shows a source that is no URI percent-encoded.
    id == logged || is_derived(source) || dacapo_core::uri::decoded(source).is_some_and(|source| is_derived(&source))
}

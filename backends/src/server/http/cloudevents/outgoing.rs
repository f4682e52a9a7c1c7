//! Converts events of the log to CloudEvents.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::event::{Data, Event};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use super::{
    draft::{OUTSIDE, is_time},
    extras::Extras,
    payload::{self, Form},
};
use crate::server::http::wall_time;

/// The attributes in which the bus adds what it knows about an event.
pub(super) mod own {
    /// The event's id in this log.
    pub(in super::super) const ID: &str = "dacapoid";
    /// Its position in this log.
    pub(in super::super) const POSITION: &str = "dacapoposition";
    /// When it was accepted.
    pub(in super::super) const TIME: &str = "dacapotime";
    /// The bus always sets these.
    pub(in super::super) const ALWAYS: [&str; 3] = [ID, POSITION, TIME];
    /// The bus sets these to the time and the position, unless the event was published with values of its own.
    pub(in super::super) const PERHAPS: [&str; 2] = ["recordedtime", "sequence"];
    /// Lists those of `PERHAPS` that the event was published with, separated by spaces, so that another bus can keep them.
    pub(in super::super) const KEPT: &str = "dacapokept";
}

/// An event as a CloudEvent.
pub(super) struct OutgoingEvent {
    /// All its attributes.
    pub(super) attributes: BTreeMap<String, String>,
    /// The form in which its data was published.
    pub(super) form: Form,
}

impl OutgoingEvent {
    pub(super) fn of(event: &Event) -> Self {
        let (extras, extensions) = Extras::of(&event.attributes);
        let recorded = wall_time::show(event.time);
        // Twenty digits, so that texts sort like numbers.
        let position = format!("{:020}", event.position.0);
        let mut all = BTreeMap::from([
            ("specversion", "1.0"),
            ("id", event.id.as_str()),
            ("source", event.source.as_str()),
            ("type", event.event_type.as_str()),
            ("subject", event.key.as_str()),
            ("partitionkey", event.key.as_str()),
            ("sequence", &position),
            ("correlationid", event.correlation.as_str()),
            ("time", &recorded),
            ("recordedtime", &recorded),
        ]);
        if extras.form == Form::Plain {
            all.insert("datacontenttype", "application/json");
        }
        // From here on, what the event was published with overrides those defaults. The bus's own attributes come last.
        let outside = extensions.get(OUTSIDE).copied();
        all.extend(
            event.causation.as_ref().map(dacapo_core::EventId::as_str).or(outside).map(|cause| ("causationid", cause)),
        );
        all.extend(extensions);
        let brought: Vec<&str> = own::PERHAPS.into_iter().filter(|name| extras.get(name).is_some()).collect();
        for (name, text) in &extras.members {
            match text {
                Some(text) => all.insert(name, text),
                None => all.remove(name.as_str()),
            };
        }
        let time = all.get("time").and_then(|time| readable_time(time)).unwrap_or_else(|| recorded.clone());
        all.insert("time", &time);
        let (version, brought) = (event.version.to_string(), brought.join(" "));
        all.extend([
            ("keyversion", &*version),
            (own::ID, event.id.as_str()),
            (own::POSITION, &position),
            (own::TIME, &recorded),
        ]);
        all.extend((!brought.is_empty()).then_some((own::KEPT, &*brought)));
        Self {
            attributes: all.into_iter().map(|(name, text)| (name.to_owned(), text.to_owned())).collect(),
            form: extras.form,
        }
    }

    pub(super) fn content_type(&self) -> Option<&str> {
        self.attributes.get("datacontenttype").map(String::as_str)
    }
}

/// Converts a time to RFC 3339, since readers refuse an event with any other, and the batch around it. In the log it may
/// be a number, as the bus's own times are. If it came as a plain attribute, it may not be a time at all.
fn readable_time(time: &str) -> Option<String> {
    let is_number = time.bytes().all(|byte| byte.is_ascii_digit());
    let written = if is_number { wall_time::show(wall_time::parse(time)?) } else { time.to_owned() };
    is_time(&written).then_some(written)
}

/// Encodes an event in structured mode. JSON data keeps the exact text with which it was published.
pub fn structured(event: &Event) -> String {
    let outgoing = OutgoingEvent::of(event);
    let data = payload::member(&event.data, outgoing.form, outgoing.content_type());
    let mut members: BTreeMap<&str, Data> =
        outgoing.attributes.iter().map(|(name, text)| (name.as_str(), Data::of(text))).collect();
    members.extend(data);
    serde_json::to_string(&members).unwrap_or_else(|error| unreachable!("texts and JSON are always JSON: {error}"))
}

/// Several events in structured mode.
pub(in crate::server::http) fn batch(events: &[Arc<Event>]) -> String {
    let events: Vec<String> = events.iter().map(|event| structured(event)).collect();
    format!("[{}]", events.join(","))
}

/// What no URI reference may hold.
const ESCAPED: &AsciiSet =
    &CONTROLS.add(b' ').add(b'<').add(b'>').add(b'"').add(b'{').add(b'}').add(b'|').add(b'\\').add(b'^').add(b'`');

/// A source as a URI reference.
pub(super) fn uri_reference(source: &str) -> String {
    utf8_percent_encode(source, ESCAPED).to_string()
}

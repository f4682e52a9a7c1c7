//! Converts events of the log to CloudEvents.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{
    attributes::OUTSIDE_CAUSE,
    calendar,
    event::{Data, Event},
    own_time, uri,
};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use super::{
    extras::Extras,
    payload::{self, Form},
};

/// The attributes in which the bus adds what it knows about an event.
pub(super) mod own {
    /// The event's id in this log.
    pub(in super::super) const ID: &str = "dacapoid";
    /// Its position in this log.
    pub(in super::super) const POSITION: &str = "dacapoposition";
    /// When it was accepted.
    pub(in super::super) const TIME: &str = "dacapotime";
    /// Its source as it is in the log, if that is no URI reference.
    pub(in super::super) const SOURCE: &str = "dacaposource";
    /// Its `dataschema`, if that is no absolute URI.
    pub(in super::super) const SCHEMA: &str = "dacapodataschema";
    /// The bus always sets these.
    pub(in super::super) const ALWAYS: [&str; 3] = [ID, POSITION, TIME];
    /// The bus sets these to the time and the position, unless the event was published with values of its own.
    pub(in super::super) const PERHAPS: [&str; 2] = ["recordedtime", "sequence"];
    /// Lists those of `PERHAPS` that the event was published with, separated by spaces, so that another bus can keep them.
    pub(in super::super) const KEPT: &str = "dacapokept";
}

/// The optional attributes that the specification forbids to be empty.
const NEVER_EMPTY: [&str; 3] = ["datacontenttype", "dataschema", "subject"];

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
        let recorded = calendar::rfc3339_micros(event.time);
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
        let outside = extensions.get(OUTSIDE_CAUSE).copied();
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
        // Readers refuse a whole batch for one invalid attribute, and the log's attributes may be any text.
        let time = all.get("time").and_then(|time| own_time::parse(time).ok());
        all.insert("time", time.as_ref().map_or(&recorded, |time| &time.text));
        all.retain(|name, text| !text.is_empty() || !NEVER_EMPTY.contains(name));
        let original = all.get("source").copied().unwrap_or(event.source.as_str());
        let source = uri_reference(original);
        all.insert("source", &source);
        all.extend((source != original).then_some((own::SOURCE, original)));
        if let Some(schema) = all.remove("dataschema") {
            let is_uri = has_scheme(schema) && uri_reference(schema) == schema;
            all.insert(if is_uri { "dataschema" } else { own::SCHEMA }, schema);
        }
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

/// A source as a URI reference. One that misuses a delimiter is encoded whole.
pub(super) fn uri_reference(source: &str) -> String {
    let first_segment = source.split(['/', '?', '#']).next().unwrap_or_default();
    let has_stray_colon = first_segment.contains(':') && !has_scheme(source);
    let has_stray_bracket = source.contains(['[', ']']) && !source.contains("://[");
    let has_stray_percent = !source.split('%').skip(1).all(starts_with_two_hex_digits);
    if has_stray_colon || has_stray_bracket || has_stray_percent || source.matches('#').count() > 1 {
        return uri::encoded(source);
    }
    utf8_percent_encode(source, ESCAPED).to_string()
}

fn starts_with_two_hex_digits(text: &str) -> bool {
    matches!(text.as_bytes(), [high, low, ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit())
}

fn has_scheme(text: &str) -> bool {
    let Some((scheme, rest)) = text.split_once(':') else { return false };
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "+-.".contains(letter);
    scheme.starts_with(|first: char| first.is_ascii_alphabetic()) && scheme.chars().all(is_allowed) && !rest.is_empty()
}

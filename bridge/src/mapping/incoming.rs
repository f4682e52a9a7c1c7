//! Converts a Kafka record into an event to publish on the bus.
//!
//! A CloudEvent is published as a CloudEvent, since only the bus can tell whether its id is unused and its cause exists.
//! Any other record is *plain*, and gets an id from its partition and offset. The result for a record must never change:
//! if the record were read again, it would be duplicated or refused.
//!
//! A derived record with a source or id of its own is a CloudEvent like any other. One that has inherited both from an event of
//! this bus cannot enter the log under them, so it is a plain record.

use std::collections::BTreeMap;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use dacapo_backends::server::binding;
use dacapo_core::{
    CorrelationId, Data, EventId, EventType, Key, NewEvent, Source, WallTime, calendar, limits::TIMER_TIME_MAX,
};
use serde_json::{Value, json};

use super::{
    CONTENT_TYPE, DATA_CONTENT_TYPE, PREFIX, RECORD, TRACE_ATTRIBUTES, VIA, is_internal, original,
    seal::{self, Change, SealedFields},
};
use crate::kafka::{FetchedRecord, Header};

/// The source of records that name none.
const SOURCE: &str = "kafka";

/// Attributes for the parts of a record that an event has no field for.
const HEADERS: &str = "kafkaheaders";
const KEY: &str = "kafkakey";
const TOMBSTONE: &str = "kafkatombstone";

/// The prefix of attributes that are valid for only one event, such as the one from which idempotency keys derive.
const PER_EVENT_PREFIX: &str = "dacapo";

/// The bus that reads a record, and the topic that the record is in.
#[derive(Clone, Copy)]
pub(crate) struct Route<'a> {
    pub(crate) bus: &'a str,
    pub(crate) topic: &'a str,
    pub(crate) topic_id: Option<&'a str>,
    pub(crate) address: &'a str,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Incoming {
    /// A plain record, in the bus's own JSON format.
    Event(Data),
    /// A CloudEvent in structured mode.
    CloudEvent(Data),
    /// A CloudEvent with a cause and no correlation. If the cause is not in the log, it gets the correlation of its batch.
    Uncorrelated(Data),
    Skipped(&'static str),
    Unreadable(String),
}

/// How a record holds a CloudEvent: not at all, with its attributes in headers (binary), or all in its value (structured).
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Plain,
    Binary,
    /// Binary mode, where the content type says JSON but the value is not JSON.
    Mislabelled,
    Structured,
}

impl Incoming {
    pub(crate) fn convert(fetched: &FetchedRecord, route: &Route<'_>) -> Self {
        let content_type = fetched.record.header(CONTENT_TYPE).unwrap_or_default().trim().to_ascii_lowercase();
        let is_structured = content_type.starts_with("application/cloudevents+json") && fetched.record.value.is_some();
        let is_binary =
            fetched.record.header("ce_specversion").is_some() && !content_type.starts_with("application/cloudevents");
        let converted = if is_structured {
            from_structured(fetched, route)
        } else if is_binary {
            Ok(from_binary(fetched, route, Mode::Binary))
        } else {
            from_plain(fetched, route)
        };
        converted.unwrap_or_else(Self::Unreadable)
    }

    /// Whether this can be published in the same batch as the preceding record.
    pub(crate) fn may_follow(&self, before: &Self) -> bool {
        matches!(
            (before, self),
            (Self::Event(_), Self::Event(_)) | (Self::CloudEvent(_) | Self::Uncorrelated(_), Self::CloudEvent(_))
        )
    }

    pub(crate) fn json(&self) -> Option<&str> {
        match self {
            Self::Event(json) | Self::CloudEvent(json) | Self::Uncorrelated(json) => Some(json.as_str()),
            Self::Skipped(_) | Self::Unreadable(_) => None,
        }
    }
}

fn from_plain(fetched: &FetchedRecord, route: &Route<'_>) -> Result<Incoming, String> {
    let FetchedRecord { partition, offset, timestamp, record } = fetched;
    let mut attributes = attributes(fetched, route, Mode::Plain);
    // The timestamp keeps the id unique where a broker has no topic ids, or reuses an offset after losing records.
    let (topic, topic_id, stamp) = (route.topic, route.topic_id.unwrap_or("-"), timestamp.unwrap_or_default());
    let id = binding::name_of(&format!("{topic}/{topic_id}/{partition}/{offset:012}/{stamp}"));
    let whole_key = key_text(fetched).unwrap_or_else(|| format!("{topic}-{partition}"));
    let key = binding::name_of(&whole_key);
    if key != whole_key {
        attributes.insert(KEY.to_owned(), whole_key);
    }
    let time = WallTime(u64::try_from(stamp).unwrap_or_default().saturating_mul(1_000));
    if time.0 > 0 && time < TIMER_TIME_MAX {
        attributes.insert("time".to_owned(), calendar::rfc3339_millis(time));
    }
    let (data, attributes) = binding::stored(record.value.as_deref(), attributes).map_err(|error| error.to_string())?;
    let event = NewEvent::new(EventId::of(id.as_str()), EventType::of(topic), Key::of(key), data)
        .with_source(Source::of(SOURCE))
        .with_correlation(CorrelationId::of(id))
        .with_attributes(attributes);
    Ok(Incoming::Event(Data::of(&event)))
}

fn from_binary(fetched: &FetchedRecord, route: &Route<'_>, mode: Mode) -> Incoming {
    let attributes = attributes(fetched, route, mode);
    let content_type = attributes.get(DATA_CONTENT_TYPE).map(String::as_str);
    let data = binding::data_member(content_type, fetched.record.value.as_deref());
    let is_mislabelled = matches!(data, Some(("data_base64", _))) && content_type.is_some_and(is_json);
    if is_mislabelled {
        // The bus would refuse it. Serializers with a schema registry write such values.
        return from_binary(fetched, route, Mode::Mislabelled);
    }
    let mut members = Members(attributes.into_iter().map(|(name, text)| (name, Data::of(&text))).collect());
    members.0.extend(data.map(|(name, data)| (name.to_owned(), data)));
    members.into_incoming(fetched, route, mode)
}

/// Whether the bus treats data of this content type as JSON. Only then does the sample `0` stay a number.
fn is_json(content_type: &str) -> bool {
    binding::data_member(Some(content_type), Some(b"0")).is_some_and(|(_, data)| data.as_str() == "0")
}

fn from_structured(fetched: &FetchedRecord, route: &Route<'_>) -> Result<Incoming, String> {
    let members = serde_json::from_slice(fetched.record.value.as_deref().unwrap_or_default());
    // The error's own text could quote the record.
    let mut members =
        Members(members.map_err(|_| "its content-type is that of a CloudEvent, but it is no JSON object")?);
    for (name, text) in attributes(fetched, route, Mode::Structured) {
        // A trace attribute in the value wins over its header.
        if !TRACE_ATTRIBUTES.contains(&name.as_str()) || members.text(&name).is_none() {
            members.set(&name, &text);
        }
    }
    Ok(members.into_incoming(fetched, route, Mode::Structured))
}

/// The members of the JSON object of a CloudEvent in structured mode.
struct Members(BTreeMap<String, Data>);

impl Members {
    fn text(&self, name: &str) -> Option<String> {
        self.0.get(name)?.to::<String>().ok().filter(|text| !text.is_empty())
    }

    fn set(&mut self, name: &str, text: &str) {
        self.0.insert(name.to_owned(), Data::of(text));
    }

    /// How the record has changed since the last of the buses in `via` sent it.
    fn detect_change(&self, fetched: &FetchedRecord, via: &str, names_this_bus: bool) -> Change {
        let [seal, source, id, event_type] =
            [seal::ATTRIBUTE, "source", "id", "type"].map(|name| self.text(name).unwrap_or_default());
        let value = fetched.record.value.as_deref().unwrap_or_default();
        let sealed = SealedFields { via, source: &source, id: &id, event_type: &event_type, value };
        if let Some(change) = sealed.change_since(&seal) {
            return change;
        }
        // Without a seal, only the id shows a change. Another bus's record may be in the log already, so its result must not change.
        match self.text("dacapoid") {
            Some(logged) if names_this_bus && !binding::is_logged_as(&source, &id, &logged) => Change::Renamed,
            _ => Change::Unchanged,
        }
    }

    /// Skips what must not enter this bus, and completes the key and correlation of everything else.
    fn into_incoming(mut self, fetched: &FetchedRecord, route: &Route<'_>, mode: Mode) -> Incoming {
        // `via` lists the buses that have sent the event. The seal shows whether another program has changed it since.
        if let Some(via) = self.text(VIA) {
            if self.text("type").and_then(|name| EventType::new(name).ok()).as_ref().is_some_and(is_internal) {
                return Incoming::Skipped("it is internal to a bus");
            }
            let names_this_bus = via.split(' ').any(|bus| bus == route.bus);
            match self.detect_change(fetched, &via, names_this_bus) {
                // With a source or id of its own it is a new event.
                Change::Renamed => self.0.retain(|name, _| !name.starts_with(PER_EVENT_PREFIX)),
                // It has only passed other buses, so it may enter this one.
                _ if !names_this_bus => {}
                // It is derived from an event of this bus. But in structured mode, the value differs even if the event is unchanged.
                Change::Rewritten if mode != Mode::Structured => {
                    return from_plain(fetched, route).unwrap_or_else(Incoming::Unreadable);
                }
                Change::Unchanged | Change::Rewritten => return Incoming::Skipped("this bus has sent it"),
            }
            // Only a bus may use an id that begins with `$`, as it does for the event of a timer.
            let first_bus = via.split(' ').next().unwrap_or_default();
            for name in ["id", "causationid"] {
                if let Some(id) = self.text(name).filter(|id| id.starts_with('$')) {
                    self.set(name, &format!("{first_bus}/{id}"));
                }
            }
        }
        // The seal holds a digest of the value, which would remain after a personal value has been forgotten.
        self.0.remove(seal::ATTRIBUTE);
        match (key_text(fetched), self.text("partitionkey")) {
            (Some(key), None) => self.set("partitionkey", &key),
            (Some(key), Some(own)) if key != own => self.set(KEY, &key),
            _ => {}
        }
        // An event with neither a correlation nor a cause begins a correlation.
        match (self.text("correlationid"), self.text("causationid"), self.text("id")) {
            (None, None, Some(id)) => self.set("correlationid", &id),
            (None, Some(_), _) => return Incoming::Uncorrelated(Data::of(&self.0)),
            _ => {}
        }
        Incoming::CloudEvent(Data::of(&self.0))
    }
}

/// The record's key as a text that the log accepts, in Base64 if necessary.
fn key_text(fetched: &FetchedRecord) -> Option<String> {
    const ENCODED: &str = "base64:";
    let bytes = fetched.record.key.as_ref().filter(|bytes| !bytes.is_empty())?;
    let is_plain =
        |text: &&str| !text.starts_with('$') && !text.starts_with(ENCODED) && !text.contains(char::is_control);
    let text = str::from_utf8(bytes).ok().filter(is_plain);
    Some(text.map_or_else(|| [ENCODED, &STANDARD.encode(bytes)].concat(), str::to_owned))
}

/// The attributes that derive from a record's headers, partition and offset.
fn attributes(fetched: &FetchedRecord, route: &Route<'_>, mode: Mode) -> BTreeMap<String, String> {
    let record = &fetched.record;
    let mut attributes = BTreeMap::new();
    // The indices of the headers that no attribute holds. They are kept together in `HEADERS`.
    let mut others = Vec::new();
    // If several headers map to one attribute, the last wins, and a prefixed header wins over an unprefixed one.
    let (prefixed, bare): (Vec<_>, Vec<_>) =
        record.headers.iter().enumerate().rev().partition(|(_, header)| header.name.starts_with(PREFIX));
    for (index, header) in prefixed.into_iter().chain(bare) {
        let is_mapped = match (attribute_name(&header.name, mode), header.text()) {
            (Some(name), Some(text)) => {
                let winner = attributes.entry(name.to_owned()).or_insert_with(|| text.to_owned());
                winner == text
            }
            // The bridge's own headers and the content type of the envelope need not be kept.
            _ => {
                [original::HEADER, seal::HEADER].contains(&header.name.as_str())
                    || (mode == Mode::Structured && header.name == CONTENT_TYPE)
            }
        };
        if !is_mapped {
            others.push(index);
        }
    }
    if !others.is_empty() {
        others.sort_unstable();
        attributes.insert(HEADERS.to_owned(), to_json(others.iter().map(|index| &record.headers[*index])));
    }
    if record.value.is_none() {
        attributes.insert(TOMBSTONE.to_owned(), "true".to_owned());
    }
    attributes.insert(RECORD.to_owned(), format!("{}/{}/{}", route.address, fetched.partition, fetched.offset));
    attributes
}

/// The attribute that this header holds in this mode, if any.
fn attribute_name(header: &str, mode: Mode) -> Option<&str> {
    let is_name =
        |name: &str| !matches!(name, "" | "data") && name.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9'));
    match header.strip_prefix(PREFIX) {
        // The bus would refuse the value under this content type.
        Some(DATA_CONTENT_TYPE) if mode == Mode::Mislabelled => None,
        Some(name) => (matches!(mode, Mode::Binary | Mode::Mislabelled) && is_name(name)).then_some(name),
        None if header == CONTENT_TYPE => matches!(mode, Mode::Plain | Mode::Binary).then_some(DATA_CONTENT_TYPE),
        None => TRACE_ATTRIBUTES.contains(&header).then_some(header),
    }
}

/// Encodes headers as a JSON list of pairs, since names may repeat.
fn to_json<'a>(headers: impl Iterator<Item = &'a Header>) -> String {
    let pair = |header: &Header| match (header.text().filter(|text| !text.contains(char::is_control)), &header.value) {
        (None, Some(bytes)) => json!([header.name, { "base64": STANDARD.encode(bytes) }]),
        (text, _) => json!([header.name, text]),
    };
    headers.map(pair).collect::<Value>().to_string()
}

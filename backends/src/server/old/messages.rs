//! Decodes and encodes the JSON messages of the old protocol.
//! It numbers the events of a key from 0, so an event's *consistency value* is its version minus one.

use std::collections::BTreeSet;

use dacapo_core::{
    CorrelationId, Data, Event, EventId, EventType, Expectation, Key, NewEvent, ServiceName, Source, Version, WallTime,
    bookkeeping::{CALL_REQUESTED, is_bookkeeping},
    calendar, json,
    limits::{BATCH_EVENTS_MAX, DATA_BYTES_MAX, TYPES_PER_SERVICE_MAX},
    store::EVERY_TYPE,
};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use sha1::{Digest as _, Sha1};

const MICROS_PER_SEC: u64 = 1_000_000;

/// A message from a client.
#[derive(Debug)]
pub(super) enum FromClient {
    Request(Request),
    Ack(Key, Version),
}

/// A message from a client that needs a response.
#[derive(Debug)]
pub(super) enum Request {
    Register(Register),
    New(Vec<NewEvent>),
    Query(Query),
}

#[derive(Debug, Deserialize)]
pub(super) struct Register {
    pub(super) client_type: ServiceName,
    pub(super) event_types: Types,
}

#[derive(Debug)]
pub(super) struct Query {
    pub(super) types: Types,
    /// Inclusive.
    pub(super) from: Option<WallTime>,
}

/// Types of events, as a client listed them.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "Vec<EventType>")]
pub(super) struct Types(pub(super) Vec<EventType>);

impl TryFrom<Vec<EventType>> for Types {
    type Error = String;

    fn try_from(types: Vec<EventType>) -> Result<Self, String> {
        if types.len() > TYPES_PER_SERVICE_MAX {
            return Err(format!("{} types are listed, the limit is {TYPES_PER_SERVICE_MAX}", types.len()));
        }
        Ok(Self(types))
    }
}

impl Types {
    pub(super) fn is_all(&self) -> bool {
        matches!(&self.0[..], [only] if only.as_str() == "*")
    }

    pub(super) fn contains(&self, event_type: &EventType) -> bool {
        if self.is_all() {
            // The old platform had neither bookkeeping events nor calls.
            !is_bookkeeping(event_type) && !event_type.as_str().starts_with(CALL_REQUESTED)
        } else {
            self.0.contains(event_type)
        }
    }

    /// The types in the form in which a `hello` frame declares them.
    pub(super) fn declared(&self) -> BTreeSet<EventType> {
        if self.is_all() { [EventType::of(EVERY_TYPE)].into() } else { self.0.iter().cloned().collect() }
    }
}

/// The parts of the id that an old client's event gets: the session (one connection), and the event's number in it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Serial {
    pub(super) session: u64,
    pub(super) number: u64,
}

impl Serial {
    pub(super) fn parse(id: &EventId) -> Option<Self> {
        let (session, number) = id.as_str().strip_prefix("old-")?.split_once('-')?;
        Some(Self { session: u64::from_str_radix(session, 16).ok()?, number: number.parse().ok()? })
    }

    fn next_id(&mut self) -> EventId {
        self.number += 1;
        EventId::of(format!("old-{:016x}-{}", self.session, self.number))
    }
}

#[derive(Deserialize)]
struct Consistency {
    key: Key,
    #[serde(default)]
    value: Value,
}

impl Consistency {
    /// The consistency value. `None` means that the event is simply the key's next one.
    fn value(&self) -> Result<Option<u64>, String> {
        let number = match &self.value {
            Value::Null => return Ok(None),
            Value::String(text) if text == "*" => return Ok(None),
            Value::String(text) => text.parse().ok(),
            other => other.as_u64(),
        };
        number.map(Some).ok_or_else(|| format!("the consistency value of {} is neither a count nor \"*\"", self.key))
    }
}

#[derive(Deserialize)]
struct Draft {
    event_type: EventType,
    correlation_id: u32,
    consistency: Consistency,
    data: Data,
}

impl Draft {
    /// Rejects here what the bus would reject: an old receipt has no status for that, and one bad event drops its whole batch.
    fn validate(self, id: EventId) -> Result<NewEvent, String> {
        let expectation = self.consistency.value()?.map_or(Expectation::Any, |it| Expectation::Version(Version(it)));
        let Self { event_type, correlation_id, consistency: Consistency { key, .. }, data } = self;
        if event_type.is_reserved() || key.is_reserved() {
            return Err(format!(
                "{event_type} on {key} has a name that begins with `$`, which is reserved for the bus"
            ));
        }
        if data.as_str().len() > DATA_BYTES_MAX {
            return Err(format!("the data of {event_type} on {key} has more than {DATA_BYTES_MAX} bytes"));
        }
        if let Some(flaw) = data.flaw() {
            return Err(format!("the data of {event_type} on {key} {flaw}"));
        }
        let event = NewEvent::new(id, event_type, key, data).with_expectation(expectation);
        Ok(event.with_correlation(CorrelationId::of_number(correlation_id)))
    }
}

/// Reads a message, or says what is wrong with it. New events get the next ids.
pub(super) fn decode(message: &[u8], ids: &mut Serial) -> Result<FromClient, String> {
    #[derive(Deserialize)]
    #[serde(expecting = "an object with a `message_type`")]
    struct Head {
        message_type: String,
    }
    #[derive(Deserialize)]
    struct New {
        events: Vec<Draft>,
    }
    #[derive(Deserialize)]
    struct Since {
        event_types: Types,
        since: String,
    }
    #[derive(Deserialize)]
    struct Ack {
        consistency: Consistency,
    }
    let request = match parse_json::<Head>(message)?.message_type.as_str() {
        "ack" => {
            let Ack { consistency } = parse_json(message)?;
            let value = consistency.value()?.ok_or("an `ack` needs the consistency value of its event")?;
            return Ok(FromClient::Ack(consistency.key, Version(value.saturating_add(1))));
        }
        "register" => Request::Register(parse_json(message)?),
        "new" => {
            let New { events } = parse_json(message)?;
            if events.len() > BATCH_EVENTS_MAX {
                return Err(format!("the batch has {} events, the limit is {BATCH_EVENTS_MAX}", events.len()));
            }
            Request::New(events.into_iter().map(|draft| draft.validate(ids.next_id())).collect::<Result<_, _>>()?)
        }
        "query" => {
            let Since { event_types, since } = parse_json(message)?;
            Request::Query(Query { types: event_types, from: parse_since(&since)? })
        }
        other => return Err(format!("the message types are register, new, query and ack, and not {other:?}")),
    };
    Ok(FromClient::Request(request))
}

fn parse_json<T: DeserializeOwned>(message: &[u8]) -> Result<T, String> {
    serde_json::from_slice(message).map_err(|error| error.to_string())
}

/// Parses `since`, and returns the next full second after it. `None` means the beginning of the log.
fn parse_since(since: &str) -> Result<Option<WallTime>, String> {
    let year = since.split_once('-').and_then(|(year, _)| year.parse::<u16>().ok().filter(|_| year.len() == 4));
    let parsed = calendar::parse(since).filter(|it| it.form == calendar::TimeForm::Rfc3339);
    match (year, parsed.map(|it| it.time)) {
        (Some(_), Some(time)) => Ok(Some(WallTime((time.0 / MICROS_PER_SEC + 1) * MICROS_PER_SEC))),
        // The time lies before the Unix epoch.
        (Some(..=1970), None) => Ok(None),
        _ if since == "*" => Ok(None),
        _ => Err("`since` is neither a time of RFC 3339 nor \"*\"".to_owned()),
    }
}

pub(super) fn registration(register: &Register) -> String {
    let Register { client_type, event_types: Types(types) } = register;
    json!({"message_type": "registration", "client_type": client_type, "event_types": types}).to_string()
}

/// Encodes a `receipt` message. Each event comes with whether it was accepted.
pub(super) fn receipt<'a>(
    sender: &Source,
    now: WallTime,
    events: impl Iterator<Item = (&'a NewEvent, bool)>,
) -> String {
    let status = |accepted| if accepted { "success" } else { "inconsistent" };
    let receipts: Vec<Value> = events
        .map(|(event, accepted)| json!({"checksum": checksum(&event.data), "status": status(accepted)}))
        .collect();
    json!({"message_type": "receipt", "sender": sender, "timestamp": rfc2822(now), "receipts": receipts}).to_string()
}

/// Encodes an event as a message with the given `message_type`.
pub(super) fn event(message_type: &str, event: &Event) -> String {
    let mut text = json!({
        "message_type": message_type,
        "event_type": event.event_type,
        "correlation_id": event.correlation.number(),
        "consistency": {"key": event.key, "value": event.version.0 - 1},
        "sender": event.source,
        // 31 bits fit the integers of every language.
        "session_id": Serial::parse(&event.id).map_or(0, |serial| serial.session >> 33),
        "timestamp": rfc2822(event.time),
        "timestamp_raw": event.time.0 / MICROS_PER_SEC,
    })
    .to_string();
    // The data goes in as text, so that its numbers and the order of its keys stay.
    text.pop();
    text + r#","data":"# + &json::readable(event.data.as_str()) + "}"
}

/// Encodes an `error` message. The old protocol has none, so its clients log it as a message of an unknown type.
pub(super) fn error(message: &str) -> String {
    json!({"message_type": "error", "message": message}).to_string()
}

/// The SHA-1 of the compact JSON: no spaces, no needless escapes; keys and numbers as they came.
pub(super) fn checksum(data: &Data) -> String {
    let mut hash = Sha1::new();
    let mut rest = data.as_str();
    // Each round hashes the text up to the next string without its spaces, and then that string, encoded anew.
    loop {
        let (tokens, quoted) = rest.split_at(rest.find('"').unwrap_or(rest.len()));
        tokens.split_ascii_whitespace().for_each(|token| hash.update(token));
        let mut texts = serde_json::Deserializer::from_str(quoted).into_iter::<Value>();
        let Some(Ok(text)) = texts.next() else { return format!("{:x}", hash.finalize()) };
        hash.update(text.to_string());
        rest = &quoted[texts.byte_offset()..];
    }
}

/// Formats a time like `Tue, 29 Feb 2000 08:15:30 +0000`.
pub(super) fn rfc2822(time: WallTime) -> String {
    calendar::utc(time).format("%a, %d %b %Y %T %z").to_string()
}

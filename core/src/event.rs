//! Events, the expectations that publishers have of keys, and the receipts with which the bus responds.

use std::{
    borrow::Cow,
    hash::{Hash, Hasher},
    sync::Arc,
};

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{self, IntoDeserializer as _},
};
use serde_json::value::RawValue;

use crate::{
    attributes::Attributes,
    json,
    names::{CorrelationId, EventId, EventType, Key, Position, Source, Version},
    own_time,
    personal::SplitData,
    time::WallTime,
};

/// An event's payload: any JSON value. Its original text is kept, so that nothing is lost or reformatted.
#[derive(Clone)]
pub struct Data(Text);

#[derive(Clone)]
enum Text {
    Plain(Arc<RawValue>),
    /// A payload with [personal](crate::personal) fields.
    Separated(Arc<SplitData>),
}

impl Data {
    /// The payload `null`.
    pub fn null() -> Self {
        Self::of_raw(RawValue::NULL.to_owned())
    }

    /// Serializes a value.
    ///
    /// # Panics
    /// When the value cannot be JSON (a map with keys that are no strings).
    #[track_caller]
    pub fn of<T: Serialize + ?Sized>(value: &T) -> Self {
        match serde_json::value::to_raw_value(value) {
            Ok(raw) => Self::of_raw(raw),
            Err(error) => panic!("the payload cannot be JSON: {error}"),
        }
    }

    /// Takes a JSON text as it is.
    pub fn from_text(text: impl Into<String>) -> Result<Self, serde_json::Error> {
        RawValue::from_string(text.into()).map(Self::of_raw)
    }

    /// Deserializes the payload as a `T`, leniently: `100.0` counts as an integer, and of duplicate fields the last one wins.
    /// What an old log may hold and no parser accepts (a lone surrogate, a number out of range) is read as [`json::readable`]
    /// shows it, so that one such event stops no service.
    pub fn to<'a, T: Deserialize<'a>>(&'a self) -> Result<T, serde_json::Error> {
        serde_json::from_str(self.as_str()).or_else(|error| {
            let readable = json::readable(self.as_str());
            let mut value: serde_json::Value = serde_json::from_str(&readable)?;
            floats_to_integers(&mut value);
            // If only the shape is wrong, the first error is returned, because it has the line and the column.
            T::deserialize(value).map_err(|shape| if matches!(readable, Cow::Borrowed(_)) { error } else { shape })
        })
    }

    /// Returns the first part that some JSON parsers could not read. A payload that a bus accepts has none.
    pub fn flaw(&self) -> Option<json::Unreadable> {
        json::flaw(self.as_str())
    }

    /// Whether it is nested deeper than this.
    pub fn is_deeper_than(&self, depth_max: usize) -> bool {
        let bytes = self.as_str().as_bytes();
        // A fast path: few payloads have that many brackets in total.
        if bytes.iter().filter(|byte| matches!(byte, b'[' | b'{')).count() <= depth_max {
            return false;
        }
        let (mut depth, mut in_string, mut escaped) = (0_usize, false, false);
        for byte in bytes {
            match byte {
                _ if escaped => escaped = false,
                b'\\' if in_string => escaped = true,
                b'"' => in_string = !in_string,
                b'[' | b'{' if !in_string => depth += 1,
                b']' | b'}' if !in_string => depth = depth.saturating_sub(1),
                _ => {}
            }
            if depth > depth_max {
                return true;
            }
        }
        false
    }

    /// The JSON text.
    pub fn as_str(&self) -> &str {
        self.raw().get()
    }

    pub(crate) fn of_separated(separated: SplitData) -> Self {
        Self(Text::Separated(Arc::new(separated)))
    }

    pub(crate) fn separated(&self) -> Option<&SplitData> {
        match &self.0 {
            Text::Plain(_) => None,
            Text::Separated(separated) => Some(separated),
        }
    }

    /// Returns only the JSON text, as it would come over the wire.
    pub(crate) fn plain(&self) -> Self {
        self.separated().map_or_else(|| self.clone(), |separated| Self::of_raw(separated.shown.clone()))
    }

    fn of_raw(raw: Box<RawValue>) -> Self {
        Self(Text::Plain(raw.into()))
    }

    fn raw(&self) -> &RawValue {
        match &self.0 {
            Text::Plain(raw) => raw,
            Text::Separated(separated) => &separated.shown,
        }
    }
}

/// Turns whole floats such as `100.0` into integers, since programs that have only floats may write them that way.
fn floats_to_integers(value: &mut serde_json::Value) {
    /// Up to this value, a float can represent every integer.
    const EXACT_MAX: f64 = 9_007_199_254_740_992.0;
    match value {
        serde_json::Value::Number(number) if number.is_f64() => {
            let is_whole = |float: &f64| float.fract() == 0.0 && float.abs() <= EXACT_MAX;
            if let Some(float) = number.as_f64().filter(is_whole) {
                *number = (float as i64).into();
            }
        }
        serde_json::Value::Array(items) => items.iter_mut().for_each(floats_to_integers),
        serde_json::Value::Object(fields) => fields.values_mut().for_each(floats_to_integers),
        _ => {}
    }
}

impl std::fmt::Debug for Data {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Two payloads are equal if their texts are identical, or if they have the same JSON value: see [`json::same`].
impl PartialEq for Data {
    fn eq(&self, other: &Self) -> bool {
        json::same(self.as_str(), other.as_str())
    }
}

/// No JSON value differs from itself.
impl Eq for Data {}

impl Hash for Data {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_str().hash(state);
    }
}

impl Serialize for Data {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.raw().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Data {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Box::<RawValue>::deserialize(deserializer).map(Self::of_raw)
    }
}

impl Default for Data {
    fn default() -> Self {
        Self::null()
    }
}

/// Converts a value by [`Data::of`].
impl<T: Serialize + ?Sized> From<&T> for Data {
    #[track_caller]
    fn from(value: &T) -> Self {
        Self::of(value)
    }
}

/// An immutable fact in the log.
#[derive(Debug, Clone, PartialEq, Hash, Serialize, Deserialize)]
pub struct Event {
    /// Its place in the whole log.
    pub position: Position,
    /// Its identity.
    pub id: EventId,
    /// What kind of fact it is.
    #[serde(rename = "type")]
    pub event_type: EventType,
    /// What it is about.
    pub key: Key,
    /// Its number within its key.
    pub version: Version,
    /// The id shared by all events that one request has caused.
    pub correlation: CorrelationId,
    /// The event that caused it; none for the first of a correlation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub causation: Option<EventId>,
    /// When the bus accepted it, by its wall clock.
    pub time: WallTime,
    /// Who published it.
    pub source: Source,
    /// The payload.
    pub data: Data,
    /// Further metadata from its publisher, such as the trace that it belongs to.
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub attributes: Attributes,
}

impl Event {
    /// When it happened: its attribute `time`, which imported events and CloudEvents have, or else when the bus accepted it.
    /// That is never after the bus accepted it, whatever its publisher's clock says, and never before 1970.
    pub fn happened(&self) -> WallTime {
        let own = self.attributes.get(own_time::ATTRIBUTE).and_then(own_time::of_attribute);
        own.map_or(self.time, |own| own.min(self.time))
    }

    /// The size of its names, payload and attributes, without the JSON around them. Pages and budgets of memory count this.
    pub fn bytes(&self) -> usize {
        let Self { id, event_type, key, correlation, causation, source, data, attributes, .. } = self;
        let causation = causation.as_ref().map_or("", |id| id.as_str());
        let names = [id.as_str(), event_type.as_str(), key.as_str(), correlation.as_str(), causation, source.as_str()];
        names.into_iter().map(str::len).sum::<usize>() + data.as_str().len() + attributes.bytes()
    }
}

/// What a publisher demands of a key's head. In JSON: `"any"`, or the number.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum Expectation {
    /// Take the next version, whatever the head is.
    #[default]
    Any,
    /// The head must be exactly this; 0 means that the key has no event.
    Version(Version),
}

impl Serialize for Expectation {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Any => serializer.serialize_str("any"),
            Self::Version(version) => version.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Expectation {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl de::Visitor<'_> for Visitor {
            type Value = Expectation;
            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("\"any\", or the head's version as a whole number")
            }
            fn visit_str<E: de::Error>(self, text: &str) -> Result<Expectation, E> {
                if text == "any" {
                    Ok(Expectation::Any)
                } else {
                    Err(E::invalid_value(de::Unexpected::Str(text), &self))
                }
            }
            fn visit_u64<E: de::Error>(self, version: u64) -> Result<Expectation, E> {
                Ok(Expectation::Version(Version(version)))
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

/// An expectation on a key that is only read.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(expecting = "a guard with key and version")]
pub struct Guard {
    /// The key that was read.
    pub key: Key,
    /// The head that it had.
    pub version: Version,
}

/// An event on its way to the bus.
#[derive(Debug, Clone, PartialEq, Hash, Serialize, Deserialize)]
#[serde(expecting = "an event")]
pub struct NewEvent {
    /// Chosen by the publisher; sending the same id again is answered with `duplicate`.
    pub id: EventId,
    /// What kind of fact it is.
    #[serde(rename = "type")]
    pub event_type: EventType,
    /// What it is about.
    pub key: Key,
    /// What is demanded of the key's head.
    #[serde(default)]
    pub expectation: Expectation,
    /// If this is `None`, the event gets the correlation of its cause. Without a cause it begins a new one, which is named
    /// after the id of the batch's first event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub correlation: Option<CorrelationId>,
    /// Must name an earlier event of the same correlation. A completion's events get theirs from the bus.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub causation: Option<EventId>,
    /// Who publishes; an instance may leave it out, and may not claim another's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Source>,
    /// The payload.
    #[serde(default)]
    pub data: Data,
    /// Further metadata from the publisher. It is ignored in deciding whether two events are the same.
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub attributes: Attributes,
}

impl NewEvent {
    /// Creates an event that takes the next version of its key, whatever that is. The methods below set the other fields, so
    /// that programs need not name every one.
    ///
    /// ```
    /// use dacapo_core::{EventId, EventType, Expectation, Key, NewEvent, Source, Version};
    ///
    /// let event = NewEvent::new(EventId::of("d-9"), EventType::of("Deposited"), Key::of("acc-3"), &500)
    ///     .with_source(Source::of("teller"))
    ///     .expecting(Version(4));
    /// assert_eq!(event.expectation, Expectation::Version(Version(4)));
    /// ```
    ///
    /// # Panics
    /// When the data cannot be JSON (a map with keys that are no strings).
    #[track_caller]
    pub fn new(id: EventId, event_type: EventType, key: Key, data: impl Into<Data>) -> Self {
        Self {
            id,
            event_type,
            key,
            expectation: Expectation::Any,
            correlation: None,
            causation: None,
            source: None,
            data: data.into(),
            attributes: Attributes::default(),
        }
    }

    /// The event is accepted only if the key is at this version; 0 means that it has no event.
    #[must_use]
    pub fn expecting(self, head: Version) -> Self {
        Self { expectation: Expectation::Version(head), ..self }
    }

    /// Sets the event's expectation.
    #[must_use]
    pub fn with_expectation(self, expectation: Expectation) -> Self {
        Self { expectation, ..self }
    }

    /// Sets the source that publishes the event.
    #[must_use]
    pub fn with_source(self, source: Source) -> Self {
        Self { source: Some(source), ..self }
    }

    /// Makes the event part of this correlation.
    #[must_use]
    pub fn with_correlation(self, correlation: CorrelationId) -> Self {
        Self { correlation: Some(correlation), ..self }
    }

    /// Names the event's cause, which is of the same correlation.
    #[must_use]
    pub fn with_causation(self, cause: EventId) -> Self {
        Self { causation: Some(cause), ..self }
    }

    /// Sets the event's attributes.
    #[must_use]
    pub fn with_attributes(self, attributes: Attributes) -> Self {
        Self { attributes, ..self }
    }

    /// Returns the event as a log would hold it at this position, for tests of code that reads events. Without a correlation
    /// it begins one with its own id. Without a source, the source is `unknown`.
    pub fn accepted(self, position: Position, version: Version, time: WallTime) -> Event {
        let Self { id, event_type, key, expectation: _, correlation, causation, source, data, attributes } = self;
        let correlation = correlation.unwrap_or_else(|| CorrelationId::of(id.clone()));
        let source = source.unwrap_or_else(|| Source::of("unknown"));
        Event { position, id, event_type, key, version, correlation, causation, time, source, data, attributes }
    }
}

/// The bus's answer for each published event. A batch is accepted whole or not at all, so all events of a batch
/// bear the same status.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "status", rename_all = "snake_case")]
pub enum Receipt {
    /// It is in the log, durably.
    Accepted {
        /// Where.
        position: Position,
        /// Its number within its key.
        version: Version,
        /// When, by the bus's wall clock.
        time: WallTime,
    },
    /// The event was in the log already; here is where.
    Duplicate {
        /// Where it was accepted first.
        position: Position,
        /// Its number within its key.
        version: Version,
        /// When it was accepted, by the bus's wall clock.
        time: WallTime,
    },
    /// An expectation or a guard did not hold: the publisher's view of a key is stale.
    Inconsistent {
        /// The key whose head differs.
        key: Key,
        /// Its head now.
        head: Version,
        /// The event at the head; none if the key has no event.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        id: Option<EventId>,
    },
    /// It can never be accepted as it is.
    Refused {
        /// Which rule it breaks.
        reason: Refusal,
        /// What failed and what to do, in a sentence.
        message: String,
    },
    /// The bus is full; wait for `resume` and send it again.
    Throttled,
}

/// Why an event or a message can never be accepted as it is.
///
/// Every peer of this protocol knows exactly these names, and cannot read a response with another one. So a new reason for refusing
/// uses the nearest existing name, and its message says the rest.
///
/// Later versions may add variants: in a `match`, name those that you handle, and take the rest with `_`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", remote = "Self")]
pub enum Refusal {
    /// The batch has no event.
    EmptyBatch,
    /// The batch has more events or guards than the limit.
    BatchTooLarge,
    /// The payload has more bytes than the limit.
    DataTooLarge,
    /// Not everyone could read the payload: it is nested deeper than the limit, or has half of a character, or a number
    /// that is too large. A reason that this version does not know is read as this one.
    DataTooDeep,
    /// One id occurs twice in the batch.
    IdTwiceInBatch,
    /// Some ids of the batch are in the log, and others are not.
    BatchPartlyKnown,
    /// The id is in the log with other content.
    IdHasOtherContent,
    /// Keys, types, sources and ids that begin with `$` belong to the bus.
    Reserved,
    /// The source is missing, or is not the sending service.
    Source,
    /// The causation names no event in the log.
    UnknownCause,
    /// The cause belongs to another correlation.
    CauseOfOtherCorrelation,
    /// A completion's events get their correlation and causation from the bus.
    CausationNotYours,
    /// The key has as many different types as the limit allows.
    TooManyTypes,
    /// The sender's token does not allow it.
    Forbidden,
    /// An event that sets or cancels a [timer](crate::timer) is malformed.
    InvalidTimer,
}

impl Serialize for Refusal {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // This is no recursion: `remote = "Self"` has derived inherent functions with the names of the traits' methods.
        Self::serialize(self, serializer)
    }
}

/// An unknown name from a later version must not end the connection. The message beside it says what is wrong.
impl<'de> Deserialize<'de> for Refusal {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let word = String::deserialize(deserializer)?;
        let known: Result<Self, de::value::Error> = Self::deserialize(word.into_deserializer());
        Ok(known.unwrap_or(Self::DataTooDeep))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_of_a_later_version_is_read_as_a_refusal_all_the_same() {
        let receipt = |reason: &str| format!(r#"{{"status":"refused","reason":"{reason}","message":"why"}}"#);
        for (word, reason) in [("too_many_types", Refusal::TooManyTypes), ("made_up_later", Refusal::DataTooDeep)] {
            let read: Receipt = serde_json::from_str(&receipt(word)).expect("is a receipt");
            assert_eq!(read, Receipt::Refused { reason, message: "why".to_owned() });
        }
        assert_eq!(serde_json::to_string(&Refusal::IdTwiceInBatch).expect("is JSON"), r#""id_twice_in_batch""#);
    }

    #[test]
    fn data_is_the_same_by_what_it_says_and_to_the_last_digit() {
        let data = |text: &str| Data::from_text(text).expect("is JSON");
        assert_eq!(data(r#"{"a":1.0E10,"b":[]}"#), data(r#"{ "b": [], "a": 10000000000 }"#));
        assert_ne!(data("12345678901234567890123"), data("12345678901234567890124"));
    }

    #[test]
    fn data_is_read_by_what_it_says() {
        #[derive(Debug, PartialEq, Deserialize)]
        struct Paid {
            pence: u64,
        }
        let paid = |text: &str| Data::from_text(text).expect("is JSON").to::<Paid>();
        for text in [r#"{"pence":100}"#, r#"{"pence":100.0}"#, r#"{"pence":1e2}"#, r#"{"pence":7,"pence":100}"#] {
            assert_eq!(paid(text).expect(text), Paid { pence: 100 });
        }
        for text in [r#"{"pence":100.5}"#, r#"{"pence":"100"}"#, r#"{"pence":-1.0}"#, "{}"] {
            assert!(paid(text).expect_err(text).to_string().contains("at line 1"), "{text}");
        }
    }

    #[test]
    fn what_an_old_log_holds_can_be_read() {
        #[derive(Debug, PartialEq, Deserialize)]
        struct Named {
            name: String,
        }
        let old = Data::from_text(r#"{"name":"Ann \ud83d"}"#).expect("its grammar is right");
        assert_eq!(old.to::<Named>().expect("is read"), Named { name: "Ann \u{fffd}".to_owned() });
        let largest: f64 = Data::from_text("1e400").expect("is JSON").to().expect("is read");
        assert!(largest >= f64::MAX && largest.is_finite(), "{largest}");
        assert!(Data::of("text").to::<Named>().is_err());
    }

    #[test]
    fn depth_is_that_of_brackets_outside_of_texts() {
        let deep = |text: String, depth_max| Data::from_text(text).expect("is JSON").is_deeper_than(depth_max);
        let nested = |depth: usize| format!("{}1{}", "[".repeat(depth), "]".repeat(depth));
        assert!(!deep(nested(100), 100) && deep(nested(101), 100));
        assert!(deep(format!("{}1{}", "{\"a\":[".repeat(60), "]}".repeat(60)), 100));
        assert!(!deep(format!("[\"{}\"]", "[".repeat(500)), 100), "in a text they nest nothing");
        assert!(!deep(format!("[\"\\\"{}\"]", "[".repeat(500)), 100), "a quote that is escaped ends no text");
        assert!(!deep(format!("[{}1]", "[1],".repeat(500)), 100), "side by side is not deep");
    }
}

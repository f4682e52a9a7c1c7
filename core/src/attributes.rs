//! Attributes of events in the sense of CloudEvents, such as `traceparent`.
//!
//! The bus stores attributes with the event and passes them on. They affect no decision, and two events with the same id
//! may differ in them, since a retry may belong to another trace.

use std::{collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::limits::{ATTRIBUTE_BYTES_MAX, NAME_BYTES_MAX};

/// The attribute that says which trace an event belongs to, as W3C Trace Context writes it.
pub const TRACEPARENT: &str = "traceparent";

/// The attribute with vendor-specific data about a trace. It accompanies the `traceparent`.
pub const TRACESTATE: &str = "tracestate";

/// The attribute with data that programs pass along a trace, in the format of W3C Baggage.
pub const BAGGAGE: &str = "baggage";

/// The attribute that names a cause which is no event of this log, or one of another correlation.
pub const OUTSIDE_CAUSE: &str = "outsidecause";

/// Whether `text` is a valid `traceparent`: a version, a non-zero trace and span, and flags, in lower-case hexadecimal.
pub fn is_traceparent(text: &str) -> bool {
    let is_hex = |part: &str, digits: usize| {
        part.len() == digits && part.bytes().all(|byte| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte))
    };
    let is_zero = |part: &str| part.bytes().all(|byte| byte == b'0');
    let parts: Vec<&str> = text.split('-').collect();
    match parts[..] {
        [version, trace, span, flags, ..] => {
            let is_id = |part: &str, digits: usize| is_hex(part, digits) && !is_zero(part);
            // The version `ff` is forbidden, and only versions after `00` may have further parts.
            let has_valid_version = is_hex(version, 2) && version != "ff" && (version != "00" || parts.len() == 4);
            has_valid_version && is_id(trace, 32) && is_id(span, 16) && is_hex(flags, 2)
        }
        _ => false,
    }
}

/// The attributes of tracing, which an event passes on to the events that it causes.
const TRACING: [&str; 3] = [TRACEPARENT, TRACESTATE, BAGGAGE];

/// The names that no attribute may have, because they stand for an event's own fields or its envelope.
const RESERVED: [&str; 13] = [
    "causationid",
    "correlationid",
    "data",
    "data_base64",
    "expectedversion",
    "id",
    "keyversion",
    "partitionkey",
    "recordedtime",
    "sequence",
    "source",
    "specversion",
    "type",
];

/// The attributes that do not count towards the size limit. However many attributes an event has, it is shown as a
/// CloudEvent with a time and a content type, and gets the trace of its cause.
const UNCOUNTED: [&str; 3] = ["datacontenttype", "time", TRACEPARENT];

/// The longest value of an uncounted attribute. Each has a fixed form, and the longest are content types with parameters.
const UNCOUNTED_BYTES_MAX: usize = 1_024;

/// The attributes of an event: strings by name. Most events have none, which needs no allocation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Attributes(Option<Arc<BTreeMap<String, String>>>);

/// Why attributes are refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AttributeError {
    /// The name is not valid.
    #[error("the attribute name {0:?} is not 1 to {NAME_BYTES_MAX} lower-case letters and digits; rename it")]
    Name(String),
    /// The event has a field for it.
    #[error("the attribute {0:?} is a field of the event itself; put it there")]
    Taken(String),
    /// The value has characters that no header can carry.
    #[error("the attribute {0:?} has control characters; put it into the data")]
    Value(String),
    /// They are too large.
    #[error(
        "the attributes of an event have at most {ATTRIBUTE_BYTES_MAX} bytes besides {}, which have at most \
         {UNCOUNTED_BYTES_MAX} each; put the others into the data",
        UNCOUNTED.join(", ")
    )]
    TooMany,
}

impl Attributes {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// The value of this name.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.as_ref()?.get(name).map(String::as_str)
    }

    /// All of them, by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().flat_map(|all| all.iter()).map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Validates a map of attributes.
    ///
    /// # Errors
    /// When a name or a value is not valid, or the attributes are too large.
    pub fn of(all: BTreeMap<String, String>) -> Result<Self, AttributeError> {
        for (name, value) in &all {
            let is_plain = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
            if RESERVED.contains(&name.as_str()) {
                return Err(AttributeError::Taken(name.clone()));
            }
            if !is_plain || name.is_empty() || name.len() > NAME_BYTES_MAX {
                return Err(AttributeError::Name(name.clone()));
            }
            if value.chars().any(char::is_control) {
                return Err(AttributeError::Value(name.clone()));
            }
        }
        let counted = all.iter().filter(|(name, _)| !UNCOUNTED.contains(&name.as_str()));
        let counted_bytes: usize = counted.map(|(name, value)| name.len() + value.len()).sum();
        let is_too_long = |name: &&str| all.get(*name).is_some_and(|value| value.len() > UNCOUNTED_BYTES_MAX);
        if counted_bytes > ATTRIBUTE_BYTES_MAX || UNCOUNTED.iter().any(is_too_long) {
            return Err(AttributeError::TooMany);
        }
        Ok(Self((!all.is_empty()).then(|| Arc::new(all))))
    }

    /// Adds an attribute.
    ///
    /// # Errors
    /// When the name or the value is not valid, or the attributes would be too large.
    pub fn with(self, name: &str, value: &str) -> Result<Self, AttributeError> {
        let mut all = self.0.map_or_default(Arc::unwrap_or_clone);
        all.insert(name.to_owned(), value.to_owned());
        Self::of(all)
    }

    /// Puts the event in the trace of what caused it, unless it names one of its own.
    #[must_use]
    pub fn caused_by(self, cause: &Self) -> Self {
        if cause.is_empty() || self.get(TRACEPARENT).is_some() {
            return self;
        }
        TRACING.iter().fold(self, |own, name| match cause.get(name) {
            Some(value) if own.get(name).is_none() => own.clone().with(name, value).unwrap_or(own),
            _ => own,
        })
    }

    /// Returns a copy with `name` set to `value`, or removed if that is `None`. Nothing is validated.
    pub(crate) fn set(&self, name: &str, value: Option<&str>) -> Self {
        if self.get(name) == value {
            return self.clone();
        }
        let all = self.iter().filter(|(other, _)| *other != name).chain(value.map(|value| (name, value)));
        let all: BTreeMap<_, _> = all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        Self((!all.is_empty()).then(|| Arc::new(all)))
    }

    /// How many bytes they take.
    pub fn bytes(&self) -> usize {
        self.iter().map(|(name, value)| name.len() + value.len()).sum()
    }
}

impl Serialize for Attributes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

impl<'de> Deserialize<'de> for Attributes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::of(BTreeMap::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_are_checked_and_come_back_as_they_were() {
        let text = r#"{"dataschema":"urn:x","traceparent":"00-1-2-01"}"#;
        let attributes: Attributes = serde_json::from_str(text).expect("both are attributes");
        assert_eq!(attributes.get("dataschema"), Some("urn:x"));
        assert_eq!(serde_json::to_string(&attributes).expect("is JSON"), text);
        assert_eq!(serde_json::from_str::<Attributes>("{}").expect("none"), Attributes::default());
        for wrong in [r#"{"Time":"1"}"#, r#"{"":"1"}"#, r#"{"id":"1"}"#, r#"{"a":"\u0007"}"#, r#"{"a":1}"#] {
            assert!(serde_json::from_str::<Attributes>(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_traceparent_is_told_from_a_text() {
        let good = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
        assert!(is_traceparent(good));
        assert!(is_traceparent(&format!("01{}-later", &good[2..])), "a later version may say more");
        for wrong in [
            "",
            "00-1-2-01",
            &good.to_uppercase(),
            &format!("{good}-more"),
            &good.replace("0af7651916cd43dd8448eb211c80319c", &"0".repeat(32)),
            &format!("ff{}", &good[2..]),
        ] {
            assert!(!is_traceparent(wrong), "{wrong}");
        }
    }

    #[test]
    fn they_are_no_larger_than_the_limit_and_any_number() {
        let many: BTreeMap<_, _> = (0..4_096).map(|n| (format!("extension{n:04}"), "1".to_owned())).collect();
        assert_eq!(Attributes::of(many).expect("fit").iter().count(), 4_096);
        let full = Attributes::default().with("a", &"x".repeat(ATTRIBUTE_BYTES_MAX - 1)).expect("fits");
        assert_eq!(full.clone().with("b", ""), Err(AttributeError::TooMany));
        let shown = UNCOUNTED.iter().try_fold(full, |all, name| all.with(name, "1"));
        assert_eq!(shown.expect("what an event is shown with fits always").iter().count(), 4);
        assert_eq!(Attributes::default().with("time", &"x".repeat(1_025)), Err(AttributeError::TooMany));
        assert!(Attributes::default().with(&"n".repeat(NAME_BYTES_MAX), "1").is_ok());
    }

    #[test]
    fn a_trace_goes_on_in_what_was_caused_unless_that_names_another() {
        let cause = Attributes::default().with(TRACEPARENT, "t-1").expect("is one");
        assert_eq!(Attributes::default().caused_by(&cause).get(TRACEPARENT), Some("t-1"));
        let own = Attributes::default().with(TRACEPARENT, "t-2").expect("is one");
        assert_eq!(own.clone().caused_by(&cause), own);
        assert!(Attributes::default().caused_by(&Attributes::default()).is_empty());
        let more = cause.with(TRACESTATE, "congo=1").and_then(|all| all.with(BAGGAGE, "user=7")).expect("are some");
        assert_eq!(Attributes::default().caused_by(&more), more);
        assert_eq!(own.clone().caused_by(&more), own, "what belongs to another trace stays there");
    }
}

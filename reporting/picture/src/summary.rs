//! Summarises an event in one line of a table.

use std::collections::BTreeMap;

use dacapo_core::{Event, recorded::Answered};
use serde_json::value::RawValue;

use crate::{declared::Declared, words::clipped};

/// Longer lines are cut; the event's page has all of the payload.
const CHARS_MAX: usize = 120;
/// A list of raw fields is less informative than a sentence, so it gets less room.
const FIELDS_CHARS_MAX: usize = 70;
/// The fields in which programs usually describe what happened.
const SENTENCE_FIELDS: [&str; 3] = ["message", "reason", "error"];

/// Describes the money that an event moves and quotes its message. If it has neither, lists the payload's fields.
pub fn summary(declared: Option<&Declared>, event: &Event) -> String {
    if let Some(Answered { status, request: Some(asked), .. }) = Answered::of(event) {
        return format!("{} → {status}", clipped(&asked.to_string(), FIELDS_CHARS_MAX));
    }
    // Values stay as they were written, so that numbers keep every digit.
    let Ok(fields) = serde_json::from_str::<BTreeMap<String, &RawValue>>(event.data.as_str()) else {
        return clipped(event.data.as_str(), CHARS_MAX);
    };
    let text = |value: &RawValue| serde_json::from_str::<String>(value.get()).ok();
    let sentence = SENTENCE_FIELDS.iter().find_map(|name| text(fields.get(*name)?).filter(|text| text.contains(' ')));
    if event.event_type.as_str() == "$OwnerLeft" && sentence.as_deref() == Some("it sent `bye`") {
        return "an instance of the service shut down cleanly".to_owned();
    }
    let sentence =
        sentence.map(|sentence| declared.and_then(|declared| declared.reworded(&sentence)).unwrap_or(sentence));
    let mut parts: Vec<String> =
        declared.and_then(|declared| declared.title(event)).into_iter().chain(sentence).collect();
    if parts.is_empty() {
        parts.extend(
            fields.iter().map(|(name, value)| format!("{name}: {}", text(value).as_deref().unwrap_or(value.get()))),
        );
        // Short fields come first, or one long field would leave no room for the others.
        parts.sort_by_key(String::len);
        return clipped(&parts.join(" · "), FIELDS_CHARS_MAX);
    }
    clipped(&parts.join(" · "), CHARS_MAX)
}

#[cfg(test)]
mod tests {
    use dacapo_core::{Data, EventId, EventType, Key, NewEvent, Position, Source, Version, WallTime};

    use super::*;

    #[test]
    fn numbers_keep_every_digit() {
        let data = Data::from_text(r#"{"by":"Zo\u00eb","n":123456789012345678901234567890.10}"#).expect("is JSON");
        let event = NewEvent::new(EventId::of("e"), EventType::of("Counted"), Key::of("k"), data);
        let event = event.with_source(Source::of("test")).accepted(Position(1), Version(1), WallTime(0));
        assert_eq!(summary(None, &event), "by: Zoë · n: 123456789012345678901234567890.10");
    }
}

//! Decides whether an event matches a filter.

use std::borrow::Cow;

use dacapo_core::{Event, EventId, glob, json};

use super::{Bound, Comparison, EventOutcomes, Field, Filter, Value, What};

impl Filter {
    /// Whether the event matches. `outcomes` is read only by `service:` and `status:` terms.
    pub fn matches(&self, event: &Event, outcomes: &EventOutcomes) -> bool {
        self.terms.iter().all(|term| term.what.holds(event, outcomes) != term.negated)
    }
}

impl What {
    fn holds(&self, event: &Event, outcomes: &EventOutcomes) -> bool {
        match self {
            Self::Field(field, patterns) => {
                let text = match field {
                    Field::Key => event.key.as_str(),
                    Field::Type => event.event_type.as_str(),
                    Field::Correlation => event.correlation.as_str(),
                    Field::Causation => event.causation.as_ref().map_or("", EventId::as_str),
                    Field::Source => event.source.as_str(),
                    Field::Id => event.id.as_str(),
                };
                patterns.iter().any(|pattern| glob::matches(pattern, text))
            }
            Self::Service(patterns) => {
                outcomes.services.iter().any(|name| patterns.iter().any(|pattern| glob::matches(pattern, name)))
            }
            Self::Status(statuses) => statuses.iter().any(|status| outcomes.statuses.contains(status)),
            Self::After(Bound::Position(position)) => event.position > *position,
            Self::Before(Bound::Position(position)) => event.position < *position,
            Self::After(Bound::Time(time)) => event.happened() >= *time,
            Self::Before(Bound::Time(time)) => event.happened() < *time,
            // These bounds are resolved before any event is matched.
            Self::After(Bound::Since(_)) | Self::Before(Bound::Since(_)) => false,
            Self::Payload { path, comparison, value } => {
                let text = json::readable(event.data.as_str());
                let Some(payload) = json::Value::of(&text) else { return false };
                path.split('.')
                    .try_fold(&payload, |at, name| at.get(name))
                    .is_some_and(|at| compares(at, *comparison, value))
            }
            // Many programs write `\u00e9` for `é`, which nobody types.
            Self::Text(text) => {
                let data = event.data.as_str();
                let texts = [event.event_type.as_str(), event.key.as_str(), data];
                texts.into_iter().any(|found| contains(found, text)) || contains(&json::unescaped(data), text)
            }
        }
    }
}

/// Returns whether `found` contains `text`, ignoring case.
fn contains(found: &str, text: &str) -> bool {
    if found.is_ascii() && text.is_ascii() {
        let (found, text) = (found.as_bytes(), text.as_bytes());
        return text.is_empty() || found.windows(text.len()).any(|part| part.eq_ignore_ascii_case(text));
    }
    found.to_lowercase().contains(&text.to_lowercase())
}

/// Compares a field with a value. If their kinds differ, only `!=` holds. Numbers are compared exactly.
fn compares(found: &json::Value<'_>, comparison: Comparison, value: &Value) -> bool {
    let wanted = match value {
        Value::Number(number) => Cow::Owned(number.to_string()),
        Value::Text(text) => Cow::Borrowed(text.as_str()),
    };
    if let (json::Value::Number(found), Some(number)) = (found, json::Number::of(&wanted)) {
        let order = found.cmp(&number);
        return match comparison {
            Comparison::Equal => order.is_eq(),
            Comparison::Different => order.is_ne(),
            Comparison::Greater => order.is_gt(),
            Comparison::AtLeast => order.is_ge(),
            Comparison::Less => order.is_lt(),
            Comparison::AtMost => order.is_le(),
        };
    }
    let is_like = || match (value, found) {
        (Value::Number(_), _) => false,
        (Value::Text(pattern), json::Value::Text(text)) => glob::matches(pattern, &text.as_str()),
        (Value::Text(pattern), other) => glob::matches(pattern, &other.to_string()),
    };
    match comparison {
        Comparison::Equal => is_like(),
        Comparison::Different => !is_like(),
        _ => false,
    }
}

//! Decides whether an event matches a filter.

use std::cmp::Ordering;

use dacapo_core::{Event, EventId, json};

use super::{Bound, Comparison, EventOutcomes, Field, Filter, Pattern, What, pattern::caseless};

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
                patterns.iter().any(|pattern| pattern.matches(text))
            }
            Self::Service(patterns) => {
                outcomes.services.iter().any(|name| patterns.iter().any(|pattern| pattern.matches(name)))
            }
            Self::Status(statuses) => statuses.iter().any(|status| outcomes.statuses.contains(status)),
            Self::After(Bound::Position(position)) => event.position > *position,
            Self::Before(Bound::Position(position)) => event.position < *position,
            Self::After(Bound::Time(time)) => event.happened() >= *time,
            Self::Before(Bound::Time(time)) => event.happened() < *time,
            // These bounds are resolved before any event is matched.
            Self::After(Bound::Since(_)) | Self::Before(Bound::Since(_)) => false,
            Self::Payload { path, comparison, values } => {
                let text = json::readable(event.data.as_str());
                let Some(payload) = json::Value::of(&text) else { return false };
                path.split('.')
                    .try_fold(&payload, |at, name| at.get(name))
                    .is_some_and(|at| compares(at, *comparison, values))
            }
            // Many programs write `\u00e9` for `é`, which nobody types.
            Self::Text(patterns) => {
                let is_in = |text: &str| {
                    let text = caseless(text);
                    patterns.iter().any(|pattern| pattern.occurs_in(&text))
                };
                let data = event.data.as_str();
                [event.event_type.as_str(), event.key.as_str(), data].into_iter().any(is_in)
                    || (data.contains('\\') && is_in(&json::unescaped(data)))
            }
        }
    }
}

/// Compares a field with values. Numbers are compared exactly. A text is greater or less only if it is a number.
fn compares(found: &json::Value<'_>, comparison: Comparison, values: &[Pattern]) -> bool {
    let text = match found {
        json::Value::Text(text) => text.as_str().into_owned(),
        other => other.to_string(),
    };
    let order = |value: &Pattern| Some(json::Number::of(&text)?.cmp(&json::Number::of(value.literal()?)?));
    let is_number = matches!(found, json::Value::Number(_));
    let is_equal = |value: &Pattern| value.matches(&text) || (is_number && order(value).is_some_and(Ordering::is_eq));
    let mut orders = values.iter().filter_map(order);
    match comparison {
        Comparison::Equal => values.iter().any(is_equal),
        Comparison::Different => !values.iter().any(is_equal),
        Comparison::Greater => orders.any(Ordering::is_gt),
        Comparison::AtLeast => orders.any(Ordering::is_ge),
        Comparison::Less => orders.any(Ordering::is_lt),
        Comparison::AtMost => orders.any(Ordering::is_le),
    }
}

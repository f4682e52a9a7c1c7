//! Parses the `after_event` option of a request or an action: the event that it waits for before it is sent.

use std::{collections::BTreeMap, time::Duration};

use dacapo_core::{EventType, details::AwaitedEvent};
use serde::Deserialize;
use serde_json::Value;

const EXAMPLE: &str = r#"write after_event = { type = "Approved", key = "order-7" }"#;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AfterEventTable {
    r#type: EventType,
    key: Option<String>,
    #[serde(default)]
    data: BTreeMap<String, Value>,
    #[serde(default)]
    delay: f64,
}

pub(super) fn parse(table: &Value) -> Result<AwaitedEvent, String> {
    if !table.is_object() {
        return Err(format!("after_event is no table of names and values; {EXAMPLE}"));
    }
    let AfterEventTable { r#type, key, data, delay } =
        AfterEventTable::deserialize(table).map_err(|error| format!("after_event: {error}; {EXAMPLE}"))?;
    let delay = Duration::try_from_secs_f64(delay).map_err(|_| format!("delay = {delay} is no number of seconds"))?;
    let mut event = AwaitedEvent::of(r#type.as_str()).delay(delay);
    event.key = key;
    for (name, value) in data {
        event = match value {
            Value::String(text) => event.field(&name, text),
            Value::Number(_) | Value::Bool(_) => event.field(&name, value),
            _ => {
                return Err(format!(
                    "data.{name} of after_event cannot be compared; use a text, a number or a boolean"
                ));
            }
        };
    }
    Ok(event)
}

//! Flattens nested JSON into form fields, such as `metadata[order]=7`. The clients for Python and TypeScript have the same rules.

use serde_json::{Map, Value};

/// Returns the name and value of each field.
pub(crate) fn flatten(form: &Map<String, Value>) -> Vec<(String, String)> {
    let mut fields = Vec::new();
    for (name, value) in form {
        match value {
            // A flat list at the top repeats its name, as in `tag=a&tag=b`. Other lists get indices.
            Value::Array(items) if !items.iter().any(is_nested) => {
                for item in items {
                    add_fields(&mut fields, name.clone(), item);
                }
            }
            _ => add_fields(&mut fields, name.clone(), value),
        }
    }
    fields
}

/// Whether the value is an object or a list.
fn is_nested(value: &Value) -> bool {
    value.is_object() || value.is_array()
}

fn add_fields(fields: &mut Vec<(String, String)>, name: String, value: &Value) {
    match value {
        Value::Null => {}
        Value::String(text) => fields.push((name, text.clone())),
        Value::Bool(_) | Value::Number(_) => fields.push((name, value.to_string())),
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                add_fields(fields, format!("{name}[{index}]"), item);
            }
        }
        Value::Object(members) => {
            for (member, item) in members {
                add_fields(fields, format!("{name}[{member}]"), item);
            }
        }
    }
}

//! The difference between two values. The log stores it instead of the whole value, which may be a list that only grows.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// A change at the path of field names in `at`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Edit {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    at: Vec<String>,
    #[serde(flatten)]
    what: What,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum What {
    /// Setting null removes the value.
    Set(Value),
    Append(Vec<Value>),
}

impl Edit {
    /// Replaces whatever is there.
    pub(super) fn whole(value: Option<&Value>) -> Self {
        Self { at: Vec::new(), what: What::Set(value.cloned().unwrap_or_default()) }
    }

    /// Whether one of the two edits would undo the other.
    pub(super) fn conflicts_with(&self, other: &Self) -> bool {
        let both_append = matches!((&self.what, &other.what), (What::Append(_), What::Append(_)));
        !both_append && self.at.iter().zip(&other.at).all(|(one, other)| one == other)
    }
}

/// Returns the edits that turn `from` into `to`.
pub(super) fn between(from: Option<&Value>, to: Option<&Value>) -> Vec<Edit> {
    match (from, to) {
        _ if from == to => Vec::new(),
        (Some(Value::Array(from)), Some(Value::Array(to))) if to.starts_with(from) => {
            vec![Edit { at: Vec::new(), what: What::Append(to[from.len()..].to_vec()) }]
        }
        // An edit cannot set a field to null, since that removes it. So an object with a null is replaced whole.
        (Some(Value::Object(from)), Some(Value::Object(to))) if !to.values().any(Value::is_null) => {
            let mut edits = Vec::new();
            for name in to.keys().chain(from.keys().filter(|name| !to.contains_key(*name))) {
                for mut edit in between(from.get(name), to.get(name)) {
                    edit.at.insert(0, name.clone());
                    edits.push(edit);
                }
            }
            edits
        }
        _ => vec![Edit::whole(to)],
    }
}

/// The value after these edits.
pub(super) fn applied(value: Option<&Value>, edits: Vec<Edit>) -> Option<Value> {
    let mut value = value.cloned().unwrap_or_default();
    // No script creates a deeper value, but anybody may publish an entry.
    for Edit { at, what } in edits.into_iter().filter(|edit| edit.at.len() <= crate::lua::value::DEPTH_MAX) {
        apply(&mut value, &at, what);
    }
    Some(value).filter(|value| !value.is_null())
}

fn apply(value: &mut Value, at: &[String], what: What) {
    match (at, value, what) {
        ([], value, What::Set(new)) => *value = new,
        ([], Value::Array(items), What::Append(more)) => items.extend(more),
        ([], value, What::Append(items)) => *value = items.into(),
        ([name], Value::Object(fields), What::Set(Value::Null)) => _ = fields.remove(name),
        ([name, below @ ..], Value::Object(fields), what) => {
            apply(fields.entry(name).or_insert(Value::Null), below, what);
        }
        // The path leads into something that is no object, so an object replaces it.
        (_, value, what) => {
            *value = Map::new().into();
            apply(value, at, what);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn edits_lead_from_any_value_to_any_other_also_as_json() {
        let values = json!([1, 1.0, [], [1], [1, 2], [2], {"a": 1}, {"a": null}, {"a": {"b": [1]}}, {"a": {"b": [1, 2]}, "c": 1}]);
        let values: Vec<Option<&Value>> = values.as_array().unwrap().iter().map(Some).chain([None]).collect();
        for from in &values {
            for to in &values {
                let text = json!(between(*from, *to)).to_string();
                assert_eq!(applied(*from, serde_json::from_str(&text).unwrap()).as_ref(), *to, "{from:?} {text}");
            }
        }
    }

    #[test]
    fn a_list_that_grows_is_not_kept_again() {
        let edits = between(Some(&json!({"n": 1, "of": [1, 2]})), Some(&json!({"n": 2, "of": [1, 2, 3]})));
        assert_eq!(json!(edits), json!([{"at": ["n"], "set": 2}, {"at": ["of"], "append": [3]}]));
    }
}

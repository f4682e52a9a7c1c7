//! The fields of a response, and wrong values for them.
//!
//! A field is a path such as `lines.*.price`. A star stands for any item of a list, and for any name with a digit, which is
//! most likely an id. A response that is neither an object nor a list has one field, the empty path.

use std::collections::BTreeSet;

use serde_json::Value;

pub(super) fn of(response: &Value) -> BTreeSet<String> {
    let mut paths = BTreeSet::new();
    visit(&mut response.clone(), "", &mut |path, _| _ = paths.insert(path.to_owned()));
    paths
}

/// Changes each value at this path, and keeps its type.
pub(super) fn falsify(response: &mut Value, field: &str) {
    visit(response, "", &mut |path, value| {
        *value = match &*value {
            _ if path != field => return,
            Value::Bool(truth) => (!truth).into(),
            Value::Number(number) => match number.as_i64() {
                Some(whole) => whole.wrapping_add(1).into(),
                None => (number.as_f64().unwrap_or_default() + 1.0).into(),
            },
            other => format!("{}x", other.as_str().unwrap_or_default()).into(),
        };
    });
}

/// Calls `see` with the path and the value of each string, number and boolean.
fn visit(value: &mut Value, path: &str, see: &mut dyn FnMut(&str, &mut Value)) {
    let below = |name: &str| if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") };
    match value {
        Value::Null => {}
        Value::Array(items) => items.iter_mut().for_each(|item| visit(item, &below("*"), see)),
        Value::Object(fields) => {
            for (name, field) in fields {
                visit(field, &below(if name.contains(char::is_numeric) { "*" } else { name }), see);
            }
        }
        _ => see(path, value),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn ids_and_items_share_a_field_and_all_its_values_become_wrong() {
        let mut response =
            json!({ "open": true, "lines": { "sku1": { "n": 1 }, "sku2": { "n": 2.5 } }, "tags": ["a"], "due": null });
        assert_eq!(Vec::from_iter(of(&response)), ["lines.*.n", "open", "tags.*"]);
        falsify(&mut response, "lines.*.n");
        falsify(&mut response, "tags.*");
        let wrong =
            json!({ "open": true, "lines": { "sku1": { "n": 2 }, "sku2": { "n": 3.5 } }, "tags": ["ax"], "due": null });
        assert_eq!(response, wrong);
    }
}

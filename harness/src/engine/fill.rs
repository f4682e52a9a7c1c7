//! Operations that use what an earlier one was answered with: `${7.order.id}` in a path or a body stands for the field
//! `id` of the field `order` of the answer to operation 7.

use std::collections::BTreeMap;

use dacapo_core::uri::encoded;
use dacapo_properties::Operation;
use serde_json::Value;

/// How such a place begins.
const OPEN: &str = "${";

/// Answers that other operations name.
#[derive(Debug, Default)]
pub(super) struct Answers {
    /// Some operation names an answer.
    are_named: bool,
    by_operation: BTreeMap<u64, Value>,
}

impl Answers {
    /// An operation that may name answers.
    pub(super) fn look_at(&mut self, operation: &Operation) {
        self.are_named |= operation.path.contains(OPEN) || operation.body.contains(OPEN);
    }

    /// Keeps an answer, which is JSON or a text, if somebody may want it.
    pub(super) fn keep(&mut self, operation: u64, body: &str) {
        if self.are_named {
            self.by_operation.insert(operation, serde_json::from_str(body).unwrap_or_else(|_| body.into()));
        }
    }

    /// The operation, with answers in the places that name them.
    pub(super) fn fill(&self, operation: &Operation) -> Operation {
        let mut operation = operation.clone();
        if operation.path.contains(OPEN) {
            operation.path = self.text(&operation.path, encoded);
        }
        if operation.body.contains(OPEN) {
            operation.body = match serde_json::from_str::<Value>(&operation.body) {
                Ok(body) => self.value(body).to_string(),
                Err(_) => self.text(&operation.body, str::to_owned),
            };
        }
        operation
    }

    /// A text that is nothing but such a place becomes the value itself, a number for example.
    fn value(&self, value: Value) -> Value {
        match value {
            Value::String(text) => {
                let whole = text.strip_prefix(OPEN).and_then(|text| text.strip_suffix('}'));
                match whole.filter(|name| !name.contains('}')) {
                    Some(name) => self.named(name),
                    None => self.text(&text, str::to_owned).into(),
                }
            }
            Value::Array(items) => items.into_iter().map(|item| self.value(item)).collect(),
            Value::Object(fields) => fields.into_iter().map(|(name, field)| (name, self.value(field))).collect(),
            other => other,
        }
    }

    fn text(&self, text: &str, shown: impl Fn(&str) -> String) -> String {
        let mut filled = String::new();
        let mut rest = text;
        while let Some((before, name)) = rest.split_once(OPEN) {
            filled.push_str(before);
            let Some((name, after)) = name.split_once('}') else {
                filled.push_str(OPEN);
                rest = name;
                continue;
            };
            filled.push_str(&match self.named(name) {
                Value::String(text) => shown(&text),
                value => shown(&value.to_string()),
            });
            rest = after;
        }
        filled + rest
    }

    /// What stands in an answer: the operation's id, then the way to the field. Null if there is nothing.
    fn named(&self, name: &str) -> Value {
        let mut parts = name.split('.');
        let answer = parts.next().and_then(|id| self.by_operation.get(&id.trim().parse().ok()?));
        let step = |value: &Value, part: &str| match value {
            // In a workload, lists count from 1 as they do in Lua.
            Value::Array(items) => items.get(part.parse::<usize>().ok()?.checked_sub(1)?).cloned(),
            value => value.get(part).cloned(),
        };
        parts.try_fold(answer.cloned().unwrap_or_default(), |value, part| step(&value, part)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_operation_uses_what_an_earlier_one_was_answered_with() {
        let mut answers = Answers::default();
        answers.keep(7, "nobody wants it");
        assert!(answers.by_operation.is_empty());
        answers.look_at(&Operation::get("shop", "/${7}"));
        answers.keep(7, r#"{"order":{"id":"a b"},"lines":[{"price":12}]}"#);
        answers.keep(8, "plain");
        let operation = Operation::put("shop", "/orders/${7.order.id}/lines")
            .body(&json!({ "price": "${7.lines.1.price}", "note": "of ${8} and ${7.nothing}", "keep": "$5" }));
        let filled = answers.fill(&operation);
        assert_eq!(filled.path, "/orders/a%20b/lines");
        let body: Value = serde_json::from_str(&filled.body).expect("is JSON");
        assert_eq!(body, json!({ "price": 12, "note": "of plain and null", "keep": "$5" }));
        let open = Operation::get("shop", "/${7");
        assert_eq!(answers.fill(&open).path, "/${7", "it names nothing");
    }
}

//! Operations that use what an earlier one was answered with: `${7.order.id}` in a path or a body stands for the field
//! `id` of the field `order` of the answer to operation 7.
//!
//! An operation can name only those that it comes after; `${before.id}` names the last of them. Anything else is the
//! user's text, and stays as it is.

use std::collections::BTreeMap;

use dacapo_core::uri::encoded;
use dacapo_properties::Operation;
use serde_json::Value;

/// How such a place begins.
const OPEN: &str = "${";

/// Answers that other operations may name, by operation.
#[derive(Debug, Default)]
pub(super) struct Answers(BTreeMap<u64, Option<Value>>);

impl Answers {
    /// An operation that may name answers.
    pub(super) fn look_at(&mut self, operation: &Operation) {
        if operation.path.contains(OPEN) || operation.body.contains(OPEN) {
            for before in &operation.after {
                self.0.entry(*before).or_default();
            }
        }
    }

    /// Keeps an answer, which is JSON or a text, if it may be named.
    pub(super) fn keep(&mut self, operation: u64, body: &str) {
        if let Some(answer) = self.0.get_mut(&operation) {
            *answer = Some(serde_json::from_str(body).unwrap_or_else(|_| body.into()));
        }
    }

    /// The operation, with answers in the places that name them.
    pub(super) fn fill(&self, operation: &Operation) -> Operation {
        if self.0.is_empty() {
            return operation.clone();
        }
        let named = |name: &str| self.named(name, &operation.after);
        let plain = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let escaped = |value: &Value| {
            let quoted = Value::from(plain(value)).to_string();
            quoted[1..quoted.len() - 1].to_owned()
        };
        // A text that is nothing but such a place becomes the value itself, a number for example.
        let body = replaced(&operation.body, |name, is_whole_text| {
            named(name).map(|value| if is_whole_text { value.to_string() } else { escaped(value) })
        });
        let path = replaced(&operation.path, |name, _| named(name).map(|value| encoded(&plain(value))));
        Operation { path, body, ..operation.clone() }
    }

    /// What stands in an answer: the operation, then the way to the field. Lists count from 1.
    fn named(&self, name: &str, after: &[u64]) -> Option<&Value> {
        let mut parts = name.split('.');
        let id = match parts.next()? {
            "before" => *after.last()?,
            id => id.parse().ok().filter(|id| after.contains(id))?,
        };
        parts.try_fold(self.0.get(&id)?.as_ref()?, |value, part| match value {
            Value::Array(items) => items.get(part.parse::<usize>().ok()?.checked_sub(1)?),
            value => value.get(part),
        })
    }
}

/// Replaces each place that `by` knows. One that stands alone between double quotes is replaced with them.
fn replaced(text: &str, by: impl Fn(&str, bool) -> Option<String>) -> String {
    let (mut filled, mut rest) = (String::new(), text);
    while let Some((before, from)) = rest.split_once(OPEN)
        && let Some((name, after)) = from.split_once('}')
    {
        let is_quoted = before.ends_with('"') && !before.ends_with("\\\"") && after.starts_with('"');
        if let Some(value) = by(name, is_quoted) {
            let quote = usize::from(is_quoted);
            filled.extend([&before[..before.len() - quote], &value]);
            rest = &after[quote..];
        } else {
            filled.extend([before, OPEN]);
            rest = from;
        }
    }
    filled + rest
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn filled(operation: &Operation) -> Operation {
        let mut answers = Answers::default();
        answers.look_at(operation);
        answers.keep(7, r#"{"order":{"id":"a b"},"lines":[{"price":12}]}"#);
        answers.keep(8, "a \"text\"");
        answers.fill(operation)
    }

    #[test]
    fn an_operation_uses_what_an_earlier_one_was_answered_with() {
        let body = json!({ "price": "${7.lines.1.price}", "note": "of ${before}" });
        let filled = filled(&Operation::put("shop", "/orders/${7.order.id}/lines").body(&body).after(7).after(8));
        assert_eq!(filled.path, "/orders/a%20b/lines");
        let body: Value = serde_json::from_str(&filled.body).expect("is JSON");
        assert_eq!(body, json!({ "price": 12, "note": "of a \"text\"" }));
    }

    #[test]
    fn what_names_no_answer_stays_as_it_is() {
        let operation = Operation::put("shop", "/${7").body(&["${HOME}", "${8}", "${7.nothing}", "$5"]).after(7);
        assert_eq!(filled(&operation), operation);
    }
}

//! Fills in an operation's references to earlier responses. `${7.order.id}` in a path or a body stands for the field
//! `id` of the field `order` of the response to operation 7.
//!
//! An operation can refer only to those that it comes after; `${before.id}` refers to the last of them. Anything else is the
//! user's text, and stays as it is. `${7.headers.location}` is a header of the response, unless its body has such a field.
//!
//! `${event.data.amount}` and `${event.key}` refer to the event that the operation has waited for, and `${7.event.key}` to
//! the event of operation 7. `${event.key#invoice-}` is the key without that prefix.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{
    Event,
    details::{Encoding, RequestDetails},
    uri::encoded,
};
use dacapo_properties::Operation;
use serde_json::Value;

use crate::plans::plan::requests::INSPECTIONS_FROM;

/// The start of a reference.
const OPEN: &str = "${";

/// Final reads are added late, and may refer to any response. So every body up to this size is stored.
const UNNAMED_BYTES_MAX: usize = 16 * 1024;

/// The responses and events to which operations may refer, by operation id.
#[derive(Debug, Default)]
pub(super) struct Answers {
    responses: BTreeMap<u64, StoredAnswer>,
    /// The awaited event of each operation that has begun.
    events: BTreeMap<u64, Arc<Event>>,
}

/// A response. It is empty until the response arrives.
#[derive(Debug, Default)]
struct StoredAnswer {
    body: Option<String>,
    headers: Vec<(String, String)>,
}

impl Answers {
    /// If the operation has references, reserves an entry for each response that it may refer to, whatever its size.
    pub(super) fn reserve_for(&mut self, operation: &Operation) {
        let mut texts = [&operation.path, &operation.body].into_iter().chain(operation.details.headers.values());
        if texts.any(|text| text.contains(OPEN)) {
            for before in &operation.after {
                self.responses.entry(*before).or_default();
            }
        }
    }

    /// Stores the body of a response, which is JSON or text, if an operation may refer to it.
    pub(super) fn store_body(&mut self, operation: u64, body: &str) {
        if body.len() <= UNNAMED_BYTES_MAX || self.responses.contains_key(&operation) {
            self.responses.entry(operation).or_default().body = Some(body.to_owned());
        }
    }

    pub(super) fn store_headers(&mut self, operation: u64, headers: &[(String, String)]) {
        self.responses.entry(operation).or_default().headers = headers.to_vec();
    }

    pub(super) fn store_event(&mut self, operation: u64, event: Arc<Event>) {
        self.events.insert(operation, event);
    }

    pub(super) fn event(&self, operation: u64) -> Option<&Arc<Event>> {
        self.events.get(&operation)
    }

    /// Returns the operation as it is sent: with its references filled in, and without details.
    pub(super) fn fill(&self, operation: &Operation, event: Option<&Event>) -> Operation {
        let (mut filled, encoding) =
            (Operation { details: RequestDetails::default(), ..operation.clone() }, operation.details.encoding);
        if filled.path.contains(OPEN) || filled.body.contains(OPEN) {
            let resolve = |name: &str| self.resolve(name, &operation.after, event);
            // The value as the inside of a JSON string.
            let escaped = |value: &Value| {
                let quoted = Value::from(plain(value)).to_string();
                quoted[1..quoted.len() - 1].to_owned()
            };
            filled.body = match encoding {
                Encoding::Text => self.fill_text(&filled.body, &operation.after, event),
                // A JSON string that is nothing but a reference becomes the value itself, such as a number.
                _ => replaced(&filled.body, true, |name, is_whole_text| {
                    resolve(name).map(|value| if is_whole_text { value.to_string() } else { escaped(&value) })
                }),
            };
            filled.path = replaced(&filled.path, false, |name, _| {
                let value = plain(&resolve(name)?);
                Some(if name.ends_with(".headers.location") { url_path(&value).to_owned() } else { encoded(&value) })
            });
        }
        if encoding == Encoding::Form {
            filled.body = form(&filled.body);
        }
        filled
    }

    /// Returns the operation's details, with the references in its headers filled in.
    pub(super) fn fill_details(&self, operation: &Operation, event: Option<&Event>) -> RequestDetails {
        let mut details = operation.details.clone();
        details.method = details.method.filter(|method| *method == operation.method_name());
        details.headers.values_mut().for_each(|value| *value = self.fill_text(value, &operation.after, event));
        details
    }

    pub(super) fn fill_text(&self, text: &str, after: &[u64], event: Option<&Event>) -> String {
        replaced(text, false, |name, _| self.resolve(name, after, event).as_ref().map(plain))
    }

    /// Resolves a reference, which is an operation followed by the path to a field. List indices count from 1.
    fn resolve(&self, name: &str, after: &[u64], event: Option<&Event>) -> Option<Value> {
        let mut parts = name.split('.');
        let id = match parts.next()? {
            "event" => return event_value(event?, name),
            "before" => *after.last()?,
            // Final reads may also refer to each other by their position in their list.
            number => {
                let number: u64 = number.parse().ok()?;
                [number, number.saturating_add(INSPECTIONS_FROM - 1)].into_iter().find(|id| after.contains(id))?
            }
        };
        let StoredAnswer { body, headers } = self.responses.get(&id)?;
        let body = body.as_deref().map(|text| serde_json::from_str(text).unwrap_or_else(|_| Value::from(text)));
        let headers = serde_json::json!({ "headers": headers.iter().cloned().collect::<Value>() });
        // Once the response has arrived, its body is searched, and then its headers. Last comes that operation's event.
        let in_response = body.iter().flat_map(|body| [body, &headers]).find_map(|whole| lookup(whole, parts.clone()));
        in_response.cloned().or_else(|| event_value(self.event(id)?, name.split_once('.')?.1))
    }
}

fn lookup<'v, 'p>(whole: &'v Value, mut parts: impl Iterator<Item = &'p str>) -> Option<&'v Value> {
    parts.try_fold(whole, |value, part| match value {
        Value::Array(items) => items.get(part.parse::<usize>().ok()?.checked_sub(1)?),
        value => value.get(part),
    })
}

fn event_value(event: &Event, name: &str) -> Option<Value> {
    if let Some(prefix) = name.strip_prefix("event.key#") {
        return event.key.as_str().strip_prefix(prefix).map(Value::from);
    }
    let whole = serde_json::json!({ "key": event.key, "data": event.data.to::<Value>().ok()? });
    lookup(&whole, name.strip_prefix("event.")?.split('.')).cloned()
}

/// Returns the name, such as `event.key`, if the whole text is one reference to the awaited event.
pub(crate) fn event_field(text: &str) -> Option<&str> {
    text.strip_prefix(OPEN)?.strip_suffix('}').filter(|name| name.starts_with("event."))
}

/// The first reference to a field of an awaited event that is still in the text.
pub(crate) fn unfilled_event_field(text: &str) -> Option<&str> {
    let names = text.split(OPEN).skip(1).filter_map(|rest| rest.split_once('}'));
    let mut fields = names.map(|(name, _)| name.trim_start_matches(|it: char| it.is_ascii_digit() || it == '.'));
    fields.find(|field| field.starts_with("event."))
}

/// A text without its quotation marks; any other value as JSON.
pub(crate) fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Returns a URL's path without its leading slash. It is percent-encoded already.
fn url_path(address: &str) -> &str {
    let behind_scheme = ["http://", "https://"].iter().find_map(|scheme| address.strip_prefix(scheme));
    behind_scheme.map_or(address.trim_start_matches('/'), |rest| rest.split_once('/').map_or("", |(_, path)| path))
}

/// Encodes the fields of a JSON object as a URL-encoded form.
fn form(object: &str) -> String {
    let fields: serde_json::Map<String, Value> = serde_json::from_str(object).unwrap_or_default();
    let pairs = fields.iter().flat_map(|(name, value)| {
        let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        values
            .iter()
            .filter(|value| !value.is_null())
            .map(|value| format!("{}={}", encoded(name), encoded(&plain(value))))
    });
    pairs.collect::<Vec<_>>().join("&")
}

/// Replaces each reference that `resolve` knows. In JSON, a reference that is a whole string is replaced with its quotes.
/// `resolve` gets the reference's name, and whether it is such a whole string.
fn replaced(text: &str, is_json: bool, resolve: impl Fn(&str, bool) -> Option<String>) -> String {
    let (mut filled, mut rest) = (String::new(), text);
    while let Some((before, from)) = rest.split_once(OPEN)
        && let Some((name, after)) = from.split_once('}')
    {
        let is_quoted = is_json && before.ends_with('"') && !before.ends_with("\\\"") && after.starts_with('"');
        if let Some(value) = resolve(name, is_quoted) {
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
        answers.reserve_for(operation);
        answers.store_body(7, r#"{"order":{"id":"a b"},"lines":[{"price":12}]}"#);
        answers.store_body(8, "a \"text\"");
        answers.fill(operation, None)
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
    fn texts_forms_and_headers_use_answers_each_in_its_own_spelling() {
        let asking = || Operation::post("shop", "/").after(7).after(8);
        assert_eq!(filled(&asking().text("<a b=\"${7.order.id}\">${8}")).body, "<a b=\"a b\">a \"text\"");
        let form = asking().form(&json!({ "a&b": "${7.order.id}=", "n": [1, "${7.lines.1.price}"] }));
        assert_eq!((filled(&form).body.as_str(), filled(&form).path.as_str()), ("a%26b=a%20b%3D&n=1&n=12", "/"));

        let mut answers = Answers::default();
        let asking = Operation::get("shop", "/${7.headers.location}").after(7).header("X", "${7.id} ${7.headers.etag}");
        answers.reserve_for(&asking);
        answers.store_body(7, r#"{"id":"a\"b"}"#);
        answers.store_headers(7, &[("etag", "\"1\""), ("location", "/orders/7")].map(|(a, b)| (a.into(), b.into())));
        assert_eq!(answers.fill_details(&asking, None).headers["x"], "a\"b \"1\"");
        assert_eq!(answers.fill(&asking, None).path, "/orders/7");
    }

    #[test]
    fn a_request_that_is_added_after_an_answer_can_name_it() {
        let (mut answers, late) = (Answers::default(), Operation::get("shop", "/orders/${before.id}").after(7));
        answers.store_body(7, r#"{"id":12}"#);
        answers.reserve_for(&late);
        assert_eq!(answers.fill(&late, None).path, "/orders/12");
    }

    #[test]
    fn what_names_no_answer_stays_as_it_is() {
        let operation = Operation::put("shop", "/${7").body(&["${HOME}", "${8}", "${7.nothing}", "$5"]).after(7);
        assert_eq!(filled(&operation), operation);
    }
}

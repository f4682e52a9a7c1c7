//! Finds the entries of a history among the lines that a client prints.

use std::collections::BTreeMap;

use dacapo_core::trace::history::{Entry, EntryType, NULL};
use serde_json::value::RawValue;

use super::value::canonical;

/// The members that entries can have, here or in Jepsen. An object with other members may be a log line.
const MEMBERS: [&str; 8] = ["process", "type", "f", "key", "value", "error", "time", "index"];

type Object<'a> = BTreeMap<String, &'a RawValue>;

/// Parses the entries in a line, each with its error if it is malformed. Returns `None` for other output, such as a JSON log.
/// Concurrent threads may put several entries on one line. `is_open` says whether the operation of an entry is in flight.
pub(crate) fn parse_entries(line: &str, is_open: impl Fn(&Entry) -> bool) -> Option<Vec<Result<Entry, String>>> {
    let line = line.trim_start_matches(['\u{feff}', ' ', '\t']);
    if !line.starts_with('{') || !has_member(line, "type") {
        return None;
    }
    let (mut objects, mut entries) = (serde_json::Deserializer::from_str(line).into_iter::<Object<'_>>(), Vec::new());
    loop {
        let rest = &line[objects.byte_offset()..];
        match objects.next() {
            Some(Ok(object)) => {
                let entry = parse_entry(&object);
                // Logs, too, have the type "info".
                let fits = |it: &Entry| it.entry_type != EntryType::Info || is_open(it) || !entries.is_empty();
                if entry.as_ref().is_ok_and(fits) || is_meant_as_entry(&object) {
                    entries.push(entry);
                }
            }
            Some(Err(error)) if has_member(rest, "type") && has_member(rest, "f") => {
                entries.push(Err(format!("it is no JSON ({error})")));
                return Some(entries);
            }
            _ => return (!entries.is_empty()).then_some(entries),
        }
    }
}

/// Whether a text, which need not be JSON, seems to have a member of this name.
fn has_member(text: &str, member: &str) -> bool {
    let is_named = |quote| {
        text.split(&format!("{quote}{member}{quote}")).skip(1).any(|it| it.trim_start().starts_with([':', '=']))
    };
    ['"', '\''].into_iter().any(is_named)
}

/// Whether an object that may be malformed has only the members of an entry, with a `type` and an `f`, or invokes something.
fn is_meant_as_entry(object: &Object<'_>) -> bool {
    let begins = |entry_type: &RawValue| entry_type.get() == "\"invoke\"" && object.contains_key("process");
    object.keys().all(|name| MEMBERS.contains(&name.as_str()))
        && object.get("type").is_some_and(|entry_type| object.contains_key("f") || begins(entry_type))
}

fn parse_entry(object: &Object<'_>) -> Result<Entry, String> {
    let json = |member: &str| object.get(member).map_or_else(|| NULL.to_owned(), |value| canonical(value));
    let given = |member: &str| Some(json(member)).filter(|value| value != NULL);
    let entry_type = serde_json::from_str(&json("type"))
        .map_err(|_| format!("its type is {}; use \"invoke\", \"ok\", \"fail\" or \"info\"", json("type")))?;
    let f =
        serde_json::from_str(&json("f")).map_err(|_| "its \"f\" is no text; name what is done, such as \"read\"")?;
    let mut entry = Entry::new(given("process").unwrap_or_else(|| "0".to_owned()), entry_type, f, json("value"));
    entry.key = given("key");
    entry.error = given("error").map(|error| serde_json::from_str::<String>(&error).unwrap_or(error));
    Ok(entry)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_in_json_is_no_history_and_hides_no_entry_on_its_line() {
        const ENTRY: &str = r#"{"type":"info","f":"add","key":1.0,"node":"a"}"#;
        let read = |line: &str| parse_entries(line, |entry| entry.f == "add");
        for log in [
            r#"{"level":"info","type":"customer","sex":"f"}"#,
            r#"{"type":"info","f":"main.go","msg":"connected"}"#,
            r#"{"type":"sensor","f":451,"c":233}"#,
            r#"{"msg":"sent","op":{"type":"invoke","f":"add"}}"#,
        ] {
            assert_eq!(read(log), None);
            assert_eq!(read(&format!("{log}{ENTRY} done")), read(ENTRY));
        }
        assert_eq!(read("{'type': 'customer', 'sex': 'f'}"), None);
        assert_eq!(read(ENTRY).unwrap()[0].as_ref().unwrap().to_string(), "unknown: add of 1");
    }
}

//! Shows a record beside its counterpart in another run, and marks what differs.

use std::collections::BTreeMap;

use dacapo_core::trace::Record;
use dacapo_picture::{demands, words::clipped};
use maud::{Html, html};
use serde_json::value::RawValue;

/// If two records have the same description, at most this many differing fields are named.
const FIELDS_MAX: usize = 3;
/// At most this many characters of a field's value are shown.
const VALUE_CHARS_MAX: usize = 80;
/// Below this many levels, a value is compared as a whole.
const DEPTH_MAX: usize = 12;

/// Describes a record. If the other one has the same description, the fields in which they differ follow.
pub(super) fn side(record: Option<&Record>, other: Option<&Record>) -> Html {
    let Some(record) = record else { return html! { span.faint { "(run had ended)" } } };
    let other = other.unwrap_or(record);
    let [place, other_place] = [record, other].map(|record| format!("{} {}", record.at, record.node));
    let [text, other_text] = [record, other].map(demands::words);
    // Times are rounded, so two different ones may look the same.
    let has_hidden_time = place == other_place && record != other;
    let is_hidden = text == other_text && (record.what != other.what || has_hidden_time);
    html! {
        span.mono.faint { (highlight(&place, &other_place)) } " " (highlight(&text, &other_text))
        @if is_hidden {
            @let [own, others] = [record, other].map(|record| serde_json::to_string(record).unwrap_or_default());
            (differing_fields(&own, &others))
        }
    }
}

/// Highlights each word of `text` that `other` does not have at the same index, counted from either end.
fn highlight(text: &str, other: &str) -> Html {
    let [words, others] = [text, other].map(|text| text.split_inclusive([' ', ',']).collect::<Vec<_>>());
    html! {
        @for (at, word) in words.iter().enumerate() {
            @let from_end = others.iter().nth_back(words.len() - 1 - at);
            @let bare = word.trim_end_matches([' ', ',']);
            @if bare.is_empty() || others.get(at) == Some(word) || from_end == Some(word) { (word) }
            @else { mark { (bare) } (word[bare.len()..]) }
        }
    }
}

/// Renders the fields in which one JSON text differs from another.
fn differing_fields(own: &str, other: &str) -> Html {
    let [own, other] = [own, other].map(|text| BTreeMap::from_iter(leaves("", text, DEPTH_MAX)));
    let mut paths: Vec<&String> =
        own.keys().chain(other.keys()).filter(|path| own.get(*path) != other.get(*path)).collect();
    paths.sort_unstable();
    paths.dedup();
    html! {
        @for path in paths.iter().take(FIELDS_MAX) {
            @let value = own.get(*path).copied().unwrap_or("(none)");
            @let equal = value.chars().zip(other.get(*path).unwrap_or(&"").chars()).take_while(|(a, b)| a == b).count();
            @let skipped = equal.saturating_sub(VALUE_CHARS_MAX / 2);
            div.mono.small {
                (path.trim_start_matches('.')) ": "
                mark { @if skipped > 0 { "…" } (clipped(&value.chars().skip(skipped).collect::<String>(), VALUE_CHARS_MAX)) }
            }
        }
        @if paths.len() > FIELDS_MAX { div.faint.small { "and " (paths.len() - FIELDS_MAX) " more" } }
    }
}

/// Flattens a JSON text into the paths and the texts of its values.
fn leaves<'a>(path: &str, text: &'a str, depth: usize) -> Vec<(String, &'a str)> {
    let members: BTreeMap<String, &RawValue> = match serde_json::from_str::<Vec<&RawValue>>(text) {
        Ok(items) => items.into_iter().enumerate().map(|(index, item)| (index.to_string(), item)).collect(),
        Err(_) => serde_json::from_str(text).unwrap_or_default(),
    };
    if members.is_empty() || depth == 0 {
        return vec![(path.to_owned(), text)];
    }
    members.into_iter().flat_map(|(name, value)| leaves(&format!("{path}.{name}"), value.get(), depth - 1)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_differs_is_marked() {
        assert_eq!(highlight("demands a@3, b@1", "demands a@4, b@1").into_string(), "demands <mark>a@3</mark>, b@1");
        assert_eq!(
            highlight("completed already of 7", "completed of 7").into_string(),
            "completed <mark>already</mark> of 7"
        );
        let shown = differing_fields(r#"{"n":1,"events":[{"first":1}]}"#, r#"{"n":1,"events":[{"first":11}]}"#);
        assert_eq!(shown.into_string(), r#"<div class="mono small">events.0.first: <mark>1</mark></div>"#);
    }
}

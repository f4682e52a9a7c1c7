//! Finds the values in a response that a later request may use. Each has a *place*: a path, such as `body.id` or
//! `cookie.session`, by which another run finds the corresponding value in its own response.

use std::collections::BTreeMap;

use dacapo_core::digest::digest_of;
use percent_encoding::percent_decode_str;
use serde_json::Value;

use super::{Answer, markup};

/// A value of at least this many bytes does not recur by chance.
pub(crate) const LONG: usize = 8;

/// A shorter value is not treated as a code.
pub(crate) const CODE_MIN: usize = 4;

/// The prefix of the places of cookies.
pub(crate) const COOKIE: &str = "cookie.";

/// Headers with these prefixes only describe the response, and carry no value for later requests.
const PLAIN_HEADERS: [&str; 9] =
    ["content-", "access-control-", "cache-", "connection", "keep-alive", "date", "vary", "server", "accept"];

/// The fields by which a test picks an item of a list.
const LABELS: [&str; 8] = ["name", "title", "username", "email", "label", "sku", "text", "description"];

/// In a place, this separates the index of a list item from the digest of its label.
const LABELLED: char = '~';

/// The values of one response, in one map for each of the three forms of `keys`.
#[derive(Default)]
pub(crate) struct Places([BTreeMap<String, String>; 3]);

impl Places {
    pub(crate) fn of(answer: &Answer) -> Self {
        let mut all = Self::default();
        for (place, value) in of(answer) {
            for (values, key) in all.0.iter_mut().zip(keys(&place)) {
                values.entry(key).or_insert_with(|| value.clone());
            }
        }
        all
    }

    /// Returns the value at a place. A list may have another order in each run, so an item's label takes priority over its index.
    pub(crate) fn at(&self, place: &str) -> Option<String> {
        self.0.iter().zip(keys(place)).find_map(|(values, key)| values.get(&key).cloned())
    }
}

/// Returns three forms of a place: unchanged, with only the labels of its items, and with only their indices.
fn keys(place: &str) -> [String; 3] {
    let with = |nth| place.split('.').map(|it| it.split(LABELLED).nth(nth).unwrap_or(it)).collect::<Vec<_>>().join(".");
    [place.to_owned(), with(1), with(0)]
}

/// Returns the places and values of a response, the most reliable first.
pub(crate) fn of(answer: &Answer) -> Vec<(String, String)> {
    let mut found = Vec::new();
    match answer.json() {
        Some(body) => leaves(&body, "body", &mut found),
        None if !answer.body.trim().contains(char::is_whitespace) => {
            found.push(("body".into(), answer.body.trim().into()));
        }
        None => found.extend(inputs(&answer.body)),
    }
    for (name, value) in &answer.headers {
        if name == "set-cookie" {
            let Some((name, value)) = value.split(';').next().and_then(|pair| pair.split_once('=')) else { continue };
            let place = format!("{COOKIE}{}", name.trim());
            // Of two cookies with the same name, the later one counts.
            found.retain(|(other, _)| *other != place);
            found.push((place, value.trim().to_owned()));
            found.extend(value.contains('%').then(|| (format!("decoded cookie.{name}"), decoded(value))));
        } else if name != "location" && !PLAIN_HEADERS.iter().any(|plain| name.starts_with(plain)) {
            found.push((format!("header.{name}"), value.clone()));
        }
    }
    if let Some(location) = answer.location() {
        found.push(("location".to_owned(), location.to_owned()));
        let number = location.rsplit(['/', '=', '?', '&']).find(|part| part.parse::<u32>().is_ok());
        found.extend(number.map(|number| ("location.id".to_owned(), number.to_owned())));
        tokens(location, "location", &mut found);
        codes(location, &mut found);
    }
    tokens(&answer.body, "text", &mut found);
    codes(&answer.body, &mut found);
    found
}

/// Collects the strings and numbers of a JSON value, each with its path.
pub(crate) fn leaves(value: &Value, path: &str, found: &mut Vec<(String, String)>) {
    match value {
        Value::Object(fields) => fields.iter().for_each(|(name, part)| leaves(part, &format!("{path}.{name}"), found)),
        Value::Array(items) => {
            for (n, item) in items.iter().enumerate() {
                let label = LABELS.iter().find_map(|name| item[name].as_str());
                let label = label.map_or_default(|label| format!("{LABELLED}{}", digest_of(0, label)));
                leaves(item, &format!("{path}.{n}{label}"), found);
            }
        }
        Value::String(text) => found.push((path.to_owned(), text.clone())),
        Value::Number(number) => found.push((path.to_owned(), number.to_string())),
        Value::Null | Value::Bool(_) => {}
    }
}

pub(crate) fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Whether a word looks machine-generated: it is long, and has a digit, or at least three capitals and three other letters.
pub(crate) fn is_token(word: &str) -> bool {
    let capitals = word.matches(char::is_uppercase).count();
    word.len() >= LONG && (word.contains(char::is_numeric) || (3..word.len() - 2).contains(&capitals))
}

/// The fields of forms and the `meta` elements of a page.
fn inputs(page: &str) -> impl Iterator<Item = (String, String)> {
    let mut seen = BTreeMap::new();
    markup::inputs(page).into_iter().map(move |(name, value)| {
        let nth = seen.entry(name.clone()).and_modify(|nth| *nth += 1).or_insert(0);
        (format!("input.{name}.{nth}"), value)
    })
}

/// Collects the tokens in links, scripts and other text. The place of each is named after the word before it.
fn tokens(text: &str, within: &str, found: &mut Vec<(String, String)>) {
    let (mut before, mut seen) = ("", BTreeMap::new());
    for word in text.split(|letter: char| !letter.is_alphanumeric() && !"-_".contains(letter)) {
        if is_token(word) {
            let nth = seen.entry(before).and_modify(|nth| *nth += 1).or_insert(0);
            found.push((format!("{within}.{before}.{nth}"), word.to_owned()));
        } else if !word.is_empty() && !word.contains(char::is_numeric) {
            before = word;
        }
    }
}

/// Collects short codes in text, such as the digits in a mail. The place of each is named after the word before it.
fn codes(text: &str, found: &mut Vec<(String, String)>) {
    let text = text.replace("\\n", " ").replace("\\r", " ");
    let (mut before, mut seen) = ("", BTreeMap::new());
    for word in text.split(|letter: char| !letter.is_alphanumeric() && !"-_".contains(letter)) {
        let is_plain = !word.contains(char::is_numeric) && !word.chars().skip(1).any(char::is_uppercase);
        if is_plain && !word.is_empty() {
            before = word;
        } else if (CODE_MIN..LONG).contains(&word.len()) {
            let nth = seen.entry(before).and_modify(|nth| *nth += 1).or_insert(0);
            found.push((format!("code.{before}.{nth}"), word.to_owned()));
        }
    }
}

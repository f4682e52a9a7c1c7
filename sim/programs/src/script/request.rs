//! Builds the bytes of a request, and finds its fields, ids, secrets, and the procedure that it calls.
//! A *flow* is a value that a request takes from an earlier response.

use std::collections::BTreeSet;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use dacapo_harness::plans::plan::{Piece, TrialRequest};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::{
    places::{LONG, decoded, leaves},
    words::{is_number, is_word_char},
};
use crate::observe::protocols::{http::Message, multipart, secrets};

/// A POST counts as a read if its procedure begins with one of these, or its path ends with one of the first five.
pub(crate) const READING_WORDS: [&str; 9] =
    ["search", "query", "lookup", "find", "preview", "get", "list", "read", "fetch"];

/// Fields of a query or a form that choose the handler.
pub(crate) const ACTIONS: [&str; 7] = ["controller", "action", "_action", ":action", "do", "op", "cmd"];

/// Shorter secrets are masked only in their fields, since they would match other words.
const SECRET_BYTES_MIN: usize = 5;

/// Words that mark a name as that of an id.
pub(crate) const ID_WORDS: [&str; 4] = ["id", "pk", "uid", "uuid"];

/// Returns the bytes of a path, a header or a body. `value` looks up the value of a flow.
pub(crate) fn filled(pieces: &[Piece], value: &mut dyn FnMut(&[u32], &str) -> Option<String>) -> Vec<u8> {
    let bytes = |piece: &Piece| match piece {
        Piece::Text(text) => text.clone().into_bytes(),
        Piece::Bytes { base64 } => BASE64_STANDARD.decode(base64).unwrap_or_default(),
        Piece::Flow { from, place, is_encoded, or } => {
            let value = value(from, place).unwrap_or_else(|| or.clone());
            if *is_encoded { encoded(&value) } else { value }.into_bytes()
        }
    };
    pieces.iter().flat_map(bytes).collect()
}

/// Returns the pieces as text, with each flow's fallback value.
pub(crate) fn plain(pieces: &[Piece]) -> String {
    String::from_utf8_lossy(&filled(pieces, &mut |_, _| None)).into_owned()
}

/// Returns the numbers that a request sends as they were recorded, where ids are expected: in its path, in id fields, and in
/// unnamed arguments.
pub(crate) fn fixed_ids(request: &TrialRequest) -> BTreeSet<u64> {
    let message = without_flows(request);
    let fields = fields(&message);
    let is_call = fields.iter().any(|(path, _)| path == ".jsonrpc");
    // The `id` of a JSON-RPC call only numbers the call, while its `params` may be ids.
    let takes_ids = |path: &str| {
        let name = path.rsplit('.').find(|name| name.parse::<u32>().is_err()).unwrap_or_default();
        (ends_like_id(name) || name == "params") && !(is_call && path == ".id")
    };
    let values = fields.iter().filter(|(path, _)| takes_ids(path)).map(|(_, value)| value.as_str());
    values.chain(path(&message).split('/')).filter_map(|word| word.parse().ok()).collect()
}

/// Returns the request with `null` for each flow in its path or body.
pub(crate) fn without_flows(request: &TrialRequest) -> Message {
    let literal = |pieces| filled(pieces, &mut |_, _| Some("null".to_owned()));
    Message {
        target: String::from_utf8_lossy(&literal(&request.path)).into_owned(),
        headers: request.headers.iter().map(|(name, value)| (name.clone(), plain(value))).collect(),
        body: literal(&request.body),
        ..Message::default()
    }
}

/// The passwords, tokens and cookies that these requests send.
pub(crate) fn secrets_in(requests: &[TrialRequest]) -> BTreeSet<String> {
    let secrets_in_one = |request: &TrialRequest| {
        let headers: Vec<_> = request.headers.iter().map(|(name, value)| (name.clone(), plain(value))).collect();
        secrets_of(&plain(&request.path), &plain(&request.body), &headers)
    };
    requests.iter().flat_map(secrets_in_one).collect()
}

/// Whether a password is a plain word that also names a secret field. It is then masked only as a value, to keep such names visible.
fn is_field_name(secret: &str, text: &str) -> bool {
    !secrets::is_distinctive(secret)
        && secrets::is_secret(secret)
        && secrets::masked(text, &BTreeSet::new()).contains(secret)
}

/// The passwords, tokens and cookies of one request.
pub(crate) fn secrets_of(path: &str, body: &str, headers: &[(String, String)]) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for text in [path, body] {
        let values = secrets::find(text).into_iter().map(|range| &text[range]);
        all.extend(values.flat_map(|value| [value.to_owned(), decoded(&value.replace('+', " "))]));
    }
    // The secrets of a header are each long cookie, the password of `Basic`, and the last word, as after `Bearer`.
    for (name, value) in headers.iter().filter(|(name, _)| secrets::is_secret(name)) {
        if name == "cookie" {
            all.extend(
                value
                    .split(';')
                    .filter_map(|pair| Some(pair.split_once('=')?.1.to_owned()))
                    .filter(|it| it.len() >= LONG),
            );
            continue;
        }
        let basic =
            value.strip_prefix("Basic ").and_then(|it| String::from_utf8(BASE64_STANDARD.decode(it).ok()?).ok());
        all.extend(basic.and_then(|pair| Some(pair.split_once(':')?.1.to_owned())));
        all.extend(value.rsplit(' ').next().map(str::to_owned));
    }
    all.retain(|secret| {
        secret.len() >= SECRET_BYTES_MIN && !is_field_name(secret, path) && !is_field_name(secret, body)
    });
    all
}

pub(crate) fn encoded(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
    utf8_percent_encode(text, RESERVED).to_string()
}

pub(crate) fn ends_like_id(name: &str) -> bool {
    is_id_name(name) || name.ends_with("id")
}

/// Whether the last word of a name marks an id, as in `id`, `user_ids` or `postID`, but not in `liquid` or `PAID`.
pub(crate) fn is_id_name(name: &str) -> bool {
    let word = last_word(name).rsplit(['_', '-']).next().unwrap_or_default();
    let word = word.strip_suffix(['s', 'S']).unwrap_or(word);
    ID_WORDS.iter().any(|hint| {
        let Some((before, end)) = word.split_at_checked(word.len().saturating_sub(hint.len())) else { return false };
        let begins_word = end.starts_with(char::is_uppercase) && !before.ends_with(char::is_uppercase);
        end.eq_ignore_ascii_case(hint) && (before.is_empty() || begins_word)
    })
}

pub(crate) fn last_word(text: &str) -> &str {
    text.rsplit(|sign| !is_word_char(sign)).find(|word| !is_number(word)).unwrap_or_default()
}

/// Returns the names and values of a request's query string, and of its form or JSON body.
pub(crate) fn fields(request: &Message) -> Vec<(String, String)> {
    let mut all = form(request.target.split_once('?').map_or("", |(_, query)| query));
    if let Ok(body) = serde_json::from_slice(&request.body) {
        leaves(&body, "", &mut all);
    } else if request.header("content-type").is_some_and(|kind| kind.contains("urlencoded")) {
        all.extend(form(&String::from_utf8_lossy(&request.body)));
    }
    all
}

/// Returns the fields of a request, including those of a multipart form.
pub(crate) fn fields_with_uploads(request: &Message) -> Vec<(String, String)> {
    let is_form = request.header("content-type").is_some_and(|kind| kind.contains("multipart/form-data"));
    [fields(request), is_form.then(|| multipart::fields(&request.body)).flatten().unwrap_or_default()].concat()
}

/// Returns the name of a field without its list indices. `line1` and `line2` remain two fields.
pub(crate) fn without_indices(name: &str) -> String {
    let parts = name.split(['.', '[', ']', '-']).filter(|part| !part.chars().all(char::is_numeric));
    parts.collect::<Vec<_>>().join(".")
}

pub(crate) fn path(request: &Message) -> &str {
    request.target.split('?').next().unwrap_or_default()
}

/// Returns a suffix such as ` (addOrder)` if this body calls a procedure.
pub(crate) fn called_in(body: Vec<u8>) -> String {
    procedure(&Message { body, ..Message::default() }).map_or_default(|(name, _)| format!(" ({name})"))
}

/// Where one path serves many procedures, as in GraphQL: returns the one that a request calls, and whether it only reads.
pub(crate) fn procedure(request: &Message) -> Option<(String, bool)> {
    let fields = fields_with_uploads(request);
    let field = |name: &str| fields.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str());
    if let Some(query) = field(".query") {
        let query = query.lines().filter(|line| !line.trim_start().starts_with('#')).collect::<Vec<_>>().join(" ");
        let is_mutation = query.split('}').any(|part| part.trim_start().starts_with("mutation"));
        if is_mutation || ["query", "{", "fragment"].iter().any(|begin| query.trim_start().starts_with(begin)) {
            let first =
                query.split_once('{')?.1.trim_start().split(|it: char| !it.is_alphanumeric() && it != '_').next();
            return Some((field(".operationName").or(first)?.to_owned(), !is_mutation));
        }
    }
    // Otherwise the method of JSON-RPC, or the action fields, name it. Its last part is the verb, as in `orders.getAll`.
    let actions: Vec<&str> =
        field(".jsonrpc").and(field(".method")).into_iter().chain(ACTIONS.into_iter().filter_map(field)).collect();
    let verb = actions.last()?.rsplit('.').next()?;
    let begins = |word: &&str| verb.strip_prefix(*word).is_some_and(|rest| !rest.starts_with(char::is_lowercase));
    Some((actions.join("."), READING_WORDS.iter().any(begins)))
}

fn form(text: &str) -> Vec<(String, String)> {
    let pairs = text.split('&').filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (decoded(name), decoded(&value.replace('+', " ")))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_that_names_its_field_is_not_masked_elsewhere() {
        assert_eq!(Vec::from_iter(secrets_of("/", "password=password&new_password=topsecret", &[])), ["topsecret"]);
    }
}

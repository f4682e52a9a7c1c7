//! Retargets a request at the object of another request of its route.
//!
//! The request keeps its query, body and idempotency key. It takes the other's path and headers, and the fields that address
//! the object: ids, versions, and the form's CSRF token.

use dacapo_harness::plans::plan::{Piece, Trial, TrialRequest};

use crate::{
    observe::protocols::secrets::is_secret,
    script::request::{encoded, fields_with_uploads, is_id_name, last_word, path, plain},
    trials::choose::{repetition::split_path, targets::message},
};

/// Retargets `request` at the object of the tried request. `None` if that gives a mere copy, or if either is signed.
pub(super) fn to_object(request: &TrialRequest, single: &Trial) -> Option<TrialRequest> {
    let tried = single.request(single.tried[0])?;
    if request.is_signed || tried.is_signed {
        return None;
    }
    let mut moved = tried.clone();
    moved.fixture = None;
    moved.work_us = moved.work_us.max(request.work_us);
    // No path has that many slashes, so each is split before its query.
    moved.path = [split_path(&tried.path, usize::MAX).0, split_path(&request.path, usize::MAX).1].concat();
    moved.body.clone_from(&request.body);
    moved.headers.retain(|(name, _)| !is_about_content(name));
    moved.headers.extend(request.headers.iter().filter(|(name, _)| is_about_content(name)).cloned());
    // An id may also be a request's only content, as with a tag. So the second attempt keeps the ids.
    for keeps_ids in [false, true] {
        let mut sibling = moved.clone();
        for (name, value) in fields_with_uploads(&message(&moved)) {
            let is_version = name.to_lowercase().ends_with("version");
            let addresses_object = is_form_token(&name) || is_version || (is_id_name(&name) && !keeps_ids);
            if addresses_object {
                take_field(&mut sibling, (&name, &value), tried);
            }
        }
        if content(&sibling) != content(tried) {
            return Some(sibling);
        }
    }
    None
}

/// Everything by which a request may name its object: its path, and the ids in its fields together with its credentials.
pub(super) fn address(request: &TrialRequest) -> (String, Vec<(String, String)>) {
    let sent = message(request);
    let mut marks = fields_with_uploads(&sent);
    marks.retain(|(name, _)| is_id_name(name));
    marks.extend(sent.headers.iter().filter(|(name, _)| is_secret(name)).cloned());
    (path(&sent).to_owned(), marks)
}

/// Whether a field belongs to the session of its sender.
pub(super) fn is_form_token(name: &str) -> bool {
    let name = name.to_lowercase();
    name == "_token"
        || ["csrf", "xsrf", "authenticity", "verificationtoken", "nonce"].iter().any(|it| name.contains(it))
}

fn is_about_content(header: &str) -> bool {
    header.starts_with("content-") || ["idempoten", "request-id", "signature"].iter().any(|it| header.contains(it))
}

/// The sorted fields of a request, or its whole body if it has none.
fn content(request: &TrialRequest) -> Vec<(String, String)> {
    let mut fields = fields_with_uploads(&message(request));
    if fields.is_empty() {
        fields.push((String::new(), plain(&request.body)));
    }
    fields.sort();
    fields
}

/// Gives a field the value that it has in another request, if that has the field.
fn take_field(request: &mut TrialRequest, (name, old): (&str, &str), other: &TrialRequest) {
    let Some((_, new)) = fields_with_uploads(&message(other)).into_iter().find(|field| field.0 == name) else { return };
    let word = last_word(name);
    let Some([_, value, _]) = around(&other.body, word, &new).or_else(|| around(&other.path, word, &new)) else {
        return;
    };
    for pieces in [&mut request.body, &mut request.path] {
        if let Some([before, _, after]) = around(pieces, word, old) {
            *pieces = [before, value, after].concat();
            return;
        }
    }
}

/// Splits `pieces` into those before the value of a field, those of the value, and those after it. `word` is the last word of
/// the field's name. The value is a whole flow (a value from an earlier response, whose fallback is `or`), or part of a text.
fn around(pieces: &[Piece], word: &str, value: &str) -> Option<[Vec<Piece>; 3]> {
    // Whether a text ends with the name and a separator, such as `"id": "` or `id=`.
    let ends_with_name = |text: &str| {
        let name = text.trim_end_matches(['"', ':', '=', ' ', ']', '\r', '\n']);
        name.len() < text.len() && last_word(name) == word && name.ends_with(word)
    };
    for (index, piece) in pieces.iter().enumerate() {
        let (before, after) = (&pieces[..index], &pieces[index + 1..]);
        match piece {
            Piece::Flow { or, .. } if or == value && ends_with_name(&plain(before)) => {
                return Some([before.to_vec(), vec![piece.clone()], after.to_vec()]);
            }
            Piece::Text(text) if !value.is_empty() => {
                let escaped = encoded(value);
                let mut found = text.match_indices(value).chain(text.match_indices(escaped.as_str()));
                let Some((at, spelled)) = found.find(|(at, _)| ends_with_name(&text[..*at])) else { continue };
                let parts = [&text[..at], spelled, &text[at + spelled.len()..]];
                let [head, middle, tail] = parts.map(|part| vec![Piece::Text(part.to_owned())]);
                return Some([[before, &head[..]].concat(), middle, [&tail[..], after].concat()]);
            }
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trials::choose::tests::model;

    #[test]
    fn a_sibling_keeps_its_content_and_takes_the_address_of_the_tried_request() {
        for (tried, other, expected) in [
            (r#"/tasks/1?a=1 {"title":"x"}"#, r#"/tasks/2?b=2 {"done":2}"#, Some(r#"/tasks/1?b=2 {"done":2}"#)),
            (r#"/edit {"id":1,"a":1}"#, r#"/edit {"paid":2,"id":2}"#, Some(r#"/edit {"paid":2,"id":1}"#)),
            ("/edit?csrf=a%2B&a=1", "/edit?csrf=b%2B&a=2", Some("/edit?csrf=a%2B&a=2 ")),
            (r#"/posts/1 {"tag_id":5}"#, r#"/posts/2 {"tag_id":6}"#, Some(r#"/posts/1 {"tag_id":6}"#)),
            (r#"/tasks/1 {"a":1,"version":1}"#, r#"/tasks/2 {"a":1,"version":4}"#, None),
        ] {
            let model = model(&[tried, other].map(|it| format!("POST {it} -> 200 -> read:t write:t")));
            let moved = to_object(model.request(2), &model.slices(1)[0]);
            assert_eq!(moved.map(|it| format!("{} {}", plain(&it.path), plain(&it.body))).as_deref(), expected);
        }
    }
}

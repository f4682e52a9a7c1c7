//! Decides whether the response to a repeated request refuses it, although its status is good.
//!
//! An idempotent route often responds to a repeat in another shape: `204` after `200`, `"created": false`, or "already a member".
//! Two copies that both get the first shape have done no harm. So a repeat is refused only if its response says so:
//!
//! * It has a sign of an error that the confirmation lacks: in the name of a field that is set, as the value of a field such as
//!   `status`, in the target of a redirect, or as the first word of a text.
//! * Or a flag that was true is false, as in `"booked": false`. A flag that only says whether there was work to do does not count.

use serde_json::Value;

use crate::script::Answer;

/// The prefixes of words that mean an error.
const ERRORS: &[&str] = &["err", "fail", "refus", "reject", "denied", "declin", "invalid", "conflict", "forbid"];

/// The fields whose value says how a request has ended.
const OUTCOMES: &[&str] = &["status", "result", "outcome", "code", "type"];

/// Words in the name of a flag that says whether there was work to do.
const NOVELTIES: &[&str] = &[
    "creat", "insert", "upsert", "added", "chang", "modif", "updat", "delet", "remov", "new", "first", "exist", "found",
];

pub(super) fn is_refused(repeat: &Answer, confirmation: &Answer) -> bool {
    if let (Some(again), Some(first)) = (repeat.json(), confirmation.json())
        && denies(&again, &first)
    {
        return true;
    }
    shows_error(repeat) && !shows_error(confirmation)
}

fn shows_error(response: &Answer) -> bool {
    if let Some(target) = response.location() {
        return target.split(|sign: char| !sign.is_alphabetic()).any(is_error);
    }
    match response.json() {
        Some(body) => has_error(&body),
        None => is_error(response.body.trim_start()),
    }
}

fn has_error(body: &Value) -> bool {
    let Value::Object(fields) = body else { return false };
    fields.iter().any(|(name, value)| {
        // GraphQL's mutations have fields such as `userErrors`.
        let names_error = is_error(name) || name.to_lowercase().contains("error");
        let is_bad_outcome = OUTCOMES.contains(&name.to_lowercase().as_str()) && value.as_str().is_some_and(is_error);
        (names_error && is_set(value)) || is_bad_outcome || has_error(value)
    })
}

fn is_error(word: &str) -> bool {
    let word = word.to_lowercase();
    ERRORS.iter().any(|start| word.starts_with(start))
}

fn is_set(value: &Value) -> bool {
    !["null", "false", "0", "\"\"", "[]", "{}"].contains(&value.to_string().as_str())
}

/// Whether a flag of the first response has turned false.
fn denies(again: &Value, first: &Value) -> bool {
    let Value::Object(fields) = first else { return matches!((first, again), (Value::Bool(true), Value::Bool(false))) };
    fields.iter().any(|(name, value)| {
        let is_novelty = value.is_boolean() && NOVELTIES.iter().any(|word| name.to_lowercase().contains(word));
        !is_novelty && denies(&again[name], value)
    })
}

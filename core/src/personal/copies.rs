//! The copies that Dacapo itself makes of what a service has in its hands: kept requests, calls and their answers, and
//! the reasons of parked keys.
//!
//! A handler may have a value from anywhere, so nobody can tell whose a copy is when it is written. Each is therefore
//! stored beside the log, about a *handle* of its own. A [`Search`](super::Search) finds the handles of those that hold a
//! person's values, and they are forgotten as a person is.

use std::collections::BTreeSet;

use super::{
    Rule, fields, parts,
    words::{Readings, Words},
};
use crate::{
    bookkeeping::{CALL_REQUESTED, REQUEST_ANSWERED},
    digest::digest_of,
    event::Event,
    names::Key,
};

/// How a handle begins.
const HANDLE: &str = "$copy/";

/// The fields of a kept answer that may repeat personal values, or are a digest of them.
pub(super) const OF_ANSWERS: &[&str] =
    &["hash", "body", "request.parameters", "request.body", "request.caller", "request.key"];

/// Whether this is the handle of a copy, and no person.
pub fn is_handle(key: &Key) -> bool {
    key.as_str().starts_with(HANDLE)
}

/// The copies in an event: the fields of each, which are forgotten together, and its handle.
pub(super) fn of(event: &Event) -> impl Iterator<Item = (&'static [&'static str], Key)> {
    let copies: &[&[&str]] = match event.event_type.as_str() {
        REQUEST_ANSWERED => &[OF_ANSWERS],
        "$Parked" => &[&["reason"]],
        "$Retried" | "$Skipped" => &[&["parked_because"]],
        name if name.starts_with(CALL_REQUESTED) => &[&["call.request"], &["call.about"]],
        _ if is_outcome(event) => &[&["body"], &["about"]],
        _ => &[],
    };
    copies.iter().map(|fields| (*fields, Key::of(format!("{HANDLE}{:016x}", digest_of(0, &(&event.id, fields[0]))))))
}

/// The answer to a call has a type that its service chose. Its source is a courier, whose name has a dot.
fn is_outcome(event: &Event) -> bool {
    let has = |field| fields::get(event.data.as_str(), field).is_some();
    event.causation.is_some() && event.source.as_str().contains('.') && has("body") && (has("status") || has("error"))
}

/// The persons of those values of the `sources` that stand in a field of an event.
pub(super) fn persons_in<'a>(event: &Event, field: &str, sources: impl Iterator<Item = &'a Event>) -> BTreeSet<Key> {
    let mut parts = sources.flat_map(parts::parts).peekable();
    let Some(text) = parts.peek().and_then(|_| fields::get(event.data.as_str(), field)) else { return BTreeSet::new() };
    let readings = Readings::of(text);
    let stands = |value: &str| fields::leaves(value).iter().any(|leaf| readings.contain(&Words::of(leaf)));
    let about = parts.filter(|part| part.value().is_some_and(stands)).flat_map(|part| &part.about);
    about.filter(|person| !is_handle(person)).cloned().collect()
}

/// What a kept request has that the events of a rule have, too.
pub(super) struct Likeness<'a> {
    /// The persons whom it names as those events do.
    pub(super) persons: Vec<Key>,
    /// The rule's fields that it has a member for.
    pub(super) fields: Vec<&'a str>,
}

/// Compares a kept request with each rule. One that was refused has made no event that would tell whose it is.
pub(super) fn likenesses<'a>(answer: &Event, rules: impl Iterator<Item = &'a Rule>) -> Vec<Likeness<'a>> {
    let asked = ["request.body", "request.parameters"].map(|field| fields::get(answer.data.as_str(), field));
    let objects: Vec<&str> = asked.into_iter().flatten().flat_map(fields::objects).collect();
    let has =
        |field: &&str| objects.iter().any(|it| fields::get(it, field.rsplit('.').next().unwrap_or(field)).is_some());
    let likeness = |rule: &'a Rule| Likeness {
        persons: objects.iter().filter_map(|object| rule.named_in(object).ok()).flatten().collect(),
        fields: rule.fields.iter().map(String::as_str).filter(has).collect(),
    };
    rules.map(likeness).collect()
}

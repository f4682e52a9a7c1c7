//! The copies that Dacapo itself makes of a service's data: calls and their responses, and the reasons of parked keys. So is
//! the [annex](super::annex) of a recorded request.
//!
//! A handler may have a value from anywhere, so nobody can tell whose a copy is when it is written. Each is therefore stored
//! beside the log under a *handle*: a key of its own that acts as its person. A [`Search`](super::Search) finds the handles of
//! the copies that hold a person's values, and they are forgotten as a person is.

use std::collections::BTreeSet;

use super::{
    Rule, fields, parts,
    words::{Decodings, Words},
};
use crate::{bookkeeping::CALL_REQUESTED, digest::digest_of, event::Event, names::Key};

/// The prefix of a handle.
const HANDLE: &str = "$copy/";

/// Whether this is the handle of a copy, and no person.
pub fn is_handle(key: &Key) -> bool {
    key.as_str().starts_with(HANDLE)
}

/// The handle of the annexes on a key. It names that key, so a store needs no row to find them. `None` if that is too long.
pub(super) fn handle_of_record(key: &Key) -> Option<Key> {
    Key::new([HANDLE, key.as_str()].concat()).ok()
}

/// The key whose annexes are forgotten with this name, if it is a handle.
pub fn record_key_of(name: &str) -> Option<&str> {
    name.strip_prefix(HANDLE)
}

/// The copies in an event that is no record: the field of each, and its handle.
pub(super) fn in_event(event: &Event) -> impl Iterator<Item = (&'static str, Key)> {
    let copies: &[&str] = match event.event_type.as_str() {
        "$Parked" => &["reason"],
        "$Retried" | "$Skipped" => &["parked_because"],
        name if name.starts_with(CALL_REQUESTED) => &["call.request", "call.about"],
        _ if is_call_response(event) => &["body", "about", "headers"],
        _ => &[],
    };
    copies.iter().map(|field| (*field, Key::of(format!("{HANDLE}{:016x}", digest_of(0, &(&event.id, field))))))
}

/// Whether this is the response to a call. Its service chose the type, but its source is a courier, whose name has a dot.
fn is_call_response(event: &Event) -> bool {
    let has = |field| fields::get(event.data.as_str(), field).is_some();
    event.causation.is_some() && event.source.as_str().contains('.') && has("body") && (has("status") || has("error"))
}

/// The persons whose values from `sources` occur in a field of an event.
pub(super) fn persons_in<'a>(event: &Event, field: &str, sources: impl Iterator<Item = &'a Event>) -> BTreeSet<Key> {
    let mut parts = sources.flat_map(parts::parts).peekable();
    if parts.peek().is_none() {
        return BTreeSet::new();
    }
    let Some(text) = fields::get(event.data.as_str(), field) else { return BTreeSet::new() };
    let readings = Decodings::of(text);
    let occurs = |value: &str| fields::leaves(value).iter().any(|leaf| readings.contain(&Words::of(leaf)));
    let about = parts.filter(|part| part.value().is_some_and(occurs)).flat_map(|part| &part.about);
    about.filter(|person| !is_handle(person)).cloned().collect()
}

/// What a cached request has in common with the events of a rule.
pub(super) struct RuleMatch<'a> {
    /// The persons whom it names as those events do.
    pub(super) persons: Vec<Key>,
    /// The rule's fields that it has a member for.
    pub(super) fields: Vec<&'a str>,
}

/// Compares a cached request with each rule. This is needed because a refused request has no event that names its person.
pub(super) fn match_rules<'a>(answer: &Event, rules: impl Iterator<Item = &'a Rule>) -> Vec<RuleMatch<'a>> {
    let inputs = ["request.body", "request.parameters"].map(|field| fields::get(answer.data.as_str(), field));
    let objects: Vec<&str> = inputs.into_iter().flatten().flat_map(fields::objects).collect();
    // A request may be nested otherwise than the event, so the last name of a field's path counts in any of its objects.
    let has =
        |field: &&str| objects.iter().any(|it| fields::get(it, field.rsplit('.').next().unwrap_or(field)).is_some());
    let match_rule = |rule: &'a Rule| RuleMatch {
        persons: objects.iter().filter_map(|object| rule.named_in(object).ok()).flatten().collect(),
        fields: rule.fields.iter().map(String::as_str).filter(has).collect(),
    };
    rules.map(match_rule).collect()
}

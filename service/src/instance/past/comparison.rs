//! Compares a decision of the current code with the recorded one, and describes the differences.

use std::sync::Arc;

use dacapo_core::{Data, Event, Position, readable::readable, recorded::Answered};
use serde_json::Value;

use super::changes;
use crate::{instance::context::EmittedEvent, service::Response};

/// One way in which a decision differs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Difference {
    /// The description without values: `ConfirmedDebit: fee differs`.
    pub(super) kind: String,
    /// The description with values: `ConfirmedDebit: fee 0 → 3`.
    pub(super) exact: String,
    pub(super) position: Position,
}

impl Difference {
    fn new(subject: &str, kind: &str, exact: &str, position: Position) -> Self {
        // Each description is one line, both on a terminal and in the file of accepted differences.
        let line = |what: &str| readable(&format!("{subject}: {}", what.trim())).replace('\n', " ");
        Self { kind: line(kind), exact: line(exact), position }
    }

    pub(super) fn plain(subject: &str, what: &str, position: Position) -> Self {
        Self::new(subject, what, what, position)
    }

    pub(super) fn failure(subject: &str, reason: &str, position: Position) -> Self {
        Self::new(subject, "fails", &format!("fails: {reason}"), position)
    }
}

/// Compares two responses. If their statuses differ, the bodies are not compared.
pub(super) fn diff_responses(subject: &str, old: &Answered, new: &Response, at: Position) -> Vec<Difference> {
    if old.status != new.status {
        return vec![Difference::plain(subject, &format!("status {} → {}", old.status, new.status), at)];
    }
    if dacapo_core::json::same(&old.body, &new.body) {
        return Vec::new();
    }
    let subject = format!("the answer to {subject}");
    let declared = old.request.as_ref().map_or(&[][..], |request| &request.secret_fields);
    let [old, new] = [&old.body, &new.body].map(|body| dacapo_core::secrets::masked_body(body, declared));
    let differences = diff_texts(&subject, &old, &new, at);
    if differences.is_empty() { vec![Difference::plain(&subject, "a secret differs", at)] } else { differences }
}

/// Compares the `past` events with those that are emitted `now`. `formed` is the data of the past ones in the current form.
pub(super) fn diff_events(past: &[Arc<Event>], formed: &[Data], now: &[EmittedEvent], at: Position) -> Vec<Difference> {
    // For each recorded event, the index of the matching emitted one. Events with the same key are matched first.
    let mut partners: Vec<Option<usize>> = vec![None; past.len()];
    for needs_same_key in [true, false] {
        for (index, was) in past.iter().enumerate() {
            let fits = |is: &EmittedEvent| is.event_type == was.event_type && (!needs_same_key || is.key == was.key);
            let first_free = || (0..now.len()).find(|other| fits(&now[*other]) && !partners.contains(&Some(*other)));
            partners[index] = partners[index].or_else(first_free);
        }
    }
    let mut found = Vec::new();
    let mut previous_partner = None;
    for ((was, formed), partner) in past.iter().zip(formed).zip(&partners) {
        let (subject, at) = (was.event_type.as_str(), was.position);
        let Some(is) = partner.map(|partner| &now[partner]) else {
            found.push(Difference::plain(subject, "no longer emitted", at));
            continue;
        };
        if *partner < previous_partner {
            found.push(Difference::plain(subject, "emitted in another order", at));
        }
        previous_partner = *partner;
        if is.key != was.key {
            found.push(Difference::new(subject, "its key differs", &format!("its key {} → {}", was.key, is.key), at));
        }
        if is.data != was.data {
            found.extend(diff_texts(subject, formed.as_str(), is.data.as_str(), at));
        }
    }
    let new = now.iter().enumerate().filter(|(index, _)| !partners.contains(&Some(*index)));
    found.extend(new.map(|(_, is)| Difference::plain(is.event_type.as_str(), "newly emitted", at)));
    found
}

fn diff_texts(subject: &str, old: &str, new: &str, at: Position) -> Vec<Difference> {
    if dacapo_core::json::same(old, new) {
        return Vec::new();
    }
    let value = |text: &str| serde_json::from_str(text).unwrap_or_else(|_| Value::from(text));
    let changes = changes(&value(old), &value(new));
    if changes.is_empty() {
        // The numbers differ only in digits beyond the precision of a float.
        return vec![Difference::new(subject, "differs", &format!("{old} → {new}"), at)];
    }
    changes.iter().map(|it| Difference::new(subject, &format!("{} differs", it.field), &it.to_string(), at)).collect()
}

//! How a decision of today differs from the recorded one.

use std::sync::Arc;

use dacapo_core::{Data, Event, Position, readable::readable, recorded::Answered};
use serde_json::Value;

use super::changes;
use crate::{instance::context::EmittedEvent, service::Response};

/// One way in which a decision differs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Difference {
    /// Whatever the values are: `ConfirmedDebit: fee differs`.
    pub(super) kind: String,
    /// `ConfirmedDebit: fee 0 → 3`.
    pub(super) exact: String,
    pub(super) position: Position,
}

impl Difference {
    fn new(subject: &str, kind: &str, exact: &str, position: Position) -> Self {
        // Each is a line of a terminal, and of the file of wanted differences.
        let line = |what: &str| readable(&format!("{subject}: {}", what.trim())).replace('\n', " ");
        Self { kind: line(kind), exact: line(exact), position }
    }

    pub(super) fn plain(subject: &str, what: &str, position: Position) -> Self {
        Self::new(subject, what, what, position)
    }

    pub(super) fn failure(subject: &str, why: &str, position: Position) -> Self {
        Self::new(subject, "fails", &format!("fails: {why}"), position)
    }
}

/// With another status, the bodies have nothing in common.
pub(super) fn of_answers(subject: &str, was: &Answered, is: &Response, at: Position) -> Vec<Difference> {
    if was.status != is.status {
        return vec![Difference::plain(subject, &format!("status {} → {}", was.status, is.status), at)];
    }
    of_texts(&format!("the answer to {subject}"), &was.body, &is.body, at)
}

/// `formed` is the data of the recorded events in today's form.
pub(super) fn of_events(were: &[Arc<Event>], formed: &[Data], are: &[EmittedEvent], at: Position) -> Vec<Difference> {
    let mut partners: Vec<Option<usize>> = vec![None; were.len()];
    for by_key in [true, false] {
        for (place, was) in were.iter().enumerate() {
            let fits = |is: &EmittedEvent| is.event_type == was.event_type && (is.key == was.key || !by_key);
            let free = || (0..are.len()).find(|other| fits(&are[*other]) && !partners.contains(&Some(*other)));
            partners[place] = partners[place].or_else(free);
        }
    }
    let (mut found, mut previous) = (Vec::new(), None);
    for ((was, formed), partner) in were.iter().zip(formed).zip(&partners) {
        let (subject, at) = (was.event_type.as_str(), was.position);
        let Some(is) = partner.map(|partner| &are[partner]) else {
            found.push(Difference::plain(subject, "no longer emitted", at));
            continue;
        };
        if std::mem::replace(&mut previous, *partner) > *partner {
            found.push(Difference::plain(subject, "emitted in another order", at));
        }
        if is.key != was.key {
            found.push(Difference::new(subject, "its key differs", &format!("its key {} → {}", was.key, is.key), at));
        }
        if is.data != was.data {
            found.extend(of_texts(subject, formed.as_str(), is.data.as_str(), at));
        }
    }
    let new = are.iter().enumerate().filter(|(place, _)| !partners.contains(&Some(*place)));
    found.extend(new.map(|(_, is)| Difference::plain(is.event_type.as_str(), "newly emitted", at)));
    found
}

fn of_texts(subject: &str, was: &str, is: &str, at: Position) -> Vec<Difference> {
    if dacapo_core::json::same(was, is) {
        return Vec::new();
    }
    let value = |text: &str| serde_json::from_str(text).unwrap_or_else(|_| Value::from(text));
    let changes = changes(&value(was), &value(is));
    if changes.is_empty() {
        // In digits beyond those of a float.
        return vec![Difference::new(subject, "differs", &format!("{was} → {is}"), at)];
    }
    changes.iter().map(|it| Difference::new(subject, &format!("{} differs", it.field), &it.to_string(), at)).collect()
}

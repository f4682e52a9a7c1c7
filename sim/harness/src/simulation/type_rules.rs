//! Two older forms of invariants, which only name types of events. Tests in Rust and workloads in Lua share them.
//!
//! Only an event of a named type counts as a check, so a campaign without any says that it had nothing to check. An event that was
//! in the store before the run is never blamed.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{
    Event, EventId, EventType, Key, Position,
    trace::{Record, What},
};
use dacapo_properties::{Property, Verdict, Violation};
use dacapo_service::invariants::Reading;

use super::{Always, Eventually};
use crate::intern;

/// By the end of a run, each event of the type `first` is followed by one of the `followers`.
///
/// A follower counts for all earlier such events of its key. On a key that has none, it counts for the nearest one among its causes.
///
/// This is an older form. Declare a [`Workflow`](dacapo_service::invariants::Workflow) instead, which also judges production.
///
/// # Panics
///
/// If a type is no valid name, or if `followers` is empty or has `first`.
pub fn followed_by(name: &'static str, first: &str, followers: &[&str]) -> Eventually {
    assert!(!followers.contains(&first), "{name}: no {first} can follow the last one; name other types");
    let sentence = format!("each {first} is followed by {}", followers.join(" or "));
    let (rule, first) = (Rule::new(name, &sentence, followers), EventType::of(first.to_owned()));
    Eventually::from(move || FollowedBy {
        rule: rule.clone(),
        first: first.clone(),
        keys: BTreeSet::new(),
        open: BTreeMap::new(),
        origins: BTreeMap::new(),
    })
}

/// A key has at most one event of these types: none comes twice, and each excludes the others.
///
/// This is an older form. Make the types the endings of a [`Workflow`](dacapo_service::invariants::Workflow) instead.
///
/// # Panics
///
/// If a type is no valid name, or if there is none.
pub fn at_most_one(name: &'static str, types: &[&str]) -> Always {
    let rule = Rule::new(name, &format!("a key has at most one {}", types.join(" or ")), types);
    Always::from(move || AtMostOne { rule: rule.clone(), firsts: BTreeMap::new() })
}

#[derive(Clone)]
struct Rule {
    name: &'static str,
    sentence: &'static str,
    types: Vec<EventType>,
    seen: Position,
    checks: u64,
}

impl Rule {
    fn new(name: &'static str, sentence: &str, types: &[&str]) -> Self {
        assert!(!types.is_empty(), "{name} has an empty list of types; name one at least");
        let types = types.iter().map(|name| EventType::of((*name).to_owned())).collect();
        Self { name, sentence: intern(sentence), types, seen: Position::ZERO, checks: 0 }
    }

    /// The events of a commit that were not seen yet. A commit that was only later proved durable is recorded a second time.
    fn new_events<'a>(&mut self, record: &'a Record) -> &'a [Arc<Event>] {
        let (What::CommitDurable { commit } | What::Found { commit }) = &record.what else { return &[] };
        let new = &commit.events[commit.events.partition_point(|event| event.position <= self.seen)..];
        self.seen = new.last().map_or(self.seen, |event| event.position);
        new
    }

    fn reading(&self, first: Option<&EventType>) -> Reading {
        let mut reading = Reading::default();
        reading.types.insert(self.name.to_owned(), self.types.iter().chain(first).map(EventType::to_string).collect());
        reading
    }

    fn broken(&self, step: u64, message: String, earlier_step: u64) -> Verdict {
        let steps = if earlier_step == step { Vec::new() } else { vec![earlier_step] };
        Err(Box::new(Violation { property: self.name, sentence: self.sentence, step, message, steps }))
    }
}

fn predates_run(record: &Record) -> bool {
    matches!(record.what, What::Found { .. })
}

struct FollowedBy {
    rule: Rule,
    first: EventType,
    /// The keys that have an event of the first type.
    keys: BTreeSet<Key>,
    /// The key and the step of each such event that still needs its follower.
    open: BTreeMap<Position, (Key, u64)>,
    /// For each event, the nearest one of the first type among itself and its causes.
    origins: BTreeMap<EventId, Position>,
}

impl Property for FollowedBy {
    fn name(&self) -> &'static str {
        self.rule.name
    }

    fn sentence(&self) -> &'static str {
        self.rule.sentence
    }

    fn source(&self) -> &'static str {
        "docs/guides/older-forms.md"
    }

    fn observe(&mut self, record: &Record) -> Verdict {
        for event in self.rule.new_events(record) {
            let mut origin = event.causation.as_ref().and_then(|cause| self.origins.get(cause)).copied();
            if event.event_type == self.first {
                origin = Some(event.position);
                self.keys.insert(event.key.clone());
                if !predates_run(record) {
                    self.open.insert(event.position, (event.key.clone(), record.step));
                    self.rule.checks += 1;
                }
            } else if self.rule.types.contains(&event.event_type) {
                if self.keys.contains(&event.key) {
                    self.open.retain(|_, (key, _)| *key != event.key);
                } else if let Some(origin) = origin {
                    self.open.remove(&origin);
                }
            }
            if let Some(origin) = origin {
                self.origins.insert(event.id.clone(), origin);
            }
        }
        Ok(())
    }

    fn reading(&self) -> Option<Reading> {
        Some(self.rule.reading(Some(&self.first)))
    }

    fn finish(&mut self) -> Verdict {
        let Some((key, step)) = self.open.values().next() else { return Ok(()) };
        let followers: Vec<&str> = self.rule.types.iter().map(EventType::as_str).collect();
        self.rule.broken(0, format!("{key} has {}, and no {} follows", self.first, followers.join(" or ")), *step)
    }

    fn checks(&self) -> u64 {
        self.rule.checks
    }
}

struct AtMostOne {
    rule: Rule,
    /// The type and the step of each key's first such event.
    firsts: BTreeMap<Key, (EventType, u64)>,
}

impl Property for AtMostOne {
    fn name(&self) -> &'static str {
        self.rule.name
    }

    fn sentence(&self) -> &'static str {
        self.rule.sentence
    }

    fn source(&self) -> &'static str {
        "docs/guides/older-forms.md"
    }

    fn observe(&mut self, record: &Record) -> Verdict {
        for event in self.rule.new_events(record) {
            let Event { event_type, key, version, .. } = &**event;
            if !self.rule.types.contains(event_type) {
                continue;
            }
            let earlier = self.firsts.insert(key.clone(), (event_type.clone(), record.step));
            if predates_run(record) {
                continue;
            }
            self.rule.checks += 1;
            if let Some((first, step)) = earlier {
                return self.rule.broken(record.step, format!("{event_type} on {key}@{version} follows {first}"), step);
            }
        }
        Ok(())
    }

    fn reading(&self) -> Option<Reading> {
        Some(self.rule.reading(None))
    }

    fn checks(&self) -> u64 {
        self.rule.checks
    }
}

//! Promise 33: an instance that has learnt of a forgetting keeps no state with a value of its persons.
//!
//! That holds for all earlier forgettings too, since an instance that was away is sent only the latest.

use std::collections::BTreeMap;

use dacapo_core::{
    InstanceName, Key, Position, Timestamp,
    digest::StableHasher,
    personal::{self, Change},
    trace::{Record, What},
};

use crate::{
    kinds::Kinds,
    known::Known,
    log::Log,
    observer::Observer,
    property::{Moment, Promise, Verdict},
};

/// What is promised.
pub const PROMISE: Promise = Promise {
    name: "forgetting_is_obeyed",
    sentence: "an instance that has heard of a forgetting keeps no state with a value of its persons",
    source: "ARCHITECTURE.md, promise 33",
};

/// Judges [`PROMISE`].
#[derive(Debug, Clone, Default)]
pub(crate) struct ForgettingIsObeyed {
    incarnations: BTreeMap<(InstanceName, u64), InstanceState>,
    checks: u64,
}

#[derive(Debug, Clone, Default)]
struct InstanceState {
    /// The latest forgetting that it has obeyed.
    obeyed: Position,
    /// For each state, the persons whose values went into it, and when.
    states: BTreeMap<Key, BTreeMap<Key, Moment>>,
}

impl Observer for ForgettingIsObeyed {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn looks_at(&self) -> Kinds {
        Kinds::APPLIED.and(Kinds::FORGOTTEN)
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        match &record.what {
            What::Applied { instance, incarnation, key, position, .. } => {
                let values = known.log().at(*position).into_iter().flat_map(|entry| personal::values(&entry.event));
                for person in values.flat_map(|value| value.about) {
                    self.state(instance, *incarnation)
                        .states
                        .entry(key.clone())
                        .or_default()
                        .insert(person.clone(), record.into());
                }
            }
            // This is no forgetting of persons: the instance has dropped the state of one key, or without a key all states.
            What::Forgotten { instance, incarnation, key, .. } => {
                self.state(instance, *incarnation).states.retain(|own, _| key.as_ref().is_some_and(|key| key != own));
            }
            What::ForgettingObeyed { instance, incarnation, position, .. } => {
                self.checks += 1;
                return self.state(instance, *incarnation).obey(known.log(), record, *position);
            }
            _ => {}
        }
        Ok(())
    }

    fn memory(&self, _known: &Known, _now: Timestamp, _to: &mut StableHasher) {} // No search forgets a person.

    fn checks(&self) -> u64 {
        self.checks
    }
}

impl ForgettingIsObeyed {
    fn state(&mut self, instance: &InstanceName, incarnation: u64) -> &mut InstanceState {
        self.incarnations.entry((instance.clone(), incarnation)).or_default()
    }
}

impl InstanceState {
    fn obey(&mut self, log: &Log, record: &Record, latest: Position) -> Verdict {
        let previous = std::mem::replace(&mut self.obeyed, latest);
        let unchecked = previous.next()..=latest;
        let changes = log.positions_of(&personal::key()).iter().filter(|position| unchecked.contains(position));
        for entry in changes.filter_map(|position| log.at(*position)) {
            let Some(Change::Forgotten(persons)) = Change::of(&entry.event) else { continue };
            for (key, folded) in &self.states {
                if let Some((person, applied)) = persons.iter().find_map(|person| folded.get_key_value(person)) {
                    let message = format!(
                        "{} keeps the state of {key} with a value of {person} ({applied}), who is forgotten ({})",
                        record.node, entry.durable
                    );
                    return PROMISE.broken(record, message, &[*applied, entry.durable]);
                }
            }
        }
        Ok(())
    }
}

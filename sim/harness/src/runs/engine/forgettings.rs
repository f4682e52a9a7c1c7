//! The fault `person-forgotten`, for all engines.
//!
//! * While it lasts, the administrator has the bus forget a few of the persons whose data is in the log, each time it acts.
//! * The administrator declares the fields that [the scenario lists](dacapo_properties::Scenario::personal_fields).
//! * It is left out of runs in which the store is copied, damaged or replicated. Their properties compare whole events.

use std::{collections::BTreeSet, sync::Arc};

use dacapo_core::{
    Event, Key, Position,
    bus::Admin,
    personal::{self, AffectedKeys, Book, Change, Rule},
};
use serde_json::{Value, json};

use super::faults::FaultTable;
use crate::Harm;

/// How many persons are forgotten at a time. Each gets its own request, so that an instance which is down misses several.
const PERSONS_PER_ROUND: u64 = 2;

/// Tracks the persons whose data is in the log.
#[derive(Debug, Clone, Default)]
pub struct Persons {
    to_declare: Vec<Rule>,
    /// The declarations of personal fields and the forgotten persons, according to the log.
    book: Book,
    remembered: BTreeSet<Key>,
    /// The events that hold personal values.
    with_values: Vec<Arc<Event>>,
}

impl Persons {
    pub(crate) fn new(to_declare: Vec<Rule>) -> Self {
        Self { to_declare, ..Self::default() }
    }

    /// Takes the next event of the log.
    pub fn observe(&mut self, event: &Arc<Event>) {
        self.book.apply(event);
        self.remembered.extend(self.book.persons_of(event));
        self.with_values.extend(personal::values(event).next().map(|_| Arc::clone(event)));
    }

    pub(crate) fn keys_about(&self, persons: &[Key], end: Position) -> AffectedKeys {
        let mut affected = AffectedKeys::new(BTreeSet::new(), end);
        for event in &self.with_values {
            affected.add(event, persons);
        }
        affected
    }

    /// The requests that the administrator sends to the bus at this moment.
    pub fn requests(&self, faults: &FaultTable) -> Vec<Admin> {
        let undeclared = self.to_declare.iter().filter(|rule| !self.book.covers(rule));
        let mut requests: Vec<_> =
            undeclared.map(|rule| Admin::Audit(Change::Declared(rule.clone()).event(None))).collect();
        let Some((fault, _)) = faults.active().find(|(fault, _)| matches!(fault.what, Harm::PersonForgotten {})) else {
            return requests;
        };
        let forgotten: BTreeSet<&Key> = self.book.forgotten().collect();
        let mut others: Vec<&Key> = self.remembered.iter().filter(|person| !forgotten.contains(person)).collect();
        for _ in 0..PERSONS_PER_ROUND.min(others.len() as u64) {
            let person = others.swap_remove((faults.number_of(fault) % others.len() as u64) as usize);
            requests.push(Admin::Forget { persons: vec![person.clone()], affected: None });
        }
        requests
    }
}

/// The HTTP path and body with which such a request is posted.
pub fn posted(admin: &Admin) -> Option<(&'static str, String)> {
    match admin {
        Admin::Forget { persons, .. } => {
            Some(("/v1/forgotten", json!({ "persons": persons, "search": false }).to_string()))
        }
        Admin::Audit(declaration) => {
            Some(("/v1/personal", declaration.data.to::<Value>().ok()?["declared"].to_string()))
        }
        _ => None,
    }
}

//! Matches the events that a rule demands of a request with those that the request has emitted.
//!
//! * A demand by a variant is compared with the event in its current form, so aliases, defaults and old forms count.
//! * Each demand needs an event of its own. An earlier demand gives its event up if another event fits it too.

use std::{borrow::Cow, collections::BTreeMap};

use dacapo_core::{Event, EventType};
use serde_json::Value;

use super::{RuleResult, RuleType, difference::Difference};
use crate::{
    invariants::{Objection, Observed},
    typed::{Events, Id, Seal, events::try_encode},
};

/// A function that returns the type and data that the current code would write for an event, if it belongs to an enum.
pub(super) type TodaysForm = fn(&Event) -> Option<(EventType, Value)>;

/// One call of `emits`.
pub(crate) struct Demand<'a> {
    pub(super) event_type: EventType,
    pub(super) key: Option<&'a str>,
    fields: Value,
    /// Whether the data must have no further fields.
    is_exact: bool,
    todays_form: Option<TodaysForm>,
}

/// An assignment of events to demands (a bipartite matching). Both are identified by their indices.
#[derive(Debug, Default)]
pub(super) struct Matching {
    /// The events that fit each demand.
    fitting: Vec<Vec<usize>>,
    /// The demand that each assigned event belongs to.
    owners: BTreeMap<usize, usize>,
}

impl<'a> Demand<'a> {
    pub(crate) fn of_type(event_type: &impl RuleType, key: Option<&'a str>, fields: Value) -> RuleResult<Self> {
        let todays_form = event_type.todays_form(Seal);
        Ok(Self { event_type: event_type.event_type(Seal)?, key, fields, is_exact: false, todays_form })
    }

    pub(super) fn of_event<V: Events>(id: &'a Id<V>, event: &V) -> RuleResult<Self> {
        let (event_type, data) = try_encode(event).map_err(Objection::mistake)?;
        let (key, fields) = (Some(id.key().as_str()), serde_json::from_str(data.as_str())?);
        Ok(Self { event_type, key, fields, is_exact: true, todays_form: Some(todays_form::<V>) })
    }

    /// Returns the event's data, or `None` if the event has another type or key.
    pub(super) fn data_of<'e>(&self, event: &'e Observed<'_>) -> Option<Cow<'e, Value>> {
        if self.key.is_some_and(|key| event.key.as_str() != key) {
            return None;
        }
        match self.todays_form.and_then(|read| read(event.event)) {
            Some((event_type, data)) => (event_type == self.event_type).then_some(Cow::Owned(data)),
            None => (event.event_type == self.event_type).then(|| Cow::Borrowed(event.parsed())),
        }
    }

    pub(super) fn difference_of<'v>(&'v self, data: &'v Value) -> Option<Difference<'v>> {
        let surplus = || Difference::between(&self.fields, data).map(Difference::reversed);
        Difference::between(data, &self.fields).or_else(|| if self.is_exact { surplus() } else { None })
    }
}

impl Matching {
    /// Adds a demand, given the events that fit it. Returns the event that is assigned to it.
    pub(super) fn add(&mut self, fitting: Vec<usize>) -> Option<usize> {
        self.fitting.push(fitting);
        self.assign(self.fitting.len() - 1, &mut Vec::new())
    }

    pub(super) fn is_assigned(&self, event: usize) -> bool {
        self.owners.contains_key(&event)
    }

    /// Finds an event for a demand, a free one if possible. Otherwise takes one from a demand that can move to another event.
    fn assign(&mut self, demand: usize, tried: &mut Vec<usize>) -> Option<usize> {
        let mut events = self.fitting[demand].clone();
        events.sort_by_key(|event| self.is_assigned(*event));
        for event in events {
            if tried.contains(&event) {
                continue;
            }
            tried.push(event);
            let owner = self.owners.get(&event).copied();
            if owner.is_none_or(|owner| self.assign(owner, tried).is_some()) {
                self.owners.insert(event, demand);
                return Some(event);
            }
        }
        None
    }
}

pub(super) fn todays_form<V: Events>(stored: &Event) -> Option<(EventType, Value)> {
    let (_, event) = V::read(stored).ok()??;
    let (event_type, data) = try_encode(&event).ok()?;
    Some((event_type, data.to().ok()?))
}

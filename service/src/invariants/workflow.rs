//! Declares and checks how a workflow begins and ends. Its *steps* are the event types that it names.
//!
//! * No step precedes the beginning. `next` lists all that may follow a step. Without it any step may, but none after an ending.
//! * The last step decides: an id is satisfied after an ending, and after a step at which it may wait.
//! * An id is one *case*. If the workflow repeats, each beginning opens a case, and each ending closes the oldest.
//! * A wrong step of an open case is a violation, but is still applied. That way one mistake is reported only once.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use dacapo_core::{Event, EventType, WallTime};
use serde::{Deserialize, Serialize};

use super::{
    Declarations, Entry, Objection, Observed,
    declaration::{Common, Logic},
    names::{NamedType, Names},
};
use crate::typed::TypeName;

/// The most open cases of one id. A check indexes all of them again in each batch.
const OPEN_CASES_MAX: usize = 10_000;

/// Says how a workflow begins and ends. An id that has begun and does not end is *stuck*.
///
/// ```
/// # use dacapo_service::invariants::Workflow;
/// let order = Workflow::new("order", ["Placed"], ["Shipped", "Cancelled"])
///     .waits_after(["Offered"])
///     .next("Offered", ["Paid", "Cancelled"]);
/// ```
///
/// # Panics
/// Each method panics for a type that is no valid name.
#[derive(Clone)]
#[must_use = "nothing is judged before it is declared"]
pub struct Workflow {
    pub(super) heading: Common,
    begins: Vec<NamedType>,
    ends: Vec<NamedType>,
    waits_after: Vec<NamedType>,
    next: Vec<(NamedType, Vec<NamedType>)>,
    repeats: bool,
}

impl Workflow {
    /// Each id begins with one of the first types, and ends with one of the others. Neither list may be empty.
    #[track_caller]
    pub fn new(
        name: &str,
        begins: impl IntoIterator<Item: Into<TypeName>>,
        ends: impl IntoIterator<Item: Into<TypeName>>,
    ) -> Self {
        let (begins, ends) = (named_types(begins), named_types(ends));
        assert!(!begins.is_empty() && !ends.is_empty(), "{name} needs a beginning and an ending");
        Self { heading: Common::new(name), begins, ends, waits_after: Vec::new(), next: Vec::new(), repeats: false }
    }

    /// Says which ids an event belongs to: none, one or several, as an `Option` or a list. By default the id is the key.
    pub fn by<I: IntoIterator<Item: ToString>>(
        mut self,
        by: impl Fn(&Observed<'_>) -> Result<I, Objection> + Send + Sync + 'static,
    ) -> Self {
        self.heading.set_by(by);
        self
    }

    /// Says that its closures use none of these personal fields, as [`Invariant::ignoring`](super::Invariant::ignoring) does.
    pub fn ignoring<'a>(mut self, fields: impl IntoIterator<Item = &'a str>) -> Self {
        self.heading.ignored.extend(fields.into_iter().map(str::to_owned));
        self
    }

    /// After these steps it may wait for ever, as for a customer. Name the step that ends the wait, too.
    pub fn waits_after(mut self, steps: impl IntoIterator<Item: Into<TypeName>>) -> Self {
        self.waits_after.extend(named_types(steps));
        self
    }

    /// Lists all steps that may follow this one.
    pub fn next(mut self, step: impl Into<TypeName>, followers: impl IntoIterator<Item: Into<TypeName>>) -> Self {
        self.next.push((NamedType::new(step), named_types(followers)));
        self
    }

    /// An id may begin again, and must end as often as it has begun.
    pub fn repeats(mut self) -> Self {
        self.repeats = true;
        self
    }

    /// On a real log, an id is stuck after so long. A simulation judges at its end instead.
    pub fn within(mut self, limit: Duration) -> Self {
        self.heading.within = Some(limit);
        self
    }
}

impl From<Workflow> for Declarations {
    fn from(Workflow { heading, begins, ends, waits_after, next, repeats }: Workflow) -> Self {
        let in_next = next.iter().flat_map(|(step, followers)| followers.iter().chain([step]));
        let names = heading.names(begins.iter().chain(&ends).chain(&waits_after).chain(in_next).cloned().collect());
        let steps_of = |list: &[NamedType]| list.iter().map(|named| names.step_name(named)).collect::<BTreeSet<_>>();
        let (begins, ends, waits_after) = (steps_of(&begins), steps_of(&ends), steps_of(&waits_after));
        let mut steps = Steps { begins, ends, waits_after, next: BTreeMap::new(), repeats, names: Arc::clone(&names) };
        for (step, followers) in &next {
            steps.next.entry(names.step_name(step)).or_default().extend(steps_of(followers));
        }
        heading.declare(names, Logic::Steps(steps))
    }
}

fn named_types(names: impl IntoIterator<Item: Into<TypeName>>) -> Vec<NamedType> {
    names.into_iter().map(NamedType::new).collect()
}

/// The steps of a workflow, and their order.
#[doc(hidden)]
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Steps {
    pub begins: BTreeSet<EventType>,
    pub ends: BTreeSet<EventType>,
    pub waits_after: BTreeSet<EventType>,
    pub next: BTreeMap<EventType, BTreeSet<EventType>>,
    pub repeats: bool,
    #[serde(skip)]
    pub(crate) names: Arc<Names>,
}

impl Steps {
    #[cfg(feature = "lua")]
    pub(crate) fn types(&self) -> BTreeSet<EventType> {
        let in_next = self.next.keys().chain(self.next.values().flatten());
        self.begins.iter().chain(&self.ends).chain(&self.waits_after).chain(in_next).cloned().collect()
    }

    /// Returns the step of this workflow that an event counts as.
    pub(super) fn step_of(&self, event: &Event) -> EventType {
        self.names.find(event).map_or_else(|| event.event_type.clone(), |named| self.names.step_name(named))
    }

    /// Applies the next step to the entry of an id. Fails if the step is out of order.
    pub(super) fn apply(&self, entry: &mut Entry, step: &EventType, time: WallTime) -> Result<(), Objection> {
        let begins_case = self.begins.contains(step) && (self.repeats || entry.step.is_none());
        let has_case = begins_case || !entry.cases.is_empty();
        let violation = self.order_violation(entry.step.as_ref(), step, has_case);
        // A wrong step outside a case changes nothing.
        if has_case || violation.is_none() {
            // `next` may let a step follow an ending, which opens the case again.
            if begins_case || !has_case {
                entry.cases.push_back(time);
            }
            if self.ends.contains(step) {
                entry.cases.pop_front();
            }
            entry.step = Some(step.clone());
        }
        if entry.cases.len() > OPEN_CASES_MAX {
            let why = format!("one id has more than {OPEN_CASES_MAX} open cases; let `by` return finer ids");
            return Err(Objection::mistake(why));
        }
        violation.map_or(Ok(()), |why| Err(why.into()))
    }

    /// Returns why `step` may not follow `last`, if it may not. `has_case` says that a case is open, or begins with this step.
    fn order_violation(&self, last: Option<&EventType>, step: &EventType, has_case: bool) -> Option<String> {
        let Some(last) = last else {
            return (!has_case).then(|| format!("{step} comes before its beginning"));
        };
        match self.next.get(last) {
            Some(followers) if followers.contains(step) => None,
            Some(_) => Some(format!("{step} follows {last}")),
            None if has_case => None,
            None if self.begins.contains(step) => {
                Some(format!("{step} follows the ending {last}; if ids are used again, declare `repeats`"))
            }
            None => Some(format!("{step} follows the ending {last}")),
        }
    }

    pub(super) fn at_rest(&self, entry: &Entry) -> Result<(), Objection> {
        let Some(last) = &entry.step else { return Ok(()) };
        if entry.cases.is_empty() || self.waits_after.contains(last) {
            Ok(())
        } else if self.ends.contains(last) {
            Err("stuck, since it has begun more often than it has ended".into())
        } else {
            Err(format!("stuck after {last}").into())
        }
    }
}

//! The *subject* of a violation: the id that it is about, and the events of that id that its invariant saw.
//!
//! A declared workflow or invariant names both. For any other property, the id is the first key in its message,
//! or else [an id](super::named_id) in it. If that message names the type of one of its events, the story leads to that event.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{Event, Key, Position, bookkeeping::is_bookkeeping};

use super::{Past, calls, key::History, named_id};
use crate::{plans::plan::Plan, runs::invariants::Retelling};

pub(super) struct Subject<'a> {
    pub(super) id: String,
    /// In the order of the log.
    pub(super) events: Vec<&'a Event>,
    /// The last event that counts for the violation.
    pub(super) last: &'a Event,
    /// Whether the message names the type of `last`. Later events of the id may follow it.
    pub(super) is_last_named: bool,
    pub(super) ending: Ending,
    /// If a step of a workflow violates: the step before it. Either may be the wrong one.
    pub(super) step_before: Option<&'a Event>,
    /// Whether it is a workflow, whose states only name its steps.
    pub(super) is_workflow: bool,
    /// The state after each event, and the line of code. Only a declaration has them.
    pub(super) states: BTreeMap<Position, String>,
    pub(super) line: Option<String>,
    /// Whether a rule is violated. [Its lines](super::rule) then end the story.
    pub(super) is_of_rule: bool,
}

/// What the last event has to do with the violation.
#[derive(PartialEq, Eq)]
pub(super) enum Ending {
    /// The event is the violation, or requests the call that is.
    Violates,
    /// A further step of a workflow has to follow it. These are the types of all steps.
    Stuck(BTreeSet<String>),
    /// The violation was seen later.
    Precedes,
}

impl<'a> Subject<'a> {
    pub(super) fn of(past: &'a Past<'a>, plan: &Plan) -> Option<Self> {
        Self::of_declaration(past, plan).or_else(|| Self::of_message(past)).or_else(|| Self::of_named_id(past))
    }

    /// A subject with all events of a key.
    pub(super) fn of_key(past: &Past<'a>, key: &Key) -> Option<Self> {
        let mut events: Vec<&Event> = past.writes.log.values().copied().filter(|event| event.key == *key).collect();
        let last = *events.iter().rfind(|event| is_fact(event)).or(events.last())?;
        events.retain(|event| is_fact(event));
        Some(Self::of_events(key.to_string(), events, last))
    }

    /// A subject with events that no declaration explains.
    fn of_events(id: String, events: Vec<&'a Event>, last: &'a Event) -> Self {
        let (ending, states) = (Ending::Precedes, BTreeMap::new());
        Self {
            id,
            events,
            last,
            is_last_named: false,
            ending,
            step_before: None,
            is_workflow: false,
            states,
            line: None,
            is_of_rule: false,
        }
    }

    pub(super) fn keys(&self) -> BTreeSet<&'a str> {
        self.events.iter().chain([&self.last]).map(|event| event.key.as_str()).collect()
    }

    pub(super) fn has(&self, event: &Event) -> bool {
        self.events.iter().any(|own| own.id == event.id)
    }

    fn of_declaration(past: &Past<'a>, plan: &Plan) -> Option<Self> {
        let Retelling { declaration, breach, states } =
            Retelling::of(past.scenario, plan, past.records, past.violation)?;
        let events: Vec<&Event> = breach.events.iter().filter_map(|it| past.writes.log.get(it).copied()).collect();
        // A *silent* request has written no event. A violation with the step 0 was seen only at the end of the run.
        let ending = if breach.rule.as_ref().is_some_and(|rule| rule.is_silent) {
            Ending::Precedes
        } else if past.violation.step > 0 {
            Ending::Violates
        } else if declaration.steps().is_some() {
            Ending::Stuck(declaration.types.iter().map(ToString::to_string).collect())
        } else {
            Ending::Precedes
        };
        let (&last, earlier) = events.split_last()?;
        let is_workflow = declaration.steps().is_some();
        let is_out_of_order = ending == Ending::Violates && is_workflow;
        let step_before = earlier.last().copied().filter(|_| is_out_of_order);
        let (line, is_of_rule) = (Some(breach.line), breach.rule.is_some());
        Some(Self {
            id: breach.id,
            events,
            last,
            is_last_named: false,
            ending,
            step_before,
            is_workflow,
            states,
            line,
            is_of_rule,
        })
    }

    fn of_message(past: &'a Past<'a>) -> Option<Self> {
        if let Some(call) = calls::violating_call(past) {
            return Some(Self { last: call, ending: Ending::Violates, ..Self::of_key(past, &call.key)? });
        }
        let history = History::of(past)?;
        let mut subject = Self::of_key(past, history.key())?;
        if let Some(event) = history.violating() {
            (subject.last, subject.ending) = (event, Ending::Violates);
        } else {
            subject.end_at_named_event(past);
        }
        Some(subject)
    }

    fn end_at_named_event(&mut self, past: &Past<'a>) {
        let is_named = |event: &&&Event| past.names(event.event_type.as_str());
        if let Some(event) = self.events.iter().rfind(is_named).filter(|_| past.is_of_invariant()) {
            (self.last, self.is_last_named) = (event, true);
        }
    }

    fn of_named_id(past: &Past<'a>) -> Option<Self> {
        let (id, events) = named_id::find(past).filter(|_| past.is_of_invariant())?;
        let last = *events.last()?;
        let mut subject = Self::of_events(id, events, last);
        subject.end_at_named_event(past);
        Some(subject)
    }
}

/// Whether an event is the application's own.
pub(super) fn is_fact(event: &Event) -> bool {
    !is_bookkeeping(&event.event_type) && !calls::is_call(event)
}

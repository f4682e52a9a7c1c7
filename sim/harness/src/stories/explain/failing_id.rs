//! What shrinking needs to know about the id that fails: its requests, and the step at which it has come to rest.
//!
//! A workflow that no request continues is stuck with any code. So shrinking must keep the later requests that a stuck id
//! *awaits*. They are the first request of each of these routes:
//!
//! * no route, if most ids of the run have left that step without a further request;
//! * otherwise the routes by which ids have left it;
//! * or all routes, if that is not known.
//!
//! The id also awaits the requests whose awaited event never came, since a fix may bring that event.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    Event, EventType,
    trace::{Record, What},
};
use dacapo_properties::{Scenario, Violation};

use super::{
    Past,
    key::History,
    origins::{Origin, Origins},
    subject::{Ending, Subject},
};
use crate::plans::plan::Plan;

/// A placeholder for the status of a request whose awaited event never came.
const NOT_SENT: u16 = u16::MAX;

pub(crate) struct FailingId {
    id: String,
    /// Its requests, in widening sets: those that caused its events, those of its keys, and those of related keys.
    pub(crate) request_sets: [Vec<u64>; 3],
    /// The type of its last event.
    step: EventType,
    /// The status of each request that was answered after that event, or [`NOT_SENT`].
    later: BTreeMap<u64, u16>,
    awaited: Vec<u64>,
}

impl FailingId {
    /// Returns `None` if the violation is about no id, or may be a race of two decisions, for which requests have to be moved.
    pub(crate) fn of(scenario: &dyn Scenario, plan: &Plan, records: &[Record], violation: &Violation) -> Option<Self> {
        let past = Past::of(scenario, records, violation);
        if !past.is_of_invariant() || plan.has_trial() {
            return None;
        }
        let (subject, origins) = (Subject::of(&past, plan)?, Origins::of(&past, plan));
        let may_be_race = History::of(&past).is_some_and(|it| it.is_violating_race() || it.is_unchecked_decision());
        // Only a declared workflow or invariant has a line. Without one, a race may be to blame.
        if subject.line.is_none() && may_be_race {
            return None;
        }
        let of_keys = origins.of_keys(&subject.keys());
        let mut later = answered_after(&past, subject.last);
        later.extend(never_released(records).into_iter().map(|operation| (operation, NOT_SENT)));
        let mut awaited = Vec::new();
        if let Ending::Stuck(steps) = &subject.ending {
            let (exits, mut seen) = (routes_leading_on(&past, &origins, subject.last, steps), BTreeSet::new());
            let own = origins.of_event(subject.last).map(|origin| origin.operation.id);
            let mut candidates = of_keys.clone();
            candidates.retain(|it| later.contains_key(&it.operation.id) && Some(it.operation.id) != own);
            // A request that succeeded is preferred for its route to one that was refused.
            candidates.sort_by_key(|it| (later[&it.operation.id], it.operation.at_us));
            for Origin { operation, route, .. } in candidates {
                let may_lead_on =
                    later[&operation.id] == NOT_SENT || exits.as_ref().is_none_or(|routes| routes.contains(route));
                if may_lead_on && operation.method_name() != "GET" && seen.insert(route) {
                    awaited.push(operation.id);
                }
            }
        }
        let behind_events = subject.events.iter().filter_map(|event| origins.of_event(event)).collect();
        let request_sets = [behind_events, of_keys, origins.around_keys(&subject.keys())]
            .map(|circle| circle.iter().map(|it| it.operation.id).chain(awaited.iter().copied()).collect());
        Some(Self { step: subject.last.event_type.clone(), id: subject.id, request_sets, later, awaited })
    }

    /// Whether the id of another run rests at the same step, and its awaited requests have ended as they did here.
    pub(crate) fn rests_like(&self, other: &Self) -> bool {
        let is_kept = |request: &u64| other.id == self.id && other.later.get(request) == self.later.get(request);
        other.step == self.step && self.awaited.iter().all(is_kept)
    }
}

fn answered_after(past: &Past<'_>, event: &Event) -> BTreeMap<u64, u16> {
    let mut statuses = BTreeMap::new();
    for record in past.records.iter().rev() {
        match &record.what {
            What::CommitDurable { commit } if commit.events.iter().any(|it| it.id == event.id) => break,
            What::OperationAnswered { operation, status, .. } => _ = statuses.insert(*operation, *status),
            _ => {}
        }
    }
    statuses
}

/// The requests whose event never came, and those that come after them.
fn never_released(records: &[Record]) -> BTreeSet<u64> {
    let mut skipped = BTreeSet::new();
    for record in records {
        if let What::OperationSkipped { operation, because } = record.what
            && (operation == because || skipped.contains(&because))
        {
            skipped.insert(operation);
        }
    }
    skipped
}

/// The routes that other ids have needed to leave the step of the event `stuck`; `None` if the run does not show that.
fn routes_leading_on(
    past: &Past<'_>,
    origins: &Origins<'_>,
    stuck: &Event,
    types: &BTreeSet<String>,
) -> Option<Vec<String>> {
    let log = past.writes.log.values().copied();
    let steps: Vec<&Event> = log.filter(|event| types.contains(event.event_type.as_str())).collect();
    // Counts how ids have left that step: within the same correlation, and so without a further request, or by a route.
    let (mut without_request, mut routes) = (0, Vec::new());
    for (index, step) in steps.iter().enumerate().filter(|(_, step)| step.event_type == stuck.event_type) {
        let mut later = steps[index..].iter().filter(|next| next.event_type != step.event_type);
        if later.clone().any(|next| next.correlation == step.correlation) {
            without_request += 1;
        } else if let Some(next) = later.find(|next| next.key == step.key) {
            routes.push(origins.of_event(next).map(|origin| origin.route.clone()));
        }
    }
    if without_request > routes.len() {
        Some(Vec::new())
    } else if routes.is_empty() {
        None
    } else {
        routes.into_iter().collect()
    }
}

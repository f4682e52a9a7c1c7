//! Names the violated and stuck ids on the pages of their events, keys and correlations.

use std::{collections::BTreeSet, sync::Arc};

use dacapo_check::{Problem, Snapshot};
use dacapo_core::{Event, Key, Position};
use maud::{Markup, html};

use super::{
    PageContext, PageError,
    workflows::{declared::PATIENCE, one::id_link},
};

/// Problems that one page finds, and those that it names.
const FOUND_MAX: usize = 200;
const NAMED_MAX: usize = 5;
/// Events whose ids are asked for. A declaration may run a script for each.
const ASKED_MAX: usize = 100;

/// The problems that some events have a part in.
#[derive(Default)]
pub(crate) struct Violations(Vec<Problem>);

impl Violations {
    /// Finds those of these events, and those of a key that is an id. There are none without declarations.
    pub(crate) fn of(context: &PageContext<'_>, events: &[Arc<Event>], key: Option<&Key>) -> Result<Self, PageError> {
        let Some(monitor) = context.log.monitor() else { return Ok(Self::default()) };
        if monitor.status().has_caught_up {
            monitor.refresh(PATIENCE);
        }
        monitor.look(|snapshot, status| {
            // An event that is not judged yet may end a stuck id, or forget a value that a message has.
            Ok(if status.has_caught_up { Self(find(snapshot, events, key)?) } else { Self::default() })
        })
    }

    /// The events that have broken a rule.
    pub(crate) fn positions(&self) -> impl Iterator<Item = Position> {
        self.0.iter().filter_map(breaking_position)
    }

    /// The worst in a word.
    pub(crate) fn word(&self) -> Option<&'static str> {
        self.0.first().map(|problem| if problem.is_stuck { "stuck" } else { "violated" })
    }

    /// For the row of an event.
    pub(crate) fn chips(&self, event: &Event) -> Markup {
        html! { @for problem in self.0.iter().filter(|it| breaking_position(it) == Some(event.position)).take(NAMED_MAX) {
            " " span.chip.bad { "breaks " (problem.invariant) }
        } }
    }

    pub(crate) fn banner(&self, context: &PageContext<'_>) -> Markup {
        html! { @if !self.0.is_empty() { div.alert #violations {
            @for problem in self.0.iter().take(NAMED_MAX) { p {
                a.mono href=(id_link(context, &problem.id)) { bdi { (problem.id) } }
                @if problem.is_stuck { " is stuck in " } @else { " violates " }
                strong { (problem.invariant) } ": " bdi { (problem.message) }
            } }
            @if self.0.len() > NAMED_MAX { p { "There are more. " a href=(context.link(&["workflows"])) { "Workflows" } " lists all." } }
        } } }
    }
}

/// Where the event stands that has broken a rule. A stuck id has none.
pub(super) fn breaking_position(problem: &Problem) -> Option<Position> {
    problem.positions.last().copied().filter(|_| !problem.is_stuck)
}

/// The violated ones come first.
fn find(snapshot: &Snapshot<'_>, events: &[Arc<Event>], key: Option<&Key>) -> Result<Vec<Problem>, PageError> {
    let positions: BTreeSet<Position> = events.iter().map(|event| event.position).collect();
    let mut problems = Vec::new();
    let mut ids = BTreeSet::new();
    for (place, declaration) in snapshot.rules.list().iter().enumerate() {
        if let Some(key) = key {
            problems.extend(snapshot.problem(place, key.as_str())?);
        }
        let taken = events.iter().filter(|event| declaration.type_of(event).is_some()).take(ASKED_MAX);
        ids.extend(taken.flat_map(|event| declaration.ids_of(event)).take(ASKED_MAX).map(|id| (place, id)));
    }
    problems.extend(snapshot.problems_among(positions.iter().copied(), FOUND_MAX)?);
    for (place, id) in ids {
        let leads_to = |problem: &Problem| problem.positions.iter().any(|position| positions.contains(position));
        problems.extend(snapshot.problem(place, &id)?.filter(leads_to));
    }
    let mut seen = BTreeSet::new();
    problems.retain(|problem| seen.insert((problem.invariant.clone(), problem.id.clone())));
    problems.sort_by_key(|problem| problem.is_stuck);
    Ok(problems)
}

//! Names the violated and stuck ids on the pages of their events, keys and correlations.

use std::{collections::BTreeSet, sync::Arc};

use dacapo_check::{Problem, Snapshot, State};
use dacapo_core::{Event, Key, Position, uri::encoded};
use dacapo_picture::declared::Declared;
use maud::{Html, html};

use super::{
    PageContext, PageError,
    workflows::{declared::REFRESH_TIMEOUT, one::id_link},
};
use crate::{graph::Graph, log::Log};

/// At most this many problems are looked up by the positions of a page's events.
const FOUND_MAX: usize = 200;
/// At most this many problems are named in the banner.
const NAMED_MAX: usize = 5;
/// The limit on events, and on their ids, that are checked per declaration. A declaration may run a script for each.
const CHECKED_MAX: usize = 100;

/// The problems (violated or stuck ids) in which some events are involved.
#[derive(Default)]
pub(crate) struct Violations(pub(super) Vec<Problem>);

impl Violations {
    /// Finds the problems that involve `events`, and those whose id is `key`.
    pub(crate) fn find(context: &PageContext<'_>, events: &[Arc<Event>], key: Option<&Key>) -> Result<Self, PageError> {
        refresh(context.log);
        Self::in_log(context.log, events, key)
    }

    /// Finds them by the verdicts as they are, without waiting for the newest events.
    pub(super) fn in_log(log: &Log, events: &[Arc<Event>], key: Option<&Key>) -> Result<Self, PageError> {
        let mut problems = look(log, |snapshot| find(snapshot, events, key))?;
        add_recorded(log, &mut problems, events, key.map_or("", Key::as_str));
        Ok(Self(problems))
    }

    /// Returns the positions of the events that have broken a rule.
    pub(crate) fn positions(&self) -> impl Iterator<Item = Position> {
        self.0.iter().filter_map(breaking_position)
    }

    /// Describes the worst problem in one word.
    pub(crate) fn worst_label(&self) -> Option<&'static str> {
        self.0.first().map(|problem| if problem.is_stuck { "stuck" } else { "violated" })
    }

    pub(crate) fn banner(&self, context: &PageContext<'_>) -> Html {
        // The run's own violation is left out, because each page of a run already begins with it.
        let others: Vec<_> =
            self.0.iter().filter(|it| !context.log.violation().is_some_and(|own| is_same(own, it))).collect();
        html! { @if !others.is_empty() { div.alert #violations {
            @for problem in others.iter().take(NAMED_MAX) { p { (sentence(context, problem)) } }
            @if others.len() > NAMED_MAX { p { "There are more. " a href=(context.link(&["workflows"])) { "Workflows" } " lists all." } }
        } } }
    }
}

/// Builds the graph of some events, and marks those that are forged or have broken a rule.
pub fn judged_graph(log: &mut Log, declared: Option<&Declared>, events: &[Arc<Event>]) -> Result<Graph, PageError> {
    refresh(log);
    let violations = Violations::in_log(log, events, None)?;
    Ok(Graph::in_log(log, declared, events)?.with_breaking(violations.positions()))
}

/// Returns the positions of all events that have broken a rule.
pub(super) fn all_positions(log: &Log) -> Result<BTreeSet<Position>, PageError> {
    let mut positions = look(log, |snapshot| {
        let mut positions = BTreeSet::new();
        for declaration in 0..snapshot.rules.list().len() {
            positions.extend(snapshot.list_ids(declaration, State::Violated)?.iter().map(|id| id.position));
        }
        Ok(positions)
    })?;
    positions.extend(log.violation().and_then(breaking_position));
    Ok(positions)
}

/// Waits briefly until the newest events are judged.
pub(super) fn refresh(log: &Log) {
    if let Some(monitor) = log.monitor().filter(|monitor| monitor.status().has_caught_up) {
        monitor.refresh(REFRESH_TIMEOUT);
    }
}

/// Only a monitor that has caught up is asked: a later event may end a stuck id, or erase a value that a message quotes.
fn look<T: Default>(log: &Log, query: impl FnOnce(&Snapshot<'_>) -> Result<T, PageError>) -> Result<T, PageError> {
    let Some(monitor) = log.monitor().filter(|monitor| monitor.status().has_caught_up) else { return Ok(T::default()) };
    monitor.look(|snapshot, status| if status.has_caught_up { query(snapshot) } else { Ok(T::default()) })
}

/// Names the violation of the run whose log is shown.
pub(super) fn run_banner(context: &PageContext<'_>) -> Html {
    html! { @if let Some(run) = &context.run { @if let Some(violation) = &run.manifest.violation { div.alert #failure {
        a href={ "/run/" (encoded(&run.id)) } { "This run has failed" } ". "
        @match context.log.violation() {
            Some(problem) => (sentence(context, problem)),
            None => { "It violates " strong { (violation.property) } ": " bdi { (violation.seen().lines().next().unwrap_or_default()) } }
        }
    } } } }
}

/// Inserts the recorded run's violation at the front of `problems`, if it concerns `id` or one of `events`.
pub(super) fn add_recorded(log: &Log, problems: &mut Vec<Problem>, events: &[Arc<Event>], id: &str) {
    let Some(recorded) = log.violation() else { return };
    let is_concerned = recorded.id == id || events.iter().any(|event| recorded.positions.contains(&event.position));
    if is_concerned && !problems.iter().any(|known| is_same(known, recorded)) {
        problems.insert(0, recorded.clone());
    }
}

pub(super) fn is_same(one: &Problem, other: &Problem) -> bool {
    (&one.id, &one.invariant) == (&other.id, &other.invariant)
}

fn sentence(context: &PageContext<'_>, problem: &Problem) -> Html {
    html! {
        a.mono href=(id_link(context, &problem.id)) { bdi { (problem.id) } }
        @if problem.is_stuck { " is stuck in " } @else { " violates " }
        strong { (problem.invariant) } ": " bdi { (problem.message) }
    }
}

/// Returns the position of the event that has broken the rule. A stuck id has no such event.
pub(super) fn breaking_position(problem: &Problem) -> Option<Position> {
    problem.positions.last().copied().filter(|_| !problem.is_stuck)
}

/// Returns the problems that involve `events` or whose id is `key`, with violated ids before stuck ones.
fn find(snapshot: &Snapshot<'_>, events: &[Arc<Event>], key: Option<&Key>) -> Result<Vec<Problem>, PageError> {
    let positions: BTreeSet<Position> = events.iter().map(|event| event.position).collect();
    let mut problems = Vec::new();
    // The ids that the events belong to, each with the index of its declaration.
    let mut ids = BTreeSet::new();
    for (index, declaration) in snapshot.rules.list().iter().enumerate() {
        if let Some(key) = key {
            problems.extend(snapshot.problem(index, key.as_str())?);
        }
        let relevant = events.iter().filter(|event| declaration.type_of(event).is_some()).take(CHECKED_MAX);
        ids.extend(relevant.flat_map(|event| declaration.ids_of(event)).take(CHECKED_MAX).map(|id| (index, id)));
    }
    problems.extend(snapshot.problems_among(positions.iter().copied(), FOUND_MAX)?);
    for (index, id) in ids {
        let is_involved = |problem: &Problem| problem.positions.iter().any(|position| positions.contains(position));
        problems.extend(snapshot.problem(index, &id)?.filter(is_involved));
    }
    let mut seen = BTreeSet::new();
    problems.retain(|problem| seen.insert((problem.invariant.clone(), problem.id.clone())));
    problems.sort_by_key(|problem| problem.is_stuck);
    Ok(problems)
}

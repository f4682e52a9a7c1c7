//! `/workflow?key=ID`: what became of one id, and which invariants it has broken.

use std::{collections::BTreeSet, sync::Arc};

use dacapo_check::{Dossier, Problem, Record, State};
use dacapo_core::{CorrelationId, Event, Position, digest::digest_of, store::Query};
use dacapo_service::invariants::happened;
use maud::{Markup, html};

use super::elements::{self, Judged, chip, id_link, steps, title};
use crate::{
    outcomes::Outcomes,
    page::{
        PageContext, PageError, event, frame, parts, personal, state,
        workflows::{
            elements::lasting,
            one::{data, handlings},
        },
    },
    progress::{Obstacle, Obstacles},
};

/// These limit the reads of one page.
const EVENTS_MAX: usize = 200;
const PROBLEMS_MAX: usize = 12;
const CORRELATIONS_MAX: usize = 5;

/// The address of the id that an event belongs to, by itself or by its nearest cause, or else of the one that is its key.
pub(super) fn of_event(
    context: &mut PageContext<'_>,
    judged: &Judged<'_>,
    id: &str,
) -> Result<Option<String>, PageError> {
    let asked = event::find(context, id)?;
    let related = of_correlation(context, &asked.correlation)?;
    let cause = |effect: &&Arc<Event>| related.iter().find(|it| Some(&it.id) == effect.causation.as_ref());
    let mut ids = Vec::new();
    for event in std::iter::successors(Some(&asked), cause).take(EVENTS_MAX) {
        let workflows = judged.snapshot.rules.list().iter().filter(|it| it.steps().is_some());
        ids.extend(workflows.flat_map(|workflow| workflow.ids_of(event)));
        if !ids.is_empty() {
            break;
        }
    }
    for id in ids.iter().map(String::as_str).chain([asked.key.as_str()]) {
        if judged.snapshot.dossier(id)?.is_some() {
            return Ok(Some(id_link(context, id)));
        }
    }
    Ok(None)
}

/// The page; none if there is no such id.
pub(super) fn show(context: &mut PageContext<'_>, judged: &Judged<'_>) -> Result<Option<Markup>, PageError> {
    let typed = judged.ask.get("key").unwrap_or_default();
    let id = if judged.snapshot.dossier(typed)?.is_some() { typed } else { typed.trim() };
    let Some(dossier) = judged.snapshot.dossier(id)? else { return Ok(None) };
    let mut problems = Vec::new();
    for declaration in dossier.records.keys() {
        problems.extend(judged.snapshot.problem(*declaration, id)?);
    }
    let (mut positions, is_whole) = positions(&dossier, &problems);
    for problem in &problems {
        let later = problem.read_later_events(|query| context.log.ask(query))?;
        positions.extend(later.iter().map(|event| event.position));
    }
    let mut events = Vec::new();
    for position in positions {
        events.extend(context.log.at(position)?);
        // An invariant may know the same events by another id, such as that of a payment.
        let of_others = judged.snapshot.problems_at(position, PROBLEMS_MAX.saturating_sub(problems.len()))?;
        problems.extend(of_others.into_iter().filter(|problem| problem.id != id));
    }
    let (obstacle, outcomes) = (obstacle(context, &events)?, context.log.outcomes(&events, &context.standing)?);
    let body = html! {
        (judged.pages(context).crumbs("One id"))
        h1 { bdi { (id) } }
        (judged.alerts())
        div.cards #verdict {
            @for problem in &problems { (problem_card(context, judged, id, problem)) }
            @for (declaration, record) in &dossier.records { (workflow_cards(context, judged, *declaration, record)) }
            @if let Some(obstacle) = &obstacle { div.card.warn {
                h3 { "Open work " (state::chip(obstacle.progress)) }
                p { a href=(context.event(&obstacle.event)) { (state::obstacle(obstacle)) } }
            } }
        }
        h2 { "What happened" }
        @if !is_whole { p.alert { "This id has more events than are shown. The pages of its keys have all." } }
        (table(context, &events, &outcomes, &problems))
        p.faint { "These are the events that the declarations name, and for a stuck id the newest of its key. Each correlation has all that its request caused." }
        h2 { "Judged by" }
        ul { @for (declaration, record) in &dossier.records { li {
            @let (state, _) = judged.snapshot.standing(*declaration, record);
            (judged.name(*declaration)) " " (chip(state))
            @if state == State::Satisfied { span.chip.good { "holds" } }
            @if state == State::Accepted { " " (judged.snapshot.rules.reasons(*declaration).join("; ")) }
            @if record.entry.is_late { " " span.chip.warn { "late" } }
        } } }
    };
    Ok(Some(frame::of_list(context, frame::WORKFLOWS, id, &body)))
}

/// Returns the events to show, and whether those are all. The ones that lead to a problem come before the newest.
fn positions(dossier: &Dossier, problems: &[Problem]) -> (BTreeSet<Position>, bool) {
    let trails = problems.iter().map(|it| &it.positions).chain(dossier.records.values().map(|it| &it.trail));
    let mut shown = BTreeSet::new();
    for position in trails.flat_map(|trail| trail.iter().rev()) {
        if shown.len() == EVENTS_MAX {
            return (shown, false);
        }
        shown.insert(*position);
    }
    (shown, dossier.records.values().all(|record| record.events == record.trail.len() as u64))
}

/// The worst open work on the keys of these events, or among their effects, in their newest correlations.
fn obstacle(context: &mut PageContext<'_>, events: &[Arc<Event>]) -> Result<Option<Obstacle>, PageError> {
    let correlations: BTreeSet<_> = events.iter().rev().take(CORRELATIONS_MAX).map(|it| &it.correlation).collect();
    let mut related: Vec<Arc<Event>> = Vec::new();
    for correlation in correlations {
        for event in of_correlation(context, correlation)? {
            let is_effect = related.iter().any(|cause| Some(&cause.id) == event.causation.as_ref());
            if is_effect || events.iter().any(|own| own.key == event.key) {
                related.push(event);
            }
        }
    }
    related.sort_by_key(|event| event.position);
    Ok(Obstacles::among(context.log, &context.standing, &related)?.worst_of(&related).cloned())
}

fn of_correlation(context: &mut PageContext<'_>, id: &CorrelationId) -> Result<Vec<Arc<Event>>, PageError> {
    Ok(context.log.ask(&Query { correlation: Some(id.clone()), limit: EVENTS_MAX, ..Query::default() })?.events)
}

fn problem_card(context: &PageContext<'_>, judged: &Judged<'_>, id: &str, problem: &Problem) -> Markup {
    html! { div.card.bad {
        h3 {
            (problem.invariant) " " (chip(if problem.is_stuck { State::Stuck } else { State::Violated }))
            @if problem.id != id { " for " (elements::id(context, &problem.id)) }
        }
        p.answer { bdi { (problem.message) } }
        p.faint { "Since " (judged.since(problem.since)) ", by " code { (problem.line) } }
    } }
}

fn workflow_cards(context: &PageContext<'_>, judged: &Judged<'_>, declaration: usize, record: &Record) -> Markup {
    let Some((path, state)) = judged.snapshot.newest_case(declaration, record) else { return html! {} };
    let variant = judged.snapshot.variant_id(declaration, state, digest_of(0, path));
    html! {
        div.card {
            h3 { (judged.name(declaration)) ": " (title(path, state)) }
            (steps(path))
            p { a href=(context.link(&["variant", &variant])) { "All that went this way" } }
        }
        (judged.simulation_card(declaration, path, state))
    }
}

fn table(context: &PageContext<'_>, events: &[Arc<Event>], outcomes: &Outcomes, problems: &[Problem]) -> Markup {
    html! { div.scroll { table.stacked #steps {
        thead { tr {
            th scope="col" { "Step" } th scope="col" { (parts::time_heading()) } th scope="col" .number { "After" }
            @for name in ["Key", "Correlation", "Handled by"] { th scope="col" { (name) } }
        } }
        tbody { @for event in events { tr data-p=(event.position) {
            td.what {
                a.event href=(context.event(event)) { (event.event_type) } (personal::chip(event)) " " (data(context, event))
                @for problem in problems.iter().filter(|it| !it.is_stuck && it.positions.last() == Some(&event.position)) {
                    " " span.chip.bad { "breaks " (problem.invariant) }
                }
            }
            td.mono.nowrap.dated { (parts::time(happened(event))) }
            td.number.mono data-label="after" { (lasting(happened(event).0.saturating_sub(happened(&events[0]).0))) }
            td.nowrap data-label="key" { (parts::key(context, &event.key)) }
            td.nowrap data-label="correlation" { (parts::correlation(context, &event.correlation)) }
            td { (handlings(outcomes.of(event.position))) }
        } } }
    } } }
}

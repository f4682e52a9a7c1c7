//! What the declarations say of one id.

use dacapo_check::{Dossier, Problem, Record, State, history::History};
use dacapo_core::{WallTime, digest::digest_of};
use dacapo_service::invariants::Declaration;
use maud::{Markup, html};

use crate::page::{
    PageContext, PageError,
    violations::is_same,
    workflows::declared::{
        Verdicts,
        elements::{chip, steps},
    },
};

/// It limits the reads of one page.
const PROBLEMS_MAX: usize = 12;

pub(super) struct Judgement<'a> {
    pub(super) judged: &'a Verdicts<'a>,
    pub(super) dossier: Dossier,
    /// Its own.
    pub(super) problems: Vec<Problem>,
}

/// How an id stands with one declaration.
pub(super) struct RuleStatus<'a> {
    pub(super) place: usize,
    pub(super) declaration: &'a Declaration,
    pub(super) record: &'a Record,
    pub(super) state: State,
    pub(super) since: WallTime,
}

impl<'a> Judgement<'a> {
    pub(super) fn of(judged: &'a Verdicts<'a>, id: &str) -> Result<Self, PageError> {
        let dossier = judged.snapshot.dossier(id)?.unwrap_or_default();
        let mut problems = Vec::new();
        for declaration in dossier.records.keys() {
            problems.extend(judged.snapshot.problem(*declaration, id)?);
        }
        let recorded =
            judged.violation.as_ref().filter(|it| it.id == id && !problems.iter().any(|facts| is_same(facts, it)));
        problems.extend(recorded.cloned());
        Ok(Self { judged, dossier, problems })
    }

    /// For a guessed workflow on a key that it shares with others.
    pub(super) fn without_id(judged: &'a Verdicts<'a>) -> Self {
        Self { judged, dossier: Dossier::default(), problems: Vec::new() }
    }

    pub(super) fn statuses(&self) -> impl Iterator<Item = RuleStatus<'_>> {
        let snapshot = self.judged.snapshot;
        self.dossier.records.iter().map(move |(&place, record)| {
            let ((state, since), declaration) = (snapshot.standing(place, record), &snapshot.rules.list()[place]);
            // A run may know more than its log shows.
            let problem = self.problems.iter().find(|problem| problem.invariant == declaration.name);
            let state = problem.map_or(state, |problem| if problem.is_stuck { State::Stuck } else { State::Violated });
            RuleStatus { place, declaration, record, state, since }
        })
    }

    pub(super) fn has_workflow(&self) -> bool {
        self.statuses().any(|status| status.declaration.steps().is_some())
    }

    /// An invariant may know the same events by another id, such as that of a payment or a shelf.
    pub(super) fn with_problems_of_others(&self, history: &History) -> Result<Vec<Problem>, PageError> {
        let newest_first = history.events.iter().rev().map(|event| event.position);
        let mut others = self.judged.snapshot.problems_among(newest_first, PROBLEMS_MAX)?;
        others.retain(|found| !self.problems.iter().any(|own| is_same(own, found)));
        Ok([self.problems.clone(), others].concat())
    }

    /// Lists the declarations that judge the id, each with its path and what campaigns know of that.
    pub(super) fn section(&self, context: &PageContext<'_>) -> Markup {
        let snapshot = self.judged.snapshot;
        html! { @if !self.dossier.records.is_empty() {
            h2 { "Judged by" }
            div.cards #rules { @for RuleStatus { place, declaration, record, state, .. } in self.statuses() {
                @let case = snapshot.newest_case(place, record);
                div.card {
                    h3 {
                        (declaration.name) " " (chip(state))
                        @if state == State::Satisfied { span.chip.good { "holds" } }
                        @if record.entry.is_late { " " span.chip.warn { "late" } }
                    }
                    @if let Some((path, state)) = case {
                        (steps(path))
                        p { a href=(context.link(&["variant", &snapshot.variant_id(place, state, digest_of(0, path))])) { "All that went this way" } }
                    }
                }
                // The verdict has the replay of a failure.
                @if let Some((path, of_case)) = case.filter(|(path, _)| !(state.is_problem() && self.judged.has_failed(place, path))) {
                    (self.judged.simulation_card(place, path, of_case))
                }
            } }
        } }
    }
}

impl RuleStatus<'_> {
    /// The steps that its workflow waits for: those that may come next, or else the endings. None if it waits for nothing.
    pub(super) fn awaited_steps(&self) -> Option<String> {
        let steps = self.declaration.steps()?;
        if !matches!(self.state, State::Stuck | State::Open | State::Waiting) {
            return None;
        }
        let followers = self.record.entry.step.as_ref().and_then(|last| steps.next.get(last));
        let names: Vec<&str> = followers.unwrap_or(&steps.ends).iter().map(dacapo_core::EventType::as_str).collect();
        (!names.is_empty()).then(|| names.join(" or "))
    }

    /// When it is stuck, or has become so.
    pub(super) fn deadline(&self) -> Option<WallTime> {
        let within = self.declaration.within.filter(|_| matches!(self.state, State::Stuck | State::Open))?;
        Some(WallTime(self.since.0.saturating_add(within.as_micros().try_into().ok()?)))
    }
}

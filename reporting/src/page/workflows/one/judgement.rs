//! What the declarations say of one id.

use dacapo_check::{Dossier, Problem, Record, State, history::History};
use dacapo_core::{WallTime, digest::digest_of};
use dacapo_service::invariants::Declaration;
use maud::{Html, html};

use crate::page::{
    PageContext, PageError,
    violations::is_same,
    workflows::declared::{
        Verdicts,
        elements::{chip, steps},
    },
};

/// At most this many problems of other ids are looked up, which limits the reads for one page.
const PROBLEMS_MAX: usize = 12;

pub(super) struct Judgement<'a> {
    pub(super) judged: &'a Verdicts<'a>,
    /// What each declaration has recorded of the id, by the declaration's index.
    pub(super) dossier: Dossier,
    /// The id's own problems.
    pub(super) problems: Vec<Problem>,
}

/// The state of an id under one declaration.
pub(super) struct RuleStatus<'a> {
    pub(super) index: usize,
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
        let is_listed = |problem: &Problem| problems.iter().any(|own| is_same(own, problem));
        let recorded = judged.violation.as_ref().filter(|violation| violation.id == id && !is_listed(violation));
        problems.extend(recorded.cloned());
        Ok(Self { judged, dossier, problems })
    }

    /// Creates an empty judgement, for a guessed workflow whose key is shared with other workflows.
    pub(super) fn without_id(judged: &'a Verdicts<'a>) -> Self {
        Self { judged, dossier: Dossier::default(), problems: Vec::new() }
    }

    pub(super) fn statuses(&self) -> impl Iterator<Item = RuleStatus<'_>> {
        let snapshot = self.judged.snapshot;
        self.dossier.records.iter().map(move |(&index, record)| {
            let (state, since) = snapshot.standing(index, record);
            let declaration = &snapshot.rules.list()[index];
            // A recorded run may have found a violation that its log alone does not show.
            let problem = self.problems.iter().find(|problem| problem.invariant == declaration.name);
            let state = problem.map_or(state, |problem| if problem.is_stuck { State::Stuck } else { State::Violated });
            RuleStatus { index, declaration, record, state, since }
        })
    }

    pub(super) fn has_workflow(&self) -> bool {
        self.statuses().any(|status| status.declaration.steps().is_some())
    }

    /// Returns the id's problems, then those of other ids that involve its events, such as a payment's or a shelf's id.
    pub(super) fn with_problems_of_others(&self, history: &History) -> Result<Vec<Problem>, PageError> {
        let newest_first = history.events.iter().rev().map(|event| event.position);
        let mut others = self.judged.snapshot.problems_among(newest_first, PROBLEMS_MAX)?;
        others.retain(|found| !self.problems.iter().any(|own| is_same(own, found)));
        Ok([self.problems.clone(), others].concat())
    }

    /// Lists the declarations that judge the id, each with its path and what campaigns know of that.
    pub(super) fn section(&self, context: &PageContext<'_>) -> Html {
        let snapshot = self.judged.snapshot;
        html! { @if !self.dossier.records.is_empty() {
            h2 { "Judged by" }
            div.cards #rules { @for RuleStatus { index, declaration, record, state, .. } in self.statuses() {
                @let case = snapshot.newest_case(index, record);
                div.card {
                    h3 {
                        (declaration.name) " " (chip(state))
                        @if state == State::Satisfied { span.chip.good { "holds" } }
                        @if record.entry.is_late { " " span.chip.warn { "late" } }
                    }
                    @if let Some((path, case_state)) = case {
                        (steps(path))
                        p { a href=(context.link(&["variant", &snapshot.variant_id(index, case_state, digest_of(0, path))])) { "All that went this way" } }
                    }
                }
                // If a simulation has failed in the same way, the verdict at the top already offers its replay.
                @if let Some((path, case_state)) = case.filter(|(path, _)| !(state.is_problem() && self.judged.has_failed(index, path))) {
                    (self.judged.simulation_card(index, path, case_state))
                }
            } }
        } }
    }
}

impl RuleStatus<'_> {
    /// Names the steps that the workflow waits for: those that may come next, or else the endings. `None` if it is not waiting.
    pub(super) fn awaited_steps(&self) -> Option<String> {
        let steps = self.declaration.steps()?;
        if !matches!(self.state, State::Stuck | State::Open | State::Waiting) {
            return None;
        }
        let followers = self.record.entry.step.as_ref().and_then(|last| steps.next.get(last));
        let names: Vec<&str> = followers.unwrap_or(&steps.ends).iter().map(dacapo_core::EventType::as_str).collect();
        (!names.is_empty()).then(|| names.join(" or "))
    }

    /// Returns the time at which the id becomes stuck, or became stuck.
    pub(super) fn deadline(&self) -> Option<WallTime> {
        let within = self.declaration.within.filter(|_| matches!(self.state, State::Stuck | State::Open))?;
        Some(WallTime(self.since.0.saturating_add(within.as_micros().try_into().ok()?)))
    }
}

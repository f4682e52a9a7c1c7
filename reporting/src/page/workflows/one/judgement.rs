//! What the declarations say of one id.

use std::collections::BTreeSet;

use dacapo_check::{Dossier, Problem, Record, State};
use dacapo_core::{Position, Version, WallTime, digest::digest_of};
use dacapo_service::invariants::Declaration;
use maud::{Markup, html};

use crate::{
    history::{History, Subject},
    log::Log,
    page::{
        PageContext, PageError,
        violations::breaking_position,
        workflows::declared::{
            Judged,
            elements::{chip, steps},
        },
    },
};

/// These limit the reads of one page.
const EVENTS_MAX: usize = 400;
const PROBLEMS_MAX: usize = 12;

pub(super) struct Judgement<'a> {
    pub(super) judged: &'a Judged<'a>,
    dossier: Dossier,
    /// Its own, and then those of other ids that its events have a part in.
    pub(super) problems: Vec<Problem>,
}

/// How an id stands with one declaration.
pub(super) struct Ruling<'a> {
    pub(super) place: usize,
    pub(super) declaration: &'a Declaration,
    pub(super) record: &'a Record,
    pub(super) state: State,
    pub(super) since: WallTime,
}

impl<'a> Judgement<'a> {
    pub(super) fn of(judged: &'a Judged<'a>, id: &str) -> Result<Self, PageError> {
        let dossier = judged.snapshot.dossier(id)?.unwrap_or_default();
        let mut problems = Vec::new();
        for declaration in dossier.records.keys() {
            problems.extend(judged.snapshot.problem(*declaration, id)?);
        }
        Ok(Self { judged, dossier, problems })
    }

    /// For a guessed workflow on a key that it shares with others.
    pub(super) fn without_id(judged: &'a Judged<'a>) -> Self {
        Self { judged, dossier: Dossier::default(), problems: Vec::new() }
    }

    pub(super) fn rulings(&self) -> impl Iterator<Item = Ruling<'_>> {
        let snapshot = self.judged.snapshot;
        self.dossier.records.iter().map(move |(&place, record)| {
            let (state, since) = snapshot.standing(place, record);
            Ruling { place, declaration: &snapshot.rules.list()[place], record, state, since }
        })
    }

    pub(super) fn has_workflow(&self) -> bool {
        self.rulings().any(|ruling| ruling.declaration.steps().is_some())
    }

    /// Tells a subject its declarations, and the events that those have judged.
    pub(super) fn describe(&self, log: &mut Log, subject: &mut Subject<'a>) -> Result<(), PageError> {
        let all = self.judged.snapshot.rules.list();
        subject.declarations = self.dossier.records.keys().map(|place| &all[*place]).collect();
        subject.important = self.problems.iter().filter_map(|problem| problem.positions.last().copied()).collect();
        subject.lacks_events = self.rulings().any(|ruling| ruling.record.events > ruling.record.trail.len() as u64);

        // Those that lead to a problem come before the newest.
        let of_problems = self.problems.iter().map(|problem| &problem.positions);
        let trails = of_problems.chain(self.dossier.records.values().map(|record| &record.trail));
        let mut positions: BTreeSet<Position> = BTreeSet::new();
        for position in trails.flat_map(|trail| trail.iter().rev()) {
            if positions.len() == EVENTS_MAX {
                subject.lacks_events = true;
                break;
            }
            positions.insert(*position);
        }
        for position in positions {
            subject.events.extend(log.at(position)?);
        }
        let beginning = subject.events.first().filter(|first| first.version == Version(1) && self.has_workflow());
        subject.first_key = beginning.map(|first| first.key.clone());
        Ok(())
    }

    /// An invariant may know the same events by another id, such as that of a payment or a shelf.
    pub(super) fn add_problems_of_others(&mut self, history: &History) -> Result<(), PageError> {
        let newest_first = history.events.iter().rev().map(|event| event.position);
        for found in self.judged.snapshot.problems_among(newest_first, PROBLEMS_MAX)? {
            if !self.problems.iter().any(|known| (&known.id, &known.invariant) == (&found.id, &found.invariant)) {
                self.problems.push(found);
            }
        }
        Ok(())
    }

    /// The problems that the event at a position has caused.
    pub(super) fn broken_at(&self, position: Position) -> impl Iterator<Item = &Problem> {
        self.problems.iter().filter(move |problem| breaking_position(problem) == Some(position))
    }

    /// Lists the declarations that judge the id, each with its path and what campaigns know of that.
    pub(super) fn section(&self, context: &PageContext<'_>) -> Markup {
        let snapshot = self.judged.snapshot;
        html! { @if !self.dossier.records.is_empty() {
            h2 { "Judged by" }
            div.cards #rules { @for Ruling { place, declaration, record, state, .. } in self.rulings() {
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

impl Ruling<'_> {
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

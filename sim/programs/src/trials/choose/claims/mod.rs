//! Builds a test's claims for its [ledger](dacapo_harness::runs::judging::ledger). A *claim* says if a request or rival was tested, or why not.
//!
//! Each recorded request has a number. Its claim begins as a gap, so a request that is dropped without a reason never counts as
//! tested. A change counts as tried by the trials in which it comes first. A read or a refused request does if it is a rival.
//!
//! A *number* is an index in the recording, and an *id* names a request in trials. A claim's `otherwise` is its state if
//! no trial of it has run, and no other claim stands in for it.

use std::collections::BTreeMap;

use dacapo_harness::{
    plans::plan::Trial,
    runs::judging::ledger::{Claim, Claims, Reason, State, Weight},
};

use super::targets::{TARGETS_OF_ROUTE_MAX, Target, VARIANTS_MAX};
use crate::{
    script::{Answer, races_two_reads},
    trials::{
        learn::{TestModel, routes},
        record::{Exchange, OmittedRequests, cases::Disposal},
    },
};

/// The reason why a target has no trial. The report's line `left out` says how that run ended.
pub(super) const BASELINE_FAILS: &str = "a baseline run of it has failed";

/// What is known of a test's requests before they are replayed.
#[derive(Default)]
pub(crate) struct SentRequests {
    /// The route of each recorded request, indexed by its number.
    routes: Vec<String>,
    pub(crate) dropped: BTreeMap<usize, Disposal>,
    pub(crate) omitted: OmittedRequests,
}

/// Who races with whom, by the ids of requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rival {
    Copy(u32),
    /// In the order of the test.
    Pair([u32; 2]),
    /// The same request on another object.
    Derived(u32),
    /// The same request with other credentials.
    OtherUser(u32),
    /// Another read of the same route.
    OtherRead(u32),
    /// A different request of the same route, which the test lacks.
    Missing(u32),
}

/// Collects the claims.
pub(super) struct ClaimsBuilder<'a> {
    model: &'a TestModel,
    sent: &'a SentRequests,
    /// The claim of each recorded request, indexed by its number.
    requests: Vec<Claim>,
    rivals: BTreeMap<Rival, Claim>,
}

impl SentRequests {
    /// Gives the exchanges their numbers.
    pub(crate) fn of(exchanges: &mut [Exchange], omitted: OmittedRequests) -> Self {
        for (number, exchange) in exchanges.iter_mut().enumerate() {
            exchange.context.number = number;
        }
        Self { routes: routes::of(exchanges), dropped: BTreeMap::new(), omitted }
    }
}

impl<'a> ClaimsBuilder<'a> {
    pub(super) fn new(model: &'a TestModel, sent: &'a SentRequests) -> Self {
        let lost = left_out(Weight::Gap, "no reason is known; please report that as a bug of Dacapo");
        let requests = sent.routes.iter().map(|route| Claim::new(route, lost.clone())).collect();
        let mut builder = Self { model, sent, requests, rivals: BTreeMap::new() };
        // A request of a suite may be sent in two test cases. The one in which it changes something counts.
        let (changes, others): (Vec<u32>, Vec<u32>) = model.ids().partition(|id| model.step(*id).changes);
        for id in others.into_iter().chain(changes) {
            let step = model.step(id);
            builder.requests[step.number] = Claim::new(&step.route, model.state_without_trial(id));
        }
        // A request that polls represents its later repetitions.
        for step in &model.steps {
            for &poll in step.polls.iter().filter(|poll| **poll > step.number) {
                builder.represent(step.number, poll);
            }
        }
        for (&number, unkept) in &sent.dropped {
            match unkept {
                Disposal::Like(other) => builder.represent(*other, number),
                Disposal::Is(state) => builder.requests[number].otherwise = state.clone(),
            }
        }
        builder
    }

    /// Records which request of a target is tried. `untested` says why its trials show nothing, if that is so.
    pub(super) fn add_target(&mut self, target: &Target, tried: u32, untested: Option<&str>) {
        let model = self.model;
        // A request with an empty access set may keep its state in memory.
        let only_reads = model.effects(tried).is_empty() && !model.usage(tried).reads.is_empty();
        let weight = if only_reads { Weight::Harmless } else { Weight::Named };
        let reason = untested.map_or_else(Reason::pending, |why| Reason::new(weight, why));
        self.add_rival(Rival::Copy(tried), reason.clone());
        for (id, stand_in) in model.representatives(target, tried) {
            let number = model.step(id).number;
            self.requests[number].otherwise = State::LeftOut(reason.clone());
            if let Some(other) = stand_in {
                self.represent(model.step(other).number, number);
            } else if untested.is_none() {
                let why = format!(
                    "some of its requests; where no statement is seen, only {VARIANTS_MAX} more contents are tried"
                );
                self.requests[number].otherwise = left_out(Weight::Named, why);
            }
        }
    }

    /// Lets the first of these refused requests that write represent all of them. `reason` is reported if it gets no trial.
    pub(super) fn add_refusals(&mut self, alike: &[u32], reason: Reason) {
        let first = self.model.step(alike[0]).number;
        self.requests[first].otherwise = State::LeftOut(reason);
        for &id in alike {
            self.represent(first, self.model.step(id).number);
        }
    }

    pub(super) fn add_failed_target(&mut self, target: &Target) {
        for &id in &target.requests {
            self.requests[self.model.step(id).number].otherwise = left_out(Weight::Gap, BASELINE_FAILS);
        }
    }

    /// Adds a rival, with the reason to report if it gets no trial. The last reason given counts.
    pub(super) fn add_rival(&mut self, rival: Rival, reason: Reason) {
        self.rival(rival).otherwise = State::LeftOut(reason);
    }

    /// Adds a trial, with its seed if it has one yet.
    pub(super) fn add_trial(&mut self, trial: &Trial, seed: Option<u64>) {
        if trial.untested.is_some() {
            return;
        }
        let model = self.model;
        for (index, &id) in trial.tried.iter().enumerate().filter(|(_, id)| model.has_step(**id)) {
            if index == 0 || !model.step(id).changes {
                self.requests[model.step(id).number].seeds.extend(seed);
            }
        }
        if let Some(rival) = model.rival_in(trial) {
            self.add_rival(rival, Reason::pending());
            self.rival(rival).seeds.extend(seed);
        }
    }

    /// Records that a trial which was already added holds a step.
    pub(super) fn add_hold(&mut self, trial: &Trial, seed: u64) {
        if let Some(pair @ Rival::Pair(_)) = self.model.rival_in(trial).filter(|_| trial.untested.is_none()) {
            self.rival(pair).holds.push(seed);
        }
    }

    pub(super) fn finish(mut self) -> Claims {
        self.requests.extend(self.sent.omitted.claims());
        Claims { requests: self.requests, rivals: self.rivals.into_values().collect() }
    }

    /// Lets request `one` represent `other`, unless they are the same or `other` already represents `one`.
    fn represent(&mut self, one: usize, other: usize) {
        let next = |number: &usize| self.requests[*number].stand_in.as_ref().map(|(next, _)| *next);
        if std::iter::successors(Some(one), next).all(|number| number != other) {
            self.requests[other].stand_in = Some((one, format!("request {}, {}", one + 1, self.requests[one].name)));
        }
    }

    fn rival(&mut self, rival: Rival) -> &mut Claim {
        let route = |id| &self.model.step(id).route;
        let name = match rival {
            Rival::Copy(id) => format!("{} against its copy", route(id)),
            Rival::Pair([first, second]) => format!("{} against {}", route(first), route(second)),
            Rival::Derived(id) => format!("{} against itself for another object", route(id)),
            Rival::OtherUser(id) => format!("{} against itself as another user", route(id)),
            Rival::Missing(id) => route(id).clone(),
            Rival::OtherRead(id) => format!("{} against another read of it", route(id)),
        };
        self.rivals.entry(rival).or_insert_with(|| Claim::new(name, State::LeftOut(Reason::pending())))
    }
}

impl TestModel {
    /// Whether the test has this request. Those that trials add have higher ids.
    pub(super) fn has_step(&self, id: u32) -> bool {
        id as usize <= self.steps.len()
    }

    /// The state of a request that belongs to no target.
    fn state_without_trial(&self, id: u32) -> State {
        let step = self.step(id);
        match &step.unrepeatable {
            _ if self.request(id).is_read => State::OnlyReads,
            _ if self.is_for_provider(id) => left_out(Weight::Harmless, "it goes to an external service"),
            Some(why) => left_out(Weight::Gap, why),
            None if step.changes => left_out(
                Weight::Gap,
                format!("only {TARGETS_OF_ROUTE_MAX} kinds of requests are tried for one route; run the test in parts"),
            ),
            None if Answer::is_detour(step.recorded) => left_out(Weight::Harmless, "it is redirected, and sent again"),
            None if !self.effects(id).is_empty() => {
                left_out(Weight::Named, "it writes, but it fails in the test or in a replay")
            }
            None => left_out(Weight::Harmless, "it is refused in the test"),
        }
    }

    pub(super) fn rival_in(&self, trial: &Trial) -> Option<Rival> {
        let [one, other] = trial.tried[..] else { return None };
        let [first, second] = [one.min(other), one.max(other)];
        if !self.has_step(first) {
            return None;
        }
        Some(if first == second {
            Rival::Copy(first)
        } else if self.has_step(second) {
            Rival::Pair([first, second])
        } else if races_two_reads(trial) {
            Rival::OtherRead(first)
        } else if trial.request(second).is_some_and(|it| it.is_as_other_user) {
            Rival::OtherUser(first)
        } else {
            // The added request may repeat one of the test.
            self.original_of(second).map_or(Rival::Derived(first), |original| Rival::Pair([original, first]))
        })
    }
}

fn left_out(weight: Weight, why: impl Into<String>) -> State {
    State::LeftOut(Reason::new(weight, why))
}

#[cfg(test)]
mod tests;

//! The claims of a test for its [ledger](dacapo_harness::tested::ledger): one for each request, and one for each rival.
//!
//! Each recorded request has a number. Its claim begins as a gap, so one that some step loses without a reason is never taken for
//! tested. A change is tried by the trials in which it comes first. A read or a refused request is tried if it is a rival.

use std::collections::BTreeMap;

use dacapo_harness::{
    plan::Trial,
    tested::ledger::{Claim, Claims, Reason, State, Weight},
};

use super::targets::{TARGETS_OF_ROUTE_MAX, Target, VARIANTS_MAX};
use crate::{
    script::{Answer, races_two_reads},
    trials::{
        learn::{TestModel, routes},
        record::{Exchange, OmittedRequests, cases::Disposal},
    },
};

/// Why a target has no trial. The line `left out` says how that run has ended.
pub(super) const BASELINE_FAILS: &str = "a baseline run of it has failed";

/// What is known of a test's requests before they are replayed.
#[derive(Default)]
pub(crate) struct SentRequests {
    /// By the numbers of the recorded requests.
    routes: Vec<String>,
    pub(crate) unkept: BTreeMap<usize, Disposal>,
    pub(crate) omitted: OmittedRequests,
}

/// Who races with whom, by the ids of requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rival {
    Copy(u32),
    /// In the order of the test.
    Pair([u32; 2]),
    /// A request that is made from this one.
    Derived(u32),
    /// This request with other credentials.
    OtherUser(u32),
    /// Another read of the route of this one.
    OtherRead(u32),
    /// A different request of the route of this one, which the test does not have.
    Missing(u32),
}

/// Collects the claims.
pub(super) struct Claimant<'a> {
    model: &'a TestModel,
    sent: &'a SentRequests,
    /// By the numbers of the recorded requests.
    requests: Vec<Claim>,
    rivals: BTreeMap<Rival, Claim>,
}

impl SentRequests {
    /// Gives the exchanges their numbers.
    pub(crate) fn of(exchanges: &mut [Exchange], omitted: OmittedRequests) -> Self {
        for (number, exchange) in exchanges.iter_mut().enumerate() {
            exchange.context.number = number;
        }
        Self { routes: routes::of(exchanges), unkept: BTreeMap::new(), omitted }
    }
}

impl<'a> Claimant<'a> {
    pub(super) fn new(model: &'a TestModel, sent: &'a SentRequests) -> Self {
        let lost = left_out(Weight::Gap, "no reason is known; please report that as a bug of Dacapo");
        let requests = sent.routes.iter().map(|route| Claim::new(route, lost.clone())).collect();
        let mut claimant = Self { model, sent, requests, rivals: BTreeMap::new() };
        // A request of a suite may be sent in two scenes. The one in which it changes something counts.
        let (changes, others): (Vec<u32>, Vec<u32>) = model.ids().partition(|id| model.step(*id).changes);
        for id in others.into_iter().chain(changes) {
            let step = model.step(id);
            claimant.requests[step.number] = Claim::new(&step.route, model.state_without_trial(id));
        }
        for step in &model.steps {
            for &poll in step.polls.iter().filter(|poll| **poll > step.number) {
                claimant.let_stand(step.number, poll);
            }
        }
        for (&number, unkept) in &sent.unkept {
            match unkept {
                Disposal::Like(other) => claimant.let_stand(*other, number),
                Disposal::Is(state) => claimant.requests[number].otherwise = state.clone(),
            }
        }
        claimant
    }

    /// Says which request of a target is tried, and why its trials show nothing, if that is so.
    pub(super) fn add_target(&mut self, target: &Target, tried: u32, untested: Option<&str>) {
        let model = self.model;
        // Without any footprint, its state may be in memory.
        let only_looks = model.effects(tried).is_empty() && !model.usage(tried).reads.is_empty();
        let weight = if only_looks { Weight::Harmless } else { Weight::Named };
        let reason = untested.map_or_else(Reason::pending, |why| Reason::new(weight, why));
        self.add_rival(Rival::Copy(tried), reason.clone());
        for (id, stand_in) in model.stand_ins(target, tried) {
            let number = model.step(id).number;
            self.requests[number].otherwise = State::LeftOut(reason.clone());
            if let Some(other) = stand_in {
                self.let_stand(model.step(other).number, number);
            } else if untested.is_none() {
                let why = format!(
                    "some of its requests; where no statement is seen, only {VARIANTS_MAX} more contents are tried"
                );
                self.requests[number].otherwise = left_out(Weight::Named, why);
            }
        }
    }

    /// Lets the first of some refused requests that write stand for all, and says why it would have no trial.
    pub(super) fn add_refusals(&mut self, alike: &[u32], reason: Reason) {
        let first = self.model.step(alike[0]).number;
        self.requests[first].otherwise = State::LeftOut(reason);
        for &id in alike {
            self.let_stand(first, self.model.step(id).number);
        }
    }

    pub(super) fn add_failed_target(&mut self, target: &Target) {
        for &id in &target.requests {
            self.requests[self.model.step(id).number].otherwise = left_out(Weight::Gap, BASELINE_FAILS);
        }
    }

    /// Adds a rival, with why it would have no trial. The last reason counts.
    pub(super) fn add_rival(&mut self, rival: Rival, reason: Reason) {
        self.rival(rival).otherwise = State::LeftOut(reason);
    }

    /// Adds a trial, with its seed if it has one yet.
    pub(super) fn add_trial(&mut self, trial: &Trial, seed: Option<u64>) {
        if trial.untested.is_some() {
            return;
        }
        let model = self.model;
        for (place, &id) in trial.tried.iter().enumerate().filter(|(_, id)| model.has_step(**id)) {
            if place == 0 || !model.step(id).changes {
                self.requests[model.step(id).number].seeds.extend(seed);
            }
        }
        if let Some(rival) = model.rival_in(trial) {
            self.add_rival(rival, Reason::pending());
            self.rival(rival).seeds.extend(seed);
        }
    }

    /// Says that an added trial holds a step.
    pub(super) fn add_hold(&mut self, trial: &Trial, seed: u64) {
        if let Some(pair @ Rival::Pair(_)) = self.model.rival_in(trial).filter(|_| trial.untested.is_none()) {
            self.rival(pair).holds.push(seed);
        }
    }

    pub(super) fn finish(mut self) -> Claims {
        self.requests.extend(self.sent.omitted.claims());
        Claims { requests: self.requests, rivals: self.rivals.into_values().collect() }
    }

    /// Lets one request stand for another, unless it is the other, or the other stands for it.
    fn let_stand(&mut self, one: usize, other: usize) {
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
    pub(super) fn has_step(&self, id: u32) -> bool {
        id as usize <= self.steps.len()
    }

    /// That of a request which belongs to no target.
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
        Some(match self.original_of(second) {
            _ if !self.has_step(first) => return None,
            _ if first == second => Rival::Copy(first),
            _ if self.has_step(second) => Rival::Pair([first, second]),
            _ if races_two_reads(trial) => Rival::OtherRead(first),
            _ if trial.request(second).is_some_and(|it| it.is_as_other_user) => Rival::OtherUser(first),
            Some(original) => Rival::Pair([original, first]),
            None => Rival::Derived(first),
        })
    }
}

fn left_out(weight: Weight, why: impl Into<String>) -> State {
    State::LeftOut(Reason::new(weight, why))
}

#[cfg(test)]
mod tests;

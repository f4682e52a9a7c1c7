//! The *trunk* of a run is what it does before its tried request: the start of the programs, and one *leg* for each request.
//!
//! A *branch point* lies before each leg and after the last. Runs that are equal up to such a point can share a snapshot there.
//! Even a cold run begins with only the request for its start, gets one leg at each point, and the whole request at the last. So
//! nothing before a point can depend on how the run continues. Variations, and faults that wait for a call, begin at the last point.
//!
//! The trunk of a workload is only its [shared start](SharedStart). Its one branch point is when the programs are ready.

use std::{collections::BTreeSet, path::PathBuf};

use dacapo_core::trace::{InProgram, What};
use dacapo_harness::{
    Plan, Trigger,
    plans::plan::{PlanDetails, SharedStart, Trial, TrialRequest},
};
use serde::{Deserialize, Serialize};

use super::{Move, Part, SHORT, Script, baseline, blank, wait_us};
use crate::{
    observe::protocols::secrets::masked,
    run_request::{RunRequest, Task},
    swarm::can_share_start,
};

/// A request, and all moves up to the next one. The first leg has no request.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Leg {
    pub(crate) request: Option<TrialRequest>,
    pub(crate) moves: Vec<Move>,
}

/// What the player of the script receives at a branch point.
#[derive(Serialize, Deserialize)]
pub(crate) enum Handover {
    Leg(Box<Leg>),
    Whole(Box<RunRequest>),
}

impl Handover {
    /// Returns its file on the customers' disk. Points are numbered from 0.
    pub(crate) fn file(point: usize) -> PathBuf {
        format!("/dacapo-handover-{point}.json").into()
    }
}

/// Returns the request for the start of a run, or `None` if the run has no trunk.
pub(crate) fn start(request: &RunRequest) -> Option<RunRequest> {
    let whole = &request.plan;
    if let Some(shared) = shared_start(request) {
        return Some(start_of_workload(request, shared));
    }
    split(request)?;
    let (trial, mut bare) = (whole.trial()?, Trial::default());
    (bare.revision, bare.seed, bare.keeps_cookies) = (trial.revision, trial.seed, trial.keeps_cookies);
    bare.pipelines_end_at_sync = trial.pipelines_end_at_sync;
    // The start waits for every service that gets a request at any time.
    let services: BTreeSet<_> = trial.requests.iter().map(|request| request.service.clone()).collect();
    bare.requests.extend(services.into_iter().map(|service| TrialRequest::new(0, service, 0, String::new())));
    let mut plan = Plan { seed: whole.seed, bug: whole.bug, ..baseline(whole, &bare) };
    // `Trigger::On` waits for a call. If any fault does not, the start has them all.
    if whole.faults.iter().any(|fault| !matches!(fault.trigger, Trigger::On { .. })) {
        plan.faults.clone_from(&whole.faults);
    }
    let task = Task::Play(Script(vec![Move::BranchPoint]));
    let mut start = RunRequest { plan, task, inspections: Vec::new(), allows_exits: false, ..request.clone() };
    // Trials and baselines differ in this, and neither uses it.
    start.system.settle_us = 0;
    Some(start)
}

/// Returns the start that the run of a workload shares with others, if it does.
pub(crate) fn shared_start(request: &RunRequest) -> Option<&SharedStart> {
    let is_shared = matches!(request.task, Task::Workload) && can_share_start(&request.plan);
    request.plan.details.shared_start.as_ref().filter(|_| is_shared)
}

fn start_of_workload(request: &RunRequest, shared: &SharedStart) -> RunRequest {
    let (whole, mut shared) = (&request.plan.details, shared.clone());
    shared.awaited.extend(request.plan.operations.iter().chain(&request.inspections).map(|it| it.service.clone()));
    let mut plan = Plan { seed: shared.seed, bug: request.plan.bug, ..blank("") };
    plan.settings.customers = 0;
    plan.details = PlanDetails {
        shared_start: Some(shared),
        date_us: whole.date_us,
        ready_within_us: Some(request.plan.ready_within().as_micros() as u64),
        strict_folders: whole.strict_folders,
        precompiled: whole.precompiled.clone(),
        images: whole.images.clone(),
        ..plan.details
    };
    RunRequest { plan, inspections: Vec::new(), branch: None, can_lose_power: true, ..request.clone() }
}

/// Returns the legs of a run's trunk.
pub(crate) fn legs(request: &RunRequest) -> Vec<Leg> {
    let Some((trunk, _)) = split(request) else { return Vec::new() };
    legs_of(trunk, request.plan.trial().unwrap_or(&Trial::default()))
}

/// The pause before a request ends the previous leg. Programs are most idle there, and a trial of that request waits as long.
fn legs_of(trunk: Script, trial: &Trial) -> Vec<Leg> {
    let (mut legs, mut leg) = (Vec::new(), Leg::default());
    for step in trunk.0 {
        if let Move::Send(part, id) = step {
            let mut request = trial.request(id).expect("scripts are made of their trial").clone();
            if part == Part::Before {
                let previous = leg.request.as_ref().filter(|_| matches!(leg.moves[..], [Move::Send(Part::Before, _)]));
                let pause_us = std::mem::take(&mut request.pause_us).max(previous.map_or(0, wait_us));
                leg.moves.push(Move::Rest(pause_us));
            }
            legs.push(std::mem::replace(&mut leg, Leg { request: Some(request), moves: Vec::new() }));
        }
        leg.moves.push(step);
    }
    legs.push(leg);
    legs
}

/// Lets a replay of a short test share the first leg of its trials, and so their start of the programs.
/// That leg is the pause before the first request. A test with fixtures gets its branch point when their loading is added.
pub(crate) fn share_start(Script(moves): &mut Script, whole: &mut Trial) {
    let has_trunk = moves.iter().any(|step| matches!(step, Move::BranchPoint));
    if has_trunk || whole.requests.len() > SHORT || whole.requests.iter().any(|request| request.fixture.is_some()) {
        return;
    }
    let first_move = moves.iter().find(|step| !matches!(step, Move::Trace | Move::ReadStacks));
    if let Some(first) = whole.requests.first_mut()
        && matches!(first_move, Some(Move::Send(Part::Before, id)) if *id == first.id)
    {
        moves.splice(..0, [Move::Rest(std::mem::take(&mut first.pause_us)), Move::BranchPoint]);
    }
}

/// Returns the moves of the trunk, and those after it.
pub(crate) fn split(request: &RunRequest) -> Option<(Script, Script)> {
    let Task::Play(Script(moves)) = &request.task else { return None };
    let (trunk, sequel) = moves.split_at(moves.iter().position(|it| matches!(it, Move::BranchPoint))?);
    // These moves come first in a script, but change nothing before the tried request.
    let (late, trunk): (Vec<_>, _) =
        trunk.iter().cloned().partition(|it| matches!(it, Move::Trace | Move::ReadStacks | Move::Expect(_)));
    Some((Script(trunk), Script([&late, sequel].concat())))
}

/// Adds to a record what the trunk did not know: which trial this is, and the secrets of its later requests.
pub(crate) fn complete(what: &mut What, trial: &Trial) {
    match what {
        What::Program(InProgram::Trial { route, is_race, untested }) => {
            (*route, *is_race, *untested) = (trial.route.clone(), trial.kind().is_race(), trial.untested.clone());
        }
        What::OperationSent { path, body, .. } => {
            mask(path, trial);
            mask(body, trial);
        }
        What::OperationAnswered { body: text, .. } | What::OperationUnknown { error: text, .. } => mask(text, trial),
        _ => {}
    }
}

/// Masks the secrets of a trial in a text that may have been cut in the middle of one.
pub(crate) fn mask(text: &mut String, trial: &Trial) {
    if trial.secrets.iter().any(|secret| text.contains(secret)) {
        *text = masked(text, &trial.secrets);
    }
    let Some(kept) = text.strip_suffix('…') else { return };
    let begins_secret = |at: &usize| trial.secrets.iter().any(|secret| secret.starts_with(&kept[*at..]));
    if let Some(at) = kept.char_indices().map(|(at, _)| at).find(begins_secret) {
        text.replace_range(at.., "…");
    }
}

#[cfg(test)]
mod tests {
    use dacapo_core::ServiceName;

    use super::*;
    use crate::script::{REST_US, SendMode};

    #[test]
    fn the_trunk_of_a_request_is_the_beginning_of_that_of_a_later_one() {
        let [earlier, later] = [2, 4].map(|tried| {
            let mut trial = Trial::default();
            (trial.before, trial.tried) = ((1..tried).collect(), vec![tried]);
            trial.requests.extend((1..=4).map(|id| TrialRequest::new(id, ServiceName::of("app"), 80, String::new())));
            let moves = Script::of(&trial, SendMode::AsTried, REST_US).0.into_iter();
            legs_of(Script(moves.take_while(|it| !matches!(it, Move::BranchPoint)).collect()), &trial)
        });
        assert_eq!(format!("{earlier:?}"), format!("{:?}", &later[..2]));
    }

    #[test]
    fn a_replay_has_the_first_leg_of_a_trial_and_pauses_only_once() {
        let mut trial = Trial::default();
        (trial.before, trial.tried) = (vec![1], vec![2]);
        trial.requests.extend((1..=2).map(|id| TrialRequest::new(id, ServiceName::of("app"), 80, String::new())));
        trial.requests[0].pause_us = 700_000;
        let first_leg = |Script(moves), trial: &Trial| {
            let trunk = moves.into_iter().take_while(|it| !matches!(it, Move::BranchPoint)).collect();
            format!("{:?}", legs_of(Script(trunk), trial)[0])
        };
        let (mut replay, mut whole) = (Script(vec![Move::Send(Part::Before, 1)]).traced(), trial.clone());
        share_start(&mut replay, &mut whole);
        assert_eq!(first_leg(replay, &whole), first_leg(Script::of(&trial, SendMode::AsTried, REST_US), &trial));
        assert_eq!(whole.requests[0].pause_us, 0);
    }

    #[test]
    fn a_secret_of_a_later_request_is_masked_also_where_it_is_cut() {
        let mut trial = Trial::default();
        trial.secrets.insert("k7q2m9x4".to_owned());
        let mut text = "use k7q2m9x4 or k7q2m…".to_owned();
        mask(&mut text, &trial);
        assert!(!text.contains("k7") && text.ends_with(" or …"), "{text}");
    }
}
